/** The site's sales in one currency and period: totals, a bar for each day, current balances and the top sellers. */
import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import { type CurrencySales, DAY_MS, type SalesDay } from '../../core/salesreport';
import { locale, money, t } from '../../i18n';
import { getSalesReport } from '../../net/salesreport';
import { usePolling } from '../../state/polling';
import { partyName } from '../kit/names';
import { SkeletonRows } from '../kit/states';

const POLL_MS = 60_000;
const PERIODS = [1, 7, 30, 90, 365] as const;
const TOTALS = ['paid', 'refunds', 'commission'] as const;
const BALANCES = ['unpaid', 'escrow', 'refunds_owed', 'commission_owed', 'debt'] as const;

/** Named after its noon, because a change of daylight saving time moves its start by an hour. */
const dayName = ({ start_ms: startMs }: SalesDay): string =>
  new Date(startMs + DAY_MS / 2).toLocaleDateString(locale.value, { month: 'short', day: 'numeric' });

function Totals({ sales }: { sales: CurrencySales }): VNode {
  return (
    <dl class="report-tiles money">
      {TOTALS.map((figure) => (
        <div key={figure}>
          <dt>{t(`dashboard.${figure}`)}</dt>
          <dd data-figure={figure}>{money(sales.totals[figure], sales.currency)}</dd>
        </div>
      ))}
      <div>
        <dt>{t('dashboard.sellers')}</dt>
        <dd data-figure="sellers">{sales.sellers.toLocaleString(locale.value)}</dd>
      </div>
    </dl>
  );
}

/** Pointing at a bar shows its figure. The table of days has the same figures for keyboards and screen readers. */
function DailyChart({ sales: { days, currency } }: { sales: CurrencySales }): VNode | null {
  const [pointedMs, point] = useState<number | undefined>(undefined);
  const [first, last] = [days[0], days.at(-1)];
  if (!first || !last || first === last) return null;
  const best = days.reduce((most, day) => (day.totals.paid > most.totals.paid ? day : most));
  if (best.totals.paid <= 0) return <p class="empty">{t('dashboard.noPayments')}</p>;
  const pointed = days.find((day) => day.start_ms === pointedMs);
  const shown = pointed ?? best;
  const values = { day: dayName(shown), amount: money(shown.totals.paid, currency) };
  return (
    <figure class="report-chart">
      <figcaption class="hint money">{t(pointed ? 'dashboard.onDay' : 'dashboard.bestDay', values)}</figcaption>
      <div
        class={`report-bars ${days.length > 31 ? 'dense' : ''}`}
        aria-hidden="true"
        onPointerLeave={({ pointerType }) => pointerType === 'mouse' && point(undefined)}
      >
        {days.map((day) => (
          <span key={day.start_ms} class={day === shown ? 'shown' : ''} onPointerEnter={() => point(day.start_ms)}>
            {day.totals.paid > 0 && <i style={{ height: `${(day.totals.paid / best.totals.paid) * 100}%` }} />}
          </span>
        ))}
      </div>
      <p class="report-axis hint" aria-hidden="true">
        <span>{dayName(first)}</span>
        <span>{dayName(last)}</span>
      </p>
    </figure>
  );
}

function Balances({ sales }: { sales: CurrencySales }): VNode {
  return (
    <div class="report-balances">
      <h3>{t('dashboard.balances')}</h3>
      <dl class="money">
        {BALANCES.map((name) => (
          <div key={name}>
            <dt>{t(`dashboard.${name}`)}</dt>
            <dd data-figure={name}>{money(sales.balances[name] ?? 0, sales.currency)}</dd>
          </div>
        ))}
      </dl>
    </div>
  );
}

interface BreakdownProps {
  title: string;
  heads: string[];
  rows: { key: string; label: VNode | string; amounts: number[] }[];
  currency: string;
}

