//! Reads a show: its header, and the records of those lots that this node's cache lacks.
//!
//! Every read fetches the header and checks the lots against its digest, so the cache never makes a result stale.

use super::{
    ONLY, ShowRecord, StoredShow,
    chain::{LotChain, LotRecord, SeenRecords},
};
use commerce_core::{
    context::Context,
    records::{Page, RecordKind, Stored, contention},
};
use commerce_types::{
    error::{Error, Result},
    ids::ShowId,
};
use quick_cache::{Weighter, sync::Cache};

/// The lots that a node caches. Each takes about 0.5 KB.
const CACHED_LOTS: u64 = 64_000;
/// Sizes the cache's shards, each of which must have room for many of the longest shows.
const EXPECTED_SHOWS: usize = 64;
/// Each further attempt means that the show has changed twice during the previous one.
const READ_ATTEMPTS: usize = 32;

#[derive(Clone)]
struct LotCount;

impl Weighter<ShowId, LotChain> for LotCount {
    fn weight(&self, _: &ShowId, chain: &LotChain) -> u64 {
        chain.digest.count as u64 + 1
    }
}

struct ChainCache(Cache<ShowId, LotChain, LotCount>);

impl Default for ChainCache {
    fn default() -> ChainCache {
        ChainCache(Cache::with_weighter(EXPECTED_SHOWS, CACHED_LOTS, LotCount))
    }
}

pub(super) fn cache(cx: &Context, id: &ShowId, chain: LotChain) {
    cx.locals.get::<ChainCache>().0.insert(id.clone(), chain);
}

/// Reads a show, if it exists.
#[erased::boxed]
pub async fn find(cx: &Context, id: &ShowId) -> Result<Option<StoredShow>> {
    // Taken before the header is read, so that only a restore can make it the newer of the two.
    let cached = cx.locals.get::<ChainCache>().0.get(id).unwrap_or_default();
    let (mut seen, mut previous_version) = (None, None);
    let mut uses_cache = true;
    for _ in 0..READ_ATTEMPTS {
        let Some(mut header) = cx.records.get::<ShowRecord>(id.as_id(), ONLY).await? else {
            return Ok(None);
        };
        let Some(digest) = header.value.chain else {
            // The next write stores these numbers, so no change of the queue can alter them.
            header.value.show.number_lots();
            return Ok(Some(assemble(header, None)));
        };
        if digest == cached.digest {
            return Ok(Some(assemble(header, Some(cached))));
        }
        let seen: &mut SeenRecords = seen.get_or_insert_with(|| SeenRecords::of(&cached));
        if previous_version.replace(header.version) == Some(header.version) {
            // No write explains the mismatch, so the cached records are from a history that a restore has discarded.
            if !std::mem::take(&mut uses_cache) {
                tracing::error!(show = %id, "the records of a show's lots do not match its header");
                return Err(Error::Corrupt(LotRecord::KIND.into()));
            }
            *seen = SeenRecords::default();
        }
        if seen.resolve(digest).is_none() {
            let newer = Page {
                after: seen.last_name(),
                ..Page::first(usize::MAX)
            };
            let records = cx.records.list_raw(LotRecord::KIND, id.as_id(), newer).await?;
            seen.add(&records)?;
        }
        if let Some(chain) = seen.resolve(digest) {
            cache(cx, id, chain.clone());
            return Ok(Some(assemble(header, Some(chain))));
        }
    }
    Err(contention())
}

fn assemble(header: Stored<ShowRecord>, chain: Option<LotChain>) -> StoredShow {
    let (mut value, version) = (header.value.show, header.version);
    if let Some(chain) = &chain {
        value.lots = chain.lots();
    }
    StoredShow {
        lot_count: value.lots.len(),
        value,
        version,
        chain,
    }
}
