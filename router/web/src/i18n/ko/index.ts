/** The Korean strings, bundled as one chunk. Those of each area in `AreaKeys` are a chunk of their own. */
import { aftersale } from './aftersale';
import { bidders } from './bidders';
import { orders } from './orders';
import { payments } from './payments';
import { room } from './room';
import { shared } from './shared';
import { site } from './site';

export const ko = { ...aftersale, ...bidders, ...orders, ...payments, ...room, ...shared, ...site };
