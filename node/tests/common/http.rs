//! HTTP clients that trust no CA. A default `reqwest` client reads and parses the system's CA store when it is built,
//! and polling loops build a client for each request.

use reqwest::{Client, ClientBuilder, IntoUrl, Response};

pub(crate) fn builder() -> ClientBuilder {
    client::tls::http().tls_certs_only([])
}

/// A client with its own connection pool, so that it holds no connection to a node that was killed earlier.
pub(crate) fn client() -> Client {
    builder().build().unwrap()
}

/// Sends a GET on a new connection.
pub(crate) async fn get(url: impl IntoUrl) -> reqwest::Result<Response> {
    client().get(url).send().await
}
