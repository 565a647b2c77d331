//! Carries out what a show's record says, by sending commands to its stage and its running lot.
//!
//! A request records its intent and then runs these steps. The show's job runs the same steps, so a request that fails
//! halfway is still completed. Every command has a deterministic id, which makes concurrent and repeated runs harmless.

use super::{
    bans,
    claims::show_of,
    model::{After, Show},
    quota,
    store::{self, StoredShow, modify, replace, update},
};
use api::{LotStatus, StreamLocation};
use auction::{
    Action, Actor, AuctionId, AuctionView, Command, Currency, Definition, EventKind, Id, Phase, Reason, Rights,
    SHOW_COMMAND_PREFIX, Terms, Verdict,
};
use commerce_core::{context::Context, ports::Consistency, seller_moderation};
use commerce_types::{
    error::{Error, Result, ShowRefusal},
    ids::{ShowId, stable_hash, system_actor},
};
use futures_util::future::{join, join_all, try_join_all};
use std::collections::BTreeSet;

/// ISO 4217's code for "no currency".
const NO_CURRENCY: Currency = Currency(*b"XXX");
/// Shows that are ended concurrently.
const BATCH_SIZE: usize = 64;
/// The last events of a paused lot that are searched for its pause.
const PAUSE_SEARCH_EVENTS: u64 = 64;
/// The latest shows of a seller that a ban or an erasure ends, besides those in the quota.
const SHOWS_TO_END: usize = 1_000;

/// Reads a lot at its leader. `None` if a restore has lost it.
#[erased::boxed]
pub async fn read_lot(cx: &Context, lot: &AuctionId) -> Result<Option<AuctionView>> {
    cx.ports.cluster.auction(lot, Consistency::Linearizable).await
}

pub(super) fn seller_actor(show: &Show) -> Actor {
    Actor {
        id: show.seller.clone(),
        rights: Rights::SELLER,
    }
}

/// Submits a command whose id is derived from `purpose`. A rejection is returned as a verdict.
pub(super) async fn submit(cx: &Context, auction: &Id, actor: Actor, purpose: &str, action: Action) -> Result<Verdict> {
    let command = Command {
        auction: auction.clone(),
        actor,
        id: Id::parse(&format!("{SHOW_COMMAND_PREFIX}{:016x}", stable_hash(purpose))),
        first_sent: None,
        action,
    };
    cx.ports.cluster.submit(command).await
}

/// Creates a show, and its stage with the seller's moderation lists. Repeating the request returns the same show.
#[erased::boxed]
pub async fn create(cx: &Context, new: Show) -> Result<Show> {
    quota::reserve(cx, &new).await?;
    seller_moderation::create_room(cx, &new.seller, new.id.as_id(), Box::pin(insert_with_stage(cx, &new))).await
}

async fn insert_with_stage(cx: &Context, new: &Show) -> Result<Show> {
    let show = store::insert(cx, new.clone()).await?;
    if show.seller != new.seller || (show.revision == 0 && show.details != new.details) {
        return Err(Error::rejected(Reason::DupBody));
    }
    stage(cx, &show).await?;
    Ok(show)
}

/// Reads the show's stage, and creates it if it is missing.
async fn stage(cx: &Context, show: &Show) -> Result<AuctionView> {
    let read = || cx.ports.cluster.auction(show.id.as_id(), Consistency::Linearizable);
    if let Some(stage) = read().await? {
        return Ok(stage);
    }
    let definition = Definition {
        seller: show.seller.clone(),
        title: "Show".into(),
        description: String::new(),
        terms: Terms::new(NO_CURRENCY, 0, 1_000),
        relist_of: None,
    };
    let create = Action::Create(Box::new(definition));
    let verdict = submit(cx, show.id.as_id(), seller_actor(show), "create", create).await?;
    let missing = || Error::rejected(verdict.outcome.err().unwrap_or(Reason::NotFound));
    read().await?.ok_or_else(missing)
}

/// Starts the first queued lot. `key` identifies the request across retries.
#[erased::boxed]
pub async fn start_next(cx: &Context, stored: StoredShow, after: &After, key: u64) -> Result<Show> {
    let now_ms = cx.now_ms();
    start(cx, stored, |show: &mut Show| show.next(after, key, now_ms)).await
}

/// Starts a waiting lot ahead of the queue.
#[erased::boxed]
pub async fn start_chosen(cx: &Context, stored: StoredShow, lot: &AuctionId) -> Result<Show> {
    let now_ms = cx.now_ms();
    start(cx, stored, |show: &mut Show| show.choose(lot, now_ms)).await
}

