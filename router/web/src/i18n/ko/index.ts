/** The Korean strings, bundled as one chunk. Those of each area in `AreaKeys` are a chunk of their own. */
import { bidders } from './bidders';
import { ordercard } from './ordercard';
import { payments } from './payments';
import { room } from './room';
import { shared } from './shared';
import { site } from './site';

export const ko = { ...bidders, ...ordercard, ...payments, ...room, ...shared, ...site };
