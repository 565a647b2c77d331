// Synthetic Low-Latency HLS viewers. Each has its own connection and, like hls.js, makes a blocking playlist reload before
// each part. They decode nothing, and skip no reload when they lag, so their requests do not depend on the machine's speed.
import assert from 'node:assert/strict';
import { Agent, get } from 'node:http';

/** Viewers that join at the same time. More would overflow the listener's accept queue. */
const JOIN_BATCH = 100;

function download(url, agent) {
  return new Promise((resolve, reject) => {
    get(url, { agent }, (response) => {
      const isText = response.statusCode !== 200 || url.pathname.endsWith('.m3u8');
      const body = { text: '', bytes: 0 };
      response.on('data', (chunk) => {
        body.bytes += chunk.length;
        if (isText) body.text += chunk;
      });
      response.on('end', () => (response.statusCode === 200 ? resolve(body) : reject(new Error(`${url}: ${response.statusCode} ${body.text}`))));
      response.on('error', reject);
    }).on('error', (error) => reject(new Error(`${url}: ${error.message}`)));
  });
}

/** The URIs of a multivariant playlist's renditions, by ascending bandwidth. */
export function renditions(playlist) {
  const variants = [...playlist.matchAll(/^#EXT-X-STREAM-INF:(?:.*,)?BANDWIDTH=(\d+).*\n(.+)$/gm)];
  return variants.toSorted((one, other) => one[1] - other[1]).map((variant) => variant[2]);
}

/** A media playlist's initialization segment, and its parts with their positions. */
function parseMedia(playlist) {
  const media = { init: /^#EXT-X-MAP:URI="([^"]+)"/m.exec(playlist)[1], parts: [] };
  let [msn, index] = [Number(/^#EXT-X-MEDIA-SEQUENCE:(\d+)/m.exec(playlist)[1]), 0];
  for (const line of playlist.split('\n')) {
    if (line.startsWith('#EXTINF:')) [msn, index] = [msn + 1, 0];
    if (!line.startsWith('#EXT-X-PART:')) continue;
    media.parts.push({ uri: /URI="([^"]+)"/.exec(line)[1], msn, index, isGap: line.includes('GAP=YES') });
    index += 1;
  }
  return media;
}

/** Opens the lowest rendition, whose parts cost this machine the least to copy. */
async function join(multivariant, agent) {
  const url = new URL(renditions((await download(multivariant, agent)).text)[0], multivariant);
  const { init } = parseMedia((await download(url, agent)).text);
  await download(new URL(init, url), agent);
  return url;
}

/** Downloads the `count` parts that follow the part `start`. Returns their total size and the number of requests. */
async function play(url, start, count, agent) {
  const total = { bytes: 0, requests: 0 };
  let part = start;
  for (let played = 0; played < count; played += 1) {
    // An index beyond the end of a segment means the first part of the next one.
    const { text } = await download(new URL(`?_HLS_msn=${part.msn}&_HLS_part=${part.index + 1}`, url), agent);
    const { parts } = parseMedia(text);
    const position = parts.findIndex(({ uri }) => uri === part.uri);
    assert.ok(position >= 0 && position + 1 < parts.length, `expected ${part.uri} and the part after it in\n${text}`);
    part = parts[position + 1];
    if (!part.isGap) total.bytes += (await download(new URL(part.uri, url), agent)).bytes;
    total.requests += part.isGap ? 1 : 2;
  }
  return total;
}

/**
 * Lets `viewers` viewers join and then play the same `parts` parts. Returns the origin requests of the two phases, as
 * counted by the CDN, and the bytes and requests of each viewer's playback.
 */
export async function measureCrowd(cdn, playlist, { viewers, parts }) {
  const index = new URL(playlist);
  const agents = Array.from({ length: viewers }, () => new Agent({ keepAlive: true, maxSockets: 1 }));
  try {
    const idle = await cdn.originRequests();
    let url;
    for (let first = 0; first < viewers; first += JOIN_BATCH) {
      [url] = await Promise.all(agents.slice(first, first + JOIN_BATCH).map((agent) => join(index, agent)));
    }
    const start = parseMedia((await download(url, agents[0])).text).parts.at(-1);
    const joined = await cdn.originRequests();
    const totals = await Promise.all(agents.map((agent) => play(url, start, parts, agent)));
    const sizes = new Set(totals.map(({ bytes }) => bytes));
    assert.equal(sizes.size, 1, `viewers received different numbers of bytes: ${[...sizes]}`);
    return { joining: joined - idle, playing: (await cdn.originRequests()) - joined, ...totals[0] };
  } finally {
    for (const agent of agents) agent.destroy();
  }
}
