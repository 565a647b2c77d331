/** The I/O shell around `core/frameage.ts`: it dates the frame on screen, for the badge and the bid confirmation. */
import { computed, signal } from '@preact/signals';
import { capturedAt, type Table } from '../core/delay';
import { type FrameAge, type FrameReading, isBehind, LIVE_MS, MappingSchedule, sampleAge } from '../core/frameage';
import type { ServerMessage } from '../core/types';
import type { Subscriber } from '../net/socket';
import type { Watcher } from '../net/whep';
import type { Channel } from './channel';

const SAMPLE_MS = 250;
/** For this many samples, an undated frame holds bids and repeats the request for its mapping. */
const HOLD_SAMPLES = 8;

/** Undefined while no frame is on screen. */
export const frameAge = signal<FrameAge | undefined>(undefined);
export const isDelayed = computed(() => frameAge.value?.isDelayed === true);
/** Video that nothing has dated is neither live nor delayed. */
export const isLive = computed(() => frameAge.value?.isDelayed === false && !frameAge.value.isAssumed);
export const delayS = computed(() => frameAge.value?.seconds);

type BidVerdict = 'place' | 'hold' | 'confirm';
const active = signal<FrameAgeMonitor | undefined>(undefined);

/** What to do with a bid on a lot that appeared at `shownAt`. After `hold`, the caller tries again. */
export const judgeBid = (shownAt: number): BidVerdict => active.peek()?.judgeBid(shownAt) ?? 'place';

/** What the page shows. */
export interface Screen {
  stream: string | undefined;
  /** Absent while the cover replaces the video. */
  element: { readonly paused: boolean; readonly videoWidth?: number } | null;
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
  /** The WebRTC frame on screen while it awaits its mapping, which may arrive after the video has stopped. */
  #undated: { session: string | undefined; frame: Watcher['frame'] } | undefined;
  #undatedSamples = 0;
  #subscriber: Subscriber = { opened() {}, closed() {}, message: (message) => this.#receive(message) };
  #timer = window.setInterval(() => this.#sample(), SAMPLE_MS);

  constructor(room: Channel, watcher: Watcher, screen: () => Screen) {
    this.#room = room;
    this.#watcher = watcher;
    this.#screen = screen;
    room.connection.subscribe(this.#subscriber);
    active.value = this;
  }

  end(): void {
    window.clearInterval(this.#timer);
    this.#room.connection.release(this.#subscriber);
    frameAge.value = undefined;
    if (active.peek() === this) active.value = undefined;
  }

  judgeBid(shownAt: number): BidVerdict {
    if (this.#isUndated()) return this.#undatedSamples < HOLD_SAMPLES ? 'hold' : 'confirm';
    const age = frameAge.peek();
    // The next samples tell a delay from a busy device.
    if (age?.lateSamples && !age.isDelayed && age.capturedAt < shownAt) return 'hold';
    return isBehind(age, shownAt) ? 'confirm' : 'place';
  }

  /** Reads the screen, which shows a first frame or another player before the next sample. */
  #isUndated(): boolean {
    const { element, hls } = this.#screen();
    const age = frameAge.peek();
    if (!element) return false;
    if (!age) return Boolean(element.videoWidth);
    return !hls && (this.#undated !== undefined || age.cause === 'hls');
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
    const isPaused = element?.paused === true && before !== undefined;
    const frame = (hls ? (isPaused ? before : hls.frame) : this.#webrtcFrame(before, isPaused)) ?? before;
    frameAge.value = element && frame ? sampleAge(before, frame, now) : undefined;
    if (element && hasWebrtcFrame) this.#lastWebrtcAge = frameAge.peek();
    this.#undatedSamples = this.#isUndated() ? this.#undatedSamples + 1 : 0;
    if (stream !== undefined) this.#requestMapping(stream, now);
  }

  #webrtcFrame(before: FrameAge | undefined, isPaused: boolean): FrameReading | undefined {
    const newest = isPaused ? undefined : this.#watcher.frame;
    if (newest) this.#undated = { session: this.#watcher.session, frame: newest };
    const frame = this.#undated?.frame;
    if (!frame) return undefined;
    const mapping = this.#mapping;
    if (!mapping || mapping.session !== this.#undated?.session) {
      // Another session does not cure the source's lag.
      return before?.isDelayed ? undefined : { capturedAt: frame.decodedAt, isAssumed: true };
    }
    this.#undated = undefined;
    const upstreamMs = mapping.table.legsMs.at(-1) ?? 0;
    return {
      capturedAt: frame.rtp === undefined ? frame.decodedAt - upstreamMs : capturedAt(mapping.table, frame.rtp),
      cause: upstreamMs >= LIVE_MS ? 'source' : undefined,
    };
  }

  #requestMapping(stream: string, now: number): void {
    const { connection, feed } = this.#room;
    const media = this.#watcher.session;
    if (media === undefined || !connection.isGreeted) return;
    const picture = this.#watcher.picture.peek();
    // Rewritten timestamps can make a frame seem old, or from the future, until the mapping is renewed.
    const isDoubtful = isDelayed.peek() || Math.abs(now - (frameAge.peek()?.capturedAt ?? now)) >= LIVE_MS;
    const inputs = {
      situation: [media, stream, picture, isDoubtful].join(),
      isVideoPaused: picture === 'limited',
      viewers: feed.peek().viewers,
    };
    const isUrgent = this.#mapping?.session !== media && this.#isUndated() && this.#undatedSamples < HOLD_SAMPLES;
    if (this.#schedule.poll(inputs, now, Math.random()) || isUrgent) connection.send({ t: 'capture', media });
  }
}
