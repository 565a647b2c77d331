//! Every request passes the node's admission control before it is routed, so that a refusal costs little.

use super::{
    CORS,
    priorities::{Priority, Slot, priority_of},
    timeouts,
};
use crate::app_state::AppState;
use admission::{Busy, Class, Permit, Retry, Work, work};
use auction::AuctionId;
use axum::{
    Router,
    extract::Request,
    http::{HeaderValue, Method, header},
    response::{IntoResponse, Response},
};
use router_core::http::{
    cookies::request_cookies,
    extract,
    problem::{EdgeCode, Problem},
};
use router_socket::server::App;
use std::sync::Arc;
use tokio::time::Instant;
use tower::ServiceExt as _;

/// Marks a page that an overloaded node has admitted, so that the rest of its load is not wasted (as in DAGOR, Zhou et
/// al., SoCC 2018). It needs no signature, because anybody can get the same priority by asking for an order.
const ADMITTED_COOKIE: (&str, &str) = ("rushroom-admitted", "1");
const SET_ADMITTED_COOKIE: &str = "rushroom-admitted=1; Max-Age=20; Path=/; HttpOnly; SameSite=Lax";

/// Puts admission control in front of `routes`. As a layer it would run after routing, which clones every middleware.
pub(super) fn in_front_of(routes: Router, state: AppState) -> App {
    // Builds each route's service now, instead of for every request.
    let routes: Router = routes.with_state(());
    App::new(tower::service_fn(move |request| {
        let (state, routes) = (state.clone(), routes.clone());
        async move { Ok(admit(&state, routes, request).await) }
    }))
}

async fn route(routes: Router, request: Request) -> Response {
    let Ok(response) = routes.oneshot(request).await;
    response
}

async fn admit(state: &AppState, routes: Router, mut request: Request) -> Response {
    let Some(mut priority) = priority_of(request.method(), request.uri()) else {
        return route(routes, request).await;
    };
    priority.class = class_in_page_load(priority.class, &request);
    let timeout = timeouts::limit_of(state, &request);
    let deadline = (priority.slot == Slot::UntilResponse).then(|| Instant::now() + timeout);
    let handler = async move {
        if let Some(auction) = order_to_write(&request).filter(|_| are_orders_queueing(state)) {
            request = match tokio::time::timeout(timeout, Box::pin(queue_for_seller(state, &auction, request))).await {
                Ok(Ok(request)) => request,
                Ok(Err(problem)) => return refusal(problem),
                Err(_) => return refusal(Problem::edge(EdgeCode::Timeout)),
            };
        }
        if let Some(busy) = upgrade_advice(state, priority.class, &request) {
            return refusal(busy.into());
        }
        let admitted = state.services.admission.admit_with(priority.class, retry_of(&request));
        match admitted.await {
            Ok(permit) => run_in_slot(state, priority, permit, routes, request).await,
            Err(busy) if is_navigation(&request) => waiting_page(busy),
            Err(busy) => refusal(busy.into()),
        }
    };
    match Work::new(priority.class, deadline).run(handler).await {
        (response, Some(busy)) if response.status().is_server_error() => refusal(busy.into()),
        (response, _) => response,
    }
}

/// A page load waits once, at its first request, and its further reads then go ahead of other pages'.
fn class_in_page_load(class: Class, request: &Request) -> Class {
    let is_admitted = || request_cookies(request.headers()).any(|cookie| cookie == ADMITTED_COOKIE);
    let path = request.uri().path();
    match class {
        // Not video, whose requests go on after the load.
        Class::Read | Class::Join if (path.starts_with("/api/") || path == "/ws") && is_admitted() => Class::Order,
        // A provider's sign-in code would expire in the queue for joins.
        Class::Read if is_navigation(request) && !path.contains("/auth/") => Class::Join,
        class => class,
    }
}

/// Books the retry of a page that asks why its upgrade failed. Admitting that request would only waste a join's turn.
fn upgrade_advice(state: &AppState, class: Class, request: &Request) -> Option<Busy> {
    let is_asking = request.uri().path() == "/ws" && !request.headers().contains_key(header::UPGRADE);
    is_asking.then(|| state.services.admission.refuse_if_congested(class))?
}

