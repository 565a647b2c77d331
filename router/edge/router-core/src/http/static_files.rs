//! Serves the web app, whose files the binary supplies.
//!
//! Content-hashed files under `assets/` are cached forever, and all others are revalidated by ETag. A path that matches
//! no file is a client-side route and gets `index.html`.

use super::etag::etag_matches;
use axum::{
    body::Body,
    http::{HeaderMap, HeaderValue, StatusCode, header},
    response::{IntoResponse, Response},
};
use std::borrow::Cow;

/// A file of the web app.
pub struct WebFile {
    /// The content.
    pub data: Cow<'static, [u8]>,
    /// The content's hash, for the ETag.
    pub sha256: [u8; 32],
}

/// Looks up the web app's files by path, without a leading slash. The binary passes in the `web-bundle` crate's, so
/// that a change of the web app recompiles none of the edge.
#[derive(Clone, Copy)]
pub struct WebApp(pub fn(&str) -> Option<WebFile>);

impl WebApp {
    /// Serves a file, or the app's page for a client-side route.
    pub fn page(self, path: &str, request_headers: &HeaderMap) -> Response {
        let path = path.trim_start_matches('/');
        let name = if path.is_empty() { "index.html" } else { path };
        match self.0(name) {
            Some(file) => serve(name, file, request_headers),
            // A missing file must be a 404, not the app's HTML.
            None if !is_app_page(path) => StatusCode::NOT_FOUND.into_response(),
            None => match self.0("index.html") {
                Some(file) => serve("index.html", file, request_headers),
                None => StatusCode::NOT_FOUND.into_response(),
            },
        }
    }

    /// The content of a text file. Empty if the app has none at this path.
    pub fn text(self, path: &str) -> String {
        let file = self.0(path.trim_start_matches('/'));
        file.map_or_else(String::new, |file| String::from_utf8_lossy(&file.data).into_owned())
    }
}

/// Whether [`WebApp::page`] serves `index.html` for this path.
pub fn is_app_page(path: &str) -> bool {
    path == "/index.html" || path.rsplit('/').next().is_none_or(|name| !name.contains('.'))
}

fn serve(name: &str, file: WebFile, request_headers: &HeaderMap) -> Response {
    let etag = hex::encode(&file.sha256[..12]);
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
