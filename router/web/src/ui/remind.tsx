/** The button that sets or removes the reminder for a queued lot. */
import type { VNode } from 'preact';
import { t, withStrings } from '../i18n';
import { listReminders, setReminder } from '../net/reminders';
import { Bell, Check } from './icons';
import { lazy } from './kit/lazy';
import { useSubscription } from './subscription';

function ReminderToggle({ lot }: { lot: string }): VNode {
  const { isOn, toggle } = useSubscription({
    id: lot,
    known: null,
    // A reminder that was sent does not fire again, although its lot may still be waiting.
    load: async (signal) => (await listReminders(signal)).some((one) => one.auction === lot && one.sent_at_ms == null),
    save: (reminds) => setReminder(lot, reminds),
    signInText: 'remind.signIn',
    savedText: 'remind.set',
  });
  return (
    <button type="button" class="button soft" aria-pressed={isOn} data-testid="remind" onClick={toggle}>
      {isOn ? <Check /> : <Bell />}
      {t('remind.action')}
    </button>
  );
}

export const RemindButton = lazy(() => withStrings(Promise.resolve(ReminderToggle), 'discovery'));
