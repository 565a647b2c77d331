//! Builds the router from the route table, and holds the middleware common to all routes: admission control, request
//! timeout, rate limit headers, CORS and security headers.
//!
//! Responses allow any origin. This is safe because only bearer tokens authorize requests, never cookies. It lets a
//! page served by one node fail over to another.

mod admit;
mod asyncapi;
mod deprecated;
mod maintenance;
mod openapi;
mod priorities;
mod problem_catalog;
mod routes;
mod tags;
mod timeouts;
mod webhooks;

use crate::app_state::AppState;
pub use asyncapi::asyncapi;
use axum::{
    Router,
    extract::{Request, State},
    handler::Handler,
    http::{HeaderMap, HeaderName, HeaderValue, Method, StatusCode, Uri, header},
    middleware::{self, Next},
    response::{IntoResponse, Response},
    routing::get,
};
pub use openapi::openapi;
use router_auth::rate_limits::rate_limit_headers;
use router_core::http::{
    problem::{EdgeCode, Problem},
    route_table::RouteGroups,
};
use router_media::{item_media::tus, video::whip_whep};
use router_shows::link_previews;
use router_site::site::{
    SiteState, shell,
    third_parties::{ThirdPartyPage, address_search_origin},
};
use std::{collections::BTreeSet, sync::Arc};
use tower_http::compression::CompressionLayer;

/// Builds the edge's router.
pub(crate) fn app(state: AppState, extra: Router) -> router_socket::server::App {
    let RouteGroups {
        unsharded,
        sharded,
        backups,
        uploads,
        hls,
    } = routes::bind(&state, &state.extractors);
    let needs_map = || middleware::from_fn_with_state(state.clone(), require_cluster_map);
    let timed = unsharded
        .merge(sharded.route_layer(needs_map()))
        .merge(undescribed_routes(&state));
    let uploads = reject_other_methods(uploads)
        .route_layer(middleware::from_fn(tus::check_version))
        .route_layer(needs_map());
    let untimed = reject_other_methods(backups)
        .merge(uploads)
        .merge(reject_other_methods(hls).route_layer(needs_map()));
    let site = state.site.clone();
    let web_app = move |method: Method, uri: Uri, headers: HeaderMap| fallback(site, method, uri, headers);
    let routes = reject_other_methods(timed)
        .merge(extra)
        .fallback(web_app.layer(CompressionLayer::new()))
        .layer(middleware::from_fn_with_state(state.clone(), request_timeout))
        .layer(middleware::from_fn(rate_limit_headers))
        .merge(untimed)
        .layer(middleware::from_fn_with_state(
            state.clone(),
            maintenance::keep_users_out,
        ))
        .layer(middleware::from_fn_with_state(state.clone(), common_headers));
    admit::in_front_of(routes, state)
}

/// Routes that are not API operations: the descriptions themselves, the site's stylesheet, and the pages whose links
/// people share.
fn undescribed_routes(state: &AppState) -> Router {
    let page = || get(link_previews::page.layer(CompressionLayer::new()));
    Router::new()
        .route("/api/v1/openapi.json", get(openapi::serve))
        .route("/api/v1/asyncapi.json", get(asyncapi::serve))
        .route("/themes/{file}", get(shell::theme))
        .route("/s/{id}", page())
        .route("/a/{id}", page())
        .route("/u/{id}", page())
        .with_state(state.link_previews.clone())
}

/// Returns a 405 problem for the methods that a path has no handler for.
fn reject_other_methods(router: Router) -> Router {
    router.method_not_allowed_fallback(async || Problem::edge(EdgeCode::Method))
}

/// Returns 503 until the node has the cluster map, which says where each auction is.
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

/// Limits the time until the response headers. A streamed body may take longer.
async fn request_timeout(State(state): State<AppState>, request: Request, next: Next) -> Response {
    let timeout = timeouts::limit_of(&state, &request);
    let response = tokio::time::timeout(timeout, next.run(request)).await;
    response.unwrap_or_else(|_| Problem::edge(EdgeCode::Timeout).into_response())
}

