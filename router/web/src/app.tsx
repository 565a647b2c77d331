/**
 * The frame of every page: header, the page of the address (a chunk of its own, fetched when first needed), footer.
 *
 * Addresses change by `history`, so moving from the list to a room keeps the page; after each move the focus goes to
 * the page's heading, as a new document would do.
 */
import { signal } from '@preact/signals';
import { Component, type ComponentChildren, type ComponentType } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import { CARD_RETURN, href, parseRoute, type Route } from './core/routes';
import { lang, t, withStrings } from './i18n';
import { arrived, reloadWhenBack } from './net/reload';
import { dataToken, users } from './net/session';
import { site } from './state/branding';
import { isImmersive, useImmersive, walletRequest } from './state/chrome';
import { summary } from './state/mine';
import { go, navigate, path } from './state/navigation';
import { needsName } from './state/newaccount';
import { reloadWhenOutdated } from './state/update';
import { lazy } from './ui/kit/lazy';
import { Toasts } from './ui/kit/toast';
import { SignInDialog } from './ui/signin';
import type * as Frame from './ui/shell/frame';
import { UpdateNotice } from './ui/shell/update';
import { Announcer } from './ui/announce';

export { go, path };

/** A tap so soon after another, ms, and so near, px, is the second of a double tap. */
const DOUBLE_MS = 400;
const DOUBLE_PX = 24;
let tapped = { at: -DOUBLE_MS, x: 0, y: 0 };

/**
 * The second tap of a double tap presses no button: the first may have put another one under the finger, or another amount. Buttons
 * that are there to be tapped again and again say so (`data-again`). Keys press without a place, and are left alone.
 */
function onTap(event: MouseEvent): void {
  if (event.detail === 0) return;
  const { timeStamp: at, clientX: x, clientY: y } = event;
  // Since the last one that counted: whoever goes on tapping is heard.
  const isNear = at - tapped.at < DOUBLE_MS && Math.hypot(x - tapped.x, y - tapped.y) < DOUBLE_PX;
  // Mice are counted by the system; not every browser counts fingers.
  const isSecond = isNear && (event.detail > 1 || (event as PointerEvent).pointerType === 'touch');
  const button = (event.target as Element | null)?.closest('button');
  if (isSecond && button && !button.hasAttribute('data-again')) {
    event.preventDefault();
    event.stopImmediatePropagation();
    return;
  }
  tapped = { at, x, y };
}
document.addEventListener('click', onTap, true);

/** Plain clicks on our own addresses stay in the page; everything else is the browser's. */
function onClick(event: MouseEvent): void {
  if (event.defaultPrevented || event.button !== 0 || event.metaKey || event.ctrlKey || event.shiftKey || event.altKey) return;
  const link = (event.target as Element | null)?.closest('a');
  if (!link || link.target || link.hasAttribute('download') || link.origin !== location.origin) return;
  const route = parseRoute(link.pathname);
  if (route.page === 'missing' || link.hash) return;
  event.preventDefault();
  navigate(href(route) + link.search);
}

type Page = ComponentType<{ id?: string }>;
const legalPage = () => withStrings(import('./pages/legal'), 'onboarding');
const pages: Record<Route['page'], () => Promise<{ default: Page }>> = {
  list: () => withStrings(import('./pages/home'), 'discovery'),
  room: () => import('./pages/room') as Promise<{ default: Page }>,
  show: () => import('./pages/show') as Promise<{ default: Page }>,

  search: () => withStrings(import('./pages/search'), 'discovery'),
  purchases: () => withStrings(import('./pages/purchases'), 'inbox', 'orders', 'aftersale'),
  sales: () => withStrings(import('./pages/sales'), 'inbox', 'orders', 'aftersale', 'parcels', 'books'),
  checkout: () => withStrings(import('./pages/checkout'), 'orders'),
  order: () => withStrings(import('./pages/order'), 'orders', 'aftersale', 'settlement'),
  receipt: () => withStrings(import('./pages/receipt'), 'orders'),
  seller: () => withStrings(import('./pages/profile'), 'aftersale', 'discovery'),

  studio: () => withStrings(import('./pages/studio'), 'studio'),
  studioShow: () => withStrings(import('./pages/studioshow'), 'selling', 'studio', 'prepare'),
  prepare: () => withStrings(import('./pages/prepare'), 'studio', 'prepare', 'moderation'),

  cluster: () => withStrings(import('./pages/cluster'), 'cluster', 'audit'),

  me: () => withStrings(import('./pages/me'), 'orders', 'discovery', 'inbox'),
  activity: () => withStrings(import('./pages/activity'), 'inbox'),
  unsubscribe: () => withStrings(import('./pages/unsubscribe'), 'inbox'),
  staff: () => withStrings(import('./pages/staff'), 'orders', 'aftersale', 'staff', 'dashboard'),
  terms: legalPage,
  privacy: legalPage,
  developers: () => import('./pages/developers'),
  problem: () => import('./pages/problem'),
  missing: () => import('./pages/missing'),
};
const frame = signal<typeof Frame | undefined>(undefined);
const loadFrame = async (): Promise<void> => void (frame.value = await import('./ui/shell/frame'));

/** Rooms and the live studio do without the strings that only other pages show. Those pages wait for the header, which would push them down. */
async function loadPage(page: Route['page']): Promise<{ default: Page }> {
  if (page === 'room' || page === 'show' || page === 'studioShow') return pages[page]();
  const [module] = await Promise.all([withStrings(pages[page](), 'pages'), loadFrame()]);
  return module;
}
const loaded: Partial<Record<Route['page'], Page>> = {};

