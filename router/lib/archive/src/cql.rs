//! The shared archive backend, on Cassandra or ScyllaDB. The tables are in `schema.cql`.
//!
//! The database may be down at startup or at any later time. Operations then fail, and the connection is retried at
//! most once a second. Nothing is buffered here.
//!
//! Lists are partitioned by time (`buckets`), so a page usually comes from one partition. Older rows, which rarely
//! change, are cached (`read_cache`). The newest rows are re-read only for lists that were written to (`invalidation`).

mod address;
mod buckets;
mod invalidation;
mod read_cache;
mod rejection;
pub(crate) mod schema;
mod sweep;
mod topology;

use crate::epochs::EpochTable;
use crate::{ArchiveError, AuctionSummary, AuctionWrite, Checkpoint, Cursor, ListEntry, Record, Store, failed};
use address::{CqlAddress, parse};
use buckets::{BucketIndex, PRUNE_GRACE_MS, age, at_ms, bucket, partition, partitions, wall_ms};
use futures_util::{StreamExt, TryStreamExt, future::try_join_all, stream};
use invalidation::{Invalidations, Version};
use parking_lot::Mutex;
use read_cache::{Head, ROWS_MAX, ReadCache};
use rustls::ClientConfig;
use scylla::{
    client::{execution_profile::ExecutionProfile, session::Session, session_builder::SessionBuilder},
    policies::speculative_execution::SimpleSpeculativeExecutionPolicy,
    response::query_result::QueryRowsResult,
    serialize::row::SerializeRow,
    statement::{
        batch::{Batch, BatchType},
        prepared::PreparedStatement,
    },
};
use std::{
    ops::RangeBounds,
    sync::Arc,
    time::{Duration, Instant},
};

/// Request and connect timeout.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(2);
/// Keepalive interval and timeout. Without keepalives, a hung node would hold its connection for minutes.
const KEEPALIVE: Duration = Duration::from_secs(5);
/// Delay before a request is speculatively sent to another node.
const SPECULATIVE_DELAY: Duration = Duration::from_millis(300);
/// Minimum time between connection attempts.
const RECONNECT_DELAY: Duration = Duration::from_secs(1);
/// Maximum number of concurrent statements.
const CONCURRENCY: usize = 64;
/// Older buckets that are read concurrently when the newest has too few rows.
const BUCKET_CONCURRENCY: usize = 8;
/// Rows per batch, and events per row: about 20 KB, below the servers' batch limit of 50 KB.
const BATCH_ROWS: usize = 50;
/// Auctions per `IN` query.
const BODIES_PER_QUERY: usize = 25;
/// Events of one auction per partition.
const EVENTS_PER_PARTITION: u64 = 5_000;

/// A database session with its prepared statements.
struct Connection {
    session: Session,
    summary: PreparedStatement,
    bodies: PreparedStatement,
    put_summary: PreparedStatement,
    put_entry: PreparedStatement,
    drop_entry: PreparedStatement,
    put_event: PreparedStatement,
    put_record: PreparedStatement,
    put_bucket: PreparedStatement,
    drop_bucket: PreparedStatement,
    buckets: PreparedStatement,
    entries: PreparedStatement,
    entries_since: PreparedStatement,
    records: PreparedStatement,
    events: PreparedStatement,
    checkpoint: PreparedStatement,
    set_checkpoint: PreparedStatement,
    put_invalidation: PreparedStatement,
    all_invalidations: PreparedStatement,
    invalidations: Mutex<Invalidations>,
    /// Cached index of the buckets in which each list has rows.
    bucket_index: BucketIndex,
}

pub(crate) struct Cql {
    address: CqlAddress,
    tls: Option<Arc<ClientConfig>>,
    cache: Arc<ReadCache>,
    cache_bytes: usize,
    egress: egress::Egress,
    conn: tokio::sync::Mutex<(Option<Arc<Connection>>, Option<(Instant, ArchiveError)>)>,
}

