/** What the page knows about the signed-in account. */
import { signal } from '@preact/signals';
import type { components } from '../core/openapi';

export type Summary = components['schemas']['UserSummary'];

/** `undefined` until the edge sends it. `null` if that takes too long, and each part must be fetched. `ui/notices.tsx` sets it. */
export const summary = signal<Summary | null | undefined>(undefined);

/** Whether the user's own photo is worth a request. */
export const mayHavePhoto = (): boolean => summary.value === null || summary.value?.has_images === true;
