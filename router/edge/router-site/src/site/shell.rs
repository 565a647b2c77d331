//! Brands the web app's page, manifest and icon, so that the first paint has the site's name and colours.
//!
//! A site without settings gets the embedded files as they are.

use super::{
    SiteState,
    palette::{self, Rgb},
    summary::{SiteSummary, logo_path},
    third_parties::form_provider,
};
use axum::{
    extract::Path,
    http::{HeaderMap, StatusCode, header},
    response::{IntoResponse, Redirect, Response},
};
use commerce_core::site::Site;
use router_core::http::static_files;
use serde_json::{Value, json};
use std::{sync::Arc, time::Duration};

/// How long a page waits for a node's first read of the settings. The console must load while shards are down.
const FIRST_READ_TIMEOUT: Duration = Duration::from_millis(300);
const MANIFEST: &str = "/manifest.webmanifest";
/// The icon of notifications, and of the Home Screen on iOS.
const ICON: &str = "/icon-192.png";
/// Part of the page and not of the app, so that every route shows it, even if the app does not load.
const DRILL_BANNER: &str = r#"<body><p class="drill-banner" role="status">
<span lang="en">Restore drill: this is a copy. No payment or message is sent.</span>
<span lang="ko">복구 훈련용 사본입니다. 결제와 알림은 전송되지 않습니다.</span></p>"#;

/// The settings, or the defaults if this node cannot get them in time.
#[erased::boxed]
pub async fn site_for_page(state: &SiteState) -> Arc<Site> {
    let read = tokio::time::timeout(FIRST_READ_TIMEOUT, commerce_core::site::current(&state.commerce)).await;
    read.ok().and_then(Result::ok).unwrap_or_default()
}

/// Serves a path that no route matches. Scripts and styles never wait for the settings.
#[erased::boxed]
pub async fn fallback(state: &SiteState, path: &str, headers: &HeaderMap) -> Response {
    if path.starts_with("/assets/") {
        return state.web_app.page(path, headers);
    }
    let site = site_for_page(state).await;
    serve(state, &site, path, headers)
}

/// Serves any path of the web app.
pub fn serve(state: &SiteState, site: &Site, path: &str, headers: &HeaderMap) -> Response {
    match (path, &site.logo) {
        (ICON, Some(logo)) => Redirect::temporary(&logo_path(logo)).into_response(),
        (MANIFEST, _) if *site != Site::default() => {
            revalidated("application/manifest+json", manifest(state, site).to_string())
        }
        // A form's id may contain a dot, like a file's name.
        _ if static_files::is_app_page(path) || form_provider(path).is_some() => page(state, site, None, headers),
        _ => state.web_app.page(path, headers),
    }
}

/// Serves the app's page, with `tags` in place of its `<title>`.
pub fn page(state: &SiteState, site: &Site, tags: Option<&str>, headers: &HeaderMap) -> Response {
    let is_branded = *site != Site::default();
    let is_drill = state.routes.map().run_state.mode == placement::ClusterMode::Drill;
    if !is_branded && !is_drill && tags.is_none() {
        return state.web_app.page("/", headers);
    }
    let (name, mut html) = (escape(&site.settings.name), state.web_app.text("/index.html"));
    let mut head = tags.map_or_else(|| format!("<title>{name}</title>"), String::from);
    if is_drill {
        html = html.replacen("<body>", DRILL_BANNER, 1);
    }
    if is_branded {
        let summary = SiteSummary::of(state, site);
        let json = escape(&serde_json::to_string(&summary).unwrap_or_default());
        head.push_str(&format!(r#"<meta name="site" content="{json}" />"#));
        if let Some(url) = &summary.theme_url {
            head.push_str(&format!(r#"<link id="site-theme" rel="stylesheet" href="{url}" />"#));
        }
        if let Some(url) = &summary.logo_url {
            html = html.replacen(
                r#"href="/favicon.svg" type="image/svg+xml""#,
                &format!(r#"href="{url}""#),
                1,
            );
        }
        html = html.replacen("<h1>Rushroom</h1>", &format!("<h1>{name}</h1>"), 1);
    }
    revalidated(
        "text/html; charset=utf-8",
        html.replacen("<title>Rushroom</title>", &head, 1),
    )
}

fn manifest(state: &SiteState, site: &Site) -> Value {
    let mut manifest: Value = serde_json::from_str(&state.web_app.text(MANIFEST)).unwrap_or_default();
    manifest["name"] = json!(site.settings.name);
    manifest["short_name"] = json!(site.settings.name);
    if let Some(logo) = &site.logo {
        let sizes = format!("{0}x{0}", logo.size_px);
        manifest["icons"] = json!([{"src": logo_path(logo), "sizes": sizes, "type": "image/png"}]);
    }
    manifest
}

fn revalidated(content_type: &'static str, body: String) -> Response {
    let headers = [
        (header::CONTENT_TYPE, content_type),
        (header::CACHE_CONTROL, "no-cache"),
    ];
    (headers, body).into_response()
}

/// Serves `/themes/{rrggbb}.css`. The name says all, so every node can serve it before it has the new settings.
pub async fn theme(Path(file): Path<String>) -> Response {
    let Some(accent) = file.strip_suffix(".css").and_then(Rgb::parse) else {
        return StatusCode::NOT_FOUND.into_response();
    };
    let headers = [
        (header::CONTENT_TYPE, "text/css; charset=utf-8"),
        (header::CACHE_CONTROL, "public, max-age=86400"),
    ];
    (headers, palette::stylesheet(accent)).into_response()
}

/// Escapes text for an HTML element or a double-quoted attribute.
pub fn escape(text: &str) -> String {
    html_escape::encode_double_quoted_attribute(text).into_owned()
}
