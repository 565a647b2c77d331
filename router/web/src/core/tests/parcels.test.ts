import { describe, expect, it } from 'vitest';
import type { OrderState } from '../order';
import { groupByBuyer, matchesFilter, matchesSearch, type ParcelDetails, pickList, totalsByCurrency } from '../parcels';
import { withCurrentSales } from '../recap';
import type { Lot } from '../show';
import { planTracking, trackingRows } from '../tracking';

function parcel(buyer: string, lots: Record<string, OrderState>, more: Partial<ParcelDetails> = {}): ParcelDetails {
  return {
    reference: `${Object.keys(lots)[0]}-X7K`,
    buyer: { id: buyer, name: buyer },
    currency: 'KRW',
    paid: 0,
    unpaid: 0,
    lots: Object.entries(lots).map(([number, state]) => ({
      auction: number,
      offer: 1,
      number,
      title: '달항아리',
      amount: 1_000,
      shipping_fee: 0,
      state,
      created_ms: 0,
    })),
    ...more,
  };
}

const ann = parcel('ann', { 'AAAA-0000-01': 'paid', 'AAAA-0000-02': 'paid', 'AAAA-0000-03': 'awaiting_payment' });
const annAgain = parcel('ann', { 'AAAA-0000-04': 'paid' });
const bob = parcel('bob', { 'BBBB-0000-01': 'paid' });
const sent = parcel('cho', { 'CCCC-0000-01': 'shipped' }, { carrier: 'CJ', tracking_number: '6889-1234-5678' });

const numbered = (one: ParcelDetails, show: string, numbers: number[]): ParcelDetails => ({
  ...one,
  show,
  lots: one.lots.map((lot, at) => ({ ...lot, lot_number: numbers[at] ?? null })),
});

describe('lot numbers', () => {
  const parcels = [numbered(ann, 'tea', [57, 9, 3]), numbered(annAgain, 'pots', [1]), numbered(bob, 'tea', [10])];

  it('order the paid lots of each show in the pick list', () => {
    const rows = [...pickList(parcels)].map(([show, picks]) => [
      show,
      ...picks.map(({ lot, slip }) => `${lot.lot_number} in ${slip}`),
    ]);
    expect(rows).toEqual([
      ['tea', '9 in 1', '10 in 3', '57 in 1'],
      ['pots', '1 in 2'],
    ]);
  });

  it('give way to labels', () => {
    const labeled = ['10', '2b', '2a'].map((label, at) => ({
      ...bob,
      lots: bob.lots.map((lot) => ({ ...lot, lot_number: at + 1, lot_label: label })),
    }));
    expect([...pickList(labeled).values()].flat().map(({ slip }) => slip)).toEqual([3, 2, 1]);
    expect(labeled.map((one) => matchesSearch(one, '', '#2B'))).toEqual([false, true, false]);
  });

  it.each(['1', '#1', 'Lot 1', '1번'])('are found exactly by %s', (search) => {
    expect(parcels.map((one) => matchesSearch(one, '', search))).toEqual([false, true, false]);
  });
});

describe('the parcel list', () => {
  it('groups by buyer, in the order of their first parcels', () => {
    expect(groupByBuyer([ann, bob, annAgain]).map(({ parcels }) => parcels)).toEqual([[ann, annAgain], [bob]]);
  });

  it('never adds different currencies', () => {
    const [won, dollars] = [
      { currency: 'KRW', paid: 5, unpaid: 1 },
      { currency: 'USD', paid: 7, unpaid: 0 },
    ];
    expect(totalsByCurrency([won, dollars, won])).toEqual([{ currency: 'KRW', paid: 10, unpaid: 2 }, dollars]);
  });

  it('lists a partly paid parcel as both unpaid and ready to ship', () => {
    const filters = ['unpaid', 'paid', 'shipped'] as const;
    expect(filters.map((filter) => matchesFilter(ann, filter))).toEqual([true, true, false]);
  });

  it.each([
    ['', true],
    ['CHO 항아리', true],
    ['688912345678', true],
    ['cccc-0000', true],
    ['cho teapot', false],
    ['항아리 1', false],
  ])('searches for "%s"', (search, isFound) => expect(matchesSearch(sent, 'Cho', search)).toBe(isFound));
});

/** Each row's outcome, by its number in the spreadsheet. */
function plan(sheet: string[][], defaultCarrier = 'UPS'): Record<number, string> {
  const { matches, failures } = planTracking(trackingRows(sheet) ?? [], [ann, annAgain, bob, sent], defaultCarrier);
  return Object.fromEntries([
    ...matches.map((one) => [one.row, `${one.change} ${one.parcel.buyer.id} ${one.carrier} ${one.trackingNumber}`]),
    ...failures.map(({ row, error }) => [row, error]),
  ]);
}

