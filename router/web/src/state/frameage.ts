/** The I/O shell around `core/frameage.ts`: it dates the frame on screen, for the badge and the bid confirmation. */
import { computed, signal } from '@preact/signals';
import { capturedAt, type Table } from '../core/delay';
import { type FrameAge, type FrameReading, LIVE_MS, MappingSchedule, sampleAge } from '../core/frameage';
import type { ServerMessage } from '../core/types';
import type { Subscriber } from '../net/socket';
import type { Watcher } from '../net/whep';
import type { Channel } from './channel';

const SAMPLE_MS = 250;

/** Undefined while no frame is on screen. */
export const frameAge = signal<FrameAge | undefined>(undefined);
export const isDelayed = computed(() => frameAge.value?.isDelayed === true);
/** Video that nothing has dated is neither live nor delayed. */
export const isLive = computed(() => frameAge.value?.isDelayed === false && !frameAge.value.isAssumed);
export const delayS = computed(() => frameAge.value?.seconds);

/** What the page shows. */
export interface Screen {
  stream: string | undefined;
  /** Absent while the cover replaces the video. */
  element: Pick<HTMLVideoElement, 'paused'> | null;
  /** Present while HLS is shown. */
  hls: { readonly frame: FrameReading | undefined } | undefined;
}

export class FrameAgeMonitor {
  #room: Channel;
  #watcher: Watcher;
  #screen: () => Screen;
  #schedule = new MappingSchedule();
  /** On the page's clock, so that it outlives the socket. */
  #mapping: { session: string; table: Table } | undefined;
  /** The WebRTC element keeps its last frame under the cover, and shows it again when the stream returns. */
  #lastWebrtcAge: FrameAge | undefined;
  #subscriber: Subscriber = { opened() {}, closed() {}, message: (message) => this.#receive(message) };
  #timer = window.setInterval(() => this.#sample(), SAMPLE_MS);

  constructor(room: Channel, watcher: Watcher, screen: () => Screen) {
    this.#room = room;
    this.#watcher = watcher;
    this.#screen = screen;
    room.connection.subscribe(this.#subscriber);
  }

  end(): void {
    window.clearInterval(this.#timer);
    this.#room.connection.release(this.#subscriber);
    frameAge.value = undefined;
  }

  #receive(message: ServerMessage): void {
    if (message.t !== 'capture' || message.media !== this.#watcher.session || !message.line) return;
    const { line } = message;
    if ('paused' in line && line.paused) this.#watcher.noteVideoPaused();
    const clock = this.#room.connection.clock.best(performance.now());
    if (!clock) return;
    const table = { rtp: line.rtp, rate: line.rate, s: line.s - clock.offset, legsMs: line.legs_ms };
    this.#mapping = { session: message.media, table };
  }

  #sample(): void {
    const now = performance.now();
    const { stream, element, hls } = this.#screen();
    const hasWebrtcFrame = !hls && this.#watcher.stats.peek().frames > 0;
    const before = frameAge.peek() ?? (hasWebrtcFrame ? this.#lastWebrtcAge : undefined);
    // A player that is paused, or has no new frame, still shows the previous one.
    const frame = element?.paused && before ? before : ((hls ? hls.frame : this.#webrtcFrame(before)) ?? before);
    frameAge.value = element && frame ? sampleAge(before, frame, now) : undefined;
    if (element && hasWebrtcFrame) this.#lastWebrtcAge = frameAge.peek();
    if (stream !== undefined) this.#requestMapping(stream, now);
  }

  #webrtcFrame(before: FrameAge | undefined): FrameReading | undefined {
    const frame = this.#watcher.frame;
    if (!frame) return undefined;
    const mapping = this.#mapping;
    if (!mapping || mapping.session !== this.#watcher.session) {
      // Another session does not cure the source's lag.
      return before?.isDelayed ? undefined : { capturedAt: frame.decodedAt, isAssumed: true };
    }
    const upstreamMs = mapping.table.legsMs.at(-1) ?? 0;
    return {
      capturedAt: frame.rtp === undefined ? frame.decodedAt - upstreamMs : capturedAt(mapping.table, frame.rtp),
      cause: upstreamMs >= LIVE_MS ? 'source' : undefined,
    };
  }

  #requestMapping(stream: string, now: number): void {
    const { connection, feed } = this.#room;
    const media = this.#watcher.session;
    if (media === undefined || !connection.hears('capture')) return;
    const picture = this.#watcher.picture.peek();
    // Rewritten timestamps can make a frame seem old, or from the future, until the mapping is renewed.
    const isDoubtful = isDelayed.peek() || Math.abs(now - (frameAge.peek()?.capturedAt ?? now)) >= LIVE_MS;
    const inputs = {
      situation: [media, stream, picture, isDoubtful].join(),
      isVideoPaused: picture === 'limited',
      viewers: feed.peek().viewers,
    };
    if (this.#schedule.poll(inputs, now, Math.random())) connection.send({ t: 'capture', media });
  }
}
