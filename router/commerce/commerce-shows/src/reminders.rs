//! Reminders for queued lots, which are sent when the lot is next in a live show or has started.
//!
//! A reminder is two records, which may be in different shards: [`Reminder`] at the user is the truth, and
//! `ReminderEntry` at the lot is an index that a job keeps in step. The show's job finds the lots that are due, so
//! nothing polls, and a reminder follows its lot through reordering or into another show.

use super::{claims::show_of, model::Show};
use api::{LotStatus, ShowPhase};
use auction::{AuctionId, Id};
use commerce_core::{
    context::{Context, Operation, Transaction},
    inbox::{self, Activity, ActivityKind},
    jobs::{Job, JobAttempt, JobOutcome, RunJob},
    records::{Erasure, Export, Page, RecordKind, Retention, contention},
    registry::Registry,
};
use commerce_types::{
    error::{Error, Result},
    ids::ShowId,
};
use futures_util::future::join_all;
use serde::{Deserialize, Serialize};

/// Reminders per user. A further one replaces the oldest that was sent, or else the oldest.
pub const REMINDERS_MAX: usize = 200;
/// Users who are notified concurrently.
const PAGE_SIZE: usize = 32;
/// Reminders that could not be sent for this long are given up, as are those of a lot that has closed.
const GIVE_UP_MS: u64 = 10 * 60_000;

pub(super) fn register(registry: &mut Registry) {
    registry.kind::<Reminder>().kind::<ReminderEntry>();
    registry.operation::<SetReminder>().operation::<ScheduleReminders>();
    registry.job::<IndexReminder>().job::<SendReminders>();
}

/// In the user's partition, named after the lot.
#[derive(Clone, Serialize, Deserialize)]
pub struct Reminder {
    /// The lot's show.
    pub show: ShowId,
    /// The lot's title.
    pub title: String,
    /// When the user set it.
    pub set_at_ms: u64,
    /// When it was sent.
    pub sent_at_ms: Option<u64>,
}

impl RecordKind for Reminder {
    const KIND: &'static str = "lot_reminder";
    const FORMAT: u32 = 1;
    const EXPORT: Export = Export::Section("reminders");
    const ERASURE: Erasure = Erasure::Delete;
    const RETENTION: Retention = Retention::Until("the user deletes it, or newer reminders replace it");
}

/// In the lot's partition, named after the user.
#[derive(Clone, Serialize, Deserialize)]
struct ReminderEntry {}

impl RecordKind for ReminderEntry {
    const KIND: &'static str = "lot_reminder_entry";
    const FORMAT: u32 = 1;
    const EXPORT: Export = Export::Omitted("an index of the reminders");
    const ERASURE: Erasure = Erasure::Keep("only an anonymous id, like a bid");
    const RETENTION: Retention = Retention::Until("the lot is due, or the reminder is deleted");
}

/// Sets a reminder for a lot that waits in a show. One that was already sent is sent again.
#[erased::boxed]
pub async fn set(cx: &Context, user: &Id, auction: &AuctionId) -> Result<()> {
    let not_found = || Error::NotFound("the auction is not in a show".into());
    let show = show_of(cx, auction).await?.ok_or_else(not_found)?;
    let lot = show.lot(auction).ok_or_else(not_found)?;
    if show.id.is_rehearsal() {
        return Err(Error::WrongState("a rehearsal sends no reminders".into()));
    }
    if !lot.is_waiting() {
        return Err(Error::WrongState("the lot has already started".into()));
    }
    let reminder = Some(Reminder {
        show: show.id.clone(),
        title: lot.summary.title.clone(),
        set_at_ms: cx.now_ms(),
        sent_at_ms: None,
    });
    let (user, lot) = (user.clone(), auction.clone());
    cx.call(&SetReminder { user, lot, reminder }).await
}

/// Deletes a reminder, if the user has it.
#[erased::boxed]
pub async fn delete(cx: &Context, user: &Id, auction: &AuctionId) -> Result<()> {
    let (user, lot, reminder) = (user.clone(), auction.clone(), None);
    cx.call(&SetReminder { user, lot, reminder }).await
}

#[derive(Serialize, Deserialize)]
struct SetReminder {
    user: Id,
    lot: AuctionId,
    /// `None` deletes it.
    reminder: Option<Reminder>,
}

#[erased::boxed]
impl Operation for SetReminder {
    const NAME: &'static str = "reminder.set";
    type Output = ();

    fn partition(&self) -> &Id {
        &self.user
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<()> {
        let Some(reminder) = &self.reminder else {
            return remove(tx, self.lot.clone()).await;
        };
        let mut others = tx.list::<Reminder>(Page::first(REMINDERS_MAX)).await?;
        others.retain(|other| other.name != self.lot.as_str());
        if others.len() >= REMINDERS_MAX {
            others.sort_by_key(|other| (other.value.sent_at_ms.is_none(), other.value.set_at_ms));
            if let Some(oldest) = others.first().and_then(|oldest| Id::parse(&oldest.name)) {
                remove(tx, oldest).await?;
            }
        }
        tx.put(self.lot.as_str(), reminder).await?;
        tx.schedule(&IndexReminder { lot: self.lot.clone() })
    }
}

async fn remove(tx: &mut Transaction<'_>, lot: AuctionId) -> Result<()> {
    if tx.get::<Reminder>(lot.as_str()).await?.is_none() {
        return Ok(());
    }
    tx.delete::<Reminder>(lot.as_str()).await?;
    tx.schedule(&IndexReminder { lot })
}

/// In the user's partition: makes the lot's index agree with the reminder.
#[derive(Serialize, Deserialize)]
struct IndexReminder {
    lot: AuctionId,
}

impl Job for IndexReminder {
    const TYPE: &'static str = "reminder.index";

