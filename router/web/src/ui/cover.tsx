/** An item's first picture; until it is there, or if there is none, shapes and a colour that its id decides, the same on every visit. */
import { useEffect, useState } from 'preact/hooks';
import { hue } from '../core/names';
import type { Good } from '../core/types';
import { listGoods } from '../net/api';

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
    listGoods(id, 'seller', abort.signal).then((goods) => setOwn(coverOf(goods)), () => undefined);
    return () => abort.abort();
  }, [id, draft]);
  const src = draft ? own : known === undefined ? `/goods/${id}/cover` : (known ?? undefined);
  return (
    <>
      <Shapes id={id} />
      {src !== undefined && <img class="cover photo" src={src} alt="" loading="lazy" onLoad={(e) => e.currentTarget.classList.add('there')} />}
    </>
  );
}

function Shapes({ id }: { id: string }) {
  const h = hue(id);
  const kind = hue(`${id}/shape`) % 3;
  const back = `hsl(${h} 34% 88%)`;
  const mid = `hsl(${(h + 22) % 360} 30% 74%)`;
  const deep = `hsl(${(h + 200) % 360} 32% 36%)`;
  return (
    <svg class="cover" viewBox="0 0 320 180" preserveAspectRatio="xMidYMid slice" aria-hidden="true">
      <rect width="320" height="180" fill={back} />
      <rect y="132" width="320" height="48" fill={mid} opacity="0.55" />
      <ellipse cx="160" cy="142" rx="58" ry="8" fill={deep} opacity="0.18" />
      {kind === 0 && <path d="M136 142c-34-36-22-70 10-84l-4-18h36l-4 18c32 14 44 48 10 84z" fill={deep} opacity="0.9" />}
      {kind === 1 && <path d="M112 142V84c0-8 6-14 14-14h68c8 0 14 6 14 14v58zM138 70c0-30 44-30 44 0" fill={deep} stroke={deep} stroke-width="6" fill-opacity="0.9" />}
      {kind === 2 && <g fill={deep} opacity="0.9"><circle cx="160" cy="92" r="46" /><circle cx="160" cy="92" r="34" fill={back} /><path d="M158 66h5v28l18 10-3 4-20-12z" /><rect x="146" y="36" width="28" height="12" rx="4" /></g>}
    </svg>
  );
}
