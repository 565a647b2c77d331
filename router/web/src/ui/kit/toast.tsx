/** Shows the current toast. */
import type { VNode } from 'preact';
import { toastText } from '../../state/toast';

export { toast } from '../../state/toast';

export const Toasts = (): VNode => (
  <div class="toasts" aria-live="polite">
    {toastText.value && (
      <p class="toast" data-testid="toast">
        {toastText.value}
      </p>
    )}
  </div>
);
