// The audit log says what was decided, in the reader's language and with names. A banned user reads the ban's reason.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as b from './lib/browser.mjs';
import { accountOf, signInAs, stageWithProvider } from './lib/oidc.mjs';
import { node } from './lib/people.mjs';

const stage = stageWithProvider('audit', ({ RUSHROOM_AUTH_OIDC_ISSUER: issuer }) => ({
  RUSHROOM_AUTH_OPERATORS: accountOf(issuer, 'olga'),
}));
const PHONE = { lang: 'ko', width: 375, height: 812 };
const base = () => stage.cluster.base(node(stage.cluster, 1));

async function signedIn(name, device) {
  const person = await b.person(stage.chrome, device);
  await person.page.goto(`${base()}/me`);
  await signInAs(person.page, name);
  const id = await person.page.textContent(b.at('me-id'));
  const token = await person.page.evaluate(() => JSON.parse(localStorage.getItem('rushroom.account')).token);
  const send = async (method, path, body) => {
    const headers = { authorization: `Bearer ${token}`, 'content-type': 'application/json' };
    const response = await fetch(`${base()}/api/v1/${path}`, { method, headers, body: JSON.stringify(body) });
    assert.ok(response.ok, `${path}: ${response.status}`);
    return response.json();
  };
  return { ...person, id, send };
}

test('the log shows decisions in Korean, with names, on a phone', { timeout: 120_000 }, async () => {
  const [{ page, send, errors, context }, ann] = [await signedIn('olga', PHONE), await signedIn('ann')];
  await ann.send('PUT', 'me', { name: 'Ann Lee' });
  const lot = { title: 'Moon jar', currency: 'KRW', start_price: 1000, increments: [[0, 100]], duration_ms: 600_000 };
  const { id } = await ann.send('POST', 'auctions', lot);
  await ann.send('POST', `auctions/${id}/start`, {});
  await send('POST', `auctions/${id}/extend`, { ms: 120_000 });
  await send('PUT', `admin/users/${ann.id}`, { roles: ['bidder'] });
  const settings = { currencies: [], categories: [], selling: 'open' };
  await send('PUT', 'admin/site', { ...settings, name: 'Kiln', commission_bps: 750 });

  for (const [path, tab] of [
    ['/staff', '[data-list=audit]'],
    ['/cluster', '[data-tab=audit]'],
  ]) {
    await page.goto(base() + path);
    await page.click(tab);
    for (const text of [
      '이름: Rushroom → Kiln',
      '판매 수수료: 없음 → 7.5%',
      'Ann Lee의 권한을 변경: 입찰자',
      '이전 권한: 입찰자, 판매자',
      '경매 Moon jar 연장',
      '기간: 2분',
    ]) {
      const box = await page.locator('.audit-entry p', { hasText: text }).boundingBox();
      assert.ok(box.x + box.width <= PHONE.width, `${path}: "${text}" is off the screen`);
    }
    assert.ok(!(await page.innerText('main')).includes(ann.id), `${path} shows an id`);
    await b.fits(page);
    await b.shot(page, `audit-${path.slice(1)}-ko-375`, { fullPage: true });
  }
  assert.deepEqual(errors, []);
  await Promise.all([context.close(), ann.context.close()]);
});

test('a banned user is shown the reason', { timeout: 120_000 }, async () => {
  const [olga, bob] = [await signedIn('olga'), await signedIn('bob')];
  await bob.context.close();
  await olga.send('PUT', `admin/users/${bob.id}`, { blocked: 'Sold <b>fakes</b>' });
  const { page, context } = await b.person(stage.chrome, PHONE);
  await page.goto(`${base()}/me`);
  await signInAs(page, 'bob');
  assert.equal(await page.textContent(b.at('ban-reason')), '사유: Sold <b>fakes</b>');
  await b.shot(page, 'banned-ko-375');
  await Promise.all([context.close(), olga.context.close()]);
});
