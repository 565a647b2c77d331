/** What the edges have said about their release, and what keeps this page from reloading. */
import { computed, signal } from '@preact/signals';
import { version } from '../../package.json';
import { isNewer } from '../core/release';

export const RELEASE = version;

const HEADER = 'Rushroom-Release';
const FETCH_TIMEOUT_MS = 10_000;

const hasNewerSocket = signal(false);
const hasNewerResponse = signal(false);
const holds = new Set<() => boolean>();

/** An outdated page has missed an amount, so all that it has may be stale. Only a reload resets this. */
export const lacksAmounts = signal(false);
export const isOutdated = computed(() => hasNewerSocket.value || hasNewerResponse.value || lacksAmounts.value);

export function noteHello(release: string | undefined): void {
  hasNewerSocket.value = isNewer(release, RELEASE);
}

/** A response from an older edge changes nothing, because a load balancer alternates between edges. */
export function noteResponse({ headers }: Response): void {
  if (isNewer(headers.get(HEADER), RELEASE)) hasNewerResponse.value = true;
}

/** From an edge that is not newer, a missing amount is a fault that no reload would fix. */
export function noteMissingAmount(): void {
  if (isOutdated.peek()) lacksAmounts.value = true;
}

/** Prevents an automatic reload whenever `isBusy`, until the returned function is called. */
export function holdReload(isBusy = (): boolean => true): () => void {
  holds.add(isBusy);
  return () => void holds.delete(isBusy);
}

export const isReloadHeld = (): boolean => [...holds].some((isBusy) => isBusy());

const download = (url: string, cache: RequestCache): Promise<Response> =>
  fetch(url, { cache, signal: AbortSignal.timeout(FETCH_TIMEOUT_MS) });

/**
 * Requests the page again, and returns whether a reload would help. It also puts the new page's scripts into the HTTP
 * cache, because in a mixed cluster the reload might request them from an edge that lacks them. After a rollback, this
 * is where a page stops being outdated.
 */
export async function prefetchPage(): Promise<boolean> {
  try {
    const page = await download(location.href, 'no-store');
    if (page.status >= 500) return false;
    hasNewerResponse.value = isNewer(page.headers.get(HEADER), RELEASE);
    if (!hasNewerResponse.peek() && !lacksAmounts.peek()) return false;
    const links = [...(await page.text()).matchAll(/(?:src|href)="(\/assets\/[^"]+)"/g)];
    const files = await Promise.all(links.map(([, path = '']) => download(path, 'default')));
    await Promise.all(files.map((file) => file.blob()));
    return files.length > 0 && files.every(({ ok }) => ok);
  } catch {
    return false;
  }
}
