// What a bidder sees when frames are lost, late or cross each other, and when a sign-in interrupts an action.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as b from './lib/browser.mjs';
import { startEmptyNode } from './lib/cluster.mjs';
import { eventually } from './lib/eventually.mjs';
import { signInAs, stageWithProvider } from './lib/oidc.mjs';
import * as act from './lib/people.mjs';
import { leave, shopOf } from './lib/shop.mjs';

const stage = stageWithProvider('connection', {}, 'direct', startEmptyNode);
const { url, member, post } = shopOf(stage, 'connection');
const OPTIONS = { timeout: 120_000 };
const PHONE = { width: 375, height: 720 };
const LOT = { currency: 'KRW', start_price: 10_000, increments: [[0, 1_000]], duration_ms: 600_000 };
const RUSH = { cut_ppm_max: 500_000, cut_per_raise_ppm: 1_000_000, floor_ms: 10_000 };

/** Creates a show with one lot for each of `terms`. `next(n)` starts lot n. */
async function createShow(seller, ...terms) {
  const { id } = await post(seller, '/shows', { title: 'Pottery', start_at_ms: Date.now() + 3_600_000 });
  const lots = [];
  for (const own of terms) {
    lots.push((await post(seller, '/auctions', { ...LOT, title: 'Moon jar', ...own })).id);
    await post(seller, `/shows/${id}/lots`, { auction: lots.at(-1) });
  }
  return { id, lots, next: (n) => post(seller, `/shows/${id}/next`, { after: lots[n - 1] ?? null }) };
}

/** Puts a link under the page's sockets. It holds back the frames that `holds` selects, until `release` or `drop`. */
async function routeSockets(page) {
  const link = { holds: () => false, held: [] };
  const sockets = [];
  const passTo = (peer) => (text) => {
    const frame = JSON.parse(text);
    if (link.holds(frame)) link.held.push({ frame, send: () => peer.send(text) });
    else peer.send(text);
  };
  await page.routeWebSocket(/\/ws/, (socket) => {
    const edge = socket.connectToServer();
    sockets.push(socket, edge);
    socket.onMessage(passTo(edge));
    edge.onMessage(passTo(socket));
  });
  link.release = () => {
    link.holds = () => false;
    for (const { send } of link.held.splice(0)) send();
  };
  link.drop = async () => {
    await Promise.all(sockets.splice(0).map((socket) => socket.close()));
    link.held = [];
    link.release();
  };
  return link;
}

const standing = (page, is) => page.waitForSelector(`${b.at('leader')}[data-standing=${is}]`);

test(
  'a dead link hides the standing and the clock, in the room, the studio and the list of bids',
  OPTIONS,
  async () => {
    const [seller, ann, bob] = [await member('sora', PHONE), await member('ann', PHONE), await member('bob')];
    const show = await createShow(seller, { rush: RUSH });
    const bid = (who, amount) => post(who, `/auctions/${show.lots[0]}/bids`, { amount });
    await show.next(0);
    const [link, studioLink] = [await routeSockets(ann.page), await routeSockets(seller.page)];
    await seller.page.goto(url(`/studio/shows/${show.id}`));
    await ann.page.goto(url(`/s/${show.id}`));
    await act.tap(ann);
    await standing(ann.page, 'leading');

    link.holds = () => true;
    await bid(bob, 11_000);
    await standing(ann.page, 'unknown');
    await ann.page.waitForSelector(`${b.at('countdown')}:has-text("–:––")`);
    assert.doesNotMatch(await ann.page.textContent('.room-dock'), /winning|Your bid/);
    await b.shot(ann.page, 'connection-room-unknown');
    link.release();
    await standing(ann.page, 'outbid');
    await ann.page.waitForSelector(`${b.at('countdown')} [data-left-ms]`);

    studioLink.holds = () => true;
    await seller.page.waitForSelector(`${b.at('leader')}:has-text("Leader unknown")`);
    await seller.page.waitForSelector('.clock.unknown');
    await b.shot(seller.page, 'connection-studio-unknown');
    studioLink.release();

    await bid(ann, 12_000);
    await ann.page.goto(url('/purchases?tab=bids'));
    await ann.page.waitForSelector(`${b.at('mine')} .badge.good`);
    link.holds = () => true;
    await ann.page.waitForSelector(`${b.at('mine')} [data-standing=unknown]`);
    await bid(bob, 13_000);
    link.release();
    await ann.page.waitForSelector(`${b.at('mine')} .badge.bad`);
    await leave(seller, ann, bob);
  },
);

