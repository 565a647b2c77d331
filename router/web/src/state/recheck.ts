/** Keeps a request that carries no version from acting on something other than what the page showed. */
import { isSame } from '../core/merge';
import { type Facts, outdatedRefusal } from './outdated';

interface RecheckOptions<R> {
  load: () => Promise<R>;
  /** Puts the current record on the page. */
  onOutdated: (current: R) => void;
  factsOf: (record: R) => Facts;
}

/** Reads the record again, and throws an `outdatedRefusal` if its facts differ from those of `shown`. */
export async function recheck<R>(shown: R, { load, onOutdated, factsOf }: RecheckOptions<R>): Promise<void> {
  const current = await load();
  const [before, after] = [factsOf(shown), factsOf(current)];
  if (isSame(before, after)) return;
  onOutdated(current);
  throw outdatedRefusal(before, after);
}
