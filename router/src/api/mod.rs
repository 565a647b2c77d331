//! The route table and the middleware common to all routes: request timeout, rate limit headers, CORS and security
//! headers.
//!
//! Responses allow any origin. This is safe because only bearer tokens authorize requests, never cookies. It lets a
//! page served by one node fail over to another.

mod asyncapi;
mod deprecated;
mod openapi;
mod problem_catalog;

use crate::{
    accounts::{export, guest, handles, identities, login, my_auctions, profile},
    admin::{self, backup, cluster, consistency},
    aftersale,
    app_state::AppState,
    auctions::{bidders, commands, pre_bids, queries, standing},
    bidders_api,
    chat::moderation,
    history, hls,
    http::problem::{EdgeCode, Problem},
    item_media::{self, jobs, tus},
    link_previews, orders, payments_api,
    public_pages::{home, show_search, snapshot},
    push,
    rate_limits::rate_limit_headers,
    recordings::{self, receipt},
    search,
    shows::{self, lots, stage},
    site::{SiteState, shell},
    social::{follows, images, notifications, profiles, reminders, reports, user_directory},
    video::{encoder, gateway, stream_key, whip_whep},
    ws,
};
pub use asyncapi::asyncapi;
use axum::{
    Router,
    extract::{Request, State},
    handler::Handler,
    http::{HeaderMap, HeaderName, HeaderValue, Method, StatusCode, Uri, header},
    middleware::{self, Next},
    response::{IntoResponse, Response},
    routing::{delete, get, post, put},
};
use deprecated::RenamedRoute;
pub use openapi::openapi;
use std::{sync::Arc, time::Duration};
use tower_http::compression::CompressionLayer;

/// Builds the edge's router.
pub(crate) fn app(state: AppState, extra: Router) -> Router {
    let site = state.site.clone();
    let web_app = move |method: Method, uri: Uri, headers: HeaderMap| fallback(site, method, uri, headers);
    Router::new()
        .route("/api/v1/openapi.json", get(openapi::serve))
        .route("/api/v1/asyncapi.json", get(asyncapi::serve))
        .route("/api/v1/problems", get(problem_catalog::list))
        .route("/api/v1/auth/guest", post(guest::guest))
        .route("/api/v1/auth/providers", get(login::providers))
        .route("/.well-known/jwks.json", get(login::jwks))
        .merge(cluster_routes())
        .route(
            "/media/{session}",
            get(whip_whep::get_session)
                .delete(whip_whep::end)
                .patch(whip_whep::patch),
        )
        .route("/media/{session}/layer", put(whip_whep::select_layer))
        .merge(sharded_routes(&state))
        .merge(shared_page_routes())
        .route("/themes/{file}", get(shell::theme))
        .method_not_allowed_fallback(async || Problem::edge(EdgeCode::Method))
        .with_state(state.clone())
        .merge(extra)
        .fallback(web_app.layer(CompressionLayer::new()))
        .layer(middleware::from_fn_with_state(state.clone(), request_timeout))
        .layer(middleware::from_fn(rate_limit_headers))
        .merge(backup_routes(&state))
        .merge(upload_routes(&state))
        .merge(hls_routes(&state))
        .layer(middleware::from_fn_with_state(state, common_headers))
}

/// Routes that inspect and change the cluster. They work without the cluster map.
fn cluster_routes() -> Router<AppState> {
    Router::new()
        .route("/api/v1/cluster", get(cluster::status))
        .route("/api/v1/cluster/activity", get(cluster::activity))
        .route("/api/v1/admin/nodes", post(cluster::add))
        .route("/api/v1/admin/nodes/{id}/start", post(cluster::start))
        .route("/api/v1/admin/nodes/{id}/stop", post(cluster::stop))
        .route("/api/v1/admin/overview", get(admin::handlers::overview))
        .route("/api/v1/admin/events", get(admin::handlers::events))
        .route("/api/v1/admin/shards/{id}", get(admin::handlers::explain))
        .route("/api/v1/admin/shards/{id}/leader", post(admin::handlers::transfer))
        .route("/api/v1/admin/changes", post(admin::handlers::change))
        .route("/api/v1/admin/consistency", get(consistency::check_consistency))
        .route(
            "/api/v1/admin/consistency/repair",
            post(consistency::repair_consistency),
        )
        .route("/api/v1/admin/versions", get(admin::handlers::versions))
        .route("/api/v1/admin/access", get(admin::tokens::access))
}

