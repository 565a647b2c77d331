//! The rule that an auction is a lot of at most one show, and that only that show starts it.
//!
//! A lot and its show are on different shards. An auction is a lot if its claim names a show and that show lists it.
//! Adding a lot reads the show, writes the claim, and then writes the show at the version that it read. Another show
//! may take over a claim whose show does not list the lot, after raising that show's version to fence off an addition
//! in flight. Removing a lot is therefore one write, and a failure at any step leaves nothing to clean up.
//!
//! A request that starts or schedules a draft directly takes the same claim, and no show can take it over until that
//! command can no longer be in flight. Claims are never deleted, so a conditional write notices every claim that came
//! between. The draft can therefore be read together with its claim.
//!
//! A pre-bid is an offer for a lot in one show. A draft that has left that show can open only after its claim is taken
//! over, so the takeover discards the pre-bids first. A job usually has by then, to notify the bidders (`pre_bids`).
//!
//! The claim also repeats the lot's `media_of`. A takeover preserves it, so a copy keeps its photos in the next show.
//! It also preserves the number with which the lot left its previous show, in case the addition then fails.

use super::{
    model::{Lot, LotTag, Show},
    store::{ONLY, StoredShow, find, former_tag, get, modify, replace},
};
use auction::{Action, AuctionId, AuctionView, Command, Id, Phase, Reason};
use commerce_core::{
    context::Context,
    ports::Consistency,
    records::{Erasure, Export, Page, RecordKind, RecordStore, Retention, Stored, contention},
    registry::Registry,
};
use commerce_types::{
    error::{Error, Result, ShowRefusal},
    ids::{ShowId, is_rehearsal, system_actor},
};
use futures_util::future::try_join_all;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// Conflicts after which adding a lot gives up. Each means that another change of the show succeeded.
const MAX_ATTEMPTS: usize = 200;
/// How long a direct start keeps its claim. It must exceed the time that a command can be in flight, plus clock skew
/// between nodes.
const START_CLAIM_MS: u64 = 300_000;

pub(super) fn register(registry: &mut Registry) {
    registry.kind::<LotClaim>().kind::<MediaCopy>();
}

#[derive(Serialize, Deserialize)]
struct LotClaim {
    /// For a direct start, the auction's own id.
    show: Id,
    /// Release 0.2.0 requires this field.
    nonce: u32,
    /// A direct start may take effect until this Unix time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    starting_until_ms: Option<u64>,
    /// The auction whose item media this one shares.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    media_of: Option<String>,
    /// The number that the lot had before this claim.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    tag: Option<LotTag>,
}

impl RecordKind for LotClaim {
    const KIND: &'static str = "lot_claim";
    const FORMAT: u32 = 1;
    const EXPORT: Export = Export::Omitted("public, and served with the show");
    const ERASURE: Erasure = Erasure::Keep("part of a public auction");
    const RETENTION: Retention = Retention::Permanent;
}

/// In an original's partition, named after a copy that may share its item media.
#[derive(Serialize, Deserialize)]
struct MediaCopy {}

impl RecordKind for MediaCopy {
    const KIND: &'static str = "media_copy";
    const FORMAT: u32 = 1;
    const EXPORT: Export = Export::Omitted("an index of the lots' claims");
    const ERASURE: Erasure = Erasure::Keep("part of a public auction");
    const RETENTION: Retention = Retention::Permanent;
}

/// An auction and its claim, as they were read.
pub struct ClaimedDraft {
    /// The auction, which may no longer be a draft.
    pub view: AuctionView,
    claim: Option<Stored<LotClaim>>,
    /// Taken before the reads, so that a start whose claim had expired by then is visible in `view`.
    read_at_ms: u64,
    /// The `media_of` of the next claim.
    media_of: Option<String>,
    /// The number that it had in its previous show.
    tag: Option<LotTag>,
}

