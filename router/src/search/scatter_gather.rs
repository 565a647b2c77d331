//! The archive's lists of auctions, whole.
//!
//! One archive for all nodes has them all. Where each node has its own, it has the auctions of shards that have a replica there: then one node speaks
//! for each shard, this one for all that it can, so that a cluster of three asks nobody. What a node still has of shards that have left it is old,
//! and left out. Where a node gives no answer, one of the other replicas speaks.

use super::{active_cache, handlers::away};
use crate::{edge::State, history::records, http::problem::Problem, ports::Freshness, util::bounded::make_room};
use archive::{Archive, Entry, Place};
use auction::{Id, Phase};
use futures_util::future::{join_all, try_join_all};
use placement::{NodeId, ShardId};
use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

/// Auctions of other nodes whose bodies are remembered.
const BODIES: usize = 1_000;

/// Rows of lists, the newest first.
pub(crate) struct Piece {
    pub(crate) rows: Vec<Entry>,
    /// Where they go on; none: that was all.
    pub(crate) next: Option<Place>,
}

impl Piece {
    /// Several as one. It ends where the first of them does: what that one has next may come before the others' rows.
    fn merged(pieces: Vec<Piece>) -> Piece {
        let pieces = match <[Piece; 1]>::try_from(pieces) {
            Ok([only]) => return only,
            Err(several) => several,
        };
        let ends = pieces.iter().filter_map(|piece| piece.next.clone());
        let next = ends.min_by_key(|(at_ms, id)| (Reverse(*at_ms), id.clone()));
        let mut rows: Vec<Entry> = pieces.into_iter().flat_map(|piece| piece.rows).collect();
        rows.sort_by(|one, other| (other.at_ms, &one.auction).cmp(&(one.at_ms, &other.auction)));
        if let Some((at_ms, id)) = &next {
            let known = rows.partition_point(|row| (*at_ms, &*row.auction) <= (row.at_ms, id.as_str()));
            rows.truncate(known);
        }
        Piece { rows, next }
    }
}

/// Where lists are read for one answer.
pub(crate) struct Lists<'s> {
    state: &'s Arc<State>,
    archive: &'s Archive,
    /// Who speaks for each shard.
    speakers: BTreeMap<ShardId, NodeId>,
    /// Who gave no answer.
    silent: BTreeSet<NodeId>,
    /// Shards that nobody speaks for.
    pub(crate) missing: BTreeSet<u32>,
}