fn api_token_routes() -> Router<AppState> {
    Router::new()
        .route(
            "/api/v1/admin/tokens",
            get(admin::tokens::list).post(admin::tokens::create),
        )
        .route("/api/v1/admin/tokens/{id}", delete(admin::tokens::revoke))
}

/// The pages whose links people share.
fn shared_page_routes() -> Router<AppState> {
    let page = || get(link_previews::page.layer(CompressionLayer::new()));
    Router::new()
        .route("/s/{id}", page())
        .route("/a/{id}", page())
        .route("/u/{id}", page())
}

/// Backup and restore routes, which are exempt from the request timeout.
fn backup_routes(state: &AppState) -> Router {
    Router::new()
        .renamed_route("/api/v1/admin/shards/{id}/backup", get(backup::download))
        .route("/api/v1/admin/shards/{id}/restore", post(backup::restore))
        .route("/api/v1/admin/shards/{id}/unsafe-recover", post(backup::recover))
        .method_not_allowed_fallback(async || Problem::edge(EdgeCode::Method))
        .with_state(state.clone())
}

/// Upload routes, which are exempt from the request timeout.
fn upload_routes(state: &AppState) -> Router {
    Router::new()
        .route(
            "/api/v1/uploads/{upload}",
            axum::routing::head(tus::offset)
                .patch(tus::append)
                .delete(tus::terminate)
                .post(tus::method_override),
        )
        .method_not_allowed_fallback(async || Problem::edge(EdgeCode::Method))
        .route_layer(middleware::from_fn(tus::check_version))
        .route_layer(middleware::from_fn_with_state(state.clone(), require_cluster_map))
        .with_state(state.clone())
}

/// HLS routes, which hold requests and have their own timeout.
fn hls_routes(state: &AppState) -> Router {
    Router::new()
        .route("/hls/{id}/index.m3u8", get(hls::handlers::index))
        .route("/hls/{id}/{generation}/{file}", get(hls::handlers::file))
        .method_not_allowed_fallback(async || Problem::edge(EdgeCode::Method))
        .route_layer(middleware::from_fn_with_state(state.clone(), require_cluster_map))
        .with_state(state.clone())
}

/// Routes that address an auction or an account. They need the cluster map to find its shard.
fn sharded_routes(state: &AppState) -> Router<AppState> {
    Router::new()
        .route("/api/v1/auctions", get(queries::list).post(commands::create))
        .route("/api/v1/me/history", get(search::handlers::history))
        .route("/api/v1/search", get(search::handlers::search))
        .route("/api/v1/me/auctions/{id}", put(my_auctions::watch))
        .merge(api_token_routes())
        .route("/api/v1/admin/audit", get(history::handlers::audit))
        .renamed_route("/api/v1/admin/media-jobs", get(jobs::list))
        .renamed_route("/api/v1/admin/media-jobs/{id}/{media}/retry", post(jobs::retry))
        .renamed_route(
            "/api/v1/admin/users/{id}",
            get(profile::get_any).put(profile::administer),
        )
        .route(
            "/api/v1/auctions/{id}",
            get(queries::get).put(commands::edit).delete(commands::delete),
        )
        .route("/api/v1/auctions/{id}/schedule", post(commands::schedule))
        .route("/api/v1/auctions/{id}/start", post(commands::start))
        .route("/api/v1/auctions/{id}/resume", post(commands::resume))
        .route("/api/v1/auctions/{id}/pause", post(commands::pause))
        .route("/api/v1/auctions/{id}/extend", post(commands::extend))
        .route("/api/v1/auctions/{id}/cancel", post(commands::cancel))
        .route("/api/v1/auctions/{id}/bids", post(commands::bid))
        .route(
            "/api/v1/auctions/{id}/bidders",
            get(bidders::list).post(bidders::request_approval),
        )
        .route("/api/v1/auctions/{id}/bidders/{who}", put(bidders::set_status))
        .route("/api/v1/auctions/{id}/events", get(queries::events))
        .route("/api/v1/auctions/{id}/export", get(queries::export))
        .route("/api/v1/auctions/{id}/chat", get(queries::chat))
        .route("/api/v1/auctions/{id}/chat/history", get(history::handlers::chat))
        .renamed_route(
            "/api/v1/auctions/{id}/chat/moderation-log",
            get(history::handlers::moderation_log),
        )
        .renamed_route(
            "/api/v1/auctions/{id}/chat/moderation",
            get(moderation::settings).post(moderation::moderate),
        )
        .route("/api/v1/auctions/{id}/receipt", get(receipt::receipt))
        .route("/api/v1/auctions/{id}/recordings", get(recordings::handlers::list))
        .route(
            "/api/v1/auctions/{id}/recordings/{stream}/index.m3u8",
            get(recordings::handlers::playlist),
        )
        .route(
            "/api/v1/auctions/{id}/recordings/{stream}/sale.m3u8",
            get(recordings::handlers::sale),
        )
        .route(
            "/api/v1/auctions/{id}/recordings/{stream}/{file}",
            get(recordings::handlers::file),
        )
        .route("/ws", get(ws::handshake::connect))
        .merge(public_page_routes())
        .merge(show_routes())
        .merge(order_routes())
        .merge(after_sale_routes())
        .merge(payment_routes())
        .merge(bidder_routes())
        .merge(video_routes())
        .merge(account_routes())
        .merge(social_routes())
        .merge(site_routes())
        .merge(item_media_routes())
        .route_layer(middleware::from_fn_with_state(state.clone(), require_cluster_map))
}

