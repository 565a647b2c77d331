// Edits, copies, imports and moves of lots and shows keep every field, act on what they showed, and ask before they destroy.
import assert from 'node:assert/strict';
import { after, afterEach, before, test } from 'node:test';
import * as b from './lib/browser.mjs';
import { startCluster, startEmptyNode } from './lib/cluster.mjs';
import { assertCoversSchema, checkEditor } from './lib/editors.mjs';
import { eventually } from './lib/eventually.mjs';
import * as act from './lib/people.mjs';
import { photo } from './lib/pottery.mjs';
import { confirmImport, prepareShow, row } from './lib/studio.mjs';

const OPTIONS = { timeout: 180_000 };
const JSON_BODY = { 'Content-Type': 'application/json' };
const SAVE = '.listing-form button[type=submit]';
const QUESTION = '[role=alertdialog]';

const PLAIN_LOT = { title: 'Cup', currency: 'KRW', start_price: 5_000, duration_ms: 30_000, guests: true };
/** Its values are ones that the form would trim, round or replace with a preset. */
const FULL_LOT = {
  title: 'Moon jar',
  description: ' Joseon, 42 cm\n',
  currency: 'KRW',
  start_price: 5_000,
  increments: [
    [0, 500],
    [20_000, 2_000],
  ],
  reserve: 90_000,
  buy_now: 150_000,
  duration_ms: 37_500,
  rush: { cut_ppm_max: 123_000, cut_per_raise_ppm: 456_000, floor_ms: 7_000 },
  soft_close: { window_ms: 4_000, reset_to_ms: 9_000, extensions_max: 3 },
  guests: true,
  bidder_level: 'anyone',
  pause_without_stream: true,
  approval: true,
};

let site;
let chrome;

before(
  async () => {
    const settings = { RUSHROOM_AUTH_GUEST_SELLERS: 'true', RUSHROOM_CLUSTER_SHARDS: '2' };
    [chrome, site] = await Promise.all([b.launch(), startEmptyNode('lots', settings)]);
  },
  { timeout: 90_000 },
);
afterEach((t) => b.wreckage(t));
after(async () => {
  await chrome?.close();
  await site?.stop();
});

const csv = (text) => ({ name: 'lots.csv', mimeType: 'text/csv', buffer: Buffer.from(text) });
const pick = (record, fields) => Object.fromEntries(fields.map((field) => [field, record[field]]));

/** A seller on the preparation screen of a new show, with their API. */
async function openShow({ cluster = site, width = 1280 } = {}) {
  const seller = await b.person(chrome, { width });
  const show = await prepareShow(cluster, seller, 'Friday');
  const call = async (method, path, body, headers) =>
    cluster.api(act.node(cluster, 1), `/api/v1${path}`, {
      method,
      headers: headers ?? (await act.asSeller(seller)),
      body: body && JSON.stringify(body),
    });
  return {
    seller,
    page: seller.page,
    show,
    call,
    lots: async (id = show) => (await call('GET', `/shows/${id}`)).lots,
    async queue(lot) {
      const { id } = await call('POST', '/auctions', lot);
      await call('POST', `/shows/${show}/lots`, { auction: id });
      await seller.page.waitForSelector(row(lot.title));
      return id;
    },
    /** The fields of a lot, in the form in which they are sent. */
    async read(id, fields) {
      const lot = await call('GET', `/auctions/${id}`);
      const reserve = lot.reserve_met == null ? undefined : (await call('GET', `/auctions/${id}/reserve`)).amount;
      return pick({ ...lot, reserve }, fields);
    },
    async asBidder() {
      const { token } = await call('POST', '/auth/guest', { name: 'Mina', role: 'bidder' }, JSON_BODY);
      const headers = { ...JSON_BODY, Authorization: `Bearer ${token}` };
      return (method, path, body) => call(method, path, body, { ...headers, 'Idempotency-Key': crypto.randomUUID() });
    },
  };
}

async function edit(page, title) {
  await page.click(`${row(title)} [data-action=edit]`);
  await page.waitForSelector('#f-title');
}

