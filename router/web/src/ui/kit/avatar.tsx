/** A user's photo, or their initial on a color derived from their id. It is decorative: show the name next to it. */
import { signal } from '@preact/signals';
import type { VNode } from 'preact';
import { hue, isMember } from '../../core/names';

/** A query string that bypasses the browser's cache once this page has changed an image. */
export const imageRevision = signal('');

interface SellerImageProps {
  id: string;
  kind: 'photo' | 'banner';
  onLoad?: () => void;
}

/** Covers its parent, and stays invisible if the user has no such image. */
export function SellerImage({ id, kind, onLoad }: SellerImageProps): VNode | null {
  const src = `/api/v1/sellers/${id}/images/${kind}${imageRevision.value}`;
  const show = (event: Event): void => {
    (event.currentTarget as Element).classList.add('there');
    onLoad?.();
  };
  return isMember(id) ? <img key={src} class="cover photo" src={src} alt="" onLoad={show} /> : null;
}

interface AvatarProps {
  id: string;
  name: string | undefined;
  size?: number;
  live?: boolean;
  /** Shows the user's photo, which costs a request. */
  photo?: boolean;
}

export function Avatar({ id, name, size = 36, live = false, photo = false }: AvatarProps): VNode {
  const initial = /[\p{L}\p{N}]/u.exec(name ?? '')?.[0].toUpperCase() ?? '';
  const style = { '--size': `${size}px`, '--hue': hue(id) };
  return (
    <span class={live ? 'avatar avatar-live' : 'avatar'} style={style} data-initial={initial} aria-hidden="true">
      {photo && <SellerImage id={id} kind="photo" />}
    </span>
  );
}
