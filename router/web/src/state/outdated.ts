/** Explains why a decision was refused: the record has changed since the page showed it. */
import { linesOnlyIn } from '../core/merge';
import { t } from '../i18n';
import { Refused } from '../net/api';
import { isOutdatedWrite } from '../net/precondition';

/** What a page shows of a record, by label. A list has one entry on each line. */
export type Facts = Record<string, string | null | undefined>;

export function describeChanges(before: Facts, after: Facts): string[] {
  return Object.keys({ ...before, ...after }).flatMap((label) => {
    const [was, now] = [before[label] ?? '', after[label] ?? ''];
    const sides = [linesOnlyIn(was, now), linesOnlyIn(now, was)].map((lines) => lines.replaceAll('\n', ', ') || '—');
    return was === now ? [] : `${label}: ${sides.join(' → ')}`;
  });
}

/** A refusal whose text lists the differences. `after` is `undefined` if the record is gone. */
export function outdatedRefusal(before: Facts, after: Facts | undefined): Refused {
  const changes = after ? describeChanges(before, after) : [];
  const title = [t(after ? 'ui.outdated' : 'ui.decidedElsewhere'), changes.join(' · ')].join(' ').trim();
  return new Refused({ code: 'outdated', title, status: 412 });
}

/**
 * For a decision's `catch`. After a 412 it calls `refresh`, which puts the current record on the page and returns it, or
 * `undefined` if it is gone. It then throws an `outdatedRefusal`. Other errors pass through.
 */
export const explainOutdated =
  <R>(shown: R, refresh: () => Promise<R | undefined>, factsOf: (record: R) => Facts) =>
  async (caught: unknown): Promise<never> => {
    if (!isOutdatedWrite(caught)) throw caught;
    const current = await refresh();
    throw outdatedRefusal(factsOf(shown), current === undefined ? undefined : factsOf(current));
  };
