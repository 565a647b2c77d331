//! [`AuditLog`]: what a request waits for, and what happens if its entry cannot be stored.

use super::{
    entry::{AuditEntry, AuditKind},
    store::AuditStore,
};
use archive::{Cursor, Outbox};
use auction::Id;
use commerce::ports::Cluster;
use futures_util::future::BoxFuture;
use marketplace::outbox::OUTBOX_VERSION;
use quick_cache::sync::Cache;
use router_auth::User;
use router_core::{
    http::problem::{EdgeCode, Problem},
    records::AuditRecord,
};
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
pub(super) const RETRY_DELAY: Duration = Duration::from_secs(1);

/// An entry that is being written. It resolves once the entry is durable, and dropping it does not cancel the write.
#[must_use = "await it before acknowledging the action"]
pub struct PendingEntry(oneshot::Receiver<()>);

impl IntoFuture for PendingEntry {
    type Output = Result<(), Problem>;
    type IntoFuture = BoxFuture<'static, Self::Output>;

    fn into_future(self) -> Self::IntoFuture {
        let detail = "the audit log is unavailable; the request may have taken effect";
        Box::pin(async move { (self.0.await).map_err(|_| Problem::edge(EdgeCode::Timeout).with_detail(detail)) })
    }
}

/// Personal data of an order, which only its owner reads without an entry.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub enum PersonalData {
    /// The recipient's name, address and phone number.
    Address,
    Messages,
}

impl PersonalData {
    fn describe_read(self, orders: &[String]) -> String {
        match (self, orders) {
            (PersonalData::Address, [order]) => format!("order {order}: read the address"),
            (PersonalData::Address, _) => format!("orders {}: read the addresses", orders.join(" ")),
            (PersonalData::Messages, _) => format!("order {}: read the messages", orders.join(" ")),
        }
    }
}

/// Writes and lists the audit log. Cheap to clone.
#[derive(Clone)]
pub struct AuditLog(pub Arc<Shared>);

pub struct Shared {
    pub store: AuditStore,
    /// Takes the entries below cluster version 6.
    pub outbox: Outbox,
    /// When a user's read of an order's data was last recorded.
    recent_reads: Cache<(Id, PersonalData, String), u64>,
    retry_permits: Semaphore,
    /// Counts down from a random number, so that an edge's entries of one millisecond sort newest first too.
    next_id: AtomicU64,
}

fn unavailable(detail: &str) -> Problem {
    commerce::Error::Unavailable(detail.into()).into()
}

impl AuditLog {
    pub fn new(cluster: Arc<dyn Cluster>, outbox: Outbox, deadline: Duration) -> AuditLog {
        AuditLog(Arc::new(Shared {
            store: AuditStore::new(cluster, deadline),
            outbox,
            recent_reads: Cache::new(RECENT_READS_CAPACITY),
            retry_permits: Semaphore::new(MAX_RETRYING),
            next_id: AtomicU64::new(rand::random()),
        }))
    }

    /// Whether the entries are in the shards. Otherwise they are in the archive, where older releases read them.
    pub fn is_replicated(&self) -> bool {
        self.0.store.cluster.version() >= OUTBOX_VERSION
    }

    /// Starts to record an action. `what` and `why` must not quote an address or a secret.
    pub fn record(&self, who: &User, what: &str, why: Option<&str>) -> PendingEntry {
        self.record_as(who.id.as_str(), what, why)
    }

    /// Like [`AuditLog::record`], for an actor who is not a user, such as the holder of a certificate.
    pub fn record_as(&self, who: &str, what: &str, why: Option<&str>) -> PendingEntry {
        self.spawn_write(self.entry(AuditKind::Action, who, what, why))
    }

    /// Records one entry for the orders whose data `who` has not read recently. After an error, the caller must not
    /// return the data.
    #[erased::boxed]
    pub async fn record_read(&self, who: &User, data: PersonalData, orders: Vec<String>) -> Result<(), Problem> {
        let orders = self.not_recently_read(who, data, orders);
        if !orders.is_empty() {
            self.record_bulk_read(who, &data.describe_read(&orders)).await?;
            self.remember_read(who, data, orders);
        }
        Ok(())
    }

    /// Like [`AuditLog::record_read`], for a response that must not wait for the entry.
    pub fn record_read_in_background(&self, who: &User, data: PersonalData, orders: Vec<String>) {
        let orders = self.not_recently_read(who, data, orders);
        if !orders.is_empty() {
            let entry = self.entry(AuditKind::Read, who.id.as_str(), &data.describe_read(&orders), None);
            drop(self.spawn_write(entry));
            self.remember_read(who, data, orders);
        }
    }

    /// Records a read that is never coalesced, such as an export. After an error, the caller must not return the data.
    #[erased::boxed]
    pub async fn record_bulk_read(&self, who: &User, what: &str) -> Result<(), Problem> {
        let entry = self.entry(AuditKind::Read, who.id.as_str(), what, None);
        let written = Box::pin(self.write(&entry)).await;
        written.map_err(|_| unavailable("personal data cannot be read while the audit log is unavailable"))
    }

    /// Up to `limit` entries of the replicated log after a position, newest first.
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

    fn entry(&self, kind: AuditKind, who: &str, what: &str, why: Option<&str>) -> AuditEntry {
        AuditEntry {
            kind,
            id: format!("{:016x}", self.0.next_id.fetch_sub(1, Ordering::Relaxed)),
            record: AuditRecord {
                at_ms: self.0.store.cluster.now_ms(),
                who: who.into(),
                what: what.into(),
                why: why.map(Into::into),
            },
        }
    }

    fn not_recently_read(&self, who: &User, data: PersonalData, mut orders: Vec<String>) -> Vec<String> {
        let now_ms = self.0.store.cluster.now_ms();
        orders.retain(|order| {
            let recorded_ms = self.0.recent_reads.get(&(who.id.clone(), data, order.clone()));
            recorded_ms.is_none_or(|recorded_ms| now_ms.abs_diff(recorded_ms) >= READ_WINDOW_MS)
        });
        orders
    }

    fn remember_read(&self, who: &User, data: PersonalData, orders: Vec<String>) {
        let now_ms = self.0.store.cluster.now_ms();
        for order in orders {
            self.0.recent_reads.insert((who.id.clone(), data, order), now_ms);
        }
    }

    async fn write(&self, entry: &AuditEntry) -> commerce::Result<()> {
        if self.is_replicated() {
            return self.0.store.append(entry).await;
        }
        self.0.outbox.push(entry.to_archive());
        Ok(())
    }

    /// Writes the entry of something that has already happened, so it must outlive the request and an outage.
    fn spawn_write(&self, entry: AuditEntry) -> PendingEntry {
        let (log, (durable, pending)) = (self.clone(), oneshot::channel());
        erased::spawn(async move {
            match log.write(&entry).await {
                Ok(()) => _ = durable.send(()),
                Err(error) => {
                    drop(durable);
                    log.retry(&entry, &error).await;
                }
            }
        });
        PendingEntry(pending)
    }

    async fn retry(&self, entry: &AuditEntry, error: &commerce::Error) {
        let AuditRecord { at_ms, who, what, why } = &entry.record;
        let Ok(_permit) = self.0.retry_permits.try_acquire() else {
            tracing::error!(target: "rushroom::audit", at_ms, who, what, why, %error, "cannot store an audit entry; dropping it");
            return;
        };
        tracing::warn!(target: "rushroom::audit", at_ms, who, what, why, %error, "cannot store an audit entry; retrying");
        while self.write(entry).await.is_err() {
            tokio::time::sleep(RETRY_DELAY).await;
        }
    }
}