const closed = (page) => page.waitForSelector('dialog', { state: 'detached' });

/** Lets the server carry out every POST to `pattern` and drops the response, until the page shows the failure. */
async function loseResponses(page, pattern, submit) {
  await page.route(pattern, async (route) => {
    if (route.request().method() !== 'POST') return route.fallback();
    await route.fetch();
    return route.abort();
  });
  await submit();
  await page.waitForSelector('.field-error:has-text("can’t connect")');
  await page.unroute(pattern);
}

/** Tries to close the open dialog, and keeps it open. */
async function assertClosingAsks(page) {
  await page.click('.dialog-head button');
  assert.equal(await page.locator(QUESTION).count(), 1, 'closing asks');
  await page.click(b.at('no'));
}

test('a full lot keeps its fields through an edit, a bulk edit, a duplicate and a move', OPTIONS, async () => {
  const { seller, page, show, call, lots, queue, read } = await openShow({ width: 375 });
  const { id: earlier } = await call('POST', '/auctions', PLAIN_LOT);
  let expected = { ...FULL_LOT, relist_of: earlier };
  // These two choose the id, and are not stored.
  assertCoversSchema('NewAuction', expected, ['id', 'rehearsal']);
  const fields = Object.keys(expected);
  await queue({ ...PLAIN_LOT, title: 'Saucer' });
  const id = await queue(expected);

  await edit(page, 'Moon jar');
  await page.fill('#f-title', 'White jar');
  await page.click(SAVE);
  await closed(page);
  expected = { ...expected, title: 'White jar' };
  assert.deepEqual(await read(id, fields), expected);
  await page.waitForSelector(`${row('White jar')} ${b.at('own-reserve')}:has-text("₩90,000")`);
  await b.shot(page, 'lots-queue-en-375', { fullPage: true });

  await page.click(b.at('select-lots'));
  await page.click(b.at('select-all'));
  await page.click('[data-bulk=edit]');
  await page.fill('#f-bulk-start', '6000');
  await page.click(`${b.at('bulk-edit')} button[type=submit]`);
  await closed(page);
  expected = { ...expected, start_price: 6_000 };
  assert.deepEqual(await read(id, fields), expected);
  const [saucer] = await lots();
  assert.deepEqual(await read(saucer.auction, ['bidder_level']), { bidder_level: undefined });

  await edit(page, 'White jar');
  assert.equal(await page.inputValue('#f-reserve'), '90,000');
  await page.click('[data-action=duplicate]');
  await page.click(`${b.at('add-lot-form')} ${SAVE}`);
  await closed(page);
  const copy = (await lots())[2].auction;
  const description = FULL_LOT.description.trim();
  assert.deepEqual(await read(copy, fields), { ...expected, description, relist_of: undefined });

  await call('POST', `/shows/${show}/end`, {});
  const next = await prepareShow(site, seller, 'Saturday');
  const bowl = await call('POST', '/auctions', { ...FULL_LOT, title: 'Bowl' });
  await call('POST', `/shows/${next}/lots`, { auction: bowl.id });
  await page.click(b.at('add-lot'));
  await page.click('[data-mode=drafts]');
  await page.click(b.at('add-all-drafts'));
  await page.waitForSelector(`${b.at('check-tags')}:has-text("Lot 1-2: Saucer")`);
  await b.shot(page, 'lots-moved-en-375');
  const numbers = new Map((await lots(next)).map((lot) => [lot.auction, lot.label ?? lot.number]));
  assert.deepEqual(
    [bowl.id, saucer.auction, id, copy].map((lot) => numbers.get(lot)),
    [1, '1-2', 2, 3],
  );
  assert.deepEqual(await read(id, fields), expected);
  assert.deepEqual(seller.errors, []);
});