test('a bid that a cancellation or the next lot overtakes gets its verdict, and so does a tie', OPTIONS, async () => {
  const [seller, ann, bob] = [await member('sue'), await member('amy', PHONE), await member('ben')];
  const show = await createShow(seller, {}, { title: 'Vase' }, { title: 'Bowl', currency: 'EUR' });
  const link = await routeSockets(ann.page);
  const overtake = async (n) => {
    await ann.page.waitForSelector(`${b.at('room')}[data-lot="${show.lots[n]}"]`);
    link.holds = ({ t }) => t === 'bid';
    await act.tap(ann);
    await post(seller, `/auctions/${show.lots[n]}/cancel`, { reason: 'Chipped' });
    await ann.page.waitForSelector(`${b.at('last-bid')}[data-status=sending]`);
  };
  await show.next(0);
  await ann.page.goto(url(`/s/${show.id}`));
  await overtake(0);
  link.release();
  await ann.page.waitForSelector(`${b.at('last-bid')}:has-text("Your ₩10,000 bid wasn’t placed.")`);
  await b.shot(ann.page, 'connection-last-bid');

  await show.next(1);
  await overtake(1);
  await show.next(2);
  await ann.page.waitForSelector(`${b.at('room')}[data-lot="${show.lots[2]}"]`);
  link.release();
  await ann.page.waitForSelector(`${b.at('toast')}:has-text("Vase: Your ₩10,000 bid wasn’t placed.")`);

  await post(bob, `/auctions/${show.lots[2]}/bids`, { amount: 125_050, max: true });
  await ann.page.click(b.at('custom-bid'));
  await ann.page.locator('#amount').pressSequentially('1250,50');
  await b.shot(ann.page, 'connection-decimal-comma');
  await ann.page.press('#amount', 'Enter');
  await ann.page
    .getByRole('alertdialog', { name: /€1,250\.50/ })
    .getByTestId('yes')
    .click();
  await ann.page.waitForSelector(`${b.at('bid-status')}:has-text("the same amount first")`);
  await leave(seller, ann, bob);
});

test('a lost bid names its lot if the room shows the result of a later one', OPTIONS, async () => {
  const [seller, ann, bob] = [await member('sia'), await member('ava', PHONE), await member('bea')];
  const show = await createShow(seller, { buy_now: 50_000 }, { title: 'Vase', buy_now: 50_000 });
  const link = await routeSockets(ann.page);
  await show.next(0);
  await ann.page.goto(url(`/s/${show.id}`));
  await act.tap(ann);
  await standing(ann.page, 'leading');
  // The page never learns that the second lot was running.
  link.holds = () => true;
  await post(bob, `/auctions/${show.lots[0]}/bids`, { amount: 50_000 });
  await show.next(1);
  await post(ann, `/auctions/${show.lots[1]}/bids`, { amount: 50_000 });
  await link.drop();
  await ann.page.waitForSelector(`${b.at('outcome')}.won:has-text("Vase")`);
  await ann.page.waitForSelector(`${b.at('last-bid')}:has-text("Moon jar: Your ₩10,000 bid was placed, but")`);
  await leave(seller, ann, bob);
});

test('a guest keeps their lead and their wins in a show after signing in, also in another tab', OPTIONS, async () => {
  const seller = await member('sky');
  const terms = { buy_now: 50_000, guests: true, bidder_level: 'anyone' };
  const show = await createShow(seller, terms, terms);
  const guest = await b.person(stage.chrome, PHONE);
  const { page } = guest;
  await show.next(0);
  await act.enterShow(stage.cluster, guest, act.node(stage.cluster, 1), show, 'Gus');
  await post(guest, `/auctions/${show.lots[0]}/bids`, { amount: 50_000 });
  await show.next(1);
  await page.waitForSelector(`${b.at('room')}[data-lot="${show.lots[1]}"]`);
  await act.tap(guest);
  await standing(page, 'leading');

  // A tab in the background wakes up after the other one has claimed the guest.
  await page.route('**/me/guests', (route) => route.abort());
  const tab = await guest.context.newPage();
  await tab.goto(url('/me'));
  await signInAs(tab, 'gus');
  await page.waitForSelector('.room-dock >> text=Your bid from before you signed in is winning');
  await page.waitForSelector(`${b.at('wins')}:has-text("1 lot")`);

  // The checkout sheet offers a sign-in, which returns to this address.
  await tab.goto(url(`/s/${show.id}?checkout=${show.lots[0]}`));
  await tab.waitForSelector(`${b.at('checkout-sheet')} ${b.at('checkout')}`);
  await leave(seller, guest);
});

