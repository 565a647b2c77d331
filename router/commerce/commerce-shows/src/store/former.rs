//! The numbers of the lots that have left a show without running. The commit that removes a lot stores its number.

use crate::model::{Lot, LotTag};
use auction::{AuctionId, Id};
use commerce_core::{
    context::Context,
    records::{Erasure, Export, RecordKind, Retention, kind, write},
};
use commerce_types::error::Result;
use marketplace::record::{Change, RecordWrite};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// In the show's partition, named after the lot.
#[derive(Serialize, Deserialize)]
pub(super) struct FormerNumber {
    tag: LotTag,
}

impl RecordKind for FormerNumber {
    const KIND: &'static str = "former_number";
    const FORMAT: u32 = 1;
    const EXPORT: Export = Export::Omitted("public, and served with the lot's next show");
    const ERASURE: Erasure = Erasure::Keep("part of a public auction");
    const RETENTION: Retention = Retention::Permanent;
}

/// The writes for the lots of `before` that `after` lacks.
pub(super) fn record_departures(before: &[Lot], after: &[Lot]) -> Result<Vec<RecordWrite>> {
    let remaining: BTreeSet<&AuctionId> = after.iter().map(|lot| &lot.auction).collect();
    let mut writes = Vec::new();
    for lot in before.iter().filter(|lot| !remaining.contains(&lot.auction)) {
        if let Some(tag) = lot.tag() {
            let change = Change::Put(kind::encode(&FormerNumber { tag })?);
            writes.push(write(FormerNumber::KIND, lot.auction.as_str(), None, change));
        }
    }
    Ok(writes)
}

/// The tag with which a lot left a show.
pub(crate) async fn former_tag(cx: &Context, show: &Id, lot: &AuctionId) -> Result<Option<LotTag>> {
    let former = cx.records.get::<FormerNumber>(show, lot.as_str()).await?;
    Ok(former.map(|former| former.value.tag))
}
