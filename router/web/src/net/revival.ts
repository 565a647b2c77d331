/**
 * Tries to revive a WHEP session that has gone silent. A page cannot tell its own outage or address change from a dead
 * node, so this runs beside the offer for a new session, and the first to succeed wins.
 */
import type { MediaSession } from './mediasession';

const POLL_MS = 250;
const RESTART_RETRY_MS = 1_000;

/**
 * Calls `onRevived` once the node accepts an ICE restart or `hasResumed` holds. Returns the function that gives up, which
 * ends the session unless it has been revived.
 */
export function revive(session: MediaSession, hasResumed: () => Promise<boolean>, onRevived: () => void): () => void {
  let isSettled = false;
  const settle = (isRevived: boolean): void => {
    if (isSettled) return;
    isSettled = true;
    if (isRevived) onRevived();
    else session.end();
  };
  const restart = (): void => {
    if (!isSettled) session.restartIce().then(settle, () => setTimeout(restart, RESTART_RETRY_MS));
  };
  // After an outage media returns at once, while the restart's request still waits for a TCP retransmission.
  const poll = async (): Promise<void> => {
    if (isSettled) return;
    if (await hasResumed().catch(() => false)) settle(true);
    else setTimeout(poll, POLL_MS);
  };
  restart();
  setTimeout(poll, POLL_MS);
  return () => settle(false);
}
