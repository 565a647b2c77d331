//! Places users and what they sell in a region, by drawing ids until one hashes to a suitable shard.
//!
//! A user who is created at an edge in a market gets an id on a shard of that market, and the id's form says so. That
//! shard is the user's *home shard*. It depends on neither the region policy nor the edge, so an id that is derived
//! from it and an idempotency key is the same in every retry, without a read or a stored choice.

use auction::Id;
use marketplace::account::is_home_id;
use placement::{ClusterMap, ShardId};

/// Candidates to try for each shard of the cluster. A search for one shard fails with a probability below e^-32.
const DRAWS_PER_SHARD: usize = 32;
/// The length of the random end of a guest's id.
const GUEST_TAIL_LEN: usize = 8;
/// The letters that Crockford's base 32 omits. Only the tail of a guest with a home shard contains one.
const HOME_LETTERS: [char; 4] = ['i', 'l', 'o', 'u'];

/// `None` for a user who was not created in a market.
pub fn home_shard(map: &ClusterMap, user: &Id) -> Option<ShardId> {
    let tail = user.as_str().strip_prefix("guest-").and_then(|rest| {
        let (_, end) = rest.rsplit_once('-')?;
        end.get(end.len().checked_sub(GUEST_TAIL_LEN)?..)
    });
    let has_home = is_home_id(user) || tail.is_some_and(|tail| tail.contains(HOME_LETTERS));
    has_home.then(|| map.shard_of(user.as_str()))
}

/// Random ends for the id of a guest with a home shard. There are over 2^40 of them.
pub fn guest_tails() -> impl Iterator<Item = String> {
    let tail = || {
        let digits = (0..GUEST_TAIL_LEN).filter_map(|_| char::from_digit(rand::random_range(0..36), 36));
        digits.collect::<String>()
    };
    std::iter::repeat_with(tail).filter(|tail| tail.contains(HOME_LETTERS))
}

/// The first candidate whose shard is homed in `region`. `None` if the region is not a market.
pub fn first_in_market(map: &ClusterMap, region: &str, candidates: impl Iterator<Item = Id>) -> Option<Id> {
    let is_local = |shard| map.home_region(shard) == Some(region);
    let is_market = map.has_markets() && (1..=map.shards).map(ShardId).any(is_local);
    is_market.then(|| first_on(map, candidates, is_local))?
}

/// The first candidate that hashes to a suitable shard, within a bounded search.
pub fn first_on(
    map: &ClusterMap,
    candidates: impl Iterator<Item = Id>,
    is_suitable: impl Fn(ShardId) -> bool,
) -> Option<Id> {
    let mut candidates = candidates.take(DRAWS_PER_SHARD * map.shards as usize);
    candidates.find(|id| is_suitable(map.shard_of(id.as_str())))
}