test('a full show keeps its fields through an edit, and a stale edit shows the difference', OPTIONS, async () => {
  const { page, show, call } = await openShow();
  const full = {
    title: 'Friday',
    description: ' Teaware\n',
    start_at_ms: Date.now() + 86_400_123,
    time_zone: 'Pacific/Auckland',
    repeats_weekly: true,
    bidder_level: 'account',
    category: (await call('GET', '/site')).categories[0].id,
  };
  assertCoversSchema('NewShow', full);
  const read = async () =>
    pick(
      { ...(await call('GET', `/shows/${show}`)), ...(await call('GET', `/shows/${show}/schedule`)) },
      Object.keys(full),
    );
  await call('PUT', `/shows/${show}`, full);
  await checkEditor({
    source: 'ui/studio/showeditor.tsx',
    page,
    async open() {
      await closed(page);
      await page.reload();
      await page.click(b.at('edit-show'));
      await page.waitForSelector(`${b.at('repeat-weekly')}:checked`);
    },
    form: `${b.at('show-form')} form`,
    read,
    control: '#f-show-title',
    values: ['Saturday', 'Sunday'],
    path: 'title',
    interfere: async () => call('PUT', `/shows/${show}`, { ...(await read()), description: 'Jars only' }),
    difference: /Teaware[^]*Jars only/,
  });
});

test('a stale edit of a lot or its number is refused, and shows the difference', OPTIONS, async () => {
  const { page, show, call, lots, queue, read } = await openShow({ width: 375 });
  const id = await queue(FULL_LOT);
  const open = async () => {
    await closed(page);
    await page.click(`[data-lot="${id}"] [data-action=edit]`);
  };
  await checkEditor({
    source: 'ui/studio/listingform.tsx',
    page,
    open,
    form: '.listing-form',
    read: () => read(id, Object.keys(FULL_LOT)),
    control: '#f-title',
    values: ['White jar', 'Blue jar'],
    path: 'title',
    interfere: () => call('PUT', `/auctions/${id}`, { ...FULL_LOT, title: 'White jar', reserve: 120_000, version: 2 }),
    difference: /₩90,000[^]*₩120,000/,
    onConflict: () => b.shot(page, 'lots-conflict-en-375'),
  });

  await open();
  await checkEditor({
    source: 'ui/studio/lots/label.tsx',
    page,
    open: () => page.waitForSelector('#f-label'),
    form: 'form:has(#f-label)',
    read: async () => (await lots())[0],
    control: '#f-label',
    values: ['7a', '7b'],
    path: 'label',
    interfere: () => call('PUT', `/shows/${show}/lots/${id}/label`, { label: '9z' }),
    difference: /7a[^]*9z/,
  });
});

test('a copy shows its original’s photos, and keeps them when it gets another', OPTIONS, async () => {
  const { page, show, call, queue } = await openShow();
  const id = await queue(PLAIN_LOT);
  await edit(page, 'Cup');
  const own = `dialog ${b.at('goods')}`;
  const file = async (name) => ({ ...(await photo(page, 'jar')), name });
  await page.setInputFiles(`${own} input`, await file('front.jpg'));
  await page.waitForSelector(`${own}[data-ready="1"]`, { timeout: 90_000 });
  await page.keyboard.press('Escape');
  const copy = await call('POST', '/auctions', { ...PLAIN_LOT, title: 'Second cup' });
  await call('POST', `/shows/${show}/lot-batches`, { lots: [{ auction: copy.id, media_of: id }] });
  await edit(page, 'Second cup');
  await page.waitForSelector(`${own} [data-shared] img`);
  await b.shot(page, 'lots-shared-en-1280');
  await page.setInputFiles(`${own} input`, await file('back.jpg'));
  await page.waitForSelector(`${own}[data-ready="2"]`, { timeout: 90_000 });
  const names = async (lot) => (await call('GET', `/shows/${show}/lots/${lot}`)).media.map(({ name }) => name);
  await eventually(
    'shoppers see both photos',
    () => names(copy.id),
    (seen) => seen.join() === 'front.webp,back.jpg',
  );
  assert.deepEqual(await names(id), ['front.jpg']);
  await page.click(`${own} .tile-remove >> nth=0`);
  await page.waitForSelector(`${QUESTION}:has-text("Delete front.webp?")`);
});

