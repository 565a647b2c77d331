//! An archive that all nodes share: Cassandra or ScyllaDB, by CQL (`schema.cql`).
//!
//! The database may be away when a node starts, and at any time later: whoever asks is told, and the way there is tried again, once a second at
//! most. Nothing is kept here for it meanwhile.
//!
//! **A page is one partition, mostly**: rows of a list lie together by spans of time (`spans`). And most of it was read a moment ago: what hardly
//! changes any more is kept for a while (`shelf`), and only what is new is asked for, of lists that have changed (`news`).

mod address;
mod news;
pub(crate) mod schema;
mod shelf;
mod spans;

use crate::{Card, Entry, Failed, Note, Offset, Place, Store, Write, failed};
use address::{Where, parse};
use async_trait::async_trait;
use futures_util::{StreamExt, TryStreamExt, future::try_join_all, stream};
use news::{News, Version};
use parking_lot::Mutex;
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
use shelf::{Head, ROWS_MAX, Shelf};
use spans::{MARKED_MS, Spans, age, at_ms, part, parts, span, wall_ms};
use std::{
    ops::RangeBounds,
    sync::Arc,
    time::{Duration, Instant},
};

/// How long an answer may take, and a connection.
const PATIENCE: Duration = Duration::from_secs(2);
/// Between two looks at whether a connection still answers, and how long it has for that: else a node that hangs keeps us for minutes.
const ALIVE: Duration = Duration::from_secs(5);
/// Without an answer for so long another node is asked as well.
const ELSEWHERE: Duration = Duration::from_millis(300);
/// Between two tries to get there.
const AGAIN: Duration = Duration::from_secs(1);
/// Statements under way at a time.
const TOGETHER: usize = 64;
/// Spans of a list that are read at a time, where the newest has too little.
const SPANS: usize = 8;
/// Rows in one batch, and events in one row: some 20 KB, where servers refuse 50.
const BATCH: usize = 50;
/// Auctions that are asked for at a time.
const BODIES: usize = 25;
/// Events of an auction in one partition.
const EVENTS_PART: u64 = 5_000;

/// A way to the database, with all that is ever asked.
struct Ready {
    session: Session,
    card: PreparedStatement,
    bodies: PreparedStatement,
    put_card: PreparedStatement,
    put_entry: PreparedStatement,
    drop_entry: PreparedStatement,
    put_event: PreparedStatement,
    put_note: PreparedStatement,
    put_span: PreparedStatement,
    drop_span: PreparedStatement,
    spans: PreparedStatement,
    entries: PreparedStatement,
    since: PreparedStatement,
    notes: PreparedStatement,
    events: PreparedStatement,
    offset: PreparedStatement,
    reach: PreparedStatement,
    put_news: PreparedStatement,
    all_news: PreparedStatement,
    news: Mutex<News>,
    /// In which spans lists have anything, as far as it was heard here.
    known: Spans,
}

pub(crate) struct Cql {
    to: Where,
    tls: Option<Arc<ClientConfig>>,
    /// What was read a moment ago.
    shelf: Arc<Shelf>,
    cache_bytes: usize,
    ready: tokio::sync::Mutex<(Option<Arc<Ready>>, Option<(Instant, Failed)>)>,
}

impl Cql {
    pub(crate) fn new(url: &str, cache_bytes: usize) -> Result<Cql, Failed> {
        const SHAPE: &str = "an address is cql://[USER:PASSWORD@]HOST[:PORT][,HOST…]/KEYSPACE[?OPTION[&OPTION]], an option replicas=N or ca=FILE";
        let to = parse(url).ok_or_else(|| Failed(SHAPE.into()))?;
        Ok(Cql {
            tls: to.ca.as_deref().map(address::tls).transpose()?,
            to,
            shelf: Arc::new(Shelf::new(cache_bytes)),
            cache_bytes,
            ready: tokio::sync::Mutex::default(),
        })
    }

