/** All of a seller's money on one tab: the balance, the payout account, the monthly statement and the tax documents. */
import type { VNode } from 'preact';
import { netSales } from '../../core/books';
import { t, withStrings } from '../../i18n';
import { getLedgerBalances } from '../../net/books';
import { site } from '../../state/branding';
import { usePolling } from '../../state/polling';
import { Disclosure } from '../kit/disclosure';
import { lazy } from '../kit/lazy';
import { PayoutAccountPanel } from '../payments/payoutaccount';
import { BalancePanel } from './balance';
import { signedMoney } from './parts';
import { SellerStatement } from './statement';

const TaxDocuments = lazy(async () => (await withStrings(import('../tax/own'), 'identity', 'tax')).TaxDocuments);

const POLL_MS = 60_000;

export function Earnings(): VNode {
  return (
    <>
      <BalancePanel renderActions={() => <NetSales />} />
      <PayoutAccountPanel />
      <SellerStatement listsEntries={false} />
      {site.value.has_tax && (
        <Disclosure title={t('sales.taxDocuments')} testId="tax-documents" isPanel>
          <TaxDocuments />
        </Disclosure>
      )}
    </>
  );
}

function NetSales(): VNode | null {
  const { data: balances = [] } = usePolling(POLL_MS, getLedgerBalances, []);
  const used = balances.filter(({ accounts }) => accounts.length > 0);
  const amounts = used.map(({ currency, accounts }) => signedMoney(netSales(accounts), currency));
  if (amounts.length === 0) return null;
  return (
    <p class="muted small" data-testid="net-sales">
      {t('balance.netSales', { amount: amounts.join(' · ') })}
    </p>
  );
}
