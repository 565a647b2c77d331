//! Records which sellers have appointed a user as a moderator, so that the user's erasure ends those appointments.

use super::{
    QUEUE,
    changes::{ChangeList, commit_and_copy},
    lists::{ListEntry, SellerLists},
};
use crate::{
    context::{Context, Transaction},
    jobs::{Job, JobAttempt, JobOutcome, RunJob},
    records::{Erasure, Export, Page, RecordKind, Retention},
    registry::Registry,
    seller_status::SellerStatus,
};
use auction::Id;
use commerce_types::error::{Error, Result};
use serde::{Deserialize, Serialize};

const SELLERS_PER_RUN: usize = 20;

pub(super) fn register(registry: &mut Registry) {
    registry.kind::<Appointment>().job::<EndAppointments>();
}

/// In a moderator's partition, named after the seller. It outlasts a dismissal, which may apply to only one room.
#[derive(Clone, Serialize, Deserialize)]
struct Appointment {
    seller: Id,
}

impl RecordKind for Appointment {
    const KIND: &'static str = "moderator_appointment";
    const FORMAT: u32 = 1;
    const EXPORT: Export = Export::Verbatim;
    const ERASURE: Erasure = Erasure::Custom("a job dismisses the moderator, and then deletes the record");
    const RETENTION: Retention = Retention::Until("the account is erased");
}

async fn status_of(cx: &Context, user: &Id) -> Result<SellerStatus> {
    let stored = cx.records.get::<SellerStatus>(user, "").await?;
    Ok(stored.map(|stored| stored.value).unwrap_or_default())
}

/// Call it before `user` becomes a moderator in any of the seller's rooms. Fails for an erased account.
#[erased::boxed]
pub async fn record_appointment(cx: &Context, seller: &Id, user: &Id) -> Result<()> {
    if status_of(cx, user).await?.has_left(cx, user).await? {
        return Err(Error::invalid("user", "the account was deleted"));
    }
    let appointment = Appointment { seller: seller.clone() };
    cx.records.put(user, seller.as_str(), &appointment).await
}

/// Changes a seller's lists, and returns once the seller's unclosed rooms have the change.
#[erased::boxed]
pub async fn change(cx: &Context, request: &ChangeList) -> Result<SellerLists> {
    let user = match &request.entry {
        ListEntry::Moderator(user) if request.is_listed => user,
        _ => return commit_and_copy(cx, request).await,
    };
    // A dry run, so that a refused request writes nothing to the user's partition.
    let mut lists = SellerLists::of(cx, &request.seller).await?;
    request.check(&lists)?;
    lists.set(&request.entry, true)?;
    let before = status_of(cx, user).await?;
    record_appointment(cx, &request.seller, user).await?;
    let result = commit_and_copy(cx, request).await;
    let after = status_of(cx, user).await.map_err(|_| Error::Timeout)?;
    if after.erased_ms == before.erased_ms {
        return result;
    }
    // The erasure's job may have run before the commit.
    commit_and_copy(cx, &dismissal(&request.seller, user)).await
}

fn dismissal(seller: &Id, user: &Id) -> ChangeList {
    ChangeList {
        seller: seller.clone(),
        by: seller.clone(),
        entry: ListEntry::Moderator(user.clone()),
        is_listed: false,
    }
}

/// Schedules the dismissals of the user whom this transaction erases.
pub async fn end_appointments_later(tx: &mut Transaction<'_>) -> Result<()> {
    if tx.count::<Appointment>().await? > 0 {
        tx.schedule(&EndAppointments {})?;
    }
    Ok(())
}

/// In the erased user's partition.
#[derive(Serialize, Deserialize)]
struct EndAppointments {}

impl Job for EndAppointments {
    const TYPE: &'static str = "moderation.end_appointments";

    fn queue(&self) -> String {
        QUEUE.into()
    }
}

#[erased::boxed]
impl RunJob for EndAppointments {
    async fn run(&self, cx: &Context, attempt: JobAttempt<'_>) -> Result<JobOutcome> {
        let user = attempt.partition;
        let page = cx
            .records
            .list::<Appointment>(user, Page::first(SELLERS_PER_RUN))
            .await?;
        for appointment in &page {
            let seller = &appointment.value.seller;
            // The dismissal would recreate an erased seller's lists.
            if seller != user && !status_of(cx, seller).await?.has_left(cx, seller).await? {
                commit_and_copy(cx, &dismissal(seller, user)).await?;
            }
            cx.records.delete_unchanged(appointment).await?;
        }
        Ok(if page.len() < SELLERS_PER_RUN {
            JobOutcome::Done
        } else {
            JobOutcome::RunAt(cx.now_ms())
        })
    }
}