impl ClaimedDraft {
    /// The draft as a queued lot, with any item media that it shared in an earlier show.
    #[must_use]
    pub fn lot(&self) -> Lot {
        Lot {
            media_of: self.media_of.clone(),
            ..Lot::queued(self.view.id.clone(), &self.view.definition)
        }
    }

    fn copy_media_link(&mut self, show: &Show) {
        self.media_of = show.lot(&self.view.id).and_then(|lot| lot.media_of.clone());
    }

    fn keep_tag(&self, show: &mut Show) {
        if let Some(tag) = &self.tag {
            show.keep_tag(&self.view.id, tag);
        }
    }

    fn check_is_draft(&self) -> Result<()> {
        if self.view.phase != Phase::Draft {
            return Err(Error::WrongState("auction: must be a draft".into()));
        }
        Ok(())
    }

    fn check_not_starting(&self) -> Result<()> {
        let held_until_ms = self.claim.as_ref().and_then(|claim| claim.value.starting_until_ms);
        if held_until_ms.is_some_and(|until_ms| self.read_at_ms < until_ms) {
            let why = "auction: it is being started; if that fails, it can be added after five minutes";
            return Err(Error::WrongState(why.into()));
        }
        Ok(())
    }
}

/// Reads an auction that is about to be added to a show, or started directly.
#[erased::boxed]
pub async fn read_draft(cx: &Context, auction: &AuctionId) -> Result<ClaimedDraft> {
    let (read_at_ms, view) = (
        cx.now_ms(),
        cx.ports.cluster.auction(auction, Consistency::Linearizable),
    );
    let (view, claim) = tokio::try_join!(view, cx.records.get::<LotClaim>(auction, ONLY))?;
    let view = view.ok_or_else(|| Error::rejected(Reason::NotFound))?;
    let media_of = claim.as_ref().and_then(|claim| claim.value.media_of.clone());
    let tag = previous_tag(cx, auction, claim.as_ref()).await?;
    Ok(ClaimedDraft {
        view,
        claim,
        read_at_ms,
        media_of,
        tag,
    })
}

async fn previous_tag(cx: &Context, lot: &AuctionId, claim: Option<&Stored<LotClaim>>) -> Result<Option<LotTag>> {
    let Some(claim) = claim else {
        return Ok(None);
    };
    let former = former_tag(cx, &claim.value.show, lot).await?;
    Ok(former.or_else(|| claim.value.tag.clone()))
}

/// Claims a draft for a show, and applies `add`, which must insert it. Does nothing if the show already has the lot.
/// The first attempt uses the caller's reads.
pub async fn add_lot(
    cx: &Context,
    mut stored: StoredShow,
    mut draft: ClaimedDraft,
    add: impl Fn(&mut Show) -> Result<()> + Send + Sync,
) -> Result<Show> {
    let (id, lot) = (stored.value.id.clone(), draft.view.id.clone());
    for _ in 0..MAX_ATTEMPTS {
        if stored.value.lot(&lot).is_some() {
            return Ok(stored.value);
        }
        draft.check_is_draft()?;
        add(&mut stored.value)?;
        draft.keep_tag(&mut stored.value);
        draft.check_not_starting()?;
        draft.copy_media_link(&stored.value);
        if claim(cx, &draft, id.as_id(), None).await? && replace(cx, &mut stored).await? {
            return Ok(stored.value);
        }
        (stored, draft) = tokio::try_join!(get(cx, &id), read_draft(cx, &lot))?;
    }
    Err(Error::Stale("the show kept changing while the lot was added".into()))
}

