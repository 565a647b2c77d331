//! The staff's badges. Staff share their queues, so a badge is a queue's length, and falls when anyone does the work.

use crate::state::InboxState;
use auction::{Id, Reason, Rights};
use axum::extract::State;
use commerce::{
    identity,
    orders::aftersale::disputes::{QUEUE_PARTITION, QueuedDispute},
    orders::reviews::index::{self as exposures, WaitingReview},
    site::applications::{self, ApplicationStatus},
};
use router_auth::AuthUser;
use router_core::http::problem::{Problem, Problems};
use router_site::social::reports;
use serde::Serialize;
use std::sync::Arc;
use utoipa::ToSchema;

/// The partitions of the queues.
pub fn partitions() -> Vec<Id> {
    let others = [
        Id::parse(reports::OPEN),
        ApplicationStatus::Pending.index().ok(),
        identity::queue::partition().ok(),
    ];
    others
        .into_iter()
        .flatten()
        .chain([QUEUE_PARTITION.clone(), exposures::PARTITION.clone()])
        .collect()
}

/// What waits for staff. A queue that the caller may not list counts as 0.
#[derive(Default, Serialize, ToSchema)]
pub(crate) struct StaffQueues {
    reports: u64,
    disputes: u64,
    applications: u64,
    /// The sellers' identities that await verification.
    #[schema(required = false)]
    identities: u64,
    /// The entries of `admin/exposures` whose money waits for a person, or soon will wait for a limit.
    #[schema(required = false)]
    exposures: u64,
}

/// Count the open reports, disputes, applications to sell and reviews of limits. For staff. Watch `staff` to learn of
/// changes.
#[utoipa::path(get, path = "/api/v1/admin/queues", tag = "inbox",
    responses((status = 200, body = StaffQueues), Problems<401, 403>))]
pub(crate) async fn queues(
    State(state): State<Arc<InboxState>>,
    AuthUser(user): AuthUser,
) -> Result<axum::Json<StaffQueues>, Problem> {
    state.limits.check_command(&user)?;
    if !user.can_audit() && !user.rights.has(Rights::MODERATOR) {
        return Err(Problem::reason(Reason::Auth).with_detail("requires the moderator, auditor or operator role"));
    }
    let cx = &state.commerce;
    let mut queues = StaffQueues {
        reports: reports::open_count(cx).await?,
        ..StaffQueues::default()
    };
    if user.can_audit() {
        queues.disputes = cx.records.count::<QueuedDispute>(&QUEUE_PARTITION).await?;
        queues.applications = applications::pending_count(cx).await?;
        queues.exposures = cx.records.count::<WaitingReview>(&exposures::PARTITION).await?;
    }
    if user.rights.has(Rights::OPERATOR) {
        queues.identities = identity::queue::length(cx).await?;
    }
    Ok(axum::Json(queues))
}
