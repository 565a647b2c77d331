/** The row of totals above a seller's parcels and in a show's recap. */
import type { VNode } from 'preact';
import type { CurrencyTotal } from '../../core/parcels';
import { locale, money, t } from '../../i18n';
import '../../styles/sales.css';

/** Such as `₩12,000 + $30.00`. Empty if every sum is zero. */
export const sumText = (totals: CurrencyTotal[], field: 'paid' | 'unpaid'): string =>
  totals
    .filter((total) => total[field] > 0)
    .map((total) => money(total[field], total.currency))
    .join(' + ');

interface FiguresProps {
  totals: CurrencyTotal[];
  buyers: number;
  parcelsToShip: number;
}

export function SalesFigures({ totals, buyers, parcelsToShip }: FiguresProps): VNode {
  const zero = totals[0] ? money(0, totals[0].currency) : '–';
  const figures = [
    ['paid', sumText(totals, 'paid') || zero],
    ['unpaid', sumText(totals, 'unpaid') || zero],
    ['buyers', buyers.toLocaleString(locale.value)],
    ['toShip', parcelsToShip.toLocaleString(locale.value)],
  ] as const;
  return (
    <dl class="sales-figures" data-testid="sales-figures">
      {figures.map(([name, value]) => (
        <div key={name}>
          <dt>{t(`parcels.${name}`)}</dt>
          <dd class="money" data-figure={name}>
            {value}
          </dd>
        </div>
      ))}
    </dl>
  );
}
