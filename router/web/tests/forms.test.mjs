// Forms: each editor changes only the edited field and refuses to overwrite a colleague's change, decisions are about what
// the page showed, refusals appear at their field, and unsaved input is not dropped without a question.
import assert from 'node:assert/strict';
import { before, describe, test } from 'node:test';
import { ApiUser } from './lib/api-user.mjs';
import * as b from './lib/browser.mjs';
import { startEmptyNode } from './lib/cluster.mjs';
import { checkEditor } from './lib/editors.mjs';
import { eventually } from './lib/eventually.mjs';
import { accountOf, stageWithProvider } from './lib/oidc.mjs';
import { ADDRESS, awaitStatus, step } from './lib/orders.mjs';
import { node } from './lib/people.mjs';
import { photo } from './lib/pottery.mjs';
import { PHONE } from './lib/screens.mjs';
import { shopOf } from './lib/shop.mjs';

const env = ({ RUSHROOM_AUTH_OIDC_ISSUER: issuer }) => ({ RUSHROOM_AUTH_OPERATORS: accountOf(issuer, 'olga') });
const stage = stageWithProvider('forms', env, 'direct', startEmptyNode);
const { url, member, post, look } = shopOf(stage, 'forms');

const HOME = { ...ADDRESS, country: 'KR', note: 'Leave it at the door' };
const LOT = { title: 'Moon jar', currency: 'KRW', start_price: 10_000, buy_now: 20_000, duration_ms: 600_000 };
const ZONE = { currency: 'KRW', countries: ['KR'], postal_prefixes: ['63'], fee: 3_000, additional_fee: 500 };
const THRESHOLD = { when: 'threshold', sales: 30, revenue: [{ currency: 'KRW', amount: 2_000_000 }], needs_both: true };
const BUSINESS = {
  legal_name: 'Kiln Ltd',
  representative: 'Sora Kim',
  country: 'GB',
  address: '1 High Street',
  phone: '+44 20 7946 0000',
  email: 'kiln@example.com',
};

let olga, sora, ann;

const get = (who, path) => post(who, path, undefined, 'GET');
const put = (who, path, body) => post(who, path, body, 'PUT');

/** Changes some members of a record whose PUT replaces it. */
async function patch(who, path, members) {
  const { etag: _etag, ...record } = await get(who, path);
  await put(who, path, { ...record, ...members });
}

/** A case of `checkEditor` for such a record, which first gets the members of `full`. */
async function checkRecord(who, { api, address, full, theirs, ...editor }) {
  await patch(who, api, full);
  const { page } = who;
  const [read, interfere] = [() => get(who, api), () => patch(who, api, theirs)];
  await checkEditor({ page, open: () => page.goto(url(address)), read, interfere, ...editor });
}

async function openAndClick({ page }, address, button) {
  await page.goto(url(address));
  await page.click(button);
}

const report = (id) => post(ann, `/orders/${id}/problems`, { reason: 'damaged', description: 'Cracked' });

const act = (who, id, body) => post(who, `/orders/${id}/actions`, body);
const shipBack = (id) => act(ann, id, { action: 'ship_return', lots: [id], carrier: 'UPS', tracking_number: '9' });

/** The lots of one `show` share a parcel. */
async function wonLot(show) {
  await put(ann, '/me/wallet/address', HOME);
  const { id } = await post(sora, '/auctions', LOT);
  if (show) await post(sora, `/shows/${show}/lots`, { auction: id });
  await post(sora, `${show ? `/shows/${show}/lots` : '/auctions'}/${id}/start`);
  await post(ann, `/auctions/${id}/bids`, { amount: LOT.buy_now });
  // The saved address checks the order out.
  const readOrder = () => get(ann, `/orders/${id}`).catch(() => undefined);
  await eventually('the order awaits payment', readOrder, (order) => order?.state === 'awaiting_payment');
  return id;
}

