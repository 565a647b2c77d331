/** A seller's monthly statement: the sums in each currency, and every ledger entry with the processor's ids. */
import type { VNode } from 'preact';
import type { SellerStatement as StatementPage, StatementEntry } from '../../core/books';
import { t, when } from '../../i18n';
import { exportStatement, getStatement } from '../../net/books';
import type { SellerBooks } from '../../state/books';
import { usePaged } from '../../state/paged';
import { Disclosure } from '../kit/disclosure';
import { PageEnd, SkeletonRows, WarningBanner } from '../kit/states';
import { eventName } from '../orders/history';
import { AmountRow, MonthSummary, OrderLink, StatementFrame, TotalRows } from './parts';

interface StatementProps {
  books: SellerBooks;
  /** Whether the entries start expanded. */
  listsEntries: boolean;
}

export function SellerStatement({ books, listsEntries }: StatementProps): VNode {
  const { seller } = books;
  return (
    <StatementFrame
      title={t('statement.title')}
      fileName={seller ? `statement-${seller}` : 'statement'}
      choice={books.month}
      exportSheet={(month, format) => exportStatement(seller, month, format)}
      render={() => <SellerMonth books={books} listsEntries={listsEntries} />}
    />
  );
}

function SellerMonth({ books, listsEntries }: StatementProps): VNode {
  const { statement, ledger } = books;
  if (statement === undefined) return <SkeletonRows />;
  if (statement === 'failed') return <WarningBanner text={t('ui.loadFailed')} />;
  return (
    <>
      {statement.summary?.map((summary) => (
        <div key={summary.currency} class="panel stack">
          <h3>{t('ledger.totals', { currency: summary.currency })}</h3>
          <MonthSummary summary={summary} />
        </div>
      ))}
      {statement.items.length > 0 || statement.next ? (
        <Disclosure title={t('statement.entries')} testId="statement-entries" startsOpen={listsEntries} isPanel>
          <Entries key={ledger?.next} books={books} firstPage={statement} />
        </Disclosure>
      ) : (
        <p class="panel muted" data-testid="no-entries">
          {t('statement.empty')}
        </p>
      )}
    </>
  );
}

/** The cursor of `firstPage` fixes which entries follow, so they add up to its summary. */
function Entries({ books, firstPage }: { books: SellerBooks; firstPage: StatementPage }): VNode {
  const { seller, month } = books;
  const list = usePaged((cursor, signal) =>
    cursor ? getStatement(seller, month.query, cursor, signal) : Promise.resolve(firstPage),
  );
  return (
    <>
      <ol class="ledger-entries">
        {list.items?.map((entry, index) => (
          <Entry key={index} entry={entry} isOwn={!seller} />
        ))}
      </ol>
      <PageEnd list={list} />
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
