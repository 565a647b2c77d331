/**
 * What can be watched again of an auction that is over, and how.
 *
 * Recordings lie in one place for all nodes, or each node has its own: then the others are asked, too. A playlist is played by
 * hls.js (fetched when it is wanted) where the browser takes such tracks piece by piece. VP8 in MP4 none does, but some play it as
 * one file; a browser without that way for pages knows HLS itself.
 */
import type { Receipt, Recording, RecordingList, Tape } from '../core/types';
import { autoplay } from './autoplay';
import { sendPatiently } from './busy';
import { everywhere } from './origins';

/** What was found; all addresses are whole. */
export interface Found { receipt?: Receipt | undefined; clip: Receipt['clip']; recordings: Recording[] }

async function ask<T>(url: string, signal: AbortSignal): Promise<T | undefined> {
  try {
    const response = await sendPatiently(url, () => fetch(url, { signal }), { signal });
    return response.ok ? ((await response.json()) as T) : undefined;
  } catch {
    return undefined;
  }
}

export const whole = <T extends Tape>(at: string, tape: T): T => ({ ...tape, playlist: at + tape.playlist, ...(tape.file && { file: at + tape.file }) });

/** `seq`: of the close, so that nobody answers who hasn't heard of it. A show has none, and no receipt. */
export async function find(auction: string, seq: number | undefined, signal: AbortSignal): Promise<Found> {
  const path = `/api/v1/auctions/${encodeURIComponent(auction)}`;
  const found: Found = { clip: undefined, recordings: [] };
  for (const at of everywhere()) {
    const [receipt, list] = await Promise.all([
      seq === undefined ? undefined : ask<Receipt>(`${at}${path}/receipt?at_least=${seq}`, signal), ask<RecordingList>(`${at}${path}/recordings`, signal),
    ]);
    if (receipt && !found.receipt?.clip) found.receipt = { ...receipt, ...(receipt.clip && { clip: whole(at, receipt.clip) }) };
    // Nodes list each other's recordings too.
    const unseen = (list?.items ?? []).filter((one) => !found.recordings.some((seen) => seen.playlist.endsWith(one.playlist)));
    found.recordings.push(...unseen.map((one) => whole(at, one)));
    if (list?.shared) break;
  }
  found.recordings.sort((a, b) => a.from_ms - b.from_ms);
  return { ...found, clip: found.receipt?.clip };
}

const pieceByPiece = typeof MediaSource !== 'undefined';
/** Media Source Extensions cannot add a track midway, as audio that starts late requires. */
const needsFile = (tape: Tape): boolean => tape.file != null && new Set(tape.codecs.map((codecs) => codecs.split(',').length)).size > 1;
const playable = (tape: Tape): boolean => pieceByPiece && !needsFile(tape) && tape.codecs.every((codecs) => MediaSource.isTypeSupported(`video/mp4; codecs="${codecs}"`));

/** Plays a playlist piece by piece; gives back what ends it. */
function pieces(video: HTMLVideoElement, playlist: string, fail: () => void): () => void {
  let over = false;
  let end = (): void => undefined;
  import('hls.js/light').then(({ default: Hls }) => {
    if (over) return;
    // From the beginning, also while the last seconds are still to come.
    const hls = new Hls({ enableWorker: false, startPosition: 0 });
    end = () => hls.destroy();
    hls.on(Hls.Events.ERROR, (_, error) => {
      if (error.fatal) fail();
    });
    hls.loadSource(playlist);
    hls.attachMedia(video);
  }, fail);
  return () => {
    over = true;
    end();
  };
}

/** Plays; gives back what ends it. `failed` is called once, if it can't be played. */
function show(video: HTMLVideoElement, how: (fail: () => void) => (() => void) | undefined, failed: () => void): () => void {
  const abort = new AbortController();
  const end = how(() => {
    if (!abort.signal.aborted) failed();
  });
  autoplay(video, abort.signal);
  return () => {
    abort.abort();
    end?.();
    video.onerror = null;
    video.removeAttribute('src');
    video.load();
  };
}

/** A file that the browser plays itself. */
function plain(video: HTMLVideoElement, source: string, fail: () => void): undefined {
  video.onerror = fail;
  video.src = source;
}

/** Plays a tape; gives back what ends it. `failed` is called once, if it can't be played. */
export const play = (video: HTMLVideoElement, tape: Tape, failed: () => void) => show(video, (fail) => (playable(tape) ? pieces(video, tape.playlist, fail)
  : plain(video, pieceByPiece && tape.file ? tape.file : tape.playlist, fail)), failed);

/** The same for a film of an item, which every browser can play. */
export const playFilm = (video: HTMLVideoElement, playlist: string, failed: () => void) => show(video, (fail) => (pieceByPiece ? pieces(video, playlist, fail) : plain(video, playlist, fail)), failed);
