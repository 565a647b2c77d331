/** The yearly report: all sellers for operators, or the seller's own copy. */
import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import { valuesOf } from '../../core/identity';
import type { SellerYear } from '../../core/tax';
import { t } from '../../i18n';
import { exportOwnYear, exportSellerYears, getOwnYear, listSellerYears } from '../../net/tax';
import { usePaged } from '../../state/paged';
import { signedMoney } from '../books/parts';
import { IdentityFacts } from '../identity/details';
import { SheetDownloads } from '../kit/downloads';
import { PageEnd } from '../kit/states';
import { currentYear, FigureTable, YearSelect } from './parts';

const AMOUNTS = ['gross', 'refunds', 'fees', 'taxes', 'consideration'] as const;

export function YearlyReport({ isOwn }: { isOwn: boolean }): VNode {
  const [year, setYear] = useState(currentYear);
  const exportYear = isOwn ? exportOwnYear : exportSellerYears;
  return (
    <section class="stack books" data-testid="seller-report">
      <h2>{t('tax.yearly')}</h2>
      <p class="muted small">{t(isOwn ? 'tax.yearly.own' : 'tax.yearly.staff')}</p>
      <div class="books-controls">
        <YearSelect year={year} onChange={setYear} />
        <SheetDownloads fileName={`seller-report-${year}`} exportSheet={(format) => exportYear(year, format)} />
      </div>
      <Sellers key={year} year={year} isOwn={isOwn} />
    </section>
  );
}

function Sellers({ year, isOwn }: { year: number; isOwn: boolean }): VNode {
  const list = usePaged<SellerYear>(async (cursor, signal) => {
    if (!isOwn) return listSellerYears(year, cursor, signal);
    const own = await getOwnYear(year, signal);
    return { items: own.quarters.length > 0 ? [own] : [] };
  });
  return (
    <>
      {list.items?.map((report) => (
        <SellerCard key={report.seller} report={report} isOwn={isOwn} />
      ))}
      <PageEnd list={list} empty={<p class="panel muted">{t('tax.empty')}</p>} />
    </>
  );
}

function SellerCard({ report, isOwn }: { report: SellerYear; isOwn: boolean }): VNode {
  const { seller, identity, reportable, quarters } = report;
  const name = identity?.details.legal_name ?? seller;
  return (
    <div class="panel stack" data-seller={seller}>
      <div class="panel-head">
        <h3>{name}</h3>
        {reportable && <span class="badge">{t('tax.reportable')}</span>}
      </div>
      {reportable && !identity && <p class="banner warn">{t('tax.noIdentity')}</p>}
      <FigureTable
        label={name}
        columns={[t('tax.period'), t('tax.figure.sales'), ...AMOUNTS.map((field) => t(`tax.figure.${field}`))]}
        rows={quarters.map((one) =>
          [t('tax.quarter', { n: one.quarter }), String(one.sales)].concat(
            AMOUNTS.map((field) => signedMoney(one[field], one.currency)),
          ),
        )}
      />
      {identity && (
        <details class="disclosure">
          <summary>{t('identity.title')}</summary>
          <IdentityFacts values={valuesOf(identity)} />
        </details>
      )}
      {!isOwn && (
        <p>
          <a class="link" href={`/staff?tab=tax&seller=${seller}`}>
            {t('tax.invoices')}
          </a>
        </p>
      )}
    </div>
  );
}
