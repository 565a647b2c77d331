// Synthetic Low-Latency HLS viewers. Each has its own connection and, like hls.js, makes a blocking playlist reload before
// each part. They decode nothing, and skip no reload when they lag, so their requests do not depend on the machine's speed.
import assert from 'node:assert/strict';
import { connect } from 'node:net';
import { gunzipSync } from 'node:zlib';

/** Viewers that join at the same time. More would overflow the listener's accept queue. */
const JOIN_BATCH = 100;
const HEADER_MAX = 2_048;

const inflated = new Map();

function inflateOnce(body) {
  if (!inflated.has(body)) inflated.set(body, gunzipSync(Buffer.from(body, 'latin1')).toString());
  return inflated.get(body);
}

/** One keep-alive connection, for one request at a time. With `node:http`, one thread cannot keep 2,000 viewers live. */
class Connection {
  #socket;
  /** The request in flight. `remaining` is undefined until the response's header is complete. */
  #pending;

  constructor({ hostname, port }) {
    this.#socket = connect({ host: hostname, port: Number(port), noDelay: true });
    this.#socket.on('data', (chunk) => this.#receive(chunk));
    this.#socket.on('error', (error) => this.#pending?.reject(error));
    this.#socket.on('close', () => this.#pending?.reject(new Error('the connection was closed')));
  }

  /** Resolves to the body's size, and to its text if it is a playlist. */
  get(url) {
    return new Promise((resolve, reject) => {
      this.#pending = { url, resolve, reject, header: '', remaining: undefined, bytes: 0, text: '' };
      this.#socket.write(
        `GET ${url.pathname}${url.search} HTTP/1.1\r\nAccept-Encoding: gzip\r\nHost: ${url.host}\r\n\r\n`,
      );
    });
  }

  close() {
    this.#socket.destroy();
  }

  #receive(chunk) {
    const pending = this.#pending;
    let body = chunk;
    if (pending.remaining === undefined) {
      const earlier = pending.header.length;
      pending.header += chunk.toString('latin1', 0, HEADER_MAX);
      const end = pending.header.indexOf('\r\n\r\n');
      if (end < 0 && pending.header.length < HEADER_MAX) return;
      const length = /^HTTP\/1\.1 200 [^]*\r\ncontent-length: (\d+)/i.exec(pending.header.slice(0, end));
      if (end < 0 || !length) {
        pending.reject(new Error(`${pending.url}: expected 200 with a length, but received\n${pending.header}`));
        return;
      }
      pending.bytes = pending.remaining = Number(length[1]);
      body = chunk.subarray(end + 4 - earlier);
    }
    if (pending.url.pathname.endsWith('.m3u8')) pending.text += body.toString('latin1');
    pending.remaining -= body.length;
    if (pending.remaining === 0)
      pending.resolve({ text: pending.text && inflateOnce(pending.text), bytes: pending.bytes });
  }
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
    media.parts.push({ uri: /URI="([^"]+)"/.exec(line)[1], msn, index });
    index += 1;
  }
  return media;
}

const parsed = new Map();

/** All viewers receive the same few playlists. */
function parseMediaOnce(playlist) {
  if (!parsed.has(playlist)) parsed.set(playlist, parseMedia(playlist));
  return parsed.get(playlist);
}

/** Opens the lowest rendition, whose parts cost this machine the least to copy. */
async function join(multivariant, connection) {
  const url = new URL(renditions((await connection.get(multivariant)).text)[0], multivariant);
  const { init } = parseMedia((await connection.get(url)).text);
  await connection.get(new URL(init, url));
  return url;
}

/** Downloads the `count` parts that follow the part `start`. Returns their total size and the number of requests. */
async function play(url, start, count, connection) {
  const total = { bytes: 0, requests: 0 };
  let part = start;
  for (let played = 0; played < count; played += 1) {
    // An index beyond the end of a segment means the first part of the next one.
    const { text } = await connection.get(new URL(`?_HLS_msn=${part.msn}&_HLS_part=${part.index + 1}`, url));
    const { parts } = parseMediaOnce(text);
    const position = parts.findIndex(({ uri }) => uri === part.uri);
    assert.ok(position >= 0 && position + 1 < parts.length, `expected ${part.uri} and the part after it in\n${text}`);
    part = parts[position + 1];
    total.bytes += (await connection.get(new URL(part.uri, url))).bytes;
    total.requests += 2;
  }
  return total;
}

/**
 * Lets `viewers` viewers join and then play the same `parts` parts. Returns the origin requests of the two phases, as
 * counted by the CDN, and the bytes and requests of each viewer's playback.
 */
export async function measureCrowd(cdn, playlist, { viewers, parts }) {
  const index = new URL(playlist);
  const connections = [];
  try {
    const idle = await cdn.originRequests();
    let url;
    for (let first = 0; first < viewers; first += JOIN_BATCH) {
      const batch = Array.from({ length: Math.min(JOIN_BATCH, viewers - first) }, () => new Connection(index));
      connections.push(...batch);
      [url] = await Promise.all(batch.map((connection) => join(index, connection)));
    }
    const start = parseMedia((await connections[0].get(url)).text).parts.at(-1);
    const joined = await cdn.originRequests();
    const totals = await Promise.all(connections.map((connection) => play(url, start, parts, connection)));
    const sizes = new Set(totals.map(({ bytes }) => bytes));
    assert.equal(sizes.size, 1, `viewers received different numbers of bytes: ${[...sizes]}`);
    return { joining: joined - idle, playing: (await cdn.originRequests()) - joined, ...totals[0] };
  } finally {
    for (const connection of connections) connection.close();
  }
}
