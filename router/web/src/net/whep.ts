/**
 * Watching: one WHEP session, replaced whenever it dies or shows nothing.
 *
 * `judgePlayback` decides from the session's counters whether it has died. One that goes silent gets an ICE restart, and is
 * kept until a node answers the offer for its replacement.
 *
 * A node that is about to end says so (`move`): then the next session is made first, and shown from its first frame on.
 */
import { signal } from '@preact/signals';
import { FIRST_FRAME_MS, judgePlayback } from '../core/playback';
import { bytesIn } from '../core/stats';
import { Refused } from './api';
import { finalRefusal, MediaSession } from './mediasession';
import { elsewhere } from './origins';
import { revive } from './revival';

/** `limited`: the node has paused the video for lack of bandwidth, and audio continues. */
export type Picture = 'idle' | 'connecting' | 'waiting' | 'playing' | 'audio' | 'limited' | 'stalled' | 'unsupported';

/** A viewer may connect before the seller's stream is up; then nothing is wrong for this long. */
const LOOK_MS = 250;
/** How often a silent session is confirmed with its node. */
const CONFIRM_MS = 1_000;
/** The video codecs that a seller may send, as SDP names them. */
const CODECS = ['H264', 'VP8', 'VP9', 'AV1'];
/** A height limit that admits every simulcast layer. */
const ROWS_MAX = 65_535;
/** A window that is being resized is told about once. */
const TELL_MS = 400;
const RETRY_MS = [300, 700, 1_500, 3_000];
/** Retry delay for a stream that this browser cannot decode. The seller may switch to another codec. */
const UNSUPPORTED_RETRY_MS = 15_000;
/** How often a session that is to take over is asked for its first frame. */
const SOON_MS = 40;
const CAN_PLAY_HLS = '?fallback=hls';

export interface PictureStats { frames: number; dropped: number; width: number; height: number; delayMs: number | undefined }

interface Counters { decoded: number; received: number; audio: number }
const NO_COUNTERS: Counters = { decoded: 0, received: 0, audio: 0 };

const emptyStream = (): MediaStream | null => (typeof MediaStream === 'undefined' ? null : new MediaStream());

export class Watcher {
  readonly picture = signal<Picture>('idle');
  readonly stats = signal<PictureStats>({ frames: 0, dropped: 0, width: 0, height: 0, delayMs: undefined });
  readonly media = emptyStream();
  /** The audio track alone. A media element plays nothing while its video track has no frame. */
  readonly sound = emptyStream();
  /** Only the bidders' reserve is free, or the browser has no WebRTC, and the watcher has suspended itself. */
  readonly isBusy = signal(false);
  /** The browser lacks or forbids WebRTC, as WebKitGTK and privacy extensions do. */
  lacksWebRtc = false;
  /** Whether a spectator may be sent to HLS. */
  canUseHls = true;
  /** The session was not offered with `fallback=hls`, so it may occupy capacity that is reserved for bidders. */
  hasPriority = false;
  #path: string;
  #isSpectator: () => boolean;
  #isSuspended = false;
  /** Whether the page can take over after a refusal. */
  #hasFallback = true;
  #session: MediaSession | undefined;
  /** The one that is to take over. */
  #next: MediaSession | undefined;
  /** Gives up the silent session that is being revived. */
  #abandon: (() => void) | undefined;
  #timer = 0;
  #failures = 0;
  #counters = NO_COUNTERS;
  /** When the session began or the stream was last announced, and when each counter last grew since then. */
  #beganAt = 0;
  #grewAt: Partial<Record<keyof Counters | 'confirmed' | 'paused', number>> = {};
  #askedAt = 0;
  #hasProbed = false;
  #isRevived = false;
  #bytes = 0;
  #heardAt = 0;
  #expected = false;
  /** Rows of the picture that the page shows, in the screen's own pixels; 0: not known. */
  #rows = 0;
  #telling = 0;
  #ended = false;

  constructor(auction: string, isSpectator = () => false) {
    this.#isSpectator = isSpectator;
    this.#path = `/whep/${encodeURIComponent(auction)}`;
  }

  /** The name of the session that is watched. */
  get session(): string | undefined {
    return this.#session?.name;
  }

  get isConnected(): boolean {
    return this.#session?.pc.connectionState === 'connected';
  }

  /** The newest frame while video plays. Unlike a frame callback, the receiver stays current in a busy or hidden page. */
  get frame(): { decodedAt: number; rtp: number | undefined } | undefined {
    const decodedAt = this.#grewAt.decoded;
    if (decodedAt === undefined || this.picture.peek() !== 'playing') return undefined;
    const receiver = this.#session?.pc.getReceivers().find(({ track }) => track.kind === 'video');
    return { decodedAt, rtp: receiver?.getSynchronizationSources()[0]?.rtpTimestamp };
  }

