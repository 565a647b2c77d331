/**
 * Sends a file piece by piece by the tus protocol. What broke off goes on where it did: after a lost connection by itself, after a
 * reload when the same file is chosen again. Pieces are small enough that little is sent twice, and that progress is seen.
 *
 * The first piece shows a node what the file is, and the last one that it is whole. Those between go straight into the cluster's bucket, if
 * it has one that lets pages in.
 */
import { withTimeout } from '../core/abort';
import type { Problem } from '../core/types';
import { localStore } from '../storage';
import { call, Refused } from './api';
import { sendPatiently } from './busy';
import { elsewhere, origin } from './origins';
import { ready, session } from './session';

const PIECE = 4 << 20;
const PIECE_MIN = 64 << 10;
const TRIES = 12;
const AGAIN_MS = 1_000;
const CALL_MS = 60_000;

const nap = (ms: number) => new Promise((done) => window.setTimeout(done, ms));
const key = (auction: string, file: File) => `rushroom.upload.${auction}.${file.name}.${file.size}.${file.lastModified}`;
const shrink = (bytes: number) => Math.max(PIECE_MIN, bytes / 4);
const base64 = (text: string) => btoa(String.fromCharCode(...new TextEncoder().encode(text)));

async function ask(at: string, method: string, headers: Record<string, string>, signal: AbortSignal, body?: Blob): Promise<Response> {
  await ready();
  const url = at.startsWith('/') ? origin() + at : at;
  const token = session('seller').value?.token ?? '';
  const request = () => fetch(url, {
    method, headers: { 'Tus-Resumable': '1.0.0', Authorization: `Bearer ${token}`, ...headers }, signal: withTimeout(CALL_MS, signal), ...(body && { body }),
  });
  const response = await sendPatiently(url, request, { signal });
  if (response.ok) return response;
  const problem = (await response.json().catch(() => null)) as Problem | null;
  throw new Refused(typeof problem?.code === 'string' ? problem : { code: 'other', title: '', status: response.status });
}

/** Whether the bucket may be tried. */
let direct = true;

/** Whether the piece is in the bucket. */
async function put(at: string, offset: number, piece: Blob, signal: AbortSignal): Promise<boolean> {
  const door = await ask(`${at}/presign?exact_length=true`, 'POST', { 'Content-Type': 'application/json' }, signal, new Blob([JSON.stringify({ offset })]));
  const { url } = (await door.json()) as { url: string | null };
  if (url === null) return false;
  try {
    return (await fetch(url, { method: 'PUT', body: piece, signal: withTimeout(CALL_MS, signal) })).ok;
  } catch (error) {
    if (signal.aborted) throw error;
    return false;
  }
}

const offsetOf = (response: Response) => Number(response.headers.get('Upload-Offset'));
/** The largest PATCH body that no reverse proxy has refused. nginx allows 1 MiB by default. */
let proxyLimit = PIECE;

/** Sends the piece at `offset`, with at most `patchBytes` if it goes through a node: where the next one begins. */
async function send(at: string, file: File, offset: number, patchBytes: number, signal: AbortSignal): Promise<number> {
  // The bucket accepts only whole pieces, so the rest of a partial one goes through a node.
  const start = offset - (offset % PIECE);
  const end = start + PIECE;
  if (direct && offset > 0 && offset === start && end < file.size) {
    direct = await put(at, offset, file.slice(offset, end), signal);
    if (direct) return end;
  }
  const limit = Math.min(patchBytes, proxyLimit);
  try {
    const piece = file.slice(offset, Math.min(end, offset + limit));
    return offsetOf(await ask(at, 'PATCH', { 'Content-Type': 'application/offset+octet-stream', 'Upload-Offset': String(offset) }, signal, piece));
  } catch (error) {
    // A node's own 413 has the code `too_large`, and refers to the whole file.
    const isFromProxy = error instanceof Refused && error.problem.status === 413 && error.problem.code === 'other';
    if (!isFromProxy || limit <= PIECE_MIN) throw error;
    proxyLimit = shrink(limit);
    return offset;
  }
}

/** What no other try changes; `stale` says where to go on. */
const isFinal = ({ problem }: Refused) => problem.code === 'disk_full' || problem.status >= 400 && problem.status < 500 && ![408, 429].includes(problem.status) && problem.code !== 'stale';

/** Sends `file` as a picture or film of an auction; `told` hears how many bytes are there. Throws what refuses it. */
export async function upload(auction: string, file: File, signal: AbortSignal, told: (bytes: number) => void): Promise<void> {
  const name = key(auction, file);
  let at = localStore.get(name) ?? undefined;
  let remembered = at !== undefined;
  let offset: number | undefined;
  let reached = 0;
  let patchBytes = PIECE;
  for (let tries = 0; tries < TRIES;) {
    try {
      if (at === undefined) {
        const begun = await call(`/api/v1/auctions/${encodeURIComponent(auction)}/media`, {
          method: 'POST', hat: 'seller', signal, headers: { 'Upload-Length': String(file.size), 'Upload-Metadata': `filename ${base64(file.name)}` },
        });
        at = begun.headers.get('Location') ?? '';
        localStore.set(name, at);
        offset = 0;
      }
      if (offset === undefined) {
        offset = offsetOf(await ask(at, 'HEAD', {}, signal));
        // A line that is too slow for a whole piece gets on all the same.
        if (offset > reached) tries = 0;
        told(offset);
      }
      reached = offset;
      while (offset < file.size) {
        offset = await send(at, file, offset, patchBytes, signal);
        tries = 0;
        reached = offset;
        told(offset);
      }
      localStore.set(name, undefined);
      return;
    } catch (error) {
      if (signal.aborted) throw error;
      if (error instanceof Refused && isFinal(error)) {
        localStore.set(name, undefined);
        // One of long ago may have been forgotten: then it begins anew, once.
        if (!remembered || error.problem.status !== 404) throw error;
        remembered = false;
        at = undefined;
      }
      if (!(error instanceof Refused)) {
        elsewhere();
        // A proxy's 413 looks like a network error if it resets the connection or lacks CORS headers.
        if (offset !== undefined) patchBytes = shrink(patchBytes);
      }
      offset = undefined;
      tries += 1;
      await nap(AGAIN_MS);
    }
  }
  throw new Refused({ code: 'unavailable', title: 'unreachable', status: 0 });
}