/** Starts downloading the current page's chunk. `Outlet` handles a failure. */
export const preloadPage = (): void => void loadPage(parseRoute(path.value).page).catch(() => undefined);

function Outlet({ route }: { route: Route }) {
  const [, redraw] = useState(0);
  const [failed, setFailed] = useState(false);
  const known = loaded[route.page];
  useEffect(() => {
    if (known) return;
    let here = true;
    setFailed(false);
    loadPage(route.page).then(
      (module) => {
        arrived();
        loaded[route.page] = module.default;
        redraw((n) => n + 1);
      },
      () => reloadWhenBack(() => here, () => setFailed(true)),
    );
    return () => {
      here = false;
    };
  }, [route.page, known]);
  useEffect(() => {
    if (known && !document.activeElement?.closest('[role=search]')) document.querySelector<HTMLElement>('main h1')?.focus({ preventScroll: true });
  }, [href(route), known]);
  if (failed) return <Sorry />;
  if (!known) return <Loading route={route} />;
  const PageView = known;
  const id = 'id' in route ? route.id : undefined;
  return <PageView key={href(route)} {...(id !== undefined && { id })} />;
}

/** Rooms fill the viewport, so the header does not flash while their chunk loads. */
function Loading({ route }: { route: Route }) {
  const isRoom = route.page === 'room' || route.page === 'show';
  useImmersive(isRoom || route.page === 'studioShow');
  return <p class="loading" role="status" aria-label={t(isRoom ? 'room.loading' : 'ui.loading')}><span class="spinner" />{isRoom && t('room.loading')}</p>;
}

function Sorry() {
  return (
    <section class="sorry">
      <h1 tabIndex={-1}>{t('error.title')}</h1>
      <p>{t('error.text')}</p>
      <button type="button" class="button" onClick={() => location.reload()}>{t('error.reload')}</button>
    </section>
  );
}

class Guard extends Component<{ children: ComponentChildren }, { broken: boolean }> {
  override state = { broken: false };
  static override getDerivedStateFromError() {
    return { broken: true };
  }
  override componentDidCatch(error: unknown) {
    console.error(error);
  }
  override render() {
    return this.state.broken ? <Sorry /> : this.props.children;
  }
}

/** Word of one's own auctions: nothing that a page waits for. */
function Later() {
  const [Notices, setNotices] = useState<ComponentType | undefined>(undefined);
  useEffect(() => {
    import('./ui/notices').then((module) => setNotices(() => module.Notices), () => (summary.value = null));
  }, []);
  return Notices ? <Notices /> : null;
}

const CardReturn = lazy(async () => (await withStrings(import('./ui/payments/cardreturn'), 'pages')).CardReturn);
const BannedDialog = lazy(async () => (await withStrings(import('./ui/account/banned'), 'onboarding', 'pages')).BannedDialog);
const WalletSheet = lazy(async () => (await withStrings(import('./ui/payments/walletsheet'), 'orders', 'pages')).WalletSheet);
const ConsentGate = lazy(async () => (await import('./ui/site/consentgate')).ConsentGate);
/** Without consent, a user can still read the documents, unsubscribe, export or delete their account, and run the site. */
const WITHOUT_CONSENT: Route['page'][] = ['terms', 'privacy', 'me', 'unsubscribe', 'staff', 'cluster'];
const NamePrompt = lazy(async () => (await withStrings(import('./ui/account/nameprompt'), 'onboarding')).NamePrompt);
/** The pages that ask a new account for its name. A room asks in its chat. */
const WITH_NAME_PROMPT: Route['page'][] = ['list', 'search', 'seller', 'purchases', 'studio'];
const closeWallet = (): void => void (walletRequest.value = undefined);
const isCardReturn = new URLSearchParams(location.search).has(CARD_RETURN);

export function App() {
  const route = parseRoute(path.value);
  const asksConsent = site.value.documents.length > 0 && !WITHOUT_CONSENT.includes(route.page);
  useEffect(() => {
    document.documentElement.lang = lang.value;
  }, [lang.value]);
  useEffect(reloadWhenOutdated, []);
  // A room needs the frame when it turns out to be missing. That page also works without it.
  useEffect(() => void (isImmersive.peek() || loadFrame().catch(() => undefined)), [isImmersive.value]);
  const shown = isImmersive.value ? undefined : frame.value;
  useEffect(() => {
    document.addEventListener('click', onClick);
    return () => document.removeEventListener('click', onClick);
  }, []);
  return (
    <>
      {shown && <shown.Header route={route} />}
      {needsName.value && !isImmersive.value && WITH_NAME_PROMPT.includes(route.page) && <NamePrompt />}
      <main id="main" class={`${isImmersive.value ? 'page-full' : 'page'} page-${route.page}`}>
        <Guard key={href(route)}><Outlet route={route} /></Guard>
      </main>
      {shown && <shown.Footer isInRoom={route.page === 'room' || route.page === 'show'} />}
      <SignInDialog />
      {asksConsent && (users.bidder.value ?? users.seller.value) && <ConsentGate />}
      {walletRequest.value && <WalletSheet needs={walletRequest.value} onDone={closeWallet} onClose={closeWallet} />}
      {dataToken.value && <BannedDialog />}
      <UpdateNotice />
      <Toasts />
      <Announcer />
      <Later />
      {isCardReturn && <CardReturn />}
    </>
  );
}
