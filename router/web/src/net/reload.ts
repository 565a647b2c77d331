/**
 * What a page does whose files did not come. A phone that changes its network ends every request, and after a roll the
 * files may have other names. Browsers don't all ask twice for a module, so the whole page is loaded anew, once the
 * service answers.
 */
import { grown } from '../core/backoff';
import { tabStore } from '../storage';
import { sendPatiently } from './busy';

/** How often in a row, kept over the reloads: files that never come must not have a page reload for ever. */
const KEY = 'rushroom.reloads';
const MOST = 3;

/** `wanted`: whether the page is still looked at; `sorry` is called if it takes longer than a question, or won't come by itself. */
export async function reloadWhenBack(wanted: () => boolean, sorry: () => void): Promise<void> {
  for (let tries = 0; !(await answers()); tries += 1) {
    sorry();
    await new Promise((later) => setTimeout(later, grown(tries, Math.random())));
    if (!wanted()) return;
  }
  if (!wanted()) return;
  if (count()) location.reload();
  else sorry();
}

/** Whether anything comes from where this page came from. A reload that is refused would replace the page with the refusal. */
function answers(): Promise<boolean> {
  return sendPatiently(location.href, (url) => fetch(url, { cache: 'no-store' })).then(
    (response) => response.status !== 503,
    () => false,
  );
}

/** The files came. */
export function arrived(): void {
  tabStore.set(KEY, undefined);
}

function count(): boolean {
  const reloads = Number(tabStore.get(KEY)) + 1;
  // Without storage nobody would count them.
  return tabStore.set(KEY, String(reloads)) && reloads <= MOST;
}
