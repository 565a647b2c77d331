// Benchmark: video, audio and bids in Chromium over impaired links, Rushroom beside LiveKit. It prints one line of JSON.
// Run it with `make bench-links`. chaos/bench/README.md has the method.
//
//   seller's Chromium --link--> server --link--> viewer's Chromium
//   or ffmpeg ----------------->
import { existsSync, mkdirSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { CASES, CLEAN } from './links/cases.mjs';
import { withPrefix } from './links/figures.mjs';
import { livekitFiles, startLivekit } from './links/livekit.mjs';
import { measure } from './links/measure.mjs';
import { createMedia, emulateLargeCamera, startEncoder } from './links/media.mjs';
import { NODE_ORIGIN, REGION_ORIGIN, SERVER_ADDRESS, startPhone, stopPainting } from './links/phone.mjs';
import { installProbe, startBidder } from './links/probe.mjs';
import { withCleanup } from './links/processes.mjs';
import { openAuction, rushroom, startNode, startRegion } from './links/rushroom.mjs';

function refuse(message) {
  console.error(`links: ${message}`);
  process.exit(2);
}

function readOptions() {
  const flags = ['beside', 'only', 'cases', 'seconds', 'save'];
  const { values } = parseArgs({ options: Object.fromEntries(flags.map((flag) => [flag, { type: 'string' }])) });
  const seconds = Number(values.seconds ?? 15);
  if (!Number.isInteger(seconds) || seconds < 6 || seconds > 300)
    refuse('--seconds must be a whole number from 6 to 300');
  const cases = values.cases?.split(',') ?? Object.keys(CASES);
  const unknown = cases.find((name) => !Object.hasOwn(CASES, name));
  if (unknown !== undefined) refuse(`unknown case "${unknown}"; choose from ${Object.keys(CASES).join(', ')}`);
  const servers = (values.beside ? ['rushroom', 'livekit'] : ['rushroom']).filter(
    (name) => name === (values.only ?? name),
  );
  if (servers.length === 0) refuse('--only takes rushroom, or livekit together with --beside');
  const missing =
    servers.includes('livekit') && Object.values(livekitFiles(values.beside)).find((file) => !existsSync(file));
  if (missing) refuse(`${missing} is missing; \`make bench-links\` installs it`);
  if (process.env.RUSHROOM_NETNS !== '1' || !SERVER_ADDRESS) {
    refuse('run it with `make bench-links`, or under `ADDRESS=192.0.2.1 .ci/netns`');
  }
  return { ...values, seconds, cases, servers };
}

/** Every case has its own auction, seller and viewer, so that none inherits a bandwidth estimate or a backoff. */
async function runCase(spec, { server, node, phones, media, seconds, savePath }, defer) {
  const { link } = phones[spec.side];
  defer(() => link.shape(CLEAN));
  const openPage = async (role) => {
    const page = await phones[role].newPage();
    defer(() => page.close());
    // Leaving the page ends its session, so that the server sends nothing into the next case's link.
    defer(() => page.goto('about:blank'));
    return page;
  };
  const isTrunk = spec.side === 'region';
  const auction = await openAuction(node, isTrunk ? REGION_ORIGIN : NODE_ORIGIN);
  let encoder;
  if (spec.source === 'encoder') {
    const { url, token } = server.whip(auction);
    encoder = startEncoder(media, url, token);
    defer(encoder.stop);
  } else {
    const studio = await openPage('seller');
    await studio.addInitScript(emulateLargeCamera);
    await server.publish(studio, auction);
    await stopPainting(studio);
  }
  const page = await openPage(isTrunk ? 'region' : 'viewer');
  await installProbe(page);
  await server.watch(page, auction);
  await stopPainting(page);
  await startBidder(page, auction.socket);
  const figures = await measure(spec, { page, link, auction, seconds, savePath });
  encoder?.check();
  return figures;
}

async function run({ beside, servers, cases, seconds, save }, defer) {
  const dir = mkdtempSync(join(tmpdir(), 'rushroom-links-'));
  defer(() => rmSync(dir, { recursive: true, force: true }));
  if (save) mkdirSync(save, { recursive: true });
  const media = await createMedia(dir);
  const node = await startNode();
  defer(() => node.stop());
  const phones = { viewer: await startPhone('viewer', media, defer) };
  if (cases.some((name) => CASES[name].source === 'browser')) phones.seller = await startPhone('seller', media, defer);
  const running = { rushroom, livekit: servers.includes('livekit') && (await startLivekit(beside, defer)) };
  const results = { bench: 'links', seconds };
  for (const name of cases) {
    const isTrunk = CASES[name].side === 'region';
    if (isTrunk && !phones.region) {
      phones.region = await startPhone('region', media, defer);
      await startRegion(phones.region.link, dir, defer);
    }
    // LiveKit's open-source server does not cascade.
    for (const server of servers.filter((one) => one === 'rushroom' || !isTrunk)) {
      const key = server === 'rushroom' ? name : `${server}_${name}`;
      const setup = { server: running[server], node, phones, media, seconds, savePath: save && join(save, key) };
      const figures = await withCleanup((deferInCase) => runCase(CASES[name], setup, deferInCase)).catch((error) => {
        // A peer's failure is a result, and does not stop the other runs.
        if (server === 'rushroom') throw new Error(`${key} failed`, { cause: error });
        console.error(error);
        return { failed: 1 };
      });
      console.error(key, JSON.stringify(figures));
      Object.assign(results, withPrefix(`${key}_`, figures));
    }
  }
  return results;
}

const options = readOptions();
console.log(JSON.stringify(await withCleanup((defer) => run(options, defer))));
