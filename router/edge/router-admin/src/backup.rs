//! Endpoints for shard backup, restore and unsafe recovery.
//!
//! ```text
//!   GET  …/shards/3/backup           --> the backup, with its metadata in the `rushroom-image` header
//!   POST …/shards/3/restore          backup  --> verification, safety checks, progress updates
//!   POST …/shards/3/unsafe-recover   {force} --> safety checks, progress updates
//! ```
//!
//! Restore and recovery stream their progress to clients that accept `text/event-stream`. Other clients get only the
//! result. These routes are exempt from the request timeout, because a backup grows with the shard's history. Instead,
//! an upload is limited by free disk space, idle time and concurrency, and is authorized before its first byte is read
//! and again after its last.
//!
//! Nodes do not store backups, so they need no credentials for the backup store.

use super::{
    AdminState,
    handlers::{Access, authorize, conflict, parse_shard},
};
use api::admin::{BackupMetadata, RecoveryResult, RejectedRecovery, RejectedRequest, Rejection, ShardRecovery};
use axum::{
    body::{Body, Bytes},
    extract::{FromRequestParts, Path, Query, Request, State, rejection::QueryRejection},
    http::{HeaderMap, HeaderName, HeaderValue, StatusCode, header},
    response::{
        IntoResponse, Response,
        sse::{Event, KeepAlive, Sse},
    },
};
use futures_util::{
    StreamExt as _,
    stream::{self, BoxStream},
};
use router_auth::Caller;
use router_core::{
    http::{
        Json,
        extract::has_content_type,
        problem::{EdgeCode, Problem, Problems},
        query,
    },
    ports::{AdminProgress, BackupUploadError, RestoreRequest},
};
use serde::Deserialize;
use std::{
    sync::{Arc, OnceLock},
    time::Duration,
};

/// Carries the backup's metadata.
const BACKUP_METADATA: HeaderName = HeaderName::from_static("rushroom-image");

#[derive(Deserialize, Debug)]
#[serde(deny_unknown_fields)]
pub(crate) struct BackupQuery {
    #[serde(default)]
    dry_run: bool,
}

#[derive(Deserialize, Debug)]
#[serde(deny_unknown_fields)]
pub(crate) struct RestoreQuery {
    #[serde(default)]
    dry_run: bool,
    force: Option<String>,
}

/// Back up a shard that this node leads, including hidden maximum bids. `dry_run` returns only the metadata and writes
/// no audit entry. Returns 409 with the leader if another node leads the shard.
#[utoipa::path(get, path = "/api/v1/admin/shards/{id}/backup", tag = "backups", params(("id" = u32, Path), ("dry_run" = Option<bool>, Query)),
    responses((status = 200, content((Vec<u8> = "application/octet-stream"), (BackupMetadata = "application/json"))),
        Problems<403>,
        (status = 409, body = RejectedRequest)))]
pub(crate) async fn download(
    State(state): State<Arc<AdminState>>,
    Path(id): Path<String>,
    Caller(user): Caller,
    params: Result<Query<BackupQuery>, QueryRejection>,
) -> Result<Response, Problem> {
    let who = authorize(&state, user.as_ref(), Access::Write)?;
    let params = query(params)?;
    let backup = match state.admin.backup(parse_shard(&id)?, &who, params.dry_run).await {
        Ok(backup) => backup,
        Err(why) => return Ok(conflict(why)),
    };
    let Some(body) = backup.body else {
        return Ok(axum::Json(backup.metadata).into_response());
    };
    let mut response = Response::new(Body::from_stream(body));
    let headers = response.headers_mut();
    headers.insert(header::CONTENT_LENGTH, backup.metadata.bytes.into());
    headers.insert(
        header::CONTENT_TYPE,
        HeaderValue::from_static("application/octet-stream"),
    );
    let metadata = serde_json::to_string(&backup.metadata).unwrap_or_default();
    if let Ok(head) = HeaderValue::from_str(&metadata) {
        headers.insert(BACKUP_METADATA, head);
    }
    Ok(response)
}

/// Restore a shard from a backup on this node. The backup is verified before the shard goes offline on all nodes, which
/// then catch up automatically. `force` gives the reason for discarding the current state. Returns 409 with the reason
/// if rejected.
#[utoipa::path(post, path = "/api/v1/admin/shards/{id}/restore", tag = "backups",
    params(("id" = u32, Path), ("dry_run" = Option<bool>, Query), ("force" = Option<String>, Query)),
    request_body(content = Vec<u8>, content_type = "application/octet-stream"),
    responses((status = 200, body = RecoveryResult), Problems<403, 413>, (status = 409, body = RejectedRecovery)))]