impl Cql {
    pub(crate) fn new(url: &str, cache_bytes: usize, egress: egress::Egress) -> Result<Cql, ArchiveError> {
        const URL_SYNTAX: &str = "expected cql://[USER:PASSWORD@]HOST[:PORT][,HOST…]/KEYSPACE[?OPTION[&OPTION]], where OPTION is replicas=N, datacenter=NAME or ca=FILE";
        let address = parse(url).ok_or_else(|| ArchiveError::Unavailable(URL_SYNTAX.into()))?;
        Ok(Cql {
            tls: address.ca.as_deref().map(address::tls).transpose()?,
            address,
            cache: Arc::new(ReadCache::new(cache_bytes)),
            cache_bytes,
            egress,
            conn: tokio::sync::Mutex::default(),
        })
    }

    /// Returns the connection, establishing it on first use. Concurrent callers wait for that attempt or get the last
    /// failure.
    async fn conn(&self) -> Result<Arc<Connection>, ArchiveError> {
        // Reads too, because connecting may migrate the schema.
        self.egress.admit(egress::Effect::SharedStore).await.map_err(failed)?;
        let mut state = self.conn.lock().await;
        if let Some(conn) = &state.0 {
            return Ok(conn.clone());
        }
        if let Some((at, error)) = &state.1
            && at.elapsed() < RECONNECT_DELAY
        {
            return Err(error.clone());
        }
        match Connection::open(&self.address, self.tls.clone(), self.cache_bytes).await {
            Ok(conn) => {
                let conn = Arc::new(conn);
                state.0 = Some(conn.clone());
                Ok(conn)
            }
            Err(error) => {
                state.1 = Some((Instant::now(), error.clone()));
                Err(error)
            }
        }
    }
}

impl Connection {
    async fn open(
        address: &CqlAddress,
        tls: Option<Arc<ClientConfig>>,
        cache_bytes: usize,
    ) -> Result<Connection, ArchiveError> {
        // A coordinator may still wait for a replica that just died, so also try another coordinator.
        let speculation = SimpleSpeculativeExecutionPolicy {
            max_retry_count: 2,
            retry_interval: SPECULATIVE_DELAY,
        };
        let profile = ExecutionProfile::builder()
            .request_timeout(Some(REQUEST_TIMEOUT))
            .speculative_execution_policy(Some(Arc::new(speculation)))
            .build();
        let mut builder = SessionBuilder::new()
            .known_nodes(&address.nodes)
            .tls_context(tls)
            .connection_timeout(REQUEST_TIMEOUT)
            .keepalive_interval(KEEPALIVE)
            .keepalive_timeout(KEEPALIVE)
            .default_execution_profile_handle(profile.into_handle());
        if let Some((name, password)) = &address.user {
            builder = builder.user(name, password);
        }
        if let Some(datacenter) = &address.datacenter {
            builder = builder.prefer_datacenter(datacenter.clone());
        }
        let session = builder.build().await.map_err(failed)?;
        topology::Topology::of(&session).check_datacenter(address.datacenter.as_deref())?;
        // In its own task, so that a cancelled request does not leave the migration lock held.
        let migration = tokio::spawn(schema::open(session, address.keyspace.clone(), address.replicas));
        let session = migration.await.map_err(failed)??;
        let prepare = async |text: &str| {
            let mut statement = session.prepare(text).await.map_err(failed)?;
            // Every statement is idempotent, which lets the driver retry it.
            statement.set_is_idempotent(true);
            Ok::<_, ArchiveError>(statement)
        };
        Ok(Connection {
            summary: prepare("SELECT card FROM auctions WHERE id = ?").await?,
            bodies: prepare("SELECT id, body FROM auctions WHERE id IN ?").await?,
            put_summary: prepare("INSERT INTO auctions (id, phase, seller, at_ms, card, body) VALUES (?, ?, ?, ?, ?, ?) USING TIMESTAMP ?").await?,
            put_entry: prepare("INSERT INTO lists (list, span, part, age, auction, told) VALUES (?, ?, ?, ?, ?, ?) USING TIMESTAMP ?").await?,
            drop_entry: prepare("DELETE FROM lists USING TIMESTAMP ? WHERE list = ? AND span = ? AND part = ? AND age = ? AND auction = ?").await?,
            put_event: prepare("INSERT INTO events (auction, part, seq, body) VALUES (?, ?, ?, ?) USING TIMESTAMP ?").await?,
            put_record: prepare("INSERT INTO notes (list, span, age, id, rank, body) VALUES (?, ?, ?, ?, ?, ?) USING TIMESTAMP ?").await?,
            put_bucket: prepare("INSERT INTO spans (list, span) VALUES (?, ?)").await?,
            drop_bucket: prepare("DELETE FROM spans USING TIMESTAMP ? WHERE list = ? AND span = ?").await?,
            buckets: prepare("SELECT span FROM spans WHERE list = ?").await?,
            entries: prepare("SELECT age, auction, told FROM lists WHERE list = ? AND span = ? AND part = ? AND (age, auction) > (?, ?) LIMIT ?").await?,
            entries_since: prepare("SELECT age, auction, told FROM lists WHERE list = ? AND span = ? AND part = ? AND age <= ? LIMIT ?").await?,
            records: prepare("SELECT age, id, rank, body FROM notes WHERE list = ? AND span = ? AND (age, id) > (?, ?) LIMIT ?").await?,
            events: prepare("SELECT seq, body FROM events WHERE auction = ? AND part = ? AND seq > ? AND seq <= ?").await?,
            checkpoint: prepare("SELECT epoch, settled, at_ms FROM offsets WHERE shard = ?").await?,
            set_checkpoint: prepare("INSERT INTO offsets (shard, epoch, settled, at_ms) VALUES (?, ?, ?, ?)").await?,
            put_invalidation: prepare("INSERT INTO news (part, writer, written, lists) VALUES (0, ?, ?, ?) USING TIMESTAMP ?").await?,
            all_invalidations: prepare("SELECT writer, written, lists FROM news WHERE part = 0").await?,
            invalidations: Mutex::new(Invalidations::new(rand::random())),
            bucket_index: BucketIndex::new(cache_bytes),
            session,
        })
    }

