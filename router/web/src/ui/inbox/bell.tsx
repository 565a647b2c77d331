/** The header's link to the inbox. While it is shown, it keeps all badges current. */
import type { VNode } from 'preact';
import { useEffect } from 'preact/hooks';
import { lang, t } from '../../i18n';
import { setEmailPreferences } from '../../net/inbox';
import { hasAccount, isModerator, oversees, users } from '../../net/session';
import { badges, badgeText } from '../../state/badges';
import { site } from '../../state/branding';
import { followInbox, followStaffQueues, inboxHats } from '../../state/inbox';
import { localStore } from '../../storage';
import { Bell } from '../icons';
import '../../styles/inbox.css';

const REPORTED_LOCALE = 'rushroom.mailLocale';

/** Tells the site in which language and time zone to write, whenever this browser's have changed. */
async function reportLocale(account: string): Promise<void> {
  const locale = { language: lang.peek(), utc_offset_minutes: -new Date().getTimezoneOffset() };
  const report = JSON.stringify([account, locale]);
  if (localStore.get(REPORTED_LOCALE) === report) return;
  await setEmailPreferences(locale);
  localStore.set(REPORTED_LOCALE, report);
  // The language may have been switched during the request.
  await reportLocale(account);
}

export function InboxBell(): VNode {
  const owners = inboxHats.value.map((hat) => users[hat].value?.id).join();
  const isStaff = oversees.value || isModerator.value;
  const getsEmail = hasAccount.value && site.value.has_email;
  useEffect(() => {
    const stops = inboxHats.value.map(followInbox);
    return () => stops.forEach((stop) => stop());
  }, [owners]);
  useEffect(() => (isStaff ? followStaffQueues() : undefined), [owners, isStaff]);
  useEffect(() => {
    // The next page load tries again.
    if (getsEmail) reportLocale(owners).catch(() => undefined);
  }, [owners, getsEmail, lang.value]);
  const n = badges.value.total;
  return (
    <a
      class="icon-button inbox-bell"
      href="/activity"
      data-testid="bell"
      data-badge={badgeText(n)}
      aria-label={t(n ? 'inbox.bell' : 'inbox.title', { n })}
    >
      <Bell />
    </a>
  );
}