/// Like [`add_lot`] for distinct drafts, in one write of the show. `add` must insert the drafts that it is given, which
/// are those that the show lacks.
pub async fn add_lots(
    cx: &Context,
    mut stored: StoredShow,
    lots: &[AuctionId],
    add: impl Fn(&mut Show, &[ClaimedDraft]) -> Result<()> + Send + Sync,
) -> Result<Show> {
    let id = stored.value.id.clone();
    for _ in 0..MAX_ATTEMPTS {
        let mut reads = Vec::new();
        for lot in lots {
            if stored.value.lot(lot).is_none() {
                reads.push(read_draft(cx, lot));
            }
        }
        if reads.is_empty() {
            return Ok(stored.value);
        }
        let mut drafts = try_join_all(reads).await?;
        add(&mut stored.value, &drafts)?;
        for draft in &mut drafts {
            draft.check_is_draft()?;
            draft.check_not_starting()?;
            draft.copy_media_link(&stored.value);
            draft.keep_tag(&mut stored.value);
        }
        if claim_all(cx, &drafts, id.as_id()).await? && replace(cx, &mut stored).await? {
            return Ok(stored.value);
        }
        stored = get(cx, &id).await?;
    }
    Err(Error::Stale("the show kept changing while the lots were added".into()))
}

/// Returns `false` after a conflict. Takeovers run one at a time, because those from one show would fence each other.
async fn claim_all(cx: &Context, drafts: &[ClaimedDraft], owner: &Id) -> Result<bool> {
    let mut concurrent = Vec::new();
    for draft in drafts {
        if draft.claim.as_ref().is_none_or(|old| old.value.show == *owner) {
            concurrent.push(claim(cx, draft, owner, None));
        } else if !claim(cx, draft, owner, None).await? {
            return Ok(false);
        }
    }
    Ok(!try_join_all(concurrent).await?.contains(&false))
}

/// Keeps a draft out of every show while a command that starts it is in flight. Fails if it is a lot.
#[erased::boxed]
pub async fn claim_for_start(cx: &Context, mut draft: ClaimedDraft) -> Result<()> {
    let auction = draft.view.id.clone();
    for _ in 0..MAX_ATTEMPTS {
        if claim(cx, &draft, &auction, Some(cx.now_ms() + START_CLAIM_MS)).await? {
            return Ok(());
        }
        draft = read_draft(cx, &auction).await?;
    }
    Err(contention())
}

/// Returns `false` after a conflict.
async fn claim(cx: &Context, draft: &ClaimedDraft, owner: &Id, starting_until_ms: Option<u64>) -> Result<bool> {
    let (lot, old) = (&draft.view.id, draft.claim.as_ref());
    if is_rehearsal(lot) != (owner != lot && is_rehearsal(owner)) {
        let why = "a rehearsal takes only the lots that were made for it, and those run nowhere else";
        return Err(Error::WrongState(why.into()));
    }
    let previous_owner = old.map(|old| &old.value.show).filter(|show| *show != owner);
    if let Some(other) = previous_owner.and_then(ShowId::parse)
        && let Some(mut other) = find(cx, &other).await?
    {
        if other.value.lot(lot).is_some() {
            return Err(ShowRefusal::InShow(other.value.id).into());
        }
        // The lot may have left that show after the draft was read.
        if previous_tag(cx, lot, old).await? != draft.tag || !replace(cx, &mut other).await? {
            return Ok(false);
        }
    }
    if let Some(old) = old.filter(|_| previous_owner.and_then(ShowId::parse).is_some()) {
        discard_pre_bids(cx, lot, &old.value, "discard-pre-bids").await?;
    }
    if let Some(original) = draft.media_of.as_deref().and_then(Id::parse)
        && !is_rehearsal(lot)
    {
        cx.records.put_if(&original, lot.as_str(), &MediaCopy {}, 0).await?;
    }
    let claim = LotClaim {
        show: owner.clone(),
        nonce: cx.ports.cluster.random_up_to(u32::MAX.into()) as u32,
        starting_until_ms,
        media_of: draft.media_of.clone(),
        tag: draft.tag.clone(),
    };
    cx.records
        .put_if(lot, ONLY, &claim, old.map_or(0, |old| old.version))
        .await
}

