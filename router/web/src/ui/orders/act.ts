/** Acts on an order as the page showed it. */
import { addressLines } from '../../core/address';
import { isSame } from '../../core/merge';
import type { OrderActionRequest, OrderPage } from '../../core/order';
import { quotedRefund, type WithdrawalStage } from '../../core/returns';
import { money, nameOf, t } from '../../i18n';
import { Refused } from '../../net/api';
import { actOnOrder, getOrderPage } from '../../net/orders';
import type { Hat as SessionRole } from '../../net/session';
import { explainOutdated, type Facts } from '../../state/outdated';

const stateText = (state: OrderPage['state'], stage: WithdrawalStage | null | undefined): string =>
  [t(`order.status.${state}`), stage && nameOf('order.return', stage)].filter(Boolean).join('\n');

const factsOf = ({ address, withdrawal, currency, ...order }: OrderPage): Facts => ({
  [t('order.state')]: stateText(order.state, withdrawal?.stage),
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

/** What an order's page shows of these lots of its parcel. */
function factsOfLots({ lots, withdrawal_quote: quote, currency }: OrderPage, chosen: string[]): Facts {
  const states = lots.flatMap(({ auction, title, state, withdrawal_stage: stage }, index) =>
    chosen.includes(auction) ? [[`${index + 1}. ${title}`, stateText(state, stage)]] : [],
  );
  const refund = quote && quotedRefund(quote, chosen);
  return { ...Object.fromEntries(states), [t('returns.refund')]: refund ? money(refund, currency) : '' };
}

/**
 * As `actOnShown`, for a step of a return. A version covers one lot, and the page has only its own lot's, so it reads
 * the other lots again and compares them with what it showed.
 */
export async function actOnShownLots(
  shown: OrderPage,
  request: OrderActionRequest & { lots: string[] },
  options: ActOptions,
): Promise<OrderPage> {
  const { lots } = request;
  const other = lots.find((auction) => auction !== shown.auction);
  // A withdrawal's refund also depends on which of the other lots are kept.
  if (other === undefined && request.action !== 'withdraw') return actOnShown(shown, request, options);
  const read = (auction: string) => getOrderPage(auction, options.session, { offer: shown.offer });
  // The version is read first, so that it is no newer than what is compared.
  const target = other === undefined || lots.includes(shown.auction) ? shown : await read(other);
  const current = await read(shown.auction);
  const facts = (order: OrderPage) => factsOfLots(order, lots);
  if (isSame(facts(shown), facts(current)))
    return actOnShown(target, request, target === shown ? options : { ...options, onOutdated: () => undefined });
  options.onOutdated(current);
  return explainOutdated(shown, async () => current, facts)(new Refused({ code: 'outdated', title: '', status: 412 }));
}