test('an import keeps its columns, names a missing photo, and asks before it is undone', OPTIONS, async () => {
  const { page, lots, read, asBidder } = await openShow();
  const header =
    'Lot number,Title,Starting bid,Description,Bid increment,Reserve price,Buy now price,Duration (seconds),Photos';
  await page.setInputFiles(
    b.at('import-file'),
    csv(`${header}\n4a,Jar,₩5000,White,₩500,₩90000,₩150000,45,jar.jpg;lid.jpg`),
  );
  await confirmImport(page);
  await page.setInputFiles(b.at('import-photos'), { ...(await photo(page, 'jar')), name: 'jar.jpg' });
  await page.waitForSelector('[role=status]:has-text("1 photo that a row names isn’t attached")');
  await page.waitForSelector('[data-line="2"]:has-text("Not attached: lid.jpg")');
  await page.click(b.at('import-submit'));
  await closed(page);
  const [lot] = await lots();
  const expected = {
    description: 'White',
    increments: [[0, 500]],
    reserve: 90_000,
    buy_now: 150_000,
    duration_ms: 45_000,
  };
  assert.deepEqual([lot.label, await read(lot.auction, Object.keys(expected))], ['4a', expected]);

  await eventually('the photo is ready', lots, ([{ cover }]) => cover, 90_000);
  await (
    await asBidder()
  )('PUT', `/auctions/${lot.auction}/pre-bid`, { amount: 7_000 });
  await page.waitForSelector(b.at('pre-bid-count'));
  await page.click(b.at('import-undo'));
  await page.waitForSelector(`${QUESTION}:has-text("1 pre-bid will be discarded")`);
  assert.match(await page.innerText(QUESTION), /photos a duplicate uses stays in your drafts/);
  await page.click(b.at('no'));
  assert.equal((await lots()).length, 1);
});

test('the studio explains a missed reserve, a ban of the leader and the relisting of a sold lot', OPTIONS, async () => {
  const { page, show, call, lots, queue, asBidder } = await openShow({ width: 1280 });
  const short = { ...PLAIN_LOT, duration_ms: 4_000 };
  const missed = await queue({ ...short, title: 'Jar', reserve: 90_000 });
  const sold = await queue(short);
  const contested = await queue({ ...PLAIN_LOT, title: 'Bowl', duration_ms: 600_000 });
  const [mina, rival] = [await asBidder(), await asBidder()];
  for (const lot of [missed, sold, contested]) await mina('PUT', `/auctions/${lot}/pre-bid`, { amount: 5_000 });
  await page.click(b.at('open-studio'));
  await page.click(b.at('end-show'));
  await page.waitForSelector(`${QUESTION}:has-text("3 pre-bids")`);
  await page.click(b.at('no'));
  const run = (lot) => call('POST', `/shows/${show}/lots/${lot}/start`, {});
  await run(missed);
  const reason = 'The top bid of ₩5,000 didn’t meet your reserve of ₩90,000';
  await page.waitForSelector(`${b.at('outcome')}:has-text("${reason}")`);
  await run(sold);
  await page.waitForSelector(`${b.at('outcome')}[data-outcome=sold]`);
  await page.click('[data-tab=sold]');
  await page.waitForSelector(`${row('Jar')}:has-text("${reason}")`);
  await page.click(`${row('Cup')} [data-action=relist]`);
  await page.waitForSelector(`${QUESTION}:has-text("already sold"):has-text("₩5,000")`);
  await b.shot(page, 'lots-relist-en-1280');
  await page.click(b.at('no'));
  assert.equal((await lots()).length, 3);

  await run(contested);
  await page.click('[data-tab=bids]');
  await page.click(b.at('remove-bid'));
  await rival('POST', `/auctions/${contested}/bids`, { amount: 9_000 });
  await page.waitForSelector(`${QUESTION}:has-text("Someone else has taken the lead")`);
  await page.click(b.at('yes'));
  await page.waitForSelector(`${b.at('toast')}:has-text("no bids were removed")`);
  await page.waitForSelector(`${b.at('bidders')} [data-standing=barred]:has-text("Mina")`);

  const leader = await b.person(chrome);
  await act.enterShow(site, leader, act.node(site, 1), { id: show }, 'Jun');
  await act.tap(leader);
  await page.waitForSelector(`${b.at('leader')}:has-text("Jun")`);
  await act.say(leader, 'mine');
  await page.click(`${b.at('chat')} li:has-text("mine") button`);
  await page.waitForSelector('dialog:has-text("they can still win this lot")');
  await page.click('[data-order=remove-bids]');
  await page.click(b.at('yes'));
  await page.waitForSelector(`${b.at('price')}[data-minor="9000"]`);
});

