// Fills a site that takes cards with one show's orders in every state, and with a banned seller's.
import { stripeAt } from './books.mjs';
import { eventually } from './eventually.mjs';
import { ADDRESS } from './orders.mjs';

export const CURRENCY = 'USD';
const WALLET_ADDRESS = { ...ADDRESS, country: 'KR' };

export class FigureSite {
  /** The id of each lot, by its title. */
  lots = {};
  month = new Date().toISOString().slice(0, 7);

  /** `people` has the `ApiUser`s `seller`, `banned`, `buyer`, `cardless` and `operator`. */
  constructor(people) {
    Object.assign(this, people);
  }

  act(user, title, action, fields = {}) {
    return user.post(`/orders/${this.lots[title]}/actions`, { action, ...fields });
  }

  awaitState(title, state) {
    const read = () => this.operator.get(`/orders/${this.lots[title]}`).catch(String);
    return eventually(`${title} is ${state}`, read, (order) => order.state === state);
  }

  async #change(path, fields) {
    const { etag: _, ...saved } = await this.operator.get(path);
    await this.operator.put(path, { ...saved, ...fields });
  }

  #decide(seller, action, fields = {}) {
    return this.operator.post(`/admin/users/${seller.id}/balance/actions`, { action, reason: 'Seen', ...fields });
  }

  async #setUp() {
    const { buyer, operator } = this;
    const fees = { processing_bps: 290, currencies: [] };
    const settings = { name: 'Kiln', currencies: [], categories: [], selling: 'open', commission_bps: 500, fees };
    await operator.put('/admin/site', settings);
    const rates = [{ country: 'KR', rate_ppm: 100_000, taxes_shipping: true }];
    const tax = { enabled: true, inclusive: false, liability: 'site', rates, commission_rate_ppm: 100_000 };
    await this.#change('/admin/site/tax', tax);
    await this.#change('/admin/site/returns', { withdrawal_days: 7, traders_only: false });
    await buyer.put('/me/wallet/address', WALLET_ADDRESS);
    const { url } = await buyer.post('/me/wallet/card-setup', { return_path: '/me' });
    await fetch(url, { method: 'POST', body: new URLSearchParams({ card: 'success' }), redirect: 'manual' });
    await eventually('the card is saved', async () => (await buyer.get('/me/wallet')).card);
    this.stripe = stripeAt(new URL(url).origin);
    await this.stripe.perform({ action: 'top_up', currency: 'usd', amount: 100_000 });
    for (const seller of [this.seller, this.banned]) {
      const account = { country: 'US', email: 'seller@example.com', return_path: '/sales?tab=earnings' };
      const link = await seller.post('/me/payout-account/onboarding', account);
      await fetch(link.url, { method: 'POST', redirect: 'manual' });
      await eventually('the account is ready', async () => (await seller.get('/me/payout-account')).status === 'ready');
      const shipping = [{ currency: CURRENCY, fee: 500, additional_fee: 200 }];
      await seller.put('/me/seller-settings', { shipping, payment_instructions: '' });
      await this.#decide(seller, 'end_delay');
    }
  }

  /** Each lot has another price, so that no two mistakes cancel out. */
  async #sell(title, buyer, { seller = this.seller, runnerUp } = {}) {
    const price = 2_000 + 137 * Object.keys(this.lots).length;
    const terms = {
      title,
      currency: CURRENCY,
      start_price: 1_000,
      buy_now: price,
      duration_ms: 600_000,
      bidder_level: 'anyone',
    };
    const { id } = await seller.post('/auctions', terms);
    this.lots[title] = id;
    if (seller === this.seller) await seller.post(`/shows/${this.show}/lots`, { auction: id });
    await seller.post(`${seller === this.seller ? `/shows/${this.show}/lots` : '/auctions'}/${id}/start`);
    if (runnerUp) await runnerUp.post(`/auctions/${id}/bids`, { amount: 1_000 });
    await buyer.post(`/auctions/${id}/bids`, { amount: price });
    await this.awaitState(title, buyer === this.cardless ? 'awaiting_checkout' : 'paid');
  }

  #ship(title) {
    return this.act(this.seller, title, 'ship', { carrier: 'Post', tracking_number: '1' });
  }

  async #sellAndShip(title) {
    await this.#sell(title, this.buyer);
    await this.#ship(title);
  }

  async #sellRefunded() {
    const { seller, buyer, cardless } = this;
    await this.#sell('Offered again', buyer, { runnerUp: cardless });
    await this.act(seller, 'Offered again', 'cancel');
    await this.awaitState('Offered again', 'refunded');
    await seller.post(`/orders/${this.lots['Offered again']}/offers`, { offer: 2 });
    // The refund moves the parcel's base fee to the lot that stays.
    await this.#sell('Refunded', buyer);
    await this.#sell('Partly refunded', buyer);
    await this.#sell('Combined', buyer);
    await this.act(seller, 'Refunded', 'refund');
    await this.act(seller, 'Partly refunded', 'refund_part', { amount: 450 });
    await this.#ship('Combined');
    await this.#sellAndShip('Returned');
    await this.act(buyer, 'Returned', 'confirm_delivery');
    await this.act(buyer, 'Returned', 'withdraw');
    await this.act(buyer, 'Returned', 'ship_return', { carrier: 'Post', tracking_number: '2' });
    await this.act(seller, 'Returned', 'accept_return');
    await this.awaitState('Returned', 'refunded');
  }

  async #sellDisputed() {
    await this.#sellAndShip('Charged back');
    const { payment_reference: charge } = await this.awaitState('Charged back', 'shipped');
    for (const status of ['needs_response', 'lost']) await this.stripe.setDispute(charge, status);
    await this.awaitState('Charged back', 'refunded');
    await this.#sellAndShip('Disputed');
    await this.act(this.buyer, 'Disputed', 'open_dispute');
  }

  async #sellUnpaid() {
    const { cardless } = this;
    await this.#sell('Canceled', cardless);
    await this.act(this.seller, 'Canceled', 'cancel');
    await this.#sell('Checked out', cardless);
    await this.#sell('Unpaid', cardless);
    await cardless.put(`/orders/${this.lots['Checked out']}/checkout`, { address: WALLET_ADDRESS, lots: [] });
  }

  #awaitAvailable(isAvailable) {
    const read = async () => (await this.seller.get('/balance')).currencies[0];
    return eventually('the available balance has changed', read, ({ available }) => available > 0 === isAvailable);
  }

  async #isReconciled() {
    for (let cursor = ''; cursor !== undefined;) {
      const page = await this.operator.get(`/admin/payments/reconciliation?since_ms=0&cursor=${cursor}`);
      if (page.differences.length + page.in_flight.length > 0) return false;
      cursor = page.next ?? undefined;
    }
    return true;
  }

  async fill() {
    const { seller, buyer, operator } = this;
    await this.#setUp();
    this.show = (await seller.post('/shows', { title: 'Pottery', bidder_level: 'anyone' })).id;
    await this.#sellRefunded();
    await this.#sellDisputed();
    await this.#sellUnpaid();
    await this.#decide(seller, 'adjust', { currency: CURRENCY, amount: 6_000 });
    await this.#sellAndShip('Delivered');
    await this.act(buyer, 'Delivered', 'confirm_delivery');
    await eventually(
      'the lot is paid out',
      async () => (await this.awaitState('Delivered', 'delivered')).payout.status === 'paid',
    );
    await this.#awaitAvailable(false);
    await this.#sellAndShip('Paying out');
    await this.#sell('Paid', buyer);
    await seller.post(`/shows/${this.show}/end`);

    await this.#sell('Held', buyer, { seller: this.banned });
    const beforeMs = Date.now();
    await operator.put(`/admin/users/${this.banned.id}`, { blocked: 'Fraud' });
    const read = () => operator.get(`/balance?seller=${this.banned.id}`);
    await eventually('the ban holds the payouts', read, ({ block }) => block === 'banned');
    this.banMs = { from: beforeMs, to: Date.now() };
    // The processor's fees and refunds are posted some seconds after their requests.
    await eventually('the ledgers have caught up', () => this.#isReconciled());
  }

  /** Starts a payout, which the processor's outage holds up until `stripe.setFaults({})`. */
  async startPayout() {
    await this.stripe.setFaults({ outage: true });
    await this.act(this.buyer, 'Paying out', 'confirm_delivery');
    await this.#awaitAvailable(true);
  }
}