const RELEASE_HEADER: HeaderName = HeaderName::from_static("rushroom-release");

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
        "accept-post, age, location, link, retry-after, etag, ratelimit, ratelimit-policy, rushroom-release, tus-resumable, upload-length, upload-metadata, upload-offset",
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
    let third_party_page = ThirdPartyPage::requested(&state.site, request.uri(), request.headers());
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
    headers.insert(RELEASE_HEADER, HeaderValue::from_static(router_core::RELEASE));
    let bucket = state
        .item_media
        .store
        .as_ref()
        .and_then(media_store::MediaStore::presign_origin);
    let mut policy = content_security_policy(&extra_origins(&state), bucket);
    if let Some(origin) = address_search_origin(&state.site) {
        policy.push_str("; frame-src ");
        policy.push_str(&origin);
    }
    if let Ok(policy) = HeaderValue::from_str(&policy) {
        headers.insert(header::CONTENT_SECURITY_POLICY, policy);
    }
    if let Some(page) = third_party_page {
        page.relax(&policy, headers);
    }
    // API responses must not be cached. Static files set their own policy.
    headers
        .entry(header::CACHE_CONTROL)
        .or_insert(HeaderValue::from_static("no-store"));
    response
}

/// Other origins that pages load from: the CDNs and the cluster's nodes. Behind one public URL the nodes' own addresses
/// are internal, so they are listed only for item media in per-node stores.
fn extra_origins(state: &AppState) -> Vec<String> {
    let options = &state.services.options;
    let has_own_store = state.item_media.store.as_ref().is_some_and(|store| !store.is_shared());
    let mut origins = if options.demo {
        // A page keeps the policy that it loaded with, and the demo adds nodes on further ports of the same hosts.
        let mut nodes = state.services.routes.peer_urls(64);
        nodes.push(state.services.routes.public_url(""));
        let hosts: BTreeSet<String> = nodes.iter().filter_map(|url| with_any_port(url)).collect();
        within_header_limit(hosts.into_iter().collect())
    } else if options.public_url.is_empty() || has_own_store {
        // Any node may hold an image or an upload. Failover alone needs only a few.
        let limit = if has_own_store { 64 } else { 8 };
        within_header_limit(state.services.routes.peer_urls(limit))
    } else {
        Vec::new()
    };
    origins.extend(Some(options.urls.media_cdn.clone()).filter(|url| !url.is_empty()));
    // Without the path, which as a CSP source would match only itself.
    let hls_origin: Vec<&str> = options.hls_base().split('/').take(3).collect();
    origins.extend(Some(hls_origin.join("/")).filter(|url| !url.is_empty()));
    origins
}

/// The CSP source for every port of a URL's host.
fn with_any_port(url: &str) -> Option<String> {
    let uri: Uri = url.parse().ok()?;
    Some(format!("{}://{}:*", uri.scheme_str()?, uri.host()?))
}

/// The first URLs that fit. The policy names each four times, and nginx limits a response's head to 4 KiB.
fn within_header_limit(mut urls: Vec<String>) -> Vec<String> {
    const MAX_BYTES: usize = 560;
    let mut bytes = 0;
    urls.retain(|url| {
        bytes += url.len() + 1;
        bytes <= MAX_BYTES
    });
    urls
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
    mod body_schemas;

    use super::{content_security_policy, within_header_limit};

    #[test]
    fn csp_of_a_large_cluster_names_its_edges_and_fits_a_proxys_buffer() {
        let edges = (1..=64).map(|n| format!("https://edge-{n}.example.com")).collect();
        let policy = content_security_policy(&within_header_limit(edges), None);
        assert!(
            policy.contains("https://edge-20.example.com") && policy.len() < 2_600,
            "{policy}"
        );
    }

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