test('a removal of a bid that fails after the lot has closed is reported', OPTIONS, async () => {
  const { page, call, asBidder } = await openShow();
  const { id } = await call('POST', '/auctions', { ...PLAIN_LOT, buy_now: 50_000, duration_ms: 600_000 });
  await call('POST', `/auctions/${id}/start`, {});
  const bidder = await asBidder();
  await bidder('POST', `/auctions/${id}/bids`, { amount: 6_000 });
  await page.goto(new URL(`/studio/${id}`, page.url()).href);
  const { promise: isOver, resolve: end } = Promise.withResolvers();
  await page.route('**/bidders/*/bids', (route) => isOver.then(() => route.abort()));
  await page.click(b.at('remove-bid'));
  await page.click(b.at('yes'));
  await bidder('POST', `/auctions/${id}/bids`, { amount: 50_000 });
  await page.waitForSelector(b.at('remove-bid'), { state: 'detached' });
  end();
  await page.waitForSelector(`${b.at('toast')}:has-text("can’t connect")`);
});

test('a new lot’s form closes without a question, and keeps its draft', OPTIONS, async () => {
  const { page } = await openShow();
  await page.click(b.at('add-lot'));
  await page.fill('#f-title', 'Cup');
  await page.fill('#f-start', '7000');
  await page.click(b.at('add-another'));
  await page.waitForSelector('dialog .banner.good');
  await page.keyboard.press('Escape');
  await closed(page);

  await page.click(b.at('add-lot'));
  await page.fill('#f-title', 'Bowl');
  await page.keyboard.press('Escape');
  await closed(page);
  await page.click(b.at('add-lot'));
  assert.equal(await page.inputValue('#f-title'), 'Bowl');

  await page.keyboard.press('Escape');
  await page.click(b.at('open-studio'));
  await page.click(b.at('adjust-lot'));
  await page.fill('#f-run-start', '4000');
  await page.keyboard.press('Escape');
  await closed(page);
});

test('a show whose creation had no response is created once, with the corrections since', OPTIONS, async () => {
  const { page, call } = await openShow();
  await page.click('.prepare-head a[href="/studio"]');
  await page.click(b.at('new-show'));
  await page.fill('#f-show-title', 'Saturdy');
  await page.fill('#f-show-start', new Date(Date.now() + 2 * 86_400_000).toISOString().slice(0, 16));
  await page.check(b.at('repeat-weekly'));
  await loseResponses(page, '**/api/v1/shows', () => page.press('#f-show-title', 'Enter'));
  await page.fill('#f-show-title', 'Saturday');
  await page.uncheck(b.at('repeat-weekly'));
  await page.press('#f-show-title', 'Enter');
  await page.waitForSelector(b.at('prepare'));
  const { items } = await call('GET', '/shows');
  assert.deepEqual(items.map(({ title }) => title).toSorted(), ['Friday', 'Saturday']);
  const { id } = items.find(({ title }) => title === 'Saturday');
  assert.equal((await call('GET', `/shows/${id}/schedule`)).repeats_weekly, false);
});

