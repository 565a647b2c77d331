/** The site's monthly statement: its revenue, its balance at the card processor, and each seller's month. */
import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import type { MonthQuery, SiteStatement, SiteSummary } from '../../core/books';
import { t, when } from '../../i18n';
import { exportSiteStatement, getSiteStatement } from '../../net/books';
import { useMonthChoice } from '../../state/books';
import { usePaged } from '../../state/paged';
import { usePaymentSetup } from '../../state/payments';
import { Box } from '../icons';
import { partyName } from '../kit/names';
import { EmptyState, PageEnd } from '../kit/states';
import { AmountRow, MonthSummary, signedMoney, StatementFrame } from './parts';

const ROWS_PER_STEP = 50;
const SELLER_COLUMNS = [
  'statement.sellers',
  'statement.closing',
  'balance.owed',
  'statement.total.sales',
  'statement.total.commission',
  'statement.total.payouts',
] as const;

export function SiteBooks(): VNode {
  const choice = useMonthChoice();
  return (
    <StatementFrame
      title={t('statement.site')}
      fileName="site-statement"
      choice={choice}
      exportSheet={exportSiteStatement}
      render={(month) => <SiteMonth month={month} />}
    />
  );
}

function SiteMonth({ month }: { month: MonthQuery }): VNode {
  const list = usePaged(async (_, signal) => ({ items: [await getSiteStatement(month, signal)] }));
  const statement = list.items?.[0];
  if (!statement) return <PageEnd list={list} />;
  const { summary, sellers, activity } = statement;
  if (!summary?.length) return <EmptyState icon={<Box />} title={t('statement.empty')} />;
  return (
    <>
      {summary.map((sums) => {
        const { currency } = sums.sellers;
        return (
          <div key={currency} class="panel stack" data-currency={currency}>
            <h3>{t('ledger.totals', { currency })}</h3>
            <div class="books-columns">
              <Revenue sums={sums} />
              <div class="stack">
                <h4>{t('statement.allSellers')}</h4>
                <MonthSummary summary={sums.sellers} />
              </div>
              {sums.processor && <Processor sums={sums.processor} currency={currency} />}
            </div>
            <SellerTable rows={sellers.filter((row) => row.summary.currency === currency)} currency={currency} />
          </div>
        );
      })}
      {activity.length > 0 && <Activity activity={activity} />}
    </>
  );
}

function Revenue({ sums: { sellers, revenue } }: { sums: SiteSummary }): VNode {
  const { currency, totals, provider_balance: provider } = sellers;
  const omitsFees = usePaymentSetup()?.provider === 'portone';
  return (
    <div class="stack">
      <h4>{t('statement.revenue')}</h4>
      <dl class="totals money">
        {(['commission', 'fees', 'adjustments'] as const).map((name) => (
          <AmountRow
            key={name}
            name={name}
            label={t(`statement.total.${name}`)}
            amount={-totals[name]}
            currency={currency}
          />
        ))}
        {provider && provider.fees !== 0 && (
          <AmountRow
            name="provider_fees"
            label={t('statement.providerFees')}
            amount={-provider.fees}
            currency={currency}
          />
        )}
        <AmountRow name="revenue" label={t('statement.sum')} amount={revenue} currency={currency} isTotal />
      </dl>
      {omitsFees && <p class="hint">{t('statement.beforeFees')}</p>}
    </div>
  );
}

function Processor({ sums, currency }: { sums: NonNullable<SiteSummary['processor']>; currency: string }): VNode {
  const { opening_balance: opening, closing_balance: closing, difference } = sums;
  return (
    <div class="stack" data-testid="processor" data-difference={difference}>
      <h4>{t('statement.processor')}</h4>
      <dl class="totals money">
        <AmountRow name="opening" label={t('statement.opening')} amount={opening} currency={currency} />
        {(['sales', 'bank_payouts', 'other'] as const).map((name) => (
          <AmountRow
            key={name}
            name={name}
            label={t(`statement.processor.${name}`)}
            amount={sums[name]}
            currency={currency}
          />
        ))}
        <AmountRow name="closing" label={t('statement.closing')} amount={closing} currency={currency} isTotal />
      </dl>
      <p class={difference === 0 ? 'hint' : 'banner warn'}>
        {t(difference === 0 ? 'statement.matches' : 'statement.differs', { amount: signedMoney(difference, currency) })}
      </p>
    </div>
  );
}

/** Debtors come first, and then the largest sellers. */
function SellerTable({ rows, currency }: { rows: SiteStatement['sellers']; currency: string }): VNode | null {
  const [limit, setLimit] = useState(ROWS_PER_STEP);
  if (rows.length === 0) return null;
  const sorted = [...rows];
  sorted.sort(({ summary: a }, { summary: b }) => b.owed - a.owed || b.totals.sales - a.totals.sales);
  return (
    <>
      <div class="table-scroll" tabIndex={0} role="region" aria-label={`${t('statement.sellers')} (${currency})`}>
        <table class="table books-table">
          <thead>
            <tr>
              {SELLER_COLUMNS.map((key) => (
                <th key={key} scope="col">
                  {t(key)}
                </th>
              ))}
            </tr>
          </thead>
          <tbody>
            {sorted.slice(0, limit).map(({ seller, name, summary: { closing_balance: closing, owed, totals } }) => (
              <tr key={seller} data-seller={seller}>
                <th scope="row">
                  <a class="link" href={`/staff?tab=books&seller=${seller}`}>
                    {partyName(seller, name)}
                  </a>
                </th>
                {[closing, owed, totals.sales, -totals.commission, -totals.payouts].map((amount, column) => (
                  <td key={column} class="money">
                    {signedMoney(amount, currency)}
                  </td>
                ))}
              </tr>
            ))}
          </tbody>
        </table>
      </div>
      {rows.length > limit && (
        <button type="button" class="button soft" onClick={() => setLimit(limit + ROWS_PER_STEP)}>
          {t('ui.more')}
        </button>
      )}
    </>
  );
}

function Activity({ activity }: Pick<SiteStatement, 'activity'>): VNode {
  return (
    <>
      <h3>{t('statement.activity')}</h3>
      <ol class="ledger-entries" data-testid="processor-activity">
        {activity.map((row) => (
          <li key={row.id}>
            <p class="event-head">
              <strong>{row.is_bank_payout ? t('statement.processor.bank_payouts') : row.kind}</strong>
              <span class="money">{signedMoney(row.amount, row.currency)}</span>
            </p>
            <p class="hint">
              {when(row.at_ms)} · <code>{row.source || row.id}</code>
            </p>
          </li>
        ))}
      </ol>
    </>
  );
}
