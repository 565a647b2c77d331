//! Bounces and complaints. A provider reports them by address, so an index names the accounts that were recently mailed
//! at each one.

use auction::Id;
use commerce_core::{
    context::Context,
    inbox::contact::{Contact, DeliveryProblem},
    jobs::{Job, JobAttempt, JobOutcome, RunJob, scheduling_write},
    records::{Erasure, Export, Page, RecordKind, Retention, contention, put_at},
    registry::Registry,
};
use commerce_types::{
    error::{Error, Result},
    ids::short_hash,
};
use serde::{Deserialize, Serialize};

const DAY_MS: u64 = 86_400_000;
/// How long after an e-mail a report is sure to find its account.
const REPORT_PERIOD_MS: u64 = 30 * DAY_MS;
/// An index entry lasts this much longer, so that few e-mails rewrite it.
const RENEWAL_INTERVAL_MS: u64 = 7 * DAY_MS;
const MAX_ACCOUNTS_PER_ADDRESS: usize = 100;

pub(super) fn register(registry: &mut Registry) {
    registry.kind::<MailRecipient>().job::<ForgetRecipient>();
}

/// In the partition of an address's hash, and named after an account.
#[derive(Serialize, Deserialize)]
struct MailRecipient {
    until_ms: u64,
}

impl RecordKind for MailRecipient {
    const KIND: &'static str = "mail_recipient";
    const FORMAT: u32 = 1;
    const EXPORT: Export = Export::Omitted("an index of the e-mail settings");
    const ERASURE: Erasure = Erasure::Keep("only an id under a hash, which expires");
    const RETENTION: Retention = Retention::Until("37 days after the last e-mail");
}

/// The hash is too short to identify an address. A report is checked against each account's mailbox.
fn partition_of(address: &str) -> Result<Id> {
    let hash = short_hash(&address.to_ascii_lowercase(), 3);
    Id::parse(&format!("mail-{hash}")).ok_or_else(|| Error::Corrupt(MailRecipient::KIND.into()))
}

/// Lets [`recipients`] find the account. Call it before an e-mail is sent, because its bounce can arrive at once.
pub(super) async fn index_recipient(cx: &Context, user: &Id, address: &str) -> Result<()> {
    let partition = partition_of(address)?;
    let needed_ms = cx.now_ms() + REPORT_PERIOD_MS;
    let version = match cx.records.get::<MailRecipient>(&partition, user.as_str()).await? {
        Some(stored) if stored.value.until_ms >= needed_ms => return Ok(()),
        Some(stored) => stored.version,
        None => 0,
    };
    let until_ms = needed_ms + RENEWAL_INTERVAL_MS;
    let writes = vec![
        put_at(user.as_str(), &MailRecipient { until_ms }, version)?,
        scheduling_write(&ForgetRecipient { user: user.clone() }, until_ms)?,
    ];
    let is_written = cx.records.commit(&partition, writes).await?;
    is_written.then_some(()).ok_or_else(contention)
}

/// Records an e-mail's problem, or its acceptance. Returns whether the account still has this address.
#[erased::boxed]
pub async fn record_outcome(cx: &Context, user: &Id, address: &str, outcome: Option<DeliveryProblem>) -> Result<bool> {
    let record = |contact: &mut Contact| match &mut contact.mailbox {
        Some(mailbox) if mailbox.address.eq_ignore_ascii_case(address) => {
            mailbox.record_outcome(outcome);
            Ok(())
        }
        _ => Err(Error::NotFound("the account does not have this address".into())),
    };
    match Contact::update(cx, user, record).await {
        Ok(_) => Ok(true),
        Err(Error::NotFound(_)) => Ok(false),
        Err(error) => Err(error),
    }
}

/// The accounts that were recently mailed at the address, and still have it.
#[erased::boxed]
pub async fn recipients(cx: &Context, address: &str) -> Result<Vec<Id>> {
    let partition = partition_of(address)?;
    let page = Page::first(MAX_ACCOUNTS_PER_ADDRESS);
    let mut accounts = Vec::new();
    for stored in cx.records.list::<MailRecipient>(&partition, page).await? {
        if let Some(user) = Id::parse(&stored.name)
            && let Some(mailbox) = Contact::of(cx, &user).await?.mailbox
            && mailbox.address.eq_ignore_ascii_case(address)
        {
            accounts.push(user);
        }
    }
    Ok(accounts)
}

#[derive(Serialize, Deserialize)]
struct ForgetRecipient {
    user: Id,
}

impl Job for ForgetRecipient {
    const TYPE: &'static str = "mail.forget_recipient";

    fn queue(&self) -> String {
        "indexes".into()
    }

    fn key(&self) -> String {
        self.user.to_string()
    }
}

#[erased::boxed]
impl RunJob for ForgetRecipient {
    async fn run(&self, cx: &Context, attempt: JobAttempt<'_>) -> Result<JobOutcome> {
        match cx
            .records
            .get::<MailRecipient>(attempt.partition, self.user.as_str())
            .await?
        {
            Some(stored) if cx.now_ms() < stored.value.until_ms => Ok(JobOutcome::RunAt(stored.value.until_ms)),
            Some(stored) => cx.records.delete_unchanged(&stored).await.map(|_| JobOutcome::Done),
            None => Ok(JobOutcome::Done),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::MailRecipient;

    #[test]
    fn an_index_entry_keeps_its_stored_format() {
        let stored = r#"{"until_ms":1803196800000}"#;
        let recipient: MailRecipient = serde_json::from_str(stored).unwrap();
        assert_eq!(serde_json::to_string(&recipient).unwrap(), stored);
    }
}
