//! Operator endpoints that list unfinished media jobs and retry failed ones.
//!
//! Jobs are stored in the shards, so each node is queried for the shards that it leads. The jobs of a shard without a
//! leader are missing until the next request.

use super::{ItemMediaState, worker};
use auction::{Id, Reason, Rights};
use axum::{
    extract::{Path, Query, State, rejection::QueryRejection},
    http::StatusCode,
};
use futures_util::future::join_all;
use marketplace::item_media::{self, JobFilter, MediaAction, MediaJob};
use router_auth::AuthUser;
use router_core::{
    http::{
        pagination::{PageQuery, decode_cursor, encode_cursor},
        problem::{EdgeCode, Problem, Problems},
        query,
    },
    sentence,
};
use serde::Serialize;
use std::sync::Arc;
use utoipa::ToSchema;

const PAGE_MAX: usize = 100;

/// A job that processes an image or video.
#[derive(Serialize, ToSchema)]
#[schema(as = Job)]
pub(crate) struct JobBody {
    id: String,
    auction: String,
    seller: String,
    /// `picture` or `film`.
    kind: &'static str,
    /// `working`, `waiting` (will be retried automatically) or `given_up` (will not).
    work: &'static str,
    /// The number of attempts.
    tries: u32,
    /// The last failure: `trouble` (see the node's log) or `silent` (the worker's lease expired).
    #[serde(skip_serializing_if = "Option::is_none")]
    why: Option<String>,
    /// Unix milliseconds: the time of failure if given up, of the next attempt if waiting, or of lease expiry if
    /// working.
    at_ms: u64,
}

impl From<MediaJob> for JobBody {
    fn from(job: MediaJob) -> JobBody {
        let MediaJob { auction, seller, media } = job;
        JobBody {
            id: String::from(&media.id),
            auction: String::from(&auction),
            seller: String::from(&seller),
            kind: media.kind.as_str(),
            work: media.status.as_str(),
            tries: media.attempts,
            why: Some(media.detail).filter(|why| !why.is_empty()),
            at_ms: media.until_ms,
        }
    }
}

/// A page of media jobs.
#[derive(Serialize, ToSchema)]
pub(crate) struct JobPage {
    /// Failed jobs first, newest first, followed by those in progress.
    items: Vec<JobBody>,
    /// Cursor of the next page, or `null` on the last page.
    next: Option<String>,
}

/// List unfinished and failed media jobs. For operators and auditors.
#[utoipa::path(get, path = "/api/v1/admin/media-jobs", tag = "media_jobs", params(PageQuery),
    responses((status = 200, body = JobPage), Problems<400, 401, 403, 503>))]
pub(crate) async fn list(
    State(state): State<Arc<ItemMediaState>>,
    AuthUser(user): AuthUser,
    params: Result<Query<PageQuery>, QueryRejection>,
) -> Result<axum::Json<JobPage>, Problem> {
    let params = query(params)?;
    state.limits.check_command(&user)?;
    if !user.can_audit() {
        return Err(Problem::reason(Reason::Auth).with_detail("requires the operator or auditor role"));
    }
    let limit = params.limit.map_or(50, |limit| limit as usize).clamp(1, PAGE_MAX);
    let after = decode_cursor(params.cursor.as_deref())?;
    let filter = JobFilter::UnfinishedAfter(after.and_then(|(since_ms, id)| Some((since_ms, Id::parse(&id)?))));
    let (map, port) = (state.routes.map(), &state.jobs);
    let result = join_all(map.nodes.keys().map(|node| port.jobs(*node, &filter, limit))).await;
    if result.iter().all(Result::is_err) {
        return Err(Problem::edge(EdgeCode::Unavailable).with_detail("no node is reachable"));
    }
    let jobs = item_media::first_page(result.into_iter().flatten().flatten().collect(), limit);
    let last = jobs
        .last()
        .filter(|_| jobs.len() == limit)
        .map(|job| job.media.sort_key());
    let next = last.map(|(since_ms, id)| encode_cursor(since_ms, id.as_str()));
    let items = jobs.into_iter().map(JobBody::from).collect();
    Ok(axum::Json(JobPage { items, next }))
}

/// Retry a failed media job with a fresh attempt count. A job in progress is left alone. For operators. Recorded in the
/// audit log.
#[utoipa::path(post, path = "/api/v1/admin/media-jobs/{id}/{media}/retry", tag = "media_jobs",
    params(("id" = String, Path), ("media" = String, Path)),
    responses((status = 204), Problems<401, 403, 404, 409>))]
pub(crate) async fn retry(
    State(state): State<Arc<ItemMediaState>>,
    Path((auction, media)): Path<(String, String)>,
    AuthUser(user): AuthUser,
) -> Result<StatusCode, Problem> {
    state.limits.check_command(&user)?;
    if !user.rights.has(Rights::OPERATOR) {
        return Err(Problem::reason(Reason::Auth).with_detail("requires the operator role"));
    }
    let not_found = || Problem::edge(EdgeCode::JobNotFound);
    let auction = Id::parse(&auction).ok_or_else(not_found)?;
    let id = Id::parse(&media).ok_or_else(not_found)?;
    let what = sentence!("Retried media job {} of auction {}", id, auction);
    let entry = state.audit.begin(&user, what, None).await?;
    let result = worker::command(&state, &auction, user.actor(), MediaAction::Retry { id }).await?;
    let result = result.map_err(|reason| match reason {
        Reason::NotFound => not_found(),
        Reason::Stale => Problem::edge(EdgeCode::JobNotFailed),
        reason => Problem::reason(reason),
    });
    entry.finish(result).await?;
    Ok(StatusCode::NO_CONTENT)
}
