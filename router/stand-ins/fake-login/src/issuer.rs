//! Issues ID tokens, signed with the client secret (HS256). The authorization code is the token, so nothing is stored.

use base64::{Engine as _, engine::general_purpose::URL_SAFE_NO_PAD};
use reqwest::Url;
use ring::hmac;
use serde::Deserialize;
use serde_json::json;

pub(crate) const CLIENT_ID: &str = "rushroom";
const TOKEN_LIFETIME_S: u64 = 300;

/// The query of an authorization request.
#[derive(Deserialize)]
pub(crate) struct Authorization {
    redirect_uri: String,
    state: String,
    nonce: String,
}

impl Authorization {
    /// The redirect URI, unless it leaves this machine.
    pub(crate) fn local_redirect(&self) -> Option<Url> {
        let url = Url::parse(&self.redirect_uri).ok()?;
        matches!(url.host_str(), Some("127.0.0.1" | "localhost")).then_some(url)
    }
}

pub(crate) struct Issuer {
    pub(crate) url: String,
    pub(crate) secret: String,
}

impl Issuer {
    /// The query with which the browser returns to the client.
    pub(crate) fn callback_query(&self, request: &Authorization, subject: &str, name: &str, now_s: u64) -> String {
        let claims = json!({
            "iss": self.url, "aud": CLIENT_ID, "sub": subject, "name": name, "nonce": request.nonce,
            "iat": now_s, "exp": now_s + TOKEN_LIFETIME_S,
            "email": visitor_address(subject), "email_verified": true,
        });
        let parts = [json!({"alg": "HS256", "typ": "JWT"}), claims];
        let signed = parts.map(|part| URL_SAFE_NO_PAD.encode(part.to_string())).join(".");
        let key = hmac::Key::new(hmac::HMAC_SHA256, self.secret.as_bytes());
        let signature = URL_SAFE_NO_PAD.encode(hmac::sign(&key, signed.as_bytes()));
        form_urlencoded::Serializer::new(String::new())
            .append_pair("code", &format!("{signed}.{signature}"))
            .append_pair("state", &request.state)
            .finish()
    }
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
            };
            assert_eq!(request.local_redirect().is_some(), is_local, "{uri}");
        }
    }
}