    /// The way there. Made by whoever comes first; others wait for it, or hear why the last try failed.
    async fn ready(&self) -> Result<Arc<Ready>, Failed> {
        let mut held = self.ready.lock().await;
        if let Some(ready) = &held.0 {
            return Ok(ready.clone());
        }
        if let Some((at, why)) = &held.1
            && at.elapsed() < AGAIN
        {
            return Err(why.clone());
        }
        match Ready::open(&self.to, self.tls.clone(), self.cache_bytes).await {
            Ok(ready) => {
                let ready = Arc::new(ready);
                held.0 = Some(ready.clone());
                Ok(ready)
            }
            Err(why) => {
                held.1 = Some((Instant::now(), why.clone()));
                Err(why)
            }
        }
    }
}

impl Ready {
    async fn open(to: &Where, tls: Option<Arc<ClientConfig>>, cache_bytes: usize) -> Result<Ready, Failed> {
        // A node that died a moment ago is still asked by the others: then another of them is asked, too.
        let elsewhere = SimpleSpeculativeExecutionPolicy {
            max_retry_count: 2,
            retry_interval: ELSEWHERE,
        };
        let profile = ExecutionProfile::builder()
            .request_timeout(Some(PATIENCE))
            .speculative_execution_policy(Some(Arc::new(elsewhere)))
            .build();
        let mut builder = SessionBuilder::new()
            .known_nodes(&to.nodes)
            .tls_context(tls)
            .connection_timeout(PATIENCE)
            .keepalive_interval(ALIVE)
            .keepalive_timeout(ALIVE)
            .default_execution_profile_handle(profile.into_handle());
        if let Some((name, password)) = &to.user {
            builder = builder.user(name, password);
        }
        let session = builder.build().await.map_err(failed)?;
        schema::open(&session, &to.keyspace, to.replicas).await?;
        let prepare = async |text: &str| {
            let mut statement = session.prepare(text).await.map_err(failed)?;
            // Each may be sent again: it says the same.
            statement.set_is_idempotent(true);
            Ok::<_, Failed>(statement)
        };
        Ok(Ready {
            card: prepare("SELECT card FROM auctions WHERE id = ?").await?,
            bodies: prepare("SELECT id, body FROM auctions WHERE id IN ?").await?,
            put_card: prepare("INSERT INTO auctions (id, phase, seller, at_ms, card, body) VALUES (?, ?, ?, ?, ?, ?) USING TIMESTAMP ?").await?,
            put_entry: prepare("INSERT INTO lists (list, span, part, age, auction, told) VALUES (?, ?, ?, ?, ?, ?) USING TIMESTAMP ?").await?,
            drop_entry: prepare("DELETE FROM lists USING TIMESTAMP ? WHERE list = ? AND span = ? AND part = ? AND age = ? AND auction = ?").await?,
            put_event: prepare("INSERT INTO events (auction, part, seq, body) VALUES (?, ?, ?, ?) USING TIMESTAMP ?").await?,
            put_note: prepare("INSERT INTO notes (list, span, age, id, rank, body) VALUES (?, ?, ?, ?, ?, ?) USING TIMESTAMP ?").await?,
            put_span: prepare("INSERT INTO spans (list, span) VALUES (?, ?)").await?,
            drop_span: prepare("DELETE FROM spans USING TIMESTAMP ? WHERE list = ? AND span = ?").await?,
            spans: prepare("SELECT span FROM spans WHERE list = ?").await?,
            entries: prepare("SELECT age, auction, told FROM lists WHERE list = ? AND span = ? AND part = ? AND (age, auction) > (?, ?) LIMIT ?").await?,
            since: prepare("SELECT age, auction, told FROM lists WHERE list = ? AND span = ? AND part = ? AND age <= ? LIMIT ?").await?,
            notes: prepare("SELECT age, id, rank, body FROM notes WHERE list = ? AND span = ? AND (age, id) > (?, ?) LIMIT ?").await?,
            events: prepare("SELECT seq, body FROM events WHERE auction = ? AND part = ? AND seq > ? AND seq <= ?").await?,
            offset: prepare("SELECT epoch, settled, at_ms FROM offsets WHERE shard = ?").await?,
            reach: prepare("INSERT INTO offsets (shard, epoch, settled, at_ms) VALUES (?, ?, ?, ?)").await?,
            put_news: prepare("INSERT INTO news (part, writer, written, lists) VALUES (0, ?, ?, ?) USING TIMESTAMP ?").await?,
            all_news: prepare("SELECT writer, written, lists FROM news WHERE part = 0").await?,
            news: Mutex::new(News::new(rand::random())),
            known: Spans::new(cache_bytes),
            session,
        })
    }

