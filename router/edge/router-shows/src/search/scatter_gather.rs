//! Reads the archive's auction lists across the cluster.
//!
//! A shared archive has complete lists. A per-node archive covers only the shards replicated on that node, so one node
//! is chosen per shard and the results are merged. The local node is preferred, so a three-node cluster needs no remote
//! call. A node's rows for other shards are stale and are ignored. If a node does not respond, another replica takes
//! its place.
//!
//! The local indexes beside a shared archive are read like per-node archives. If this node's is incomplete, or no
//! replica of some shard responds, the reader continues in the shared archive's lists.

use super::{SearchState, active_cache};
use archive::{Archive, Cursor, ListEntry};
use auction::{Id, Phase};
use futures_util::future::{join_all, try_join_all};
use placement::{NodeId, ShardId};
use router_core::{
    http::problem::Problem,
    ports::{Freshness, PortError},
    records,
    routing::RouteError,
};
use router_history::archive_unavailable;
use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::{Duration, Instant},
};

/// How long a closed auction from a shard is cached. Only a restore can change it.
const BODY_TTL: Duration = Duration::from_secs(60);

/// A batch of list rows, newest first.
pub struct RowBatch {
    pub rows: Vec<ListEntry>,
    /// The position to continue from, or `None` at the end.
    pub next: Option<Cursor>,
}

impl RowBatch {
    /// Merges batches, truncated at the earliest continuation point, because that batch's next rows may sort before the
    /// others' remaining rows.
    fn merged(batches: Vec<RowBatch>) -> RowBatch {
        let batches = match <[RowBatch; 1]>::try_from(batches) {
            Ok([only]) => return only,
            Err(several) => several,
        };
        let ends = batches.iter().filter_map(|batch| batch.next.clone());
        let next = ends.min_by_key(|(at_ms, id)| (Reverse(*at_ms), id.clone()));
        let mut rows: Vec<ListEntry> = batches.into_iter().flat_map(|batch| batch.rows).collect();
        rows.sort_by(|one, other| (other.at_ms, &one.auction).cmp(&(one.at_ms, &other.auction)));
        if let Some((at_ms, id)) = &next {
            let known = rows.partition_point(|row| (*at_ms, &*row.auction) <= (row.at_ms, id.as_str()));
            rows.truncate(known);
        }
        RowBatch { rows, next }
    }
}

/// Reads lists for one request.
pub struct ListReader<'s> {
    state: &'s Arc<SearchState>,
    archive: &'s Archive,
    /// This node can read the complete lists.
    is_shared: bool,
    /// The shared archive's lists that can replace those of the local indexes.
    fallback: Option<&'s [String]>,
    /// The node chosen for each shard.
    sources: BTreeMap<ShardId, NodeId>,
    /// Nodes that did not respond.
    failed: BTreeSet<NodeId>,
    /// Shards with no reachable replica.
    pub missing: BTreeSet<u32>,
}

impl<'s> ListReader<'s> {
    pub fn of(state: &'s Arc<SearchState>) -> Result<ListReader<'s>, Problem> {
        ListReader::new(state, state.archive.as_ref().is_some_and(Archive::is_shared))
    }

    /// With a `fallback`, reads the nodes' local indexes for as long as they cover every shard.
    pub(crate) fn with_fallback(
        state: &'s Arc<SearchState>,
        fallback: Option<&'s [String]>,
    ) -> Result<ListReader<'s>, Problem> {
        if fallback.is_none() {
            return ListReader::of(state);
        }
        Ok(ListReader {
            fallback,
            ..ListReader::new(state, false)?
        })
    }

    /// The ids of up to `limit` sellers whose names match a query. Only an account's replicas index its name.
    pub(crate) async fn sellers_named(
        state: &'s Arc<SearchState>,
        query: &str,
        limit: usize,
    ) -> Result<Vec<Arc<str>>, Problem> {
        let lists = [format!("{}{query}", archive::NAME_LIST_PREFIX)];
        let batch = ListReader::new(state, false)?.next_batch(&lists, None, limit).await?;
        Ok(batch.rows.into_iter().take(limit).map(|row| row.auction).collect())
    }