/// Commits the intent that `next` records, and opens the lot.
async fn start(cx: &Context, stored: StoredShow, next: impl Fn(&mut Show) -> Result<()> + Copy + Send) -> Result<Show> {
    if let Some(show) = try_start(cx, stored.clone(), next).await? {
        return Ok(show);
    }
    // The previous lot may have closed a moment ago.
    let id = advance(cx, stored.value).await?.0.id;
    let show = update(cx, &id, next).await?;
    if show.first_with(LotStatus::Starting).is_none() {
        return Ok(show);
    }
    Ok(advance(cx, show).await.map_err(left_to_job)?.0)
}

/// The intent is committed and the show's job will complete it, so a failure must not read as "not applied".
fn left_to_job(_: Error) -> Error {
    Error::Timeout
}

/// Starts a lot in two steps, in the common case that none is running and nothing else changes the show. Returns `None`
/// in any other case. The lot's own job records that it has opened.
async fn try_start(
    cx: &Context,
    mut stored: StoredShow,
    next: impl Fn(&mut Show) -> Result<()> + Send,
) -> Result<Option<Show>> {
    if stored.value.running().is_some() {
        return Ok(None);
    }
    next(&mut stored.value)?;
    let Some(lot) = stored.value.running().map(|lot| lot.auction.clone()) else {
        return Ok(None);
    };
    let id = stored.value.id.as_id().clone();
    let stage = cx.ports.cluster.auction(&id, Consistency::Linearizable);
    let (is_committed, stage) = join(replace(cx, &mut stored), stage).await;
    let (true, Ok(Some(stage))) = (is_committed?, stage) else {
        return Ok(None);
    };
    let mut show = stored.value;
    let verdict = start_lot(cx, &show, &stage, &lot).await.map_err(left_to_job)?;
    show.lot_mut(&lot)?.status = LotStatus::Live;
    Ok(verdict.outcome.is_ok().then_some(show))
}

async fn start_lot(cx: &Context, show: &Show, stage: &AuctionView, lot: &AuctionId) -> Result<Verdict> {
    bans::copy_to_lot(cx, stage, lot, None).await?;
    let start = Action::Start { schedule_version: None };
    submit(cx, lot, seller_actor(show), "start", start).await
}

/// Opens the lot that is starting, or cancels the lot of an ended show, and records how far it has come.
async fn advance(cx: &Context, show: Show) -> Result<(Show, Option<AuctionView>)> {
    let Some((lot, status)) = show.running().map(|lot| (lot.auction.clone(), lot.status)) else {
        return Ok((show, None));
    };
    if show.ended_at_ms.is_some() {
        let reason = "The show has ended.".to_owned();
        submit(cx, &lot, system_actor(), "cancel", Action::Cancel { reason }).await?;
    } else if status == LotStatus::Starting {
        let stage = stage(cx, &show).await?;
        // The request has usually opened the lot already, and its bans need no second copy.
        let has_opened = !stage.bidders.is_empty() && read_lot(cx, &lot).await?.is_some_and(|view| view.seq > 0);
        if !has_opened {
            start_lot(cx, &show, &stage, &lot).await?;
        }
    }
    let view = read_lot(cx, &lot).await?;
    Ok((observe(cx, show, &lot, view.as_ref()).await?, view))
}

async fn observe(cx: &Context, show: Show, lot: &AuctionId, view: Option<&AuctionView>) -> Result<Show> {
    let (mut observed, now_ms) = (show.clone(), cx.now_ms());
    observed.observe(lot, view, now_ms);
    if observed == show {
        return Ok(show);
    }
    modify(cx, &show.id, |show| show.observe(lot, view, now_ms)).await
}

/// Records in an auction's show, if it has one, that it has opened or closed.
#[erased::boxed]
pub async fn observe_lot(cx: &Context, view: &AuctionView) -> Result<()> {
    if let Some(show) = show_of(cx, &view.id).await? {
        observe(cx, show, &view.id, Some(view)).await?;
    }
    Ok(())
}

/// Brings a show that has not ended, its stage and its running lot into agreement.
pub(super) async fn reconcile(cx: &Context, show: Show) -> Result<Show> {
    let (show, view) = advance(cx, show).await?;
    let stage = stage(cx, &show).await?;
    let is_live = |view: &&AuctionView| show.lot(&view.id).is_some_and(|lot| lot.status == LotStatus::Live);
    let live = view.as_ref().filter(is_live);
    let stream = stage.stream.as_ref().map(|(node, id)| StreamLocation {
        node: *node,
        id: String::from(id),
    });
    let mut paused_at_seq = None;
    if let Some(lot) = live {
        bans::copy_to_lot(cx, &stage, &lot.id, Some(lot)).await?;
        paused_at_seq = follow_stream(cx, &show, stream.is_some(), lot).await?;
    }
    if stream == show.stream {
        return Ok(show);
    }
    let now_ms = cx.now_ms();
    let record = |show: &mut Show| {
        show.set_stream(stream.clone(), now_ms);
        if let Some(lot) = live {
            show.lot_mut(&lot.id)?.paused_at_seq = paused_at_seq;
        }
        Ok(())
    };
    update(cx, &show.id, record).await
}

