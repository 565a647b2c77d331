//! The index of sellers by display name.
//!
//! It is kept in memory and derived from the accounts of this node's replicas. No name is ever written to the archive,
//! so a rename or an erasure leaves nothing behind in either backend. A search joins the sellers that it finds here with
//! their stored `seller/ID` lists.

use crate::{ListEntry, TextQuery, terms::index_terms};
use parking_lot::RwLock;
use std::{
    collections::{BTreeMap, HashMap},
    sync::Arc,
};

/// The list `name/QUERY` has the sellers whose names match. A row's id is the seller's, and its time is the rank.
pub const NAME_LIST_PREFIX: &str = "name/";
/// Names examined per shard and query, which bounds the cost of a common term.
const CANDIDATES_MAX: usize = 256;

/// The sellers of one shard.
struct ShardNames {
    /// Seller id and name, shortest name first.
    sellers: Vec<(Arc<str>, String)>,
    /// Ascending positions in `sellers`, by index term.
    by_term: HashMap<String, Vec<usize>>,
}

impl ShardNames {
    fn new(sellers: impl IntoIterator<Item = (Arc<str>, String)>) -> ShardNames {
        let mut sellers: Vec<(Arc<str>, String)> = sellers.into_iter().collect();
        sellers.sort_by_key(|(_, name)| name.len());
        let mut by_term: HashMap<String, Vec<usize>> = HashMap::new();
        for (position, (_, name)) in sellers.iter().enumerate() {
            for term in index_terms(name) {
                by_term.entry(term).or_default().push(position);
            }
        }
        ShardNames { sellers, by_term }
    }
}

/// Sellers' names by shard.
#[derive(Default)]
pub struct SellerIndex {
    shards: RwLock<BTreeMap<u32, ShardNames>>,
}

impl SellerIndex {
    /// Replaces a shard's sellers with these pairs of id and name. Takes several microseconds per seller.
    pub fn replace(&self, shard: u32, sellers: impl IntoIterator<Item = (Arc<str>, String)>) {
        let names = ShardNames::new(sellers);
        let previous = self.shards.write().insert(shard, names);
        // Freed outside the lock.
        drop(previous);
    }

    /// Up to `limit` sellers whose names match. Shorter names rank higher, because they are closer to the query.
    pub(crate) fn find(&self, text: &str, limit: usize) -> Vec<ListEntry> {
        let query = TextQuery::parse(text);
        let (terms, shards) = (query.lookups(), self.shards.read());
        let mut candidates: Vec<(usize, &Arc<str>, &str)> = Vec::new();
        for shard in shards.values() {
            let positions = terms.iter().filter_map(|term| shard.by_term.get(term));
            let positions = positions.flat_map(|all| all.iter().take(CANDIDATES_MAX));
            let sellers = positions.map(|position| &shard.sellers[*position]);
            candidates.extend(sellers.map(|(id, name)| (name.len(), id, name.as_str())));
        }
        candidates.sort_unstable();
        candidates.dedup();
        let matching = candidates.into_iter().filter(|(.., name)| query.matches(name));
        let row = |(length, id, _): (usize, &Arc<str>, &str)| ListEntry {
            at_ms: u64::MAX - length as u64,
            auction: id.clone(),
            search_fields: "".into(),
        };
        matching.take(limit).map(row).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sellers_are_found_by_their_current_names() {
        let index = SellerIndex::default();
        let set = |shard: u32, sellers: &[(&str, &str)]| {
            index.replace(
                shard,
                sellers.iter().map(|(id, name)| (Arc::from(*id), (*name).to_owned())),
            );
        };
        let find = |text: &str, limit: usize| -> Vec<String> {
            index.find(text, limit).iter().map(|row| row.cursor().1).collect()
        };
        set(1, &[("a", "Sora's Antiques"), ("b", "김소라 공방"), ("c", "Sorbet")]);
        set(2, &[("d", "Sóra")]);
        assert_eq!(find("sora", 9), ["d", "a"]);
        assert_eq!(find("sora", 1), ["d"]);
        assert_eq!(find("소라공방", 9), ["b"]);
        assert_eq!((find("", 9).len(), find("s", 9).len()), (0, 0));
        set(1, &[("a", "Mina")]);
        assert_eq!(find("sora", 9), ["d"]);
        assert_eq!(find("mina", 9), ["a"]);
        assert_eq!(find("소라", 9).len(), 0);
    }
}
