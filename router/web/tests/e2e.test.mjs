// The whole product in Chromium against three real nodes: the seller goes live, two bidders watch and bid, the leader of
// the auction's shard is killed, and one bidder wins. `make test` runs this file, so it asserts outcomes and no latencies;
// show.test.mjs covers the same path with latency limits.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as browser from './lib/browser.mjs';
import { startCluster } from './lib/cluster.mjs';
import * as act from './lib/people.mjs';

/** No page is connected to this node, so killing it tests only the failover of the shard. */
const LEADER = 2;
/** Bidding stops once this little time is left, so no bid races the close. */
const STOP_BIDDING_MS = 30_000;
const HANG_GUARD_MS = 60_000;
/**
 * Three unoptimised nodes share two cores with three pages. With the default timers a slow machine stalls the shard clock,
 * and announcing each stall adds more load. The smoke stage and show.test.mjs use the defaults.
 */
const SLOW_TIMERS = {
  RUSHROOM_RAFT_HEARTBEAT_MS: '200',
  RUSHROOM_RAFT_ELECTION_MIN_MS: '600',
  RUSHROOM_RAFT_ELECTION_MAX_MS: '1200',
  RUSHROOM_CLOCK_TICK_MS: '400',
  RUSHROOM_CLOCK_STEP_MS: '200',
  RUSHROOM_CLOCK_MAX_LEAD_MS: '1000',
};

async function openPage(chrome) {
  const user = await browser.person(chrome, { width: 800, height: 600 });
  user.page.setDefaultTimeout(HANG_GUARD_MS);
  return user;
}

test('an auction with live video is won after its leader is killed', { timeout: 400_000 }, async (t) => {
  const cluster = await startCluster('e2e', SLOW_TIMERS);
  const chrome = await browser.launch();
  t.after(async () => {
    await browser.wreckage(t);
    await chrome.close();
    await cluster.stop();
  });
  const [seller, mina, tom] = [await openPage(chrome), await openPage(chrome), await openPage(chrome)];
  const users = [seller, mina, tom];
  const bid = async (bidder, amount) => act.everyoneSees(users, await act.custom(bidder, amount));
  const videoPlays = (when) => Promise.all([mina, tom].map((viewer) => act.pictureMoves(viewer, when)));

  const { id } = await act.createLedBy(cluster, seller, LEADER, { title: 'Celadon vase', seconds: 300 });
  const readAuction = () => cluster.api(act.node(cluster, 1), `/api/v1/auctions/${id}`);
  await act.onAir(seller);
  await act.start(seller);
  await seller.page.waitForSelector(`${browser.at('console')}[data-phase=live]`);
  await act.enter(cluster, mina, act.node(cluster, 1), { id }, 'Mina');
  await act.enter(cluster, tom, act.node(cluster, 3), { id }, 'Tom');
  await videoPlays('before the kill');
  await bid(tom, 10_000);

  await cluster.kill(act.node(cluster, LEADER));
  await bid(mina, 11_000);
  await videoPlays('after the kill');

  // Each doubling halves the time left, so the deadline is checked before every bid.
  let [leading, outbid] = [mina, tom];
  let auction = await readAuction();
  while (auction.ends_at - auction.now > STOP_BIDDING_MS) {
    await bid(outbid, auction.price * 2);
    [leading, outbid] = [outbid, leading];
    auction = await readAuction();
  }

  const outcomes = await act.outcomes(users);
  const closed = await readAuction();
  assert.equal(closed.leader, await act.guestId(leading));
  for (const outcome of outcomes) {
    assert.deepEqual([outcome.outcome, outcome.winner, outcome.price], ['sold', closed.leader, auction.price]);
  }
  for (const { errors } of users) assert.deepEqual(errors, []);
  assert.deepEqual([mina.loads(), tom.loads()], [1, 1], 'no page was reloaded');
});
