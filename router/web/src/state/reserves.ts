/** The reserves of a show's lots. The show's feed is public, so it does not carry them. */
import { useEffect, useRef } from 'preact/hooks';
import type { Show } from '../core/show';
import type { OwnReserve } from '../net/listings';
import { listReserves } from '../net/studio';
import { type PolledValue, usePolling } from './polling';

const POLL_MS = 30_000;

/** By lot. It also reloads when a lot is added or closes, and on a return from another tab, which may have edited one. */
export function useReserves({ id, lots }: Show): PolledValue<Record<string, OwnReserve>> {
  const polled = usePolling(POLL_MS, (signal) => listReserves(id, signal), [id]);
  const progress = `${lots.length} ${lots.filter(({ outcome }) => outcome === 'unsold').length}`;
  const loaded = useRef(progress);
  useEffect(() => {
    if (loaded.current !== progress) polled.reload();
    loaded.current = progress;
  }, [progress]);
  useEffect(() => {
    addEventListener('focus', polled.reload);
    return () => removeEventListener('focus', polled.reload);
  }, [id]);
  return polled;
}
