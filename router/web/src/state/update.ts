/** Reloads an outdated page at a safe moment. It is in the entry chunk, because a newer edge has none of the others. */
import { effect } from '@preact/signals';
import { countReload, planReload, type ReloadPlan } from '../core/release';
import { isOutdated, isReloadHeld, lacksAmounts, prefetchPage, RELEASE } from '../net/release';
import { tabStore } from '../storage';
import { hasUnsavedInput, trackEdits } from './unsaved';

const POLL_MS = 250;
/** The pause after a failed prefetch, so that an urgent reload does not hammer an edge that is down. */
const RETRY_MS = 2_000;
const RELOADS_KEY = 'rushroom.updates';

let plan: ReloadPlan | undefined;
let timer = 0;

function isDue(): boolean {
  const activity = { isBusy: isReloadHeld() || hasUnsavedInput(), lacksAmounts: lacksAmounts.peek() };
  plan = isOutdated.peek() ? planReload(plan, activity, performance.now(), Math.random()) : undefined;
  return plan !== undefined && plan.atMs <= performance.now();
}

function restartIdleTime(): void {
  if (!plan?.isUrgent) plan = undefined;
}

function pollIn(delayMs: number): void {
  timer = isOutdated.peek() ? window.setTimeout(poll, delayMs) : 0;
}

/** Polling ends for good at the reload, which a broadcasting seller can decline, or when the tab has none left. */
async function poll(): Promise<void> {
  if (!isDue()) return pollIn(POLL_MS);
  const record = countReload(tabStore.get(RELOADS_KEY), RELEASE);
  if (record === undefined) return;
  // A lot may start during the prefetch.
  if (!(await prefetchPage()) || !isDue()) {
    plan = undefined;
    return pollIn(RETRY_MS);
  }
  // Without storage, nothing would limit the reloads, and each would sign the user out.
  if (tabStore.set(RELOADS_KEY, record)) location.reload();
}

export function reloadWhenOutdated(): void {
  trackEdits();
  // Vite reports a chunk that failed to load. An upgrade is the usual cause.
  addEventListener('vite:preloadError', () => void prefetchPage());
  for (const type of ['pointerdown', 'keydown']) addEventListener(type, restartIdleTime, true);
  effect(() => {
    if (isOutdated.value && timer === 0) pollIn(0);
  });
}
