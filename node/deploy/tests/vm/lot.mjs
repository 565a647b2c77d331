// A live auction with two bidders, and a record of the bids that the node has acknowledged.
import assert from 'node:assert/strict';

export class Lot {
  acknowledged = [];

  /** @type {(api: import('../api.mjs').Api) => Promise<Lot>} */
  static async open(api) {
    const seller = await api.guest('seller');
    const id = await api.createAuction(seller, 'Postcard');
    await api.call(`/api/v1/auctions/${id}/start`, { token: seller, body: {} });
    return new Lot(api, id, [await api.guest('bidder'), await api.guest('bidder')]);
  }

  constructor(api, id, bidders) {
    this.api = api;
    this.id = id;
    this.bidders = bidders;
    this.nextAmount = 100;
  }

  /** Outbids the leader. @returns {Promise<void>} */
  async bid() {
    const amount = this.nextAmount;
    const { h } = await this.api.bid(this.id, this.bidders[amount % 2], amount);
    assert.match(h, /^[0-9a-f]{64}$/);
    this.acknowledged.push({ amount, h });
    this.nextAmount += 1;
  }

  /** Checks that the history has every acknowledged bid under its hash, and that bidding continues. @returns {Promise<void>} */
  async assertIntact() {
    const { content } = await this.api.send('GET', `/api/v1/auctions/${this.id}/export`);
    const events = content
      .trim()
      .split('\n')
      .slice(1)
      .map((line) => JSON.parse(line));
    const bids = events.filter(({ ty }) => ty === 'bid');
    const stored = new Map(bids.map(({ h, amount }) => [h, amount]));
    const lost = this.acknowledged.filter(({ h, amount }) => stored.get(h) !== amount);
    assert.deepEqual(lost, [], `auction ${this.id} lost ${lost.length} acknowledged bids`);
    // A bid that was in flight may have been stored too.
    this.nextAmount = bids.at(-1).amount + 1;
    await this.bid();
  }
}
