/** The site's name, logo and rules. A branded site's page carries them, so the first paint needs no request. */
import { signal } from '@preact/signals';
import type { components } from '../core/openapi';

export type Site = components['schemas']['SiteLinks'];

const DEFAULTS: Site = {
  name: 'Rushroom',
  currencies: [],
  categories: [],
  selling: 'open',
  documents: [],
  has_inbox: true,
  has_email: false,
};

const embedded = globalThis.document?.querySelector<HTMLMetaElement>('meta[name=site]')?.content;

export const site = signal(embedded ? (JSON.parse(embedded) as Site) : DEFAULTS);
