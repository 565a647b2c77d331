//! The job that sends an inbox's waiting activities as one e-mail.

use super::{SendResult, brand, count_attempt, feedback};
use crate::parcel_summary;
use auction::Id;
use commerce_core::{
    context::{Context, Operation},
    inbox::{
        self, Activity, Inbox, InboxEntry,
        contact::{Contact, DeliveryProblem},
        mail_lease::{AcquireMailLease, ReleaseMailLease},
        mail_queue::{self, FinishMail},
    },
    jobs::{Job, JobAttempt, JobOutcome, RunJob},
    ports::mail::{Mail, MailContent, MailError, Mailer},
};
use commerce_types::{error::Result, ids::short_hash};
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use serde::{Deserialize, Serialize};
use std::time::Duration;
use tokio::time::{Instant, sleep};

const FIRST_RETRY_MS: u64 = 15_000;
/// The retry delay doubles this often, up to 16 minutes.
const MAX_DOUBLINGS: u32 = 6;
/// An activity that could not be sent for this long stays only in the inbox.
const MAX_AGE_MS: u64 = 3 * 86_400_000;
const MAX_CONCURRENT_READS: usize = 8;
const RECOMPOSE_DELAY_MS: u64 = 1_000;
const COMMIT_RETRY_DELAY: Duration = Duration::from_secs(1);
const COMMIT_RETRY_PERIOD: Duration = Duration::from_secs(60);

/// The e-mail about those of the entries that still matter.
async fn compose(cx: &Context, user: &Id, contact: Contact, entries: &[InboxEntry]) -> Result<Option<Mail>> {
    let mut reads = Vec::new();
    for entry in entries {
        reads.push(parcel_summary::refresh(cx, entry.activity.clone()));
    }
    let current: Vec<_> = stream::iter(reads).buffered(MAX_CONCURRENT_READS).try_collect().await?;
    let mut activities: Vec<Activity> = current.into_iter().flatten().collect();
    for activity in &mut activities {
        inbox::name_seller(cx, activity).await;
    }
    activities.sort_by_key(|activity| (!activity.kind.is_urgent(), !activity.kind.is_task()));
    let Some(mailbox) = contact.mailbox.filter(|_| !activities.is_empty()) else {
        return Ok(None);
    };
    let unsubscribe_token = mailbox.unsubscribe_token(user);
    Ok(Some(Mail {
        id: short_hash(&serde_json::json!([unsubscribe_token, activities]).to_string(), 16),
        to: mailbox.address,
        locale: contact.locale.unwrap_or_default(),
        brand: brand(cx).await?,
        content: MailContent::Activities {
            activities,
            unsubscribe_token,
        },
    }))
}

/// Retries through a failover, because a new run of the job would not know what this one has sent.
async fn commit<O: Operation>(cx: &Context, operation: &O) -> Result<O::Output> {
    let deadline = Instant::now() + COMMIT_RETRY_PERIOD;
    loop {
        match cx.call(operation).await {
            Err(error) if error.is_transient() && Instant::now() < deadline => {}
            result => return result,
        }
        sleep(COMMIT_RETRY_DELAY).await;
    }
}

/// Sends an e-mail under the lease. `None` if the lease was refused.
async fn send(cx: &Context, mailer: &dyn Mailer, mail: &Mail, lease: &AcquireMailLease) -> Result<Option<SendResult>> {
    feedback::index_recipient(cx, &lease.user, &mail.to).await?;
    let transmission = match mailer.prepare(mail).await {
        Ok(transmission) => transmission,
        Err(error) => return Ok(Some(Err(error))),
    };
    if !commit(cx, lease).await? {
        return Ok(None);
    }
    let result = transmission.await;
    if matches!(result, Err(MailError::Deferred(_) | MailError::Failed(_))) {
        let release = ReleaseMailLease {
            user: lease.user.clone(),
            transmission: lease.transmission,
        };
        commit(cx, &release).await?;
    }
    Ok(Some(result))
}

