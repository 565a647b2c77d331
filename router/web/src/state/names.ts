/** Names that became known while pages showed somebody without one: whoever shows a name looks again. */
import { signal } from '@preact/signals';
import { displayName, learnName, needsName } from '../core/names';

const NAMES_PER_REQUEST = 50;
const heard = signal(0);

/** What people are called, by id. */
export function hearNames(names: Record<string, string>): void {
  for (const [id, name] of Object.entries(names)) learnName(id, name);
  heard.value += 1;
}

/** Asks for the names that aren't known yet. Without an answer they stay what they are. */
export async function findNames(ids: string[], ask: (ids: string[]) => Promise<Record<string, string>>): Promise<void> {
  const unknown = [...new Set(ids)].filter(needsName);
  while (unknown.length > 0) hearNames(await ask(unknown.splice(0, NAMES_PER_REQUEST)).catch(() => ({})));
}

/** As `displayName`; the component that asks is drawn again when names come. */
export function shownName(id: string): string | undefined {
  return heard.value >= 0 ? displayName(id) : undefined;
}
