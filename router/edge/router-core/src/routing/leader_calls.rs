//! Reads and writes at a shard's leader, other than auction commands.
//!
//! An overloaded leader may refuse such a call while its request has had no effect (`admission::work`), so this module
//! tells reads from writes. Such a refusal is not retried.

use super::{Attempt, Outcome, RequestKind, RouteError, ShardRouter};
use crate::{
    metrics,
    ports::{PortError, Refusal},
};
use admission::work::PendingWrite;
use auction::{Reason, Reply};
use marketplace::account::{AccountOp, AccountResult};
use placement::{NodeId, ShardId};
use std::time::Duration;

const CALL_BACKOFF_MAX: Duration = Duration::from_millis(500);

impl ShardRouter {
    /// Sends a request that may have an effect to the shard's leader, retrying until the deadline.
    pub async fn at_leader<T, F, Fut>(&self, shard: ShardId, request: F) -> Result<T, RouteError>
    where
        F: Fn(NodeId) -> Fut,
        Fut: Future<Output = Result<T, PortError>>,
    {
        self.call_leader(shard, Some(|_| true), request).await
    }

    /// Like [`ShardRouter::at_leader`], for a request that changes nothing.
    pub async fn read_at_leader<T, F, Fut>(&self, shard: ShardId, request: F) -> Result<T, RouteError>
    where
        F: Fn(NodeId) -> Fut,
        Fut: Future<Output = Result<T, PortError>>,
    {
        self.call_leader(shard, None, request).await
    }

    /// `has_effect` is `None` for a read. For a write, it tells from the response whether anything happened.
    pub async fn call_leader<T, F, Fut>(
        &self,
        shard: ShardId,
        has_effect: Option<fn(&T) -> bool>,
        request: F,
    ) -> Result<T, RouteError>
    where
        F: Fn(NodeId) -> Fut,
        Fut: Future<Output = Result<T, PortError>>,
    {
        metrics::leader_call();
        let attempt = |node, _| {
            let (write, response) = (has_effect.map(|_| PendingWrite::begin()), request(node));
            async move {
                metrics::leader_call_attempt();
                let response = response.await;
                let may_apply = match &response {
                    Ok(value) => has_effect.is_some_and(|has_effect| has_effect(value)),
                    Err(error) => !matches!(error, PortError::Refused(Refusal::Overloaded)),
                };
                if let Some(write) = write.filter(|_| !may_apply) {
                    write.without_effect();
                }
                to_attempt(node, response)
            }
        };
        match self
            .run_with_retries(self.route(shard)?, RequestKind::Call, None, attempt)
            .await
        {
            Ok(Outcome::Other(response)) => response,
            // These requests have no verdict, so an unknown outcome is reported as unavailable.
            Ok(Outcome::Verdict(_)) | Err(_) => Err(RouteError::Unavailable),
        }
    }

    pub(super) fn is_live_leader(&self, shard: ShardId, node: NodeId) -> bool {
        self.clocks.leader(shard) == Some(node) && self.clocks.is_reachable(node)
    }
}

/// The `has_effect` of an account command, for [`ShardRouter::call_leader`].
pub fn account_effect(op: &AccountOp) -> Option<fn(&AccountResult) -> bool> {
    (*op != AccountOp::Read).then_some(|_| true)
}

fn to_attempt<T>(node: NodeId, response: Result<T, PortError>) -> Attempt<Result<T, RouteError>> {
    match response {
        Ok(value) => Attempt::Final(Ok(value)),
        Err(PortError::NotLeader { hint }) => Attempt::Reply(Reply::NotLeader {
            hint: hint.map(|h| h.0),
            term: 0,
        }),
        Err(PortError::Unreachable(_)) => Attempt::Reply(Reply::Unknown),
        Err(PortError::NotFound) => Attempt::Final(Err(RouteError::NotFound)),
        Err(PortError::Refused(Refusal::Overloaded)) => Attempt::Final(Err(RouteError::Unavailable)),
        Err(PortError::Refused(Refusal::Reason(Reason::Lost))) => Attempt::Final(Err(RouteError::Lost)),
        // A transient refusal, such as no quorum or an index not yet applied.
        Err(PortError::Refused(why)) => {
            tracing::debug!(node = node.0, %why, "the leader refused a request");
            Attempt::Reply(Reply::NotExecuted)
        }
    }
}

/// The least delay before a live leader gets a call again that it has been failing for `elapsed`. It grows
/// exponentially, so that a corrupt block behind a popular page does not multiply that page's calls.
pub(super) fn call_backoff(elapsed: Duration) -> Duration {
    (elapsed / 4).min(CALL_BACKOFF_MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_call_that_keeps_failing_makes_few_attempts() {
        let next = |elapsed: &Duration| Some(*elapsed + call_backoff(*elapsed));
        let attempts = std::iter::successors(Some(Duration::from_millis(20)), next);
        let count = attempts.take_while(|elapsed| *elapsed < Duration::from_secs(5)).count();
        assert!(count < 30, "{count} attempts");
    }
}
