/** A user's initial on a color derived from their id. It is decorative: show the name next to it. */
import type { VNode } from 'preact';
import { hue } from '../../core/names';

export function Avatar({ id, name, size = 36, live = false }: { id: string; name: string | undefined; size?: number; live?: boolean }): VNode {
  const initial = /[\p{L}\p{N}]/u.exec(name ?? '')?.[0].toUpperCase() ?? '';
  return <span class={live ? 'avatar avatar-live' : 'avatar'} style={{ '--size': `${size}px`, '--hue': hue(id) }} data-initial={initial} aria-hidden="true" />;
}