    async fn run(&self, statement: &PreparedStatement, values: impl SerializeRow) -> Result<(), Failed> {
        let done = self.session.execute_unpaged(statement, values).await;
        done.map(drop).map_err(failed)
    }

    async fn ask(&self, statement: &PreparedStatement, values: impl SerializeRow) -> Result<QueryRowsResult, Failed> {
        let found = self.session.execute_unpaged(statement, values).await.map_err(failed)?;
        found.into_rows_result().map_err(failed)
    }

    /// Writes down that a list has something there, unless it was.
    async fn mark(&self, list: &str, span: i32) -> Result<(), Failed> {
        if !self.known.is_marked(list, span) {
            self.run(&self.put_span, (list, span)).await?;
            self.known.mark(list, span);
        }
        Ok(())
    }

    async fn put_entries(&self, write: &Write) -> Result<(), Failed> {
        let (auction, order) = (write.card.auction.as_str(), write.order().cast_signed());
        let puts = write.put.iter().map(|(list, at_ms)| async move {
            let span = span(list, *at_ms);
            self.mark(list, span).await?;
            let told = write.told.as_str();
            let row = (list, span, part(list, auction), age(*at_ms), auction, told, order);
            self.run(&self.put_entry, row).await
        });
        all(puts.collect()).await?;
        let drops = write.drop.iter().map(|(list, at_ms)| async move {
            let (span, part) = (span(list, *at_ms), part(list, auction));
            self.run(&self.drop_entry, (order, list, span, part, age(*at_ms), auction))
                .await
        });
        all(drops.collect()).await
    }

    async fn put_events(&self, write: &Write) -> Result<(), Failed> {
        let auction = write.card.auction.as_str();
        let same = |one: &(u64, String), next: &(u64, String)| one.0 / EVENTS_PART == next.0 / EVENTS_PART;
        let pieces = write.events.chunk_by(same).flat_map(|part| part.chunks(BATCH));
        let puts = pieces.filter_map(|events| {
            let ((first, _), (last, _)) = (events.first()?, events.last()?);
            let bodies: Vec<&str> = events.iter().map(|(_, body)| body.as_str()).collect();
            let (part, body) = (first / EVENTS_PART, bodies.join("\n"));
            // Of two rows that begin with the same event the longer one stays.
            let row = (
                auction,
                part.cast_signed(),
                first.cast_signed(),
                body,
                last.cast_signed(),
            );
            Some(async move { self.run(&self.put_event, row).await })
        });
        all(puts.collect()).await
    }

    async fn put_notes(&self, notes: &[Note]) -> Result<(), Failed> {
        let place = |note: &Note| (note.list.clone(), span(&note.list, note.at_ms));
        let mut notes: Vec<&Note> = notes.iter().collect();
        notes.sort_by_key(|note| place(note));
        let pieces = notes.chunk_by(|one, next| place(one) == place(next));
        let puts = pieces.flat_map(|part| part.chunks(BATCH)).map(|notes| async move {
            let row = |note: &&Note| {
                let (list, span) = place(note);
                let order = note.order.cast_signed();
                (
                    list,
                    span,
                    age(note.at_ms),
                    note.id.clone(),
                    order,
                    note.body.clone(),
                    order,
                )
            };
            if let Some(note) = notes.first() {
                self.mark(&note.list, span(&note.list, note.at_ms)).await?;
            }
            self.together(&self.put_note, notes.iter().map(row).collect()).await
        });
        all(puts.collect()).await
    }

    /// Rows of one partition, in one message.
    async fn together<R: SerializeRow>(&self, statement: &PreparedStatement, rows: Vec<R>) -> Result<(), Failed> {
        let mut batch = Batch::new(BatchType::Unlogged);
        batch.set_is_idempotent(true);
        rows.iter().for_each(|_| batch.append_statement(statement.clone()));
        self.session.batch(&batch, rows).await.map(drop).map_err(failed)
    }

    async fn put_rows(&self, write: &Write) -> Result<(), Failed> {
        self.put_events(write).await?;
        self.put_entries(write).await?;
        self.put_notes(&write.notes).await
    }

