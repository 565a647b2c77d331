/** Combines a show's auction results with the current state of their orders. */
import type { components } from './openapi';
import type { Lot } from './show';

export type ShowRecap = components['schemas']['ShowRecap'];
export type RecapLot = components['schemas']['RecapLot'];

/** The lots with their current buyer and price. A lot whose sale has ended counts as cancelled. */
export function withCurrentSales(lots: readonly Lot[], sales: readonly RecapLot[]): Lot[] {
  const byAuction = new Map(sales.map((sale) => [sale.auction, sale]));
  return lots.map((lot) => {
    const sale = byAuction.get(lot.auction);
    if (!sale || lot.outcome !== 'sold') return lot;
    if (sale.status === 'canceled') {
      return { ...lot, outcome: 'cancelled', price: null, winner: null, winner_name: null };
    }
    return { ...lot, price: sale.amount, ...(sale.buyer !== lot.winner && { winner: sale.buyer, winner_name: null }) };
  });
}
