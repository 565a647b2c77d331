/** Slide to bid: an option under which a finger or mouse must drag across the bid button, so that no tap can bid. */
import { signal } from '@preact/signals';
import type { ButtonHTMLAttributes } from 'preact';
import { useRef } from 'preact/hooks';
import { localStore } from '../../storage';

const STORE = 'rushroom.slide';
/** The share of the button's width that a drag must cover. */
const TRAVEL = 0.6;

export const slidesToBid = signal(localStore.get(STORE) === 'on');

export function toggleSlideToBid(): void {
  slidesToBid.value = !slidesToBid.value;
  localStore.set(STORE, slidesToBid.value ? 'on' : undefined);
}

type SlideProps = Pick<ButtonHTMLAttributes<HTMLButtonElement>, `onPointer${'Down' | 'Move' | 'Up' | 'Cancel'}`>;

/**
 * Handlers that turn a completed drag into a click with `detail` 0, like a key press. The button ignores other clicks.
 * The drag's progress, from 0 to 1, is the CSS variable `--slid`.
 */
export function useSlide(): SlideProps {
  const startX = useRef<number | undefined>(undefined);
  const draw = (button: HTMLElement, x: number): number => {
    const progress = Math.min(1, Math.max(0, (x - (startX.current ?? x)) / (button.clientWidth * TRAVEL)));
    button.style.setProperty('--slid', String(progress));
    return progress;
  };
  const reset = ({ currentTarget: button }: { currentTarget: HTMLElement }) => {
    startX.current = undefined;
    draw(button, 0);
  };
  return {
    onPointerDown: ({ currentTarget: button, clientX, pointerId }) => {
      startX.current = clientX;
      button.setPointerCapture(pointerId);
    },
    onPointerMove: (event) => draw(event.currentTarget, event.clientX),
    onPointerUp: (event) => {
      if (draw(event.currentTarget, event.clientX) === 1) event.currentTarget.click();
      reset(event);
    },
    onPointerCancel: reset,
  };
}
