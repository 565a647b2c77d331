/** A short confirmation that disappears by itself. A new one replaces the last. */
import { signal } from '@preact/signals';
import type { VNode } from 'preact';

const VISIBLE_MS = 3_500;
const message = signal('');
let timer = 0;

export function toast(text: string): void {
  message.value = text;
  clearTimeout(timer);
  timer = window.setTimeout(() => (message.value = ''), VISIBLE_MS);
}

export const Toasts = (): VNode => (
  <div class="toasts" aria-live="polite">
    {message.value && (
      <p class="toast" data-testid="toast">
        {message.value}
      </p>
    )}
  </div>
);
