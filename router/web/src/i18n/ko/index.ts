/** All Korean strings, bundled as one chunk. */
import { cluster } from './cluster';
import { orders } from './orders';
import { room } from './room';
import { shared } from './shared';
import { site } from './site';
import { staff } from './staff';
import { studio } from './studio';

export const ko = { ...cluster, ...orders, ...room, ...shared, ...site, ...staff, ...studio };