/// Discards the pre-bids of a draft that has left a show, unless it has been claimed again.
pub(super) async fn discard_after_removal(cx: &Context, show: &ShowId, lot: &AuctionId) -> Result<()> {
    let claim = cx.records.get::<LotClaim>(lot, ONLY).await?;
    let Some(claim) = claim.filter(|claim| claim.value.show == *show.as_id()) else {
        return Ok(());
    };
    if find(cx, show).await?.is_some_and(|show| show.value.lot(lot).is_some()) {
        return Ok(());
    }
    discard_pre_bids(cx, lot, &claim.value, "left-show").await
}

/// The command's id names the claim that ends, so a delayed repeat cannot discard pre-bids for the next show.
async fn discard_pre_bids(cx: &Context, lot: &AuctionId, ended: &LotClaim, purpose: &str) -> Result<()> {
    let command = Command {
        auction: lot.clone(),
        actor: system_actor(),
        id: Id::parse(&format!("{purpose}-{}", ended.nonce)),
        first_sent: None,
        action: Action::DiscardPreBids,
    };
    // A rejection means that the auction is no longer a draft.
    cx.ports.cluster.submit(command).await.map(drop)
}

/// The show that an auction's claim names, or the auction itself after a direct start.
#[erased::boxed]
pub async fn claimant(records: &RecordStore, auction: &AuctionId) -> Result<Option<Id>> {
    let claim = records.get::<LotClaim>(auction, ONLY).await?;
    Ok(claim.map(|claim| claim.value.show))
}

/// Gives a show the claim of its lot, which a restore has rewound. If the show that has the claim lists the lot too,
/// that one keeps it.
#[erased::boxed]
pub async fn reclaim(cx: &Context, show: ShowId, lot: AuctionId) -> Result<()> {
    match claim(cx, &read_draft(cx, &lot).await?, show.as_id(), None).await {
        Err(Error::Show(ShowRefusal::InShow(_))) => {
            let remove = |show: &mut Show| show.lots.retain(|own| own.auction != lot);
            modify(cx, &show, remove).await.map(drop)
        }
        claimed => claimed?.then_some(()).ok_or_else(contention),
    }
}

/// The auction whose item media a numbered, duplicated or relisted lot shares.
#[erased::boxed]
pub async fn media_source(cx: &Context, auction: &AuctionId) -> Result<Option<AuctionId>> {
    let claim = cx.records.get::<LotClaim>(auction, ONLY).await?;
    Ok(claim.and_then(|claim| Id::parse(claim.value.media_of.as_deref()?)))
}

/// The auctions whose [`media_source`] is `original`.
#[erased::boxed]
pub async fn media_copies(cx: &Context, original: &AuctionId) -> Result<Vec<AuctionId>> {
    let mut copies = BTreeSet::new();
    // The copies of releases before 0.4.0 are not indexed, but each was made in its original's show.
    let show = claimant(&cx.records, original).await?;
    if let Some(id) = show.as_ref().and_then(ShowId::parse)
        && let Some(show) = find(cx, &id).await?
    {
        let lots = show.value.lots.iter();
        let sharing = lots.filter(|lot| lot.media_of.as_deref() == Some(original.as_str()));
        copies.extend(sharing.map(|lot| lot.auction.clone()));
    }
    for indexed in cx.records.list::<MediaCopy>(original, Page::first(usize::MAX)).await? {
        if let Some(copy) = Id::parse(&indexed.name)
            && !copies.contains(&copy)
            && media_source(cx, &copy).await?.as_ref() == Some(original)
        {
            copies.insert(copy);
        }
    }
    Ok(Vec::from_iter(copies))
}

/// The show of which an auction is a lot.
#[erased::boxed]
pub async fn show_of(cx: &Context, auction: &AuctionId) -> Result<Option<Show>> {
    let claim = cx.records.get::<LotClaim>(auction, ONLY).await?;
    let Some(id) = claim.and_then(|claim| ShowId::parse(&claim.value.show)) else {
        return Ok(None);
    };
    let show = find(cx, &id).await?.map(|stored| stored.value);
    Ok(show.filter(|show| show.lot(auction).is_some()))
}