    async fn execute(&self, statement: &PreparedStatement, values: impl SerializeRow) -> Result<(), ArchiveError> {
        let done = self.session.execute_unpaged(statement, values).await;
        done.map(drop).map_err(rejection::classify)
    }

    async fn query(
        &self,
        statement: &PreparedStatement,
        values: impl SerializeRow,
    ) -> Result<QueryRowsResult, ArchiveError> {
        let found = self.session.execute_unpaged(statement, values).await.map_err(failed)?;
        found.into_rows_result().map_err(failed)
    }

    /// Adds a bucket to the list's bucket index, unless this process already did.
    async fn mark(&self, list: &str, bucket: i32) -> Result<(), ArchiveError> {
        if !self.bucket_index.is_marked(list, bucket) {
            self.execute(&self.put_bucket, (list, bucket)).await?;
            self.bucket_index.mark(list, bucket);
        }
        Ok(())
    }

    async fn put_entries(&self, write: &AuctionWrite) -> Result<(), ArchiveError> {
        let (auction, order) = (write.summary.auction.as_str(), write.version().cast_signed());
        let puts = write.put.iter().map(|(list, at_ms)| async move {
            let bucket = bucket(list, *at_ms);
            self.mark(list, bucket).await?;
            let search_fields = write.search_fields.as_str();
            let row = (
                list,
                bucket,
                partition(list, auction),
                age(*at_ms),
                auction,
                search_fields,
                order,
            );
            self.execute(&self.put_entry, row).await
        });
        run_all(puts.collect()).await?;
        let drops = write.delete.iter().map(|(list, at_ms)| async move {
            let (bucket, partition) = (bucket(list, *at_ms), partition(list, auction));
            self.execute(&self.drop_entry, (order, list, bucket, partition, age(*at_ms), auction))
                .await
        });
        run_all(drops.collect()).await
    }

    async fn put_events(&self, write: &AuctionWrite) -> Result<(), ArchiveError> {
        let auction = write.summary.auction.as_str();
        let same =
            |one: &(u64, String), next: &(u64, String)| one.0 / EVENTS_PER_PARTITION == next.0 / EVENTS_PER_PARTITION;
        let chunks = write
            .events
            .chunk_by(same)
            .flat_map(|partition| partition.chunks(BATCH_ROWS));
        let puts = chunks.filter_map(|events| {
            let ((first, _), (last, _)) = (events.first()?, events.last()?);
            let bodies: Vec<&str> = events.iter().map(|(_, body)| body.as_str()).collect();
            let (partition, body) = (first / EVENTS_PER_PARTITION, bodies.join("\n"));
            // The last sequence number is the write timestamp, so of two rows with the same first event the longer one
            // wins.
            let row = (
                auction,
                partition.cast_signed(),
                first.cast_signed(),
                body,
                last.cast_signed(),
            );
            Some(async move { self.execute(&self.put_event, row).await })
        });
        run_all(puts.collect()).await
    }