/// Schedules a retry, or records the final outcome of an e-mail to `address`.
async fn settle(
    cx: &Context,
    mut finish: FinishMail,
    address: &str,
    result: SendResult,
    failures: u32,
) -> Result<JobOutcome> {
    count_attempt(&result);
    let retry_ms = cx.now_ms() + (FIRST_RETRY_MS << failures.min(MAX_DOUBLINGS));
    let problem = match result {
        Ok(()) => None,
        Err(MailError::BadRecipient) => Some(DeliveryProblem::HardBounce),
        Err(MailError::Rejected(why)) => {
            tracing::warn!(user = %finish.user, why, "the SMTP server rejected an e-mail; will not retry");
            Some(DeliveryProblem::SoftBounce)
        }
        Err(MailError::Unanswered(why)) => {
            tracing::warn!(user = %finish.user, why, "an e-mail got no reply; it is sent at most twice");
            return Ok(JobOutcome::RetryAt(retry_ms));
        }
        Err(MailError::Deferred(why)) => {
            tracing::info!(user = %finish.user, why, "the SMTP server deferred an e-mail; will retry");
            return Ok(JobOutcome::RetryAt(retry_ms));
        }
        Err(MailError::Failed(why)) => return Ok(JobOutcome::Blocked(retry_ms, why)),
    };
    finish.was_sent = problem != Some(DeliveryProblem::HardBounce);
    commit(cx, &finish).await?;
    if problem.is_some() {
        feedback::record_outcome(cx, &finish.user, address, problem).await?;
    }
    Ok(JobOutcome::Done)
}

#[derive(Serialize, Deserialize)]
pub(super) struct MailActivities {}

impl Job for MailActivities {
    const TYPE: &'static str = mail_queue::JOB_TYPE;

    fn queue(&self) -> String {
        mail_queue::QUEUE.into()
    }
}

#[erased::boxed]
impl RunJob for MailActivities {
    async fn run(&self, cx: &Context, attempt: JobAttempt<'_>) -> Result<JobOutcome> {
        let user = attempt.partition;
        let mut entries = inbox::list(cx, user).await?;
        entries.retain(|entry| entry.awaits_mail);
        if let Some(until_ms) = Inbox::of(cx, user).await?.mail_leased_until_ms(cx.now_ms()) {
            return Ok(JobOutcome::RunAt(until_ms));
        }
        let finish = FinishMail {
            user: user.clone(),
            handled: entries.iter().map(|entry| entry.number).collect(),
            was_sent: false,
            transmission: cx.ports.cluster.random_up_to(u64::from(u32::MAX)),
        };
        let Some(mailer) = cx.ports.notifier.mailer() else {
            tracing::warn!(%user, "dropped a queued e-mail, because mail.smtp_host is not set on this node");
            return cx.call(&finish).await.map(|()| JobOutcome::Done);
        };
        let contact = Contact::of(cx, user).await?;
        let had_problem = contact
            .mailbox
            .as_ref()
            .is_some_and(|mailbox| mailbox.problem().is_some());
        entries.retain(|entry| entry.is_mailable(&contact) && cx.now_ms() < entry.activity.at_ms + MAX_AGE_MS);
        let Some(mail) = compose(cx, user, contact, &entries).await? else {
            return cx.call(&finish).await.map(|()| JobOutcome::Done);
        };
        let lease = AcquireMailLease {
            user: user.clone(),
            transmission: finish.transmission,
            numbers: entries.iter().map(|entry| entry.number).collect(),
        };
        let Some(result) = send(cx, mailer, &mail, &lease).await? else {
            return Ok(JobOutcome::RunAt(cx.now_ms() + RECOMPOSE_DELAY_MS));
        };
        let has_recovered = had_problem && result.is_ok();
        let outcome = settle(cx, finish, &mail.to, result, attempt.failures).await?;
        if has_recovered {
            feedback::record_outcome(cx, user, &mail.to, None).await?;
        }
        Ok(outcome)
    }
}
