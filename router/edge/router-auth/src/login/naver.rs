//! Naver login: OAuth 2 with a proprietary profile API and no ID token.
//!
//! The access token is trustworthy because the edge fetches it directly over TLS. It never passes through the browser.

use super::{
    LoginError, Provider, SiteFault, VerifiedIdentity,
    client::{HttpClient, fetch_json},
    flow_state::LoginFlow,
    oidc::{form_encode, with_query},
};
use arc_swap::ArcSwap;
use router_core::options::{ProviderOptions, SecretString};
use serde::Deserialize;

/// Used as the issuer, because Naver defines none.
pub(super) const ISSUER: &str = "https://nid.naver.com";
/// The `resultcode` of a successful profile response.
const RESULT_OK: &str = "00";

pub(crate) struct Naver {
    http: HttpClient,
    login: String,
    api: String,
    client: String,
    secret: ArcSwap<SecretString>,
}

#[derive(Deserialize)]
struct Tokens {
    /// Errors also arrive with status 200.
    access_token: Option<String>,
    refresh_token: Option<String>,
    error: Option<String>,
    error_description: Option<String>,
}

impl Tokens {
    /// Naver documents `unauthorized_client` for a bad code, unlike RFC 6749. It does not document the descriptions,
    /// which alone tell a wrong secret from a used code.
    fn failure(&self) -> LoginError {
        let description = self.error_description.as_deref().unwrap_or_default();
        let error = self.error.as_deref().unwrap_or("server_error");
        if error == "invalid_client" || description.contains("client secret") {
            SiteFault::Credentials.into()
        } else if error == "unauthorized_client" || description.contains("no valid data in session") {
            LoginError::Expired("the authorization code")
        } else {
            LoginError::from_callback(error)
        }
    }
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
    email: Option<String>,
    name: Option<String>,
}

impl Naver {
    pub(super) fn new(http: HttpClient, login: &str, api: &str, options: &ProviderOptions) -> Naver {
        Naver {
            http,
            login: login.into(),
            api: api.into(),
            client: options.client_id.clone(),
            secret: ArcSwap::from_pointee(options.secret.clone()),
        }
    }
}

#[erased::boxed]
impl Provider for Naver {
    fn replace_secret(&self, secret: SecretString) {
        self.secret.store(secret.into());
    }

    async fn authorization_url(&self, flow: &LoginFlow, _hint: Option<&str>) -> Result<String, LoginError> {
        let mut query = vec![
            ("response_type", "code"),
            ("client_id", &*self.client),
            ("redirect_uri", &flow.redirect),
            ("state", &flow.state),
        ];
        if flow.chooses_account {
            query.push(("auth_type", "reauthenticate"));
        }
        with_query(&format!("{}/oauth2.0/authorize", self.login), &query)
    }

    async fn exchange_code(
        &self,
        flow: &LoginFlow,
        code: &str,
        _issuer: Option<&str>,
    ) -> Result<VerifiedIdentity, LoginError> {
        let form = form_encode(&[
            ("grant_type", "authorization_code"),
            ("client_id", &self.client),
            ("client_secret", &self.secret.load().0),
            ("code", code),
            ("state", &flow.state),
        ]);
        let request = self.http.post(&format!("{}/oauth2.0/token", self.login));
        let request = request
            .header("content-type", "application/x-www-form-urlencoded")
            .body(form);
        let tokens: Tokens = fetch_json(request).await?;
        let token = tokens.access_token.as_deref().ok_or_else(|| tokens.failure())?;
        let profile = self.http.get(&format!("{}/v1/nid/me", self.api)).bearer_auth(token);
        let envelope: Envelope = fetch_json(profile).await?;
        match envelope.response {
            Some(profile) if envelope.resultcode == RESULT_OK && !profile.id.is_empty() => Ok(VerifiedIdentity {
                issuer: ISSUER.into(),
                subject: profile.id,
                refresh_token: tokens.refresh_token.map(SecretString),
                // A user without a nickname gets their masked login, such as `ann***`.
                name: crate::text::first_visible([profile.nickname, profile.name])
                    .filter(|name| !name.ends_with("***")),
                email: profile.email,
                // The profile does not say whether its contact address was verified.
                is_email_verified: false,
            }),
            _ => Err(LoginError::Invalid("invalid profile response")),
        }
    }
}
