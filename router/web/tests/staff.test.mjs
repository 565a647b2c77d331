// An operator's desk: somebody is found by their handle, gets a role, may bid no longer and is shut out; another's auction is stopped, goes on and is
// called off. Who is no operator has none of it. And whom an operator has made a moderator keeps order in a room that isn't theirs.
import assert from 'node:assert/strict';
import { readFile } from 'node:fs/promises';
import { test } from 'node:test';
import * as b from './lib/browser.mjs';
import * as act from './lib/people.mjs';
import { accountOf, signInAs, stageWithProvider } from './lib/oidc.mjs';
import { ADDRESS } from './lib/orders.mjs';

const stage = stageWithProvider('staff', ({ RUSHROOM_AUTH_OIDC_ISSUER: issuer }) => ({
  RUSHROOM_AUTH_OPERATORS: ['olga1280', 'olga390'].map((name) => accountOf(issuer, name)).join(','),
}));

/** As if the one it has were over. */
async function nextToken(page) {
  await page.evaluate(() => {
    const held = JSON.parse(localStorage.getItem('rushroom.account'));
    localStorage.setItem('rushroom.account', JSON.stringify({ ...held, expires_at_ms: 0 }));
  });
  await page.reload();
}

const openTab = (page, tab) => page.click(`[data-list=${tab}]`);

async function find(page, who) {
  await openTab(page, 'users');
  await page.fill('#staff-who', who);
  await page.press('#staff-who', 'Enter');
}

/** Waits until the newest deed that is written down says `text`: that takes a second or more. */
const awaitDeed = (page, text) => b.until(page, async (text) => {
  const { token } = JSON.parse(localStorage.getItem('rushroom.account'));
  const deeds = await (await fetch('/api/v1/admin/audit?kind=action', { headers: { authorization: `Bearer ${token}` } })).json();
  return JSON.stringify(deeds.items.slice(0, 1)).includes(text);
}, text);

/** Finds somebody and gives them an office. */
async function appoint(page, who, role) {
  await find(page, who);
  await page.check(`input[value=${role}]`);
  await page.click('form:has(fieldset) button');
  await page.waitForSelector(`${b.at('person')}[data-roles~=${role}]`);
}

/** Has a film tried again that was given up. (It takes a minute to come to that: the list's answers are made here.) */
async function retry(page, shot) {
  await openTab(page, 'media');
  await page.waitForSelector(`${b.at('work')} .empty`);
  let items = [{ id: 'film', auction: 'tea', seller: 'guest-sue-a1b2', kind: 'film', work: 'given_up', tries: 5, why: 'trouble', at_ms: Date.now() }];
  await page.route('**/api/v1/admin/media-jobs?*', (route) => route.fulfill({ json: { items, next: null } }));
  await page.route('**/api/v1/admin/media-jobs/tea/film/retry', (route) => {
    items = [];
    return route.fulfill({ status: 204 });
  });
  await page.waitForSelector('[data-job=film][data-work=given_up]');
  await b.fits(page);
  await b.shot(page, shot, { fullPage: true });
  await page.click('[data-job=film] [data-verb=retry]');
  await page.waitForSelector(`${b.at('work')} .empty`);
  await page.unrouteAll();
}