/// Routes for checkout, payment and shipping.
fn order_routes() -> Router<AppState> {
    use orders::{actions, checkout, details, export, guests, handlers, ledger, lists, offers, parcels, settings};
    Router::new()
        .route(
            "/api/v1/auctions/{id}/order",
            get(handlers::order).post(handlers::advance),
        )
        .route("/api/v1/orders/{id}", get(details::get_order))
        .route("/api/v1/orders", get(lists::first_api_list))
        .route("/api/v1/auctions/{id}/sale-terms", get(offers::sale_terms))
        .route("/api/v1/ledger", get(ledger::get))
        .route("/api/v1/orders/{id}/history", get(details::history))
        .route("/api/v1/orders/{id}/offers", post(offers::create))
        .route("/api/v1/orders/{id}/offers/next", get(offers::next))
        .route("/api/v1/orders/{id}/quote", get(checkout::quote))
        .route("/api/v1/orders/{id}/checkout", put(checkout::check_out))
        .route("/api/v1/orders/{id}/actions", post(actions::act))
        .route("/api/v1/me/purchases", get(lists::purchases))
        .route("/api/v1/me/sales", get(lists::sales))
        .route("/api/v1/me/sales.csv", get(export::sales_csv))
        .route("/api/v1/me/sales.xlsx", get(export::sales_xlsx))
        .route("/api/v1/me/parcels", get(parcels::list::list_parcels))
        .route("/api/v1/me/parcels.xlsx", get(parcels::sheet::shipping_list))
        .route("/api/v1/shows/{id}/recap", get(parcels::recap::show_recap))
        .route(
            "/api/v1/me/seller-settings",
            get(settings::get_settings).put(settings::put_settings),
        )
        .route("/api/v1/me/guests", post(guests::claim))
        .route("/api/v1/users/{id}/shipping", get(settings::shipping_rates))
        .route("/api/v1/admin/sales", get(orders::staff::report::get))
        .route("/api/v1/admin/orders", get(orders::staff::search::all_orders))
        .route("/api/v1/admin/orders.csv", get(orders::staff::export::orders_csv))
        .route("/api/v1/admin/orders.xlsx", get(orders::staff::export::orders_xlsx))
        .route("/api/v1/admin/orders/{id}/mark-paid", post(actions::mark_paid))
}

