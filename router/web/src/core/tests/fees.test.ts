import { expect, it } from 'vitest';
import { blankFeeRow, parseFees, toFeesDraft } from '../fees';

it('keeps saved rules through the form, and tells a cap of zero from no cap', () => {
  const currencies = [
    { currency: 'USD', min_commission: 50, processing_fixed: 30, max_shipping: null },
    { currency: 'KRW', min_commission: 0, processing_fixed: 0, max_shipping: 0 },
  ];
  const fees = { processing_bps: 290, currencies };
  expect(parseFees(toFeesDraft(fees))).toEqual(fees);
});

it('sends no rule for a blank form', () => {
  const draft = { ...toFeesDraft(undefined), rows: [blankFeeRow('USD')] };
  expect(parseFees(draft)).toEqual({ processing_bps: 0, currencies: [] });
});

it.each([
  ['20.01', {}],
  ['x', {}],
  ['', { min_commission: '0.5' }],
  ['', { max_shipping: '-1' }],
  ['', { processing_fixed: '1000000001' }],
])('refuses a rate of "%s" with %o in won', (processing, amounts) => {
  expect(parseFees({ processing, rows: [{ ...blankFeeRow('KRW'), ...amounts }] })).toBeUndefined();
});
