/**
 * Full screen is a layout of the room, because a browser's own video player would hide the price and the bid button. The
 * Fullscreen API only removes the browser's bars. iPhones lack it, and get the layout alone.
 */
import { signal } from '@preact/signals';

export const isFullScreen = signal(false);

function onFullscreenChange(): void {
  if (!document.fullscreenElement) leaveFullScreen();
}

function onKeyDown({ key }: KeyboardEvent): void {
  if (key === 'Escape' && !document.querySelector('dialog[open], .room-sheet')) leaveFullScreen();
}

export function enterFullScreen(): void {
  isFullScreen.value = true;
  document.addEventListener('fullscreenchange', onFullscreenChange);
  document.addEventListener('keydown', onKeyDown);
  // The whole document, so that dialogs and toasts stay visible.
  document.documentElement.requestFullscreen?.().catch(() => undefined);
}

export function leaveFullScreen(): void {
  isFullScreen.value = false;
  document.removeEventListener('fullscreenchange', onFullscreenChange);
  document.removeEventListener('keydown', onKeyDown);
  if (document.fullscreenElement) document.exitFullscreen().catch(() => undefined);
}
