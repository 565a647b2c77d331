/** Client-side navigation: the current URL as signals, scroll restoration, and a guard against leaving a page. */
import { batch, signal } from '@preact/signals';
import { href, type Route } from '../core/routes';

/** How long a page may take to grow back to its saved scroll position. */
const RESTORE_TIMEOUT_MS = 3_000;

export const path = signal(location.pathname);
export const query = signal(location.search);

type Guard = (proceed: () => void) => void;
/** Each guard, with a test of whether it objects to a move that leaves the page, or only changes its query. */
const guards = new Map<Guard, (leavesPage: boolean) => boolean>();
let isLeaving = false;
let restoreFrame = 0;

/**
 * Intercepts in-app navigation, including Back, until the returned function is called. `ask` calls `proceed` to allow it.
 * Of the guards that apply, only the newest asks.
 */
export function guardNavigation(ask: Guard, applies = (leavesPage: boolean) => leavesPage): () => void {
  guards.set(ask, applies);
  return () => void guards.delete(ask);
}

const activeGuard = (leavesPage: boolean): Guard | undefined =>
  [...guards].findLast(([, applies]) => applies(leavesPage))?.[0];

/** For a change of the query that closes a form. */
export function askBeforeLeaving(proceed: () => void): void {
  const guard = activeGuard(false);
  if (guard) guard(proceed);
  else proceed();
}

function publishLocation(): void {
  cancelAnimationFrame(restoreFrame);
  batch(() => {
    path.value = location.pathname;
    query.value = location.search;
  });
}

function restoreScroll(top: number, deadline: number): void {
  restoreFrame = requestAnimationFrame(() => {
    if (document.documentElement.scrollHeight - innerHeight >= top) scrollTo(0, top);
    else if (performance.now() < deadline) restoreScroll(top, deadline);
  });
}

/** Opens a path of this site, with its query string. */
export function navigate(url: string, { replace = false } = {}): void {
  const proceed = () => {
    if (replace || url === location.pathname + location.search) {
      history.replaceState(null, '', url);
    } else {
      history.replaceState({ top: Math.floor(scrollY) }, '');
      history.pushState(null, '', url);
    }
    publishLocation();
    scrollTo(0, 0);
  };
  const guard = url === path.value + query.value ? undefined : activeGuard(true);
  if (guard) guard(proceed);
  else proceed();
}

/** Changes the page's query string in place. With `pushed`, it adds a history entry that has this state. */
export function setQuery(search: string, pushed?: object): void {
  const url = location.pathname + (search && `?${search}`);
  if (pushed) history.pushState(pushed, '', url);
  else history.replaceState(history.state, '', url);
  publishLocation();
}

export const go = (route: Route): void => navigate(href(route));

addEventListener('popstate', (event) => {
  const leavesPage = location.pathname !== path.value;
  const guard = (leavesPage || location.search !== query.value) && activeGuard(leavesPage);
  if (guard && !isLeaving) {
    // The browser has already moved, so return to the guarded page before asking.
    history.pushState(leavesPage ? null : { isSheet: true }, '', path.value + query.value);
    guard(() => {
      isLeaving = true;
      history.back();
    });
    return;
  }
  isLeaving = false;
  publishLocation();
  const top = (event.state as { top?: number } | null)?.top;
  if (top) restoreScroll(top, performance.now() + RESTORE_TIMEOUT_MS);
});
