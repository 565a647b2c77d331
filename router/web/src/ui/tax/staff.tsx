/** The staff's Tax tab: the tax report, the yearly report on sellers, and one seller's invoices. */
import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import { MONTHS, QUARTERS } from '../../core/tax';
import { t } from '../../i18n';
import { isOperator } from '../../net/session';
import { exportInvoices, exportTaxReport, getTaxReport } from '../../net/tax';
import { query } from '../../state/navigation';
import { usePaged } from '../../state/paged';
import { AmountRow } from '../books/parts';
import { BackLink } from '../kit/backlink';
import { SheetDownloads } from '../kit/downloads';
import { PageEnd } from '../kit/states';
import { sectionPath } from '../site/sections';
import { Invoices } from './invoices';
import { currentYear, monthName, TaxLines, YearSelect } from './parts';
import { YearlyReport } from './yearly';

const TAB_PATH = '/staff?tab=tax';

/** The yearly report opens on request, because it reads a year of ledgers and writes to the audit log. */
export function TaxTab(): VNode {
  const params = new URLSearchParams(query.value);
  const seller = params.get('seller');
  if (!seller && !params.has('yearly')) return <TaxReport />;
  return (
    <>
      <div>
        <BackLink href={TAB_PATH} label={t('tax.report')} />
      </div>
      {seller ? <Invoices key={seller} seller={seller} /> : <YearlyReport isOwn={false} />}
    </>
  );
}

function TaxReport(): VNode {
  const [year, setYear] = useState(currentYear);
  const [part, setPart] = useState(() => `-${MONTHS[new Date().getMonth()]}`);
  const period = `${year}${part}`;
  return (
    <section class="stack books" data-testid="tax-report">
      <div class="panel-head">
        <h2>{t('tax.report')}</h2>
        <a class="link" href={sectionPath('tax')}>
          {t('tax.settings')}
        </a>
      </div>
      <div class="books-controls">
        <YearSelect year={year} onChange={setYear} />
        <select
          name="period"
          aria-label={t('tax.period')}
          value={part}
          onChange={(event) => setPart(event.currentTarget.value)}
        >
          <option value="">{t('tax.wholeYear')}</option>
          {QUARTERS.map((n) => (
            <option key={`Q${n}`} value={`-Q${n}`}>
              {t('tax.quarter', { n })}
            </option>
          ))}
          {MONTHS.map((month) => (
            <option key={month} value={`-${month}`}>
              {monthName(`${year}-${month}`)}
            </option>
          ))}
        </select>
        <SheetDownloads fileName={`tax-report-${period}`} exportSheet={(format) => exportTaxReport(period, format)} />
      </div>
      <PeriodSums key={period} period={period} />
      {isOperator.value && (
        <>
          <div class="panel books-controls">
            <h3>{t('tax.invoices.all')}</h3>
            <SheetDownloads fileName={`invoices-${period}`} exportSheet={(format) => exportInvoices(period, format)} />
          </div>
          <p>
            <a class="button soft" href={`${TAB_PATH}&yearly`} data-testid="open-seller-report">
              {t('tax.yearly')}
            </a>
          </p>
        </>
      )}
    </section>
  );
}

function PeriodSums({ period }: { period: string }): VNode {
  const list = usePaged(async (_, signal) => ({ items: await getTaxReport(period, signal) }));
  return (
    <>
      {list.items?.length === 0 && <p class="panel muted">{t('tax.empty')}</p>}
      {list.items?.map(({ currency, lines, tax_owed: owed }) => (
        <div key={currency} class="panel stack" data-currency={currency}>
          <h3>{t('ledger.totals', { currency })}</h3>
          <TaxLines lines={lines} currency={currency} />
          <dl class="totals money">
            <AmountRow name="tax_owed" label={t('tax.owed')} amount={owed} currency={currency} isTotal />
          </dl>
        </div>
      ))}
      <PageEnd list={list} />
    </>
  );
}