impl<'s> Lists<'s> {
    pub(crate) fn of(state: &'s Arc<State>) -> Result<Lists<'s>, Problem> {
        let mut lists = Lists {
            state,
            archive: state.ports.archive.as_ref().ok_or_else(away)?,
            speakers: BTreeMap::new(),
            silent: BTreeSet::new(),
            missing: BTreeSet::new(),
        };
        lists.choose();
        Ok(lists)
    }

    fn me(&self) -> NodeId {
        self.state.ports.map.me()
    }

    /// Finds who speaks for each shard.
    fn choose(&mut self) {
        let routes = &self.state.routes;
        self.speakers.clear();
        for shard in (1..=routes.map().shards).map(ShardId) {
            let nodes = if self.archive.is_shared() {
                vec![self.me()]
            } else {
                routes.near(shard)
            };
            if let Some(node) = nodes.into_iter().find(|node| !self.silent.contains(node)) {
                self.speakers.insert(shard, node);
            } else {
                self.missing.insert(shard.0);
            }
        }
    }

    /// What follows a place in these lists, as one: at most `many` rows of each.
    pub(crate) async fn piece(
        &mut self,
        lists: &[String],
        after: Option<&Place>,
        many: usize,
    ) -> Result<Piece, Problem> {
        loop {
            let nodes: BTreeSet<NodeId> = self.speakers.values().copied().collect();
            if nodes.is_empty() {
                return Err(away());
            }
            let this = &*self;
            let told = nodes.into_iter().map(|node| async move {
                let piece = this.ask(node, lists, after, many).await;
                piece.ok_or(node)
            });
            let told: Vec<Result<Piece, NodeId>> = join_all(told).await;
            let silent: Vec<NodeId> = told.iter().filter_map(|told| told.as_ref().err().copied()).collect();
            if silent.is_empty() {
                return Ok(Piece::merged(told.into_iter().flatten().collect()));
            }
            // What ails this node's own archive its operators are told (`/readyz`): others don't hide it.
            if silent.contains(&self.me()) {
                return Err(away());
            }
            self.silent.extend(silent);
            self.choose();
        }
    }

    /// What this node has of a list.
    async fn here(&self, list: &str, after: Option<&Place>, many: usize) -> Result<Vec<Entry>, Problem> {
        if self.archive.is_shared() && active_cache::LISTS.contains(&list) {
            return active_cache::list(self.state, self.archive, list, after, many).await;
        }
        self.archive.list(list, after.cloned(), many).await.map_err(|_| away())
    }

    /// What a node has of these lists, of the shards that it speaks for. None: it gives no answer.
    async fn ask(&self, node: NodeId, lists: &[String], after: Option<&Place>, many: usize) -> Option<Piece> {
        let found = if node == self.me() {
            let asked: Vec<_> = lists.iter().map(|list| self.here(list, after, many)).collect();
            try_join_all(asked).await.ok()?
        } else {
            let chats = &self.state.ports.chats;
            chats.listed(node, lists, after.cloned(), many).await.ok()?
        };
        let map = self.state.routes.map();
        let piece = |mut rows: Vec<Entry>| {
            let last = rows.last().filter(|_| rows.len() >= many);
            let next = last.map(Entry::place);
            if !self.archive.is_shared() {
                rows.retain(|row| self.speakers.get(&map.shard_of(&row.auction)) == Some(&node));
            }
            Piece { rows, next }
        };
        Some(Piece::merged(found.into_iter().map(piece).collect()))
    }

    /// What is shown of auctions that are over. What this node's archive doesn't have, their shards do.
    pub(crate) async fn bodies(&self, auctions: Vec<String>) -> Result<Vec<Option<String>>, Problem> {
        let known = self.archive.bodies(auctions.clone()).await.map_err(|_| away())?;
        if self.archive.is_shared() {
            return Ok(known);
        }
        let body = |(auction, known): (String, Option<String>)| async move {
            match known {
                Some(body) => Some(body),
                None => self.shown(&auction).await,
            }
        };
        Ok(join_all(auctions.into_iter().zip(known).map(body)).await)
    }

    async fn shown(&self, auction: &str) -> Option<String> {
        let bodies = &self.state.bodies;
        let known = bodies.lock().get(auction).cloned();
        if known.is_some() {
            return known;
        }
        let id = Id::parse(auction)?;
        let (routes, shards) = (&self.state.routes, &self.state.ports.shards);
        let shard = routes.shard_of(&id);
        let read = |node| shards.read(node, shard, &id, Freshness::AtLeast(0));
        let view = routes.nearest(shard, read).await.ok()?;
        let is_over = matches!(view.phase, Phase::Closed(_)) && !view.is_private();
        let body = is_over.then(|| records::auction(&view, shard.0))?;
        // What is over changes no more.
        let mut bodies = bodies.lock();
        make_room(&mut bodies, BODIES, |_| false);
        bodies.insert(auction.to_owned(), body.clone());
        Some(body)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn piece(rows: &[(u64, &str)], is_all: bool) -> Piece {
        let entry = |(at_ms, auction): &(u64, &str)| Entry {
            at_ms: *at_ms,
            auction: (*auction).into(),
            told: "".into(),
        };
        let last = rows.last().filter(|_| !is_all);
        Piece {
            rows: rows.iter().map(entry).collect(),
            next: last.map(|(at_ms, id)| (*at_ms, (*id).to_owned())),
        }
    }

    #[test]
    fn lists_of_several_nodes_are_one_without_a_gap() {
        let one = [(9, "a"), (5, "c"), (5, "e")];
        let other = [(7, "b"), (5, "d"), (3, "f")];
        // whether the first and the second were all | what is known, and whether it goes on
        for (is_all, wanted, goes_on) in [
            ((true, true), "abcdef", false),
            ((false, true), "abcde", true),
            ((true, false), "abcdef", true),
            ((false, false), "abcde", true),
        ] {
            let merged = Piece::merged(vec![piece(&other, is_all.1), piece(&one, is_all.0)]);
            let ids: String = merged.rows.iter().map(|row| &*row.auction).collect();
            assert_eq!((ids.as_str(), merged.next.is_some()), (wanted, goes_on), "{is_all:?}");
        }
        let begun = Piece::merged(vec![piece(&other, true), piece(&one[..1], false)]);
        assert_eq!(
            begun.rows.len(),
            1,
            "what comes next there may be newer than the others' rows"
        );
    }
}
