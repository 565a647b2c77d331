//! Copies entries of a seller's lists to rooms: one command for an auction's bars, and one for its chat.

use super::{
    JOB_DELAY_MS, QUEUE,
    lists::{ListEntry, SellerLists},
};
use crate::{
    context::{Context, Operation, Transaction},
    jobs::{Job, JobAttempt, JobOutcome, RunJob},
    registry::Registry,
};
use auction::{Action, Actor, AuctionId, Command, Id, InheritedBan, Reason, Rights};
use commerce_types::{
    error::{Error, Result},
    ids::system_actor,
};
use futures_util::future::{BoxFuture, join, join_all};
use marketplace::moderation::{ModerationAction, ModerationCommand};
use serde::{Deserialize, Serialize};

/// Rooms of one shard that are updated concurrently.
const BATCH_SIZE: usize = 64;
/// How long a job waits for a room whose creation was interrupted.
const CREATION_TIMEOUT_MS: u64 = 300_000;

pub(super) fn register(registry: &mut Registry) {
    registry.job::<InheritLists>().operation::<SetInheritJob>();
}

/// Runs `create`, and copies the seller's lists to the room that it has created. A job does so if this is interrupted.
pub async fn create_room<T>(
    cx: &Context,
    seller: &Id,
    room: &AuctionId,
    create: BoxFuture<'_, Result<T>>,
) -> Result<T> {
    let has_lists = SellerLists::of(cx, seller).await? != SellerLists::default();
    let set_job = |is_scheduled| SetInheritJob {
        seller: seller.clone(),
        room: room.clone(),
        is_scheduled,
    };
    if has_lists {
        cx.call(&set_job(true)).await?;
    }
    let created = create.await?;
    // The room exists, so a failure must not read as "not applied".
    inherit(cx, seller, room).await.map_err(|_| Error::Timeout)?;
    if has_lists {
        cx.call(&set_job(false)).await.map_err(|_| Error::Timeout)?;
    }
    Ok(created)
}

/// Copies all of a seller's lists to one of their rooms. Empty lists cost one read and no commit.
#[erased::boxed]
pub async fn inherit(cx: &Context, seller: &Id, room: &AuctionId) -> Result<()> {
    let entries = SellerLists::of(cx, seller).await?.entries();
    if entries.is_empty() {
        return Ok(());
    }
    copy(cx, seller, std::slice::from_ref(room), entries).await
}

/// Makes one room agree with the seller's lists on one entry.
#[erased::boxed]
pub async fn copy_entry(cx: &Context, seller: &Id, room: &AuctionId, entry: ListEntry) -> Result<()> {
    copy(cx, seller, std::slice::from_ref(room), vec![entry]).await
}

/// Makes rooms agree with the lists on `entries`. These commands can overwrite those of a later change, so an entry that
/// has changed meanwhile is copied again.
pub(super) async fn copy(cx: &Context, seller: &Id, rooms: &[AuctionId], mut entries: Vec<ListEntry>) -> Result<()> {
    let mut lists = SellerLists::of(cx, seller).await?;
    while !entries.is_empty() {
        for batch in rooms.chunks(BATCH_SIZE) {
            let copies: Vec<_> = batch
                .iter()
                .map(|room| copy_to_room(cx, seller, room, &entries, &lists))
                .collect();
            join_all(copies).await.into_iter().collect::<Result<()>>()?;
        }
        let current = SellerLists::of(cx, seller).await?;
        entries.retain(|entry| current.contains(entry) != lists.contains(entry));
        lists = current;
    }
    Ok(())
}

async fn copy_to_room(
    cx: &Context,
    seller: &Id,
    room: &AuctionId,
    entries: &[ListEntry],
    lists: &SellerLists,
) -> Result<()> {
    let mut bans = Vec::new();
    let mut words = Vec::new();
    let mut moderators = Vec::new();
    for entry in entries {
        let is_active = lists.contains(entry);
        match entry.clone() {
            ListEntry::Barred(user) => bans.push(InheritedBan {
                user,
                by_staff: false,
                is_active,
            }),
            ListEntry::Word(word) => words.push((word, is_active)),
            ListEntry::Moderator(user) => moderators.push((user, is_active)),
        }
    }
    if words.is_empty() && moderators.is_empty() {
        return send_bans(cx, room, bans, true).await;
    }
    let command = ModerationCommand {
        auction: room.clone(),
        actor: Actor {
            id: seller.clone(),
            rights: Rights::SELLER,
        },
        // The leader sets the time.
        now_ms: 0,
        action: ModerationAction::Inherit { words, moderators },
    };
    let (sent, settings) = join(send_bans(cx, room, bans, true), cx.ports.cluster.moderate_chat(command)).await;
    sent.and(check_copied(settings?.err()))
}

/// Submits `Action::InheritBans`, unless `bans` is empty. Requires [`is_enabled`](super::is_enabled).
#[erased::boxed]
pub async fn send_bans(cx: &Context, room: &AuctionId, bans: Vec<InheritedBan>, overrides: bool) -> Result<()> {
    if bans.is_empty() {
        return Ok(());
    }
    let command = Command {
        auction: room.clone(),
        actor: system_actor(),
        id: None,
        first_sent: None,
        action: Action::InheritBans { bans, overrides },
    };
    check_copied(cx.ports.cluster.submit(command).await?.outcome.err())
}

/// A room that has closed, or that a restore has lost, needs no copy.
fn check_copied(rejection: Option<Reason>) -> Result<()> {
    match rejection {
        None | Some(Reason::Closed | Reason::NotFound) => Ok(()),
        Some(reason) => Err(Error::rejected(reason)),
    }
}

#[derive(Serialize, Deserialize)]
struct SetInheritJob {
    seller: Id,
    room: AuctionId,
    is_scheduled: bool,
}

#[erased::boxed]
impl Operation for SetInheritJob {
    const NAME: &'static str = "moderation.set_inherit_job";
    type Output = ();

    fn partition(&self) -> &Id {
        &self.seller
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<()> {
        let job = InheritLists {
            room: self.room.clone(),
            until_ms: tx.now_ms() + CREATION_TIMEOUT_MS,
        };
        if self.is_scheduled {
            return tx.schedule_at(&job, tx.now_ms() + JOB_DELAY_MS);
        }
        tx.unschedule(&job);
        Ok(())
    }
}

/// In the seller's partition.
#[derive(Serialize, Deserialize)]
struct InheritLists {
    room: AuctionId,
    /// When to stop waiting for the room to exist.
    until_ms: u64,
}

impl Job for InheritLists {
    const TYPE: &'static str = "moderation.inherit_lists";

    fn queue(&self) -> String {
        QUEUE.into()
    }

    fn key(&self) -> String {
        self.room.as_str().into()
    }
}

#[erased::boxed]
impl RunJob for InheritLists {
    async fn run(&self, cx: &Context, attempt: JobAttempt<'_>) -> Result<JobOutcome> {
        match cx.ports.cluster.seller_of(&self.room).await? {
            Some(seller) if seller == *attempt.partition => inherit(cx, &seller, &self.room).await?,
            None if cx.now_ms() < self.until_ms => return Ok(JobOutcome::RunAt(cx.now_ms() + JOB_DELAY_MS)),
            _ => {}
        }
        Ok(JobOutcome::Done)
    }
}