test('on a phone, badges and panels cover nothing that the user needs', OPTIONS, async () => {
  const [seller, ann] = [await member('sol', PHONE), await member('ali', { width: 320, height: 640 })];
  const show = await createShow(seller, { buy_now: 20_000 }, { rush: RUSH });
  await show.next(0);
  await post(ann, `/auctions/${show.lots[0]}/bids`, { amount: 20_000 });
  await show.next(1);
  await seller.page.goto(url(`/studio/shows/${show.id}`));
  await seller.page.waitForSelector(`${b.at('countdown')} [data-left-ms]`);
  const chipOffset = seller.page.waitForFunction(() => document.querySelector('.clock-shift')?.offsetLeft.toString());
  await post(ann, `/auctions/${show.lots[1]}/bids`, { amount: 11_000 });
  assert.equal(await (await chipOffset).jsonValue(), '0', 'the cut stays above the countdown');

  const link = await routeSockets(ann.page);
  const wins = (state) => ann.page.waitForSelector(b.at('wins'), { state });
  await ann.page.goto(url(`/s/${show.id}`));
  await wins('visible');
  await ann.page.click(b.at('custom-bid'));
  await wins('hidden');
  await ann.page.click(b.at('custom-bid'));
  await wins('visible');
  link.holds = () => true;
  await ann.page.waitForFunction(
    () =>
      document.querySelector('.link-state') &&
      getComputedStyle(document.querySelector('.room-wins')).visibility === 'hidden',
  );
  await leave(seller, ann);
});

test('a lot has its terms and max bid although the join for notices crosses the show’s', OPTIONS, async () => {
  const [seller, ann] = [await member('sal'), await member('ada')];
  const show = await createShow(seller, {});
  await show.next(0);
  await post(ann, `/auctions/${show.lots[0]}/bids`, { amount: 25_000, max: true });
  const link = await routeSockets(ann.page);
  // The page sends its own join before it learns of the lot, and the edge reads it after the show's.
  link.holds = ({ t }) => t === 'join';
  await ann.page.goto(url(`/s/${show.id}`));
  const held = (isWanted) => eventually('the frame is sent', () => link.held.find(({ frame }) => isWanted(frame)));
  const [ofShow, ofLot] = [await held((frame) => frame.show), await held(({ a }) => a === show.lots[0])];
  link.held = [];
  link.holds = ({ t }) => ['show', 'snap', 'terms', 'standing'].includes(t);
  ofShow.send();
  await held(({ t }) => t === 'terms');
  await held(({ t }) => t === 'standing');
  // A slower edge would not have pushed these yet, and the join cancels them.
  link.held = link.held.filter(({ frame }) => frame.t !== 'terms' && frame.t !== 'standing');
  ofLot.send();
  link.release();
  await ann.page.waitForSelector(`${b.at('maximum')}:has-text("25,000")`);
  await ann.page.waitForSelector(`${b.at('terms-line')}:has-text("shipping")`);
  await leave(seller, ann);
});

test('Remind me is on after the sign-in that it asked for, unless that was dismissed', OPTIONS, async () => {
  const seller = await member('sam');
  const show = await createShow(seller, {}, { title: 'Vase' });
  const visitor = await b.person(stage.chrome);
  const { page } = visitor;
  await page.goto(url(`/s/${show.id}?lot=${show.lots[0]}`));
  await page.click(b.at('remind'));
  await page.waitForSelector(b.at('sign-in-dialog'));
  await page.keyboard.press('Escape');
  await page.waitForFunction(() => sessionStorage.getItem('rushroom.intent') === null);

  await page.goto(url(`/s/${show.id}?lot=${show.lots[1]}`));
  await page.click(b.at('remind'));
  await signInAs(page, 'vic');
  await page.waitForSelector(`${b.at('toast')}:has-text("We’ll notify you")`);
  const { items } = await post(visitor, '/me/reminders', {}, 'GET');
  assert.deepEqual(
    items.map(({ auction }) => auction),
    [show.lots[1]],
  );
  await leave(seller, visitor);
});

test('the price filter starts in the currency of the results', OPTIONS, async () => {
  const seller = await member('sid');
  await createShow(seller, { title: 'Teacup' }, { title: 'Teacup', start_price: 90_000 });
  const { page } = seller;
  await eventually(
    'the lots are listed',
    async () => (await post(seller, '/search/shows?q=teacup', {}, 'GET')).lot_count,
  );
  await page.goto(url('/search?q=teacup'));
  await page.click(b.at('filters'));
  await page.waitForFunction(() => document.querySelector('select[name=currency]')?.value === 'KRW');
  await page.fill('input[name=min]', '50,000');
  const filtered = page.waitForResponse(/search\/shows\?.*min=50000/);
  await page.press('input[name=min]', 'Enter');
  assert.deepEqual(
    (await (await filtered).json()).lots.map((lot) => lot.start_price),
    [90_000],
  );
  await leave(seller);
});
