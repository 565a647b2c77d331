// What operators can destroy or misread in the console and the staff tools, also while a colleague works there.
import assert from 'node:assert/strict';
import { before, describe, test } from 'node:test';
import { ApiUser, signInUrl } from './lib/api-user.mjs';
import * as b from './lib/browser.mjs';
import { startSmallCluster } from './lib/cluster.mjs';
import { eventually } from './lib/eventually.mjs';
import { accountOf, stageWithProvider } from './lib/oidc.mjs';
import { ADDRESS } from './lib/orders.mjs';
import { node } from './lib/people.mjs';
import { shopOf } from './lib/shop.mjs';

const env = ({ RUSHROOM_AUTH_OIDC_ISSUER: issuer }) => ({
  RUSHROOM_AUTH_OPERATORS: ['olga', 'oscar'].map((name) => accountOf(issuer, name)).join(','),
  RUSHROOM_ADMIN_HTTP: 'true',
});
// A region policy needs nodes in three zones.
const stage = stageWithProvider('operators', env, 'direct', startSmallCluster);
const { url } = shopOf(stage, 'operators');

const LOT = { title: 'Moon jar', currency: 'KRW', start_price: 10_000, buy_now: 20_000, duration_ms: 600_000 };
const QUESTION = 'dialog.question';
const POLICY_FORM = b.at('policy-form');

/** `page` is the operator Olga's, and Oscar is her colleague. */
let page, oscar;

const signIn = (name) => ApiUser.signIn(stage.cluster, node(stage.cluster, 1), name);
const logoUrl = async () => (await oscar.get('/site')).logo_url;
const storedPolicy = async () => (await oscar.get('/admin/overview')).region_policy;
const changeMap = (change) => oscar.post('/admin/changes', { change });

async function openRegions() {
  if (await storedPolicy()) await changeMap({ kind: 'clear_regions' });
  await page.goto(url('/cluster?tab=regions'));
  return page.getAttribute(`${POLICY_FORM} [name=region]`, 'value');
}

function uploadLogo(target, color) {
  const svg = `<svg xmlns="http://www.w3.org/2000/svg" width="9" height="9"><path d="M0 0h9v9H0z" fill="${color}"/></svg>`;
  return target.setInputFiles(b.at('logo-file'), {
    name: 'logo.svg',
    mimeType: 'image/svg+xml',
    buffer: Buffer.from(svg),
  });
}

