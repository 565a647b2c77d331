/** The English strings, bundled as one chunk. Those of each area in `AreaKeys` are a chunk of their own. */
import type { aftersale } from './aftersale';
import type { audit } from './audit';
import { bidders } from './bidders';
import type { books } from './books';
import type { cluster } from './cluster';
import type { dashboard } from './dashboard';
import type { discovery } from './discovery';
import type { forms } from './forms';
import type { identity } from './identity';
import type { importer } from './importer';
import type { inbox } from './inbox';
import type { onboarding } from './onboarding';
import type { moderation } from './moderation';
import { ordercard } from './ordercard';
import type { orders } from './orders';
import type { pages } from './pages';
import type { parcels } from './parcels';
import { payments } from './payments';
import type { prebid } from './prebid';
import type { prepare } from './prepare';
import type { returns } from './returns';
import { room } from './room';
import { shared } from './shared';
import { site } from './site';
import type { selling } from './selling';
import type { settlement } from './settlement';
import type { setup } from './setup';
import type { siteadmin } from './siteadmin';
import type { staff } from './staff';
import type { studio } from './studio';
import type { tax } from './tax';
import type { zones } from './zones';

export const en = { ...bidders, ...ordercard, ...payments, ...room, ...shared, ...site };

export interface AreaKeys {
  aftersale: keyof typeof aftersale;
  audit: keyof typeof audit;
  books: keyof typeof books;
  cluster: keyof typeof cluster;
  dashboard: keyof typeof dashboard;
  orders: keyof typeof orders;
  pages: keyof typeof pages;
  parcels: keyof typeof parcels;
  discovery: keyof typeof discovery;
  forms: keyof typeof forms;
  identity: keyof typeof identity;
  importer: keyof typeof importer;
  inbox: keyof typeof inbox;
  moderation: keyof typeof moderation;
  prepare: keyof typeof prepare;
  returns: keyof typeof returns;
  prebid: keyof typeof prebid;
  onboarding: keyof typeof onboarding;
  selling: keyof typeof selling;
  settlement: keyof typeof settlement;
  setup: keyof typeof setup;
  siteadmin: keyof typeof siteadmin;
  staff: keyof typeof staff;
  studio: keyof typeof studio;
  tax: keyof typeof tax;
  zones: keyof typeof zones;
}

export type MainKey = keyof typeof en;
export type Key = MainKey | AreaKeys[keyof AreaKeys];
