//! Operations: requests that run as one serializable transaction on one partition, at the leader of its shard.
//!
//! Forwarding only saves round trips. An operation is correct on any node, because its commit is conditional on the
//! partition's head record.

mod conditional;
mod finished_jobs;
mod group_commit;
mod locals;
mod overlay;
mod restore;
mod seller_queue;
pub mod site;
#[cfg(test)]
mod tests;
mod transaction;

pub use conditional::Conditional;
pub use locals::NodeLocals;
pub use restore::Restore;
pub use transaction::PartitionHead;
pub use transaction::Transaction;

use crate::{
    balance_policy::BalancePolicy,
    options::Options,
    ports::{Ports, RELEASE_CLUSTER_VERSION},
    records::{MAX_ATTEMPTS, RecordStore, back_off, contention},
};
use admission::{Busy, KeyedGates, KeyedPermit, KeyedValues, work};
use auction::Id;
use commerce_types::error::{Error, Result};
use futures_util::future::{BoxFuture, FutureExt};
use group_commit::{PartitionState, Turn};
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use serde_json::value::{RawValue, to_raw_value};
use site::SiteCopy;
use std::panic::{AssertUnwindSafe, resume_unwind};
use tokio::sync::{Mutex, OnceCell};

/// The writes that one node's clients may have in flight to one partition. The leader runs them one at a time, so the
/// rest wait here, where refusing them costs the leader nothing.
const WRITES_PER_PARTITION: usize = 16;
/// The attempts of an operation that may share a commit. One that always conflicts must not fail the others.
const GROUPED_ATTEMPTS: u64 = 2;

/// A transaction on one partition. Its JSON and that of its output cross between nodes, which may run different
/// releases, so a new field needs a default. Register each operation in its feature's `register`.
#[erased::boxed]
pub trait Operation: Serialize + DeserializeOwned + Send + Sync + 'static {
    /// The unique name of the operation.
    const NAME: &'static str;
    /// Whether it never writes, and so need not queue behind the partition's other operations. It sees only committed
    /// records, so it may also read them past the transaction.
    const IS_READ_ONLY: bool = false;
    /// The result.
    type Output: Serialize + DeserializeOwned + Send;

    /// The partition that it reads and writes.
    fn partition(&self) -> &Id;

    /// The transaction's body. It may run several times, also after its own commit, so it must recognize a repeat and
    /// have no effect outside `tx`. An error discards its writes.
    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<Self::Output>;
}

/// Work that is no transaction, but is best done at the leader of a partition, where that partition's jobs run. It is
/// forwarded like an [`Operation`], and must be idempotent and correct on any node.
#[erased::boxed]
pub trait Procedure: Serialize + DeserializeOwned + Send + Sync + 'static {
    /// Unique among procedures and operations.
    const NAME: &'static str;
    /// The result.
    type Output: Serialize + DeserializeOwned + Send;

    /// The partition whose leader runs it.
    fn partition(&self) -> &Id;

    /// Does the work.
    async fn run(&self, cx: &Context) -> Result<Self::Output>;
}

/// An operation on its way to the leader.
#[derive(Serialize, Deserialize)]
pub struct ForwardedOperation {
    /// Its [`Operation::NAME`].
    pub name: String,
    /// The operation as JSON.
    pub input: Box<RawValue>,
    /// Always set. Without it, a leader of release 0.6.0 omits the cause of a refusal.
    #[serde(default)]
    pub accepts_causes: bool,
}

/// Erases what the host stores about a user outside that user's partition. It must be safe to repeat.
pub type ErasureHook = for<'a> fn(&'a Context, &'a Id) -> BoxFuture<'a, Result<()>>;

/// What every feature works with.
pub struct Context {
    /// The operator's settings.
    pub options: Options,
    /// The host's services.
    pub ports: Ports,
    /// Linearizable access to single records.
    pub records: RecordStore,
    /// The kinds of records that declare `Erasure::Delete`.
    pub erased_kinds: Vec<&'static str>,
    /// The kinds of records that declare `Export::Verbatim`.
    pub exported_kinds: Vec<&'static str>,
    /// The host's part of an erasure that is repeated after a restore.
    pub erasure_hook: Option<ErasureHook>,
    /// This node's copy of the site's settings.
    pub site: SiteCopy,
    /// What other features keep on this node.
    pub locals: NodeLocals,
    pub(crate) finished_jobs: finished_jobs::FinishedJobs,
    locks: KeyedValues<Mutex<PartitionState>>,
    flights: KeyedValues<OnceCell<()>>,
    writers: KeyedGates,
    known_sellers: seller_queue::KnownSellers,
}