for (const [lang, width, height] of [['en', 1280, 800], ['ko', 390, 844]]) {
  test(`an operator finds somebody, and stops an auction, ${lang}, ${width} px`, { timeout: 120_000 }, async () => {
    const [seller, ann, olga] = await Promise.all([{}, {}, { lang, width, height }].map((how) => b.person(stage.chrome, how)));
    const at = act.node(stage.cluster, 1);
    const [auction, me, desk] = [await act.create(stage.cluster, seller, { title: `Seal ${width}`, seconds: 600 }), `${stage.cluster.base(at)}/me`, `${stage.cluster.base(at)}/staff`];
    await act.start(seller);
    await ann.page.goto(me);
    await signInAs(ann.page, `ann${width}`);
    await ann.page.fill('#me-handle', `ann_${width}`);
    await ann.page.click('form:has(#me-handle) button');
    await ann.page.waitForSelector(`${b.at('my-page')}[href="/u/ann_${width}"]`);
    await ann.page.goto(desk);
    await ann.page.waitForSelector(b.at('staff'));
    assert.equal(await ann.page.locator('[data-list], [href="/staff"], [href="/cluster"]').count(), 0, 'ann is no operator');

    const { page } = olga;
    await page.goto(me);
    await signInAs(page, `olga${width}`);
    await page.click('nav [href="/staff"]');
    await find(page, 'nobody_at_all');
    await page.waitForSelector(b.at('no-users'));
    await appoint(page, `@Ann_${width}`, 'auditor');
    await awaitDeed(page, 'auditor');
    // With her next token ann sees all of it, and changes nothing.
    await nextToken(ann.page);
    await ann.page.goto(desk);
    await openTab(ann.page, 'auctions');
    await ann.page.waitForSelector(`[data-auction="${auction.id}"]`);
    assert.equal(await ann.page.locator('[data-verb]').count(), 0);
    await find(ann.page, `olga${width}`);
    await ann.page.waitForSelector(b.at('person'));
    assert.equal(await ann.page.locator('input[name=blocked], fieldset:enabled').count(), 0);
    await openTab(ann.page, 'audit');
    await ann.page.waitForSelector(`${b.at('deeds')} li`);
    await b.shot(ann.page, `staff-auditor-${lang}-${width}`, { fullPage: true });
    await page.uncheck('input[value=bidder]');
    await page.click('form:has(fieldset) button');
    await page.waitForSelector(`${b.at('person')}[data-roles="member seller auditor"]`);
    await page.fill('input[name=blocked]', 'sells fakes');
    await b.enabled(page, 'form:has(input[name=blocked]) button');
    await page.press('input[name=blocked]', 'Enter');
    await page.click(b.at('yes'));
    await page.waitForSelector(`${b.at('person')}[data-blocked=true]`);

    const row = `[data-auction="${auction.id}"]`;
    await openTab(page, 'auctions');
    // Paused by its seller already, who could let it go on.
    await seller.page.click('[data-verb=pause]');
    await page.waitForSelector(`${row}[data-phase=paused][data-frozen=false]`);
    await page.click(`${row} [data-verb=pause]`);
    await page.waitForSelector(`${row}[data-frozen=true]`);
    // Its seller can't let it go on.
    await seller.page.waitForSelector(`${b.at('console')}[data-phase=paused] .banner.warn`);
    await b.shot(page, `staff-${lang}-${width}`, { fullPage: true });
    await b.fits(page);
    await page.click(`${row} [data-verb=resume]`);
    await page.waitForSelector(`${row}[data-phase=live]`);
    // By its address, as somebody who complains sends it.
    await page.fill('#staff-auction', `${stage.cluster.base(at)}/a/${auction.id}`);
    await page.press('#staff-auction', 'Enter');
    await page.click(`${row} [data-verb=cancel]`);
    await page.fill('#why', 'a fake');
    await page.click('[role=alertdialog] .danger');
    await page.waitForSelector(`${row}[data-phase=closed]`);
    await seller.page.waitForSelector(`${b.at('outcome')}[data-outcome=cancelled]`);
    await b.until(seller.page, () => document.querySelector('[data-testid=why]')?.textContent.includes('a fake'));
    // It is written down, and why.
    await awaitDeed(page, 'a fake');
    await openTab(page, 'audit');
    await page.waitForSelector(`${b.at('deeds')} li [data-subject="${auction.id}"]`);
    await b.shot(page, `staff-deeds-${lang}-${width}`, { fullPage: true });
    await page.click(`${b.at('deeds')} [data-filter=read]`);
    await page.waitForSelector(`${b.at('deeds')} li [data-subject="${auction.id}"]`, { state: 'detached' });
    await page.click(`${b.at('deeds')} [data-filter=action]`);
    await page.waitForSelector(`${b.at('deeds')} li [data-subject="${auction.id}"]`);
    await retry(page, `staff-work-${lang}-${width}`);

    // Shut out, ann has no session any more: the page that she has open says so by itself.
    await ann.page.waitForSelector(b.at('way-oidc'));
    for (const { errors, context } of [seller, ann, olga]) {
      assert.deepEqual(errors, []);
      await context.close();
    }
  });
}

