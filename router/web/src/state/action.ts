/** Tracks a request that a button or form starts. */
import { useState } from 'preact/hooks';
import { reason } from '../i18n';
import { problemOf } from '../net/api';

export interface Action {
  isBusy: boolean;
  /** Why the last request failed, in the user's language. */
  error: string | undefined;
  run: (request: () => Promise<unknown>) => void;
}

export function useAction(): Action {
  const [pending, setPending] = useState(0);
  const [error, setError] = useState<string | undefined>(undefined);
  const run = (request: () => Promise<unknown>) => {
    setPending((count) => count + 1);
    setError(undefined);
    request()
      .catch((caught: unknown) => setError(reason(problemOf(caught).code, problemOf(caught))))
      .finally(() => setPending((count) => count - 1));
  };
  return { isBusy: pending > 0, error, run };
}
