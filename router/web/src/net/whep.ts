/**
 * Watching: one WHEP session, replaced whenever it dies or shows nothing.
 *
 * The judge is what comes, not the state machine (ICE needs many seconds to notice a dead node). Where nothing at all
 * comes any more the session is replaced at once, at another edge if need be; where only frames are missing (a shared
 * screen that stands still) patience is longer.
 *
 * A node that is about to end says so (`move`): then the next session is made first, and shown from its first frame on.
 */
import { signal } from '@preact/signals';
import { bytesIn } from '../core/stats';
import { finalRefusal, MediaSession } from './mediasession';
import { elsewhere } from './origins';

export type Picture = 'idle' | 'connecting' | 'waiting' | 'playing' | 'stalled' | 'unsupported';

/** A viewer may connect before the seller's stream is up; then nothing is wrong for this long. */
const LOOK_MS = 250;
const STALL_MS = 1_500;
/** Nothing came at all, after frames had come. */
const DEAD_MS = 1_000;
/** The first frame didn't come, or no frame did on a connection that lives. */
const FIRST_MS = 4_000;
const STILL_MS = 8_000;
/** A window that is being resized is told about once. */
const TELL_MS = 400;
const RETRY_MS = [300, 700, 1_500, 3_000];
/** Retry delay for a stream that this browser cannot decode. The seller may switch to another codec. */
const UNSUPPORTED_RETRY_MS = 15_000;
/** How often a session that is to take over is asked for its first frame. */
const SOON_MS = 40;

export interface PictureStats { frames: number; dropped: number; width: number; height: number; delayMs: number | undefined }

export class Watcher {
  readonly picture = signal<Picture>('idle');
  readonly stats = signal<PictureStats>({ frames: 0, dropped: 0, width: 0, height: 0, delayMs: undefined });
  readonly media = new MediaStream();
  #path: string;
  #session: MediaSession | undefined;
  /** The one that is to take over. */
  #next: MediaSession | undefined;
  #timer = 0;
  #failures = 0;
  #frames = 0;
  /** Frames that had come when the stream was last announced: only more than these count as seeing it. */
  #before = 0;
  #grewAt = 0;
  #bytes = 0;
  #heardAt = 0;
  #expected = false;
  /** Rows of the picture that the page shows, in the screen's own pixels; 0: not known. */
  #rows = 0;
  #telling = 0;
  #ended = false;

  constructor(auction: string) {
    this.#path = `/whep/${encodeURIComponent(auction)}`;
  }

  /** The name of the session that is watched. */
  get session(): string | undefined {
    return this.#session?.name;
  }

