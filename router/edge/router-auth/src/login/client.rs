//! The HTTP client for identity providers, push services and webhooks: a timeout, a response size limit, no redirects.

use super::LoginError;
use reqwest::{Client, RequestBuilder, redirect::Policy};
use router_core::util::error_chain::error_chain;
use serde::de::DeserializeOwned;
use std::time::Duration;

/// A provider's key set takes a few kilobytes.
const MAX_RESPONSE_BYTES: usize = 256 * 1024;

/// Cheap to clone.
#[derive(Clone)]
pub struct HttpClient {
    client: Client,
    /// Without the system's CA certificates, only `http://` URLs work.
    pub has_ca_certificates: bool,
}

impl HttpClient {
    pub fn new(timeout: Duration) -> reqwest::Result<HttpClient> {
        // `reqwest` panics without a default provider. Installing one twice is harmless.
        let _ = rustls::crypto::aws_lc_rs::default_provider().install_default();
        // Following a redirect would let the provider choose who receives the client secret.
        let builder = || {
            Client::builder()
                .user_agent(api::USER_AGENT)
                .redirect(Policy::none())
                .timeout(timeout)
        };
        let with_system_roots = builder().build();
        let has_ca_certificates = with_system_roots.is_ok();
        let client = with_system_roots.or_else(|error| {
            let why = describe_failure(error);
            tracing::warn!(%why, "outgoing HTTPS requests will fail; install ca-certificates and restart the node");
            builder().tls_certs_only([]).build()
        })?;
        Ok(HttpClient {
            client,
            has_ca_certificates,
        })
    }

    pub fn get(&self, url: &str) -> RequestBuilder {
        self.client.get(url)
    }

    pub fn post(&self, url: &str) -> RequestBuilder {
        self.client.post(url)
    }
}

/// A failure with its causes, but without the URL, which may contain an authorization code or another secret.
pub fn describe_failure(error: reqwest::Error) -> String {
    error_chain(&error.without_url())
}

/// Sends a request and parses the JSON response, or the OAuth error in it (RFC 6749, section 5.2).
pub(super) async fn fetch_json<T: DeserializeOwned>(request: RequestBuilder) -> Result<T, LoginError> {
    let transport_error = |error| LoginError::Provider(describe_failure(error));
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
    let code = json.as_ref().and_then(|json| json["error"].as_str());
    let reason = printable_code(code);
    let cause = LoginError::from_token_response(&reason).filter(|_| status.is_client_error());
    Err(cause.unwrap_or_else(|| LoginError::Provider(format!("{status}, {reason}"))))
}

/// The provider's error code, made safe for the log.
fn printable_code(code: Option<&str>) -> String {
    let printable: String = code
        .unwrap_or_default()
        .chars()
        .filter(char::is_ascii_graphic)
        .take(64)
        .collect();
    if printable.is_empty() {
        "no reason".into()
    } else {
        printable
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn error_codes_are_printable() {
        assert_eq!(printable_code(Some("invalid_grant\n")), "invalid_grant");
        assert_eq!(printable_code(Some(&"x".repeat(65))).len(), 64);
        assert_eq!(printable_code(Some("\n")), "no reason");
        assert_eq!(printable_code(None), "no reason");
    }

    #[tokio::test]
    async fn a_failure_names_its_cause_but_not_the_url() {
        // A bound socket that does not listen refuses connections.
        let socket = tokio::net::TcpSocket::new_v4().unwrap();
        socket.bind(([127, 0, 0, 1], 0).into()).unwrap();
        let url = format!(
            "http://ann:hunter2@{}/hunter2?key=hunter2",
            socket.local_addr().unwrap()
        );
        let http = HttpClient::new(Duration::from_secs(60)).unwrap();
        let why = describe_failure(http.post(&url).send().await.unwrap_err());
        assert!(why.contains("Connection refused") && !why.contains("hunter2"), "{why}");
    }
}