    async fn put_records(&self, records: &[Record]) -> Result<(), ArchiveError> {
        let place = |record: &Record| (record.list.clone(), bucket(&record.list, record.at_ms));
        let mut records: Vec<&Record> = records.iter().collect();
        records.sort_by_key(|record| place(record));
        let chunks = records.chunk_by(|one, next| place(one) == place(next));
        let puts = chunks
            .flat_map(|partition| partition.chunks(BATCH_ROWS))
            .map(|records| async move {
                let row = |record: &&Record| {
                    let (list, bucket) = place(record);
                    let order = record.order.cast_signed();
                    (
                        list,
                        bucket,
                        age(record.at_ms),
                        record.id.clone(),
                        order,
                        record.body.clone(),
                        order,
                    )
                };
                if let Some(record) = records.first() {
                    self.mark(&record.list, bucket(&record.list, record.at_ms)).await?;
                }
                self.execute_batch(&self.put_record, records.iter().map(row).collect())
                    .await
            });
        run_all(puts.collect()).await
    }

    /// Writes rows of one partition as an unlogged batch.
    async fn execute_batch<R: SerializeRow>(
        &self,
        statement: &PreparedStatement,
        rows: Vec<R>,
    ) -> Result<(), ArchiveError> {
        let mut batch = Batch::new(BatchType::Unlogged);
        batch.set_is_idempotent(true);
        rows.iter().for_each(|_| batch.append_statement(statement.clone()));
        self.session
            .batch(&batch, rows)
            .await
            .map(drop)
            .map_err(rejection::classify)
    }

    async fn put_rows(&self, write: &AuctionWrite) -> Result<(), ArchiveError> {
        self.put_events(write).await?;
        self.put_entries(write).await?;
        self.put_records(&write.records).await
    }

    async fn put_auctions(&self, writes: &[AuctionWrite]) -> Result<(), ArchiveError> {
        run_all(writes.iter().map(|write| self.put_rows(write)).collect()).await?;
        self.publish_invalidations(writes).await?;
        // The summary is written last. Until it is stored, a retry rewrites all other rows.
        run_all(writes.iter().map(|write| self.put_summary(write)).collect()).await
    }

    async fn publish_invalidations(&self, writes: &[AuctionWrite]) -> Result<(), ArchiveError> {
        let row = {
            let places = writes.iter().flat_map(|write| write.put.iter().chain(&write.delete));
            self.invalidations
                .lock()
                .record_writes(places.map(|(list, _)| list.as_str()))
        };
        match row {
            // The write count is the write timestamp, so the later of two reordered rows wins.
            Some((writer, written, lists)) => {
                self.execute(&self.put_invalidation, (writer, written, lists, written))
                    .await
            }
            None => Ok(()),
        }
    }

    /// A list's version as of the last poll. Starts the next poll in the background if it is due.
    fn version(self: &Arc<Self>, list: &str) -> Version {
        let mut invalidations = self.invalidations.lock();
        if invalidations.claim_poll(Instant::now()) {
            let conn = self.clone();
            erased::spawn(async move {
                let found = conn.query(&conn.all_invalidations, ()).await.ok();
                let rows = found.and_then(|found| found.rows::<invalidation::Row>().ok()?.map(Result::ok).collect());
                conn.invalidations.lock().apply_poll(rows);
            });
        }
        invalidations.version(list)
    }

    async fn put_summary(&self, write: &AuctionWrite) -> Result<(), ArchiveError> {
        let summary = &write.summary;
        let text = serde_json::to_string(summary).map_err(failed)?;
        let row = (
            &summary.auction,
            summary.phase.list_name(),
            &summary.seller,
            summary.at_ms.cast_signed(),
            text,
            write.body.as_deref().unwrap_or_default(),
            write.version().cast_signed(),
        );
        self.execute(&self.put_summary, row).await
    }