/** A show's lot with three bidders, whose winner's order is canceled. `second` is the id of the runner-up. */
async function canceledWin() {
  const [third, second] = await Promise.all(
    ['cat', 'bob'].map((name) => ApiUser.signIn(stage.cluster, node(stage.cluster, 1), name)),
  );
  const { id: show } = await post(sora, '/shows', { title: 'Friday' });
  const { id } = await post(sora, '/auctions', LOT);
  await post(sora, `/shows/${show}/lots`, { auction: id });
  await post(sora, `/shows/${show}/lots/${id}/start`);
  await third.post(`/auctions/${id}/bids`, { amount: LOT.start_price });
  await second.post(`/auctions/${id}/bids`, { amount: 15_000 });
  await post(ann, `/auctions/${id}/bids`, { amount: LOT.buy_now });
  await eventually('the order exists', () => get(sora, `/orders/${id}`).catch(() => undefined));
  await act(sora, id, { action: 'cancel' });
  return { id, show, second: second.id };
}

async function paidOrder() {
  const id = await wonLot();
  const { total } = await get(ann, `/orders/${id}`);
  await post(sora, `/orders/${id}/actions`, { action: 'confirm_payment', amount: total });
  return id;
}

describe('forms', { timeout: 600_000 }, () => {
  before(async () => {
    [olga, sora, ann] = await Promise.all([member('olga'), member('sora'), member('ann')]);
  });

  test('the profile', () =>
    checkEditor({
      source: 'ui/account/profile.tsx',
      page: sora.page,
      open: async () => {
        await put(sora, '/me/profile', { bio: 'Celadon from Icheon' });
        await sora.page.goto(url('/me'));
      },
      form: b.at('profile-form'),
      read: async () => {
        const { name, handle } = await get(sora, '/me');
        return { name, handle };
      },
      control: '#me-name',
      values: ['Sora Kim', 'Sora Park'],
      path: 'name',
      interfere: () => put(sora, '/me/handle', { handle: 'sora_kiln' }),
      difference: /sora_kiln/,
    }));

  test('a handle that a half-failed save has stored can be taken back', async () => {
    const { page } = ann;
    const save = () => page.click(`${b.at('profile-form')} [type=submit]`);
    await page.goto(url('/me'));
    await page.fill('#me-handle', 'ann_pots');
    await page.fill('#me-bio', 'Collector');
    await page.route('**/me/profile', (route) => route.abort());
    await save();
    await page.waitForSelector(`${b.at('profile-form')} .field-error`);
    await page.unroute('**/me/profile');
    await page.fill('#me-handle', '');
    await save();
    await page.waitForSelector(`${b.at('toast')}:has-text("Saved")`);
    assert.equal((await get(ann, '/me')).handle ?? '', '');
  });

  test('a banner that is chosen while the photo uploads is saved too', async () => {
    const { page } = sora;
    await page.goto(url('/me'));
    const image = await photo(page, 'jar');
    const { promise: held, resolve: hold } = Promise.withResolvers();
    await page.route('**/images/photo', (route) =>
      route.request().method() === 'GET' ? route.fallback() : hold(route),
    );
    await page.locator('.image-picker input').first().setInputFiles(image);
    const upload = await held;
    await page.locator('.image-picker input').last().setInputFiles(image);
    await upload.continue();
    await page.waitForSelector(`${b.at('profile-images')}[aria-busy=false]`);
    await page.unroute('**/images/photo');
    assert.equal((await page.request.get(url(`/api/v1/sellers/${sora.id}/images/banner`))).status(), 200);
  });

  test('an offer to the next bidder is made at the price that it showed, and warns of a relisting', async () => {
    const { page } = sora;
    const { id, show, second } = await canceledWin();
    await post(sora, `/shows/${show}/lots/${id}/relist`);
    await openAndClick(sora, `/orders/${id}`, '[data-step=offer]');
    await page.waitForSelector('[role=alertdialog]:has-text("₩15,000")');
    const setBarred = (listed) =>
      post(sora, `/sellers/${sora.id}/moderation`, { list: 'barred', value: second, listed });
    await setBarred(true);
    await page.click(b.at('yes'));
    await page.waitForSelector('[role=alertdialog]:has-text("wasn’t sent"), [data-action=cancel]');
    await setBarred(false);
    const latest = await get(sora, `/orders/${id}`);
    assert.equal(latest.offer, 1, `it was offered for ${latest.amount}`);
    assert.match(await page.innerText('[role=alertdialog]'), /₩10,000.*could sell twice/s);
    await page.click(b.at('yes'));
    await page.waitForSelector('[role=alertdialog]:has-text("₩15,000")');
    await page.click(b.at('yes'));
    await page.waitForURL(/offer=2/);
    assert.equal((await get(sora, `/orders/${id}`)).amount, 15_000);
  });

  test('a lot that another tab has offered to the next bidder is not relisted unseen', async () => {
    const { page } = sora;
    const { id, show } = await canceledWin();
    await page.goto(url(`/orders/${id}`));
    await page.waitForSelector('[data-step=relist]');
    await post(sora, `/orders/${id}/offers`, { offer: 2 });
    await page.click('[data-step=relist]');
    await page.waitForSelector(`${b.at('toast')}:has-text("Nothing was done"), ${b.at('console')}, ${b.at('prepare')}`);
    assert.equal((await get(sora, `/shows/${show}`)).lots.length, 1);
  });

  test('the saved address', async () => {
    await put(ann, '/me/wallet/address', HOME);
    await checkEditor({
      source: 'ui/orders/addresseditor.tsx',
      page: ann.page,
      open: () => openAndClick(ann, '/me', `${b.at('wallet-address')} [data-action=edit]`),
      form: 'dialog form',
      read: () => get(ann, '/me/wallet'),
      control: '#address-line2',
      values: ['4층', '5층'],
      path: 'address.line2',
      interfere: () => put(ann, '/me/wallet/address', { ...HOME, line2: '4층', name: '박민지' }),
      difference: /Full name\s+Was\s+김민지\s+Now\s+박민지/,
    });
  });

  test('the address of an order, which also stops a shipment to the old one', async () => {
    const id = await paidOrder();
    const correct = (address) => post(ann, `/orders/${id}/actions`, { action: 'correct_address', address });
    await sora.page.goto(url(`/orders/${id}`));
    await sora.page.fill('input[name=carrier]', 'CJ대한통운');
    await checkEditor({
      page: ann.page,
      open: () => openAndClick(ann, `/orders/${id}`, '[data-action=correct_address]'),
      form: 'dialog form',
      read: async () => (await get(ann, `/orders/${id}`)).address,
      control: '#address-line2',
      values: ['4층', '5층'],
      path: 'line2',
      interfere: () => correct({ ...HOME, line2: '4층', name: '박민지' }),
      difference: /박민지/,
    });
    await sora.page.click('[data-action=ship]');
    assert.match(await sora.page.innerText('.field-error'), /Shipping address: 김민지, 3층 → 박민지, 5층/);
    assert.equal((await get(sora, `/orders/${id}`)).state, 'paid');
    await sora.page.click('[data-action=ship]');
    await awaitStatus(sora.page, 'shipped');
  });

  test('a rating', async () => {
    const id = await paidOrder();
    await post(sora, `/orders/${id}/actions`, { action: 'ship', carrier: 'CJ대한통운' });
    await post(ann, `/orders/${id}/actions`, { action: 'confirm_delivery' });
    await put(ann, `/orders/${id}/rating`, { stars: 4, comment: 'Fine' });
    await checkEditor({
      source: 'ui/orders/aftersale/rating.tsx',
      page: ann.page,
      open: () => openAndClick(ann, `/orders/${id}`, '[data-action=change_rating]'),
      form: `${b.at('rating')} form`,
      read: async () => (await get(ann, `/orders/${id}/after-sale`)).rating,
      control: 'textarea',
      values: ['Lovely', 'Lovely glaze'],
      path: 'comment',
      interfere: () => put(ann, `/orders/${id}/rating`, { stars: 5, comment: 'Lovely' }),
      difference: /Was\s+4.*Now\s+5/s,
      volatile: ['rated_ms'],
    });
  });

  test('the list of disputes follows its badge, and a refund is not called a cancellation', async () => {
    const [first, second] = [await paidOrder(), await paidOrder()];
    await report(first);
    await olga.page.goto(url('/staff?tab=disputes'));
    await olga.page.waitForSelector(`[data-dispute="${first}"]`);
    await report(second);
    await olga.page.waitForSelector('[data-list=disputes][data-badge="2"]');
    await olga.page.waitForSelector(`[data-dispute="${second}"]`);
    await sora.page.goto(url(`/orders/${first}`));
    await step(sora.page, 'refund', 'refund_due');
    assert.match(await sora.page.innerText(b.at('cancel-reason')), /The seller agreed to a refund/);
  });

  test('a report that arrives after the page loaded is not dismissed unseen', async () => {
    const { page } = olga;
    const dismiss = async () => {
      await page.click('[data-verb=dismiss]');
      await page.click(b.at('yes'));
    };
    await post(ann, '/reports', { kind: 'user', id: sora.id, reason: 'spam', note: '' });
    await page.goto(url('/staff?tab=reports'));
    await page.fill('[data-case] [name=note]', 'Looks fine');
    await post(olga, '/reports', { kind: 'user', id: sora.id, reason: 'fraud', note: 'Asks for cash' });
    await dismiss();
    assert.match(await page.innerText('[data-case] .field-error'), /Reports: 1 → 2.*Asks for cash/);
    assert.equal(await page.inputValue('[data-case] [name=note]'), 'Looks fine');
    assert.equal((await get(olga, '/admin/reports')).items.length, 1);
    await dismiss();
    await page.waitForSelector('[data-case]', { state: 'detached' });
  });

  test('roles', async () => {
    const eve = await member('eve');
    await eve.context.close();
    const api = `/admin/users/${eve.id}`;
    await put(olga, api, { roles: ['bidder', 'seller', 'operator'] });
    await checkEditor({
      source: 'ui/staff/roles.tsx',
      page: olga.page,
      open: () => olga.page.goto(url(`/staff?tab=users&q=${eve.id}`)),
      form: b.at('roles'),
      read: async () => Object.fromEntries((await get(olga, api)).roles.map((role) => [role, true])),
      control: '[name=auditor]',
      values: [true, false],
      path: 'auditor',
      interfere: () => put(olga, api, { roles: ['bidder', 'seller', 'auditor'] }),
      difference: /Operator \(full access\)\s+Was\s+On\s+Now\s+Off/,
    });
    await olga.page.goto(url(`/staff?tab=users&q=${olga.id}`));
    await olga.page.waitForSelector('[name=operator]:checked:disabled');
    assert.equal(await olga.page.locator('[data-verb=ban]').count(), 0);
  });

  test('Enter in the reason of a ban asks first, and names what the ban ends', async () => {
    const { page } = olga;
    const mal = await member('mal');
    const { id } = await post(mal, '/auctions', { ...LOT, title: 'Fake jar' });
    await post(mal, `/auctions/${id}/start`);
    await mal.context.close();
    await page.goto(url(`/staff?tab=users&q=${mal.id}`));
    await page.getByLabel('Reason for the ban').fill('Sells fakes');
    await b.enabled(page, 'form:has([aria-label="Reason for the ban"]) button');
    await page.keyboard.press('Enter');
    await page.waitForSelector(`${b.at('ban-ends')}:has-text("Fake jar")`);
    await look(page, 'ban');
    await page.keyboard.press('Enter');
    await page.waitForSelector('dialog', { state: 'detached' });
    assert.equal((await get(olga, `/admin/users/${mal.id}`)).blocked ?? null, null);
    await page.click('[data-verb=ban]');
    await page.click(b.at('yes'));
    await page.waitForSelector(`${b.at('person')}[data-blocked=true]`);
  });

  test('leaving unsaved input asks, and leaving a saved form or a search does not', async () => {
    const { page } = sora;
    const answer = async (button) => {
      await page.click(`[role=alertdialog]:has-text("Discard your changes?") ${b.at(button)}`);
      await page.waitForSelector('[role=alertdialog]', { state: 'detached' });
    };
    await page.goto(url('/purchases'));
    await page.locator('a[href="/sales"]:visible').first().click();
    await page.click('[data-list=settings]');
    await page.fill('#return-address', 'A draft');
    await page.locator('.tabs button').first().click();
    await answer('no');
    await page.evaluate(() => history.back());
    await answer('no');
    const [unload] = await Promise.all([
      page.waitForEvent('dialog'),
      page.evaluate(() => void setTimeout(() => location.reload())),
    ]);
    await unload.dismiss();
    assert.equal(await page.inputValue('#return-address'), 'A draft');
    await page.click('.seller-settings [type=submit]');
    await page.waitForSelector(b.at('toast'));
    await page.locator('input[type=search]:visible').first().fill('jar');
    await page.evaluate(() => history.back());
    await page.waitForURL(url('/purchases'));

    // A form without `useEditor`, in a dialog, whose request fails.
    await page.goto(url(`/orders/${await paidOrder()}`));
    await page.click('[data-action=open_dispute]');
    await page.check(`${b.at('problem')} [value=other]`);
    await page.fill(`${b.at('problem')} textarea`, 'A long story');
    await page.route('**/problems*', (route) => route.fulfill({ status: 403, json: { code: 'auth', status: 403 } }));
    await page.click(`${b.at('problem')} [type=submit]`);
    await page.waitForSelector(`${b.at('problem')} .field-error`);
    await page.keyboard.press('Escape');
    await answer('no');
    assert.equal(await page.inputValue(`${b.at('problem')}[open] textarea`), 'A long story');
    await page.keyboard.press('Escape');
    await answer('yes');
    await page.waitForSelector(b.at('problem'), { state: 'detached' });
  });

  test('a refusal is shown at its field, with its limit, in both languages', async () => {
    const { page } = sora;
    for (const [lang, message] of [
      ['ko', /300자 이하로/],
      ['en', /at most 300 characters/],
    ]) {
      await page.goto(url('/sales?tab=settings'));
      await page.locator(`.foot .langs button[lang=${lang}]`).dispatchEvent('click');
      await page.waitForSelector(`html[lang=${lang}]`);
      // The browser's own limit would keep the request from being sent.
      await page.locator('#return-address').evaluate((field) => field.removeAttribute('maxlength'));
      await page.fill('#return-address', 'x'.repeat(301));
      await page.click('.seller-settings [type=submit]');
      assert.match(await page.innerText('.field:has(#return-address[aria-invalid=true]:focus) .field-error'), message);
      assert.equal(await page.locator('.field-error').count(), 1);
      await look(page, `refusal-${lang}`);
    }
  });

  test('a shipment that has failed is still unsaved', async () => {
    const { page } = sora;
    await page.goto(url(`/orders/${await paidOrder()}`));
    await page.fill('[name=carrier]', 'UPS');
    await page.route('**/actions*', (route) => route.abort());
    await page.click('[data-action=ship]');
    await page.waitForSelector('.order-status .field-error');
    await page.unroute('**/actions*');
    await page.click('.order-page a[href="/sales"]');
    await page.click(`[role=alertdialog] ${b.at('no')}`);
    await page.click('[data-action=ship]');
    await awaitStatus(page, 'shipped');
    await page.click('.order-page a[href="/sales"]');
    await page.waitForURL(url('/sales'));
  });

  test('a return of another lot of the parcel acts on what the page showed', async () => {
    await patch(olga, '/admin/site/returns', { withdrawal_days: 7, traders_only: false });
    const { id: show } = await post(sora, '/shows', { title: 'Friday' });
    const lots = [await wonLot(show), await wonLot(show)];
    const [own, other] = lots;
    await act(sora, own, { action: 'confirm_payment', amount: (await get(sora, `/orders/${own}`)).amount_due });
    await act(sora, own, { action: 'ship', carrier: 'UPS' });
    await act(ann, own, { action: 'confirm_delivery' });
    await act(ann, own, { action: 'withdraw', lots });
    const { page } = sora;
    await page.goto(url(`/orders/${own}`));
    const acceptOther = async (meanwhile) => {
      await page.click('[data-action=accept_return]');
      await page.check(`[name=lot][value="${other}"]`);
      await page.uncheck(`[name=lot][value="${own}"]`);
      await meanwhile?.();
      await page.click(b.at('yes'));
    };
    await acceptOther(() => shipBack(other));
    await page.waitForSelector(`${b.at('return-dialog')} .field-error:has-text("Nothing was done")`);
    await look(page, 'return-outdated');
    assert.equal((await get(sora, `/orders/${other}`)).withdrawal.stage, 'shipped');

    await shipBack(own);
    await page.click(`${b.at('return-dialog')} .dialog-head button`);
    await page.click(`[role=alertdialog] ${b.at('yes')}`);
    await page.waitForSelector(`${b.at('returns')}[data-stage=shipped]`);
    await acceptOther();
    await page.waitForURL(`**/orders/${other}*`);
    assert.equal((await get(sora, `/orders/${other}`)).withdrawal.stage, 'accepted');
  });

  test('the site’s settings', () =>
    checkRecord(olga, {
      source: 'ui/site/settings.tsx',
      api: '/admin/site',
      address: '/staff?tab=site',
      full: {
        headline: { en: 'Fine pots', ko: '좋은 그릇' },
        accent: '#0a8048',
        currencies: ['KRW', 'USD'],
        commission_bps: 725,
        fees: {
          processing_bps: 290,
          currencies: [{ currency: 'USD', min_commission: 50, processing_fixed: 30, max_shipping: 0 }],
        },
        address_search_origin: 'https://address.example.com',
      },
      form: '[aria-labelledby=site-general]',
      control: '#site-name',
      values: ['Kiln', 'Kiln Live'],
      path: 'name',
      theirs: { commission_bps: 900 },
      difference: /Commission \(%\)\s+Was\s+7.25\s+Now\s+9/,
      volatile: ['revision'],
      onConflict: async () => {
        const size = olga.page.viewportSize();
        await look(olga.page, 'conflict');
        await olga.page.setViewportSize(PHONE);
        await look(olga.page, 'conflict-phone');
        await olga.page.setViewportSize(size);
      },
    }));

  test('the rules for returns', () =>
    checkRecord(olga, {
      source: 'ui/site/returns.tsx',
      api: '/admin/site/returns',
      address: '/staff?tab=site&section=returns',
      full: {
        ship_days: 5,
        withdrawal_days: 14,
        rejects_undecided: true,
        traders_only: true,
        strikes_cancellations: true,
      },
      form: b.at('return-rules'),
      control: '[name=send_days]',
      values: ['11', '12'],
      path: 'send_days',
      theirs: { withdrawal_days: 7 },
      difference: /Was\s+14\s+Now\s+7/,
    }));

  test('the site’s shipping', () =>
    checkRecord(olga, {
      source: 'ui/site/shipping.tsx',
      api: '/admin/site/shipping',
      address: '/staff?tab=site&section=shipping',
      full: { enabled: true, home_countries: ['KR'], excluded_countries: ['KP'], surcharges: [ZONE] },
      form: b.at('site-shipping'),
      control: '[name=zone-fee]',
      values: ['400', '500'],
      path: 'surcharges.0.fee',
      theirs: { excluded_countries: ['KP', 'AQ'] },
      difference: /Excluded countries.*Antarctica/s,
    }));

  test('a seller’s settings', () =>
    checkRecord(sora, {
      source: 'ui/orders/settings.tsx',
      api: '/me/seller-settings',
      address: '/sales?tab=settings',
      full: {
        shipping: [{ currency: 'KRW', fee: 3_000, additional_fee: 500 }],
        shipping_zones: [ZONE],
        payment_instructions: 'Bank 123',
      },
      form: '.seller-settings',
      control: '#return-address',
      values: ['1 Kiln Road', '2 Kiln Road'],
      path: 'return_address',
      theirs: { payment_instructions: 'Bank 456' },
      difference: /Was\s+Bank 123\s+Now\s+Bank 456/,
    }));

  test('a zone’s fee is refused at its field, with its limit', async () => {
    const { page } = sora;
    await patch(olga, '/admin/site/shipping', { enabled: true });
    await patch(sora, '/me/seller-settings', { shipping_zones: [ZONE, { ...ZONE, postal_prefixes: ['40'] }] });
    await page.goto(url('/sales?tab=settings'));
    const zone = page.locator('.zone').last();
    await zone.locator('[name=zone-fee]').fill('9000000000000');
    await page.click('.seller-settings [type=submit]');
    assert.match(await zone.locator('.field:has([name=zone-fee]) .field-error').innerText(), /₩[\d,]+/);
  });

  test('tax', () =>
    checkRecord(olga, {
      source: 'ui/tax/settings.tsx',
      api: '/admin/site/tax',
      address: '/staff?tab=site&section=tax',
      full: {
        enabled: true,
        inclusive: true,
        rates: [
          {
            country: 'AU',
            region: 'NSW',
            region_names: ['New South Wales'],
            postal_prefix: '2',
            rate_ppm: 88_750,
            taxes_shipping: true,
          },
        ],
        commission_rate_ppm: 100_000,
        utc_offset_minutes: 540,
        reverse_charge_countries: ['FR'],
        seller_report: THRESHOLD,
      },
      form: b.at('site-tax'),
      control: '[name="0.rate"]',
      values: ['9', '9.5'],
      path: 'rates.0.rate_ppm',
      theirs: { inclusive: false },
      difference: /Was\s+Tax is included\s+Now\s+Tax is added at checkout/,
    }));

  test('a tax rate can be typed with a decimal comma', async () => {
    const { page } = olga;
    await patch(olga, '/admin/site/tax', { rates: [{ country: 'AU', rate_ppm: 100_000, taxes_shipping: true }] });
    await page.goto(url('/staff?tab=site&section=tax'));
    const rate = page.locator('[name="0.rate"]');
    await rate.fill('101');
    assert.equal(await rate.evaluate((input) => input.validity.valid), false);
    await rate.clear();
    await rate.pressSequentially('8,5');
    await page.click(`${b.at('site-tax')} [type=submit]`);
    await page.waitForSelector(`${b.at('toast')}:has-text("Saved")`);
    assert.equal((await get(olga, '/admin/site/tax')).rates[0].rate_ppm, 85_000);
  });

  test('the identity settings', () =>
    checkRecord(olga, {
      source: 'ui/identity/settings.tsx',
      api: '/admin/site/identity',
      address: '/staff?tab=site&section=identity',
      full: {
        operator: BUSINESS,
        footer_note: 'Hosted in Seoul',
        register_url: 'https://register.example.com/kiln',
        sellers: {
          require: THRESHOLD,
          disclose: { when: 'always' },
          grace_days: 3,
          needs_verification: true,
          private_fields: ['address'],
          trader_fields: ['address', 'phone'],
          retention_days: 30,
        },
      },
      form: b.at('identity-settings'),
      control: '[name=grace_days]',
      values: ['4', '5'],
      path: 'sellers.grace_days',
      theirs: { footer_note: 'Hosted in Busan' },
      difference: /Hosted in Busan/,
    }));

  test('a seller’s identity', async () => {
    const api = '/me/seller-identity';
    await put(sora, api, { kind: 'trader', details: BUSINESS });
    await checkEditor({
      source: 'ui/identity/own.tsx',
      page: sora.page,
      open: () => sora.page.goto(url('/sales?tab=identity')),
      form: `${b.at('own-identity')} form`,
      read: async () => (await get(sora, api)).latest.identity,
      control: '#identity-address',
      values: ['2 High Street', '3 High Street'],
      path: 'details.address',
      interfere: () =>
        put(sora, api, { kind: 'trader', details: { ...BUSINESS, address: '2 High Street', legal_name: 'Kiln plc' } }),
      difference: /Legal name\s+Was\s+Kiln Ltd\s+Now\s+Kiln plc/,
    });
  });

  test('collapsing a section keeps the note in it, until a decision has sent it', async () => {
    const { page } = olga;
    await openAndClick(olga, `/staff?tab=users&q=${sora.id}`, b.at('user-identity'));
    const section = `details:has(> ${b.at('user-identity')})`;
    await page.fill(`${section} [name=note]`, 'The register has another address');
    for (const isOpen of [false, true]) {
      const toggled = await page.$eval(section, (details) => {
        details.open = !details.open;
        return new Promise((resolve) => details.addEventListener('toggle', () => setTimeout(resolve, 0, details.open)));
      });
      assert.equal(toggled, isOpen);
    }
    assert.equal(await page.inputValue(`${section} [name=note]`), 'The register has another address');
    await page.click(`${section} button:text-is("Verify")`);
    await page.waitForSelector(`${section} .badge.good`);
    await page.click('[data-list=site]');
    await page.waitForURL('**/staff?tab=site');
  });

  test('an application to sell', async () => {
    const api = '/me/seller-application';
    await patch(olga, '/admin/site', { selling: 'approval' });
    await put(ann, api, { message: 'I sell pots' });
    await checkEditor({
      source: 'ui/site/application.tsx',
      page: ann.page,
      open: () => ann.page.goto(url('/studio')),
      form: `${b.at('seller-application')} form`,
      read: async () => (await get(ann, api)).application,
      control: 'textarea',
      values: ['I sell jars', 'I sell old jars'],
      path: 'message',
      interfere: () => put(ann, api, { message: 'I sell bowls' }),
      difference: /Now\s+I sell bowls\s+You changed this too/,
      volatile: ['changed_ms'],
    });
  });

  // Last, because every user must accept the terms from here on.
  test('the terms', async () => {
    const publish = (body) => put(olga, '/admin/site/documents/terms', body);
    // A route turns the browser's cache off, which would keep the document for a second.
    await olga.page.route('**/site/documents/*', (route) => route.continue());
    await publish({ en: '1. Be kind.', ko: '1. 친절하세요.' });
    await checkEditor({
      source: 'ui/site/documents.tsx',
      page: olga.page,
      open: () => olga.page.goto(url('/staff?tab=site&section=documents')),
      form: `${b.at('document-terms')} form`,
      read: () => get(olga, '/site/documents/terms'),
      control: '#terms-en',
      values: ['1. Be very kind.', '1. Be fair.'],
      path: 'en',
      interfere: () => publish({ en: '1. Be very kind.', ko: '1. 친절하세요.\n2. 환불은 7일 안에.' }),
      difference: /Korean text\s+Was\s+\(empty\)\s+Now\s+2. 환불은 7일 안에/,
      volatile: ['version', 'published_ms'],
      confirms: true,
    });
  });
});
