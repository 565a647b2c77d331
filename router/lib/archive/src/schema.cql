-- Migration steps of the shared archive, applied by cql/schema.rs. Add new steps at the end. Never edit a released one.
-- A step is `CREATE TABLE IF NOT EXISTS` or `ALTER TABLE table ADD column type`, which both databases accept.
-- The auction ids of a restored shard end in `!EPOCH` (epochs.rs).
-- Times are Unix milliseconds. An auction's rows use its version as their write timestamp, so the newer state wins.
-- `age` is 9007199254740992 - at_ms, so ascending order is newest first.

-- 1: each auction's summary as JSON (`card`), columns for operators' queries, and a closed auction's JSON (`body`)
CREATE TABLE IF NOT EXISTS auctions (id text PRIMARY KEY, phase text, seller text, at_ms bigint, card text, body text);

-- 2: auctions by list: all, scheduled, live, closed, seller/ID, bidder/ID, price/CURRENCY/ZEROS, word/TERM.
-- `told` holds the search fields as JSON. `span` is a time bucket: one day for global lists, 30 days for others.
-- `part` spreads the high-churn list `live` over eight partitions.
CREATE TABLE IF NOT EXISTS lists (list text, span int, part int, age bigint, auction text, told text,
  PRIMARY KEY ((list, span, part), age, auction)) WITH compaction = {'class': 'LeveledCompactionStrategy'};

-- 3: index of the time buckets in which a list of auctions or records has rows
CREATE TABLE IF NOT EXISTS spans (list text, span int, PRIMARY KEY (list, span)) WITH CLUSTERING ORDER BY (span DESC);

-- 4: events as JSON Lines, up to 50 per row starting at `seq`, and 5,000 per partition
CREATE TABLE IF NOT EXISTS events (auction text, part bigint, seq bigint, body text, PRIMARY KEY ((auction, part), seq));

-- 5: chat, audit and order records as JSON: chat/AUCTION (five-minute buckets), kept/AUCTION, orders, orders/ID, audit
CREATE TABLE IF NOT EXISTS notes (list text, span int, age bigint, id text, rank bigint, body text, PRIMARY KEY ((list, span), age, id));

-- 6: each shard's checkpoint
CREATE TABLE IF NOT EXISTS offsets (shard int PRIMARY KEY, epoch bigint, settled bigint, at_ms bigint);

-- 7: the lists that each process wrote to last, for cache invalidation (cql/invalidation.rs). `part` is always 0.
CREATE TABLE IF NOT EXISTS news (part int, writer bigint, written bigint, lists blob, PRIMARY KEY (part, writer))
  WITH default_time_to_live = 3600 AND gc_grace_seconds = 3600;
