/** The button that sets or removes the reminder for a queued lot. */
import type { VNode } from 'preact';
import { useEffect, useRef, useState } from 'preact/hooks';
import { reason, t, withStrings } from '../i18n';
import { problemOf } from '../net/api';
import { offerPush } from '../net/push';
import { listReminders, setReminder } from '../net/reminders';
import { hasAccount, users } from '../net/session';
import { openSignIn } from '../state/chrome';
import { Bell, Check } from './icons';
import { lazy } from './kit/lazy';
import { toast } from './kit/toast';

function ReminderToggle({ lot }: { lot: string }): VNode {
  const [isOn, setOn] = useState(false);
  /** Requests are chained, so that quick taps reach the server in order. */
  const requests = useRef<Promise<unknown> | undefined>(undefined);
  const me = hasAccount.value ? users.bidder.value?.id : undefined;
  useEffect(() => {
    const abort = new AbortController();
    requests.current = undefined;
    setOn(false);
    const load = async (): Promise<void> => {
      const reminders = await listReminders(abort.signal);
      // A reminder that was sent does not fire again, although its lot may still be waiting.
      if (!requests.current) setOn(reminders.some(({ auction, sent_at_ms }) => auction === lot && sent_at_ms == null));
    };
    if (me) load().catch(() => undefined);
    return () => abort.abort();
  }, [me, lot]);
  const toggle = (): void => {
    if (!me) return openSignIn({ accountOnly: true, text: t('remind.signIn') });
    setOn(!isOn);
    if (!isOn) offerPush();
    const undo = (caught: unknown): void => {
      setOn(isOn);
      toast(reason(problemOf(caught).code, problemOf(caught)));
    };
    const sent = Promise.resolve(requests.current).then(() => setReminder(lot, !isOn));
    requests.current = sent.then(() => isOn || toast(t('remind.set')), undo);
  };
  return (
    <button type="button" class="button soft" aria-pressed={isOn} data-testid="remind" onClick={toggle}>
      {isOn ? <Check /> : <Bell />}
      {t('remind.action')}
    </button>
  );
}

export const RemindButton = lazy(() => withStrings(Promise.resolve(ReminderToggle), 'discovery'));
