/** Acts on an order as the page showed it. */
import { addressLines } from '../../core/address';
import type { OrderActionRequest, OrderPage } from '../../core/order';
import { money, nameOf, t } from '../../i18n';
import { actOnOrder, getOrderPage } from '../../net/orders';
import type { Hat as SessionRole } from '../../net/session';
import { explainOutdated, type Facts } from '../../state/outdated';

const factsOf = ({ address, withdrawal, currency, ...order }: OrderPage): Facts => ({
  [t('order.state')]: [t(`order.status.${order.state}`), withdrawal && nameOf('order.return', withdrawal.stage)]
    .filter(Boolean)
    .join('\n'),
  [t('bill.refunded')]: money(order.refunded, currency),
  [t('order.action.offer_refund')]: order.refund_offer == null ? '' : money(order.refund_offer, currency),
  [t('address.title')]: address && [address.name, address.phone, ...addressLines(address), address.note].join('\n'),
  [t('order.tracking')]: [order, withdrawal]
    .flatMap((one) => (one?.carrier ? `${one.carrier} ${one.tracking_number ?? ''}` : []))
    .join('\n'),
});

interface ActOptions {
  session: SessionRole;
  /** Gets the current order, if it is no longer as `shown`. The call then fails, and its refusal lists the differences. */
  onOutdated: (current: OrderPage) => void;
  /** Requests with the same key act once. */
  key?: string;
}

export function actOnShown(
  shown: OrderPage,
  request: OrderActionRequest,
  { session, onOutdated, key }: ActOptions,
): Promise<OrderPage> {
  const refresh = async (): Promise<OrderPage> => {
    const current = await getOrderPage(shown.auction, session, { offer: shown.offer });
    onOutdated(current);
    return current;
  };
  return actOnOrder(shown, session, request, { etag: shown.etag, key }).catch(explainOutdated(shown, refresh, factsOf));
}