impl Context {
    /// The last three arguments come from the `Registry` of all features.
    pub fn new(
        options: Options,
        ports: Ports,
        erased_kinds: Vec<&'static str>,
        exported_kinds: Vec<&'static str>,
        erasure_hook: Option<ErasureHook>,
    ) -> Context {
        Context {
            options,
            records: RecordStore::new(ports.cluster.clone()),
            ports,
            erased_kinds,
            exported_kinds,
            erasure_hook,
            site: SiteCopy::default(),
            locals: NodeLocals::default(),
            finished_jobs: finished_jobs::FinishedJobs::default(),
            locks: KeyedValues::default(),
            flights: KeyedValues::default(),
            writers: KeyedGates::new(WRITES_PER_PARTITION),
            known_sellers: seller_queue::KnownSellers::default(),
        }
    }

    /// Unix time in milliseconds.
    #[must_use]
    pub fn now_ms(&self) -> u64 {
        self.ports.cluster.now_ms()
    }

    /// Whether the previous release can no longer run in this cluster, so that this release's formats may be used.
    #[must_use]
    pub fn has_release_formats(&self) -> bool {
        self.ports.cluster.version() >= RELEASE_CLUSTER_VERSION
    }

    /// The policy for sellers' balances, if the site pays balances.
    #[must_use]
    pub fn balance_policy(&self) -> Option<&BalancePolicy> {
        let policy = self.options.balance_policy.as_ref();
        policy.filter(|_| self.pays_balances())
    }

    /// Whether staff pay the sellers' balances by bank file.
    #[must_use]
    pub fn pays_by_bank_file(&self) -> bool {
        self.options.bank_files.is_some()
    }

    /// Whether the sellers' balances are paid out, by the provider or by bank file.
    #[must_use]
    pub fn pays_balances(&self) -> bool {
        self.pays_by_bank_file() || self.ports.payments.payouts().is_some()
    }

    /// Whether this node's clients are writing to some partition as fast as it can commit.
    #[must_use]
    pub fn has_hot_partition(&self) -> bool {
        self.writers.is_any_full()
    }

    /// Runs an operation at the leader of its partition. After a transient error it may or may not have committed.
    pub async fn call<O: Operation>(&self, operation: &O) -> Result<O::Output> {
        let partition = operation.partition();
        let _slot = self.admit(partition, O::IS_READ_ONLY).await?;
        let encode = || encode_request(O::NAME, to_raw_value(operation));
        match self.ports.cluster.forward(partition, &encode).await? {
            Some(response) => serde_json::from_slice(&response).map_err(|_| unreadable(O::NAME))?,
            None => self.execute(operation).await,
        }
    }

    /// Takes one of the partition's write slots, if the current request may be shed.
    async fn admit(&self, partition: &Id, is_read_only: bool) -> Result<Option<KeyedPermit>> {
        let Some(class) = work::sheddable_class().filter(|_| !is_read_only) else {
            return Ok(None);
        };
        let slot = self.writers.admit(partition.as_str(), class).await;
        slot.map(Some).map_err(shed)
    }

    /// Runs a procedure at the leader of its partition, or here if it fails there.
    pub async fn delegate<P: Procedure>(&self, procedure: &P) -> Result<P::Output> {
        // The leader may run the previous release, or need longer than one call between nodes may take.
        let encode = || encode_request(P::NAME, to_raw_value(procedure));
        let forwarded = self.ports.cluster.forward(procedure.partition(), &encode).await;
        if let Ok(Some(response)) = forwarded
            && let Ok(Ok(output)) = serde_json::from_slice::<Result<P::Output>>(&response)
        {
            return Ok(output);
        }
        procedure.run(self).await
    }

    /// Runs `work`, unless concurrent work with the same key succeeds on this node first.
    pub async fn single_flight(&self, key: &str, work: BoxFuture<'_, Result<()>>) -> Result<()> {
        let flight = self.flights.get(key);
        flight.get_or_try_init(|| work).await.copied()
    }

