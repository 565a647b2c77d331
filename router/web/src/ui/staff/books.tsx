/** The staff's Books tab: the site's statement, or one seller's balance and statement. */
import type { VNode } from 'preact';
import { useEffect } from 'preact/hooks';
import { t } from '../../i18n';
import { listNames } from '../../net/api';
import { useSellerBooks } from '../../state/books';
import { findNames } from '../../state/names';
import { query } from '../../state/navigation';
import { usePaymentSetup } from '../../state/payments';
import { StaffBankAccount } from '../bank/details';
import { BalancePanel } from '../books/balance';
import { PendingCredits } from '../books/credits';
import { BalanceDecisions } from '../books/decisions';
import { SiteBooks } from '../books/site';
import { SellerStatement } from '../books/statement';
import { BackLink } from '../kit/backlink';
import { Reconciliation } from './reconciliation';
import { UserLink } from './userlink';

export function BooksTab(): VNode {
  const seller = new URLSearchParams(query.value).get('seller');
  if (seller) return <SellerBooks key={seller} seller={seller} />;
  return (
    <>
      <SiteBooks />
      <Reconciliation />
    </>
  );
}

function SellerBooks({ seller }: { seller: string }): VNode {
  const books = useSellerBooks(seller);
  const { balance, setBalance } = books;
  const paysByFile = usePaymentSetup()?.payouts === 'bank_file';
  useEffect(() => void findNames([seller], listNames), []);
  return (
    <>
      <div>
        <BackLink href="/staff?tab=books" label={t('statement.site')} />
        <h2 class="case-title">
          <UserLink id={seller} />
        </h2>
      </div>
      <BalancePanel books={books}>
        {balance && (
          <>
            <PendingCredits balance={balance} onChange={setBalance} />
            <BalanceDecisions balance={balance} onChange={setBalance} />
          </>
        )}
      </BalancePanel>
      {paysByFile && <StaffBankAccount seller={seller} />}
      <SellerStatement books={books} listsEntries />
    </>
  );
}