    async fn put_news(&self, writes: &[Write]) -> Result<(), Failed> {
        let row = {
            let places = writes.iter().flat_map(|write| write.put.iter().chain(&write.drop));
            self.news.lock().wrote(places.map(|(list, _)| list.as_str()))
        };
        match row {
            // Of two rows that overtake each other the later one stays.
            Some((me, written, lists)) => self.run(&self.put_news, (me, written, lists, written)).await,
            None => Ok(()),
        }
    }

    /// A list's version by what was heard so far. Nobody waits for the next news.
    fn version(self: &Arc<Self>, list: &str) -> Version {
        let mut news = self.news.lock();
        if news.is_due(Instant::now()) {
            let ready = self.clone();
            tokio::spawn(async move {
                let found = ready.ask(&ready.all_news, ()).await.ok();
                let rows = found.and_then(|found| found.rows::<news::Row>().ok()?.map(Result::ok).collect());
                ready.news.lock().heard(rows);
            });
        }
        news.version(list)
    }

    async fn put_card(&self, write: &Write) -> Result<(), Failed> {
        let card = &write.card;
        let text = serde_json::to_string(card).map_err(failed)?;
        let row = (
            &card.auction,
            card.phase.word(),
            &card.seller,
            card.at_ms.cast_signed(),
            text,
            write.body.as_deref().unwrap_or_default(),
            write.order().cast_signed(),
        );
        self.run(&self.put_card, row).await
    }

    /// Rows of a list, the newest first: from the newest of the `wanted` spans, and from others as long as there are too few.
    async fn newest<T, F: Future<Output = Result<Vec<T>, Failed>>>(
        &self,
        list: &str,
        wanted: impl RangeBounds<i32>,
        limit: usize,
        read: impl Fn(i32) -> F,
    ) -> Result<Vec<T>, Failed> {
        let heard = match self.known.of(list) {
            Some(spans) => spans,
            None => {
                let rows = self.ask(&self.spans, (list,)).await?;
                let spans = rows.rows::<(i32,)>().map_err(failed)?;
                let spans: Result<Vec<i32>, Failed> = spans.map(|row| Ok(row.map_err(failed)?.0)).collect();
                self.known.heard(list, spans?)
            }
        };
        let mut spans = heard.into_iter().filter(|span| wanted.contains(span));
        let mut rows = match spans.next() {
            Some(span) => read(span).await?,
            None => return Ok(Vec::new()),
        };
        let mut older = stream::iter(spans.map(&read)).buffered(SPANS);
        while rows.len() < limit
            && let Some(more) = older.try_next().await?
        {
            rows.extend(more);
        }
        rows.truncate(limit);
        Ok(rows)
    }

    /// One span of a list, from all its parts: `read` gives the rows of one.
    async fn entries<F: Future<Output = Result<QueryRowsResult, Failed>>>(
        &self,
        list: &str,
        read: impl Fn(i32) -> F,
    ) -> Result<Vec<Entry>, Failed> {
        let entry = |(age, auction, told): (i64, &str, &str)| Entry {
            at_ms: at_ms(age),
            auction: auction.into(),
            told: told.into(),
        };
        let found = try_join_all((0..parts(list)).map(read)).await?;
        let mut all = Vec::new();
        for rows in &found {
            for row in rows.rows().map_err(failed)? {
                all.push(entry(row.map_err(failed)?));
            }
        }
        if parts(list) > 1 {
            all.sort_by(|one, next| (next.at_ms, &one.auction).cmp(&(one.at_ms, &next.auction)));
        }
        Ok(all)
    }

    /// Rows of a list behind a place.
    async fn behind(&self, list: &str, after: Option<&Place>, limit: usize) -> Result<Vec<Entry>, Failed> {
        let ((age, id), many) = from(after, limit);
        let now_ms = wall_ms();
        let read = |span: i32| async move {
            let read = move |part| self.ask(&self.entries, (list, span, part, age, id, many));
            let rows = self.entries(list, read).await?;
            if rows.is_empty() && after.is_none() && self.known.forget(list, span) {
                let before_us = (now_ms.saturating_sub(MARKED_MS) * 1_000).cast_signed();
                // If that fails, whoever reads it next tries again.
                let _ = self.run(&self.drop_span, (before_us, list, span)).await;
            }
            Ok(rows)
        };
        self.newest(list, ..=upto(list, after), limit, read).await
    }

