//! Naver login: OAuth 2 with a proprietary profile API and no ID token.
//!
//! The access token is trustworthy because the edge fetches it directly over TLS. It never passes through the browser.

use super::{
    Failure, Hidden, Proven, Provider, ProviderOptions,
    client::{Wire, answer},
    flow_state::Attempt,
    oidc::{form_of, with_query},
};
use async_trait::async_trait;
use serde::Deserialize;

/// Used as the issuer, because Naver defines none.
const ISSUER: &str = "https://nid.naver.com";
/// The `resultcode` of a successful profile response.
const GOOD: &str = "00";

pub(crate) struct Naver {
    wire: Wire,
    login: String,
    api: String,
    client: String,
    secret: Hidden,
}

#[derive(Deserialize)]
struct Tokens {
    /// Errors also arrive with status 200.
    access_token: Option<String>,
    error: Option<String>,
}

#[derive(Deserialize)]
struct Envelope {
    resultcode: String,
    response: Option<Profile>,
}

#[derive(Deserialize)]
struct Profile {
    id: String,
    nickname: Option<String>,
    name: Option<String>,
}

impl Naver {
    pub(super) fn new(wire: Wire, login: &str, api: &str, options: &ProviderOptions) -> Naver {
        Naver {
            wire,
            login: login.into(),
            api: api.into(),
            client: options.client.clone(),
            secret: options.secret.clone(),
        }
    }
}

#[async_trait]
impl Provider for Naver {
    async fn ask(&self, attempt: &Attempt, _hint: Option<&str>) -> Result<String, Failure> {
        let query = [
            ("response_type", "code"),
            ("client_id", &*self.client),
            ("redirect_uri", &attempt.redirect),
            ("state", &attempt.state),
        ];
        with_query(&format!("{}/oauth2.0/authorize", self.login), &query)
    }

    async fn prove(&self, attempt: &Attempt, code: &str, _issuer: Option<&str>) -> Result<Proven, Failure> {
        let form = form_of(&[
            ("grant_type", "authorization_code"),
            ("client_id", &self.client),
            ("client_secret", &self.secret.0),
            ("code", code),
            ("state", &attempt.state),
        ]);
        let request = self.wire.post(&format!("{}/oauth2.0/token", self.login));
        let request = request
            .header("content-type", "application/x-www-form-urlencoded")
            .body(form);
        let tokens: Tokens = answer(request).await?;
        let token = tokens.access_token.ok_or_else(|| {
            let word: String = tokens.error.unwrap_or_default().chars().take(64).collect();
            Failure::Denied(word.escape_default().to_string())
        })?;
        let profile = self.wire.get(&format!("{}/v1/nid/me", self.api)).bearer_auth(token);
        let envelope: Envelope = answer(profile).await?;
        match envelope.response {
            Some(profile) if envelope.resultcode == GOOD && !profile.id.is_empty() => Ok(Proven {
                issuer: ISSUER.into(),
                subject: profile.id,
                name: profile.nickname.or(profile.name),
            }),
            _ => Err(Failure::Unproven("a profile without a person")),
        }
    }
}
