//! The push channel. A transient notice is sent at once, and a stored one by a job that commits with its entry.
//!
//! The job is implemented in the `commerce` crate, because it reads orders.

use super::{Activity, Channel, InboxEntry, contact::Contact};
use crate::{
    context::{Context, Transaction},
    jobs::Job,
    ports::Consistency,
};
use auction::Id;
use commerce_types::{error::Result, ids::is_registered};
use marketplace::account::AccountOp;
use serde::{Deserialize, Serialize};

/// In a user's partition: pushes an entry of their inbox.
#[derive(Serialize, Deserialize)]
pub struct PushEntry {
    /// The id of the entry's activity.
    pub id: String,
}

impl Job for PushEntry {
    const TYPE: &'static str = "inbox.push";

    fn queue(&self) -> String {
        "notifications".into()
    }

    fn key(&self) -> String {
        self.id.clone()
    }
}

/// Schedules the job for a new entry. A user without a device gets none, and so costs no further commit.
pub(super) async fn enqueue(
    tx: &mut Transaction<'_>,
    activity: &Activity,
    replaced: Option<&InboxEntry>,
) -> Result<()> {
    let cx = tx.context();
    let continues_run = activity.run.is_some() && replaced.is_some_and(|old| old.activity.run >= activity.run);
    if continues_run || !is_registered(tx.partition()) {
        return Ok(());
    }
    let may_have_device = match cx.ports.cluster.account(tx.partition(), AccountOp::Read).await {
        Ok(account) => account.is_ok_and(|account| account.sessions.values().any(|session| session.push.is_some())),
        // A notice must not fail the transaction of its cause.
        Err(_) => true,
    };
    if may_have_device {
        tx.schedule(&PushEntry {
            id: activity.id.clone(),
        })?;
    }
    Ok(())
}

/// Pushes a notice to a user's devices, unless they have turned its topic off.
#[erased::boxed]
pub async fn send(cx: &Context, user: &Id, activity: &Activity) -> Result<()> {
    let records = cx.records.with_consistency(Consistency::Leader);
    let contact = records.get::<Contact>(user, "").await?;
    let preferences = contact.map(|stored| stored.value.preferences).unwrap_or_default();
    if !preferences.allows(activity, Channel::Push) {
        return Ok(());
    }
    cx.ports.notifier.notify(user, activity).await
}