test('a listing whose creation had no response is created once, with the corrections since', OPTIONS, async () => {
  const { page, show, call, read } = await openShow();
  await page.click('.prepare-head a[href="/studio"]');
  await page.click(b.at('new-listing'));
  await page.fill('#f-title', 'Cup');
  await page.selectOption('#f-currency', 'KRW');
  await loseResponses(page, '**/api/v1/auctions', () => page.click(SAVE));
  await page.fill('#f-reserve', '90000');
  await page.click(SAVE);
  await page.waitForSelector(b.at('console'));
  const { seller } = await call('GET', `/shows/${show}`);
  const { items } = await call('GET', `/auctions?state=draft&seller=${seller}`);
  assert.equal(items.length, 1);
  assert.deepEqual(await read(items[0].id, ['title', 'reserve']), { title: 'Cup', reserve: 90_000 });
});

test('a new lot that is changed after a lost response is not added twice', OPTIONS, async () => {
  const { page, show, call, lots } = await openShow();
  const submit = () => page.press('#f-title', 'Enter');
  const titles = async () => (await lots()).map(({ title }) => title);
  await page.click(b.at('add-lot'));
  await page.fill('#f-title', 'Jra');
  await loseResponses(page, '**/api/v1/auctions', submit);
  await page.fill('#f-title', 'Jar');
  await loseResponses(page, '**/lot-batches', submit);
  await page.fill('#f-title', 'Cup');
  await submit();
  await page
    .locator(b.at('added-earlier'))
    .or(page.locator(row('Cup')))
    .waitFor();
  assert.deepEqual(await titles(), ['Jar']);
  assert.match(await page.innerText(b.at('added-earlier')), /“Jar” was already added/);

  await submit();
  await closed(page);
  assert.deepEqual(await titles(), ['Jar', 'Cup']);
  const { seller } = await call('GET', `/shows/${show}`);
  const drafts = async () => (await call('GET', `/auctions?state=draft&seller=${seller}`)).items;
  await eventually('no other draft remains', drafts, (items) => items.length === 2);
});

test('scheduling an auction shows a start time that another tab has set', OPTIONS, async () => {
  const { page, call } = await openShow();
  const { id } = await call('POST', '/auctions', PLAIN_LOT);
  const storedStart = async () => (await call('GET', `/auctions/${id}`)).start_at_ms;
  const theirs = Date.now() + 3_600_000;
  const mine = new Date(Date.now() + 3 * 86_400_000).toISOString().slice(0, 16);
  await page.goto(new URL(`/studio/${id}`, page.url()).href);
  await page.click(b.at('schedule'));
  await page.fill('#start-at', mine);
  await call('POST', `/auctions/${id}/schedule`, { start_at_ms: theirs });
  await page.click('.schedule [type=submit]');
  await page.waitForSelector(`${b.at('conflict')}, body:not(:has(dialog))`);
  assert.equal(await storedStart(), theirs);

  await page.click('.schedule [type=submit]');
  await closed(page);
  assert.equal(await storedStart(), await page.evaluate((text) => new Date(text).getTime(), mine));
});

test('an import whose batch had no response can only be resumed', OPTIONS, async () => {
  const { page, lots } = await openShow();
  await page.setInputFiles(b.at('import-file'), csv('Title,Starting bid\nJar,₩5000\nCup,₩6000'));
  await confirmImport(page);
  await loseResponses(page, '**/lot-batches', () => page.click(b.at('import-submit')));
  assert.ok(await page.isDisabled('[data-line="2"] [name=title]'), 'a correction would add every row again');
  await page.click(b.at('import-submit'));
  await closed(page);
  assert.equal((await lots()).length, 2);
});

test('closing asks after only the weekly repeat was changed', OPTIONS, async () => {
  const { page, show, call } = await openShow();
  await call('PUT', `/shows/${show}`, { title: 'Saturday', start_at_ms: Date.now() + 86_400_000 });
  await page.waitForSelector('h1:text-is("Saturday")');
  await page.click(b.at('edit-show'));
  await page.check(b.at('repeat-weekly'));
  await assertClosingAsks(page);
  await page.uncheck(b.at('repeat-weekly'));
  await page.keyboard.press('Escape');
  await closed(page);

  await page.click(b.at('edit-show'));
  await page.check(b.at('repeat-weekly'));
  await page.press('#f-show-title', 'Enter');
  await closed(page);
  assert.equal((await call('GET', `/shows/${show}/schedule`)).repeats_weekly, true);
});