pub(crate) async fn restore(
    State(state): State<Arc<AdminState>>,
    Path(id): Path<String>,
    Caller(user): Caller,
    request: Request,
) -> Result<Response, Problem> {
    let who = authorize(&state, user.as_ref(), Access::Write)?;
    let shard = parse_shard(&id)?;
    let (mut parts, body) = request.into_parts();
    let Query(params) = Query::<RestoreQuery>::from_request_parts(&mut parts, &state)
        .await
        .map_err(|why| Problem::edge(EdgeCode::BadRequest).with_detail(why.body_text()))?;
    if !has_content_type(&parts.headers, "application/octet-stream") {
        return Err(Problem::edge(EdgeCode::Unsupported).with_detail("send application/octet-stream"));
    }
    let Ok(_permit) = state.restore_permits.try_acquire() else {
        let busy = "this node is already receiving another backup";
        return Ok(conflict(Rejection::new("unavailable", busy)));
    };
    let (interrupted, idle_timeout) = (OnceLock::new(), Duration::from_millis(state.options.request_timeout_ms));
    let received = state
        .admin
        .receive_backup(upload_chunks(body, idle_timeout, &interrupted))
        .await;
    if let Some(code) = interrupted.into_inner() {
        return Err(Problem::edge(code).with_detail("the backup upload was interrupted"));
    }
    let backup = match received {
        Ok(backup) => backup,
        Err(BackupUploadError::TooLarge(why)) => return Err(Problem::edge(EdgeCode::TooLarge).with_detail(why)),
        Err(BackupUploadError::Rejected(why)) => {
            let refused = stream::iter([AdminProgress::Refused(why.into())]).boxed();
            return Ok(respond_with_progress(&parts.headers, refused).await);
        }
    };
    state.recheck(user.as_ref()).await?;
    let restore_request = RestoreRequest {
        shard,
        who,
        force: params.force,
        dry_run: params.dry_run,
        backup: Some(backup),
        drop_unreadable: false,
    };
    Ok(respond_with_progress(&parts.headers, state.admin.restore(restore_request)).await)
}

/// Recover a shard that has permanently lost its majority, from this node's replica. Without `force`, it only reports
/// the surviving state. Closed auctions that are unreadable on this node are listed in `lost` and are dropped
/// only with `drop_unreadable`.
#[utoipa::path(post, path = "/api/v1/admin/shards/{id}/unsafe-recover", tag = "backups", params(("id" = u32, Path)), request_body = ShardRecovery,
    responses((status = 200, body = RecoveryResult), Problems<403>, (status = 409, body = RejectedRecovery)))]
pub(crate) async fn recover(
    State(state): State<Arc<AdminState>>,
    Path(id): Path<String>,
    Caller(user): Caller,
    headers: HeaderMap,
    Json(params): Json<ShardRecovery>,
) -> Result<Response, Problem> {
    let who = authorize(&state, user.as_ref(), Access::Write)?;
    let restore_request = RestoreRequest {
        shard: parse_shard(&id)?,
        who,
        force: params.force,
        dry_run: params.dry_run,
        backup: None,
        drop_unreadable: params.drop_unreadable,
    };
    Ok(respond_with_progress(&headers, state.admin.restore(restore_request)).await)
}

/// The chunks of an upload. If it breaks off or stalls, the stream ends and `interrupted` is set.
fn upload_chunks(body: Body, idle_timeout: Duration, interrupted: &OnceLock<EdgeCode>) -> BoxStream<'_, Bytes> {
    let chunks = stream::unfold(body.into_data_stream(), move |mut chunks| async move {
        let code = match tokio::time::timeout(idle_timeout, chunks.next()).await {
            Ok(None) => return None,
            Ok(Some(Ok(chunk))) => return Some((chunk, chunks)),
            Ok(Some(Err(_))) => EdgeCode::BadRequest,
            Err(_) => EdgeCode::Timeout,
        };
        interrupted.get_or_init(|| code);
        None
    });
    chunks.boxed()
}

/// Responds with all updates as server-sent events, or with only the result.
async fn respond_with_progress(headers: &HeaderMap, mut steps: BoxStream<'static, AdminProgress>) -> Response {
    let accept = headers
        .get(header::ACCEPT)
        .and_then(|v| v.to_str().ok())
        .unwrap_or_default();
    if accept.contains("text/event-stream") {
        let events = steps.map(|step| match step {
            AdminProgress::Running(progress) => Event::default().event("progress").json_data(progress),
            AdminProgress::Done(result) => Event::default().event("done").json_data(result),
            AdminProgress::Refused(rejected) => Event::default().event("refused").json_data(rejected),
        });
        return Sse::new(events).keep_alive(KeepAlive::default()).into_response();
    }
    while let Some(step) = steps.next().await {
        match step {
            AdminProgress::Running(_) => {}
            AdminProgress::Done(result) => return axum::Json(result).into_response(),
            AdminProgress::Refused(rejected) => return (StatusCode::CONFLICT, axum::Json(rejected)).into_response(),
        }
    }
    Problem::edge(EdgeCode::Timeout).into_response()
}
