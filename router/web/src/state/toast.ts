/** A short message that disappears by itself. A new one replaces the last. */
import { signal } from '@preact/signals';

const VISIBLE_MS = 3_500;
export const toastText = signal('');
let timer = 0;

export function toast(text: string): void {
  toastText.value = text;
  clearTimeout(timer);
  timer = window.setTimeout(() => (toastText.value = ''), VISIBLE_MS);
}
