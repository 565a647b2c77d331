CREATE TABLE IF NOT EXISTS auctions (id text PRIMARY KEY, phase text, seller text, at_ms bigint, card text, body text);
CREATE TABLE IF NOT EXISTS lists (list text, span int, part int, age bigint, auction text, told text, PRIMARY KEY ((list, span, part), age, auction)) WITH compaction = {'class': 'LeveledCompactionStrategy'};
CREATE TABLE IF NOT EXISTS spans (list text, span int, PRIMARY KEY (list, span)) WITH CLUSTERING ORDER BY (span DESC);
CREATE TABLE IF NOT EXISTS events (auction text, part bigint, seq bigint, body text, PRIMARY KEY ((auction, part), seq));
CREATE TABLE IF NOT EXISTS notes (list text, span int, age bigint, id text, rank bigint, body text, PRIMARY KEY ((list, span), age, id));
CREATE TABLE IF NOT EXISTS offsets (shard int PRIMARY KEY, epoch bigint, settled bigint, at_ms bigint);
CREATE TABLE IF NOT EXISTS news (part int, writer bigint, written bigint, lists blob, PRIMARY KEY (part, writer)) WITH default_time_to_live = 3600 AND gc_grace_seconds = 3600;
