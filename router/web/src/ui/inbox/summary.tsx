/** Explains the badge of Purchases or Sales on that page, and clears it. */
import type { VNode } from 'preact';
import { t } from '../../i18n';
import { useSingleAction } from '../../state/action';
import { inboxHatOf, markRead, unread } from '../../state/inbox';
import { ErrorLine } from '../kit/states';

export function UnreadSummary({ area }: { area: 'purchases' | 'sales' }): VNode | null {
  const hat = inboxHatOf(area);
  const counts = unread.value[hat];
  const { problem, run } = useSingleAction();
  if (!counts?.[area]) return null;
  return (
    <div class="inbox-summary" data-testid="inbox-summary">
      <a class="link" href="/activity">
        {t('inbox.summary', { n: counts[area] })}
      </a>
      <button
        type="button"
        class="button ghost small"
        onClick={() => run(() => markRead(hat, { up_to: counts.latest, area }))}
      >
        {t('inbox.markAll')}
      </button>
      <ErrorLine problem={problem} />
    </div>
  );
}
