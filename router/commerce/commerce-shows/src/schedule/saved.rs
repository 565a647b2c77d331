//! Saved shows.
//!
//! A save is two records, which may be in different shards: [`SavedShow`] at the user is the truth, and `Saver` at the
//! show is an index that a job keeps in step.

use crate::store::{get, no_such_show};
use auction::Id;
use commerce_core::{
    context::{Context, Operation, Transaction},
    inbox::fan_out::Audience,
    jobs::{Job, JobAttempt, JobOutcome, RunJob},
    records::{Erasure, Export, Page, RecordKind, Retention},
    registry::Registry,
};
use commerce_types::{
    error::{Error, Result, ShowRefusal},
    ids::ShowId,
};
use serde::{Deserialize, Serialize};

/// Saved shows per user. A further one replaces the one with the earliest start.
pub const SAVED_SHOWS_MAX: usize = 100;

pub(super) fn register(registry: &mut Registry) {
    registry.kind::<SavedShow>().kind::<Saver>().kind::<SaverNoticeState>();
    registry.operation::<SetSaved>().job::<IndexSaver>();
}

/// In the user's partition, named after the show.
#[derive(Serialize, Deserialize)]
pub struct SavedShow {
    /// When the user saved it.
    pub saved_at_ms: u64,
    /// The start that was announced then.
    pub start_at_ms: Option<u64>,
}

impl RecordKind for SavedShow {
    const KIND: &'static str = "saved_show";
    const FORMAT: u32 = 1;
    const EXPORT: Export = Export::Section("saved_shows");
    const ERASURE: Erasure = Erasure::Delete;
    const RETENTION: Retention = Retention::Until("the user deletes it, or later shows replace it");
}

/// In the show's partition, named after the user.
#[derive(Clone, Serialize, Deserialize)]
pub struct Saver {}

impl RecordKind for Saver {
    const KIND: &'static str = "show_saver";
    const FORMAT: u32 = 1;
    const EXPORT: Export = Export::Omitted("an index of the saved shows");
    const ERASURE: Erasure = Erasure::Keep("only an anonymous id, like a bid");
    const RETENTION: Retention = Retention::Until("the saved show is deleted or replaced");
}

/// In the partition of a show that has been saved: what its savers saw, or were last told.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(super) struct SaverNoticeState {
    pub(super) start_at_ms: Option<u64>,
    /// The number of notices so far.
    pub(super) notices: u32,
    /// A further change of the start waits until then.
    pub(super) quiet_until_ms: u64,
    /// They know that the show has started or is cancelled.
    pub(super) is_final: bool,
}

impl RecordKind for SaverNoticeState {
    const KIND: &'static str = "saver_notice_state";
    const FORMAT: u32 = 1;
    const EXPORT: Export = Export::Omitted("only times of a public show");
    const ERASURE: Erasure = Erasure::Keep("only times of a public show");
    const RETENTION: Retention = Retention::Permanent;
}

/// The users who have saved a show.
pub(super) fn savers(show: &Id) -> Audience {
    Audience::of::<Saver, SavedShow>(show)
}

/// `None` if there are none, which spares a fan-out a read for each follower.
pub(crate) async fn savers_if_any(cx: &Context, show: &Id) -> Result<Option<Audience>> {
    Ok((cx.records.count::<Saver>(show).await? > 0).then(|| savers(show)))
}

/// Saves an upcoming show.
#[erased::boxed]
pub async fn save(cx: &Context, user: &Id, id: &ShowId) -> Result<()> {
    let show = get(cx, id).await?.value;
    if id.is_rehearsal() {
        return Err(no_such_show());
    }
    if show.ended_at_ms.is_some() {
        return Err(ShowRefusal::Ended.into());
    }
    if show.live_at_ms.is_some() {
        return Err(Error::WrongState("the show has already started".into()));
    }
    let saved_at_ms = cx.now_ms();
    let start_at_ms = show.details.start_at_ms;
    cx.call(&SetSaved {
        user: user.clone(),
        show: id.as_id().clone(),
        saved: Some(SavedShow {
            saved_at_ms,
            start_at_ms,
        }),
    })
    .await
}

/// Removes a show from the user's saved shows, if it is there.
#[erased::boxed]
pub async fn unsave(cx: &Context, user: &Id, id: &ShowId) -> Result<()> {
    cx.call(&SetSaved {
        user: user.clone(),
        show: id.as_id().clone(),
        saved: None,
    })
    .await
}

#[derive(Serialize, Deserialize)]
struct SetSaved {
    user: Id,
    show: Id,
    /// `None` deletes it.
    saved: Option<SavedShow>,
}

#[erased::boxed]
impl Operation for SetSaved {
    const NAME: &'static str = "saved_show.set";
    type Output = ();

    fn partition(&self) -> &Id {
        &self.user
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<()> {
        let Some(saved) = &self.saved else {
            return remove(tx, self.show.clone()).await;
        };
        let all = tx.list::<SavedShow>(Page::first(SAVED_SHOWS_MAX)).await?;
        if all.iter().all(|other| other.name != self.show.as_str()) {
            let earliest = all
                .iter()
                .min_by_key(|other| other.value.start_at_ms.unwrap_or(other.value.saved_at_ms));
            if all.len() >= SAVED_SHOWS_MAX
                && let Some(show) = earliest.and_then(|earliest| Id::parse(&earliest.name))
            {
                remove(tx, show).await?;
            }
            tx.put(self.show.as_str(), saved).await?;
        }
        tx.schedule(&IndexSaver {
            show: self.show.clone(),
        })
    }
}

async fn remove(tx: &mut Transaction<'_>, show: Id) -> Result<()> {
    if tx.get::<SavedShow>(show.as_str()).await?.is_none() {
        return Ok(());
    }
    tx.delete::<SavedShow>(show.as_str()).await?;
    tx.schedule(&IndexSaver { show })
}

/// A job in the user's partition that makes the show's index agree with the user's saved shows.
#[derive(Serialize, Deserialize)]
pub struct IndexSaver {
    /// The show.
    pub show: Id,
}

impl Job for IndexSaver {
    const TYPE: &'static str = "saved_show.index";

    fn queue(&self) -> String {
        "indexes".into()
    }

    fn key(&self) -> String {
        self.show.as_str().into()
    }
}

#[erased::boxed]
impl RunJob for IndexSaver {
    async fn run(&self, cx: &Context, attempt: JobAttempt<'_>) -> Result<JobOutcome> {
        let user = attempt.partition;
        if let Some(saved) = cx.records.get::<SavedShow>(user, self.show.as_str()).await? {
            if cx.records.get::<SaverNoticeState>(&self.show, "").await?.is_none() {
                let known = SaverNoticeState {
                    start_at_ms: saved.value.start_at_ms,
                    ..SaverNoticeState::default()
                };
                cx.records.put_if(&self.show, "", &known, 0).await?;
            }
            cx.records.put(&self.show, user.as_str(), &Saver {}).await?;
        } else {
            cx.records.delete::<Saver>(&self.show, user.as_str()).await?;
        }
        Ok(JobOutcome::Done)
    }
}