/// Routes for saved cards, payout accounts and the card processor.
fn payment_routes() -> Router<AppState> {
    use payments_api::{payout_account, reconciliation, site, wallet, webhook};
    Router::new()
        .route("/api/v1/payments", get(site::get))
        .route("/api/v1/payments/stripe/webhook", post(webhook::receive))
        .route("/api/v1/admin/payments/reconciliation", get(reconciliation::get))
        .route("/api/v1/me/wallet", get(wallet::get))
        .route(
            "/api/v1/me/wallet/address",
            put(wallet::put_address).delete(wallet::delete_address),
        )
        .route("/api/v1/me/wallet/card", delete(wallet::delete_card))
        .route("/api/v1/me/wallet/card-setup", post(wallet::start_card_setup))
        .route("/api/v1/me/payout-account", get(payout_account::get))
        .route(
            "/api/v1/me/payout-account/onboarding",
            post(payout_account::start_onboarding),
        )
}

/// Routes for bidder levels, strikes and bans of guests.
fn bidder_routes() -> Router<AppState> {
    use bidders_api::{guest_bans, standing};
    Router::new()
        .route("/api/v1/bidding", get(standing::rules))
        .route("/api/v1/me/bidding", get(standing::own_record))
        .route("/api/v1/admin/bidders/{id}", get(standing::any_record))
        .route("/api/v1/admin/bidders/{id}/strikes", delete(standing::clear_strikes))
        .route(
            "/api/v1/admin/guests/{id}/ban",
            put(guest_bans::ban).delete(guest_bans::unban),
        )
}

/// Routes for an order's messages, problems and rating.
fn after_sale_routes() -> Router<AppState> {
    use aftersale::{disputes, messages, ratings, summary};
    Router::new()
        .route("/api/v1/orders/{id}/after-sale", get(summary::get))
        .route("/api/v1/orders/{id}/messages", get(messages::list).post(messages::send))
        .route("/api/v1/orders/{id}/messages/read", put(messages::mark_read))
        .route("/api/v1/orders/{id}/problems", post(messages::report_problem))
        .route("/api/v1/orders/{id}/rating", put(ratings::rate))
        .route("/api/v1/me/unread-orders", get(messages::list_unread))
        .route("/api/v1/sellers/{id}/reputation", get(ratings::reputation))
        .route("/api/v1/sellers/{id}/ratings", get(ratings::recent))
        .route("/api/v1/admin/disputes", get(disputes::list))
        .route("/api/v1/admin/orders/{id}/rating", delete(ratings::remove))
}

/// Routes whose responses a CDN may share.
fn public_page_routes() -> Router<AppState> {
    Router::new()
        .route("/api/v1/home", get(home::home))
        .route("/api/v1/search/shows", get(show_search::search))
        .route("/api/v1/auctions/{id}/snapshot", get(snapshot::snapshot))
}

/// Routes for shows and their lots.
fn show_routes() -> Router<AppState> {
    Router::new()
        .route(
            "/api/v1/shows",
            get(shows::handlers::list).post(shows::handlers::create),
        )
        .route(
            "/api/v1/shows/{id}",
            get(shows::handlers::get).put(shows::handlers::edit),
        )
        .route("/api/v1/shows/{id}/end", post(shows::handlers::end))
        .route("/api/v1/shows/{id}/lot-batches", post(shows::batches::add))
        .route("/api/v1/shows/{id}/next", post(lots::next))
        .route("/api/v1/shows/{id}/lots", post(lots::add).put(lots::reorder))
        .route(
            "/api/v1/shows/{id}/lots/{lot}",
            get(shows::lot_details::get).delete(lots::remove),
        )
        .route("/api/v1/shows/{id}/lots/{lot}/skip", post(lots::skip))
        .route("/api/v1/shows/{id}/lots/{lot}/requeue", post(lots::requeue))
        .route("/api/v1/shows/{id}/lots/{lot}/relist", post(lots::relist))
        .route("/api/v1/shows/{id}/stream-key", post(stage::create_stream_key))
        .route("/api/v1/shows/{id}/encoder", get(stage::encoder_status))
        .route("/api/v1/shows/{id}/chat", get(stage::chat))
        .route(
            "/api/v1/shows/{id}/chat/moderation",
            get(stage::chat_settings).post(stage::moderate),
        )
        .route("/api/v1/shows/{id}/bidders/{who}", put(stage::set_bidder_status))
        .route("/api/v1/auctions/{id}/show", get(shows::handlers::of_auction))
}

