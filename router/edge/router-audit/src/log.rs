//! [`AuditLog`]: what a request waits for, and what happens if its entry cannot be stored.
//!
//! An action and its entry are in different shards, so the entry is written ahead: [`AuditLog::begin`] stores it with an
//! unknown outcome, and [`AuditedAction::finish`] adds the outcome. A crash can lose only the outcome.

use super::{
    entry::{AuditEntry, AuditKind, AuditRecord, OUTCOME_UNKNOWN, REFUSED},
    store::AuditStore,
};
use archive::Cursor;
use auction::Id;
use commerce_core::ports::Cluster;
use quick_cache::sync::Cache;
use router_auth::User;
use router_core::{audit_text::Sentence, http::problem::Problem, sentence};
use std::{
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};
use tokio::sync::{Semaphore, oneshot};

/// A user's reads of the same data through one edge share an entry for this long.
const READ_WINDOW_MS: u64 = 15 * 60_000;
/// Forgetting a read early costs only another entry.
const RECENT_READS_CAPACITY: usize = 16_384;
/// Entries that may wait in memory for a shard to return.
const MAX_RETRYING: usize = 1_024;
const ACTION_REFUSED: &str = "the action was not taken, because the audit log is unavailable";
pub(super) const RETRY_DELAY: Duration = Duration::from_secs(1);

/// An action that may start, because its entry is durable. The default stands for one that needs no entry.
#[derive(Default)]
#[must_use = "without `finish`, the entry says that the outcome is unknown"]
pub struct AuditedAction(Option<Box<(AuditLog, AuditEntry, Sentence)>>);

impl AuditedAction {
    /// Adds the details that only the action's result tells. [`AuditedAction::finish`] records them.
    pub fn amend(&mut self, add_details: impl FnOnce(Sentence) -> Sentence) {
        if let Some((_, entry, what)) = self.0.as_deref_mut() {
            *what = add_details(what.clone());
            entry.record.what = what.to_string();
        }
    }

    /// Records the action's outcome and passes its result on. A failed write is retried in the background.
    pub async fn finish<T, E: Into<Problem>>(self, result: Result<T, E>) -> Result<T, Problem> {
        let result: Result<T, Problem> = result.map_err(Into::into);
        if let Some(begun) = self.0 {
            let (log, entry, _) = *begun;
            let suffix = match &result {
                Ok(_) => "",
                Err(problem) if problem.status < 500 => REFUSED,
                Err(_) => OUTCOME_UNKNOWN,
            };
            _ = log.spawn_write(entry.with_suffix(suffix)).await;
        }
        result
    }
}

/// Personal data, which only its owner reads without an entry.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub enum PersonalData {
    /// The name, address and phone number of an order's recipient.
    Address,
    /// An order's messages.
    Messages,
    /// A seller's legal identity, with its private fields.
    LegalIdentity,
    /// A user's e-mail address.
    Email,
    /// A user's identities and sessions.
    Account,
}

impl PersonalData {
    fn describe_read(self, subjects: &[String]) -> Sentence {
        let data = match (self, subjects) {
            (PersonalData::Address, [_]) => "address of order",
            (PersonalData::Address, _) => "addresses of orders",
            (PersonalData::LegalIdentity, [_]) => "legal identity of seller",
            (PersonalData::LegalIdentity, _) => "legal identities of sellers",
            (PersonalData::Messages, _) => "messages of order",
            (PersonalData::Email, [_]) => "e-mail address of user",
            (PersonalData::Email, _) => "e-mail addresses of users",
            (PersonalData::Account, _) => "account of user",
        };
        sentence!("Read the {} {}", data, subjects.join(", "))
    }
}

/// Writes and lists the audit log. Cheap to clone.
#[derive(Clone)]
pub struct AuditLog(pub Arc<Shared>);

pub struct Shared {
    pub store: AuditStore,
    /// When a user's read of an order's or a user's data was last recorded.
    recent_reads: Cache<(Id, PersonalData, String), u64>,
    retry_permits: Semaphore,
    /// Counts down from a random number, so that an edge's entries of one millisecond sort newest first too.
    next_id: AtomicU64,
}

fn unavailable(detail: &str) -> Problem {
    commerce_types::error::Error::Unavailable(detail.into()).into()
}

impl AuditLog {
    pub fn new(cluster: Arc<dyn Cluster>, deadline: Duration) -> AuditLog {
        AuditLog(Arc::new(Shared {
            store: AuditStore::new(cluster, deadline),
            recent_reads: Cache::new(RECENT_READS_CAPACITY),
            retry_permits: Semaphore::new(MAX_RETRYING),
            next_id: AtomicU64::new(rand::random()),
        }))
    }

    /// Records that an action is about to start. After an error, the caller must not take it.
    #[erased::boxed]
    pub async fn begin(&self, who: &User, what: Sentence, why: Option<&str>) -> Result<AuditedAction, Problem> {
        self.begin_as(who.id.as_str(), what, why).await
    }