/// Pauses the live lot if the show's stream was lost, or resumes it if that is why it is paused. Returns the `seq` of a
/// new pause.
async fn follow_stream(cx: &Context, show: &Show, has_stream: bool, lot: &AuctionView) -> Result<Option<u64>> {
    if has_stream {
        if let Some(seq) = own_pause(cx, lot).await? {
            submit(cx, &lot.id, system_actor(), &format!("resume {seq}"), Action::Resume).await?;
        }
        return Ok(None);
    }
    let Some(lost) = show
        .stream
        .as_ref()
        .filter(|_| lot.definition.terms.pause_without_stream)
    else {
        return Ok(None);
    };
    let (purpose, pause) = (format!("pause {}", lost.id), Action::Pause { for_ms: None });
    let verdict = submit(cx, &lot.id, system_actor(), &purpose, pause).await?;
    Ok(verdict.outcome.is_ok().then_some(verdict.seq))
}

/// The `seq` of the lot's current pause, if its show caused it. The lot's own log says so even if the node that paused
/// it crashed before it could write the show.
async fn own_pause(cx: &Context, lot: &AuctionView) -> Result<Option<u64>> {
    if lot.phase != Phase::Paused {
        return Ok(None);
    }
    let after = lot.seq.saturating_sub(PAUSE_SEARCH_EVENTS);
    let events = cx
        .ports
        .cluster
        .events(&lot.id, after, (lot.seq - after) as usize, lot.seq)
        .await?;
    let pause = events
        .iter()
        .rfind(|event| matches!(event.kind, EventKind::Pause { .. }));
    let is_own = |id: &Id| id.as_str().starts_with(SHOW_COMMAND_PREFIX);
    let own = pause.filter(|pause| pause.actor == Some(system_actor().id) && pause.id.as_ref().is_some_and(is_own));
    Ok(own.map(|pause| pause.seq))
}

/// Ends a show. Unless `cancels_lot` is set, that is refused while a lot is running.
#[erased::boxed]
pub async fn end(cx: &Context, show: Show, cancels_lot: bool) -> Result<Show> {
    let (id, now_ms) = (show.id.clone(), cx.now_ms());
    if !cancels_lot {
        // The last lot may have closed a moment ago.
        advance(cx, show).await?;
    }
    let end = |show: &mut Show| {
        if !cancels_lot && show.ended_at_ms.is_none() && show.running().is_some() {
            return Err(ShowRefusal::LotRunning.into());
        }
        show.end(now_ms);
        Ok(())
    };
    let show = update(cx, &id, end).await?;
    finish(cx, show).await
}

/// Ends the shows of a seller who is banned, or whose account is being erased. Their jobs cancel the running lots.
#[erased::boxed]
pub async fn end_all(cx: &Context, seller: &Id) -> Result<()> {
    end_each(cx, &possibly_open(cx, seller).await?).await
}

/// The shows of a seller that may not have ended.
#[erased::boxed]
pub async fn possibly_open(cx: &Context, seller: &Id) -> Result<Vec<ShowId>> {
    let (listed, reserved) = tokio::try_join!(store::of_seller(cx, seller, SHOWS_TO_END), quota::reserved(cx, seller))?;
    Ok(Vec::from_iter(BTreeSet::from_iter(listed.into_iter().chain(reserved))))
}

/// Ends those of the shows that exist.
#[erased::boxed]
pub async fn end_each(cx: &Context, ids: &[ShowId]) -> Result<()> {
    let (now_ms, mut result) = (cx.now_ms(), Ok(()));
    for batch in ids.chunks(BATCH_SIZE) {
        let ends: Vec<_> = batch
            .iter()
            .map(|id| modify(cx, id, move |show| show.end(now_ms)))
            .collect();
        for ended in join_all(ends).await {
            if !matches!(ended, Err(Error::NotFound(_))) {
                result = result.and(ended.map(drop));
            }
        }
    }
    result
}

/// Cancels an ended show's running lot, and closes its stage, which stops the stream. It also ends the show's
/// rehearsal, and deletes a rehearsal's remaining drafts, because no list leads to either.
pub(super) async fn finish(cx: &Context, show: Show) -> Result<Show> {
    let (show, _) = advance(cx, show).await?;
    stage(cx, &show).await?;
    let close = Action::Cancel { reason: String::new() };
    submit(cx, show.id.as_id(), system_actor(), "cancel", close).await?;
    let mut deletions = Vec::new();
    for draft in show.drafts.iter().filter(|draft| show.lot(draft).is_none()) {
        deletions.push(submit(
            cx,
            draft,
            system_actor(),
            "delete",
            Action::Delete { version: None },
        ));
    }
    try_join_all(deletions).await?;
    end_each(cx, show.rehearsal.as_slice()).await?;
    Ok(show)
}
