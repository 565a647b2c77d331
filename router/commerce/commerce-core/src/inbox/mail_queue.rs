//! When a user's activities are sent by e-mail. An inbox has at most one job, which sends all that waits as one e-mail.
//!
//! The job is implemented in the `commerce` crate, because it reads orders.

use super::{Activity, ActivityKind, Channel, Inbox, contact::Contact, entries};
use crate::context::{Operation, Transaction};
use auction::Id;
use commerce_types::error::Result;
use marketplace::{
    outbox::{JOB_KIND, job_name, job_value},
    record::Change,
};
use serde::{Deserialize, Serialize};

/// The job's queue.
pub const QUEUE: &str = "mail";
/// The job's type. Its body is empty.
pub const JOB_TYPE: &str = "inbox.mail";
/// The least time between two e-mails, in multiples of the mailer's delay, unless the second is urgent.
const QUIET_DELAYS: u64 = 30;

/// Makes the job run in time for this activity. Returns `false` if the user gets no e-mail about it.
pub(super) async fn enqueue(tx: &mut Transaction<'_>, inbox: &mut Inbox, activity: &Activity) -> Result<bool> {
    let mailer = tx.context().ports.notifier.mailer();
    let Some(mailer) = mailer.filter(|_| activity.kind.suits(Channel::Email)) else {
        return Ok(false);
    };
    if !tx
        .get::<Contact>("")
        .await?
        .is_some_and(|contact| contact.wants(activity))
    {
        return Ok(false);
    }
    let can_wait = !activity.kind.is_urgent() && activity.kind != ActivityKind::ShowStarted;
    let mailed_ms = inbox.mailed_ms.filter(|_| can_wait);
    let quiet_until_ms = mailed_ms.map_or(0, |mailed_ms| mailed_ms + QUIET_DELAYS * mailer.delay_ms());
    let due_ms = match activity.kind {
        // Its lot would be sold by the end of the delay.
        ActivityKind::LotDue => tx.now_ms(),
        _ => quiet_until_ms.max(tx.now_ms() + mailer.delay_ms()),
    };
    if inbox.mail_due_ms.is_none_or(|scheduled_ms| due_ms < scheduled_ms) {
        inbox.mail_due_ms = Some(due_ms);
        let job = Change::Put(job_value(due_ms, &[]));
        tx.buffer(JOB_KIND, &job_name(QUEUE, JOB_TYPE, ""), None, job);
    }
    Ok(true)
}

/// Ends a run of the job, and schedules another for the activities that have arrived during it.
#[derive(Serialize, Deserialize)]
pub struct FinishMail {
    /// The inbox's owner.
    pub user: Id,
    /// The numbers of the entries that were sent or dropped.
    pub handled: Vec<u64>,
    /// Whether an e-mail was sent.
    pub was_sent: bool,
    /// The run's id for the lease, whether or not it has acquired it.
    #[serde(default)]
    pub transmission: u64,
}

#[erased::boxed]
impl Operation for FinishMail {
    const NAME: &'static str = "inbox.finish_mail";
    type Output = ();

    fn partition(&self) -> &Id {
        &self.user
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<()> {
        let Some(mut inbox) = tx.get::<Inbox>("").await? else {
            return Ok(());
        };
        inbox.mail_due_ms = None;
        inbox.end_mail_lease(self.transmission, tx.now_ms());
        if self.was_sent {
            inbox.mailed_ms = Some(tx.now_ms());
        }
        for mut entry in entries(tx).await? {
            if entry.awaits_mail {
                let is_handled = self.handled.contains(&entry.number);
                entry.unanswered_mails.retain(|_| !is_handled);
                entry.awaits_mail = !is_handled && enqueue(tx, &mut inbox, &entry.activity).await?;
                tx.put(&entry.activity.id, &entry).await?;
            }
        }
        tx.put("", &inbox).await
    }
}