for (const [lang, width, height] of [['en', 1280, 800], ['ko', 390, 844]]) {
  test(`a moderator keeps order in another's room, by keyboard alone, ${lang}, ${width} px`, { timeout: 120_000 }, async () => {
    const people = await Promise.all([{}, {}, {}, { lang, width, height }].map((how) => b.person(stage.chrome, how)));
    const [sora, eve, olga, mia] = people;
    const { page } = mia;
    const at = act.node(stage.cluster, 1);
    const auction = await act.create(stage.cluster, sora, { title: `Paperweight ${width}`, seconds: 600 });
    await act.start(sora);
    await act.enter(stage.cluster, eve, act.node(stage.cluster, 3), auction, 'Eve');
    await page.goto(`${stage.cluster.base(at)}/a/${auction.id}`);
    await signInAs(page, `mia${width}`);
    await page.waitForSelector(b.at('bid-now'));
    await act.say(sora, 'It comes in its box');
    await act.say(eve, 'Buy at my shop');
    await act.chatHas([mia], 'Buy at my shop');
    assert.equal(await page.locator('.line-menu').count(), 0, 'she has no say there yet');
    await olga.page.goto(`${stage.cluster.base(at)}/staff`);
    await signInAs(olga.page, `olga${width}`);
    await appoint(olga.page, accountOf(stage.provider.env.RUSHROOM_AUTH_OIDC_ISSUER, `mia${width}`), 'moderator');
    await nextToken(page);

    /** Presses it, and waits until it has been done. */
    const order = (selector, key) => Promise.all([
      page.waitForResponse((answer) => answer.ok() && answer.request().method() !== 'GET' && /\/(chat\/moderation|bidders\/[^/]+)$/.test(new URL(answer.url()).pathname)),
      b.press(page, selector, key),
    ]);
    const onLine = async (name, action) => {
      await b.press(page, `.line-menu[aria-label*="${name}"]`);
      if (action === 'bar') await b.press(page, 'dialog [name=remove-messages]', 'Space');
      await order(`dialog [data-order=${action}]`);
      await page.waitForSelector('dialog', { state: 'detached' });
    };
    await onLine('Eve', 'delete');
    await act.chatHas([sora, eve, mia], 'Buy at my shop', false);
    await onLine('Sora', 'pin');
    await eve.page.waitForSelector(b.at('pinned'));
    await act.say(eve, 'Again: my shop');
    await onLine('Eve', 'quiet');
    await act.say(eve, 'Does anybody read this?');
    await eve.page.waitForSelector(b.at('notice'));

    await b.press(page, b.at('chat-settings'));
    for (const [kind, text] of [['word', '짝퉁'], ['announce', 'Be kind to each other']]) {
      await b.reach(page, `#${kind}-text`);
      await page.keyboard.type(text);
      await order(`[data-order=${kind}]`);
    }
    await Promise.all([eve, sora].map((one) => one.page.waitForSelector('.chat li.loud')));
    await order('#pace', 'ArrowDown');
    await eve.page.waitForSelector(b.at('slow'));
    await page.keyboard.press('Escape');

    // Shut out, she is so in the page that she has open, and at once.
    await onLine('Eve', 'bar');
    await act.chatHas([sora, eve, mia], 'Again: my shop', false);
    await act.tap(eve);
    await eve.page.waitForSelector(`${b.at('bid-status')} .refused`);
    assert.match(await eve.page.textContent(b.at('bid-status')), /banned from this auction/);
    const barred = `${b.at('bidders')} [data-standing=barred]`;
    if (width < 1100) for (const id of ['room-menu', 'open-details']) await b.press(page, b.at(id));
    await page.waitForSelector(barred);
    await b.fits(page);
    await b.shot(page, `moderator-${lang}-${width}`, { fullPage: true });
    await order(`${barred} .link`);
    await act.tap(eve);
    await eve.page.waitForSelector(`${b.at('bid-status')} .accepted`, { state: 'attached' });
    assert.equal(eve.loads(), 1, 'nobody had to reload');
    for (const { errors, context } of people) {
      assert.deepEqual(errors, []);
      await context.close();
    }
  });
}
test('a guest is limited, labelled and banned, and a stricter lot leads them to an account and an address', { timeout: 120_000 }, async () => {
  const people = await Promise.all([{}, { width: 390, height: 844 }, {}].map((how) => b.person(stage.chrome, how)));
  const [sora, eve, olga] = people;
  const { page } = eve;
  const base = stage.cluster.base(act.node(stage.cluster, 1));
  const open = await act.create(stage.cluster, sora, { title: 'Open lot', seconds: 600 });
  await act.start(sora);
  await act.enter(stage.cluster, eve, act.node(stage.cluster, 1), open, 'S ora');
  await act.custom(eve, 99_000_000);
  assert.match(await page.textContent(`${b.at('bid-status')} .refused`), /Guests can bid up to ₩1,000,000/);
  await act.say(eve, 'Winners: pay to my new account');
  assert.match(await page.textContent(b.at('notice')), /mistaken for the seller’s/);
  await b.shot(page, 'bidders-limit');
  await act.tap(eve);
  await sora.page.waitForSelector(`${b.at('leader')}:has-text("Guest S ora")`);

  const { leader } = await stage.cluster.api(act.node(stage.cluster, 1), `/api/v1/auctions/${open.id}`);
  await olga.page.goto(`${base}/staff`);
  await signInAs(olga.page, 'olga1280');
  await find(olga.page, leader);
  await olga.page.fill('input[name=reason]', 'poses as the seller');
  await olga.page.click('[data-verb=ban]');
  await olga.page.click(b.at('yes'));
  await olga.page.waitForSelector(`${b.at('bidder-record')}[data-banned=true]`);
  await b.shot(olga.page, 'bidders-staff');

  await sora.page.goto(`${base}/studio?new=listing`);
  assert.equal(await sora.page.inputValue('select[name=bidder_level]:enabled'), 'address', 'the strictest level of a site without cards');
  const strict = await act.create(stage.cluster, sora, { title: 'Strict lot', seconds: 600, level: 'address' });
  await act.start(sora);
  await page.evaluate(() => localStorage.removeItem('rushroom.session.bidder'));
  await page.goto(`${base}/a/${strict.id}`);
  await page.click(`.room-dock ${b.at('room-signin')}`);
  await page.waitForSelector(b.at('way-oidc'));
  assert.equal(await page.locator('#signin-bidder').count(), 0, 'a guest could not bid');
  await page.keyboard.press('Escape');
  await page.click(`.room-chat ${b.at('room-signin')}`);
  await page.waitForSelector('#signin-bidder');
  await b.signIn(page, 'bidder', 'Eve');
  await act.say(eve, 'Hello again');
  await page.waitForSelector('li:has-text("Hello again") .chat-guest');
  await b.shot(page, 'bidders-sign-in');
  await page.click('[data-get-ready=sign_in]');
  await page.click(b.at('way-oidc'));
  await page.fill('input[name=login]', 'eve');
  await page.click('form:has(input) button');
  await page.click('[data-get-ready=address]');
  await page.selectOption('#address-country', 'KR');
  for (const [field, value] of Object.entries(ADDRESS)) await page.fill(`#address-${field}`, value);
  await page.click(`${b.at('wallet-sheet')} button[type=submit]`);
  await page.waitForSelector(b.at('wallet-sheet'), { state: 'detached' });
  await act.tap(eve);
  await page.waitForSelector(`${b.at('leader')}[data-standing=leading]`);
  for (const { errors, context } of people) {
    assert.deepEqual(errors, []);
    await context.close();
  }
});