    /// The newest rows of a list, which are kept as its head.
    async fn shelve(&self, shelf: &Shelf, list: &str, version: Version, limit: usize) -> Result<Vec<Entry>, Failed> {
        self.known.doubt(list);
        let rows = self.behind(list, None, limit).await?;
        shelf.keep(list, Head::of(&rows, limit, version, wall_ms()));
        Ok(rows)
    }

    /// The newest rows of a list that aren't older than a time.
    async fn since(&self, list: &str, from_ms: u64, limit: usize) -> Result<Vec<Entry>, Failed> {
        let (age, many) = (age(from_ms), i32::try_from(limit).unwrap_or(i32::MAX));
        let read = |span| {
            let read = move |part| self.ask(&self.since, (list, span, part, age, many));
            self.entries(list, read)
        };
        self.newest(list, span(list, from_ms).., limit, read).await
    }
}

/// Does many things, some at a time; the first error ends it.
async fn all<F: Future<Output = Result<(), Failed>>>(work: Vec<F>) -> Result<(), Failed> {
    let mut under_way = stream::iter(work).buffer_unordered(TOGETHER);
    while under_way.try_next().await?.is_some() {}
    Ok(())
}

/// The newest span in which something may lie behind a place.
fn upto(list: &str, after: Option<&Place>) -> i32 {
    after.map_or(i32::MAX, |(at_ms, _)| span(list, *at_ms))
}

/// A place as rows have it, and how many are wanted.
fn from(after: Option<&Place>, limit: usize) -> ((i64, &str), i32) {
    let place = after.map_or((0, ""), |(at_ms, id)| (age(*at_ms), id.as_str()));
    (place, i32::try_from(limit).unwrap_or(i32::MAX))
}

#[async_trait]
impl Store for Cql {
    async fn card(&self, auction: &str) -> Result<Option<Card>, Failed> {
        let ready = self.ready().await?;
        let rows = ready.ask(&ready.card, (auction,)).await?;
        let text = rows.maybe_first_row::<(String,)>().map_err(failed)?;
        text.map(|(text,)| serde_json::from_str(&text).map_err(failed))
            .transpose()
    }

    async fn put(&self, writes: Vec<Write>) -> Result<(), Failed> {
        let ready = self.ready().await?;
        all(writes.iter().map(|write| ready.put_rows(write)).collect()).await?;
        ready.put_news(&writes).await?;
        // What is known of an auction comes last: until that is there, all the rest is written again.
        all(writes.iter().map(|write| ready.put_card(write)).collect()).await
    }

    async fn list(&self, list: &str, after: Option<Place>, limit: usize) -> Result<Vec<Entry>, Failed> {
        let ready = self.ready().await?;
        let version = ready.version(list);
        let mut head = match self.shelf.head(list, version) {
            Some(head) => head,
            None if after.is_none() => return ready.shelve(&self.shelf, list, version, limit).await,
            // One without rows: it counts what is read behind it.
            None => {
                let head = Head::of(&[], 0, version, wall_ms());
                self.shelf.keep(list, head.clone());
                head
            }
        };
        let renew = |many: usize| {
            let (shelf, ready, list) = (self.shelf.clone(), ready.clone(), list.to_owned());
            tokio::spawn(async move { ready.shelve(&shelf, &list, version, many.min(ROWS_MAX)).await });
        };
        if head.is_due() {
            // With what may have come meanwhile.
            renew(head.len() + limit);
        }
        if after.as_ref().is_some_and(|(at_ms, _)| *at_ms >= head.before_ms) {
            return ready.behind(list, after.as_ref(), limit).await;
        }
        let mut rows = match head.young(version, limit) {
            _ if after.is_some() => Vec::new(),
            Some(young) if version.is_fresh(Instant::now()) => young.to_vec(),
            Some(_) => ready.since(list, head.before_ms, limit).await?,
            None => {
                ready.known.doubt(list);
                let young = ready.since(list, head.before_ms, limit).await?;
                head = head.with_young(&young, limit, version);
                self.shelf.keep(list, head.clone());
                young
            }
        };
        let known = head.behind(after.as_ref(), limit - rows.len());
        rows.extend_from_slice(known);
        if rows.len() < limit && !head.is_whole {
            // From where it is known, or from where it was asked for, if that is further on.
            let last = known.last().map(Entry::place);
            let last = last.or(after).unwrap_or_else(|| head.beginning());
            let more = ready.behind(list, Some(&last), limit - rows.len()).await?;
            if let Some(longer) = head.with(&last, &more, limit - rows.len()) {
                self.shelf.keep(list, longer);
            } else if head.misses(more.len()) {
                renew(ROWS_MAX);
            }
            rows.extend(more);
        }
        Ok(rows)
    }

