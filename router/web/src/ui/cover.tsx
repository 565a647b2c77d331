/** An item's cover photo, over a tinted placeholder that shows while it loads or if there is none. */
import { useEffect, useState } from 'preact/hooks';
import { hue } from '../core/names';
import type { Good } from '../core/types';
import { listShownMedia } from '../net/api';
import { Photo } from './icons';

/** Wide enough for a card. */
const WIDE = 600;

export function coverOf(goods: readonly Good[]): string | undefined {
  const first = goods.find((good) => good.shown != null);
  const width = first?.shown?.sizes.find((size) => size >= WIDE) ?? first?.shown?.sizes.at(-1);
  return first && width !== undefined ? `${first.at}/w${width}.webp` : undefined;
}

/** `draft`: only its seller sees it, and a picture's address can't say who asks. `known`: its URL, or `null` for none. */
export function Cover({ id, draft = false, known }: { id: string; draft?: boolean; known?: string | null | undefined }) {
  const [own, setOwn] = useState<string | undefined>(undefined);
  useEffect(() => {
    if (!draft) return;
    const abort = new AbortController();
    listShownMedia(id, abort.signal).then((goods) => setOwn(coverOf(goods)), () => undefined);
    return () => abort.abort();
  }, [id, draft]);
  const src = draft ? own : known === undefined ? `/item-media/${id}/cover` : (known ?? undefined);
  return (
    <>
      <span class="cover cover-blank" style={{ '--hue': hue(id) }}><Photo /></span>
      {src !== undefined && <img class="cover photo" src={src} alt="" loading="lazy" onLoad={(e) => e.currentTarget.classList.add('there')} />}
    </>
  );
}
