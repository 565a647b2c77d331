// Says what concerns somebody's auctions for every push message (net/push.ts). Its words come with its own address, in the language of
// the page that registered it.
const words = new URL(self.location.href).searchParams;

// The currencies whose ISO 4217 minor unit is not 2, as in src/core/money.ts.
const MINOR_DIGITS = {
  0: 'BIF CLP DJF GNF ISK JPY KMF KRW PYG RWF UGX UYI VND VUV XAF XOF XPF',
  3: 'BHD IQD JOD KWD LYD OMR TND',
  4: 'CLF UYW',
};

function formatAmount(price, currency) {
  // This worker may be older than the release that sent the message.
  if (!Number.isFinite(price)) return '—';
  if (currency === 'KRW' && words.get('locale').startsWith('ko')) return `${price.toLocaleString('ko-KR')}원`;
  const digits = Number(Object.entries(MINOR_DIGITS).find(([, codes]) => codes.split(' ').includes(currency))?.[0] ?? 2);
  const money = new Intl.NumberFormat(words.get('locale'), {
    style: 'currency', currency, currencyDisplay: 'narrowSymbol', minimumFractionDigits: digits, maximumFractionDigits: digits,
  });
  return money.format(price / 10 ** digits);
}

function describe({ kind, auction, offer, show, title, seller, price, currency, heading, path, tag }) {
  if (heading) {
    const text = heading[words.get('locale').slice(0, 2)] ?? heading.en;
    return { body: title ? `${text}: ${title}` : text, tag, data: { path } };
  }
  const blanks = { title, seller, amount: show || offer ? '' : formatAmount(price, currency) };
  // What this worker was given no words for has a name at least.
  const body = (words.get(kind) ?? '{title}').replace(/\{(\w+)\}/g, (_, name) => blanks[name]);
  if (offer) return { body, tag: `order ${auction} ${offer}`, data: { auction, offer } };
  // A notification replaces one with the same tag without a sound, so a reminder must not share its show's.
  if (show && auction) return { body, tag: `reminder ${auction}`, data: { show, auction } };
  return { body, tag: show ?? auction, data: show ? { show } : auction };
}

// Safari ignores tags (webkit.org/b/258922). It has no `renotify`; a browser that has replaces a notification itself, without a sound.
async function closeEarlier(tag) {
  if (!tag || 'renotify' in self.Notification.prototype) return;
  for (const earlier of await self.registration.getNotifications({ tag })) earlier.close();
}

// Every push must show a notification, even while a page is visible: Safari cancels the subscription after three silent ones.
async function tell(data) {
  let content = {};
  try {
    content = describe(data.json());
    await closeEarlier(content.tag);
  } catch {
    // An unreadable message shows only the app's name, and an earlier notification may stay.
  }
  // iOS opens this address itself. Through `open`, a closed Home Screen app would show its start page (webkit.org/b/259212).
  const navigate = new URL(pathOf(content.data), self.location.href).href;
  await self.registration.showNotification(words.get('site') ?? 'Rushroom', { ...content, navigate, icon: '/icon-192.png' });
}

function pathOf(target) {
  if (target?.path) return target.path;
  if (target?.offer) return `/orders/${target.auction}?offer=${target.offer}`;
  if (target?.show && target.auction) return `/s/${target.show}?lot=${target.auction}`;
  return target?.show ? `/s/${target.show}` : target ? `/a/${target}` : '/';
}

async function open(target) {
  const [page] = await self.clients.matchAll({ type: 'window' });
  const to = pathOf(target);
  if (!page) return self.clients.openWindow(to);
  return page.focus().then(() => page.navigate(to)).catch(() => self.clients.openWindow(to));
}

self.addEventListener('push', (event) => event.waitUntil(tell(event.data)));
self.addEventListener('notificationclick', (event) => {
  event.notification.close();
  event.waitUntil(open(event.notification.data));
});