    /// Reads up to `limit` rows, newest first, from the list's buckets within `range`. Older buckets are read only
    /// while rows are missing.
    async fn read_newest<T, F: Future<Output = Result<Vec<T>, ArchiveError>>>(
        &self,
        list: &str,
        range: impl RangeBounds<i32>,
        limit: usize,
        read: impl Fn(i32) -> F,
    ) -> Result<Vec<T>, ArchiveError> {
        let indexed = match self.bucket_index.get(list) {
            Some(buckets) => buckets,
            None => {
                let rows = self.query(&self.buckets, (list,)).await?;
                let buckets = rows.rows::<(i32,)>().map_err(failed)?;
                let buckets: Result<Vec<i32>, ArchiveError> = buckets.map(|row| Ok(row.map_err(failed)?.0)).collect();
                self.bucket_index.insert(list, buckets?)
            }
        };
        let mut buckets = indexed.into_iter().filter(|bucket| range.contains(bucket));
        let mut rows = match buckets.next() {
            Some(bucket) => read(bucket).await?,
            None => return Ok(Vec::new()),
        };
        let mut older = stream::iter(buckets.map(&read)).buffered(BUCKET_CONCURRENCY);
        while rows.len() < limit
            && let Some(more) = older.try_next().await?
        {
            rows.extend(more);
        }
        rows.truncate(limit);
        Ok(rows)
    }

    /// Reads one bucket and merges its partitions. `read` queries one partition.
    async fn read_bucket<F: Future<Output = Result<QueryRowsResult, ArchiveError>>>(
        &self,
        list: &str,
        read: impl Fn(i32) -> F,
    ) -> Result<Vec<ListEntry>, ArchiveError> {
        let entry = |(age, auction, search_fields): (i64, &str, &str)| ListEntry {
            at_ms: at_ms(age),
            auction: auction.into(),
            search_fields: search_fields.into(),
        };
        let found = try_join_all((0..partitions(list)).map(read)).await?;
        let mut all = Vec::new();
        for rows in &found {
            for row in rows.rows().map_err(failed)? {
                all.push(entry(row.map_err(failed)?));
            }
        }
        if partitions(list) > 1 {
            all.sort_by(|one, next| (next.at_ms, &one.auction).cmp(&(one.at_ms, &next.auction)));
        }
        Ok(all)
    }

    /// Reads the rows after a cursor from the database. Prunes long-empty buckets from the index on the way.
    async fn read_after(
        &self,
        list: &str,
        after: Option<&Cursor>,
        limit: usize,
    ) -> Result<Vec<ListEntry>, ArchiveError> {
        let ((age, id), count) = query_params(after, limit);
        let now_ms = wall_ms();
        let read = |bucket: i32| async move {
            let read = move |partition| self.query(&self.entries, (list, bucket, partition, age, id, count));
            let rows = self.read_bucket(list, read).await?;
            if rows.is_empty() && after.is_none() && self.bucket_index.claim_prune(list, bucket) {
                let before_us = (now_ms.saturating_sub(PRUNE_GRACE_MS) * 1_000).cast_signed();
                // If this fails, a later reader tries again.
                let _ = self.execute(&self.drop_bucket, (before_us, list, bucket)).await;
            }
            Ok(rows)
        };
        self.read_newest(list, ..=newest_bucket(list, after), limit, read).await
    }

    /// Reads the newest rows of a list and caches them as its head.
    async fn load_head(
        &self,
        cache: &ReadCache,
        list: &str,
        version: Version,
        limit: usize,
    ) -> Result<Vec<ListEntry>, ArchiveError> {
        self.bucket_index.evict(list);
        let rows = self.read_after(list, None, limit).await?;
        cache.put_head(list, Head::new(&rows, limit, version, wall_ms()));
        Ok(rows)
    }

    /// Reads the newest rows of a list whose time is at least `from_ms`.
    async fn read_since(&self, list: &str, from_ms: u64, limit: usize) -> Result<Vec<ListEntry>, ArchiveError> {
        let (age, count) = (age(from_ms), i32::try_from(limit).unwrap_or(i32::MAX));
        let read = |bucket| {
            let read = move |partition| self.query(&self.entries_since, (list, bucket, partition, age, count));
            self.read_bucket(list, read)
        };
        self.read_newest(list, bucket(list, from_ms).., limit, read).await
    }
}

