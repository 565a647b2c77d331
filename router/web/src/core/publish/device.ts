/** Decides when to reopen a camera or microphone. After a call or a change of apps, iOS often leaves a track dead. */

/** A phone usually unmutes a track by itself, just after the page returns. */
const GRACE_MS = 1_000;
const RETRY_MS = 4_000;

export interface DeviceSample {
  /** `stalled`: the track looks healthy, but delivers no frames. */
  condition: 'working' | 'ended' | 'muted' | 'stalled';
  isPageHidden: boolean;
  isPhone: boolean;
}

export class DeviceRecovery {
  #reopenAtMs: number | undefined;

  shouldReopen({ condition, isPageHidden, isPhone }: DeviceSample, nowMs: number): boolean {
    // On a computer it is the seller who mutes a device, with a switch or in the browser. Reopening could undo that.
    const isDeliberate = condition === 'muted' && !isPhone;
    if (condition === 'working' || isDeliberate || (isPageHidden && isPhone)) {
      this.#reopenAtMs = undefined;
      return false;
    }
    this.#reopenAtMs ??= nowMs + GRACE_MS;
    return nowMs >= this.#reopenAtMs;
  }

  /** An attempt has finished. If it opened the device, the new track needs time to deliver. */
  onAttempt(nowMs: number): void {
    this.#reopenAtMs = nowMs + RETRY_MS;
  }
}
