//! Issues ID tokens. The authorization code is `ID_TOKEN~ACCESS_TOKEN`, and the access token is the encoded UserInfo
//! response, so nothing is stored.

use crate::quirks::Quirks;
use base64::{Engine as _, engine::general_purpose::URL_SAFE_NO_PAD};
use reqwest::Url;
use ring::hmac;
use ring::signature::{Ed25519KeyPair, KeyPair as _};
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::sync::watch;

pub(crate) const CLIENT_ID: &str = "rushroom";
const TOKEN_LIFETIME_S: u64 = 300;
const KEY_ID: &str = "main";

/// The query of an authorization request.
#[derive(Deserialize)]
pub(crate) struct Authorization {
    redirect_uri: String,
    state: String,
    nonce: String,
    pub(crate) prompt: Option<String>,
    pub(crate) login_hint: Option<String>,
}

impl Authorization {
    /// The redirect URI, unless it leaves this machine.
    pub(crate) fn local_redirect(&self) -> Option<Url> {
        let url = Url::parse(&self.redirect_uri).ok()?;
        matches!(url.host_str(), Some("127.0.0.1" | "localhost")).then_some(url)
    }
}

/// An account that a browser enters without the form.
#[derive(Clone)]
pub struct Persona {
    /// The `login_hint` that selects it.
    pub hint: &'static str,
    /// The `sub` claim.
    pub subject: String,
    /// The display name.
    pub name: &'static str,
}

pub(crate) struct Issuer {
    pub(crate) url: String,
    pub(crate) secret: String,
    pub(crate) quirks: watch::Sender<Quirks>,
    pub(crate) personas: watch::Sender<Vec<Persona>>,
}

impl Issuer {
    /// The query with which the browser returns to the client.
    pub(crate) fn callback_query(&self, request: &Authorization, subject: &str, name: &str, now_s: u64) -> String {
        let quirks = self.quirks.borrow().clone();
        let mut query = form_urlencoded::Serializer::new(String::new());
        query.append_pair("state", &request.state);
        if let Some(error) = quirks.authorization_error {
            return query.append_pair("error", error).finish();
        }
        let profile = json!({"sub": subject, "name": name, "email": visitor_address(subject), "email_verified": true});
        let now_s = now_s.saturating_add_signed(quirks.clock_offset_s);
        let mut claims = json!({
            "iss": self.url, "aud": CLIENT_ID, "sub": subject, "nonce": request.nonce,
            "iat": now_s, "exp": now_s + TOKEN_LIFETIME_S,
        });
        if !quirks.has_bare_id_tokens {
            for claim in ["name", "email", "email_verified"] {
                claims[claim] = profile[claim].clone();
            }
        }
        let code = format!("{}~{}", self.sign(&claims), encode(&profile));
        query.append_pair("code", &code).finish()
    }

    fn key_pair(&self) -> Option<Ed25519KeyPair> {
        let seed = self.quirks.borrow().key_seed?;
        Ed25519KeyPair::from_seed_unchecked(&seed).ok()
    }

    pub(crate) fn key_set(&self) -> Value {
        let key = self.key_pair().map(|pair| {
            json!({"kty": "OKP", "crv": "Ed25519", "kid": KEY_ID, "x": URL_SAFE_NO_PAD.encode(pair.public_key())})
        });
        json!({"keys": key.as_slice()})
    }

    fn sign(&self, claims: &Value) -> String {
        let pair = self.key_pair();
        let algorithm = if pair.is_some() { "EdDSA" } else { "HS256" };
        let header = json!({"alg": algorithm, "typ": "JWT", "kid": KEY_ID});
        let message = format!("{}.{}", encode(&header), encode(claims));
        let shared = hmac::Key::new(hmac::HMAC_SHA256, self.secret.as_bytes());
        let signature = match pair {
            Some(pair) => URL_SAFE_NO_PAD.encode(pair.sign(message.as_bytes())),
            None => URL_SAFE_NO_PAD.encode(hmac::sign(&shared, message.as_bytes())),
        };
        format!("{message}.{signature}")
    }
}

fn encode(value: &Value) -> String {
    URL_SAFE_NO_PAD.encode(value.to_string())
}

/// The UserInfo response for an `Authorization` header.
pub(crate) fn profile_of(authorization: &str) -> Option<Value> {
    let json = URL_SAFE_NO_PAD.decode(authorization.strip_prefix("Bearer ")?).ok()?;
    serde_json::from_slice(&json).ok()
}

/// A person who signs in on the page gets an address in a reserved domain (RFC 2606). A program gets none.
fn visitor_address(subject: &str) -> Option<String> {
    let name = subject.strip_prefix("visitor:")?.to_ascii_lowercase();
    let local: String = name.chars().filter(char::is_ascii_alphanumeric).take(64).collect();
    Some(format!(
        "{}@example.com",
        if local.is_empty() { "visitor" } else { &local }
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_login_returns_only_to_this_machine() {
        for (uri, is_local) in [
            ("http://127.0.0.1:8080/auth/oidc/callback", true),
            ("http://127.0.0.1.example.com/", false),
            ("http://localhost@example.com/", false),
            ("/auth", false),
        ] {
            let request = Authorization {
                redirect_uri: uri.into(),
                state: String::new(),
                nonce: String::new(),
                prompt: None,
                login_hint: None,
            };
            assert_eq!(request.local_redirect().is_some(), is_local, "{uri}");
        }
    }
}