/// Runs futures with bounded concurrency, stopping at the first error.
async fn run_all<F: Future<Output = Result<(), ArchiveError>>>(work: Vec<F>) -> Result<(), ArchiveError> {
    let mut in_flight = stream::iter(work).buffer_unordered(CONCURRENCY);
    while in_flight.try_next().await?.is_some() {}
    Ok(())
}

/// The newest bucket that can hold rows after the cursor.
fn newest_bucket(list: &str, after: Option<&Cursor>) -> i32 {
    after.map_or(i32::MAX, |(at_ms, _)| bucket(list, *at_ms))
}

/// Converts a cursor and a limit to query parameters.
fn query_params(after: Option<&Cursor>, limit: usize) -> ((i64, &str), i32) {
    let place = after.map_or((0, ""), |(at_ms, id)| (age(*at_ms), id.as_str()));
    (place, i32::try_from(limit).unwrap_or(i32::MAX))
}

#[erased::boxed]
impl Store for Cql {
    async fn summary(&self, auction: &str) -> Result<Option<AuctionSummary>, ArchiveError> {
        let conn = self.conn().await?;
        let rows = conn.query(&conn.summary, (auction,)).await?;
        let text = rows.maybe_first_row::<(String,)>().map_err(failed)?;
        text.map(|(text,)| serde_json::from_str(&text).map_err(crate::rejected))
            .transpose()
    }

    async fn delete_obsolete(&self, epochs: Arc<EpochTable>) -> Result<(), ArchiveError> {
        let conn = self.conn().await?;
        sweep::delete_obsolete(&conn, &epochs).await
    }

    async fn put(&self, writes: Vec<AuctionWrite>) -> Result<(), ArchiveError> {
        let conn = self.conn().await?;
        let result = conn.put_auctions(&writes).await;
        rejection::confirm(&conn.session, result).await
    }

    async fn list(&self, list: &str, after: Option<Cursor>, limit: usize) -> Result<Vec<ListEntry>, ArchiveError> {
        let conn = self.conn().await?;
        let version = conn.version(list);
        let mut head = match self.cache.head(list, version) {
            Some(head) => head,
            None if after.is_none() => return conn.load_head(&self.cache, list, version, limit).await,
            // Cache an empty head, which counts the rows read past it.
            None => {
                let head = Head::new(&[], 0, version, wall_ms());
                self.cache.put_head(list, head.clone());
                head
            }
        };
        let refresh = |count: usize| {
            let (cache, conn, list) = (self.cache.clone(), conn.clone(), list.to_owned());
            erased::spawn(async move { conn.load_head(&cache, &list, version, count.min(ROWS_MAX)).await });
        };
        if head.claim_refresh() {
            // Read extra rows to cover those added since.
            refresh(head.len() + limit);
        }
        if after.as_ref().is_some_and(|(at_ms, _)| *at_ms >= head.before_ms) {
            return conn.read_after(list, after.as_ref(), limit).await;
        }
        let mut rows = match head.recent(version, limit) {
            _ if after.is_some() => Vec::new(),
            Some(recent) if version.is_fresh(Instant::now()) => recent.to_vec(),
            Some(_) => conn.read_since(list, head.before_ms, limit).await?,
            None => {
                conn.bucket_index.evict(list);
                let recent = conn.read_since(list, head.before_ms, limit).await?;
                head = head.with_recent(&recent, limit, version);
                self.cache.put_head(list, head.clone());
                recent
            }
        };
        let cached = head.rows_after(after.as_ref(), limit - rows.len());
        rows.extend_from_slice(cached);
        if rows.len() < limit && !head.is_complete {
            // Continue from the last cached row, or from the cursor if that is past the cache.
            let last = cached.last().map(ListEntry::cursor);
            let last = last.or(after).unwrap_or_else(|| head.start());
            let more = conn.read_after(list, Some(&last), limit - rows.len()).await?;
            if let Some(longer) = head.extended(&last, &more, limit - rows.len()) {
                self.cache.put_head(list, longer);
            } else if head.record_miss(more.len()) {
                refresh(ROWS_MAX);
            }
            rows.extend(more);
        }
        Ok(rows)
    }

