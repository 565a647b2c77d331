//! Work on items' pictures and films that isn't done: what goes on, what waits, and what was given up until an operator wants it tried anew.
//!
//! The shards keep it (`auction::goods`), so each node is asked for those that it leads; what is sought of a shard between two leaders comes with
//! the next look.

use super::worker;
use crate::{
    auctions::queries::query,
    edge::State,
    http::{
        Signed,
        problem::{EdgeCode, Problem},
    },
    search::{self, handlers::PageQuery},
};
use auction::{
    Id, Reason, Rights,
    goods::{self, Job, Sought, Step},
};
use axum::{
    extract::{Path, Query, State as FromState, rejection::QueryRejection},
    http::StatusCode,
};
use futures_util::future::join_all;
use serde::Serialize;
use std::sync::Arc;
use utoipa::ToSchema;

const PAGE_MAX: usize = 100;

/// A picture or film that is being made fit to be shown, or should be.
#[derive(Serialize, ToSchema)]
#[schema(as = Job)]
pub(crate) struct JobBody {
    id: String,
    auction: String,
    seller: String,
    /// `picture` or `film`.
    kind: &'static str,
    /// `working`, `waiting` (it is tried again by itself) or `given_up` (it isn't).
    work: &'static str,
    /// How often it was begun.
    tries: u32,
    /// What went wrong last: `trouble` (its node said why in its log) or `silent` (who was at work on it was heard of no more).
    #[serde(skip_serializing_if = "Option::is_none")]
    why: Option<String>,
    /// Unix ms. Given up: since then. Waiting: until then. Working: until then, if nothing is heard of who is at work on it.
    at_ms: u64,
}

impl From<Job> for JobBody {
    fn from(job: Job) -> JobBody {
        let Job { auction, seller, good } = job;
        JobBody {
            id: String::from(&good.id),
            auction: String::from(&auction),
            seller: String::from(&seller),
            kind: good.kind.word(),
            work: good.stage.word(),
            tries: good.tries,
            why: Some(good.said).filter(|why| !why.is_empty()),
            at_ms: good.until_ms,
        }
    }
}

/// A page of work.
#[derive(Serialize, ToSchema)]
pub(crate) struct JobPage {
    /// What was given up first, the newest before the others; then what is under way.
    items: Vec<JobBody>,
    /// Ask again with it as `cursor`; `null`: that was all.
    next: Option<String>,
}

/// Pictures and films that aren't ready yet, and those that were tried too often. For operators and auditors.
#[utoipa::path(get, path = "/api/v1/admin/work", params(PageQuery),
    responses((status = 200, body = JobPage), (status = 400, body = Problem), (status = 401, body = Problem), (status = 403, body = Problem),
        (status = 503, body = Problem)))]
pub(crate) async fn list(
    FromState(state): FromState<Arc<State>>,
    Signed(user): Signed,
    wish: Result<Query<PageQuery>, QueryRejection>,
) -> Result<axum::Json<JobPage>, Problem> {
    let wish = query(wish)?;
    state.limit_command(&user)?;
    if !user.oversees() {
        return Err(Problem::reason(Reason::Auth).because("for operators and auditors"));
    }
    let limit = wish.limit.map_or(50, |limit| limit as usize).clamp(1, PAGE_MAX);
    let after = search::handlers::after(wish.cursor.as_deref())?;
    let sought = Sought::Behind(after.and_then(|(since_ms, id)| Some((since_ms, Id::parse(&id)?))));
    let (map, shards) = (state.routes.map(), &state.ports.shards);
    let told = join_all(map.nodes.keys().map(|node| shards.jobs(*node, &sought, limit))).await;
    if told.iter().all(Result::is_err) {
        return Err(Problem::edge(EdgeCode::Unavailable).because("no node gives an answer right now"));
    }
    let jobs = goods::first(told.into_iter().flatten().flatten().collect(), limit);
    let last = jobs.last().filter(|_| jobs.len() == limit).map(|job| job.good.place());
    let next = last.map(|(since_ms, id)| search::handlers::cursor(since_ms, id.as_str()));
    let items = jobs.into_iter().map(JobBody::from).collect();
    Ok(axum::Json(JobPage { items, next }))
}

/// Has what was given up tried anew, as often as at first. What is under way already is left as it is. For operators; written down with who asked.
#[utoipa::path(post, path = "/api/v1/admin/work/{id}/{good}/retry", params(("id" = String, Path), ("good" = String, Path)),
    responses((status = 204), (status = 401, body = Problem), (status = 403, body = Problem), (status = 404, body = Problem), (status = 409, body = Problem)))]
pub(crate) async fn retry(
    FromState(state): FromState<Arc<State>>,
    Path((auction, good)): Path<(String, String)>,
    Signed(user): Signed,
) -> Result<StatusCode, Problem> {
    state.limit_command(&user)?;
    if !user.rights.has(Rights::OPERATOR) {
        return Err(Problem::reason(Reason::Auth).because("for operators"));
    }
    let none = || Problem::edge(EdgeCode::NoWork);
    let auction = Id::parse(&auction).ok_or_else(none)?;
    let id = Id::parse(&good).ok_or_else(none)?;
    let told = worker::ask(&state, &auction, user.actor(), Step::Again { id: id.clone() }).await?;
    told.map_err(|reason| match reason {
        Reason::NotFound => none(),
        Reason::Stale => Problem::edge(EdgeCode::NotGivenUp),
        reason => Problem::reason(reason),
    })?;
    state.deed(&user, &format!("retry {id} of {auction}"), None);
    Ok(StatusCode::NO_CONTENT)
}
