/**
 * Word of one's own auctions while no page is open: this browser's subscription at its push service, and what the account knows of it.
 *
 * `public/push.js` says the words then. What the account was told is remembered here, so that a page that loads says nothing twice.
 */
import { effect, signal } from '@preact/signals';
import { locale, t } from '../i18n';
import { site } from '../state/branding';
import { localStore } from '../storage';
import { hearAway, pushKey } from './api';
import { hasAccount, sessionKey, users } from './session';

/** Whether this browser speaks up; undefined: not known yet, or it never can. */
export const speaksUp = signal<boolean | undefined>(undefined);

const TOLD = 'rushroom.push';
const OFF = 'off';
const canPush = () => 'serviceWorker' in navigator && 'PushManager' in window && 'Notification' in window;

const told = () => localStore.get(TOLD);
const remember = (what: string | undefined) => localStore.set(TOLD, what);

const encode = (bytes: ArrayBuffer | null) => btoa(String.fromCharCode(...new Uint8Array(bytes ?? new ArrayBuffer(0))))
  .replace(/\+/g, '-').replace(/\//g, '_').replace(/=+$/, '');

/** The worker's address, with all that it may have to say. */
function worker(): string {
  const words = { site: site.peek().name, locale: locale.peek(), outbid: t('notice.outbid'), restored: t('notice.restored'), soon: t('notice.soon'), begun: t('notice.begun'), won: t('notice.won'), offered: t('notice.offered'), declined: t('notice.declined'), delivered: t('notice.delivered'), live: t('notice.live'), reminder: t('notice.reminder'), message: t('notice.message') };
  return `/push.js?${new URLSearchParams(words)}`;
}

async function listen(): Promise<void> {
  const [key, me] = [sessionKey(), users.bidder.peek()?.id];
  if (!key || !me) return;
  const ours = await pushKey();
  const { pushManager } = await navigator.serviceWorker.register(worker());
  await navigator.serviceWorker.ready;
  let held = await pushManager.getSubscription();
  // Our key was replaced: what was made with another hears nothing for long.
  if (held && encode(held.options.applicationServerKey) !== ours) {
    await held.unsubscribe();
    held = null;
  }
  held ??= await pushManager.subscribe({ userVisibleOnly: true, applicationServerKey: ours });
  const mark = `${me} ${held.endpoint}`;
  if (told() !== mark) {
    await hearAway(key, { endpoint: held.endpoint, p256dh: encode(held.getKey('p256dh')), auth: encode(held.getKey('auth')), server_key: ours });
    remember(mark);
  }
  speaksUp.value = true;
}

/** Has this browser speak up from now on, if its owner allows it. To be called by a click. */
export async function speakUp(): Promise<void> {
  if (!canPush() || (await Notification.requestPermission()) !== 'granted') {
    speaksUp.value = undefined;
    return;
  }
  if (told() === OFF) remember(undefined);
  // Where no push service is to be had the pages still say it.
  await listen().catch(() => (speaksUp.value = undefined));
}

/** Asks for permission to notify, unless the user has already answered. Browsers require a click for this. */
export function offerPush(): void {
  if (canPush() && Notification.permission === 'default') void speakUp();
}

/** No longer. */
export async function keepQuiet(): Promise<void> {
  const key = sessionKey();
  if (key) await hearAway(key, null);
  remember(OFF);
  speaksUp.value = false;
}

/** Keeps it so for whoever is signed in, in their language. */
export function keepListening(): () => void {
  return effect(() => {
    void locale.value;
    if (!hasAccount.value) {
      // Another session has to say it anew.
      if (told() !== OFF) remember(undefined);
      return;
    }
    if (!canPush()) return;
    speaksUp.value = false;
    if (Notification.permission === 'granted' && told() !== OFF) void listen().catch(() => (speaksUp.value = undefined));
  });
}

export { speaksUp as isPushEnabled, speakUp as enablePush };
