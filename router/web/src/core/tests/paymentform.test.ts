import { expect, it } from 'vitest';
import { orderNumberOf, parseFormPath, readOutcome, sdkRequest } from '../paymentform';
import { parseRoute } from '../routes';

it('keeps the form out of the router, so that a link to it loads its own policy', () => {
  const path = '/payments/portone/forms/p.1-a_B';
  expect(parseFormPath(path)).toEqual({ provider: 'portone', form: 'p.1-a_B' });
  expect(parseFormPath(`${path}/more`)).toBeUndefined();
  expect(parseRoute('/payments/portone/forms/p1').page).toBe('missing');
});

it.each(['010-1234-5678', '+82 10 1234 5678', '+82 (0)10-1234-5678'])('adds a holder with the number %s', (phone) => {
  const parameters = { kind: 'billing_key', request: { storeId: 's', customer: { customerId: 'c' } } } as const;
  const holder = { fullName: '김민지', phoneNumber: phone, email: 'mina@example.com' };
  expect(sdkRequest(parameters, { name: 'card', request: { channelKey: 'k' } }, holder)).toEqual({
    storeId: 's',
    channelKey: 'k',
    customer: { ...holder, customerId: 'c', phoneNumber: '01012345678' },
  });
});

it('takes the order number out of the Korean name that the gateway gets', () => {
  expect(orderNumberOf('주문 5PMH 3ZKM 8K')).toBe('5PMH-3ZKM-8K');
});

it('reads a result with a code as a failure, although it names the payment', () => {
  const result = { paymentId: 'p', code: 'FAILURE_TYPE_PG', message: '한도 초과' };
  expect(readOutcome(result)).toEqual({ status: 'failed', message: '한도 초과' });
});

it('passes on only the fields of a result', () => {
  expect(readOutcome({ paymentToken: 't', utm_source: 'x' })).toEqual({
    status: 'finished',
    fields: { paymentToken: 't' },
  });
  expect(readOutcome({ utm_source: 'x' })).toBeUndefined();
  expect(readOutcome(undefined)).toBeUndefined();
});