/// Routes that start a live video session.
fn video_routes() -> Router<AppState> {
    let endpoint = || axum::routing::options(whip_whep::options);
    Router::new()
        .route("/api/v1/auctions/{id}/stream-key", post(stream_key::create))
        .route("/api/v1/auctions/{id}/encoder", get(encoder::status))
        .route("/api/v1/gateway/authorize", post(gateway::authorize_client))
        .route(
            "/whip/{id}",
            endpoint().get(whip_whep::get_whip).post(whip_whep::publish),
        )
        .route("/whep/{id}", endpoint().get(whip_whep::get_whep).post(whip_whep::watch))
}

/// Routes for login and the caller's own account.
fn account_routes() -> Router<AppState> {
    Router::new()
        .route("/auth/{provider}", get(login::begin))
        .route("/auth/{provider}/callback", get(login::callback))
        .route("/api/v1/auth/refresh", post(login::refresh))
        .route("/api/v1/auth/sign-out", post(login::sign_out))
        .renamed_route("/api/v1/users", get(profile::names))
        .route(
            "/api/v1/me",
            get(profile::get).put(profile::change).delete(profile::erase),
        )
        .route("/api/v1/me/export", get(export::export))
        .route("/api/v1/me/identities", post(identities::add))
        .route("/api/v1/me/identities/ticket", post(identities::create_ticket))
        .route("/api/v1/me/identities/{id}", delete(identities::remove))
        .route("/api/v1/me/handle", put(handles::take))
        .route("/api/v1/handles/{id}", get(handles::find))
        .route("/api/v1/push", get(push::handlers::key))
        .route("/api/v1/me/push", put(push::handlers::subscribe))
        .route("/api/v1/me/auctions", get(my_auctions::list))
        .route("/api/v1/auctions/{id}/standing", get(standing::get))
        .route(
            "/api/v1/auctions/{id}/pre-bid",
            get(pre_bids::get).put(pre_bids::place).delete(pre_bids::withdraw),
        )
}

/// Routes for profiles, follows, reminders and reports.
fn social_routes() -> Router<AppState> {
    Router::new()
        .route("/api/v1/sellers/{id}", get(profiles::get))
        .route("/api/v1/me/profile", put(profiles::set))
        .route("/api/v1/me/following", get(follows::list))
        .route(
            "/api/v1/me/following/{id}",
            put(follows::follow).delete(follows::unfollow),
        )
        .route("/api/v1/me/notifications", get(notifications::list))
        .route("/api/v1/me/reminders", get(reminders::list))
        .route(
            "/api/v1/me/reminders/{id}",
            put(reminders::set).delete(reminders::delete),
        )
        .route("/api/v1/sellers/{id}/images/{image}", get(images::get))
        .route("/api/v1/me/images/{image}", put(images::set).delete(images::delete))
        .route("/api/v1/admin/users/{id}/images", delete(images::take_down))
        .route("/api/v1/reports", post(reports::create))
        .route("/api/v1/admin/reports", get(reports::list))
        .route("/api/v1/admin/reports/{case}/resolve", post(reports::resolve))
        .route("/api/v1/admin/users", get(user_directory::search))
}

/// Routes for the site's settings and documents, consent, and the approval of sellers.
fn site_routes() -> Router<AppState> {
    use crate::site::{applications, consents, documents, logo, settings, summary};
    Router::new()
        .route("/api/v1/site", get(summary::get))
        .route("/api/v1/site/logos/{id}", get(logo::get))
        .route("/api/v1/site/documents/{document}", get(documents::get))
        .route("/api/v1/admin/site", get(settings::get).put(settings::put))
        .route("/api/v1/admin/site/logo", put(logo::put).delete(logo::delete))
        .route(
            "/api/v1/admin/site/documents/{document}",
            put(documents::publish).delete(documents::withdraw),
        )
        .route("/api/v1/me/consents", get(consents::own).post(consents::accept))
        .route("/api/v1/admin/users/{id}/consents", get(consents::of_user))
        .route(
            "/api/v1/me/seller-application",
            get(applications::own).put(applications::submit),
        )
        .route("/api/v1/admin/seller-applications", get(applications::list))
        .route("/api/v1/admin/seller-applications/{id}", put(applications::decide))
}

