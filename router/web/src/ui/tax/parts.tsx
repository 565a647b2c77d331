/** The pieces that invoices and tax reports share. */
import type { VNode } from 'preact';
import { type TaxLine, toPercent } from '../../core/tax';
import { locale, nameOf, t } from '../../i18n';
import { signedMoney } from '../books/parts';
import '../../styles/tax.css';

const YEARS_OFFERED = 11;

export const currentYear = (): number => new Date().getFullYear();
export const monthName = (month: string): string =>
  new Date(`${month}-01`).toLocaleDateString(locale.value, { year: 'numeric', month: 'long', timeZone: 'UTC' });

export function YearSelect({ year, onChange }: { year: number; onChange: (year: number) => void }): VNode {
  return (
    <select
      name="year"
      aria-label={t('tax.year')}
      value={year}
      onChange={(event) => onChange(Number(event.currentTarget.value))}
    >
      {Array.from({ length: YEARS_OFFERED }, (_, back) => currentYear() - back).map((one) => (
        <option key={one} value={one}>
          {one}
        </option>
      ))}
    </select>
  );
}

/** The first cell of each row is its heading. */
export function FigureTable({ label, columns, rows }: { label: string; columns: string[]; rows: string[][] }): VNode {
  return (
    <div class="table-scroll" tabIndex={0} role="region" aria-label={label}>
      <table class="table books-table tax-table">
        <thead>
          <tr>
            {columns.map((name) => (
              <th key={name} scope="col">
                {name}
              </th>
            ))}
          </tr>
        </thead>
        <tbody>
          {rows.map(([name, ...cells], index) => (
            <tr key={index}>
              <th scope="row">{name}</th>
              {cells.map((cell, column) => (
                <td key={column} class="money">
                  {cell}
                </td>
              ))}
            </tr>
          ))}
        </tbody>
      </table>
    </div>
  );
}

function lineName({ kind, jurisdiction, net }: TaxLine): string {
  return [jurisdiction, nameOf('tax.kind', kind), net < 0 && t('tax.credit')].filter(Boolean).join(' · ');
}

export const TaxLines = ({ lines, currency }: { lines: TaxLine[]; currency: string }): VNode => (
  <FigureTable
    label={t('ledger.totals', { currency })}
    columns={[t('tax.item'), t('tax.rate'), t('tax.net'), t('tax.amount')]}
    rows={lines.map((line) => [
      lineName(line),
      `${toPercent(line.rate_ppm)}%`,
      signedMoney(line.net, currency),
      signedMoney(line.tax, currency),
    ])}
  />
);
