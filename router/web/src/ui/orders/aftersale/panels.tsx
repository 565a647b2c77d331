/** The parts of the order page that follow a sale: the dispute, the rating and the messages. */
import type { VNode } from 'preact';
import { useEffect } from 'preact/hooks';
import type { OrderPage } from '../../../core/order';
import { getAfterSale } from '../../../net/aftersale';
import type { Hat } from '../../../net/session';
import { usePolling } from '../../../state/polling';
import { lazy } from '../../kit/lazy';
import { DisputeLine, Evidence } from './dispute';
import { RatingPanel } from './rating';
import { Thread } from './thread';
import '../../../styles/aftersale.css';

const Chargebacks = lazy(async () => (await import('./chargebacks')).Chargebacks);

const POLL_MS = 4_000;

export function AfterSalePanels({ order, hat }: { order: OrderPage; hat: Hat }): VNode | null {
  const { data: summary, reload } = usePolling(POLL_MS, (signal) => getAfterSale(order, hat, signal), []);
  useEffect(reload, [order.state]);
  if (!summary) return null;
  return (
    <>
      {summary.dispute && (
        <p class="banner warn" data-testid="dispute">
          <DisputeLine dispute={summary.dispute} />
        </p>
      )}
      {order.chargeback && order.role !== 'buyer' && <Chargebacks order={order} session={hat} />}
      {order.role === 'operator' && <Evidence auction={order.auction} />}
      <RatingPanel order={order} hat={hat} summary={summary} reload={reload} />
      <Thread order={order} hat={hat} summary={summary} reload={reload} />
    </>
  );
}
