/**
 * Going live: a camera, a screen or the test picture, sent by WHIP, and sent again elsewhere when the way is lost. A node that
 * is about to end says so (`move`): then it is sent elsewhere first.
 */
import { signal } from '@preact/signals';
import type { Sent } from '../core/layers';
import type { FrameFlow } from '../core/publish/frames';
import { captureTrack, type DeviceChoice, isMissingDevice, openCamera, type TrackKind } from './capture';
import { pauseLayers, pollEncoder } from './encoder';
import { finalRefusal, MediaSession } from './mediasession';
import { elsewhere } from './origins';
import { Broadcast, controlStream } from './publish/broadcast';
import { isInterrupted, watchDevices } from './publish/devices';
import { monitorSession, type PublishHealth } from './publish/monitor';
import { addSenders, sendTracks, supportsTemporalLayers } from './publish/senders';
import { testPicture } from './testpicture';
import { holdWakeLock } from './wakelock';

export type Source = 'camera' | 'screen' | 'test';
export type OnAir = 'off' | 'preparing' | 'preview' | 'connecting' | 'live' | 'noFrames' | 'retrying' | 'denied' | 'insecure' | 'noCamera' | 'noScreen' | 'refused';

const RETRY_MS = [200, 600, 1_200, 2_500];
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
  readonly isLagging = signal(false);
  /** A device that has stopped working: the camera, if both have. */
  readonly faultyDevice = signal<TrackKind | undefined>(undefined);
  #auction: string;
  #broadcast: Broadcast;
  /** A request to stop the stream, which must not overtake the next broadcast. */
  #stopping: Promise<unknown> | undefined;
  /** The session whose statistics and encoder status are being polled. */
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
  #frames: FrameFlow = 'starting';
  #hasTemporalLayers = false;
  /** A track that has ended may no longer name its device. */
  #deviceIds: Record<string, string | undefined> = {};
  #stopWatchingDevices: (() => void) | undefined;
  #releaseWakeLock: (() => void) | undefined;

  constructor(auction: string) {
    this.#auction = auction;
    this.#broadcast = new Broadcast(auction);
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
    const turn = this.#turn;
    await this.#stopping;
    if (turn !== this.#turn) return;
    this.#broadcast = new Broadcast(this.#auction);
    this.#failures = 0;
    this.#releaseWakeLock ??= holdWakeLock();
    this.#connect();
  }

  /** Opens a source for a local preview. Nothing is sent. Returns false if that failed or was superseded. */
  async open(source: Source, title: string): Promise<boolean> {
    this.stop();
    this.onAir.value = 'preparing';
    const turn = this.#turn;
    const temporalLayers = supportsTemporalLayers();
    let taken: Taken;
    try {
      taken = { source, ...(await open(source, title)) };
    } catch (error) {
      if (turn === this.#turn) this.onAir.value = captureFailure(source, error);
      return false;
    }
    this.#hasTemporalLayers = await temporalLayers;
    if (turn !== this.#turn) {
      letGo(taken);
      return false;
    }
    this.#use(taken);
    if (source === 'camera') this.#watchDevices();
    this.onAir.value = 'preview';
    return true;
  }

  #use(taken: Taken): void {
    this.#taken = taken;
    this.preview.value = taken.media;
    // 'Stop sharing' in the browser's own bar ends the track.
    if (taken.source !== 'camera') for (const track of taken.media.getVideoTracks()) track.onended = this.stop;
    for (const track of taken.media.getTracks()) if (track.readyState !== 'ended') this.#deviceIds[track.kind] = track.getSettings().deviceId;
    this.setMuted(this.isMuted.value);
  }

  #watchDevices(): void {
    this.#stopWatchingDevices = watchDevices({
      tracks: () => this.#taken?.media.getTracks() ?? [],
      isCameraStalled: () => this.#frames === 'notCaptured',
      onFaults: (kinds) => {
        if (this.#isSwitching) return;
        this.faultyDevice.value = kinds.includes('video') ? 'video' : kinds[0];
        void this.#sendTracks();
      },
      reopen: (kind) => this.reopen(kind),
    });
  }

  /** A browser may send black frames for an interrupted camera, which the node would take for video. */
  async #sendTracks(): Promise<void> {
    const tracks = this.#taken?.media.getTracks().filter((track) => track.kind === 'audio' || !isInterrupted(track)) ?? [];
    await Promise.all([this.#session, this.#next].map((session) => session && sendTracks(session.pc, tracks)));
  }

  /** Any microphone may replace one that is gone. Another camera could show what the seller does not want seen. */
  async reopen(kind: TrackKind): Promise<void> {
    await this.#replaceDevice(kind, { deviceId: this.#deviceIds[kind] }, kind === 'audio' ? {} : undefined);
  }

  /** A disabled track sends silence, so the session is unaffected. */
  setMuted(isMuted: boolean): void {
    this.isMuted.value = isMuted;
    for (const track of this.#taken?.media.getTracks() ?? []) if (track.kind === 'audio') track.enabled = !isMuted;
  }

  /** Changes the camera or microphone without renegotiation. Returns false if the device could not be opened. */
  switchDevice(kind: TrackKind, choice: DeviceChoice): Promise<boolean> {
    return this.#replaceDevice(kind, choice, { deviceId: this.#deviceIds[kind] });
  }

  /** If neither device opens, the old track stays ended, so `watchDevices` tries again. */
  async #replaceDevice(kind: TrackKind, choice: DeviceChoice, fallback: DeviceChoice | undefined): Promise<boolean> {
    const taken = this.#taken;
    const old = taken?.media.getTracks().find((track) => track.kind === kind);
    if (taken?.source !== 'camera' || !old || this.#isSwitching) return true;
    this.#isSwitching = true;
    // Most phones can open only one camera at a time.
    old.stop();
    const chosen = await captureTrack(kind, choice);
    const track = chosen ?? (fallback && (await captureTrack(kind, fallback)));
    this.#isSwitching = false;
    if (taken !== this.#taken) {
      track?.stop();
    } else if (track) {
      this.#use({ ...taken, media: new MediaStream(taken.media.getTracks().map((one) => (one === old ? track : one))) });
      await this.#sendTracks();
    }
    return chosen !== undefined;
  }

  stop = (): void => {
    this.#turn += 1;
    this.#drop();
    this.#stopWatchingDevices?.();
    this.#releaseWakeLock?.();
    this.#releaseWakeLock = undefined;
    this.faultyDevice.value = undefined;
    if (this.#taken) letGo(this.#taken);
    this.#taken = undefined;
    this.preview.value = undefined;
    this.stats.value = undefined;
    if (this.onAir.value !== 'refused') this.onAir.value = 'off';
  };

  /** Also stops the video of another tab, device or encoder. Rejects if no edge has confirmed that. */
  stopEverywhere(): Promise<void> {
    this.stop();
    const stopped = controlStream(this.#auction, 'stop');
    this.#stopping = stopped.catch(() => undefined);
    return stopped;
  }

  end(): void {
    window.removeEventListener('pagehide', this.stop);
    this.stop();
  }

  /** The node is about to end: another takes the same source, and has it before this one lets go. */
  async move(attempts = MOVE_ATTEMPTS): Promise<void> {
    const old = this.#session;
    const media = this.#taken?.media;
    if (!old || !media || this.#next || old.pc.connectionState !== 'connected') return;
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
    this.isLagging.value = false;
    this.#frames = 'starting';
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
    session.open().catch(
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
    const session = new MediaSession(this.#broadcast.nextOfferPath(), 'seller');
    addSenders(session.pc, media, this.#hasTemporalLayers);
    session.onblocked = () => {
      if (session === this.#session) this.#again();
    };
    session.pc.onconnectionstatechange = () => this.#state(session);
    return session;
  }

  #state(session: MediaSession): void {
    if (session.isOver || session !== this.#session) return;
    if (session.pc.connectionState === 'connected') {
      this.#failures = 0;
      this.#poll(session);
    } else if (session.pc.connectionState === 'failed') {
      this.#again();
    }
  }

  #poll(session: MediaSession): void {
    if (this.#polling?.session === session) return;
    this.#polling?.stop();
    const stopEncoder = this.#pollEncoder(session);
    const stopMonitor = monitorSession(session, {
      onHealth: (health) => this.#showHealth(health),
      onLost: () => {
        elsewhere();
        this.#again();
      },
    });
    const stop = () => {
      stopEncoder();
      stopMonitor();
    };
    this.#polling = { session, stop };
  }

  #showHealth({ isConnected, frames, sent }: PublishHealth): void {
    this.#frames = frames;
    this.stats.value = sent;
    if (!isConnected) this.onAir.value = 'retrying';
    else if (this.faultyDevice.value === 'video') this.onAir.value = 'noFrames';
    else if (frames !== 'starting') this.onAir.value = frames === 'flowing' ? 'live' : 'noFrames';
  }

  /** A failed poll resumes every layer, because a viewer may be waiting for one. */
  #pollEncoder(session: MediaSession): () => void {
    return pollEncoder(this.#auction, async (status) => {
      if (status) this.isLagging.value = status.warnings.includes('source_lagging');
      if (status) this.isUnfitForHls.value = status.codec_unfit_for_hls;
      const isPaused = await pauseLayers(session.pc, status?.unwatched_layers ?? 0);
      if (session === this.#session) this.hasPausedLayers.value = isPaused;
      return isPaused;
    });
  }

  #again(): void {
    this.#drop();
    if (!this.#taken) return;
    this.onAir.value = 'retrying';
    const pause = RETRY_MS[Math.min(this.#failures, RETRY_MS.length - 1)] ?? 2_500;
    this.#failures += 1;
    this.#timer = window.setTimeout(() => this.#connect(), pause);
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
