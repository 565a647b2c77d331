/** The user's activities, below the staff's queues. The list reloads whenever the unread counts do. */
import type { VNode } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import { money, t, when } from '../../i18n';
import { type InboxItem, listActivity } from '../../net/inbox';
import type { Hat } from '../../net/session';
import { useSingleAction } from '../../state/action';
import { badges, badgeText } from '../../state/badges';
import { inboxHats, markRead, refetchWithInbox, staffQueues } from '../../state/inbox';
import { Bell, Check, Shield } from '../icons';
import { EmptyState, ErrorLine, SkeletonRows, WarningBanner } from '../kit/states';
import { appearanceOf } from './kinds';

type Row = InboxItem & { hat: Hat };
interface Listing {
  rows: Row[];
  hasMore: boolean;
}

const STAFF_TABS = [
  ['disputes', 'disputes'],
  ['exposures', 'exposures'],
  ['applications', 'sellers'],
  ['identities', 'identities'],
  ['reports', 'reports'],
] as const;

async function loadPages(hat: Hat, count: number, signal: AbortSignal): Promise<Listing> {
  const rows: Row[] = [];
  let cursor: string | undefined;
  for (let loaded = 0; loaded === 0 || (cursor && loaded < count); loaded += 1) {
    const page = await listActivity(hat, cursor, signal);
    rows.push(...page.items.map((item) => ({ ...item, hat })));
    cursor = page.next ?? undefined;
  }
  return { rows, hasMore: cursor !== undefined };
}

function useListing(pages: number): [Listing | undefined, hasFailed: boolean] {
  const [listing, setListing] = useState<Listing>();
  const [hasFailed, setFailed] = useState(false);
  useEffect(() => {
    return refetchWithInbox(async (stopped) => {
      const lists = await Promise.all(inboxHats.peek().map((hat) => loadPages(hat, pages, stopped))).catch(
        (error: unknown) => {
          setFailed(!stopped.aborted);
          throw error;
        },
      );
      if (stopped.aborted) return;
      const rows = lists.flatMap((list) => list.rows);
      rows.sort((a, b) => b.at_ms - a.at_ms);
      setListing({ rows, hasMore: lists.some((list) => list.hasMore) });
      setFailed(false);
    });
  }, [pages]);
  return [listing, hasFailed];
}

function markAllRead(rows: Row[]): Promise<unknown> {
  const newest = (hat: Hat): number => Math.max(0, ...rows.filter((row) => row.hat === hat).map((row) => row.number));
  return Promise.all(inboxHats.value.map((hat) => markRead(hat, { up_to: newest(hat) })));
}

export function ActivityList(): VNode {
  const [pages, setPages] = useState(1);
  const [listing, hasFailed] = useListing(pages);
  const { problem, run } = useSingleAction();
  const { total, staff } = badges.value;
  return (
    <div class="stack" data-testid="activity">
      {hasFailed && <WarningBanner text={t('ui.loadFailed')} />}
      {listing && total > staff && (
        <button
          type="button"
          class="button ghost small inbox-mark"
          data-testid="mark-all"
          onClick={() => run(() => markAllRead(listing.rows))}
        >
          <Check />
          {t('inbox.markAll')}
        </button>
      )}
      <ErrorLine problem={problem} />
      <ul class="inbox-list">
        {STAFF_TABS.filter(([queue]) => staffQueues.value?.[queue]).map(([queue, tab]) => (
          <li key={queue}>
            <a
              href={`/staff?tab=${tab}`}
              data-queue={queue}
              data-read="false"
              data-badge={badgeText(staffQueues.value?.[queue])}
            >
              <span class="inbox-icon badge accent">
                <Shield />
              </span>
              <span class="inbox-text">
                <strong>{t(`inbox.queue.${queue}`)}</strong>
                <span class="faint small">{t('nav.staff')}</span>
              </span>
            </a>
          </li>
        ))}
        {listing?.rows.map((row) => (
          <ActivityRow key={`${row.hat} ${row.number}`} row={row} />
        ))}
      </ul>
      {!listing && <SkeletonRows />}
      {listing?.rows.length === 0 && staff === 0 && (
        <EmptyState icon={<Bell />} title={t('inbox.empty')} text={t('inbox.emptyText')} />
      )}
      {listing?.hasMore && (
        <div class="page-end">
          <button type="button" class="button soft" data-testid="more" onClick={() => setPages(pages + 1)}>
            {t('ui.more')}
          </button>
        </div>
      )}
    </div>
  );
}

function ActivityRow({ row }: { row: Row }): VNode {
  const { kind, title, number, amount, currency, more_lots: n } = row;
  const { heading, Icon, tone = '' } = appearanceOf(kind);
  const start = kind === 'show_scheduled' || kind === 'show_rescheduled' ? row.starts_at_ms : undefined;
  const time = start ? t('inbox.starts', { time: when(start) }) : when(row.at_ms);
  const facts = [amount != null && currency && money(amount, currency), time];
  // After a failure the activity stays unread.
  const read = (): void => void (row.read || markRead(row.hat, { from: number, up_to: number }).catch(() => undefined));
  return (
    <li>
      <a href={row.path} data-kind={kind} data-read={String(row.read)} onClick={read}>
        <span class={`inbox-icon badge ${tone}`}>
          <Icon />
        </span>
        <span class="inbox-text">
          <strong>{t(heading)}</strong>
          {title && <span>{n ? t('inbox.lots', { title, n }) : title}</span>}
          <span class="faint small">{facts.filter(Boolean).join(' · ')}</span>
        </span>
        {!row.read && <span class="inbox-dot" role="img" aria-label={t('inbox.unread')} />}
      </a>
    </li>
  );
}