/// Routes for item images and videos.
fn item_media_routes() -> Router<AppState> {
    Router::new()
        .renamed_route(
            "/api/v1/auctions/{id}/media",
            get(item_media::handlers::list)
                .put(item_media::handlers::arrange)
                .post(tus::create)
                .options(tus::capabilities),
        )
        .renamed_route(
            "/api/v1/auctions/{id}/media/{media}",
            delete(item_media::handlers::delete),
        )
        .renamed_route("/api/v1/uploads/{upload}/presign", post(tus::presign))
        .renamed_route("/item-media/{id}/cover", get(item_media::handlers::cover))
        .renamed_route("/item-media/{id}/{media}/{file}", get(item_media::handlers::file))
        .renamed_route(
            "/item-media/{id}/{media}/until/{signature}/{file}",
            get(item_media::handlers::signed_file),
        )
        .route_layer(middleware::from_fn(tus::check_version))
}

/// Returns 503 until the node has the cluster map. Without it every auction would map to shard 1, which would return a
/// final `not_found` for a bid that may have been accepted, or create an auction in the wrong shard.
async fn require_cluster_map(State(state): State<AppState>, request: Request, next: Next) -> Response {
    if state.services.routes.map().shards > 0 {
        return next.run(request).await;
    }
    let problem = Problem {
        retry_after_s: Some(1),
        ..Problem::edge(EdgeCode::Unavailable)
    };
    problem.into_response()
}

/// Serves the web app, compressed. API responses are small and latency-sensitive, so they are not compressed.
async fn fallback(site: Arc<SiteState>, method: Method, uri: Uri, headers: HeaderMap) -> Response {
    let api_prefixes = [
        "/api/",
        "/auth/",
        "/.well-known/",
        "/whip/",
        "/whep/",
        "/hls/",
        "/media/",
        "/item-media/",
        "/goods/",
    ];
    if api_prefixes.iter().any(|p| uri.path().starts_with(p)) {
        return Problem::edge(EdgeCode::NoSuchPath).into_response();
    }
    if method != Method::GET && method != Method::HEAD {
        return Problem::edge(EdgeCode::Method).into_response();
    }
    shell::fallback(&site, uri.path(), &headers).await
}

/// Limits the time until the response headers to `request_timeout_ms`. A streamed body may take longer.
async fn request_timeout(State(state): State<AppState>, request: Request, next: Next) -> Response {
    match tokio::time::timeout(
        Duration::from_millis(state.services.options.request_timeout_ms),
        next.run(request),
    )
    .await
    {
        Ok(response) => response,
        Err(_) => Problem::edge(EdgeCode::Timeout).into_response(),
    }
}

const CORS: [(HeaderName, &str); 4] = [
    (header::ACCESS_CONTROL_ALLOW_ORIGIN, "*"),
    (
        header::ACCESS_CONTROL_ALLOW_METHODS,
        "GET, HEAD, POST, PUT, PATCH, DELETE",
    ),
    (
        header::ACCESS_CONTROL_ALLOW_HEADERS,
        "authorization, content-type, idempotency-key, if-match, if-none-match, traceparent, tus-resumable, upload-length, upload-metadata, upload-offset, x-http-method-override, x-request-id, x-requested-with",
    ),
    (
        header::ACCESS_CONTROL_EXPOSE_HEADERS,
        // HLS players use a CDN's `Age` to find the live edge.
        "accept-post, age, location, link, retry-after, etag, ratelimit, ratelimit-policy, tus-resumable, upload-length, upload-metadata, upload-offset",
    ),
];

const SECURITY: [(&str, &str); 5] = [
    ("x-content-type-options", "nosniff"),
    ("referrer-policy", "same-origin"),
    ("cross-origin-opener-policy", "same-origin"),
    (
        "permissions-policy",
        "camera=(self), microphone=(self), display-capture=(self), geolocation=(), payment=()",
    ),
    ("x-frame-options", "DENY"),
];

