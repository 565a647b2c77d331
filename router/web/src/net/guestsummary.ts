/** Watches the summary of one of a guest's two identities. `ui/notices.tsx` watches an account's. */
import type { components } from '../core/openapi';
import { users } from './session';
import { connect, type Subscriber } from './socket';
import { watch } from './watch';

const TIMEOUT_MS = 10_000;

type Listener = (summary: components['schemas']['UserSummary'] | null) => void;

/** Reports each summary, or `null` if none arrives in time. Returns the function that ends the watch. */
export function watchGuestSummary(role: keyof typeof users, report: Listener): () => void {
  const timeout = window.setTimeout(() => report(null), TIMEOUT_MS);
  const subscriber: Subscriber = {
    opened: () => undefined,
    closed: () => undefined,
    message: (message) => {
      if (message.t !== 'summary' || message.user !== users[role].peek()?.id) return;
      window.clearTimeout(timeout);
      report(message.summary);
    },
  };
  const connection = connect(role, subscriber);
  const unwatch = watch(role, { what: 'summary' }, () => undefined);
  return () => {
    window.clearTimeout(timeout);
    unwatch();
    connection.release(subscriber);
  };
}
