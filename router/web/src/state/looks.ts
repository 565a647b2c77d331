import { usePolling } from './polling';

/** `usePolling` with its results as a tuple. Only the files that are exempt from the linter may import it. */
export function useLooks<T>(...args: Parameters<typeof usePolling<T>>) {
  const { data, setData, hasFailed, reload } = usePolling(...args);
  return [data, setData, hasFailed, reload] as const;
}
