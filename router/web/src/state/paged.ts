/** Loads a cursor-paginated list one page at a time. */
import { useEffect, useRef, useState } from 'preact/hooks';
import type { Problem } from '../core/types';
import { problemOf } from '../net/api';

/** The server may return empty pages while it scans. After this many in a row, the user decides whether to continue. */
const EMPTY_PAGES_MAX = 50;

export interface Page<T> {
  items: T[];
  next?: string | null | undefined;
}
export interface PagedState<T> {
  items: T[] | undefined;
  next: string | undefined;
  isLoading: boolean;
  problem: Problem | undefined;
}
export interface Paged<T> extends PagedState<T> {
  /** Loads the next page, or retries the one that failed. */
  more: () => void;
  update: (change: (items: T[]) => T[]) => void;
  /** Reads the loaded pages again, and returns their items. `merge` chooses what to show. A failure changes nothing. */
  refresh: (merge?: (current: T[], shown: T[]) => T[]) => Promise<T[]>;
}

/** `load` is fixed for the component's life: give the component a `key` to start over. `restored` skips the first load. */
export function usePaged<T>(
  load: (cursor: string | undefined, signal: AbortSignal) => Promise<Page<T>>,
  restored?: PagedState<T>,
): Paged<T> {
  const [state, setState] = useState<PagedState<T>>(
    restored ?? { items: undefined, next: undefined, isLoading: true, problem: undefined },
  );
  const { current: abort } = useRef(new AbortController());
  const fetchPage = async (cursor: string | undefined) => {
    setState((before) => ({ ...before, isLoading: true, problem: undefined }));
    try {
      let page = await load(cursor, abort.signal);
      for (let empty = 1; page.items.length === 0 && page.next && empty < EMPTY_PAGES_MAX; empty += 1)
        page = await load(page.next, abort.signal);
      setState(({ items = [] }) => ({
        items: [...(cursor ? items : []), ...page.items],
        next: page.next ?? undefined,
        isLoading: false,
        problem: undefined,
      }));
    } catch (caught) {
      setState((before) => ({ ...before, isLoading: false, problem: problemOf(caught) }));
    }
  };
  const refresh: Paged<T>['refresh'] = async (merge = (current) => current) => {
    const current: T[] = [];
    let next: string | undefined;
    do {
      const page = await load(next, abort.signal);
      current.push(...page.items);
      next = page.next ?? undefined;
    } while (next && current.length <= (state.items?.length ?? 0));
    setState(({ items = [] }) => ({ items: merge(current, items), next, isLoading: false, problem: undefined }));
    return current;
  };
  useEffect(() => {
    if (!restored) void fetchPage(undefined);
    return () => abort.abort();
  }, []);
  return {
    ...state,
    refresh,
    more: () => void (state.isLoading || fetchPage(state.next)),
    update: (change) => setState((before) => ({ ...before, items: change(before.items ?? []) })),
  };
}
