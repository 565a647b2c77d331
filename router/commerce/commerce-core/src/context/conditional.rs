//! Operations that apply only to the version of a record that their caller has read.
//!
//! The check and the operation share one transaction, which runs on the caller's node. An operation is correct on any
//! node, and the leader may run a release that would ignore the condition.

use super::{Context, Operation, Transaction, TransactionBody};
use commerce_types::{
    error::Result,
    etag::{Etag, Precondition},
};

/// An operation that replaces or decides on a record that a form shows.
#[erased::boxed]
pub trait Conditional: Operation {
    /// Whether the tag covers all that the operation decides, so that an unchanged tag shows a repeat. Otherwise a
    /// repeat must write nothing.
    const IS_REPLACEMENT: bool = false;

    /// The tag of that record, as the transaction sees it.
    async fn etag(&self, tx: &mut Transaction<'_>) -> Result<Etag>;
}

impl Context {
    /// Like [`Context::call`], but fails with `Error::PreconditionFailed` instead of changing another version.
    pub async fn call_if<O: Conditional>(&self, operation: &O, precondition: &Precondition) -> Result<O::Output> {
        if !precondition.is_set() {
            return self.call(operation).await;
        }
        let partition = operation.partition();
        let _slot = self.admit(partition, false).await?;
        let mut execution = ConditionalExecution {
            operation,
            precondition,
            output: None,
        };
        self.transact(O::NAME, partition, false, &mut execution).await?;
        match execution.output {
            Some(output) => Ok(output),
            None => unreachable!("a transaction succeeds only after its body has"),
        }
    }
}

/// A conditional operation, and the output of its last successful attempt.
struct ConditionalExecution<'a, O: Conditional> {
    operation: &'a O,
    precondition: &'a Precondition,
    output: Option<O::Output>,
}

#[erased::boxed]
impl<O: Conditional> TransactionBody for ConditionalExecution<'_, O> {
    async fn apply(&mut self, tx: &mut Transaction<'_>) -> Result<()> {
        let before = self.operation.etag(tx).await?;
        let Err(stale) = self.precondition.check(&before) else {
            self.output = Some(self.operation.apply(tx).await?);
            return Ok(());
        };
        // The tag may be stale because this very request has been applied, so a repeat passes.
        let output = match self.operation.apply(tx).await {
            Ok(output) => output,
            Err(error) if error.is_transient() || error.is_denial() => return Err(error),
            Err(_) => return Err(stale),
        };
        let is_repeat = !tx.has_writes() || (O::IS_REPLACEMENT && self.operation.etag(tx).await? == before);
        if !is_repeat {
            return Err(stale);
        }
        self.output = Some(output);
        Ok(())
    }
}
