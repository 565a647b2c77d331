/** Watches a topic on the page's socket (docs/api/websocket.md). */
import type { ServerMessage } from '../core/types';
import type { Hat } from './session';
import { connect, type Subscriber } from './socket';

/** The first and the longest delay before a refused watch is sent again. */
const RETRY_MS = 1_000;
const RETRY_MAX_MS = 30_000;
/** A version does not cover the announcements of followed sellers, so it is not trusted after a longer outage. */
const VERSION_TTL_MS = 10_000;

export type Topic = { what: 'summary' | 'me' | 'inbox' | 'staff' } | { what: 'media' | 'order' | 'bidders'; a: string };

/**
 * Why the value may have changed. `reconnected`: the edge reports the current value, but not that the user has stopped
 * being a party in the meantime.
 */
export type Change = Extract<ServerMessage, { t: 'media' | 'invalidate' }> | { t: 'reconnected' };

/** Whether a frame may refuse a watch of auction `a`. `busy` refuses only joins and chat. */
const isRefusal = (message: ServerMessage, a: string | undefined): boolean =>
  message.t === 'problem' && message.id == null && message.problem.code !== 'busy' && (message.a ?? a) === a;

/** Returns the function that ends the watch. */
export function watch(hat: Hat, topic: Topic, changed: (change: Change) => void): () => void {
  const a = 'a' in topic ? topic.a : undefined;
  const key = `${topic.what}/${a}`;
  let state: 'new' | 'started' | 'interrupted' = 'new';
  let retry = 0;
  let refusals = 0;
  let version: string | undefined;
  let interruptedAt = 0;
  // A refusal does not name its topic. Repeating a watch that the edge did accept is harmless.
  const retryLater = (): void => {
    if (retry !== 0 || state !== 'started') return;
    refusals += 1;
    retry = window.setTimeout(
      () => {
        retry = 0;
        connection.send({ t: 'watch', ...topic });
      },
      Math.min(RETRY_MAX_MS, RETRY_MS * 2 ** (refusals - 1)) * (0.5 + Math.random() / 2),
    );
  };
  const stopRetrying = (): void => {
    window.clearTimeout(retry);
    [retry, refusals] = [0, 0];
  };
  const start = (): void => {
    if (state === 'started' || !connection.isGreeted) return;
    const isResumed = state === 'interrupted';
    if (isResumed && Date.now() - interruptedAt > VERSION_TTL_MS) version = undefined;
    state = 'started';
    connection.send({ t: 'watch', ...topic });
    if (isResumed) changed({ t: 'reconnected' });
  };
  const subscriber: Subscriber = {
    opened: start,
    closed: () => {
      stopRetrying();
      if (state === 'started') [state, interruptedAt] = ['interrupted', Date.now()];
    },
    message: (message) => {
      if (message.t === 'hello') start();
      else if (isRefusal(message, a)) retryLater();
      else if (message.t === 'media' && topic.what === 'media' && message.a === a) changed(message);
      else if (message.t === 'invalidate' && message.what === topic.what && (message.a ?? undefined) === a) {
        // After a reconnect the edge reports the current version, which is usually the one that we have.
        if (message.version == null || message.version !== version) changed(message);
        version = message.version ?? (message.what === 'me' ? version : undefined);
      }
    },
  };
  const connection = connect(hat, subscriber);
  connection.hold(key);
  return () => {
    stopRetrying();
    if (connection.drop(key) && connection.isGreeted) connection.send({ t: 'unwatch', ...topic });
    connection.release(subscriber);
  };
}