test('closing asks after only a row of an import was left out', OPTIONS, async () => {
  const { page } = await openShow();
  await page.setInputFiles(b.at('import-file'), csv('Title,Starting bid\nJar,₩5000\nCup,₩6000'));
  await page.uncheck('[data-line="3"] [type=checkbox]');
  await assertClosingAsks(page);
});

test('closing asks about what was typed after a discard that left the editor open', OPTIONS, async () => {
  const { page, queue, asBidder } = await openShow();
  const id = await queue(PLAIN_LOT);
  const mina = await asBidder();
  await mina('PUT', `/auctions/${id}/pre-bid`, { amount: 7_000 });
  await edit(page, 'Cup');
  await page.fill('#f-title', 'Mug');
  await page.click('[data-action=remove]');
  await page.click(`${QUESTION}:has-text("Discard your changes") ${b.at('yes')}`);
  await page.click(`${QUESTION}:has-text("pre-bid") ${b.at('no')}`);
  await page.fill('#f-description', 'A chip on the rim');
  await assertClosingAsks(page);
});

test('a word that is typed while another is being blocked stays in its field', OPTIONS, async () => {
  const { page } = await openShow();
  await page.click('.prepare-head a[href="/studio"]');
  await page.click(b.at('open-moderation'));
  await page.fill('#words-value', 'spam');
  const typed = Promise.withResolvers();
  await page.route('**/sellers/*/moderation', (route) => typed.promise.then(() => route.fallback()));
  await page.press('#words-value', 'Enter');
  await page.fill('#words-value', 'scam');
  typed.resolve();
  await page.waitForSelector('[data-list=words] .chip[aria-disabled=false]:has-text("spam")');
  assert.equal(await page.inputValue('#words-value'), 'scam');
});

test('an approved bidder’s field follows their limit, and Update keeps it', OPTIONS, async () => {
  const { page, call, asBidder } = await openShow();
  const { id } = await call('POST', '/auctions', { ...PLAIN_LOT, approval: true });
  await call('POST', `/auctions/${id}/schedule`, { start_at_ms: Date.now() + 3_600_000 });
  const mina = await asBidder();
  const [{ who }] = (await mina('POST', `/auctions/${id}/bidders`, {})).items;
  await page.goto(new URL(`/studio/${id}`, page.url()).href);
  await page.fill(`#limit-${who}`, '6000');
  await page.click('[data-standing=asked] [type=submit]');
  await page.waitForSelector('[data-standing=admitted]:has-text("₩6,000")');
  await call('PUT', `/auctions/${id}/bidders/${who}`, { status: 'admitted', up_to: 7_000 });
  await page.waitForSelector('[data-standing=admitted]:has-text("₩7,000")');
  assert.equal(await page.inputValue(`#limit-${who}`), '7000');
  const saved = page.waitForResponse(`**/bidders/${who}`);
  await page.click('[data-standing=admitted] [type=submit]');
  assert.equal((await (await saved).json()).items[0].up_to, 7_000);
});

test('the queue shows a reserve that another tab has changed', OPTIONS, async () => {
  const { page, call, queue } = await openShow();
  const id = await queue({ ...PLAIN_LOT, reserve: 9_000 });
  await page.clock.install();
  await page.reload();
  await page.waitForSelector(`${b.at('own-reserve')}:has-text("₩9,000")`);
  // The paused clock never reaches the next poll.
  await page.clock.pauseAt(Date.now() + 2_000);
  await call('PUT', `/auctions/${id}`, { ...PLAIN_LOT, reserve: 15_000, version: 1 });
  await page.evaluate(() => dispatchEvent(new Event('focus')));
  await page.clock.runFor(100);
  await page.waitForSelector(`${b.at('own-reserve')}:has-text("₩15,000")`);
});

