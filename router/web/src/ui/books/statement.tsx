/** A seller's monthly statement: the sums in each currency, and every ledger entry with the processor's ids. */
import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import type { MonthQuery, StatementEntry, StatementSummary } from '../../core/books';
import { t, when } from '../../i18n';
import { exportStatement, getStatement } from '../../net/books';
import { usePaged } from '../../state/paged';
import { Disclosure } from '../kit/disclosure';
import { PageEnd } from '../kit/states';
import { eventName } from '../orders/history';
import { AmountRow, MonthSummary, OrderLink, StatementFrame, TotalRows } from './parts';

interface StatementProps {
  /** For staff. The default is the signed-in seller. */
  seller?: string | undefined;
  /** A new one reads the month again. */
  revision?: number;
  /** Whether the entries start expanded. */
  listsEntries: boolean;
}

export function SellerStatement({ seller, revision = 0, listsEntries }: StatementProps): VNode {
  return (
    <StatementFrame
      title={t('statement.title')}
      fileName={seller ? `statement-${seller}` : 'statement'}
      exportSheet={(month, format) => exportStatement(seller, month, format)}
      render={(month) => <SellerMonth key={revision} seller={seller} month={month} listsEntries={listsEntries} />}
    />
  );
}

function SellerMonth({ seller, month, listsEntries }: StatementProps & { month: MonthQuery }): VNode {
  const [summaries, setSummaries] = useState<StatementSummary[]>([]);
  const list = usePaged(async (cursor, signal) => {
    const page = await getStatement(seller, month, cursor, signal);
    if (page.summary) setSummaries(page.summary);
    return page;
  });
  const end = (
    <PageEnd
      list={list}
      empty={
        <p class="panel muted" data-testid="no-entries">
          {t('statement.empty')}
        </p>
      }
    />
  );
  return (
    <>
      {summaries.map((summary) => (
        <div key={summary.currency} class="panel stack">
          <h3>{t('ledger.totals', { currency: summary.currency })}</h3>
          <MonthSummary summary={summary} />
        </div>
      ))}
      {list.items?.length ? (
        <Disclosure title={t('statement.entries')} testId="statement-entries" startsOpen={listsEntries} isPanel>
          <ol class="ledger-entries">
            {list.items.map((entry, index) => (
              <Entry key={index} entry={entry} isOwn={!seller} />
            ))}
          </ol>
          {end}
        </Disclosure>
      ) : (
        end
      )}
    </>
  );
}

function Entry({ entry, isOwn }: { entry: StatementEntry; isOwn: boolean }): VNode {
  const { kind, orders, currency, reason, references, provider } = entry;
  return (
    <li data-event={kind}>
      <p class="event-head">
        <strong>{eventName(kind)}</strong>
        <span class="hint">{when(entry.at_ms)}</span>
      </p>
      {orders.map((order) => (
        <OrderLink key={order.number} order={order} isOwn={isOwn} />
      ))}
      {reason && <p class="small">{reason}</p>}
      <dl class="totals money small">
        <TotalRows totals={entry.amounts} currency={currency} />
        {provider && provider.change !== 0 && (
          <AmountRow
            name="provider"
            label={t('statement.providerChange')}
            amount={provider.change}
            currency={currency}
          />
        )}
      </dl>
      {references.length > 0 && <code class="hint">{references.join(' ')}</code>}
    </li>
  );
}
