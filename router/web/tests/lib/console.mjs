// A page object for the operator console at /cluster.
import { at } from './browser.mjs';

const MOVES_TIMEOUT_MS = 120_000;

/** Opens the console at `base`. Outside the demo it needs `token`, from `rushroom admin token create`. */
export async function openConsole(page, base, token) {
  await page.goto(`${base}/cluster`);
  if (token) {
    await page.fill('#console-token', token);
    await page.click(at('use-token'));
  }
  await page.waitForSelector('[data-node]');
}

export const openTab = (page, tab) => page.click(`[data-tab=${tab}]`);

export const waitForNode = (page, id, { alive = true, timeout = 60_000 } = {}) =>
  page.waitForSelector(`[data-node="${id}"][data-alive=${alive}]`, { timeout });

/** The number of auction shards with a replica on a node, as the map shows it. */
export const replicasOn = async (page, id) => Number(await page.getAttribute(`[data-node="${id}"]`, 'data-replicas'));

/** Presses the demo's kill or restart, or opens a node's panel and presses its drain, resume or decommission. */
export async function nodeAction(page, id, action) {
  if (action === 'kill' || action === 'restart') {
    await page.click(`${at('demo')} [data-action=${action}][data-id="${id}"]`);
    return;
  }
  await page.click(`[data-node="${id}"] button`);
  await page.click(`${at('node-panel')} [data-action=${action}]`);
}

/** Waits for a step of the open operation: plan, refused, running or done. */
export const waitForStep = (page, step, timeout = MOVES_TIMEOUT_MS) =>
  page.waitForSelector(`${at('operation')} [data-step=${step}]`, { timeout });

/** Confirms the open operation, waits until it is complete, and closes it. Returns the number of planned replica moves. */
export async function confirmAndWait(page, timeout = MOVES_TIMEOUT_MS) {
  const moves = Number(await (await waitForStep(page, 'plan')).getAttribute('data-moves'));
  await page.click(at('confirm'));
  await waitForStep(page, 'done', timeout);
  await page.click(at('close-operation'));
  return moves;
}

/** A node that joins gets its shards at once. Pause first to keep them where they are until `rebalance`. */
export async function pauseMoves(page) {
  await page.click('[data-action=pause]');
  await confirmAndWait(page);
}

/**
 * Plans a rebalance, confirms it (which also resumes paused moves) and waits until it is complete. Returns the number of
 * planned moves. `force` is a reason not to wait for auctions that are about to close.
 */
export async function rebalance(page, { force, timeout } = {}) {
  await page.click('[data-action=rebalance]');
  await waitForStep(page, 'plan');
  if (force) {
    await page.click(at('hurry'));
    await page.fill('#force-reason', force);
  }
  return confirmAndWait(page, timeout);
}
