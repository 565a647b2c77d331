/** Tells from a publisher's statistics whether video leaves, and if not, whether the source is the cause. */

/** A shared screen that does not change may send only one frame a second. */
const STALLED_MS = 3_000;

export interface FrameStatsRow {
  type: string;
  kind?: string;
  frames?: number;
  framesSent?: number;
}

/** `notSent`: the source delivers frames, but the encoder or the uplink drops them all. */
export type FrameFlow = 'starting' | 'flowing' | 'notCaptured' | 'notSent';

export class FrameMeter {
  #sent = 0;
  #captured = 0;
  #sentAtMs: number;
  #capturedAtMs: number;

  constructor(nowMs: number) {
    this.#sentAtMs = nowMs;
    this.#capturedAtMs = nowMs;
  }

  onSample(rows: readonly FrameStatsRow[], nowMs: number): FrameFlow {
    const video = rows.filter(({ kind }) => kind === 'video');
    const sent = video.reduce((sum, row) => sum + (row.framesSent ?? 0), 0);
    const captured = video.find(({ type }) => type === 'media-source')?.frames ?? sent;
    if (sent > this.#sent) this.#sentAtMs = nowMs;
    if (captured > this.#captured) this.#capturedAtMs = nowMs;
    this.#sent = sent;
    this.#captured = captured;
    if (nowMs - this.#sentAtMs < STALLED_MS) return sent > 0 ? 'flowing' : 'starting';
    return nowMs - this.#capturedAtMs < STALLED_MS ? 'notSent' : 'notCaptured';
  }
}
