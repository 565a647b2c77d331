import { afterEach, expect, it, vi } from 'vitest';
import { notify } from '../platform';

afterEach(() => vi.unstubAllGlobals());

it('tolerates a Notification constructor that is missing or throws', () => {
  expect(() => notify('Outbid', 'lamp', vi.fn())).not.toThrow();
  const android = vi.fn(function illegal() {
    throw new TypeError('Illegal constructor');
  });
  vi.stubGlobal('Notification', Object.assign(android, { permission: 'granted' }));
  expect(() => notify('Outbid', 'lamp', vi.fn())).not.toThrow();
  expect(android).toHaveBeenCalledWith('Outbid', { tag: 'lamp' });
});