    /// Runs an operation on this node.
    pub(crate) async fn execute<O: Operation>(&self, operation: &O) -> Result<O::Output> {
        let mut execution = Execution {
            operation,
            output: None,
        };
        self.transact(O::NAME, operation.partition(), O::IS_READ_ONLY, &mut execution)
            .await?;
        match execution.output {
            Some(output) => Ok(output),
            None => unreachable!("a transaction succeeds only after its body has"),
        }
    }

    /// Runs `body` until its reads are current. It is not generic, because there are hundreds of operations.
    #[erased::boxed]
    async fn transact(
        &self,
        name: &str,
        partition: &Id,
        is_read_only: bool,
        body: &mut dyn TransactionBody,
    ) -> Result<()> {
        let lock = self.locks.get(partition.as_str());
        for attempt in 0..MAX_ATTEMPTS {
            let is_alone = attempt >= GROUPED_ATTEMPTS;
            // A read queues only after a conflict, so that a stream of writes cannot starve it.
            let turn = match (is_read_only, attempt) {
                (true, 0) => None,
                _ => Some(Turn::take(self, partition, &lock, is_alone || is_read_only).await),
            };
            let overlay = turn.as_ref().and_then(Turn::overlay);
            let mut tx = Transaction::begin(self, partition, overlay).await?;
            // The reads are not a snapshot, so a competing commit can break an invariant between two of them. A panic
            // therefore counts, like a refusal, only if the reads were current.
            let outcome = match AssertUnwindSafe(body.apply(&mut tx)).catch_unwind().await {
                Ok(Err(error)) if error.is_transient() => return Err(error),
                outcome => outcome,
            };
            let has_succeeded = matches!(outcome, Ok(Ok(_)));
            // A deletion can cause a conflict, so a repeat takes none.
            let deletions = (attempt == 0 && has_succeeded).then(|| tx.delete_finished_jobs());
            let is_hint = is_read_only && has_succeeded && tx.accepts_stale_reads;
            let prepared = tx.prepare(has_succeeded)?;
            let is_current = match turn {
                Some(turn) => turn.commit(prepared).await?,
                None => prepared.send(self, partition).await?,
            };
            if is_current || is_hint {
                for deletion in deletions.into_iter().flatten() {
                    let _ = deletion.committed.send(());
                }
                let result = outcome.unwrap_or_else(|panic| resume_unwind(panic));
                return result.inspect_err(|error| report_unbalanced(name, error));
            }
            back_off(&*self.ports.cluster, attempt).await;
        }
        Err(contention())
    }
}

/// The JSON of a [`ForwardedOperation`]. It is empty if the input cannot be encoded, which the leader refuses.
fn encode_request(name: &str, input: serde_json::Result<Box<RawValue>>) -> bytes::Bytes {
    let request = input.and_then(|input| {
        serde_json::to_vec(&ForwardedOperation {
            name: name.into(),
            input,
            accepts_causes: true,
        })
    });
    request.unwrap_or_default().into()
}

/// An [`Operation`] without its types.
#[erased::boxed]
trait TransactionBody: Send {
    async fn apply(&mut self, tx: &mut Transaction<'_>) -> Result<()>;
}

/// An operation, and the output of its last successful attempt.
struct Execution<'a, O: Operation> {
    operation: &'a O,
    output: Option<O::Output>,
}

#[erased::boxed]
impl<O: Operation> TransactionBody for Execution<'_, O> {
    async fn apply(&mut self, tx: &mut Transaction<'_>) -> Result<()> {
        self.output = Some(self.operation.apply(tx).await?);
        Ok(())
    }
}

/// The order model refuses such a change only because of a bug, so an operator must learn of it.
fn report_unbalanced(operation: &str, error: &Error) {
    if matches!(error, Error::Unbalanced(_)) {
        crate::metrics::unbalanced_commit();
        tracing::error!(operation, %error, "refused a change that would not conserve money; report this as a bug");
    }
}

/// Reports a refusal to the request's admission control, which turns this error into a `busy` response.
fn shed(busy: Busy) -> Error {
    work::note_refusal(busy);
    Error::Unavailable("too many transactions are waiting for this partition".into())
}

/// The error for a message that this node and the leader do not both understand.
pub fn unreadable(operation: &str) -> Error {
    Error::Unavailable(format!(
        "the shard's leader does not support the operation {operation}; finish the upgrade"
    ))
}
