//! The site's banned guests. They are one record, so that each edge can keep a copy with one read.
//!
//! A banned guest cannot renew their token, so an entry is needed only until the last token has expired.

use crate::{
    context::Context,
    ports::Consistency,
    records::{Erasure, Export, RecordKind, Retention},
    registry::Registry,
};
use auction::{Id, Reason};
use commerce_types::error::{Error, Result};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Bounds the record that every edge polls.
const MAX_BANS: usize = 5_000;

pub(super) fn register(registry: &mut Registry) {
    registry.kind::<GuestBans>();
}

#[derive(Default, Serialize, Deserialize)]
struct GuestBans {
    /// The Unix time at which each guest's last token expires.
    until_ms: BTreeMap<Id, u64>,
}

impl RecordKind for GuestBans {
    const KIND: &'static str = "guest_bans";
    const FORMAT: u32 = 1;
    const EXPORT: Export = Export::Omitted("it lists guests, who have no export");
    const ERASURE: Erasure = Erasure::Keep("it keeps banned guests locked out, and holds only ids");
    const RETENTION: Retention = Retention::Until("the first change after the guest's token has expired");
}

fn partition() -> Result<Id> {
    Id::parse("guest-bans").ok_or_else(|| Error::rejected(Reason::Invalid))
}

/// The banned guests, as the leader's replica has them.
#[erased::boxed]
pub async fn list(cx: &Context) -> Result<Vec<Id>> {
    let records = cx.records.with_consistency(Consistency::Leader);
    let stored = records.get::<GuestBans>(&partition()?, "").await?;
    Ok(stored.map_or_else(Vec::new, |stored| stored.value.until_ms.into_keys().collect()))
}

/// Bans a guest whose tokens last `token_ttl_ms`, or lifts the ban if that is `None`. Returns all banned guests.
#[erased::boxed]
pub async fn set(cx: &Context, guest: &Id, token_ttl_ms: Option<u64>) -> Result<Vec<Id>> {
    let now_ms = cx.now_ms();
    let change = |bans: Option<GuestBans>| {
        let mut bans = bans.unwrap_or_default();
        bans.until_ms.retain(|id, until_ms| id != guest && *until_ms > now_ms);
        if let Some(ttl_ms) = token_ttl_ms {
            if bans.until_ms.len() >= MAX_BANS {
                return Err(Error::Limit(format!(
                    "at most {MAX_BANS} guests can be banned at a time"
                )));
            }
            // An edge renews the token until it has learned of the ban, so leave a wide margin.
            bans.until_ms.insert(guest.clone(), now_ms + 2 * ttl_ms);
        }
        Ok(bans)
    };
    let bans = cx.records.update(&partition()?, "", change).await?;
    Ok(bans.until_ms.into_keys().collect())
}
