/** The pieces that the seller's and the site's statements share. */
import { Fragment, type VNode } from 'preact';
import {
  CATEGORIES,
  type MonthQuery,
  offsetName,
  type OrderLabel,
  type StatementSummary,
  type StatementTotals,
} from '../../core/books';
import { orderHref } from '../../core/order';
import { locale, money, t } from '../../i18n';
import type { SheetFormat } from '../../net/books';
import { isOperator } from '../../net/session';
import type { MonthChoice } from '../../state/books';
import { SheetDownloads } from '../kit/downloads';
import '../../styles/orders.css';
import '../../styles/books.css';

export const signedMoney = (amount: number, currency: string): string =>
  (amount < 0 ? '−' : '') + money(Math.abs(amount), currency);

interface AmountRowProps {
  name: string;
  label: string;
  amount: number;
  currency: string;
  isTotal?: boolean;
}

export function AmountRow({ name, label, amount, currency, isTotal = false }: AmountRowProps): VNode {
  return (
    <div class={isTotal ? 'total' : undefined}>
      <dt>{label}</dt>
      <dd data-figure={name} data-minor={amount}>
        {signedMoney(amount, currency)}
      </dd>
    </div>
  );
}

export function TotalRows({ totals, currency }: { totals: StatementTotals; currency: string }): VNode {
  return (
    <>
      {CATEGORIES.filter((name) => totals[name]).map((name) => (
        <AmountRow
          key={name}
          name={name}
          label={t(`statement.total.${name}`)}
          amount={totals[name]}
          currency={currency}
        />
      ))}
    </>
  );
}

export function MonthSummary({ summary }: { summary: StatementSummary }): VNode {
  const { currency, opening_balance: opening, closing_balance: closing, totals, owed } = summary;
  return (
    <>
      <dl class="totals money" data-testid="month-summary">
        <AmountRow name="opening" label={t('statement.opening')} amount={opening} currency={currency} />
        <TotalRows totals={totals} currency={currency} />
        <AmountRow name="closing" label={t('statement.closing')} amount={closing} currency={currency} isTotal />
      </dl>
      <p class="hint">{owed > 0 ? t('statement.owed', { amount: money(owed, currency) }) : t('statement.hint')}</p>
      {Boolean(summary.tax_owed) && (
        <p class="hint">{t('statement.taxOwed', { amount: signedMoney(summary.tax_owed, currency) })}</p>
      )}
    </>
  );
}

/** An auditor cannot open another user's order, and so gets no link. */
export function OrderLink({ order, isOwn }: { order: OrderLabel; isOwn: boolean }): VNode {
  const text = `${order.number} · ${order.title}`;
  if (!isOwn && !isOperator.value) return <span class="books-order truncate">{text}</span>;
  return (
    <a class="books-order link truncate" href={orderHref(order, isOwn)}>
      {text}
    </a>
  );
}

interface StatementFrameProps {
  title: string;
  fileName: string;
  choice: MonthChoice;
  exportSheet: (month: MonthQuery, format: SheetFormat) => Promise<Blob>;
  /** Its result is mounted anew for each month. */
  render: (month: MonthQuery) => VNode;
}

/** A statement's heading, its choice of the month, and its downloads. */
export function StatementFrame({ title, fileName, choice, exportSheet, render }: StatementFrameProps): VNode {
  const { query, months, localOffset } = choice;
  const { month, utc_offset_minutes: offset } = query;
  const monthNames = new Intl.DateTimeFormat(locale.value, { year: 'numeric', month: 'long', timeZone: 'UTC' });
  return (
    <section class="stack books" data-testid="statement">
      <h2>{title}</h2>
      <div class="books-controls">
        <select
          name="month"
          aria-label={t('statement.month')}
          value={month}
          onChange={(event) => choice.setMonth(event.currentTarget.value)}
        >
          {months.map((one) => (
            <option key={one} value={one}>
              {monthNames.format(new Date(`${one}-01`))}
            </option>
          ))}
        </select>
        <select
          name="zone"
          aria-label={t('statement.zone')}
          value={offset}
          onChange={(event) => choice.setOffset(Number(event.currentTarget.value))}
        >
          {[...new Set([localOffset, 0])].map((one) => (
            <option key={one} value={one}>
              {offsetName(one)}
            </option>
          ))}
        </select>
        <SheetDownloads fileName={`${fileName}-${month}`} exportSheet={(format) => exportSheet(query, format)} />
      </div>
      {month === months[0] && <p class="hint">{t('statement.incomplete')}</p>}
      <Fragment key={choice.key}>{render(query)}</Fragment>
    </section>
  );
}
