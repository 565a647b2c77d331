/**
 * Going live: a camera, a screen or the test picture, sent by WHIP, and sent again elsewhere when the way is lost. A node that
 * is about to end says so (`move`): then it is sent elsewhere first.
 */
import { signal } from '@preact/signals';
import { encodings, type Sent, together } from '../core/layers';
import { bytesIn } from '../core/stats';
import { captureTrack, type DeviceChoice, isMissingDevice, openCamera, type TrackKind } from './capture';
import { LayerPauser, pollEncoder } from './encoder';
import { finalRefusal, MediaSession } from './mediasession';
import { elsewhere } from './origins';
import { testPicture } from './testpicture';

export type Source = 'camera' | 'screen' | 'test';
export type OnAir = 'off' | 'preparing' | 'preview' | 'connecting' | 'live' | 'retrying' | 'denied' | 'insecure' | 'noCamera' | 'noScreen' | 'refused';

const RETRY_MS = [200, 600, 1_200, 2_500];
/** 'disconnected' often heals by itself; past this it won't. */
const PATIENCE_MS = 2_000;
const LOOK_MS = 250;
/** A node that takes a stream in reports on it several times a second; one that is silent this long is gone. */
const DEAD_MS = 2_000;
/** A node that was left for another ends its side by itself, when the auction knows of the new stream; after this long, we do. */
const LEFT_MS = 3_000;
/** A connection that is to take over opens within this; how often it is looked at. */
const OPEN_MS = 5_000;
const SOON_MS = 40;
/** Offers that `move` makes before it gives up: the next node may be down, or be the draining one again. */
const MOVE_ATTEMPTS = 3;

/** A source that is open, and what else must end with it. */
interface Taken { source: Source; media: MediaStream; stop: () => void }

export class Broadcaster {
  readonly onAir = signal<OnAir>('off');
  readonly preview = signal<MediaStream | undefined>(undefined);
  readonly stats = signal<Sent | undefined>(undefined);
  readonly code = signal<string | undefined>(undefined);
  readonly isMuted = signal(false);
  readonly hasPausedLayers = signal(false);
  readonly isUnfitForHls = signal(false);
  #auction: string;
  #path: string;
  /** The session whose encoder status is being polled. */
  #polling: { session: MediaSession; stop: () => void } | undefined;
  #isSwitching = false;
  #taken: Taken | undefined;
  #session: MediaSession | undefined;
  /** The one that is to take over. */
  #next: MediaSession | undefined;
  /** Counts starts and stops: a source that opens after its seller changed their mind is let go. */
  #turn = 0;
  #timer = 0;
  #failures = 0;
  #bytes = { sent: 0, at: 0 };
  #heard = { bytes: 0, at: 0 };

  constructor(auction: string) {
    this.#auction = auction;
    this.#path = `/whip/${encodeURIComponent(auction)}`;
    window.addEventListener('pagehide', this.stop);
  }

  /** The source that is open. */
  get source(): Source | undefined {
    return this.#taken?.source;
  }

  /** Publishes the source, and opens it first unless it is being previewed. */
  async start(source: Source, title: string): Promise<void> {
    const isPreviewing = this.onAir.value === 'preview' && this.source === source;
    if (!isPreviewing && !(await this.open(source, title))) return;
    this.#failures = 0;
    this.#connect();
  }

  /** Opens a source for a local preview. Nothing is sent. Returns false if that failed or was superseded. */
  async open(source: Source, title: string): Promise<boolean> {
    this.stop();
    this.onAir.value = 'preparing';
    const turn = this.#turn;
    let taken: Taken;
    try {
      taken = { source, ...(await open(source, title)) };
    } catch (error) {
      if (turn === this.#turn) this.onAir.value = captureFailure(source, error);
      return false;
    }
    if (turn !== this.#turn) {
      letGo(taken);
      return false;
    }
    this.#use(taken);
    this.onAir.value = 'preview';
    return true;
  }

  #use(taken: Taken): void {
    this.#taken = taken;
    this.preview.value = taken.media;
    // 'Stop sharing' in the browser's own bar ends the track.
    for (const track of taken.media.getVideoTracks()) track.onended = this.stop;
    this.setMuted(this.isMuted.value);
  }