function Breakdown({ title, heads, rows, currency }: BreakdownProps): VNode | null {
  if (rows.length === 0) return null;
  return (
    <details class="disclosure">
      <summary>{title}</summary>
      <div class="table-scroll" tabIndex={0} role="group" aria-label={title}>
        <table class="table report-table money">
          <thead>
            <tr>
              {heads.map((head) => (
                <th key={head} scope="col">
                  {head}
                </th>
              ))}
            </tr>
          </thead>
          <tbody>
            {rows.map(({ key, label, amounts }) => (
              <tr key={key}>
                <th scope="row">{label}</th>
                {amounts.map((amount, column) => (
                  <td key={column}>{money(amount, currency)}</td>
                ))}
              </tr>
            ))}
          </tbody>
        </table>
      </div>
    </details>
  );
}

function Breakdowns({ sales, onSeller }: { sales: CurrencySales; onSeller: (id: string) => void }): VNode {
  const heads = TOTALS.map((figure) => t(`dashboard.${figure}`));
  const sellers = sales.top_sellers.map(({ seller: { id, name }, totals, commission_owed: owed }) => ({
    key: id,
    label: (
      <button type="button" class="link" onClick={() => onSeller(id)}>
        {partyName(id, name)}
      </button>
    ),
    amounts: [...TOTALS.map((figure) => totals[figure]), owed],
  }));
  const days = sales.days
    .toReversed()
    .map((day) => ({ key: `${day.start_ms}`, label: dayName(day), amounts: TOTALS.map((one) => day.totals[one]) }))
    .filter(({ amounts }) => amounts.some(Boolean));
  return (
    <div class="report-breakdowns">
      <Breakdown
        title={t('dashboard.topSellers')}
        rows={sellers}
        currency={sales.currency}
        heads={[t('staff.column.seller'), ...heads, t('dashboard.commission_owed')]}
      />
      <Breakdown
        title={t('dashboard.byDay')}
        rows={days}
        currency={sales.currency}
        heads={[t('dashboard.day'), ...heads]}
      />
    </div>
  );
}

/** `onSeller` shows a seller's orders. */
export function SalesDashboard({ onSeller }: { onSeller: (id: string) => void }): VNode {
  const [days, setDays] = useState<(typeof PERIODS)[number]>(30);
  const [chosen, choose] = useState('');
  const {
    data: report,
    hasFailed: failed,
    reload: retry,
  } = usePolling(POLL_MS, (signal) => getSalesReport(days, signal), [days]);
  const currencies = report?.currencies.toSorted((a, b) => b.sellers - a.sellers) ?? [];
  const sales = currencies.find(({ currency }) => currency === chosen) ?? currencies[0];
  return (
    <section class="panel stack" data-testid="sales-report" aria-labelledby="report-title">
      <div class="panel-head">
        <h2 id="report-title">{t('dashboard.title')}</h2>
        <div class="report-controls">
          {currencies.length > 1 && (
            <select
              aria-label={t('search.currency')}
              value={sales?.currency}
              onChange={(event) => choose(event.currentTarget.value)}
            >
              {currencies.map(({ currency }) => (
                <option key={currency} value={currency}>
                  {currency}
                </option>
              ))}
            </select>
          )}
          <div class="chips" role="group" aria-label={t('dashboard.period')}>
            {PERIODS.map((one) => (
              <button key={one} type="button" class="chip" aria-pressed={one === days} onClick={() => setDays(one)}>
                {t(`dashboard.days.${one}`)}
              </button>
            ))}
          </div>
        </div>
      </div>
      {failed && (
        <p class="banner warn" role="status">
          {t('dashboard.failed')}{' '}
          <button type="button" class="link" onClick={retry}>
            {t('ui.retry')}
          </button>
        </p>
      )}
      {!report && !failed && <SkeletonRows />}
      {report && !sales && <p class="empty">{t('dashboard.noSales')}</p>}
      {sales && (
        <>
          <Totals sales={sales} />
          <div class="report-body">
            <DailyChart sales={sales} />
            <Balances sales={sales} />
          </div>
          <Breakdowns sales={sales} onSeller={onSeller} />
        </>
      )}
    </section>
  );
}
