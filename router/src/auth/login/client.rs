//! The HTTP client for identity providers and push services, with a timeout, a response size limit and no redirects.

use super::Failure;
use reqwest::{Client, RequestBuilder, redirect::Policy};
use serde::de::DeserializeOwned;
use std::time::Duration;

/// A provider's key set takes a few kilobytes.
const ANSWER_MAX: usize = 256 * 1024;

/// Cheap to clone.
#[derive(Clone)]
pub(crate) struct Wire(Client);

impl Wire {
    pub(crate) fn new(patience: Duration) -> reqwest::Result<Wire> {
        // `reqwest` panics without a default provider. Installing one twice is harmless.
        let _ = rustls::crypto::ring::default_provider().install_default();
        // Following a redirect would let the provider choose who receives the client secret.
        let client = Client::builder().redirect(Policy::none()).timeout(patience).build()?;
        Ok(Wire(client))
    }

    pub(super) fn get(&self, url: &str) -> RequestBuilder {
        self.0.get(url)
    }

    pub(crate) fn post(&self, url: &str) -> RequestBuilder {
        self.0.post(url)
    }
}

/// Sends a request and parses the JSON response, or the OAuth error in it (RFC 6749, section 5.2).
pub(super) async fn answer<T: DeserializeOwned>(request: RequestBuilder) -> Result<T, Failure> {
    // URLs may contain authorization codes, so keep them out of errors.
    let gone = |error: reqwest::Error| Failure::Provider(error.without_url().to_string());
    let mut response = request
        .header("accept", "application/json")
        .send()
        .await
        .map_err(gone)?;
    let status = response.status();
    let mut body = Vec::new();
    while let Some(piece) = response.chunk().await.map_err(gone)? {
        if body.len() + piece.len() > ANSWER_MAX {
            return Err(Failure::Provider("its answer is too long".into()));
        }
        body.extend_from_slice(&piece);
    }
    if status.is_success() {
        return serde_json::from_slice(&body).map_err(|error| Failure::Provider(error.to_string()));
    }
    let told: Option<serde_json::Value> = serde_json::from_slice(&body).ok();
    let word = told
        .as_ref()
        .and_then(|told| told["error"].as_str())
        .unwrap_or("no reason");
    let plain: String = word.chars().filter(char::is_ascii_graphic).take(64).collect();
    Err(if status.is_client_error() {
        Failure::Denied(format!("{status}, {plain}"))
    } else {
        Failure::Provider(format!("{status}, {plain}"))
    })
}
