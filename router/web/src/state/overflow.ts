/** The I/O shell around `core/transport.ts`: it polls both players, and starts and stops them as the state machine decides. */
import { batch, signal } from '@preact/signals';
import type { FrameReading } from '../core/frameage';
import { delaySeconds } from '../core/livehls';
import { begin, type Inputs, isRunning, step, type Transport, type WebRtcStatus } from '../core/transport';
import { HlsPlayer } from '../net/livehls';
import { isReserveRefusal, type Picture, type Watcher } from '../net/whep';
import { isBidding } from './bidding';
import type { Channel } from './channel';

const TICK_MS = 100;
/** For a player that cannot tell its delay. */
const ASSUMED_DELAY_S = 6;

export type Scene = Pick<Inputs, 'stream' | 'isBetweenLots'>;

export class Overflow {
  /** Identifies the HLS attempt that should run. The view calls `play` for each. */
  readonly attempt = signal<number | undefined>(undefined);
  /** The state of the HLS video while it is the one shown. */
  readonly picture = signal<Picture | undefined>(undefined);
  readonly shape = signal<'portrait' | 'landscape' | undefined>(undefined);
  readonly delayS = signal<number | undefined>(undefined);
  readonly element: { current: HTMLVideoElement | null } = { current: null };
  #room: Channel;
  #watcher: Watcher;
  #webrtcElement: HTMLVideoElement;
  #scene: () => Scene;
  #state: Transport;
  #player: HlsPlayer | undefined;
  #probe: { isCapacityShort: boolean } | undefined;
  /** The last measurement stands in while the socket, and with it the edge's clock, is gone. */
  #ageMs = ASSUMED_DELAY_S * 1_000;
  #hasPresented = false;
  #frameCallback: number | undefined;
  #timer = window.setInterval(() => this.#tick(), TICK_MS);

  constructor(room: Channel, watcher: Watcher, webrtcElement: HTMLVideoElement, scene: () => Scene) {
    this.#room = room;
    this.#watcher = watcher;
    this.#webrtcElement = webrtcElement;
    this.#scene = scene;
    this.#state = begin(this.#inputs(), performance.now(), Math.random());
    this.#tick();
  }

  /** The HLS frame on screen. Undefined while the player has no new one. */
  get frame(): FrameReading | undefined {
    if (this.picture.peek() !== 'playing') return undefined;
    const ageMs = (this.#room.connection.unixTime() ?? NaN) - (this.#player?.capturedMs ?? NaN);
    const isAssumed = !(ageMs > 0);
    if (!isAssumed) this.#ageMs = ageMs;
    return { capturedAt: performance.now() - this.#ageMs, cause: 'hls', isAssumed };
  }

  /** Starts an HLS player, and returns the function that ends it. */
  play(video: HTMLVideoElement): () => void {
    const baseUrl = this.#state.bypassesCdn ? '' : this.#room.connection.hlsBaseUrl;
    const player = new HlsPlayer(video, baseUrl, this.#room.id);
    this.#player = player;
    return () => {
      this.#player = undefined;
      player.end();
    };
  }

  end(): void {
    window.clearInterval(this.#timer);
    if (this.#frameCallback !== undefined) this.#webrtcElement.cancelVideoFrameCallback(this.#frameCallback);
  }

  #inputs(): Inputs {
    return {
      ...this.#scene(),
      webrtc: this.#webrtcStatus(),
      hls: this.#player?.poll() ?? 'loading',
      isBidding: isBidding(),
      hasPriority: this.#watcher.hasPriority,
      isCapacityShort: this.#probe?.isCapacityShort ?? false,
      viewers: this.#room.feed.peek().viewers,
    };
  }

  #webrtcStatus(): WebRtcStatus {
    if (this.#watcher.isBusy.peek()) return 'busy';
    const picture = this.#watcher.picture.peek();
    if (picture === 'playing' && (this.picture.peek() === undefined || this.#isPresenting())) return 'playing';
    if (picture !== 'playing') this.#hasPresented = false;
    if (picture === 'audio' || picture === 'limited') return picture;
    return this.#watcher.isConnected ? 'connected' : 'connecting';
  }

  /** Whether the WebRTC element has presented a frame since its session began to decode. */
  #isPresenting(): boolean {
    const video = this.#webrtcElement;
    // A hidden page presents no frames, and Firefox before 132 does not report them.
    if (document.hidden || typeof video.requestVideoFrameCallback !== 'function')
      return video.readyState >= video.HAVE_CURRENT_DATA;
    if (this.#hasPresented) return true;
    if (video.paused) video.play().catch(() => undefined);
    this.#frameCallback ??= video.requestVideoFrameCallback(() => {
      this.#frameCallback = undefined;
      this.#hasPresented = true;
    });
    return false;
  }

  #tick(): void {
    const before = this.#state;
    const inputs = this.#inputs();
    const state = step(before, inputs, performance.now(), Math.random());
    this.#state = state;
    this.#watcher.canUseHls = state.canUseHls;
    if (!state.isProbing) this.#probe = undefined;
    else if (!this.#probe) void this.#probeCapacity();
    batch(() => {
      if (isRunning(state.webrtc) !== isRunning(before.webrtc)) this.#watcher.suspend(!isRunning(state.webrtc));
      this.#publish(state, inputs);
    });
  }

  async #probeCapacity(): Promise<void> {
    const probe = { isCapacityShort: false };
    this.#probe = probe;
    const offer = this.#watcher.createSession();
    try {
      await offer.open();
      // A spectator would be admitted too, so this viewer is no longer in anyone's way.
      this.#watcher.hasPriority = false;
    } catch (error) {
      probe.isCapacityShort = isReserveRefusal(error);
    } finally {
      offer.end();
    }
  }

  #pictureOf({ shown, hls, hlsFailure, stream, changedAt }: Transport, inputs: Inputs): Picture | undefined {
    if (hlsFailure === 'unsupported' && this.#watcher.lacksWebRtc) return 'unsupported';
    if (shown === 'webrtc') return undefined;
    const status = isRunning(hls) ? inputs.hls : undefined;
    if (stream !== undefined) return status === 'playing' || status === 'paused' ? 'playing' : 'stalled';
    // The stream's last seconds are still to come. They are followed by the end of the playlist, or by the slate.
    const isBeforeSlate = performance.now() < changedAt + (this.delayS.peek() ?? ASSUMED_DELAY_S) * 1_000;
    return status === 'playing' && (isBeforeSlate || this.#room.isOver.peek()) ? 'playing' : 'waiting';
  }

  #publish(state: Transport, inputs: Inputs): void {
    const { videoWidth = 0, videoHeight = 0 } = this.element.current ?? {};
    this.attempt.value = state.hls.startedAt;
    this.picture.value = this.#pictureOf(state, inputs);
    this.shape.value = videoWidth === 0 ? undefined : videoHeight > videoWidth ? 'portrait' : 'landscape';
    this.delayS.value = delaySeconds(this.delayS.peek(), this.#room.connection.unixTime(), this.#player?.capturedMs);
  }
}
