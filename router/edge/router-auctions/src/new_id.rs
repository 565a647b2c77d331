//! Generates the ids of auctions and shows, on the seller's home shard if there is one.
//!
//! With an idempotency key, an id is a function of the request and the shard count alone. Changing that function would
//! let a retry during a rolling upgrade create a second auction. Releases up to 0.4.0 derived another id for a lot of a
//! seller without a home shard, so [`new_lot_id`] first looks for a lot under that one.

use auction::{Id, Reason};
use commerce_core::{context::Context, ports::Consistency};
use commerce_shows::rehearsals;
use commerce_types::ids::ShowId;
use placement::{ClusterMap, ShardId};
use router_core::{
    http::problem::{EdgeCode, Problem},
    util::{
        home_shard::{first_on, home_shard},
        ids::base32,
    },
};
use serde::Deserialize;
use utoipa::IntoParams;

/// Where to create an auction or a show.
#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub struct ShardQuery {
    /// Generate an id on this shard. The default is the seller's shard, or any for a show of a seller without a home
    /// shard.
    #[param(minimum = 1, maximum = 4096)]
    pub shard: Option<u32>,
}

/// What an id is for.
#[derive(Clone, Copy)]
pub enum IdKind {
    Auction,
    Show,
    /// The copy of a lot. Its key is that lot's id.
    Relisting,
}

impl IdKind {
    fn seed(self, seller: &Id, key: &Id) -> u64 {
        let kind = match self {
            IdKind::Auction => "auction",
            IdKind::Show => "show",
            IdKind::Relisting => "relisting",
        };
        let digest = ring::digest::digest(&ring::digest::SHA256, format!("{kind} of {seller} {key}").as_bytes());
        let first = digest.as_ref().first_chunk();
        first.map_or(0, |first| u64::from_be_bytes(*first))
    }

    fn id(self, bits: u64) -> Option<Id> {
        let name = base32(bits, 10);
        match self {
            IdKind::Auction | IdKind::Relisting => Id::parse(&name),
            IdKind::Show => ShowId::from_name(&name).map(|show| show.as_id().clone()),
        }
    }
}

/// Generates an id on `shard`, or else on the seller's home shard. A retry with the same key gets the same id.
pub fn new_id(
    map: &ClusterMap,
    kind: IdKind,
    seller: &Id,
    key: Option<&Id>,
    shard: Option<u32>,
) -> Result<Id, Problem> {
    let unavailable = || Problem::edge(EdgeCode::Unavailable);
    let seed = key.map_or_else(rand::random, |key| kind.seed(seller, key));
    let anywhere = kind.id(seed).ok_or_else(unavailable)?;
    let Some(target) = shard.map(ShardId).or_else(|| home_shard(map, seller)) else {
        return Ok(anywhere);
    };
    // An edge that has no map yet would choose another id than the others.
    if map.shards == 0 {
        return Err(unavailable());
    }
    if !(1..=map.shards).contains(&target.0) {
        return Err(Problem::reason(Reason::Invalid).with_field("shard", format!("must be from 1 to {}", map.shards)));
    }
    let candidates = (0..u64::MAX).map_while(|draw| kind.id(seed.wrapping_add(draw)));
    Ok(first_on(map, candidates, |shard| shard == target).unwrap_or(anywhere))
}

/// Generates a lot's id on its seller's shard, where its sale needs no other shard. A retry with the same key gets the
/// id of the lot that it has created.
#[erased::boxed]
pub async fn new_lot_id(
    cx: &Context,
    map: &ClusterMap,
    kind: IdKind,
    seller: &Id,
    key: Option<&Id>,
) -> Result<Id, Problem> {
    let anywhere = new_id(map, kind, seller, key, None)?;
    let with_seller = new_id(map, kind, seller, key, Some(map.shard_of(seller.as_str()).0))?;
    if key.is_none() || with_seller == anywhere {
        return Ok(with_seller);
    }
    let earlier = cx.ports.cluster.auction(&anywhere, Consistency::Linearizable).await?;
    let is_retry = earlier.is_some_and(|lot| lot.definition.seller == *seller);
    Ok(if is_retry { anywhere } else { with_seller })
}

/// Generates the id of a draft for a seller's rehearsal. A retry with the same key gets the same id.
pub(crate) async fn new_rehearsal_lot_id(
    cx: &Context,
    show: &str,
    seller: &Id,
    key: Option<&Id>,
) -> Result<Id, Problem> {
    let invalid = || Problem::reason(Reason::Invalid).with_field("rehearsal", "must be the id of a rehearsal");
    let show = Id::parse(show).and_then(|id| ShowId::parse(&id));
    let show = show.filter(ShowId::is_rehearsal).ok_or_else(invalid)?;
    let key = key.map_or_else(|| base32(rand::random(), 12), String::from);
    Ok(rehearsals::reserve_draft(cx, &show, seller, &key).await?)
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOMED: &str = "m-3f9c0a51d7e2b8846c1f0db0a7ed0002";

    fn generate(shards: u32, kind: IdKind, seller: &str) -> Option<String> {
        let map = ClusterMap {
            shards,
            ..ClusterMap::default()
        };
        let [seller, key] = [seller, "k1"].map(|id| Id::parse(id).unwrap());
        Some(new_id(&map, kind, &seller, Some(&key), None).ok()?.to_string())
    }

    #[test]
    fn a_seller_without_a_home_gets_the_ids_of_release_0_2_0() {
        for (kind, seller, id) in [
            (IdKind::Auction, "m-3f9c0a51d7e2b8846c1f0d92ab47e105", "bnvmjd1hwk"),
            (IdKind::Show, "guest-lou-x7k2m9ab", "show-xaqwk8p6b1qjx2"),
            (IdKind::Relisting, "m-ann", "3g7622fcp3"),
        ] {
            assert_eq!(generate(16, kind, seller).unwrap(), id);
        }
    }

    #[test]
    fn ids_land_on_the_home_shard_at_any_shard_count() {
        for shards in [1, 2, 16, 4096] {
            for kind in [IdKind::Auction, IdKind::Show, IdKind::Relisting] {
                for seller in [HOMED, "guest-ann-x7k2o9ab"] {
                    let id = generate(shards, kind, seller).unwrap();
                    assert_eq!(placement::shard_of(&id, shards), placement::shard_of(seller, shards));
                }
            }
        }
    }

    #[test]
    fn an_edge_without_a_map_does_not_guess() {
        assert_eq!(generate(0, IdKind::Auction, HOMED), None);
    }
}
