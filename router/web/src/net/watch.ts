/** Watches a topic on the page's socket (docs/api/websocket.md). With a node of release 0.1.0 it polls instead. */
import type { ServerMessage } from '../core/types';
import type { Hat } from './session';
import { connect, type Subscriber } from './socket';

export type Topic = { what: 'me' } | { what: 'media' | 'order' | 'bidders'; a: string };

/**
 * Why the value may have changed. `reconnected`: the edge reports the current value, but not that the user has stopped
 * being a party in the meantime. `poll`: this edge reports nothing.
 */
export type Change = Extract<ServerMessage, { t: 'media' | 'invalidate' }> | { t: 'reconnected' } | { t: 'poll' };

/** Returns the function that ends the watch. */
export function watch(hat: Hat, topic: Topic, pollMs: number, changed: (change: Change) => void): () => void {
  const a = 'a' in topic ? topic.a : undefined;
  const key = `${topic.what}/${a}`;
  let state: 'new' | 'started' | 'interrupted' = 'new';
  let poll = 0;
  const start = (): void => {
    if (state === 'started' || !connection.isGreeted) return;
    const isResumed = state === 'interrupted';
    state = 'started';
    if (connection.hears('watch')) {
      connection.send({ t: 'watch', ...topic });
      if (isResumed) changed({ t: 'reconnected' });
    } else {
      poll = window.setInterval(() => changed({ t: 'poll' }), pollMs);
      changed({ t: 'poll' });
    }
  };
  const subscriber: Subscriber = {
    opened: start,
    closed: () => {
      window.clearInterval(poll);
      if (state === 'started') state = 'interrupted';
    },
    message: (message) => {
      if (message.t === 'hello') start();
      else if (message.t === 'media' && topic.what === 'media' && message.a === a) changed(message);
      else if (message.t === 'invalidate' && message.what === topic.what && (message.a ?? undefined) === a) changed(message);
    },
  };
  const connection = connect(hat, subscriber);
  connection.hold(key);
  return () => {
    window.clearInterval(poll);
    if (connection.drop(key) && connection.hears('watch')) connection.send({ t: 'unwatch', ...topic });
    connection.release(subscriber);
  };
}
