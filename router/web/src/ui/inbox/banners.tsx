/** Shows a notice as a banner, once in each browser. While the page is hidden, it is also a system notification. */
import { signal } from '@preact/signals';
import type { VNode } from 'preact';
import { t } from '../../i18n';
import { summary } from '../../state/mine';
import { path } from '../../state/navigation';
import { localStore } from '../../storage';
import { Close } from '../icons';
import { notify } from '../platform';
import { appearanceOf } from './kinds';

const VISIBLE_MS = 12_000;
export const MAX_BANNERS = 3;
const SEEN_KEY = 'rushroom.told';
const MAX_SEEN = 200;

export interface Banner {
  /** A repeated key is dropped. */
  key: string;
  kind: string;
  topic: string;
  url: string;
  text: string;
  /** The service worker's tag, so that a system notification and a pushed one replace each other. */
  tag: string;
}

const banners = signal<Banner[]>([]);

/** Returns whether the key is new. */
function markSeen(key: string): boolean {
  const stored = localStore.getJson(SEEN_KEY);
  const seen: unknown[] = Array.isArray(stored) ? stored : [];
  if (seen.includes(key)) return false;
  localStore.set(SEEN_KEY, JSON.stringify([...seen, key].slice(-MAX_SEEN)));
  return true;
}

function dismiss(key: string): void {
  banners.value = banners.peek().filter((banner) => banner.key !== key);
}

/** Removes the banners of a kind that no longer apply. */
export function keepBanners(kind: string, keys: string[]): void {
  banners.value = banners.peek().filter((banner) => banner.kind !== kind || keys.includes(banner.key));
}

/** A user who is on the banner's page sees the news there, and is not told on leaving. */
export function showBanner(banner: Banner): void {
  if (summary.peek()?.muted?.includes(banner.topic)) return;
  if (!markSeen(banner.key) || path.peek() === banner.url) return;
  // The newest banner about a page replaces the earlier one.
  banners.value = [...banners.peek().filter(({ url }) => url !== banner.url), banner].slice(-MAX_BANNERS);
  window.setTimeout(() => dismiss(banner.key), VISIBLE_MS);
  if (!document.hidden) return;
  notify(banner.text, banner.tag, () => {
    window.focus();
    location.assign(banner.url);
  });
}

export function Banners(): VNode {
  const shown = banners.value.filter(({ url }) => url !== path.value);
  return (
    <div class="notices" role="status" aria-live="polite" data-testid="notices">
      {shown.map(({ key, kind, url, text }) => {
        const { Icon, tone = '' } = appearanceOf(kind);
        return (
          <p key={key} class={`notice notice-${kind}`}>
            <span class={`inbox-icon badge ${tone}`}>
              <Icon />
            </span>
            <a href={url} onClick={() => dismiss(key)}>
              {text}
            </a>
            <button type="button" class="icon-button" aria-label={t('ui.close')} onClick={() => dismiss(key)}>
              <Close />
            </button>
          </p>
        );
      })}
    </div>
  );
}
