/** The staff's Books tab: the site's statement, or one seller's balance and statement. */
import type { VNode } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import { t } from '../../i18n';
import { listNames } from '../../net/api';
import { findNames } from '../../state/names';
import { query } from '../../state/navigation';
import { BalancePanel } from '../books/balance';
import { BalanceDecisions } from '../books/decisions';
import { SiteBooks } from '../books/site';
import { SellerStatement } from '../books/statement';
import { Back } from '../icons';
import { UserLink } from './userlink';

export function BooksTab(): VNode {
  const seller = new URLSearchParams(query.value).get('seller');
  return seller ? <SellerBooks key={seller} seller={seller} /> : <SiteBooks />;
}

function SellerBooks({ seller }: { seller: string }): VNode {
  const [revision, setRevision] = useState(0);
  useEffect(() => void findNames([seller], listNames), []);
  return (
    <>
      <div>
        <a class="back" href="/staff?tab=books">
          <Back />
          {t('statement.site')}
        </a>
        <h2 class="case-title">
          <UserLink id={seller} />
        </h2>
      </div>
      <BalancePanel
        seller={seller}
        renderActions={(balance, setBalance) => (
          <BalanceDecisions
            balance={balance}
            onChange={(next) => {
              setBalance(next);
              setRevision((last) => last + 1);
            }}
          />
        )}
      />
      <SellerStatement seller={seller} revision={revision} />
    </>
  );
}