describe('two operators', { timeout: 240_000 }, () => {
  before(async () => {
    oscar = await signIn('oscar');
    ({ page } = await b.person(stage.chrome));
    page.on('dialog', (dialog) => dialog.accept());
    await page.goto(signInUrl(url(''), 'olga', '/staff'));
    await page.waitForSelector('.tabs');
  });

  test('a new token is not discarded without a question', async () => {
    await page.goto(url('/cluster?tab=tokens'));
    await page.click('[data-action=new-token]');
    await page.fill('input[name=name]', 'wallboard');
    await page.check('input[value="cluster:read"]');
    await page.click(b.at('create-token'));
    const token = await page.innerText(b.at('new-token'));
    for (const dismiss of [() => page.mouse.click(2, 2), () => page.keyboard.press('Escape')]) {
      await dismiss();
      assert.match(await page.innerText(QUESTION), /token cannot be shown again/);
      await page.click(b.at('no'));
      assert.equal(await page.innerText(b.at('new-token')), token);
    }
    await page.click(b.at('token-saved'));
    await page.waitForSelector('dialog', { state: 'detached' });
  });

  test('a token that a colleague has replaced is not revoked unseen', async () => {
    const create = (scope) => oscar.post('/admin/tokens', { name: 'billing', scopes: [scope] });
    const exists = async () => (await oscar.get('/admin/tokens')).items.some(({ name }) => name === 'billing');
    const row = '[data-token=billing]';
    await create('cluster:read');
    await page.goto(url('/cluster?tab=tokens'));
    await page.click(`${row} [data-action=revoke]`);
    await fetch(url('/api/v1/admin/tokens/billing'), { method: 'DELETE', headers: oscar.headers });
    await create('orders:read');
    await page.click(b.at('yes'));
    await page.waitForSelector(`${row}:has-text("cluster:read")`, { state: 'detached' });
    assert.equal(await exists(), true);
    assert.match(await page.innerText('[data-code=token_replaced]'), /Nothing was revoked/);
    await page.click(`${row} [data-action=revoke]`);
    await page.click(b.at('yes'));
    await page.waitForSelector(row, { state: 'detached' });
    assert.equal(await exists(), false);
  });

  test('the region form keeps its choices after a colleague’s change', async () => {
    const region = await openRegions();
    await page.check(`${POLICY_FORM} [name=survive][value=region]`);
    await changeMap({ kind: 'leader_region', region, survive: 'zone' });
    await page.waitForSelector(`dl${b.at('policy')}`);
    await page.waitForSelector(`${POLICY_FORM} [name=region]:checked`);
    assert.equal(await page.isChecked(`${POLICY_FORM} [name=survive][value=region]`), true);
    assert.match(await page.innerText(`${POLICY_FORM} .banner`), /policy has changed/);
  });

  test('a plan does not replace a colleague’s region policy unseen', async () => {
    const region = await openRegions();
    await changeMap({ kind: 'leader_region', region, survive: 'zone' });
    await page.click('[data-action=clear_regions]');
    await page.waitForSelector('[data-step=plan]');
    await changeMap({ kind: 'markets', regions: [region], survive: 'zone' });
    await page.click(b.at('confirm'));
    await page.waitForSelector(`[data-step=done], dialog ${b.at('policy')}`);
    assert.deepEqual((await storedPolicy())?.markets, [region]);
    await page.click(b.at('confirm'));
    await page.waitForSelector('[data-step=done]');
    assert.ok(!(await storedPolicy()));
  });

  test('replacing a logo asks, also if it was uploaded after the page loaded', async () => {
    const otherTab = await page.context().newPage();
    for (const tab of [page, otherTab]) await tab.goto(url('/staff?tab=site'));
    await page.waitForSelector('#site-name');
    await uploadLogo(otherTab, 'red');
    await otherTab.waitForSelector('header img.brand-mark');
    await otherTab.close();
    const first = await logoUrl();
    await uploadLogo(page, 'blue');
    assert.match(await page.innerText(QUESTION), /Replace the logo/);
    assert.equal(await logoUrl(), first);
    await page.click(b.at('yes'));
    await page.waitForSelector(`header img.brand-mark:not([src="${first}"])`);
    assert.notEqual(await logoUrl(), first);
  });

  test('removing a saved category asks', async () => {
    const { categories } = await oscar.get('/admin/site');
    const rows = page.locator('.site-category');
    await page.goto(url('/staff?tab=site'));
    await page.getByLabel('Remove category 1', { exact: true }).click();
    assert.match(await page.innerText(QUESTION), /its shows are listed without a category/);
    assert.equal(await rows.count(), categories.length);
    await page.click(b.at('yes'));
    await rows.nth(categories.length - 1).waitFor({ state: 'detached' });
  });

  test('the queue does not present an order’s total as the amount in dispute', async () => {
    const [sora, ann] = await Promise.all(['sora', 'ann'].map(signIn));
    await ann.put('/me/wallet/address', { ...ADDRESS, country: 'KR' });
    const { id } = await sora.post('/auctions', LOT);
    await sora.post(`/auctions/${id}/start`);
    await ann.post(`/auctions/${id}/bids`, { amount: LOT.buy_now });
    const read = () => ann.get(`/orders/${id}`).catch(() => undefined);
    await eventually('the order awaits payment', read, (order) => order?.state === 'awaiting_payment');
    await sora.post(`/orders/${id}/actions`, { action: 'confirm_payment', amount: LOT.buy_now });
    await ann.post(`/orders/${id}/problems`, { reason: 'damaged', description: 'Cracked' });
    await oscar.post(`/orders/${id}/actions`, { action: 'refund_part', amount: 5_000 });
    await page.goto(url('/staff?tab=disputes'));
    assert.match(await page.innerText(`[data-dispute="${id}"]`), /Order total ₩20,000/);
  });
});
