//! Serves the web app, which is embedded in the binary.
//!
//! Content-hashed files under `assets/` are cached forever, and all others are revalidated by ETag. A path that matches
//! no file is a client-side route and gets `index.html`.

use super::etag::etag_matches;
use axum::{
    body::Body,
    http::{HeaderMap, HeaderValue, StatusCode, header},
    response::{IntoResponse, Response},
};
use rust_embed::{EmbeddedFile, RustEmbed};

// Defines `Dist`, the files of the web app that `build.rs` built.
include!(concat!(env!("OUT_DIR"), "/dist.rs"));

pub(crate) fn page(path: &str, request_headers: &HeaderMap) -> Response {
    let path = path.trim_start_matches('/');
    let name = if path.is_empty() { "index.html" } else { path };
    match Dist::get(name) {
        Some(file) => serve(name, file, request_headers),
        // A missing file must be a 404, not the app's HTML.
        None if !is_app_page(path) => StatusCode::NOT_FOUND.into_response(),
        None => match Dist::get("index.html") {
            Some(file) => serve("index.html", file, request_headers),
            None => StatusCode::NOT_FOUND.into_response(),
        },
    }
}

/// Whether [`page`] serves `index.html` for this path.
pub(crate) fn is_app_page(path: &str) -> bool {
    path == "/index.html" || path.rsplit('/').next().is_none_or(|name| !name.contains('.'))
}

/// The content of a text file. Empty if the app has none at this path.
pub(crate) fn text(path: &str) -> String {
    let file = Dist::get(path.trim_start_matches('/'));
    file.map_or_else(String::new, |file| String::from_utf8_lossy(&file.data).into_owned())
}

fn serve(name: &str, file: EmbeddedFile, request_headers: &HeaderMap) -> Response {
    let etag = hex::encode(&file.metadata.sha256_hash()[..12]);
    let hashed = name.starts_with("assets/");
    let cache = if hashed {
        "public, max-age=31536000, immutable"
    } else {
        "no-cache"
    };
    let mut response = if etag_matches(request_headers, &etag) {
        StatusCode::NOT_MODIFIED.into_response()
    } else {
        let kind = mime_guess::from_path(name).first_or_octet_stream();
        let kind = match kind.essence_str() {
            text if text.starts_with("text/") => format!("{text}; charset=utf-8"),
            other => other.to_owned(),
        };
        let mut response = Response::new(Body::from(file.data.into_owned()));
        if let Ok(kind) = HeaderValue::from_str(&kind) {
            response.headers_mut().insert(header::CONTENT_TYPE, kind);
        }
        response
    };
    response
        .headers_mut()
        .insert(header::CACHE_CONTROL, HeaderValue::from_static(cache));
    if let Ok(etag) = HeaderValue::from_str(&format!("\"{etag}\"")) {
        response.headers_mut().insert(header::ETAG, etag);
    }
    response
}
