/** A vertical swipe over the video, which the room follows. Up is a step forward, and down a step back. */
import type { RefObject } from 'preact';
import { useRef } from 'preact/hooks';

const SWIPE_PX = 90;

type TouchHandlers = Record<`onTouch${'Start' | 'Move' | 'End' | 'Cancel'}`, (event: TouchEvent) => void>;

export function useSwipe(
  frame: RefObject<HTMLElement | null>,
  onSwipe: ((step: 1 | -1) => void) | undefined,
): TouchHandlers {
  const start = useRef<{ x: number; y: number } | undefined>(undefined);
  /** 0 for a drag that is mostly sideways. */
  const distance = ({ changedTouches: [touch] }: TouchEvent): number => {
    if (!touch || !start.current) return 0;
    const down = touch.screenY - start.current.y;
    return Math.abs(down) > Math.abs(touch.screenX - start.current.x) ? down : 0;
  };
  const shift = (px: number) => frame.current?.style.setProperty('translate', px ? `0 ${px / 2}px` : '');
  const reset = () => {
    start.current = undefined;
    shift(0);
  };
  return {
    onTouchStart: ({ touches: [touch, second] }) => {
      reset();
      // Two fingers zoom, and one finger then pans.
      const isZooming = second || (visualViewport?.scale ?? 1) > 1.01;
      if (onSwipe && touch && !isZooming) start.current = { x: touch.screenX, y: touch.screenY };
    },
    onTouchMove: (event) => shift(distance(event)),
    onTouchEnd: (event) => {
      const down = distance(event);
      reset();
      if (Math.abs(down) >= SWIPE_PX) onSwipe?.(down < 0 ? 1 : -1);
    },
    onTouchCancel: reset,
  };
}
