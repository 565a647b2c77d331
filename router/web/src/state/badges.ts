/** The numbers on the header's links. `state/inbox.ts` sets them, and is not part of a room's first load. */
import { signal } from '@preact/signals';

export const badges = signal({ purchases: 0, sales: 0, staff: 0, total: 0 });

/** The value of a `data-badge` attribute, which the stylesheet draws. */
export const badgeText = (count = 0): string | undefined => (count > 99 ? '99+' : count ? String(count) : undefined);
