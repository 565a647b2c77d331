//! Keeps releases before 0.6.0 out of a cluster that has nodes of this one.
//!
//! The cluster version cannot do that alone, because 0.5.0 and 0.6.0 both support up to version 8.
//!
//! | Check | What tells the releases apart |
//! |---|---|
//! | A node does not start beside an old shard node (`rushroom_tasks::join`) | The builds in `Admin.Versions` |
//! | An old shard node counts as unreachable (`raft_store::rebalance`) | `ObserveReply.voting` |
//! | An old SFU gets no relay (`sfu`) | `SubscribeRequest.reports_arrivals` |
//! | The gRPC server refuses every call of an old node | `user-agent` |
//!
//! The messages with which a node joins or attaches are the same in both releases, so only the last check can refuse
//! them. It recognizes the version of tonic that the `Cargo.lock` of every old release pins. It therefore misses a build
//! with other dependencies, and a call through a proxy that rewrites the header.

use tonic::Status;
use tonic::codegen::http::{HeaderMap, header::USER_AGENT};

/// The two ways to upgrade from an old release.
pub const REMEDY: &str = "Upgrade every node to 0.6.0 first, or stop all nodes and start them with the new release; \
                          see docs/operations/upgrades.md";
/// The product token that tonic adds to each call of releases 0.1.0 to 0.5.0.
const OLD_PRODUCT: &str = "tonic/0.14.9";

/// Whether a node's build, such as `0.5.0`, is a release before 0.6.0.
pub fn is_old_build(build: &str) -> bool {
    let minor = build.strip_prefix("0.").and_then(|rest| rest.split('.').next());
    minor.is_some_and(|minor| minor.parse::<u32>().is_ok_and(|minor| minor < 6))
}

/// The response to a call from an old release. `InvalidArgument` makes a stateless node exit with the message.
pub(crate) fn refusal(headers: &HeaderMap) -> Option<Status> {
    let mut products = headers.get(USER_AGENT)?.to_str().ok()?.split(' ');
    products.any(|product| product == OLD_PRODUCT).then(|| {
        Status::invalid_argument(format!(
            "[too_old] the caller runs a release before 0.6.0, which cannot work with release {}. {REMEDY}",
            raft_store::state::cluster_version::BUILD_VERSION
        ))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn builds_before_0_6_0_are_old() {
        for build in ["0.1.0", "0.5.0", "0.5.0-next"] {
            assert!(is_old_build(build), "{build}");
        }
        // An unreachable node has no build.
        for build in ["0.6.0", "0.7.0-next", "0.10.0", "1.0.0", ""] {
            assert!(!is_old_build(build), "{build}");
        }
    }
}
