/** All of a seller's money on one tab: the balance, the payout account, the monthly statement and the tax documents. */
import type { VNode } from 'preact';
import { type LedgerPage, netSales } from '../../core/books';
import { t, withStrings } from '../../i18n';
import { useSellerBooks } from '../../state/books';
import { site } from '../../state/branding';
import { Disclosure } from '../kit/disclosure';
import { lazy } from '../kit/lazy';
import { PayoutAccountPanel } from '../payments/payoutaccount';
import { BalancePanel } from './balance';
import { returnedCurrency } from './debt';
import { signedMoney } from './parts';
import { SellerStatement } from './statement';

const TaxDocuments = lazy(async () => (await withStrings(import('../tax/own'), 'identity', 'tax')).TaxDocuments);

/** The seller can return from paying a debt before the processor has reported it. */
const AFTER_PAYMENT_POLL_MS = 4_000;

export function Earnings(): VNode {
  const books = useSellerBooks(undefined, returnedCurrency() ? AFTER_PAYMENT_POLL_MS : undefined);
  return (
    <>
      <BalancePanel books={books}>{books.ledger && <NetSales ledger={books.ledger} />}</BalancePanel>
      <PayoutAccountPanel />
      <SellerStatement books={books} listsEntries={false} />
      {site.value.has_tax && (
        <Disclosure title={t('sales.taxDocuments')} testId="tax-documents" isPanel>
          <TaxDocuments />
        </Disclosure>
      )}
    </>
  );
}

function NetSales({ ledger }: { ledger: LedgerPage }): VNode | null {
  const used = ledger.balances.filter(({ accounts }) => accounts.length > 0);
  const amounts = used.map(({ currency, accounts }) => signedMoney(netSales(accounts), currency));
  if (amounts.length === 0) return null;
  return (
    <p class="muted small" data-testid="net-sales">
      {t('balance.netSales', { amount: amounts.join(' · ') })}
    </p>
  );
}