    async fn bodies(&self, auctions: Vec<String>) -> Result<Vec<Option<String>>, Failed> {
        let mut bodies = self.shelf.bodies(&auctions);
        let unknown = auctions.iter().zip(&bodies).filter(|(_, body)| body.is_none());
        let unknown: Vec<&String> = unknown.map(|(auction, _)| auction).collect();
        if !unknown.is_empty() {
            let ready = self.ready().await?;
            for some in unknown.chunks(BODIES) {
                let rows = ready.ask(&ready.bodies, (some,)).await?;
                for row in rows.rows::<(&str, &str)>().map_err(failed)? {
                    let (auction, body) = row.map_err(failed)?;
                    if !body.is_empty() {
                        self.shelf.keep_body(auction, body.into());
                        let places = auctions.iter().zip(&mut bodies).filter(|(id, _)| *id == auction);
                        places.for_each(|(_, place)| *place = Some(body.to_owned()));
                    }
                }
            }
        }
        Ok(bodies)
    }

    async fn events(&self, auction: &str, after: u64, limit: usize) -> Result<Vec<String>, Failed> {
        let ready = self.ready().await?;
        let (mut events, mut last, upto) = (Vec::new(), after, after.saturating_add(limit as u64));
        for part in (after + 1) / EVENTS_PART..=upto / EVENTS_PART {
            // A row may begin before what is wanted, and one that was written again may lie over the next.
            let from = last.cast_signed() - BATCH as i64;
            let row = (auction, part.cast_signed(), from, upto.cast_signed());
            let rows = ready.ask(&ready.events, row).await?;
            let before = last;
            for row in rows.rows::<(i64, String)>().map_err(failed)? {
                let (first, bodies) = row.map_err(failed)?;
                for (seq, body) in (first.cast_unsigned()..=upto).zip(bodies.split('\n')) {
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

    async fn note(&self, notes: Vec<Note>) -> Result<(), Failed> {
        self.ready().await?.put_notes(&notes).await
    }

    async fn notes(&self, list: &str, after: Option<Place>, limit: usize) -> Result<Vec<Note>, Failed> {
        let ready = self.ready().await?;
        let (place, many) = from(after.as_ref(), limit);
        let read = |span: i32| {
            let ready = &ready;
            async move {
                let rows = ready.ask(&ready.notes, (list, span, place.0, place.1, many)).await?;
                let rows = rows.rows::<(i64, String, i64, String)>().map_err(failed)?;
                let note = |(age, id, order, body): (i64, String, i64, String)| Note {
                    list: list.to_owned(),
                    at_ms: at_ms(age),
                    id,
                    order: order.cast_unsigned(),
                    body,
                };
                rows.map(|row| row.map(note).map_err(failed)).collect()
            }
        };
        let wanted = ..=upto(list, after.as_ref());
        ready.newest(list, wanted, limit, read).await
    }

    async fn offset(&self, shard: u32) -> Result<Offset, Failed> {
        let ready = self.ready().await?;
        let rows = ready.ask(&ready.offset, (shard.cast_signed(),)).await?;
        let found = rows.maybe_first_row::<(i64, i64, i64)>().map_err(failed)?;
        let (epoch, settled, at_ms) = found.unwrap_or_default();
        Ok(Offset {
            epoch: epoch.cast_unsigned(),
            settled: settled.cast_unsigned(),
            at_ms: at_ms.cast_unsigned(),
        })
    }

    async fn reach(&self, shard: u32, offset: Offset) -> Result<(), Failed> {
        let ready = self.ready().await?;
        let Offset { epoch, settled, at_ms } = offset;
        let row = (
            shard.cast_signed(),
            epoch.cast_signed(),
            settled.cast_signed(),
            at_ms.cast_signed(),
        );
        ready.run(&ready.reach, row).await
    }
}
