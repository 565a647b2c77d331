// Rushroom under test, with its own studio and room pages. The node also takes the bids of LiveKit's viewers.
import { randomBytes, randomUUID } from 'node:crypto';
import { join } from 'node:path';
import { at } from '../lib/browser.mjs';
import { binary, startEmptyNode } from '../lib/cluster.mjs';
import { eventually } from '../lib/eventually.mjs';
import { post } from '../lib/gateway.mjs';
import { onAir, tap } from '../lib/people.mjs';
import { NODE_ORIGIN, PEER_PAGE_ORIGIN, REGION_ORIGIN, SERVER_ADDRESS } from './phone.mjs';
import { supervise } from './processes.mjs';

const NODE_GRPC = `${SERVER_ADDRESS}:8081`;
const CLUSTER_SETTINGS = {
  RUSHROOM_CLUSTER_SECRET: randomBytes(32).toString('hex'),
  RUSHROOM_GRPC_ALLOW_PLAINTEXT: 'true',
  RUSHROOM_AUTH_GUEST_SELLERS: 'true',
};

export function startNode() {
  const settings = {
    ...CLUSTER_SETTINGS,
    RUSHROOM_CLUSTER_SHARDS: '2',
    RUSHROOM_MEDIA_IP: SERVER_ADDRESS,
    RUSHROOM_HTTP_ORIGINS: PEER_PAGE_ORIGIN,
  };
  return startEmptyNode('links', settings, 'direct', [new URL(NODE_ORIGIN).host, NODE_GRPC]);
}

/** Starts an edge and SFU of another region behind `link`, which then carries its trunk and its gRPC calls. */
export async function startRegion(link, dir, defer) {
  const { host, hostname } = new URL(REGION_ORIGIN);
  const env = {
    ...process.env,
    ...CLUSTER_SETTINGS,
    RUSHROOM_NODE_ID: '2',
    RUSHROOM_NODE_DIR: join(dir, 'region'),
    RUSHROOM_NODE_ROLES: 'edge,sfu',
    RUSHROOM_NODE_REGION: 'distant',
    RUSHROOM_CLUSTER_JOIN: NODE_GRPC,
    RUSHROOM_HTTP_LISTEN: host,
    RUSHROOM_GRPC_LISTEN: `${hostname}:8081`,
    RUSHROOM_MEDIA_IP: hostname,
  };
  const node = supervise(['nsenter', '--net', '--target', `${link.pid}`, binary(), 'node'], { env });
  defer(node.stop);
  const isReady = () => {
    node.check();
    return fetch(`${REGION_ORIGIN}/readyz`).then(
      ({ ok }) => ok,
      () => false,
    );
  };
  await eventually('the other region is ready', isReady, Boolean, 60_000);
}

/**
 * Opens the auction that has the stream, and another lot for the timed bids, so that they cause no work in the pages.
 * The viewer connects to `origin`.
 */
export async function openAuction(node, origin) {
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
  const socket = { url: `${origin.replace('http', 'ws')}/ws`, token: bidder.token, lot };
  return { id, origin, seller, bidder, socket, bidFrom };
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

  async watch(page, { id, origin, bidder }) {
    await signIn(page, 'bidder', bidder);
    await page.goto(`${origin}/a/${id}`);
    await page.click(at('sound'));
    // The page chooses between WebRTC and HLS by whether its user is bidding.
    await tap({ page });
  },
};