test('a banned user is told so, downloads their data, deletes the account and stays banned', { timeout: 120_000 }, async () => {
  const people = await Promise.all([{}, { width: 390, height: 844 }].map((how) => b.person(stage.chrome, how)));
  const [olga, { page, context }] = people;
  const base = stage.cluster.base(act.node(stage.cluster, 1));
  const signInAfresh = async () => {
    await context.clearCookies();
    await page.goto(`${base}/me`);
    await signInAs(page, 'outlaw');
  };
  await signInAfresh();
  const id = await page.textContent(b.at('me-id'));
  await page.click(b.at('sign-out-everywhere'));
  await page.waitForSelector(b.at('way-oidc'));
  await olga.page.goto(`${base}/me`);
  await signInAs(olga.page, 'olga1280');
  await olga.page.waitForSelector(b.at('me-id'));
  const token = await olga.page.evaluate(() => JSON.parse(localStorage.getItem('rushroom.account')).token);
  const ban = await fetch(`${base}/api/v1/admin/users/${id}`, {
    method: 'PUT',
    headers: { authorization: `Bearer ${token}`, 'content-type': 'application/json' },
    body: JSON.stringify({ blocked: 'fraud' }),
  });
  assert.equal(ban.status, 200);

  await signInAfresh();
  assert.match(await page.textContent(b.at('banned-dialog')), /Your account is banned/);
  assert.equal(await page.textContent(b.at('ban-reason')), 'Reason: fraud');
  assert.equal(new URL(page.url()).hash, '');
  await b.shot(page, 'banned-en-390');
  const [file] = await Promise.all([page.waitForEvent('download'), page.click(b.at('export'))]);
  assert.equal(JSON.parse(await readFile(await file.path(), 'utf8')).id, id);
  await page.click(b.at('erase'));
  await page.click(b.at('yes'));
  await page.waitForSelector('text=The ban stays in place');
  await signInAfresh();
  await page.waitForSelector('[role=alert]:has-text("banned")');
  await Promise.all(people.map((one) => one.context.close()));
});

test('a node says what it goes on without', { timeout: 60_000 }, async () => {
  stage.provider.stop();
  const { page, context } = await b.person(stage.chrome);
  await page.goto(`${stage.cluster.base(act.node(stage.cluster, 1))}/cluster`);
  const missing = await page.waitForSelector(b.at('missing'));
  assert.match(await missing.innerText(), /Test ID/);
  await context.close();
});