  /** Whether the auction says that a stream is up: only then is silence a fault. */
  expect(up: boolean): void {
    if (this.#ended || up === this.#expected) return;
    this.#expected = up;
    if (up) {
      this.#before = this.#frames;
      this.#grewAt = performance.now();
      if (!this.#session) this.#connect();
    }
    if (!up && this.picture.value !== 'idle') this.picture.value = 'waiting';
  }

  /**
   * The node is about to end: another is asked for the same picture, and takes over with its first frame. If it has none to
   * show, nothing is lost: what we have goes on until it dies.
   */
  async move(): Promise<void> {
    const old = this.#session;
    if (this.#ended || !old || this.#next) return;
    const next = this.#make();
    this.#next = next;
    const isShown = await next.open().then(() => hasFrame(next)).catch(() => false);
    this.#next = undefined;
    if (!isShown || this.#session !== old) {
      next.end();
      return;
    }
    window.clearTimeout(this.#timer);
    this.#take(next);
    for (const { track } of next.pc.getReceivers()) this.#show(track);
    old.end();
    this.#look(next);
  }

  /** The picture is shown with so many rows. */
  shows(rows: number): void {
    if (rows === this.#rows) return;
    this.#rows = rows;
    window.clearTimeout(this.#telling);
    this.#telling = window.setTimeout(() => this.#tell(), TELL_MS);
  }

  /** Not heard: the viewer gets more than it shows, and no harm is done. */
  #tell(): void {
    if (this.#rows > 0) void this.#session?.shows(this.#rows).catch(() => undefined);
  }

  end(): void {
    this.#ended = true;
    this.#next?.end();
    window.clearTimeout(this.#telling);
    this.#drop();
    this.picture.value = 'idle';
  }

  #drop(): void {
    window.clearTimeout(this.#timer);
    this.#session?.end();
    this.#session = undefined;
  }

  #connect(): void {
    this.#drop();
    if (this.#ended) return;
    const session = this.#make();
    this.#take(session);
    if (this.picture.value !== 'stalled' && this.picture.value !== 'unsupported') this.picture.value = 'connecting';
    session.pc.ontrack = ({ track }) => this.#show(track);
    session.open().then(
      () => {
        this.#tell();
        this.#look(session);
      },
      (error: unknown) => {
        if (session.isOver) return;
        // The node rejects an offer that lacks the stream's codec, such as H.264 in a Firefox without OpenH264.
        if (this.#expected && finalRefusal(error)?.code === 'bad_request') {
          this.#drop();
          this.picture.value = 'unsupported';
          this.#timer = window.setTimeout(() => this.#connect(), UNSUPPORTED_RETRY_MS);
          return;
        }
        if (this.#failures >= 1) elsewhere();
        this.#again();
      },
    );
  }

  /** A session that isn't shown yet. */
  #make(): MediaSession {
    const session = new MediaSession(this.#path, 'bidder');
    const { pc } = session;
    pc.addTransceiver('video', { direction: 'recvonly' });
    pc.addTransceiver('audio', { direction: 'recvonly' });
    session.onblocked = () => {
      if (session === this.#session) this.#again();
    };
    pc.onconnectionstatechange = () => {
      if (!session.isOver && session === this.#session && pc.connectionState === 'failed') this.#again();
    };
    return session;
  }

  /** From now on this session is the one that is judged. */
  #take(session: MediaSession): void {
    this.#session = session;
    this.#frames = 0;
    this.#before = 0;
    this.#bytes = 0;
    this.#grewAt = performance.now();
    this.#heardAt = this.#grewAt;
  }

  #show(track: MediaStreamTrack): void {
    for (const old of this.media.getTracks()) if (old.kind === track.kind) this.media.removeTrack(old);
    this.media.addTrack(track);
  }

  #again(): void {
    this.#drop();
    if (this.#ended) return;
    if (!this.#expected) {
      this.picture.value = 'waiting';
      return;
    }
    const pause = RETRY_MS[Math.min(this.#failures, RETRY_MS.length - 1)] ?? 3_000;
    this.#failures += 1;
    this.#timer = window.setTimeout(() => this.#connect(), pause * (0.5 + Math.random() / 2));
  }

  #look(session: MediaSession): void {
    this.#timer = window.setTimeout(async () => {
      if (session.isOver) return;
      const report = await session.pc.getStats();
      if (session.isOver) return;
      this.#judge(report);
      if (!session.isOver) this.#look(session);
    }, LOOK_MS);
  }

  #judge(report: RTCStatsReport): void {
    const now = performance.now();
    const bytes = bytesIn(report);
    if (bytes > this.#bytes) this.#heardAt = now;
    this.#bytes = bytes;
    for (const row of report.values() as Iterable<RTCInboundRtpStreamStats>) {
      if (row.type !== 'inbound-rtp' || row.kind !== 'video') continue;
      const frames = row.framesDecoded ?? 0;
      if (frames > this.#frames) this.#grewAt = now;
      this.#frames = frames;
      const emitted = row.jitterBufferEmittedCount ?? 0;
      this.stats.value = {
        frames,
        dropped: row.framesDropped ?? 0,
        width: row.frameWidth ?? 0,
        height: row.frameHeight ?? 0,
        delayMs: emitted > 0 ? Math.round(((row.jitterBufferDelay ?? 0) / emitted) * 1000) : undefined,
      };
    }
    const seen = this.#frames > this.#before;
    const still = now - this.#grewAt;
    const dead = seen && now - this.#heardAt > DEAD_MS;
    if (seen && still < STALL_MS && !dead) {
      this.#failures = 0;
      this.picture.value = 'playing';
    } else if (!this.#expected) {
      this.picture.value = 'waiting';
    } else {
      if (this.#frames > 0) this.picture.value = 'stalled';
      if (dead || still > (seen ? STILL_MS : FIRST_MS)) this.#again();
    }
  }
}

/** Waits for a session's first frame; false: it has none to show in time. */
async function hasFrame(session: MediaSession): Promise<boolean> {
  const until = performance.now() + FIRST_MS;
  while (!session.isOver && performance.now() < until) {
    const report = await session.pc.getStats();
    for (const row of report.values() as Iterable<RTCInboundRtpStreamStats>) {
      if (row.type === 'inbound-rtp' && row.kind === 'video' && (row.framesDecoded ?? 0) > 0) return true;
    }
    await new Promise((done) => setTimeout(done, SOON_MS));
  }
  return false;
}
