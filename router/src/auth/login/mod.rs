//! Sign-in by those who vouch for people: the authorization code flow with PKCE, one provider behind one trait each.
//!
//! ```text
//!   page --/auth/google?back=/a/x--> edge --cookie {attempt}, redirect--> provider: person says yes
//!                                     ^                                        |
//!        page <--back#signed-in=KEY-- edge <--/auth/google/callback?code&state-'
//!                                      |--code, verifier--> provider --ID token--> proven --> account's shard: a session
//! ```
//!
//! No edge remembers anything between the two visits: state, nonce and verifier are made of what the browser's cookie says and of
//! the cluster's secret (`attempt`). So any edge behind the same address can finish what another began, and a forged or
//! foreign callback fits no cookie.
//!
//! A person is (issuer, subject), never an address of theirs: nobody takes over an account by owning a mailbox.
//!
//! Deliberately absent: passwords; what a person may (`auction::people`); our own tokens (`auth`).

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

/// A text that never shows in a log.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Hidden(pub String);

impl fmt::Debug for Hidden {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Hidden(..)")
    }
}

/// How somebody who vouches for people is spoken to.
#[derive(Clone, Debug)]
pub struct ProviderOptions {
    /// In addresses: `/auth/{id}`.
    pub id: String,
    /// On buttons.
    pub label: String,
    /// Which protocol, and where.
    pub speaks: Speaks,
    /// Our name there.
    pub client: String,
    /// What proves that it is us; empty: a public client, PKCE alone.
    pub secret: Hidden,
}

/// What a provider speaks.
#[derive(Clone, Debug)]
pub enum Speaks {
    /// OpenID Connect, as the issuer's own discovery document says.
    Oidc {
        /// Its address, exactly as its tokens name it.
        issuer: String,
        /// What is asked for: `openid`, and what it calls a name.
        scope: String,
    },
    /// OAuth 2 with Naver's envelope around the profile.
    Naver {
        /// Where its three endpoints lie: authorization and token, and the profile.
        login: String,
        /// The profile's host.
        api: String,
    },
}

/// Whom a provider has vouched for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Proven {
    pub(crate) issuer: String,
    pub(crate) subject: String,
    pub(crate) name: Option<String>,
}

impl Proven {
    /// The account's id: the same for the same person at the same provider, and no other's.
    pub(crate) fn id(&self) -> Option<Id> {
        let mut hash = ring::digest::Context::new(&ring::digest::SHA256);
        // A length, so that neither can lend the other a letter.
        hash.update(&(self.issuer.len() as u64).to_le_bytes());
        hash.update(self.issuer.as_bytes());
        hash.update(self.subject.as_bytes());
        Id::parse(&format!("m-{}", &hex::encode(hash.finish())[..32]))
    }
}

/// Why nobody was vouched for. The person is told the code, the log the words.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Failure {
    /// They said no, or the provider did.
    #[error("the provider refused: {0}")]
    Denied(String),
    /// The provider doesn't answer as it should, or not at all.
    #[error("the provider can't be used: {0}")]
    Provider(String),
    /// What came back isn't for this attempt, or isn't true.
    #[error("not proven: {0}")]
    Unproven(&'static str),
}

impl Failure {
    /// What the page is told.
    pub(crate) fn code(&self) -> &'static str {
        match self {
            Failure::Denied(_) => "denied",
            Failure::Provider(_) => "provider",
            Failure::Unproven(_) => "unproven",
        }
    }
}

/// Somebody who vouches for people.
#[async_trait]
pub(crate) trait Provider: Send + Sync {
    /// Where the browser is sent.
    async fn ask(&self, attempt: &Attempt, hint: Option<&str>) -> Result<String, Failure>;
    /// Whom the code stands for. `issuer`: who says that it sent the browser back (RFC 9207).
    async fn prove(&self, attempt: &Attempt, code: &str, issuer: Option<&str>) -> Result<Proven, Failure>;
    /// Whether it is there at all, as far as it can be asked.
    async fn answers(&self) -> Result<(), Failure> {
        Ok(())
    }
}

/// A provider, and how pages show it.
pub(crate) struct Known {
    pub(crate) id: String,
    pub(crate) label: String,
    pub(crate) provider: Arc<dyn Provider>,
}

/// Longest wait for a provider.
const PATIENCE: Duration = Duration::from_secs(5);

/// Those that the options name.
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
