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

pub(crate) mod client;
pub(crate) mod flow_state;
pub(crate) mod handlers;
pub(crate) mod link;
pub(crate) mod naver;
pub(crate) mod oidc;
#[cfg(test)]
mod tests;

pub(crate) use oidc::escaped;

use async_trait::async_trait;
use auction::Id;
use flow_state::Attempt;
use std::{fmt, sync::Arc, time::Duration};

/// A string that is redacted in `Debug` output.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Hidden(pub String);

impl fmt::Debug for Hidden {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Hidden(..)")
    }
}

/// Configuration of an identity provider.
#[derive(Clone, Debug)]
pub struct ProviderOptions {
    /// The `{id}` in `/auth/{id}`.
    pub id: String,
    /// The label of the login button.
    pub label: String,
    /// The protocol and its endpoints.
    pub speaks: Speaks,
    /// The OAuth client id.
    pub client: String,
    /// The OAuth client secret. Empty for a public client that relies on PKCE alone.
    pub secret: Hidden,
}

/// An identity provider's protocol.
#[derive(Clone, Debug)]
pub enum Speaks {
    /// OpenID Connect, configured by the issuer's discovery document.
    Oidc {
        /// The issuer URL, exactly as it appears in ID tokens.
        issuer: String,
        /// The requested scopes: `openid` and the one that grants the display name.
        scope: String,
    },
    /// OAuth 2 with Naver's profile API.
    Naver {
        /// Base URL of the authorization and token endpoints.
        login: String,
        /// Base URL of the profile API.
        api: String,
    },
}

/// An identity that a provider has authenticated.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Proven {
    pub(crate) issuer: String,
    pub(crate) subject: String,
    pub(crate) name: Option<String>,
}

impl Proven {
    /// The account id, a hash of issuer and subject.
    pub(crate) fn id(&self) -> Option<Id> {
        let mut hash = ring::digest::Context::new(&ring::digest::SHA256);
        // The length prefix makes the concatenation unambiguous.
        hash.update(&(self.issuer.len() as u64).to_le_bytes());
        hash.update(self.issuer.as_bytes());
        hash.update(self.subject.as_bytes());
        Id::parse(&format!("m-{}", &hex::encode(hash.finish())[..32]))
    }
}

/// Why a login failed. The user gets the code, and the log gets the message.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Failure {
    /// The user or the provider denied the request.
    #[error("the provider refused: {0}")]
    Denied(String),
    /// The provider is unreachable or sent an invalid response.
    #[error("the provider can't be used: {0}")]
    Provider(String),
    /// The response failed validation or belongs to another flow.
    #[error("not proven: {0}")]
    Unproven(&'static str),
}

impl Failure {
    /// The error code for the page.
    pub(crate) fn code(&self) -> &'static str {
        match self {
            Failure::Denied(_) => "denied",
            Failure::Provider(_) => "provider",
            Failure::Unproven(_) => "unproven",
        }
    }
}

/// An identity provider.
#[async_trait]
pub(crate) trait Provider: Send + Sync {
    /// The authorization URL to redirect the browser to.
    async fn ask(&self, attempt: &Attempt, hint: Option<&str>) -> Result<String, Failure>;
    /// Exchanges an authorization code for an identity. `issuer` is the callback's `iss` parameter (RFC 9207).
    async fn prove(&self, attempt: &Attempt, code: &str, issuer: Option<&str>) -> Result<Proven, Failure>;
    /// Checks that the provider is reachable, if its protocol allows that.
    async fn answers(&self) -> Result<(), Failure> {
        Ok(())
    }
}

/// A configured provider.
pub(crate) struct Known {
    pub(crate) id: String,
    pub(crate) label: String,
    pub(crate) provider: Arc<dyn Provider>,
}

const PATIENCE: Duration = Duration::from_secs(5);

/// Builds the configured providers.
pub(crate) fn providers(options: &[ProviderOptions]) -> Vec<Known> {
    if options.is_empty() {
        return Vec::new();
    }
    let wire = match client::Wire::new(PATIENCE) {
        Ok(wire) => wire,
        Err(error) => {
            tracing::error!(%error, "no way out to providers: nobody can sign in by them");
            return Vec::new();
        }
    };
    let known = |one: &ProviderOptions| Known {
        id: one.id.clone(),
        label: one.label.clone(),
        provider: match &one.speaks {
            Speaks::Oidc { issuer, scope } => Arc::new(oidc::Oidc::new(wire.clone(), issuer, scope, one)),
            Speaks::Naver { login, api } => Arc::new(naver::Naver::new(wire.clone(), login, api, one)),
        },
    };
    options.iter().map(known).collect()
}