    fn queue(&self) -> String {
        "indexes".into()
    }

    fn key(&self) -> String {
        self.lot.as_str().into()
    }
}

#[erased::boxed]
impl RunJob for IndexReminder {
    async fn run(&self, cx: &Context, attempt: JobAttempt<'_>) -> Result<JobOutcome> {
        let user = attempt.partition;
        let reminder = cx.records.get::<Reminder>(user, self.lot.as_str()).await?;
        if reminder.is_some_and(|reminder| reminder.value.sent_at_ms.is_none()) {
            cx.records.put(&self.lot, user.as_str(), &ReminderEntry {}).await?;
        } else {
            cx.records.delete::<ReminderEntry>(&self.lot, user.as_str()).await?;
        }
        Ok(JobOutcome::Done)
    }
}

/// Schedules the reminders of a live show's next lot, and of its running lot, which may never have been next.
pub(super) async fn schedule_due(cx: &Context, show: &Show) -> Result<()> {
    if show.phase() != ShowPhase::Live {
        return Ok(());
    }
    for lot in [show.running(), show.first_with(LotStatus::Queued)] {
        let Some(lot) = lot else { continue };
        if cx.records.count::<ReminderEntry>(&lot.auction).await? > 0 {
            let job = SendReminders {
                show: show.id.clone(),
                title: lot.summary.title.clone(),
                due_ms: cx.now_ms(),
            };
            let lot = lot.auction.clone();
            cx.call(&ScheduleReminders { lot, job }).await?;
        }
    }
    Ok(())
}

#[derive(Serialize, Deserialize)]
struct ScheduleReminders {
    lot: AuctionId,
    job: SendReminders,
}

#[erased::boxed]
impl Operation for ScheduleReminders {
    const NAME: &'static str = "reminder.schedule";
    type Output = ();

    fn partition(&self) -> &Id {
        &self.lot
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<()> {
        tx.schedule(&self.job)
    }
}

/// In the lot's partition: notifies the users in its index. Each entry is deleted once it is sent, so a crash repeats
/// at most one page.
#[derive(Serialize, Deserialize)]
struct SendReminders {
    show: ShowId,
    title: String,
    due_ms: u64,
}

impl SendReminders {
    /// A reminder that is set again has a notice of its own.
    fn notice(&self, lot: &AuctionId, set_at_ms: u64) -> Activity {
        let notice = Activity::new(ActivityKind::LotDue, format!("{lot}.{set_at_ms}"), self.due_ms);
        notice.titled(&self.title).in_show(self.show.as_id(), lot)
    }

    async fn send(&self, cx: &Context, lot: &AuctionId, user: Id) -> Result<()> {
        let stored = cx.records.get::<Reminder>(&user, lot.as_str()).await?;
        if let Some(stored) = stored.filter(|stored| stored.value.sent_at_ms.is_none()) {
            let notice = self.notice(lot, stored.value.set_at_ms);
            match cx.has_release_formats() {
                true => inbox::deliver(cx, &user, notice).await?,
                false => inbox::push::send(cx, &user, &notice).await?,
            }
            let sent = Reminder {
                show: self.show.clone(),
                title: self.title.clone(),
                set_at_ms: stored.value.set_at_ms,
                sent_at_ms: Some(cx.now_ms()),
            };
            if !cx.records.put_if(&user, lot.as_str(), &sent, stored.version).await? {
                return Err(contention());
            }
        }
        cx.records.delete::<ReminderEntry>(lot, user.as_str()).await
    }
}

impl Job for SendReminders {
    const TYPE: &'static str = "reminder.send";

    fn queue(&self) -> String {
        "reminders".into()
    }
}

#[erased::boxed]
impl RunJob for SendReminders {
    async fn run(&self, cx: &Context, attempt: JobAttempt<'_>) -> Result<JobOutcome> {
        let (lot, mut after, mut result) = (attempt.partition, None::<String>, Ok(JobOutcome::Done));
        while cx.now_ms() < self.due_ms + GIVE_UP_MS && !inbox::is_too_late(cx, &self.notice(lot, 0)).await? {
            let page = Page {
                after: after.as_deref(),
                ..Page::first(PAGE_SIZE)
            };
            let mut entries = cx.records.list::<ReminderEntry>(lot, page).await?;
            let mut sends = Vec::new();
            for entry in &entries {
                sends.extend(Id::parse(&entry.name).map(|user| self.send(cx, lot, user)));
            }
            // One user's unavailable shard must not stop the others.
            if let Some(error) = join_all(sends).await.into_iter().find_map(Result::err) {
                result = Err(error);
            }
            after = entries.pop().map(|last| last.name);
            if after.is_none() {
                break;
            }
        }
        result
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde::de::DeserializeOwned;

    #[track_caller]
    fn assert_format<T: Serialize + DeserializeOwned>(json: &str) {
        let again = serde_json::from_str::<T>(json).and_then(|value| serde_json::to_string(&value));
        assert_eq!(again.ok().as_deref(), Some(json));
    }

    #[test]
    fn stored_formats_do_not_change() {
        assert_format::<Reminder>(r#"{"show":"show-012345678944ph","title":"t","set_at_ms":1,"sent_at_ms":2}"#);
        assert_format::<ReminderEntry>("{}");
        assert_format::<IndexReminder>(r#"{"lot":"tea"}"#);
        assert_format::<SendReminders>(r#"{"show":"show-012345678944ph","title":"t","due_ms":1}"#);
    }
}
