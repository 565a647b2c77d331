/** Shares a link through the system's share sheet, or copies it where there is none. */
import type { VNode } from 'preact';
import { t } from '../../i18n';
import { Share } from '../icons';
import { toast } from './toast';

/** Returns whether the text reached the clipboard, which is unavailable over plain HTTP. */
export async function copyText(text: string): Promise<boolean> {
  try {
    await navigator.clipboard.writeText(text);
    return true;
  } catch {
    return false;
  }
}

export async function share(title: string, path: string = location.pathname): Promise<void> {
  const url = new URL(path, location.origin).href;
  if ('share' in navigator && matchMedia('(pointer: coarse)').matches) {
    try {
      await navigator.share({ title, url });
      return;
    } catch (caught) {
      if (caught instanceof DOMException && caught.name === 'AbortError') return;
    }
  }
  toast(t((await copyText(url)) ? 'share.copied' : 'share.failed'));
}

export function ShareButton({
  title,
  path,
  class: style = 'icon-button',
}: {
  title: string;
  path?: string;
  class?: string;
}): VNode {
  return (
    <button
      type="button"
      class={style}
      aria-label={t('share.action')}
      data-testid="share"
      onClick={() => void share(title, path)}
    >
      <Share />
    </button>
  );
}
