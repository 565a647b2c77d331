// A small client of the HTTP API for the deployment tests. It never retries, so that a failed request fails the test.
import assert from 'node:assert/strict';
import { randomUUID } from 'node:crypto';
import http from 'node:http';
import https from 'node:https';
import { text } from 'node:stream/consumers';

export class Api {
  /**
   * @param {string} base
   * @param {Buffer} [ca] the only CA to trust for HTTPS
   */
  constructor(base, ca) {
    this.base = base;
    this.ca = ca;
  }

  /**
   * Sends a GET, or a POST if there is a body, and returns the JSON of a successful response.
   * @param {string} path
   * @param {{ token?: string, body?: object }} request
   * @returns {Promise<any>}
   */
  async call(path, { token, body } = {}) {
    const headers = {
      'content-type': 'application/json',
      'idempotency-key': randomUUID(),
      ...(token && { authorization: `Bearer ${token}` }),
    };
    const { content } = await this.send(body ? 'POST' : 'GET', path, headers, body && JSON.stringify(body));
    return JSON.parse(content);
  }

  /**
   * Sends a request that must succeed.
   * @param {string} method
   * @param {string} path
   * @param {Record<string, string>} [headers]
   * @param {string | Buffer} [body]
   * @returns {Promise<{ content: string, location?: string }>}
   */
  async send(method, path, headers, body) {
    const response = await new Promise((resolve, reject) => {
      (this.ca ? https : http)
        .request(this.base + path, { method, headers, ca: this.ca }, resolve)
        .on('error', reject)
        .end(body);
    });
    const content = await text(response);
    assert.ok(response.statusCode < 300, `${this.base}${path}: ${response.statusCode} ${content}`);
    return { content, location: response.headers.location };
  }

  /** Uploads a file in one chunk. @type {(path: string, token: string, file: Buffer) => Promise<void>} */
  async upload(path, token, file) {
    const authorization = `Bearer ${token}`;
    const { location } = await this.send('POST', path, { authorization, 'upload-length': `${file.length}` });
    const headers = { authorization, 'upload-offset': '0', 'content-type': 'application/offset+octet-stream' };
    await this.send('PATCH', location, headers, file);
  }

  /** Returns a new guest's token. @type {(role: 'seller' | 'bidder') => Promise<string>} */
  async guest(role) {
    return (await this.call('/api/v1/auth/guest', { body: { role } })).token;
  }

  /** Creates a draft that lasts an hour, in steps of one cent, and returns its id. @type {(seller: string, title: string) => Promise<string>} */
  async createAuction(seller, title) {
    const body = {
      title,
      currency: 'USD',
      start_price: 100,
      increments: [[0, 1]],
      duration_ms: 3_600_000,
      guests: true,
    };
    return (await this.call('/api/v1/auctions', { token: seller, body })).id;
  }

  /** Places a bid that must be accepted, and returns its verdict. @type {(auction: string, bidder: string, amount: number) => Promise<any>} */
  async bid(auction, bidder, amount) {
    const verdict = await this.call(`/api/v1/auctions/${auction}/bids`, { token: bidder, body: { amount } });
    assert.deepEqual([verdict.ok, verdict.price], [true, amount], JSON.stringify(verdict));
    return verdict;
  }
}

/** Starts an auction through `first` and bids through `second`, with a token from `first`. @type {(first: Api, second: Api) => Promise<void>} */
export async function sellAndBid(first, second) {
  const seller = await first.guest('seller');
  const auction = await first.createAuction(seller, 'Desk lamp');
  await first.call(`/api/v1/auctions/${auction}/start`, { token: seller, body: {} });
  await second.bid(auction, await first.guest('bidder'), 100);
}