  /** A disabled track sends silence, so the session is unaffected. */
  setMuted(isMuted: boolean): void {
    this.isMuted.value = isMuted;
    for (const track of this.#taken?.media.getTracks() ?? []) if (track.kind === 'audio') track.enabled = !isMuted;
  }

  /** Changes the camera or microphone without renegotiation. Returns false if the device could not be opened. */
  async switchDevice(kind: TrackKind, choice: DeviceChoice): Promise<boolean> {
    const taken = this.#taken;
    const old = taken?.media.getTracks().find((track) => track.kind === kind);
    if (taken?.source !== 'camera' || !old || this.#isSwitching) return true;
    this.#isSwitching = true;
    const { deviceId } = old.getSettings();
    // Most phones can open only one camera at a time.
    old.stop();
    const chosen = await captureTrack(kind, choice);
    const track = chosen ?? (await captureTrack(kind, { deviceId }));
    this.#isSwitching = false;
    if (taken !== this.#taken) {
      track?.stop();
    } else if (track) {
      this.#use({ ...taken, media: new MediaStream(taken.media.getTracks().map((one) => (one === old ? track : one))) });
      const transceivers = [this.#session, this.#next].flatMap((session) => session?.pc.getTransceivers() ?? []);
      // A session that closes meanwhile is replaced by one with the new track.
      await Promise.allSettled(transceivers.filter(({ receiver }) => receiver.track.kind === kind).map(({ sender }) => sender.replaceTrack(track)));
    } else {
      this.stop();
      this.onAir.value = 'denied';
    }
    return chosen !== undefined;
  }

  stop = (): void => {
    this.#turn += 1;
    this.#drop();
    if (this.#taken) letGo(this.#taken);
    this.#taken = undefined;
    this.preview.value = undefined;
    this.stats.value = undefined;
    if (this.onAir.value !== 'refused') this.onAir.value = 'off';
  };

  end(): void {
    window.removeEventListener('pagehide', this.stop);
    this.stop();
  }

  /** The node is about to end: another takes the same source, and has it before this one lets go. */
  async move(attempts = MOVE_ATTEMPTS): Promise<void> {
    const old = this.#session;
    const media = this.#taken?.media;
    if (!old || !media || this.#next || this.onAir.value !== 'live') return;
    const next = this.#make(media);
    this.#next = next;
    const isLive = await next.open().then(() => connected(next)).catch(() => false);
    this.#next = undefined;
    if (!isLive || this.#session !== old) {
      next.end();
      if (this.#session !== old || attempts <= 1) return;
      elsewhere();
      return this.move(attempts - 1);
    }
    this.#session = next;
    this.#state(next);
    window.setTimeout(() => old.end(), LEFT_MS);
  }

  #drop(): void {
    window.clearTimeout(this.#timer);
    this.#polling?.stop();
    this.#polling = undefined;
    this.hasPausedLayers.value = false;
    this.isUnfitForHls.value = false;
    this.#next?.end();
    this.#session?.end();
    this.#session = undefined;
  }

  #connect(): void {
    const media = this.#taken?.media;
    if (!media) return;
    this.#drop();
    const session = this.#make(media);
    this.#session = session;
    this.onAir.value = this.#failures === 0 ? 'connecting' : 'retrying';
    session.open().then(
      () => this.#look(session),
      (error: unknown) => {
        if (session.isOver) return;
        const problem = finalRefusal(error);
        if (problem) {
          this.code.value = problem.code;
          this.onAir.value = 'refused';
          this.stop();
          return;
        }
        elsewhere();
        this.#again();
      },
    );
  }

  #make(media: MediaStream): MediaSession {
    const session = new MediaSession(this.#path, 'seller');
    for (const track of media.getTracks()) {
      const sizes = track.kind === 'video' ? encodings(track.getSettings().width ?? 960) : [];
      const sender = session.pc.addTransceiver(track, { direction: 'sendonly', streams: [media], ...(sizes.length > 0 && { sendEncodings: sizes }) });
      if (track.kind === 'video') prefer(sender);
    }
    session.onblocked = () => {
      if (session === this.#session) this.#again();
    };
    session.pc.onconnectionstatechange = () => this.#state(session);
    return session;
  }

  #state(session: MediaSession): void {
    if (session.isOver || session !== this.#session) return;
    window.clearTimeout(this.#timer);
    if (session.pc.connectionState === 'connected') {
      this.#failures = 0;
      this.#heard = { bytes: 0, at: performance.now() };
      this.onAir.value = 'live';
      this.#pollEncoder(session);
      this.#look(session);
    } else if (session.pc.connectionState === 'failed') {
      this.#again();
    } else if (session.pc.connectionState === 'disconnected') {
      this.onAir.value = 'retrying';
      this.#timer = window.setTimeout(() => !session.isOver && this.#again(), PATIENCE_MS);
    }
  }

  /** A failed poll resumes every layer, because a viewer may be waiting for one. */
  #pollEncoder(session: MediaSession): void {
    if (this.#polling?.session === session) return;
    this.#polling?.stop();
    const pauser = new LayerPauser(session.pc);
    const stop = pollEncoder(this.#auction, async (status) => {
      if (status) this.isUnfitForHls.value = status.codec_unfit_for_hls ?? false;
      const isPaused = await pauser.apply(status?.unwatched_layers ?? 0);
      if (session === this.#session) this.hasPausedLayers.value = isPaused;
      return isPaused;
    });
    this.#polling = { session, stop };
  }

  #again(): void {
    this.#drop();
    if (!this.#taken) return;
    this.onAir.value = 'retrying';
    const pause = RETRY_MS[Math.min(this.#failures, RETRY_MS.length - 1)] ?? 2_500;
    this.#failures += 1;
    this.#timer = window.setTimeout(() => this.#connect(), pause);
  }

  #look(session: MediaSession): void {
    window.clearTimeout(this.#timer);
    this.#timer = window.setTimeout(async () => {
      if (session.isOver || session.pc.connectionState !== 'connected') return;
      const report = await session.pc.getStats();
      // A session that was replaced meanwhile stays open for a while. Its silence must not end its successor.
      if (session !== this.#session) return;
      const now = performance.now();
      const bytes = bytesIn(report);
      if (bytes !== this.#heard.bytes) this.#heard = { bytes, at: now };
      else if (now - this.#heard.at > DEAD_MS) {
        elsewhere();
        return this.#again();
      }
      const { bytes: sent, ...picture } = together(report.values() as Iterable<RTCOutboundRtpStreamStats>);
      const kbps = this.#bytes.at > 0 ? Math.max(0, ((sent - this.#bytes.sent) * 8) / (now - this.#bytes.at)) : 0;
      this.#bytes = { sent, at: now };
      this.stats.value = { kbps: Math.round(kbps), ...picture };
      this.#look(session);
    }, LOOK_MS);
  }
}

/** Waits for a session's connection to open; false: it doesn't. */
async function connected({ pc }: MediaSession): Promise<boolean> {
  const until = performance.now() + OPEN_MS;
  while (pc.connectionState === 'new' || pc.connectionState === 'connecting') {
    if (performance.now() > until) return false;
    await new Promise((done) => setTimeout(done, SOON_MS));
  }
  return pc.connectionState === 'connected';
}

/**
 * H.264 first: every viewer decodes it, phones encode it by hardware, and what is recorded of it plays in every browser. VP8,
 * which keeps up on small machines as well, can only be downloaded afterwards.
 */
function prefer(transceiver: RTCRtpTransceiver): void {
  const codecs = RTCRtpReceiver.getCapabilities('video')?.codecs ?? [];
  const wanted = ['video/H264', 'video/VP8'];
  const rank = (c: { mimeType: string }) => (wanted.includes(c.mimeType) ? wanted.indexOf(c.mimeType) : wanted.length);
  transceiver.setCodecPreferences([...codecs].sort((a, b) => rank(a) - rank(b)));
}

/** Phones cannot, and neither can a page without HTTPS. */
export const canShareScreen = (): boolean => navigator.mediaDevices?.getDisplayMedia !== undefined;

/** Why a source could not be opened. */
function captureFailure(source: Source, error: unknown): OnAir {
  if (source === 'test') return 'denied';
  if (!window.isSecureContext) return 'insecure';
  if (source === 'camera' && isMissingDevice(error)) return 'noCamera';
  return source === 'screen' && !canShareScreen() ? 'noScreen' : 'denied';
}

function letGo({ media, stop }: Taken): void {
  stop();
  for (const track of media.getTracks()) track.stop();
}

async function open(source: Source, title: string): Promise<Omit<Taken, 'source'>> {
  const stop = () => undefined;
  switch (source) {
    case 'camera':
      return { media: await openCamera(), stop };
    case 'screen':
      return { media: await navigator.mediaDevices.getDisplayMedia({ video: { frameRate: { ideal: 30 } }, audio: true }), stop };
    case 'test':
      return testPicture(title);
  }
}