    async fn bodies(&self, auctions: Vec<String>) -> Result<Vec<Option<String>>, ArchiveError> {
        let mut bodies = self.cache.bodies(&auctions);
        let unknown = auctions.iter().zip(&bodies).filter(|(_, body)| body.is_none());
        let unknown: Vec<&String> = unknown.map(|(auction, _)| auction).collect();
        if !unknown.is_empty() {
            let conn = self.conn().await?;
            for batch in unknown.chunks(BODIES_PER_QUERY) {
                let rows = conn.query(&conn.bodies, (batch,)).await?;
                for row in rows.rows::<(&str, &str)>().map_err(failed)? {
                    let (auction, body) = row.map_err(failed)?;
                    if !body.is_empty() {
                        self.cache.put_body(auction, body.into());
                        let places = auctions.iter().zip(&mut bodies).filter(|(id, _)| *id == auction);
                        places.for_each(|(_, place)| *place = Some(body.to_owned()));
                    }
                }
            }
        }
        Ok(bodies)
    }

    async fn events(&self, auction: &str, after: u64, limit: usize) -> Result<Vec<String>, ArchiveError> {
        let conn = self.conn().await?;
        let (mut events, mut last, up_to) = (Vec::new(), after, after.saturating_add(limit as u64));
        for partition in (after + 1) / EVENTS_PER_PARTITION..=up_to / EVENTS_PER_PARTITION {
            // A row may start before the requested range, and a rewritten row may overlap the next.
            let from = last.cast_signed() - BATCH_ROWS as i64;
            let row = (auction, partition.cast_signed(), from, up_to.cast_signed());
            let rows = conn.query(&conn.events, row).await?;
            let before = last;
            for row in rows.rows::<(i64, String)>().map_err(failed)? {
                let (first, bodies) = row.map_err(failed)?;
                for (seq, body) in (first.cast_unsigned()..=up_to).zip(bodies.split('\n')) {
                    if seq > last {
                        events.push(body.to_owned());
                        last = seq;
                    }
                }
            }
            if last == before {
                break;
            }
        }
        Ok(events)
    }

    async fn put_records(&self, records: Vec<Record>) -> Result<(), ArchiveError> {
        let conn = self.conn().await?;
        let result = conn.put_records(&records).await;
        rejection::confirm(&conn.session, result).await
    }

    async fn records(&self, list: &str, after: Option<Cursor>, limit: usize) -> Result<Vec<Record>, ArchiveError> {
        let conn = self.conn().await?;
        let (place, count) = query_params(after.as_ref(), limit);
        let read = |bucket: i32| {
            let conn = &conn;
            async move {
                let rows = conn
                    .query(&conn.records, (list, bucket, place.0, place.1, count))
                    .await?;
                let rows = rows.rows::<(i64, String, i64, String)>().map_err(failed)?;
                let record = |(age, id, order, body): (i64, String, i64, String)| Record {
                    list: list.to_owned(),
                    at_ms: at_ms(age),
                    id,
                    order: order.cast_unsigned(),
                    body,
                };
                rows.map(|row| row.map(record).map_err(failed)).collect()
            }
        };
        let range = ..=newest_bucket(list, after.as_ref());
        conn.read_newest(list, range, limit, read).await
    }

    async fn checkpoint(&self, shard: u32) -> Result<Checkpoint, ArchiveError> {
        let conn = self.conn().await?;
        let rows = conn.query(&conn.checkpoint, (shard.cast_signed(),)).await?;
        let found = rows.maybe_first_row::<(i64, i64, i64)>().map_err(failed)?;
        let (epoch, settled, at_ms) = found.unwrap_or_default();
        let row = (epoch.cast_unsigned(), settled.cast_unsigned(), at_ms.cast_unsigned());
        Ok(Checkpoint::from_row(row))
    }

    async fn set_checkpoint(&self, shard: u32, checkpoint: Checkpoint) -> Result<(), ArchiveError> {
        let conn = self.conn().await?;
        let (epoch, settled, at_ms) = checkpoint.to_row();
        let row = (
            shard.cast_signed(),
            epoch.cast_signed(),
            settled.cast_signed(),
            at_ms.cast_signed(),
        );
        conn.execute(&conn.set_checkpoint, row).await
    }
}
