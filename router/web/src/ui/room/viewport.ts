/** Hooks that fit the room to the screen. */
import type { RefObject } from 'preact';
import { useLayoutEffect, useState } from 'preact/hooks';

export function useMediaQuery(query: string): boolean {
  const [matches, setMatches] = useState(() => matchMedia(query).matches);
  useLayoutEffect(() => {
    const list = matchMedia(query);
    const update = () => setMatches(list.matches);
    list.addEventListener('change', update);
    return () => list.removeEventListener('change', update);
  }, [query]);
  return matches;
}

/** Below this height the keyboard is probably open, and the room keeps only what bidding and chatting need. */
const SHORT_PX = 560;

/**
 * Pins a fixed element to the visual viewport. On iOS the keyboard covers the layout viewport instead of resizing it,
 * which would hide the bid button.
 */
export function useVisualViewport(element: RefObject<HTMLElement | null>): void {
  useLayoutEffect(() => {
    const [viewport, target] = [window.visualViewport, element.current];
    if (!viewport || !target) return undefined;
    const fit = () => {
      // Pinch zoom also shrinks the visual viewport, and must not change the layout.
      const isZoomed = viewport.scale > 1.01;
      target.style.height = isZoomed ? '' : `${viewport.height}px`;
      target.style.top = isZoomed ? '' : `${viewport.offsetTop}px`;
      target.toggleAttribute('data-short', viewport.height * viewport.scale < SHORT_PX);
    };
    fit();
    for (const type of ['resize', 'scroll']) viewport.addEventListener(type, fit);
    return () => {
      for (const type of ['resize', 'scroll']) viewport.removeEventListener(type, fit);
    };
  }, [element]);
}
