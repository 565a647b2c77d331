// Rushroom under test, with its own studio and room pages. The node also takes the bids of LiveKit's viewers.
import { randomUUID } from 'node:crypto';
import { at } from '../lib/browser.mjs';
import { startEmptyNode } from '../lib/cluster.mjs';
import { post } from '../lib/gateway.mjs';
import { onAir, tap } from '../lib/people.mjs';
import { NODE_ORIGIN, PEER_PAGE_ORIGIN, SERVER_ADDRESS } from './phone.mjs';

export function startNode() {
  const settings = {
    RUSHROOM_AUTH_GUEST_SELLERS: 'true',
    RUSHROOM_CLUSTER_SHARDS: '2',
    RUSHROOM_MEDIA_IP: SERVER_ADDRESS,
    RUSHROOM_HTTP_ORIGINS: PEER_PAGE_ORIGIN,
  };
  return startEmptyNode('links', settings, 'direct', [new URL(NODE_ORIGIN).host, '127.0.0.1:8081']);
}

/** Opens the auction that has the stream, and another lot for the timed bids, so that they cause no work in the pages. */
export async function openAuction(node) {
  const guest = (name, role) => post(node, '/auth/guest', { name, role });
  const seller = await guest('Seller', 'seller');
  const bidder = await guest('Viewer', 'bidder');
  const rivals = [await guest('Ann', 'bidder'), await guest('Ben', 'bidder')];
  const id = randomUUID();
  const lot = randomUUID();
  let amount = 1_000_000;
  const terms = { currency: 'USD', start_price: amount, increments: [[0, 1]], duration_ms: 3_600_000, guests: true };
  for (const auction of [id, lot]) {
    await post(node, '/auctions', { id: auction, title: 'Desk lamp', ...terms }, seller.token);
    await post(node, `/auctions/${auction}/start`, {}, seller.token);
  }
  /** A leader cannot bid, so a rival bids first. Two take turns, because the viewer's last bid may not have arrived. */
  const bidFrom = async (page) => {
    rivals.reverse();
    await post(node, `/auctions/${lot}/bids`, { amount: (amount += 10) }, rivals[0].token);
    await page.evaluate((next) => window.probe.bid(next), (amount += 10));
  };
  const socket = { url: `${NODE_ORIGIN.replace('http', 'ws')}/ws`, token: bidder.token, lot };
  return { id, seller, bidder, socket, bidFrom };
}

const signIn = (page, role, session) =>
  page.addInitScript(
    (entry) => location.host && localStorage.setItem(...entry),
    [`rushroom.session.${role}`, JSON.stringify(session)],
  );

export const rushroom = {
  whip: ({ id, seller }) => ({ url: `${NODE_ORIGIN}/whip/${id}`, token: seller.token }),

  async publish(page, { id, seller }) {
    await signIn(page, 'seller', seller);
    await page.goto(`${NODE_ORIGIN}/studio/${id}`);
    await onAir({ page }, 'camera');
  },

  async watch(page, { id, bidder }) {
    await signIn(page, 'bidder', bidder);
    await page.goto(`${NODE_ORIGIN}/a/${id}`);
    await page.click(at('sound'));
    // The page chooses between WebRTC and HLS by whether its user is bidding.
    await tap({ page });
  },
};
