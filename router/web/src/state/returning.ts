/** Notices when the user comes back from another tab or window. */
import { useEffect, useRef } from 'preact/hooks';

export function useOnReturn(callback: () => void): void {
  const latest = useRef(callback);
  latest.current = callback;
  useEffect(() => {
    const abort = new AbortController();
    const call = () => document.hidden || latest.current();
    document.addEventListener('visibilitychange', call, { signal: abort.signal });
    addEventListener('focus', call, { signal: abort.signal });
    return () => abort.abort();
  }, []);
}
