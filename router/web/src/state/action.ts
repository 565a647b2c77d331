/** Tracks a request that a button or form starts. */
import { useLayoutEffect, useRef, useState } from 'preact/hooks';
import type { Problem } from '../core/types';
import { reason } from '../i18n';
import { problemOf } from '../net/api';
import { toast } from './toast';

export interface Action {
  isBusy: boolean;
  /** Why the last request failed, in the user's language. */
  error: string | undefined;
  problem: Problem | undefined;
  run: (request: () => Promise<unknown>) => void;
}

export function useAction(): Action {
  const [pending, setPending] = useState(0);
  const [problem, setProblem] = useState<Problem | undefined>(undefined);
  const isMounted = useRef(true);
  // A passive effect's cleanup waits for the next paint, and a refusal can arrive before that.
  useLayoutEffect(() => () => void (isMounted.current = false), []);
  // A failure must be seen even if its form has closed meanwhile.
  const report = (failure: Problem) => (isMounted.current ? setProblem(failure) : toast(reason(failure.code, failure)));
  const run = (request: () => Promise<unknown>) => {
    setPending((count) => count + 1);
    setProblem(undefined);
    request()
      .catch((caught: unknown) => report(problemOf(caught)))
      .finally(() => setPending((count) => count - 1));
  };
  return { isBusy: pending > 0, error: problem && reason(problem.code, problem), problem, run };
}

/** As `useAction`, but ignores `run` while a request is in flight. Its button can stay enabled, and so keeps the focus. */
export function useSingleAction(): Action {
  const action = useAction();
  return { ...action, run: (request) => void (action.isBusy || action.run(request)) };
}