    /// Like [`AuditLog::begin`], for an actor who is not a user, such as the holder of a certificate.
    #[erased::boxed]
    pub async fn begin_as(&self, who: &str, what: Sentence, why: Option<&str>) -> Result<AuditedAction, Problem> {
        let entry = self.entry(AuditKind::Action, who, &what, why);
        let written = self.0.store.append(&entry.clone().with_suffix(OUTCOME_UNKNOWN)).await;
        written.map_err(|_| unavailable(ACTION_REFUSED))?;
        Ok(AuditedAction(Some(Box::new((self.clone(), entry, what)))))
    }

    /// Like [`AuditLog::begin_as`], for an action whose outcome is not recorded, such as a download.
    #[erased::boxed]
    pub async fn record_ahead(&self, who: &str, what: Sentence) -> Result<(), Problem> {
        let written = self
            .0
            .store
            .append(&self.entry(AuditKind::Action, who, &what, None))
            .await;
        written.map_err(|_| unavailable(ACTION_REFUSED))
    }

    /// Records one entry for the orders or users whose data `who` has not read recently. After an error, the caller
    /// must not return the data.
    #[erased::boxed]
    pub async fn record_read(&self, who: &User, data: PersonalData, subjects: Vec<String>) -> Result<(), Problem> {
        let subjects = self.not_recently_read(who, data, subjects);
        if !subjects.is_empty() {
            self.record_bulk_read(who, &data.describe_read(&subjects)).await?;
            self.remember_read(who, data, subjects);
        }
        Ok(())
    }

    /// Records a read that is never coalesced, such as an export. After an error, the caller must not return the data.
    #[erased::boxed]
    pub async fn record_bulk_read(&self, who: &User, what: &Sentence) -> Result<(), Problem> {
        let entry = self.entry(AuditKind::Read, who.id.as_str(), what, None);
        let written = Box::pin(self.0.store.append(&entry)).await;
        written.map_err(|_| unavailable("personal data cannot be read while the audit log is unavailable"))
    }

    /// Up to `limit` entries of the log after a position, newest first.
    #[erased::boxed]
    pub async fn list(
        &self,
        kind: Option<AuditKind>,
        after: Option<&Cursor>,
        limit: usize,
    ) -> Result<Vec<AuditEntry>, Problem> {
        let entries = self.0.store.list(kind, after, limit).await;
        entries.map_err(|error| unavailable(&format!("cannot read the whole audit log: {error}")))
    }

    fn entry(&self, kind: AuditKind, who: &str, what: &Sentence, why: Option<&str>) -> AuditEntry {
        AuditEntry {
            kind,
            id: format!("{:016x}", self.0.next_id.fetch_sub(1, Ordering::Relaxed)),
            record: AuditRecord {
                at_ms: self.0.store.cluster.now_ms(),
                who: who.into(),
                what: what.to_string(),
                why: why.map(Into::into),
            },
        }
    }

    fn not_recently_read(&self, who: &User, data: PersonalData, mut subjects: Vec<String>) -> Vec<String> {
        let now_ms = self.0.store.cluster.now_ms();
        subjects.retain(|subject| {
            let recorded_ms = self.0.recent_reads.get(&(who.id.clone(), data, subject.clone()));
            recorded_ms.is_none_or(|recorded_ms| now_ms.abs_diff(recorded_ms) >= READ_WINDOW_MS)
        });
        subjects
    }

    fn remember_read(&self, who: &User, data: PersonalData, subjects: Vec<String>) {
        let now_ms = self.0.store.cluster.now_ms();
        for subject in subjects {
            self.0.recent_reads.insert((who.id.clone(), data, subject), now_ms);
        }
    }

    /// Writes the entry of something that has already happened, so it must outlive the request and an outage. The
    /// receiver resolves after the first attempt.
    fn spawn_write(&self, entry: AuditEntry) -> oneshot::Receiver<()> {
        let (log, (durable, pending)) = (self.clone(), oneshot::channel());
        erased::spawn(async move {
            match log.0.store.append(&entry).await {
                Ok(()) => _ = durable.send(()),
                Err(error) => {
                    drop(durable);
                    log.retry(&entry, &error).await;
                }
            }
        });
        pending
    }

    async fn retry(&self, entry: &AuditEntry, error: &commerce_types::error::Error) {
        let AuditRecord { at_ms, who, what, why } = &entry.record;
        let Ok(_permit) = self.0.retry_permits.try_acquire() else {
            tracing::error!(target: "rushroom::audit", at_ms, who, what, why, %error, "cannot store an audit entry; dropping it");
            return;
        };
        tracing::warn!(target: "rushroom::audit", at_ms, who, what, why, %error, "cannot store an audit entry; retrying");
        while self.0.store.append(entry).await.is_err() {
            tokio::time::sleep(RETRY_DELAY).await;
        }
    }
}
