/** The order page's right of withdrawal, its receipt, and the next step of a return. */
import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import { trackingUrl } from '../../../core/carriers';
import { hasEnded, orderHref, type OrderPage } from '../../../core/order';
import { refundable } from '../../../core/payments';
import { openReturn, RETURN_ACTIONS, type ReturnAction } from '../../../core/returns';
import { money, t, when } from '../../../i18n';
import type { Hat as SessionRole } from '../../../net/session';
import { navigate } from '../../../state/navigation';
import { CopyButton } from '../actions';
import { fullDate } from '../bill';
import { ReturnBadge } from '../parts';
import { ReturnDialog, wordingOf } from './dialog';

interface ReturnPanelProps {
  order: OrderPage;
  session: SessionRole;
  onChange: (order: OrderPage) => void;
}

function rightText(order: OrderPage): string {
  const { withdrawal_days: days, withdraw_by_ms: byMs, withdrawal } = order;
  if (days == null || withdrawal || hasEnded(order)) return '';
  if (byMs == null) return t('returns.right.before', { days });
  return t(byMs > Date.now() ? 'returns.right.until' : 'returns.right.ended', { when: when(byMs) });
}

export function ReturnPanel({ order, session, onChange }: ReturnPanelProps): VNode | null {
  const [asking, ask] = useState<ReturnAction | undefined>(undefined);
  const actions = RETURN_ACTIONS.filter((action) =>
    action === 'withdraw' ? order.withdrawal_quote != null : order.available_actions.includes(action),
  );
  const right = rightText(order);
  const others = order.lots.filter((lot) => lot.auction !== order.auction && openReturn(lot));
  if (!right && !order.withdrawal && actions.length + others.length === 0) return null;
  const linkTo = (auction: string) => orderHref({ auction, offer: order.offer }, order.role === 'seller');
  const primary = openReturn(order) === 'requested' ? 'ship_return' : 'accept_return';
  return (
    <section class="panel stack" data-testid="returns" data-stage={order.withdrawal?.stage}>
      <div class="panel-head">
        <h2>{t('returns.title')}</h2>
        {order.withdrawal && <ReturnBadge stage={order.withdrawal.stage} />}
      </div>
      {right && <p class="muted">{right}</p>}
      <WithdrawalFacts order={order} />
      <NextStep order={order} />
      {others.map(({ auction, title, withdrawal_stage: stage }) => (
        <p key={auction} class="panel-head">
          <a class="link truncate" href={linkTo(auction)}>
            {title}
          </a>
          {stage && <ReturnBadge stage={stage} />}
        </p>
      ))}
      <div class="order-buttons">
        {actions.map((action) => (
          <button
            key={action}
            type="button"
            class={action === primary ? 'button' : 'button soft'}
            data-action={action}
            onClick={() => ask(action)}
          >
            {t(`returns.action.${wordingOf(action, order)}`)}
          </button>
        ))}
      </div>
      {asking && (
        <ReturnDialog
          action={asking}
          order={order}
          session={session}
          onDone={(next) => (next.auction === order.auction ? onChange(next) : navigate(linkTo(next.auction)))}
          onClose={() => ask(undefined)}
        />
      )}
    </section>
  );
}

function WithdrawalFacts({ order }: { order: OrderPage }): VNode | null {
  if (!order.withdrawal) return null;
  const { requested_ms: requestedMs, due_ms: dueMs, carrier, tracking_number: number } = order.withdrawal;
  const url = carrier && number && trackingUrl(carrier, number);
  return (
    <dl class="facts pay-box" data-testid="withdrawal-receipt">
      <dt>{t('order.items')}</dt>
      <dd>{order.title}</dd>
      <dt>{t('returns.requestedAt')}</dt>
      <dd>{fullDate(requestedMs)}</dd>
      {(openReturn(order) || hasEnded(order)) && (
        <>
          <dt>{t('returns.refund')}</dt>
          <dd class="money">{money(refundable(order), order.currency)}</dd>
        </>
      )}
      {carrier && (
        <>
          <dt>{t('returns.tracking')}</dt>
          <dd>
            {carrier} {number}{' '}
            {url && (
              <a class="link" href={url} target="_blank" rel="noopener noreferrer">
                {t('order.track')}
              </a>
            )}
          </dd>
        </>
      )}
      {dueMs != null && (
        <>
          <dt>{t('returns.due')}</dt>
          <dd>
            <strong>{when(dueMs)}</strong>
          </dd>
        </>
      )}
    </dl>
  );
}

function NextStep({ order }: { order: OrderPage }): VNode | null {
  const stage = openReturn(order);
  const isDisputed = order.state === 'disputed';
  if (order.withdrawal && isDisputed && hasEnded(order)) return <p class="banner bad">{t('returns.overdue')}</p>;
  if (!stage) return null;
  const side = order.role === 'buyer' ? 'buyer' : 'seller';
  const address = order.return_address;
  return (
    <>
      <p role="status">{t(`returns.${side}.${stage}`)}</p>
      {isDisputed && order.withdrawal?.due_ms == null && <p class="hint">{t('returns.paused')}</p>}
      {stage === 'requested' && !address && <p class="banner warn">{t(`returns.noAddress.${side}`)}</p>}
      {stage === 'requested' && address && (
        <div class="pay-box">
          <div class="panel-head">
            <h3>{t('returns.address')}</h3>
            <CopyButton text={address} label={t('returns.address')} />
          </div>
          <p data-testid="return-address">{address}</p>
        </div>
      )}
    </>
  );
}
