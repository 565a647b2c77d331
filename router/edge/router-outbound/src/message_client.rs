//! The HTTP client for everything that the site sends on its own accord, such as webhooks and push notifications.
//!
//! It sends nothing from a restore drill. `chaos/repo-checks` keeps other HTTP clients out of the node.

use egress::{Effect, Egress, Withheld};
use reqwest::RequestBuilder;
use router_auth::login::client::HttpClient;
use std::time::Duration;

pub(crate) struct MessageClient {
    http: HttpClient,
    egress: Egress,
}

impl MessageClient {
    pub(crate) fn new(timeout: Duration, egress: Egress) -> reqwest::Result<MessageClient> {
        HttpClient::new(timeout).map(|http| MessageClient { http, egress })
    }

    /// Without the system's CA certificates, only `http://` URLs work.
    pub(crate) fn has_ca_certificates(&self) -> bool {
        self.http.has_ca_certificates
    }

    /// Starts a request, which follows no redirect. Send it at once.
    pub(crate) fn post(&self, url: &str) -> Result<RequestBuilder, Withheld> {
        self.egress.check(Effect::Message).map(|()| self.http.post(url))
    }
}
