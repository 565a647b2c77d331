/** Links to the user's purchases or sales that have unread messages. */
import type { VNode } from 'preact';
import { orderHref, orderKey } from '../../../core/order';
import { t } from '../../../i18n';
import { listUnreadOrders } from '../../../net/aftersale';
import { useLooks } from '../../../state/looks';
import '../../../styles/aftersale.css';

const POLL_MS = 15_000;

export function UnreadOrders({ side }: { side: 'buyer' | 'seller' }): VNode | null {
  const [orders] = useLooks(POLL_MS, (signal) => listUnreadOrders(side === 'seller' ? 'seller' : 'bidder', signal), [
    side,
  ]);
  const own = orders?.filter(({ role }) => role === side);
  if (!own?.length) return null;
  return (
    <section class="banner unread-orders" data-testid="unread-orders">
      <h2>{t('thread.unread')}</h2>
      <ul>
        {own.map(({ lot }) => (
          <li key={orderKey(lot)}>
            <a class="link" href={orderHref(lot, side === 'seller')}>
              {lot.title}
            </a>
          </li>
        ))}
      </ul>
    </section>
  );
}
