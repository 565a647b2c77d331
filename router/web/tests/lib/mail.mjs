// From a declined card through its e-mail to the payment, and the inbox and e-mail settings around that.
import assert from 'node:assert/strict';
import { existsSync, mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import * as b from './browser.mjs';
import { startCluster } from './cluster.mjs';
import { eventually } from './eventually.mjs';
import { accountOf, signInAs } from './oidc.mjs';
import { ADDRESS, awaitStatus } from './orders.mjs';
import { DESKTOP, PHONE } from './screens.mjs';
import { leave, shopOf } from './shop.mjs';

const TITLE = '백자 달항아리 <b>Moon jar</b>';
const BELL = b.at('bell');
const SUBMIT = `${b.at('email-settings')} button[type=submit]`;
/** Longer than the quiet period between two routine e-mails of the demo. */
const MAIL_TIMEOUT_MS = 60_000;

const mailsIn = (directory) =>
  (existsSync(directory) ? readdirSync(directory) : [])
    .filter((file) => file.endsWith('.json'))
    .map((file) => JSON.parse(readFileSync(join(directory, file), 'utf8')));

/** Opens the first e-mail to this address, or to any, with such a subject, as a mail client would, and photographs it. */
export async function openMail({ directory, chrome, lang = 'en' }, name, to, subject) {
  const find = () => mailsIn(directory).find((mail) => (!to || mail.to === to) && mail.subject.includes(subject));
  const sent = () => mailsIn(directory).map((mail) => `${mail.to}: ${mail.subject}`);
  await eventually(`${to ?? 'somebody'} gets "${subject}"`, sent, find, MAIL_TIMEOUT_MS);
  const reader = await b.person(chrome, { lang, ...PHONE });
  await reader.page.setContent(find().html);
  await b.fits(reader.page);
  await b.shot(reader.page, `mail-${name}`, { fullPage: true });
  return reader;
}

/** The seller keeps the address that the identity provider has verified. */
async function replaceAddress(site, { page }) {
  const address = 'mina@shop.example';
  await page.goto(site.url('/activity?tab=email'));
  assert.equal(await page.textContent(b.at('email-address')), 'mina@example.test');
  await page.click(b.at('email-change'));
  await page.fill('#email-address', address);
  await page.click(SUBMIT);
  await page.fill('#email-code', '1');
  await page.press('#email-code', 'Enter');
  await site.capture(page, 'email-code', '#email-code[aria-invalid=true]');
  const reader = await openMail(site, 'code-ko', address, '인증');
  await page.fill('#email-code', await reader.page.getByText(/^\d{6}$/).textContent());
  await page.press('#email-code', 'Enter');
  await page.waitForSelector(`${b.at('email-address')}:has-text("${address}")`);
  await reader.context.close();
}

/** Goes through one of the simulated Stripe's pages, which returns to the home page. */
async function visitStripe({ post }, person, path, body, button) {
  await person.page.goto((await post(person, path, { ...body, return_path: '/' })).url);
  await person.page.click(button);
  await person.page.waitForSelector(BELL);
}

async function winWithDeclinedCard(site, seller, buyer) {
  const { post } = site;
  const account = { country: 'US', email: 'sora@example.test' };
  await visitStripe(site, seller, '/me/payout-account/onboarding', account, '[data-action=complete]');
  await post(seller, '/me/payout-account', {}, 'GET');
  await post(
    seller,
    '/me/seller-settings',
    { shipping: [{ currency: 'KRW', fee: 3_000, additional_fee: 0 }], payment_instructions: '' },
    'PUT',
  );
  await post(buyer, '/me/wallet/address', { ...ADDRESS, country: 'KR' }, 'PUT');
  await visitStripe(site, buyer, '/me/wallet/card-setup', {}, '[data-card=declined]');
  await eventually(
    'the card is saved',
    () => post(buyer, '/me/wallet', {}, 'GET'),
    ({ card }) => card,
  );
  const { id } = await post(seller, '/auctions', {
    title: TITLE,
    currency: 'KRW',
    start_price: 10_000,
    buy_now: 20_000,
    duration_ms: 600_000,
  });
  await post(seller, `/auctions/${id}/start`);
  await post(buyer, `/auctions/${id}/bids`, { amount: 20_000 });
  // Both pages have stayed on Home.
  await buyer.page.waitForSelector('.main-nav [href="/purchases"][data-badge="2"]');
  await seller.page.waitForSelector('.main-nav [href="/sales"][data-badge="1"]');
  return id;
}

/** The mail client's browser is not signed in. Once it is, its language becomes that of the buyer's e-mail. */
async function payFromMail(site, buyer) {
  const subject = `카드 결제가 거절되었습니다: ${TITLE}`;
  const reader = await openMail({ ...site, lang: 'ko' }, 'declined-ko', 'mina@shop.example', subject);
  await buyer.page.click(BELL);
  await site.capture(buyer.page, 'activity-buyer', '[data-kind=payment_declined][data-read=false]');
  const { page } = reader;
  assert.match(await page.textContent('body'), /Kiln.*<b>Moon jar<\/b>.*₩23,000.*기한/s);
  await page.getByRole('link', { name: '결제하기' }).click();
  await page.click('main .empty-state button');
  await signInAs(page, 'mina');
  await page.click(`${b.at('charge-failure')}[data-reason=declined]`);
  await buyer.page.waitForSelector(`${BELL}:not([data-badge])`);
  await page.click('[data-action=pay_page]');
  await page.click('[data-card=success]');
  await awaitStatus(page, 'paid');
  const receipt = await openMail(site, 'receipt-ko', 'mina@shop.example', '결제 영수증');
  assert.match(await receipt.page.textContent('body'), /판매자.*₩20,000.*₩3,000.*4242.*₩23,000/s);
  await receipt.context.close();
  await leave(reader);
}

async function reportProblem(site, { buyer, seller, operator }, lot) {
  await operator.page.goto(site.url('/staff?tab=disputes'));
  await operator.page.waitForSelector('main .empty-state');
  await site.post(buyer, `/orders/${lot}/problems`, { description: 'Where is it?', reason: 'not_received' });
  await operator.page.waitForSelector(`[data-dispute="${lot}"]`);
  // A capture switches the page's language, and with it that of the e-mail.
  const reader = await openMail(site, 'staff-en', 'olga@example.test', 'A dispute needs a decision');
  await reader.context.close();
  await site.capture(operator.page, 'activity-staff-tabs', '[data-list=disputes][data-badge="1"]');
  await operator.page.click(BELL);
  await site.capture(operator.page, 'activity-staff', '[data-queue=disputes]');
  await operator.page.waitForSelector('[data-kind=dispute_queued]');
  await seller.page.click('.main-nav [href="/sales"][data-badge="4"]');
  await site.capture(seller.page, 'activity-summary', b.at('inbox-summary'));
  await seller.page.click(`${b.at('inbox-summary')} a`);
  await seller.page.click(b.at('mark-all'));
  await seller.page.waitForSelector('[data-kind=dispute_opened][data-read=true]');
  await seller.page.waitForSelector(`${BELL}:not([data-badge])`);
}

async function unsubscribe(site, reader, { page }) {
  const confirm = async () => {
    await reader.page.click(`${b.at('unsubscribe')}[data-done=false] button:not(.ghost)`);
    await reader.page.waitForSelector(`${b.at('unsubscribe')}[data-done=true]`);
    await page.goto(site.url('/activity?tab=email'));
    await page.waitForSelector(b.at('channels'));
  };
  const offTopics = () =>
    page.$$eval('[data-channel=email][aria-checked=false]', (cells) => cells.map((cell) => cell.dataset.topic));
  await reader.page.getByRole('link', { name: 'Unsubscribe from sales updates' }).click();
  await site.capture(reader.page, 'email-unsubscribe', b.at('unsubscribe'));
  await confirm();
  // E-mail about shows is off by default.
  assert.deepEqual(await offTopics(), ['sales', 'reminders', 'following']);
  await reader.page.click(b.at('unsubscribe-all'));
  await confirm();
  await page.click('[data-topic=disputes][aria-checked=false]');
  await site.capture(page, 'email-settings', '[data-topic=disputes][data-channel=email][aria-checked=true]');
  const stillOff = ['payments', 'purchases', 'sales', 'messages', 'bids', 'reminders', 'following'];
  assert.deepEqual(await offTopics(), stillOff);
}

async function recoverFromComplaint(site, operator, { page }) {
  const address = 'sora@example.test';
  assert.deepEqual(await site.post(operator, '/admin/email/feedback', { address, kind: 'complaint' }), { accounts: 1 });
  await page.reload();
  await site.capture(page, 'email-complaint', '[data-delivery-problem=complaint]');
  await page.click(b.at('email-reverify'));
  const code = () =>
    mailsIn(site.directory)
      .filter(({ to }) => to === address)
      .map(({ text }) => /^\d{6}$/m.exec(text)?.[0])
      .find(Boolean);
  await page.waitForSelector('#email-code');
  await page.fill('#email-code', code());
  await page.press('#email-code', 'Enter');
  await page.waitForSelector('[data-delivery-problem]', { state: 'detached' });
}

const cell = (channel, isOn) => `[data-topic=following][data-channel=${channel}][aria-checked=${isOn}]`;

async function chooseChannels(site, { page }) {
  await page.goto(site.url('/activity?tab=email'));
  await page.click(cell('push', true));
  await page.click(cell('email', false));
  await page.waitForSelector(cell('email', true));
  await page.reload();
  await site.capture(page, 'notification-channels', cell('push', false));
}

/** Cards need the demo's simulated Stripe, so this runs its own cluster with the stage's browser and identity provider. */
export async function followDeclinedCardMail({ chrome, provider }, capture) {
  const directory = mkdtempSync(join(tmpdir(), 'rushroom-mail-'));
  const operators = accountOf(provider.env.RUSHROOM_AUTH_OIDC_ISSUER, 'olga');
  const cluster = await startCluster(
    'mail',
    {
      ...provider.env,
      RUSHROOM_AUTH_OPERATORS: operators,
      RUSHROOM_AUTH_OIDC_SCOPES: 'openid profile email',
      RUSHROOM_MAIL_DIRECTORY: directory,
    },
    'stripe',
  );
  try {
    const site = { ...shopOf({ chrome, cluster }, 'mail'), chrome, directory, capture };
    const operator = await site.member('olga', DESKTOP);
    await site.post(
      operator,
      '/admin/site',
      { name: 'Kiln', accent: '#0a8048', currencies: [], categories: [], selling: 'open' },
      'PUT',
    );
    const [seller, buyer] = [await site.member('sora', DESKTOP), await site.member('mina', { lang: 'ko', ...PHONE })];
    await replaceAddress(site, buyer);
    const lot = await winWithDeclinedCard(site, seller, buyer);
    await payFromMail(site, buyer);
    const reader = await openMail(site, 'paid-en', 'sora@example.test', 'Paid and ready to ship');
    await reportProblem(site, { buyer, seller, operator }, lot);
    await unsubscribe(site, reader, seller);
    await recoverFromComplaint(site, operator, seller);
    await chooseChannels(site, buyer);
    await leave(operator, seller, buyer, reader);
  } finally {
    await cluster.stop();
    rmSync(directory, { recursive: true });
  }
}
