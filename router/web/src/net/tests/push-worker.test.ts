// The service worker, public/push.js, with a visible page open.
import { expect, it } from 'vitest';
import source from '../../../public/push.js?raw';
import { formatMoney } from '../../core/money';

interface FakePushEvent {
  data: { json: () => unknown } | null;
  waitUntil: (work: Promise<void>) => void;
}

interface FakeNotification extends NotificationOptions {
  navigate?: string;
  close: () => void;
}

/**
 * A notification centre. WebKit's identifies a notification by a new id and not by its tag, so nothing is replaced
 * (`WebPushDaemon::showNotification`).
 */
function notificationCenter(engine: 'blink' | 'webkit') {
  const center = {
    shown: [] as FakeNotification[],
    sounds: 0,
    Notification: { prototype: engine === 'blink' ? { renotify: false } : {} },
    getNotifications: async ({ tag }: { tag: string }) => center.shown.filter((one) => one.tag === tag),
    showNotification: async (_title: string, options: NotificationOptions) => {
      const replaced = center.shown.find((one) => engine === 'blink' && one.tag === options.tag);
      replaced?.close();
      if (!replaced) center.sounds += 1;
      const close = (): void => void (center.shown = center.shown.filter((one) => one.close !== close));
      center.shown.push({ ...options, close });
    },
  };
  return center;
}

/** Delivers a push message. Returns the notifications that are then shown. */
async function push(payload: string | null, center = notificationCenter('blink')): Promise<FakeNotification[]> {
  const listeners = new Map<string, (event: FakePushEvent) => void>();
  new Function('self', source)({
    location: {
      href: `https://node.test/push.js?${new URLSearchParams({ locale: 'en-US', outbid: '{title}: {amount}', live: '{seller} is live: {title}' })}`,
    },
    clients: { matchAll: async () => [{ visibilityState: 'visible' }] },
    registration: center,
    Notification: center.Notification,
    addEventListener: listeners.set.bind(listeners),
  });
  await new Promise<void>((waitUntil) =>
    listeners.get('push')?.({ data: payload === null ? null : { json: () => JSON.parse(payload) }, waitUntil }),
  );
  return center.shown;
}

const outbid = (price: number, currency: string): string =>
  JSON.stringify({ kind: 'outbid', auction: 'lamp', title: 'Lamp', price, currency });

it('shows a notification while a page is visible', async () => {
  expect(await push(outbid(12_000, 'KRW'))).toMatchObject([{ body: 'Lamp: ₩12,000', tag: 'lamp', data: 'lamp' }]);
});

it.each(['blink', 'webkit'] as const)('keeps one notification for each lot in %s', async (engine) => {
  const center = notificationCenter(engine);
  await push(JSON.stringify({ kind: 'reminder', show: 'show-1', auction: 'jar', title: 'Jar' }), center);
  for (const price of [1_000, 2_000, 3_000]) await push(outbid(price, 'KRW'), center);
  expect(center.shown.map(({ body }) => body)).toEqual(['Jar', 'Lamp: ₩3,000']);
  expect(center.sounds).toBe(engine === 'blink' ? 2 : 4);
});

it('shows a notification although the earlier ones cannot be listed', async () => {
  const center = notificationCenter('webkit');
  center.getNotifications = () => Promise.reject(new Error('not allowed'));
  expect(await push(outbid(1_000, 'KRW'), center)).toHaveLength(1);
});

it('gives a notification the address that WebKit opens without the worker', async () => {
  expect(await push(outbid(1_000, 'KRW'))).toMatchObject([{ navigate: 'https://node.test/a/lamp' }]);
});

it('invents no price when a later release has renamed it', async () => {
  const renamed = JSON.stringify({ kind: 'outbid', auction: 'lamp', title: 'Lamp', amount: 1_200, currency: 'USD' });
  expect(await push(renamed)).toMatchObject([{ body: 'Lamp: —' }]);
});

it('announces a show, which has no price', async () => {
  const live = JSON.stringify({ kind: 'live', show: 'show-1', title: 'Teaware', seller: 'Sora' });
  expect(await push(live)).toMatchObject([{ body: 'Sora is live: Teaware', tag: 'show-1', data: { show: 'show-1' } }]);
});

it('keeps a reminder apart from the announcement of its show', async () => {
  const reminder = JSON.stringify({ kind: 'reminder', show: 'show-1', auction: 'lamp', title: 'Lamp' });
  const expected = { body: 'Lamp', tag: 'reminder lamp', data: { show: 'show-1', auction: 'lamp' } };
  expect(await push(reminder)).toMatchObject([expected]);
});

it('leads from a message to its order', async () => {
  const message = JSON.stringify({ kind: 'message', auction: 'lamp', offer: 2, title: 'Lamp' });
  expect(await push(message)).toMatchObject([
    { body: 'Lamp', tag: 'order lamp 2', data: { auction: 'lamp', offer: 2 } },
  ]);
});

it('formats every currency as the pages do', async () => {
  for (const currency of [...Intl.supportedValuesOf('currency'), 'CLF', 'UYI', 'UYW']) {
    expect(await push(outbid(1_234_500, currency))).toMatchObject([
      { body: `Lamp: ${formatMoney(1_234_500, currency, 'en-US')}` },
    ]);
  }
});

it.each([null, 'not JSON', '{}', outbid(1, '?')])(
  'shows a notification for the unreadable message %s',
  async (payload) => {
    expect(await push(payload)).toHaveLength(1);
  },
);

it('shows a kind that it has no words for in the words of the message', async () => {
  const heading = { en: 'Shipped', ko: '발송' };
  const shipped = JSON.stringify({ kind: 'shipped', title: 'Lamp', heading, path: '/orders/lamp', tag: 't' });
  expect(await push(shipped)).toMatchObject([{ body: 'Shipped: Lamp', tag: 't', data: { path: '/orders/lamp' } }]);
});
