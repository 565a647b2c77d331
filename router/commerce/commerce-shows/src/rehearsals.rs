//! Rehearsals: private copies of a show, in which nothing is sold.
//!
//! A rehearsal runs like any show. Only its id and those of its lots set it apart (`ids::is_rehearsal`). The real show
//! stores that id before anything is created under it, so concurrent and repeated requests complete one rehearsal.

use super::{
    claims::{ClaimedDraft, add_lots},
    model::{Lot, Show, ShowDetails},
    steps::{create, read_lot, seller_actor, submit},
    store::{find, get, no_such_show, update},
};
use api::LotStatus;
use auction::{Action, AuctionId, Id, Reason};
use commerce_core::context::Context;
use commerce_types::{
    error::{Error, Result, ShowRefusal},
    ids::ShowId,
};
use futures_util::future::try_join_all;
use std::collections::BTreeMap;

/// The queued lots that a rehearsal starts with.
const COPIES_MAX: usize = 50;
/// The drafts that can be made for one rehearsal. Its header lists them.
const DRAFTS_MAX: usize = 100;
/// Bounds the search for an id on a given shard.
const DRAWS_MAX: u32 = 200_000;

/// Returns the open rehearsal of a show, which it creates if there is none. `secret` must be random.
#[erased::boxed]
pub async fn open(cx: &Context, real: &Show, secret: u128) -> Result<Show> {
    if real.id.is_rehearsal() {
        return Err(Error::WrongState("the show is already a rehearsal".into()));
    }
    let id = choose_id(cx, real, secret).await?;
    let details = match find(cx, &id).await? {
        Some(stored) => stored.value.details,
        None => ShowDetails {
            title: real.details.title.clone(),
            description: real.details.description.clone(),
            ..ShowDetails::default()
        },
    };
    let rehearsal = create(cx, Show::new(id, real.seller.clone(), details, cx.now_ms())).await?;
    if !rehearsal.lots.is_empty() {
        return Ok(rehearsal);
    }
    copy_queue(cx, real, &rehearsal.id).await
}

async fn choose_id(cx: &Context, real: &Show, secret: u128) -> Result<ShowId> {
    let latest = match &real.rehearsal {
        Some(id) => find(cx, id).await?.map(|stored| stored.value),
        None => None,
    };
    let ended = latest.filter(|show| show.ended_at_ms.is_some()).map(|show| show.id);
    let candidate = |draw: u32| Some(ShowId::for_rehearsal(secret ^ u128::from(draw))?.as_id().clone());
    let fresh = ShowId::parse(&id_beside(cx, &real.id, candidate)?);
    let choose = |show: &mut Show| {
        if show.rehearsal.is_none() || show.rehearsal == ended {
            show.rehearsal.clone_from(&fresh);
        }
        show.check_not_ended()
    };
    update(cx, &real.id, choose).await?.rehearsal.ok_or_else(no_such_show)
}

/// The first candidate on a show's shard, which keeps a rehearsal in its seller's region.
fn id_beside(cx: &Context, show: &ShowId, candidate: impl Fn(u32) -> Option<Id>) -> Result<Id> {
    let shard = cx.ports.cluster.shard_number(show.as_id());
    let mut candidates = (0..DRAWS_MAX).filter_map(candidate);
    let found = candidates.find(|id| cx.ports.cluster.shard_number(id) == shard);
    found.ok_or_else(|| Error::Unavailable("found no id on the show's shard".into()))
}

fn draft_id(cx: &Context, rehearsal: &ShowId, key: &str) -> Result<AuctionId> {
    id_beside(cx, rehearsal, |draw| rehearsal.rehearsal_lot(&format!("{key} {draw}")))
}

/// Returns the id under which to create a draft for a seller's rehearsal. The same key gets the same id.
#[erased::boxed]
pub async fn reserve_draft(cx: &Context, rehearsal: &ShowId, seller: &Id, key: &str) -> Result<AuctionId> {
    let draft = draft_id(cx, rehearsal, key)?;
    reserve(cx, rehearsal, seller, std::slice::from_ref(&draft)).await?;
    Ok(draft)
}

async fn reserve(cx: &Context, rehearsal: &ShowId, seller: &Id, drafts: &[AuctionId]) -> Result<()> {
    let add = |show: &mut Show| {
        if !show.id.is_rehearsal() || show.seller != *seller {
            return Err(Error::invalid("rehearsal", "must be one of your own rehearsals"));
        }
        show.drafts.extend(drafts.iter().cloned());
        if show.drafts.len() > DRAFTS_MAX {
            return Err(ShowRefusal::Full(format!("a rehearsal has at most {DRAFTS_MAX} lots")).into());
        }
        show.check_not_ended()
    };
    update(cx, rehearsal, add).await.map(drop)
}

async fn copy_queue(cx: &Context, real: &Show, rehearsal: &ShowId) -> Result<Show> {
    let mut copies = Vec::new();
    let mut originals = BTreeMap::new();
    for lot in real
        .lots
        .iter()
        .filter(|lot| lot.status == LotStatus::Queued)
        .take(COPIES_MAX)
    {
        let copy = draft_id(cx, rehearsal, &format!("copy {}", lot.auction))?;
        originals.insert(copy.clone(), lot);
        copies.push(copy);
    }
    reserve(cx, rehearsal, &real.seller, &copies).await?;
    let mut creations = Vec::new();
    for (copy, original) in &originals {
        creations.push(copy_draft(cx, real, &original.auction, copy));
    }
    try_join_all(creations).await?;
    let append = |show: &mut Show, drafts: &[ClaimedDraft]| {
        for draft in drafts {
            let original = originals[&draft.view.id];
            let own_media = || String::from(&original.auction);
            show.lots.push(Lot {
                number: original.number,
                label: original.label.clone(),
                media_of: Some(original.media_of.clone().unwrap_or_else(own_media)),
                ..draft.lot()
            });
        }
        show.check_additions()
    };
    let stored = get(cx, rehearsal).await?;
    Box::pin(add_lots(cx, stored, &copies, append)).await
}

/// Anyone may bid on the copy. It has no reserve, which its close would reveal.
async fn copy_draft(cx: &Context, real: &Show, original: &AuctionId, copy: &AuctionId) -> Result<()> {
    let view = read_lot(cx, original).await?;
    let mut definition = view.ok_or_else(|| Error::rejected(Reason::NotFound))?.definition;
    definition.relist_of = None;
    definition.terms.guests = true;
    definition.terms.vetting = None;
    let action = Action::Create(Box::new(definition));
    match submit(cx, copy, seller_actor(real), "create", action).await?.outcome {
        // An earlier attempt may have copied other terms.
        Ok(()) | Err(Reason::Taken | Reason::DupBody) => Ok(()),
        Err(reason) => Err(Error::rejected(reason)),
    }
}
