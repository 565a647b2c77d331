// Somebody who has closed the page is told that they were outbid: the node writes to a push service, which here is the test's own, and the
// browser's worker says it. (Chromium's real service is a machine at Google: its subscription alone is made up.)
import assert from 'node:assert/strict';
import { createDecipheriv, createECDH, hkdfSync, randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { createServer } from 'node:http';
import { after, test } from 'node:test';
import * as b from './lib/browser.mjs';
import * as act from './lib/people.mjs';
import { signInAs, stageWithProvider } from './lib/oidc.mjs';

const auth = randomBytes(16);
const keys = createECDH('prime256v1');
keys.generateKeys();
const posted = [];
const service = createServer(async (request, response) => {
  const pieces = [];
  for await (const piece of request) pieces.push(piece);
  posted.push({ headers: request.headers, text: read(Buffer.concat(pieces)) });
  response.writeHead(201).end();
  service.emit('posted');
});
await once(service.listen(0, '127.0.0.1'), 'listening');
after(() => service.close());
const stage = stageWithProvider('push', { RUSHROOM_PUSH_SERVICES: `http://127.0.0.1:${service.address().port}` });

/** What only the browser can read (RFC 8291 and 8188). */
function read(body) {
  const [salt, theirs] = [body.subarray(0, 16), body.subarray(21, 21 + body[20])];
  const derive = (key, salted, info, length) => Buffer.from(hkdfSync('sha256', key, salted, info, length));
  const info = Buffer.concat([Buffer.from('WebPush: info\0'), keys.getPublicKey(), theirs]);
  const secret = derive(keys.computeSecret(theirs), auth, info, 32);
  const [key, nonce] = [derive(secret, salt, 'Content-Encoding: aes128gcm\0', 16), derive(secret, salt, 'Content-Encoding: nonce\0', 12)];
  const sealed = body.subarray(21 + body[20]);
  const cipher = createDecipheriv('aes-128-gcm', key, nonce).setAuthTag(sealed.subarray(-16));
  const plain = Buffer.concat([cipher.update(sealed.subarray(0, -16)), cipher.final()]);
  return plain.subarray(0, plain.lastIndexOf(2)).toString();
}

/** Gives pages the subscription that their browser would have from its push service. */
function subscribed({ endpoint, p256dh, auth }) {
  const bytes = (text) => Uint8Array.from(atob(text.replaceAll('-', '+').replaceAll('_', '/')), (c) => c.charCodeAt(0)).buffer;
  const made = { endpoint, options: {}, getKey: (name) => bytes({ p256dh, auth }[name]), unsubscribe: async () => true };
  let held = null;
  PushManager.prototype.getSubscription = async () => held;
  PushManager.prototype.subscribe = async ({ applicationServerKey }) => {
    made.options.applicationServerKey = bytes(applicationServerKey);
    held = made;
    return made;
  };
}

for (const [lang, words] of [['en', 'You’ve been outbid on “Tea bowl”: ₩{price}'], ['ko', '‘Tea bowl’에 {price}원 상위 입찰이 들어왔어요']]) {
  test(`who has closed the page hears that they were outbid, ${lang}`, { timeout: 120_000 }, async () => {
    const seller = await b.person(stage.chrome);
    const auction = await act.create(stage.cluster, seller, { title: 'Tea bowl', seconds: 600 });
    await act.start(seller);
    const ann = await b.person(stage.chrome, { lang });
    await ann.context.grantPermissions(['notifications']);
    const endpoint = `http://127.0.0.1:${service.address().port}/${lang}`;
    await ann.context.addInitScript(subscribed, { endpoint, p256dh: keys.getPublicKey('base64url'), auth: auth.toString('base64url') });
    const base = stage.cluster.base(act.node(stage.cluster, 2));
    await ann.page.goto(`${base}/a/${auction.id}`);
    await signInAs(ann.page, `ann-${lang}`);
    await act.tap(ann);
    await ann.page.goto(`${base}/me`);
    await ann.page.waitForSelector(`${b.at('away')}[data-on=true]`);
    await b.shot(ann.page, `me-away-${lang}`, { fullPage: true });
    // Her browser stays, without any page of ours.
    const blank = await ann.context.newPage();
    await ann.page.close();
    const bob = await b.person(stage.chrome);
    await act.enter(stage.cluster, bob, act.node(stage.cluster, 3), auction, 'Bob');
    const before = posted.length;
    await act.tap(bob);
    while (posted.length === before) await once(service, 'posted');
    const { headers, text } = posted.at(-1);
    assert.match(headers.authorization, /^vapid t=.+, k=.+/);
    const told = JSON.parse(text);
    assert.deepEqual([told.kind, told.auction, told.title], ['outbid', auction.id, 'Tea bowl']);

    const devtools = await ann.context.newCDPSession(blank);
    const worker = new Promise((found) => devtools.on('ServiceWorker.workerRegistrationUpdated', ({ registrations }) => {
      const ours = registrations.find((one) => one.scopeURL.startsWith(base));
      if (ours) found(ours);
    }));
    await devtools.send('ServiceWorker.enable');
    const { registrationId } = await worker;
    await devtools.send('ServiceWorker.deliverPushMessage', { origin: base, registrationId, data: text });
    await blank.goto(`${base}/developers`);
    const shown = await blank.waitForFunction(async () => {
      const { ready } = navigator.serviceWorker;
      const [one] = await (await ready).getNotifications();
      return one && [one.body, one.tag];
    });
    assert.deepEqual(await shown.jsonValue(), [words.replace('{price}', told.price.toLocaleString('en-US')), auction.id]);
    assert.deepEqual([...ann.errors, ...bob.errors, ...seller.errors], []);
    await Promise.all([ann, bob, seller].map((one) => one.context.close()));
  });
}
