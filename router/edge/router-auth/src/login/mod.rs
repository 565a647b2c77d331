//! Login through external identity providers: the OAuth 2 authorization code flow with PKCE.
//!
//! ```text
//!   page --/auth/google?back=/a/x--> edge --flow cookie, redirect--> provider: user consents
//!                                     ^                                        |
//!        page <--back#signed-in=KEY-- edge <--/auth/google/callback?code&state-'
//!                                      |--code, verifier--> provider --ID token--> account's shard: new session
//! ```
//!
//! Edges keep no state between the two requests. State, nonce and verifier are derived from the cookie and the cluster
//! secret (see [`flow_state`]), so any edge behind the same address can finish a flow, and a forged callback matches no
//! cookie.
//!
//! A user is identified by issuer and subject, never by email address, so control of a mailbox cannot take over an
//! account. There are no passwords.

pub mod client;
mod dialect;
mod error;
pub mod flow_cookies;
pub mod flow_state;
pub mod health;
pub mod link;
pub(crate) mod naver;
pub(crate) mod oidc;
#[cfg(test)]
mod tests;

pub use error::{LoginError, SiteFault};
pub use oidc::percent_encode;

use auction::Id;
use flow_state::LoginFlow;
use router_core::options::{LoginProtocol, ProviderOptions, SecretString};
use std::{sync::Arc, time::Duration};

/// An identity that a provider has authenticated.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct VerifiedIdentity {
    pub issuer: String,
    pub subject: String,
    pub name: Option<String>,
    /// For staff to find the account. It may be unverified.
    pub email: Option<String>,
    /// Whether the provider has verified `email`, so that the site may write to it.
    pub is_email_verified: bool,
    /// The provider's refresh token, which only its unlink call uses.
    pub refresh_token: Option<SecretString>,
}

impl VerifiedIdentity {
    /// The account id, a hash of issuer and subject.
    pub fn id(&self) -> Option<Id> {
        identity_id(&self.issuer, &self.subject)
    }
}

/// See [`VerifiedIdentity::id`].
pub fn identity_id(issuer: &str, subject: &str) -> Option<Id> {
    let mut hash = ring::digest::Context::new(&ring::digest::SHA256);
    // The length prefix makes the concatenation unambiguous.
    hash.update(&(issuer.len() as u64).to_le_bytes());
    hash.update(issuer.as_bytes());
    hash.update(subject.as_bytes());
    Id::parse(&format!("m-{}", &hex::encode(hash.finish())[..32]))
}

/// The issuer of a provider's identities.
pub fn issuer_of(options: &ProviderOptions) -> &str {
    match &options.protocol {
        LoginProtocol::Oidc { issuer, .. } => issuer,
        LoginProtocol::Naver { .. } => naver::ISSUER,
    }
}

/// An identity provider.
#[erased::boxed]
pub trait Provider: Send + Sync {
    /// The authorization URL to redirect the browser to.
    async fn authorization_url(&self, flow: &LoginFlow, hint: Option<&str>) -> Result<String, LoginError>;
    /// Exchanges an authorization code for an identity. `issuer` is the callback's `iss` parameter (RFC 9207).
    async fn exchange_code(
        &self,
        flow: &LoginFlow,
        code: &str,
        issuer: Option<&str>,
    ) -> Result<VerifiedIdentity, LoginError>;
    /// Uses this client secret from now on.
    fn replace_secret(&self, secret: SecretString);
    /// Checks that the provider is reachable and is the configured issuer, if its protocol allows that.
    async fn probe(&self) -> Result<(), LoginError> {
        Ok(())
    }
}

/// A configured provider.
pub struct ProviderEntry {
    pub id: String,
    pub label: String,
    pub issuer: String,
    pub provider: Arc<dyn Provider>,
    pub health: health::ProviderHealth,
}

impl ProviderEntry {
    /// Fails if the provider is unreachable, or if logins fail through the site's fault.
    #[erased::boxed]
    pub async fn check(&self) -> Result<(), LoginError> {
        self.health.check(self.provider.as_ref(), &self.issuer).await
    }
}

const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);

/// Builds the configured providers.
pub fn providers(options: &[ProviderOptions]) -> Vec<ProviderEntry> {
    if options.is_empty() {
        return Vec::new();
    }
    let http = match client::HttpClient::new(REQUEST_TIMEOUT) {
        Ok(http) => http,
        Err(error) => {
            tracing::error!(%error, "failed to create the HTTP client; identity providers are disabled");
            return Vec::new();
        }
    };
    let entry = |config: &ProviderOptions| ProviderEntry {
        id: config.id.clone(),
        label: config.label.clone(),
        health: health::ProviderHealth::default(),
        issuer: issuer_of(config).into(),
        provider: match &config.protocol {
            LoginProtocol::Oidc {
                issuer,
                scope,
                algorithms,
            } => Arc::new(oidc::Oidc::new(http.clone(), issuer, scope, algorithms, config)),
            LoginProtocol::Naver { login, api } => Arc::new(naver::Naver::new(http.clone(), login, api, config)),
        },
    };
    options.iter().map(entry).collect()
}
