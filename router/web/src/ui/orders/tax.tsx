/** What an order says about its tax: that it is being calculated, or how much it is and who owes it. */
import type { VNode } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import { hasEnded, type OrderPage } from '../../core/order';
import { jurisdictionName, toPercent } from '../../core/tax';
import { locale, money, t } from '../../i18n';
import { Waiting } from '../payments/parts';

const SLOW_AFTER_MS = 8_000;

/** Stands in for the request to pay. The page around it polls the order. */
export function TaxWait({ isBuyer }: { isBuyer: boolean }): VNode {
  const [isSlow, setSlow] = useState(false);
  useEffect(() => {
    const timer = window.setTimeout(() => setSlow(true), SLOW_AFTER_MS);
    return () => window.clearTimeout(timer);
  }, []);
  return (
    <div class="stack" data-testid="tax-wait">
      <Waiting text={t('win.awaiting_tax')} />
      <p class={isSlow ? 'banner warn' : 'muted'} role="status">
        {t(isSlow && isBuyer ? 'order.tax.slow' : 'order.tax.pending')}
      </p>
    </div>
  );
}

export function TaxNotes({ order }: { order: OrderPage }): VNode {
  const { tax, commission_tax: commissionTax, currency } = order;
  return (
    <>
      {commissionTax != null && !hasEnded(order) && (
        <p class="hint" data-testid="commission-tax">
          {t('order.tax.commission', { amount: money(commissionTax, currency) })}
        </p>
      )}
      {tax && tax.amount > 0 && order.state !== 'canceled' && (
        <p class="hint" data-testid="order-tax">
          {t('order.tax.detail', {
            amount: money(tax.amount, currency),
            place: jurisdictionName(tax.jurisdiction ?? '', locale.value),
            percent: toPercent(tax.rate_ppm ?? 0),
          })}
          {tax.refunded > 0 && ` ${t('order.tax.refunded', { amount: money(tax.refunded, currency) })}`}
          {order.role !== 'buyer' && ` ${t(`order.tax.owedBy.${tax.liability}`)}`}
        </p>
      )}
    </>
  );
}