async fn common_headers(State(state): State<AppState>, request: Request, next: Next) -> Response {
    let preflight =
        request.method() == Method::OPTIONS && request.headers().contains_key(header::ACCESS_CONTROL_REQUEST_METHOD);
    let protocol_headers = [tus::version(&request), whip_whep::accept_post(&request)];
    let mut response = if preflight {
        let mut response = StatusCode::NO_CONTENT.into_response();
        response
            .headers_mut()
            .insert(header::ACCESS_CONTROL_MAX_AGE, HeaderValue::from_static("600"));
        response
    } else {
        next.run(request).await
    };
    let headers = response.headers_mut();
    for (name, value) in protocol_headers.into_iter().flatten() {
        headers.insert(name, value);
    }
    for (name, value) in CORS {
        headers.insert(name, HeaderValue::from_static(value));
    }
    for (name, value) in SECURITY {
        headers.insert(HeaderName::from_static(name), HeaderValue::from_static(value));
    }
    let bucket = state
        .item_media
        .store
        .as_ref()
        .and_then(::goods::MediaStore::presign_origin);
    if let Ok(policy) = HeaderValue::from_str(&content_security_policy(&extra_origins(&state), bucket)) {
        headers.insert(header::CONTENT_SECURITY_POLICY, policy);
    }
    // API responses must not be cached. Static files set their own policy.
    headers
        .entry(header::CACHE_CONTROL)
        .or_insert(HeaderValue::from_static("no-store"));
    response
}

/// Other origins that pages load from: the CDNs and the cluster's nodes. Behind one public URL the nodes' own addresses
/// are internal, so they are listed only if pages need them: in the demo, and for item media in per-node stores.
fn extra_origins(state: &AppState) -> Vec<String> {
    // Proxies limit the size of a response's head, nginx to 4 KiB.
    const LISTED_MAX: usize = 8;
    let options = &state.services.options;
    let has_own_store = state.item_media.store.as_ref().is_some_and(|store| !store.is_shared());
    let mut origins = if options.public_url.is_empty() || options.demo || has_own_store {
        state.services.routes.peer_urls(LISTED_MAX + 1)
    } else {
        Vec::new()
    };
    if origins.len() > LISTED_MAX && has_own_store {
        // Any node may hold an image or an upload, and they are too many to name.
        origins = vec!["http:".into(), "https:".into()];
    }
    origins.truncate(LISTED_MAX);
    origins.extend(Some(options.urls.media_cdn.clone()).filter(|url| !url.is_empty()));
    // Without the path, which as a CSP source would match only itself.
    let hls_origin: Vec<&str> = options.hls_base().split('/').take(3).collect();
    origins.extend(Some(hls_origin.join("/")).filter(|url| !url.is_empty()));
    origins
}

/// Builds the Content-Security-Policy. It allows scripts and styles from this origin only, connections and media from
/// the cluster's nodes, and uploads to the bucket.
fn content_security_policy(edges: &[String], bucket: Option<&str>) -> String {
    let (mut connect, mut media) = (String::from("'self'"), String::new());
    if let Some(bucket) = bucket {
        connect.push_str(&format!(" {bucket}"));
    }
    for edge in edges {
        let edge = edge.trim_end_matches('/');
        // Node URLs come from the cluster map. Skip any that could inject a directive.
        if edge.contains([';', ',', ' ', '\'']) || !edge.starts_with("http") {
            continue;
        }
        connect.push_str(&format!(" {edge} {}", edge.replacen("http", "ws", 1)));
        media.push_str(&format!(" {edge}"));
    }
    format!(
        "default-src 'self'; script-src 'self'; style-src 'self'; img-src 'self' data: blob:{media}; \
         media-src 'self' blob: mediastream:{media}; worker-src 'self' blob:; connect-src {connect}; object-src 'none'; \
         base-uri 'none'; form-action 'self'; frame-ancestors 'none'"
    )
}

#[cfg(test)]
mod tests {
    use super::content_security_policy;

    #[test]
    fn csp_allows_only_this_cluster() {
        let edges = [
            "http://10.0.0.2:8080/",
            "https://b.example",
            "javascript:x",
            "http://x; script-src *",
        ];
        let policy = content_security_policy(&edges.map(String::from), Some("https://s3.example"));
        assert!(policy.contains(
            "connect-src 'self' https://s3.example http://10.0.0.2:8080 ws://10.0.0.2:8080 https://b.example wss://b.example; object-src"
        ));
        assert!(policy.contains("media-src 'self' blob: mediastream: http://10.0.0.2:8080 https://b.example; worker"));
    }
}
