/** Links to the user's purchases or sales that have unread messages. It reloads whenever the inbox changes. */
import type { VNode } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import { orderHref } from '../../../core/order';
import { t } from '../../../i18n';
import { listUnreadOrders } from '../../../net/aftersale';
import { listActivity } from '../../../net/inbox';
import { inboxHatOf, refetchWithInbox, unread } from '../../../state/inbox';
import '../../../styles/aftersale.css';

type Side = 'buyer' | 'seller';

/** Titles by path. A message can reach the inbox before a job has indexed its thread, so both are read. */
async function loadLinks(side: Side, signal: AbortSignal): Promise<Map<string, string>> {
  const area = side === 'seller' ? 'sales' : 'purchases';
  const hat = inboxHatOf(area);
  const [threads, inbox] = await Promise.all([
    listUnreadOrders(hat, signal),
    unread.peek()[hat]?.[area] ? listActivity(hat, undefined, signal) : undefined,
  ]);
  const links = new Map<string, string>();
  for (const { role, lot } of threads) if (role === side) links.set(orderHref(lot, side === 'seller'), lot.title);
  for (const item of inbox?.items ?? [])
    if (item.kind === 'message' && item.area === area && !item.read) links.set(item.path, item.title);
  return links;
}

export function UnreadOrders({ side }: { side: Side }): VNode | null {
  const [links, setLinks] = useState<Map<string, string>>();
  useEffect(() => refetchWithInbox(async (signal) => setLinks(await loadLinks(side, signal))), [side]);
  if (!links?.size) return null;
  return (
    <section class="banner unread-orders" data-testid="unread-orders">
      <h2>{t('thread.unread')}</h2>
      <ul>
        {[...links].map(([path, title]) => (
          <li key={path}>
            <a class="link" href={path}>
              {title}
            </a>
          </li>
        ))}
      </ul>
    </section>
  );
}
