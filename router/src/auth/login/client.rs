//! The HTTP client for identity providers and push services, with a timeout, a response size limit and no redirects.

use super::LoginError;
use reqwest::{Client, RequestBuilder, redirect::Policy};
use serde::de::DeserializeOwned;
use std::time::Duration;

/// A provider's key set takes a few kilobytes.
const MAX_RESPONSE_BYTES: usize = 256 * 1024;

/// Cheap to clone.
#[derive(Clone)]
pub(crate) struct HttpClient(Client);

impl HttpClient {
    pub(crate) fn new(timeout: Duration) -> reqwest::Result<HttpClient> {
        // `reqwest` panics without a default provider. Installing one twice is harmless.
        let _ = rustls::crypto::ring::default_provider().install_default();
        // Following a redirect would let the provider choose who receives the client secret.
        let client = Client::builder().redirect(Policy::none()).timeout(timeout).build()?;
        Ok(HttpClient(client))
    }

    pub(super) fn get(&self, url: &str) -> RequestBuilder {
        self.0.get(url)
    }

    pub(crate) fn post(&self, url: &str) -> RequestBuilder {
        self.0.post(url)
    }
}

/// Sends a request and parses the JSON response, or the OAuth error in it (RFC 6749, section 5.2).
pub(super) async fn fetch_json<T: DeserializeOwned>(request: RequestBuilder) -> Result<T, LoginError> {
    // URLs may contain authorization codes, so keep them out of errors.
    let transport_error = |error: reqwest::Error| LoginError::Provider(error.without_url().to_string());
    let mut response = request
        .header("accept", "application/json")
        .send()
        .await
        .map_err(transport_error)?;
    let status = response.status();
    let mut body = Vec::new();
    while let Some(chunk) = response.chunk().await.map_err(transport_error)? {
        if body.len() + chunk.len() > MAX_RESPONSE_BYTES {
            return Err(LoginError::Provider("the response is too large".into()));
        }
        body.extend_from_slice(&chunk);
    }
    if status.is_success() {
        return serde_json::from_slice(&body).map_err(|error| LoginError::Provider(error.to_string()));
    }
    let json: Option<serde_json::Value> = serde_json::from_slice(&body).ok();
    let code = json
        .as_ref()
        .and_then(|json| json["error"].as_str())
        .unwrap_or("no reason");
    let printable: String = code.chars().filter(char::is_ascii_graphic).take(64).collect();
    Err(if status.is_client_error() {
        LoginError::Denied(format!("{status}, {printable}"))
    } else {
        LoginError::Provider(format!("{status}, {printable}"))
    })
}