describe('a tracking import', () => {
  const HEADER = ['reference', 'carrier', 'tracking_number'];

  it('reads a carrier’s file with a title row, whatever the order column is called', () => {
    const sheet = [
      ['10월 출고 내역'],
      ['No', '운송장 번호', '받는분', '고객관리번호'],
      ['1', "'0688912345", '김', 'bbbb-0000-01-x7k'],
    ];
    expect(plan(sheet, '대한통운')).toEqual({ 3: 'ship bob CJ대한통운 0688912345' });
  });

  it('does not take a carrier’s name above the table for the header', () => {
    const sheet = [
      ['택배사', '한진택배'],
      ['주문번호', '운송장번호'],
      [bob.reference, '12'],
    ];
    expect(plan(sheet)).toEqual({ 3: 'ship bob UPS 12' });
  });

  it('needs a column of tracking numbers, and skips rows without one', () => {
    expect(
      trackingRows([
        ['reference', 'carrier'],
        [bob.reference, 'UPS'],
      ]),
    ).toBeUndefined();
    expect(trackingRows([HEADER, [bob.reference, 'UPS', '']])).toEqual([]);
  });

  it.each([
    [['AAAA-0000-02', '', '="0012"'], 'ship ann UPS 0012'],
    [[bob.reference, 'Own van', '１２３'], 'ship bob Own van 123'],
    [[sent.reference, 'CJ대한통운', '688912345678'], 'none cho CJ대한통운 688912345678'],
    [[sent.reference, '', '999'], 'correct cho CJ대한통운 999'],
    [['Total', '', '3'], 'no_reference'],
    [['ZZZZ-0000-01', '', '1'], 'unknown'],
    [['BBBB-0000-01-Q2W', '', '1'], 'changed'],
    [['AAAA-0000-03', '', '1'], 'not_ready'],
    [[bob.reference, '', '6.88912E+11'], 'rounded'],
    [[bob.reference, '', '7E+11'], 'rounded'],
    [[bob.reference, '', 'pending'], 'malformed'],
    [[bob.reference, '', '=1+1'], 'malformed'],
    [[bob.reference, '', '1'.repeat(61)], 'malformed'],
    [[bob.reference, 'x'.repeat(61), '1'], 'long_carrier'],
  ])('turns %j into "%s"', (row, outcome) => expect(plan([HEADER, row])).toEqual({ 2: outcome }));

  it('needs a carrier', () => expect(plan([HEADER, [bob.reference, '', '1']], '')).toEqual({ 2: 'no_carrier' }));

  it('ships a parcel once for a row per lot, and lets one buyer’s parcels share a box', () => {
    const rows = ['AAAA-0000-01', 'AAAA-0000-02', 'AAAA-0000-04'].map((number) => [number, '', '11']);
    expect(plan([HEADER, ...rows])).toEqual({ 2: 'ship ann UPS 11', 4: 'ship ann UPS 11' });
  });

  it('uses neither of two rows that contradict each other', () => {
    const twoNumbers = [HEADER, ['AAAA-0000-01', '', '11'], ['AAAA-0000-02', '', '12'], [bob.reference, '', '13']];
    expect(plan(twoNumbers)).toEqual({ 2: 'conflict', 3: 'conflict', 4: 'ship bob UPS 13' });
    const twoBuyers = [HEADER, [ann.reference, '', '1-1'], [bob.reference, '', '11']];
    expect(plan(twoBuyers)).toEqual({ 2: 'shared', 3: 'shared' });
  });
});

const soldLot = (auction: string): Lot => ({
  auction,
  title: auction,
  currency: 'KRW',
  start_price: 1,
  duration_ms: 1,
  status: 'closed',
  outcome: 'sold',
  price: 11_000,
  winner: 'ann',
  winner_name: 'Ann',
});

it('shows a lot’s second-chance buyer, and no buyer for a cancelled sale', () => {
  const lots = withCurrentSales(['offered', 'cancelled', 'just-closed'].map(soldLot), [
    { auction: 'offered', offer: 2, buyer: 'bob', amount: 10_000, status: 'paid' },
    { auction: 'cancelled', offer: 1, buyer: 'ann', amount: 11_000, status: 'canceled' },
  ]);
  expect(lots.map((lot) => [lot.outcome, lot.winner, lot.winner_name, lot.price])).toEqual([
    ['sold', 'bob', null, 10_000],
    ['cancelled', null, null, null],
    ['sold', 'ann', 'Ann', 11_000],
  ]);
});
