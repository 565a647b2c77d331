//! A show's lots as a linked list of immutable records. No I/O.
//!
//! Each record names the lot before it, so adding, moving or removing a lot writes at most three records. A changed lot
//! gets a new record, whose name starts with the show's revision, and the same commit deletes the old one. A reader
//! that has an earlier list therefore catches up by listing the names after its last one.
//!
//! No tombstones are needed. Of the records that name the same predecessor, only the newest can be current, and the
//! header says where the list ends. The header's checksum proves that a reader has the right records, also after a
//! restore has made revisions repeat.

use crate::model::Lot;
use auction::AuctionId;
use commerce_core::records::{Erasure, Export, RecordKind, Retention, kind, write};
use commerce_types::{error::Result, ids::stable_hash};
use marketplace::record::{Change, Record, RecordWrite};
use serde::{Deserialize, Serialize};
use std::{collections::BTreeMap, sync::Arc};

/// A lot, in its show's partition. A new field must raise the header's format too, because a writer checks only that.
#[derive(Serialize, Deserialize)]
pub(super) struct LotRecord {
    after: Option<AuctionId>,
    lot: Lot,
}

impl RecordKind for LotRecord {
    const KIND: &'static str = "show_lot";
    const FORMAT: u32 = 1;
    const EXPORT: Export = Export::Omitted("public, and served with the show");
    const ERASURE: Erasure = Erasure::Keep("public, like an auction");
    const RETENTION: Retention = Retention::Until("the lot leaves its show without having run");
}

/// What a show's header says about its lots.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct ChainDigest {
    pub(super) count: usize,
    /// The wrapping sum of the records' hashes.
    checksum: u64,
}

struct Link {
    name: String,
    hash: u64,
    record: LotRecord,
}

impl Link {
    fn new(name: String, encoded: &[u8], record: LotRecord) -> Arc<Link> {
        let hash = stable_hash(&format!("{name}{}", String::from_utf8_lossy(encoded)));
        Arc::new(Link { name, hash, record })
    }
}

/// The records of one revision of a show, in the order of its lots.
#[derive(Clone, Default)]
pub(super) struct LotChain {
    links: Arc<[Arc<Link>]>,
    pub(super) digest: ChainDigest,
}

impl LotChain {
    fn new(links: Vec<Arc<Link>>) -> LotChain {
        let digest = ChainDigest {
            count: links.len(),
            checksum: links.iter().map(|link| link.hash).fold(0, u64::wrapping_add),
        };
        let links = links.into();
        LotChain { links, digest }
    }

    pub(super) fn lots(&self) -> Vec<Lot> {
        self.links.iter().map(|link| link.record.lot.clone()).collect()
    }

    /// The chain that holds `lots`, and the writes that turn this one into it.
    pub(super) fn rewrite(&self, lots: &[Lot], revision: u64) -> Result<(LotChain, Vec<RecordWrite>)> {
        let mut old: BTreeMap<_, _> = self.links.iter().map(|link| (&link.record.lot.auction, link)).collect();
        let (mut links, mut writes, mut previous) = (Vec::new(), Vec::new(), None);
        for (index, lot) in lots.iter().enumerate() {
            let after = previous.replace(&lot.auction);
            let stored = old.get(&lot.auction).map(|link| &link.record);
            if stored.is_some_and(|record| record.after.as_ref() == after && record.lot == *lot) {
                links.extend(old.remove(&lot.auction).cloned());
                continue;
            }
            let record = LotRecord {
                after: after.cloned(),
                lot: lot.clone(),
            };
            let (name, encoded) = (format!("{revision:012}-{index:04}"), kind::encode(&record)?);
            writes.push(write(LotRecord::KIND, &name, Some(0), Change::Put(encoded.clone())));
            links.push(Link::new(name, &encoded, record));
        }
        for outdated in old.values() {
            writes.push(write(LotRecord::KIND, &outdated.name, None, Change::Delete));
        }
        Ok((LotChain::new(links), writes))
    }
}

/// The records that a reader has seen, some of which may have been deleted since.
#[derive(Default)]
pub(super) struct SeenRecords {
    by_predecessor: BTreeMap<Option<AuctionId>, Arc<Link>>,
}

impl SeenRecords {
    pub(super) fn of(chain: &LotChain) -> SeenRecords {
        let entries = chain.links.iter().map(|link| (link.record.after.clone(), link.clone()));
        SeenRecords {
            by_predecessor: entries.collect(),
        }
    }

    /// Every record that the reader lacks has a later name.
    pub(super) fn last_name(&self) -> Option<&str> {
        self.by_predecessor.values().map(|link| link.name.as_str()).max()
    }

    /// Adds newer records, which are sorted by name.
    pub(super) fn add(&mut self, records: &[Record]) -> Result<()> {
        for record in records {
            let stored = kind::decode::<LotRecord>(record)?;
            let link = Link::new(stored.name, &record.value, stored.value);
            self.by_predecessor.insert(link.record.after.clone(), link);
        }
        Ok(())
    }

    /// The chain that a header describes, if these records make it up.
    pub(super) fn resolve(&self, digest: ChainDigest) -> Option<LotChain> {
        let first = self.by_predecessor.get(&None);
        let links = std::iter::successors(first, |link| {
            self.by_predecessor.get(&Some(link.record.lot.auction.clone()))
        });
        let chain = LotChain::new(links.take(digest.count).cloned().collect());
        (chain.digest == digest).then_some(chain)
    }
}
