/** An auction that its seller wants to put up again: the next form begins with it. */
import { signal } from '@preact/signals';
import type { OwnAuction } from '../core/draft';

export const again = signal<OwnAuction | undefined>(undefined);