test('the lot editor keeps its text when a tablet turns, and when the lot starts elsewhere', OPTIONS, async () => {
  const { page, show, call, queue } = await openShow({ width: 1180 });
  const id = await queue({ ...PLAIN_LOT, duration_ms: 600_000 });
  await page.click(b.at('open-studio'));
  await page.waitForSelector('.console-wide');
  await edit(page, 'Cup');
  await page.fill('#f-description', 'A chip on the rim');
  await page.setViewportSize({ width: 820, height: 1180 });
  await call('POST', `/shows/${show}/lots/${id}/start`, {});
  await page.waitForSelector('dialog .banner:has-text("This lot has started")');
  await page.click(SAVE);
  await page.waitForSelector('.listing-form .field-error');
  assert.equal(await page.inputValue('#f-description'), 'A chip on the rim');
  await b.shot(page, 'lots-started-en-820');
  await page.keyboard.press('Escape');
  await page.click(`${QUESTION} ${b.at('yes')}`);
  await page.waitForSelector('.console-narrow');
});

test('the live studio counts no sale until it has read the orders', OPTIONS, async () => {
  const { page, show, call, queue, asBidder } = await openShow();
  const id = await queue({ ...PLAIN_LOT, buy_now: 8_000 });
  await call('POST', `/shows/${show}/lots/${id}/start`, {});
  const mina = await asBidder();
  await mina('POST', `/auctions/${id}/bids`, { amount: 8_000 });
  await page.route('**/recap', (route) => route.abort());
  await page.click(b.at('open-studio'));
  await page.waitForSelector(`${b.at('outcome')}[data-outcome=sold]`);
  assert.equal(await page.textContent(b.at('sales')), '–');
  await page.waitForSelector('.console-panel .banner:has-text("Couldn’t load your orders")');
  await page.unroute('**/recap');
  await page.waitForSelector(`${b.at('sales')}:text-is("₩8,000")`);
});

test('a price that cards cannot be charged is refused at its field, and in its row', OPTIONS, async (t) => {
  const cluster = await startCluster('lots-cards', {}, 'stripe');
  t.after(() => cluster.stop());
  const { page, call, lots } = await openShow({ cluster, width: 375 });
  const { price_limits: limits, ...withoutLimits } = await call('GET', '/payments');
  await page.click(b.at('add-lot'));
  await page.click('[data-mode=full]');
  await page.fill('#f-title', 'Cup');
  await page.selectOption('#f-currency', 'KRW');
  await page.fill('#f-start', '10');
  await page.click(SAVE);
  await page.waitForSelector('#f-start[aria-invalid=true]');
  const minimum = `at least ₩${limits.KRW.minimum.toLocaleString('en')}`;
  await page.waitForSelector(`.field:has(#f-start):has-text("${minimum}")`);

  const open = async () => {
    await page.reload();
    await page.setInputFiles(b.at('import-file'), csv('Title,Starting bid\nJar,₩5000\nCup,₩10\nBowl,₩7000'));
    // The importer first asks about a price that is far from the others.
    await page.getByRole('dialog').getByRole('button', { name: 'Import', exact: true }).click();
    await confirmImport(page);
  };
  page.on('dialog', (dialog) => dialog.accept());
  const marked = `[data-line="3"][data-valid=false]:has-text("${minimum}")`;
  await open();
  await page.waitForSelector(marked);

  // If the page does not know the limit, the refusal marks the row, and the other rows are added once.
  await page.route('**/api/v1/payments', (route) => route.fulfill({ json: withoutLimits }));
  await open();
  await page.click(b.at('import-submit'));
  await page.waitForSelector(marked);
  await b.shot(page, 'lots-import-refused-en-375');
  await page.fill('[data-line="3"] [name=start]', '6000');
  await page.click(b.at('import-submit'));
  await closed(page);
  assert.deepEqual(
    (await lots()).map(({ title }) => title),
    ['Jar', 'Bowl', 'Cup'],
  );
});
