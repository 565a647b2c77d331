// A show that is run through the API, with a tiny stream that is encoded once, so that many players fit on a small machine.
// Each take has a plain colour, by which a test tells what a player shows.
import { execFile, spawn } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { eventually } from './eventually.mjs';

/** @typedef {'red' | 'lime' | 'blue' | 'yellow'} Colour */

export const FFMPEG =
  process.env.WHIP_FFMPEG ?? new URL('../../../../out/tools/ffmpeg/bin/ffmpeg', import.meta.url).pathname;
/** Two sizes, because a seller may come back with another camera. */
const SIZES = { red: '96x64', lime: '96x64', blue: '128x72', yellow: '96x64' };

/**
 * Names a pixel. It also runs in pages.
 * @param {ArrayLike<number>} rgb
 * @returns {string}
 */
export function colourOf(rgb) {
  const bits = Number(rgb[0] > 127) * 4 + Number(rgb[1] > 127) * 2 + Number(rgb[2] > 127);
  return ['black', 'blue', 'lime', 'cyan', 'red', 'magenta', 'yellow', 'white'][bits];
}

/** An expression for a page: a function that returns the colour that a video element shows. */
export const SHOWN_COLOUR = `((video) => {
  if (!(video?.readyState >= 2)) return null;
  window.pen ??= document.createElement('canvas').getContext('2d', { willReadFrequently: true });
  window.pen.drawImage(video, 0, 0, 1, 1);
  return (${colourOf})(window.pen.getImageData(0, 0, 1, 1).data);
})`;

let takes;

/** @type {() => Promise<string>} */
async function encodeTakes() {
  const dir = mkdtempSync(join(tmpdir(), 'rushroom-takes-'));
  process.once('exit', () => rmSync(dir, { recursive: true, force: true }));
  for (const [colour, size] of Object.entries(SIZES)) {
    const options = `-v error -f lavfi -i color=${colour}:s=${size}:r=15 -f lavfi -i sine=r=48000 -t 10 -c:v libx264
      -profile:v baseline -g 30 -bf 0 -c:a libopus -ac 2 -b:a 16k -compression_level 0`;
    await promisify(execFile)(FFMPEG, [...options.split(/\s+/), join(dir, `${colour}.mp4`)]);
  }
  return dir;
}

/**
 * Creates a show through `edge`. Its publisher stops when the test `t` ends.
 * @param {import('node:test').TestContext} t
 * @param {Awaited<ReturnType<import('./cluster.mjs').startCluster>>} cluster
 * @param {{ id: number }} edge
 */
export async function createBroadcast(t, cluster, edge) {
  const dir = await (takes ??= encodeTakes());
  const headers = { 'content-type': 'application/json' };
  const post = (path, body = {}) =>
    cluster.api(edge, `/api/v1/${path}`, {
      method: 'POST',
      headers: { ...headers, 'idempotency-key': randomUUID() },
      body: JSON.stringify(body),
    });
  const { token } = await post('auth/guest', { name: 'Seller', role: 'seller' });
  headers.authorization = `Bearer ${token}`;
  const { id } = await post('shows', { title: 'Colours' });
  const read = () => cluster.api(edge, `/api/v1/shows/${id}`);
  let publisher;
  /** SIGKILL is a phone that loses its network, and SIGTERM an encoder that ends its session. */
  const disconnect = async (signal = 'SIGKILL') => {
    if (publisher?.kill(signal)) await once(publisher, 'exit');
  };
  t.after(() => disconnect());
  return {
    id,
    disconnect,
    /** @type {(colour: Colour, node?: { id: number }) => Promise<{ id: string, node: number }>} */
    async publish(colour, node = edge) {
      await disconnect();
      const before = (await read()).stream?.id;
      const input = ['-nostdin', '-v', 'fatal', '-re', '-stream_loop', '-1', '-i', join(dir, `${colour}.mp4`)];
      const output = ['-c', 'copy', '-f', 'whip', '-authorization', token, `${cluster.base(node)}/whip/${id}`];
      publisher = spawn(FFMPEG, [...input, ...output], { stdio: ['ignore', 'ignore', 'inherit'] });
      return (await eventually(`the ${colour} stream is up`, read, ({ stream }) => stream && stream.id !== before))
        .stream;
    },
    /** @type {(title: string, seconds: number) => Promise<void>} */
    async startLot(title, seconds) {
      const lot = await post('auctions', {
        title,
        currency: 'USD',
        start_price: 1_000,
        duration_ms: seconds * 1_000,
        guests: true,
      });
      await post(`shows/${id}/lots`, { auction: lot.id });
      await post(`shows/${id}/next`);
    },
    lotCloses: () => eventually('the lot has closed', read, ({ current }) => !current),
    end: () => post(`shows/${id}/end`),
  };
}