    fn new(state: &'s Arc<SearchState>, is_shared: bool) -> Result<ListReader<'s>, Problem> {
        let mut lists = ListReader {
            state,
            archive: state.archive.as_ref().ok_or_else(archive_unavailable)?,
            is_shared,
            fallback: None,
            sources: BTreeMap::new(),
            failed: BTreeSet::new(),
            missing: BTreeSet::new(),
        };
        lists.choose_sources();
        Ok(lists)
    }

    fn me(&self) -> NodeId {
        self.state.routes.me()
    }

    /// Chooses a node for each shard.
    fn choose_sources(&mut self) {
        let routes = &self.state.routes;
        self.sources.clear();
        for shard in (1..=routes.map().shards).map(ShardId) {
            let nodes = if self.is_shared {
                vec![self.me()]
            } else {
                routes.replicas_by_preference(shard)
            };
            if let Some(node) = nodes.into_iter().find(|node| !self.failed.contains(node)) {
                self.sources.insert(shard, node);
            } else {
                self.missing.insert(shard.0);
            }
        }
    }

    /// Reads up to `limit` rows of each list after a position, and merges them.
    pub async fn next_batch(
        &mut self,
        lists: &[String],
        after: Option<&Cursor>,
        limit: usize,
    ) -> Result<RowBatch, Problem> {
        loop {
            let is_degraded = !self.missing.is_empty() || self.failed.contains(&self.me());
            if is_degraded && self.fallback.is_some() && !self.is_shared {
                self.is_shared = true;
                self.failed.clear();
                self.missing.clear();
                self.choose_sources();
            }
            let lists = self.fallback.filter(|_| self.is_shared).unwrap_or(lists);
            let nodes: BTreeSet<NodeId> = self.sources.values().copied().collect();
            if nodes.is_empty() {
                return Err(archive_unavailable());
            }
            // A recovery can begin or end during the read.
            let was_recovering = self.archive.is_recovering();
            let this = &*self;
            let responses = nodes.into_iter().map(|node| async move {
                let batch = this.read_from(node, lists, after, limit).await;
                batch.ok_or(node)
            });
            let responses: Vec<Result<RowBatch, NodeId>> = join_all(responses).await;
            let failed: Vec<NodeId> = responses
                .iter()
                .filter_map(|responses| responses.as_ref().err().copied())
                .collect();
            if failed.is_empty() {
                return Ok(RowBatch::merged(responses.into_iter().flatten().collect()));
            }
            // Do not mask a failure of the local archive, unless it is repairing itself.
            let is_recovering = was_recovering || self.archive.is_recovering();
            let has_substitute = is_recovering || (!self.is_shared && self.fallback.is_some());
            if failed.contains(&self.me()) && !has_substitute {
                return Err(archive_unavailable());
            }
            self.failed.extend(failed);
            self.choose_sources();
        }
    }

    /// Reads a list from this node.
    async fn read_local(&self, list: &str, after: Option<&Cursor>, limit: usize) -> Result<Vec<ListEntry>, Problem> {
        if self.is_shared && active_cache::LISTS.contains(&list) {
            return active_cache::list(self.state, self.archive, list, after, limit).await;
        }
        self.archive
            .list(list, after.cloned(), limit)
            .await
            .map_err(|_| archive_unavailable())
    }

    /// Reads the lists from one node and keeps the rows of its assigned shards. `None` if it does not respond.
    async fn read_from(
        &self,
        node: NodeId,
        lists: &[String],
        after: Option<&Cursor>,
        limit: usize,
    ) -> Option<RowBatch> {
        let found = if node == self.me() {
            let reads: Vec<_> = lists.iter().map(|list| self.read_local(list, after, limit)).collect();
            try_join_all(reads).await.ok()?
        } else {
            let chats = &self.state.chats;
            chats.archive_lists(node, lists, after.cloned(), limit).await.ok()?
        };
        let map = self.state.routes.map();
        let batch = |mut rows: Vec<ListEntry>| {
            let last = rows.last().filter(|_| rows.len() >= limit);
            let next = last.map(ListEntry::cursor);
            if !self.is_shared {
                rows.retain(|row| self.sources.get(&map.shard_of(&row.auction)) == Some(&node));
            }
            RowBatch { rows, next }
        };
        Some(RowBatch::merged(found.into_iter().map(batch).collect()))
    }

    /// The JSON of closed auctions, from the archive or else from their shards. An unreadable shard becomes `missing`.
    pub(crate) async fn bodies(&mut self, auctions: Vec<String>) -> Result<Vec<Option<String>>, Problem> {
        if auctions.is_empty() {
            return Ok(Vec::new());
        }
        let known = self
            .archive
            .bodies(auctions.clone())
            .await
            .map_err(|_| archive_unavailable())?;
        if self.is_shared {
            return Ok(known);
        }
        let history = self
            .archive
            .history_version()
            .await
            .map_err(|_| archive_unavailable())?;
        let this = &*self;
        let body = |(auction, known): (String, Option<String>)| async move {
            // A node's archive misses the restores of shards that it no longer replicates.
            let shard = this.state.routes.map().shard_of(&auction);
            let is_current = this.archive.is_shared() || this.sources.get(&shard) == Some(&this.me());
            if is_current && known.is_some() {
                return Ok(known);
            }
            match this.fetch_body(&auction, history).await {
                Err(RouteError::Unavailable) => Err(shard.0),
                fetched => Ok(fetched.ok()),
            }
        };
        let bodies: Vec<Result<Option<String>, u32>> = join_all(auctions.into_iter().zip(known).map(body)).await;
        self.missing
            .extend(bodies.iter().filter_map(|body| body.as_ref().err().copied()));
        Ok(bodies.into_iter().map(Result::unwrap_or_default).collect())
    }

    /// Reads the nearest replica that has applied the close. It needs no leader.
    async fn fetch_body(&self, auction: &str, history: u64) -> Result<String, RouteError> {
        let key = format!("{auction}/{history}");
        let bodies = &self.state.closed_bodies;
        if let Some((read_at, body)) = bodies.get(&key)
            && read_at.elapsed() < BODY_TTL
        {
            return Ok(body);
        }
        let id = &Id::parse(auction).ok_or(RouteError::NotFound)?;
        let routes = &self.state.routes;
        let shard = routes.shard_of(id);
        let read = move |node| async move {
            let view = routes.auctions.read(node, shard, id, Freshness::AtLeast(0)).await?;
            let is_closed = matches!(view.phase, Phase::Closed(_)) && !view.is_private();
            is_closed
                .then(|| records::auction(&view, shard.0))
                .ok_or(PortError::NotFound)
        };
        let body = routes.nearest(shard, read).await?;
        bodies.insert(key, (Instant::now(), body.clone()));
        Ok(body)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn piece(rows: &[(u64, &str)], is_all: bool) -> RowBatch {
        let entry = |(at_ms, auction): &(u64, &str)| ListEntry {
            at_ms: *at_ms,
            auction: (*auction).into(),
            search_fields: "".into(),
        };
        let last = rows.last().filter(|_| !is_all);
        RowBatch {
            rows: rows.iter().map(entry).collect(),
            next: last.map(|(at_ms, id)| (*at_ms, (*id).to_owned())),
        }
    }

    #[test]
    fn batches_merge_without_gaps() {
        let one = [(9, "a"), (5, "c"), (5, "e")];
        let other = [(7, "b"), (5, "d"), (3, "f")];
        // whether each batch is complete | expected ids | whether more follow
        for (is_all, expected, goes_on) in [
            ((true, true), "abcdef", false),
            ((false, true), "abcde", true),
            ((true, false), "abcdef", true),
            ((false, false), "abcde", true),
        ] {
            let merged = RowBatch::merged(vec![piece(&other, is_all.1), piece(&one, is_all.0)]);
            let ids: String = merged.rows.iter().map(|row| &*row.auction).collect();
            assert_eq!((ids.as_str(), merged.next.is_some()), (expected, goes_on), "{is_all:?}");
        }
        let begun = RowBatch::merged(vec![piece(&other, true), piece(&one[..1], false)]);
        assert_eq!(
            begun.rows.len(),
            1,
            "that batch's next rows may be newer than the other batches' rows"
        );
    }
}