  /** The node reports that it has paused this session's video. */
  noteVideoPaused(): void {
    this.#grewAt.paused = performance.now();
  }

  /** The device's address may have changed. If the restart fails, the silence that follows replaces the session. */
  networkChanged(): void {
    if (this.session !== undefined) this.#session?.restartIce().catch(() => undefined);
  }

  /** Whether the auction says that a stream is up: only then is silence a fault. */
  expect(up: boolean): void {
    if (this.#ended || up === this.#expected) return;
    this.#expected = up;
    if (up) {
      this.#begin();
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
    const next = this.createSession();
    this.#next = next;
    const isShown = await next.open().then(() => hasMedia(next, ['audio', 'limited'].includes(this.picture.value))).catch(() => false);
    this.#next = undefined;
    if (!isShown || this.#session !== old) {
      next.end();
      return;
    }
    window.clearTimeout(this.#timer);
    this.#abandon?.();
    this.#take(next);
    for (const { track } of next.pc.getReceivers()) this.#show(track);
    old.end();
    this.#look(next);
  }

  /** Ends the session and makes no other while suspended. */
  suspend(isSuspended: boolean): void {
    this.#abandon?.();
    this.#isSuspended = isSuspended;
    this.isBusy.value = false;
    this.#connect();
  }

  /** The page could not load its HLS fallback, so the watcher retries by itself, and may use the reserve. */
  forgoHls(): void {
    this.canUseHls = false;
    this.#hasFallback = false;
    if (this.lacksWebRtc) this.picture.value = 'unsupported';
    else if (this.#isSuspended) this.suspend(false);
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
    this.#abandon?.();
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
    if (this.#isSuspended) {
      this.picture.value = this.#expected ? 'connecting' : 'waiting';
      return;
    }
    let session: MediaSession;
    try {
      session = this.createSession();
    } catch {
      this.lacksWebRtc = true;
      return this.#yieldToHls();
    }
    this.lacksWebRtc = false;
    this.#take(session);
    if (this.picture.value !== 'stalled' && this.picture.value !== 'unsupported') this.picture.value = 'connecting';
    session.pc.ontrack = ({ track }) => this.#show(track);
    session.open().then(
      () => {
        if (session.isOver) return;
        this.#abandon?.();
        this.#tell();
        this.#look(session);
      },
      (error: unknown) => {
        if (session.isOver) return;
        if (this.#expected && isCodecRefusal(error)) return this.#unsupported();
        // Another offer would be refused too, so the page decides when to resume.
        if (isReserveRefusal(error) && this.#hasFallback) return this.#yieldToHls();
        if (this.#failures >= 1) elsewhere();
        this.#again();
      },
    );
  }

  #yieldToHls(): void {
    this.suspend(true);
    this.isBusy.value = true;
  }

  #unsupported(): void {
    this.#drop();
    this.picture.value = 'unsupported';
    this.#timer = window.setTimeout(() => this.#connect(), UNSUPPORTED_RETRY_MS);
  }

  /**
   * A session that was answered before its node knew the stream's codec gets no video if this browser lacks that codec. Only a
   * second offer tells this apart from a stream without video.
   */
  async #probeCodec(session: MediaSession): Promise<void> {
    this.#hasProbed = true;
    const offer = session.pc.localDescription?.sdp ?? '';
    if (CODECS.every((codec) => offer.includes(` ${codec}/90000`))) return;
    const probe = this.createSession();
    const isRefused = await probe.open().then(() => false, isCodecRefusal);
    probe.end();
    if (isRefused && this.#expected && session === this.#session) this.#unsupported();
  }

  /** A node sends nothing before the first keyframe, so ask over HTTP whether it still has the session. */
  async #confirm(session: MediaSession, now: number): Promise<void> {
    if (now - this.#askedAt < CONFIRM_MS || session.pc.connectionState !== 'connected') return;
    this.#askedAt = now;
    const exists = await session.shows(this.#rows || ROWS_MAX).catch(() => false);
    if (exists && session === this.#session) this.#grewAt.confirmed = performance.now();
  }

  /** A session that isn't shown yet. */
  createSession(): MediaSession {
    const mark = this.canUseHls ? CAN_PLAY_HLS : '?spectator=true';
    const session = new MediaSession(this.#isSpectator() ? this.#path + mark : this.#path, 'bidder');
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
    this.hasPriority = !session.path.endsWith(CAN_PLAY_HLS);
    this.#counters = NO_COUNTERS;
    this.#bytes = 0;
    this.#begin();
    this.#heardAt = this.#beganAt;
  }

  #begin(): void {
    this.#beganAt = performance.now();
    this.#grewAt = {};
    this.#isRevived = false;
    this.#hasProbed = false;
  }

  #show(track: MediaStreamTrack): void {
    this.#abandon?.();
    for (const stream of track.kind === 'audio' ? [this.media, this.sound] : [this.media]) {
      if (!stream) continue;
      for (const old of stream.getTracks()) if (old.kind === track.kind) stream.removeTrack(old);
      stream.addTrack(track);
    }
  }

  /** Starts to replace a silent session, and returns to it if it revives first. */
  #recover(session: MediaSession): void {
    const counters = this.#counters;
    const bytes = this.#bytes;
    const hasResumed = async () => {
      const { received, audio } = countersOf(await session.pc.getStats());
      return received > counters.received || audio > counters.audio;
    };
    this.#session = undefined;
    this.#again();
    this.#abandon = revive(session, hasResumed, () => {
      this.#drop();
      this.#take(session);
      this.#counters = counters;
      this.#bytes = bytes;
      this.#isRevived = true;
      this.#tell();
      this.#look(session);
    });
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
      this.#record(report);
      this.#judge(session);
      if (session === this.#session) this.#look(session);
    }, LOOK_MS);
  }

  #record(report: RTCStatsReport): void {
    const now = performance.now();
    const bytes = bytesIn(report);
    if (bytes > this.#bytes) this.#heardAt = now;
    this.#bytes = bytes;
    const counters = countersOf(report);
    for (const name of ['decoded', 'received', 'audio'] as const) if (counters[name] > this.#counters[name]) this.#grewAt[name] = now;
    this.#counters = counters;
    for (const row of report.values() as Iterable<RTCInboundRtpStreamStats>) {
      if (row.type !== 'inbound-rtp' || row.kind !== 'video') continue;
      const emitted = row.jitterBufferEmittedCount ?? 0;
      this.stats.value = {
        frames: counters.decoded,
        dropped: row.framesDropped ?? 0,
        width: row.frameWidth ?? 0,
        height: row.frameHeight ?? 0,
        delayMs: emitted > 0 ? Math.round(((row.jitterBufferDelay ?? 0) / emitted) * 1000) : undefined,
      };
    }
  }

  #judge(session: MediaSession): void {
    const now = performance.now();
    const since = (at: number | undefined) => (at === undefined ? undefined : now - at);
    const { decoded, received, audio, confirmed, paused } = this.#grewAt;
    const age = now - this.#beganAt;
    const verdict = judgePlayback({
      age, decodedFrame: since(decoded), receivedFrame: since(received), audioPacket: since(audio), packet: now - this.#heardAt, confirmation: since(confirmed),
      pause: since(paused), isRevived: this.#isRevived,
    });
    if (verdict === 'playing' || ((verdict === 'audio' || verdict === 'limited') && this.#expected)) {
      this.#failures = 0;
      this.picture.value = verdict;
    } else if (!this.#expected) {
      this.picture.value = 'waiting';
      return;
    } else if (this.#counters.decoded > 0 || ((verdict === 'lost' || verdict === 'interrupted') && ['audio', 'limited'].includes(this.picture.value))) {
      this.picture.value = 'stalled';
    }
    if (verdict === 'interrupted') this.#recover(session);
    if (verdict === 'lost') this.#again();
    if (verdict === 'undecodable') this.#unsupported();
    if (verdict === 'silent') void this.#confirm(session, now);
    if ((verdict === 'silent' || verdict === 'audio') && age > FIRST_FRAME_MS && !this.#hasProbed) void this.#probeCodec(session);
  }
}

/** The node rejects an offer that lacks the stream's codec, such as H.264 in a Firefox without OpenH264. */
const isCodecRefusal = (error: unknown): boolean => finalRefusal(error)?.code === 'bad_request';

/** The cause tells the edge's refusal of a spectator from an SFU's `busy`, which may be a momentarily full queue. */
export const isReserveRefusal = (error: unknown): boolean =>
  error instanceof Refused && error.problem.cause === 'reserved_for_bidders';

function countersOf(report: RTCStatsReport): Counters {
  const rows = [...report.values() as Iterable<RTCInboundRtpStreamStats>].filter((row) => row.type === 'inbound-rtp');
  const [video, audio] = ['video', 'audio'].map((kind) => rows.find((row) => row.kind === kind));
  return { decoded: video?.framesDecoded ?? 0, received: video?.framesReceived ?? 0, audio: audio?.packetsReceived ?? 0 };
}

/** Waits for a session's first frame, or for audio if that is enough; false: it has none in time. */
async function hasMedia(session: MediaSession, isAudioEnough: boolean): Promise<boolean> {
  const until = performance.now() + FIRST_FRAME_MS;
  while (!session.isOver && performance.now() < until) {
    const { decoded, audio } = countersOf(await session.pc.getStats());
    if (decoded > 0 || (isAudioEnough && audio > 0)) return true;
    await new Promise((done) => setTimeout(done, SOON_MS));
  }
  return false;
}
