//! Keeps users out of a new cluster until an operator has restored its site, or has chosen to start afresh.
//!
//! One sign-in would put an account into a shard, which a restore then refuses to overwrite. Users are also kept out
//! while the cluster migrates the data of an older release.

use super::admit::is_navigation;
use crate::app_state::AppState;
use axum::{
    extract::{Request, State},
    http::{HeaderValue, header},
    middleware::Next,
    response::{IntoResponse, Response},
};
use router_core::http::problem::{EdgeCode, Problem};

const RETRY_AFTER_S: u16 = 30;
/// Live auctions resume as soon as a migration ends, so a client that waited longer would lose bidding time.
const MIGRATION_RETRY_AFTER_S: u16 = 1;
const PAGE: &str = "<!doctype html><meta charset=utf-8><meta name=viewport content=\"width=device-width\">\
    <meta http-equiv=refresh content={retry_after_s}><title>Down for maintenance</title>\
    <p lang=en>The site is down for maintenance. This page reloads by itself.\
    <p lang=ko>사이트 점검 중입니다. 이 페이지는 자동으로 새로고침됩니다.\
    <p lang=en><small>Operators: <code>rushroom admin status</code> shows what to do.</small>";

fn is_for_operators(path: &str) -> bool {
    matches!(path, "/healthz" | "/readyz" | "/metrics" | "/api/v1/cluster") || path.starts_with("/api/v1/admin/")
}

pub(super) async fn keep_users_out(State(state): State<AppState>, request: Request, next: Next) -> Response {
    if state.services.routes.map().run_state.admits_users() || is_for_operators(request.uri().path()) {
        return next.run(request).await;
    }
    let retry_after_s = if state.services.routes.map().run_state.is_migrating {
        MIGRATION_RETRY_AFTER_S
    } else {
        RETRY_AFTER_S
    };
    let problem = Problem {
        retry_after_s: Some(retry_after_s),
        ..Problem::edge(EdgeCode::AwaitingRestore)
    };
    if !is_navigation(&request) {
        return problem.into_response();
    }
    let page = PAGE.replace("{retry_after_s}", &retry_after_s.to_string());
    let mut response = problem.into_response().map(|_| page.into());
    let html = HeaderValue::from_static("text/html; charset=utf-8");
    response.headers_mut().insert(header::CONTENT_TYPE, html);
    response
}
