/** The order summary in a closed room: its status for the buyer and the seller, and a link to checkout or the order page. */
import type { VNode } from 'preact';
import { useEffect, useRef, useState } from 'preact/hooks';
import { isPayable, isSecondChance, orderHref, type OrderPage, type OrderStatus, progressOf, type Told } from '../core/order';
import { refetcher } from '../core/refetch';
import { href } from '../core/routes';
import { money, t, when } from '../i18n';
import { problemOf } from '../net/api';
import { actOnOrder, getOrderPage, isClaimedBy } from '../net/orders';
import { type Hat, users } from '../net/session';
import { watch } from '../net/watch';
import { useSingleAction } from '../state/action';
import { Confirm } from './kit/dialog';
import { ErrorLine } from './kit/states';

const SUMMARIES = {
  awaiting_checkout: 'order.card.unpaid',
  awaiting_payment: 'order.card.unpaid',
  payment_reported: 'order.card.unpaid',
  paid: 'order.card.paid',
  shipped: 'order.card.paid',
  delivered: 'order.card.delivered',
  canceled: 'order.card.canceled',
} as const satisfies Record<OrderStatus, string>;

interface OrderCardProps {
  auction: string;
  hat: Hat;
  /** Only the seller and the winner fetch the order at once. Others do when the edge says that it concerns them. */
  isParty?: boolean;
  /** The auction's winner, who may be a guest that this account has claimed. */
  winner?: string | null | undefined;
  onChange?: (order: OrderPage | null) => void;
}

/** Renders nothing for a user who is not a party to the order. */
export function OrderCard({ auction, hat, isParty = true, winner, onChange }: OrderCardProps): VNode | null {
  const [order, setOrder] = useState<Told>(undefined);
  const me = users[hat].value?.id;
  const isShown = useRef(false);
  isShown.current = order != null;
  const isFinal = order?.state === 'delivered';
  useEffect(() => {
    if (me === undefined || isFinal) return undefined;
    const fetcher = refetcher(async (stopped) => {
      try {
        const next = await getOrderPage(auction, hat);
        if (!stopped.aborted) setOrder(next);
      } catch (caught) {
        if (problemOf(caught).code !== 'not_sold') throw caught;
        // Who has nothing to do with it is told that there is none: for whom it was, it has ended.
        if (!stopped.aborted) setOrder((known) => (known ? { ...known, state: 'canceled' } : null));
      }
    });
    if (isParty) fetcher.run();
    const unwatch = watch(hat, { what: 'order', a: auction }, ({ t: why }) => {
      if (why === 'invalidate' || isShown.current) fetcher.run();
    });
    return () => {
      fetcher.stop();
      unwatch();
    };
  }, [auction, hat, me, isParty, isFinal]);
  useEffect(() => {
    if (order !== undefined) onChange?.(order);
  }, [order]);
  const buyer = order?.buyer.id ?? winner;
  if (me && buyer && isClaimedBy(me, buyer)) return <a class="button" data-step="view" href={href({ page: 'order', id: auction })}>{t('order.view')}</a>;
  if (!order || (order.buyer.id !== me && order.seller.id !== me)) return null;
  const { state } = order;
  const isBuyer = order.buyer.id === me;
  const status = isSecondChance(order, me) ? 'order.card.offered' : SUMMARIES[progressOf(order)];
  return (
    <div class="order" role="group" aria-label={t('order.title')} data-testid="order" data-state={state} data-offer={order.offer}>
      <p role="status">{t(status, { amount: money(order.amount, order.currency) })}{order.due_ms != null && isPayable(state) && ` ${t('order.due', { when: when(order.due_ms) })}`}</p>
      <div class="lever-row">
        {isBuyer && isPayable(state) ? <BuyerButtons order={order} hat={hat} isOffer={status === 'order.card.offered'} onChange={setOrder} /> : (
          <a class="button soft" data-step="view" href={orderHref(order, !isBuyer)}>{t(isBuyer ? 'order.view' : 'order.manage')}</a>
        )}
      </div>
    </div>
  );
}

function BuyerButtons({ order, hat, isOffer, onChange }: { order: OrderPage; hat: Hat; isOffer: boolean; onChange: (order: OrderPage) => void }): VNode {
  const { problem, run } = useSingleAction();
  const [isAsking, setAsking] = useState(false);
  const action = isOffer ? 'decline' : 'cancel';
  const decline = () => {
    setAsking(false);
    run(async () => onChange(await actOnOrder(order, hat, { action: 'cancel' }, { etag: order.etag })));
  };
  return (
    <>
      <a class="button" data-step="checkout" href={href({ page: 'checkout', id: order.auction })}>{t('order.action.checkout')}</a>
      <button type="button" class="button ghost" data-step="decline" onClick={() => setAsking(true)}>{t(`order.action.${action}`)}</button>
      <ErrorLine problem={problem} />
      {isAsking && <Confirm title={t(`order.ask.${action}`)} text={t('order.warn.decline')} yes={t(`order.action.${action}`)} no={t('order.back')} danger onYes={decline} onNo={() => setAsking(false)} />}
    </>
  );
}