/// Browsers hide the response to a failed upgrade. Only they send an `Origin`.
fn retry_of(request: &Request) -> Retry {
    let headers = request.headers();
    match headers.contains_key(header::UPGRADE) && headers.contains_key(header::ORIGIN) {
        true => Retry::Unbooked,
        false => Retry::Booked,
    }
}

async fn run_in_slot(
    state: &AppState,
    priority: Priority,
    permit: Permit,
    routes: Router,
    mut request: Request,
) -> Response {
    let _held = match priority.slot {
        Slot::UntilResponse => Some(permit),
        Slot::Released => {
            drop(permit);
            None
        }
        Slot::PassedOn => {
            request.extensions_mut().insert(Arc::new(permit));
            None
        }
    };
    if !priority.is_sheddable {
        work::stop_shedding();
    }
    let mut response = route(routes, request).await;
    if priority.class == Class::Join && !is_public(&response) && state.services.admission.has_crowd() {
        let cookie = HeaderValue::from_static(SET_ADMITTED_COOKIE);
        response.headers_mut().append(header::SET_COOKIE, cookie);
    }
    response
}

/// Whether a shared cache may store the response, and would then give its cookie to everybody.
fn is_public(response: &Response) -> bool {
    let policy = response.headers().get(header::CACHE_CONTROL);
    policy.is_some_and(|policy| policy != "no-cache" && policy != "no-store")
}

/// A node with fewer slots than a seller has turns never sees a hot partition, so its own queue counts too.
fn are_orders_queueing(state: &AppState) -> bool {
    let admission = &state.services.admission;
    state.services.commerce.has_hot_partition() || admission.is_queueing(Class::Order) || admission.has_crowd()
}

/// While a seller is hot, most checkouts and order actions are refused. They queue for their seller first, so that a
/// waiting one holds no slot, and a refused one costs none of the quorum reads that authenticate and prepare it.
async fn queue_for_seller(state: &AppState, auction: &AuctionId, request: Request) -> Result<Request, Problem> {
    let services = &state.services;
    // Read first, or a slow client would hold up the seller's queue.
    let (parts, body) = request.into_parts();
    let body = extract::body(Request::new(body), services.options.body_max).await?;
    services.commerce.queue_early(auction, &services.admission).await?;
    Ok(Request::from_parts(parts, body.into()))
}

fn order_to_write(request: &Request) -> Option<AuctionId> {
    let (id, action) = request.uri().path().strip_prefix("/api/v1/orders/")?.split_once('/')?;
    AuctionId::parse(id).filter(|_| !request.method().is_safe() && matches!(action, "checkout" | "actions"))
}

/// It has only the headers that a page needs to read it, because an overloaded node sends many.
fn refusal(problem: Problem) -> Response {
    let mut response = problem.into_response();
    let [allow_origin, ..] = CORS;
    for (name, value) in [
        allow_origin,
        (header::ACCESS_CONTROL_EXPOSE_HEADERS, "retry-after"),
        (header::CACHE_CONTROL, "no-store"),
        (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
    ] {
        response.headers_mut().insert(name, HeaderValue::from_static(value));
    }
    response
}

pub(super) fn is_navigation(request: &Request) -> bool {
    let accepted = request.headers().get(header::ACCEPT);
    request.method() == Method::GET && accepted.is_some_and(|types| types.as_bytes().starts_with(b"text/html"))
}

/// The refusal of a browser that has no web app yet to retry for it.
fn waiting_page(busy: Busy) -> Response {
    let seconds = busy.retry_after_ms.div_ceil(1_000).max(1);
    let page = format!(
        "<!doctype html><meta charset=utf-8><meta name=viewport content=\"width=device-width\">\
         <meta http-equiv=refresh content={seconds}><title>Joining…</title>\
         <p lang=en>The site is very busy. Joining…<p lang=ko>접속이 몰리고 있습니다. 입장 중…"
    );
    let mut response = refusal(busy.into()).map(|_| page.into());
    let html = HeaderValue::from_static("text/html; charset=utf-8");
    response.headers_mut().insert(header::CONTENT_TYPE, html);
    response
}
