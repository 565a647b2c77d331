//! An OpenID Connect relying party. ID tokens are validated as in OpenID Connect Core 1.0, section 3.1.3.7.
//!
//! The discovery document and key set are cached for an hour. An unknown key id triggers a refresh, which handles key
//! rotation. Refreshes happen at most every ten seconds, even if they fail, so bogus tokens cannot flood the issuer.
//! Cached keys stay valid while the issuer is slow or down.

use super::{
    Failure, Hidden, Proven, Provider, ProviderOptions,
    client::{Wire, answer},
    flow_state::Attempt,
};
use arc_swap::ArcSwapOption;
use async_trait::async_trait;
use jsonwebtoken::{
    Algorithm, DecodingKey, Validation,
    jwk::{Jwk, JwkSet},
};
use serde::Deserialize;
use std::{sync::Arc, time::Duration};
use tokio::{sync::Mutex, time::Instant};

const FRESH: Duration = Duration::from_secs(3_600);
const AGAIN: Duration = Duration::from_secs(10);
/// Accepted signature algorithms. `none` and HMAC are excluded.
const SIGNED_BY: [Algorithm; 3] = [Algorithm::RS256, Algorithm::ES256, Algorithm::EdDSA];
/// Tolerated clock skew.
const LEEWAY_S: u64 = 60;
/// From OpenID Connect Core, section 2.
const SUBJECT_MAX: usize = 255;

pub(crate) struct Oidc {
    issuer: Arc<Issuer>,
    client: String,
    secret: Hidden,
    scope: String,
}

/// An issuer and its cached metadata.
struct Issuer {
    wire: Wire,
    name: String,
    found: ArcSwapOption<Found>,
    /// Time of the last fetch. Locked during a fetch, so that only one runs.
    looked: Mutex<Option<Instant>>,
}

struct Found {
    at: Instant,
    places: Places,
    keys: JwkSet,
}

/// The fields of the discovery document that the edge uses.
#[derive(Deserialize)]
struct Places {
    issuer: String,
    authorization_endpoint: String,
    token_endpoint: String,
    jwks_uri: String,
    #[serde(default)]
    authorization_response_iss_parameter_supported: bool,
    /// If absent, the default is HTTP Basic authentication.
    token_endpoint_auth_methods_supported: Option<Vec<String>>,
}

#[derive(Deserialize)]
struct Tokens {
    id_token: String,
}

#[derive(Deserialize)]
struct Claims {
    sub: String,
    aud: serde_json::Value,
    azp: Option<String>,
    nonce: Option<String>,
    name: Option<String>,
    nickname: Option<String>,
    preferred_username: Option<String>,
}

impl Issuer {
    async fn places(&self) -> Result<Places, Failure> {
        let document = format!("{}/.well-known/openid-configuration", self.name.trim_end_matches('/'));
        answer(self.wire.get(&document)).await
    }

    async fn fetch(&self) -> Result<Found, Failure> {
        let places = self.places().await?;
        if places.issuer != self.name {
            return Err(Failure::Unproven("the discovery document is another issuer's"));
        }
        let keys = answer(self.wire.get(&places.jwks_uri)).await?;
        Ok(Found {
            at: Instant::now(),
            places,
            keys,
        })
    }

    /// Fetches the metadata unless that was tried recently, and returns the latest known version.
    async fn look(self: Arc<Issuer>) -> Result<Arc<Found>, Failure> {
        let mut looked = self.looked.lock().await;
        if looked.is_none_or(|at| at.elapsed() >= AGAIN) {
            let fetched = self.fetch().await;
            *looked = Some(Instant::now());
            match fetched {
                Ok(found) => self.found.store(Some(Arc::new(found))),
                Err(failure) => {
                    tracing::warn!(issuer = self.name, %failure, "an issuer's keys don't come: those that are known stay good");
                }
            }
        }
        let none = || Failure::Provider("its keys don't come".into());
        self.found.load_full().ok_or_else(none)
    }
}

impl Oidc {
    pub(super) fn new(wire: Wire, issuer: &str, scope: &str, options: &ProviderOptions) -> Oidc {
        crate::auth::install();
        Oidc {
            issuer: Arc::new(Issuer {
                wire,
                name: issuer.into(),
                found: ArcSwapOption::empty(),
                looked: Mutex::new(None),
            }),
            client: options.client.clone(),
            secret: options.secret.clone(),
            scope: scope.into(),
        }
    }

    /// Returns the issuer's metadata. `refresh` bypasses the cache.
    async fn found(&self, lacks: bool) -> Result<Arc<Found>, Failure> {
        let known = self.issuer.found.load_full().filter(|_| !lacks);
        if let Some(found) = known.as_ref().filter(|found| found.at.elapsed() < FRESH) {
            return Ok(found.clone());
        }
        // A separate task, so that one cancelled request does not abort the fetch for other waiters.
        let look = tokio::spawn(self.issuer.clone().look());
        match known {
            // Serve stale metadata while it is revalidated.
            Some(found) => Ok(found),
            None => look.await.map_err(|error| Failure::Provider(error.to_string()))?,
        }
    }

    /// The key with this id, or the issuer's only key if the token names none.
    async fn key(&self, kid: Option<&str>) -> Result<Jwk, Failure> {
        for lacks in [false, true] {
            let found = self.found(lacks).await?;
            let keys = &found.keys;
            let key = match kid {
                Some(kid) => keys.find(kid),
                None => keys.keys.first().filter(|_| keys.keys.len() == 1),
            };
            if let Some(key) = key {
                return Ok(key.clone());
            }
        }
        Err(Failure::Unproven("signed by no key of the issuer's"))
    }

    async fn claims(&self, token: &str, attempt: &Attempt) -> Result<Claims, Failure> {
        let header = jsonwebtoken::decode_header(token).map_err(|_| Failure::Unproven("no token"))?;
        if !SIGNED_BY.contains(&header.alg) {
            return Err(Failure::Unproven("signed in no way that is believed"));
        }
        let key = self.key(header.kid.as_deref()).await?;
        let key = DecodingKey::from_jwk(&key).map_err(|_| Failure::Unproven("a key that can't be used"))?;
        let mut rules = Validation::new(header.alg);
        rules.set_issuer(&[&self.issuer.name]);
        rules.set_audience(&[&self.client]);
        rules.set_required_spec_claims(&["exp", "iss", "aud", "sub"]);
        rules.leeway = LEEWAY_S;
        rules.validate_nbf = true;
        let claims = jsonwebtoken::decode::<Claims>(token, &key, &rules)
            .map_err(|error| Failure::Unproven(crate::auth::why_not(&error)))?
            .claims;
        let several = claims.aud.as_array().is_some_and(|all| all.len() > 1);
        match &claims.azp {
            Some(azp) if *azp != self.client => return Err(Failure::Unproven("made for another client")),
            None if several => return Err(Failure::Unproven("made for several, and for nobody by name")),
            _ => {}
        }
        if claims.nonce.as_deref() != Some(&attempt.nonce) {
            return Err(Failure::Unproven("made for another attempt"));
        }
        if claims.sub.is_empty() || claims.sub.len() > SUBJECT_MAX {
            return Err(Failure::Unproven("no subject"));
        }
        Ok(claims)
    }
}

#[async_trait]
impl Provider for Oidc {
    async fn ask(&self, attempt: &Attempt, hint: Option<&str>) -> Result<String, Failure> {
        let found = self.found(false).await?;
        let challenge = attempt.challenge();
        let mut query = vec![
            ("response_type", "code"),
            ("client_id", &self.client),
            ("redirect_uri", &attempt.redirect),
            ("scope", &self.scope),
            ("state", &attempt.state),
            ("nonce", &attempt.nonce),
            ("code_challenge", &challenge),
            ("code_challenge_method", "S256"),
        ];
        query.extend(hint.map(|hint| ("login_hint", hint)));
        with_query(&found.places.authorization_endpoint, &query)
    }

    async fn prove(&self, attempt: &Attempt, code: &str, issuer: Option<&str>) -> Result<Proven, Failure> {
        let found = self.found(false).await?;
        let places = &found.places;
        // Prevents a mix-up attack, in which one issuer's code is sent to another.
        match issuer {
            Some(issuer) if issuer != self.issuer.name => return Err(Failure::Unproven("sent back by another issuer")),
            None if places.authorization_response_iss_parameter_supported => {
                return Err(Failure::Unproven("nobody says who sent the browser back"));
            }
            _ => {}
        }
        let mut form = vec![
            ("grant_type", "authorization_code"),
            ("code", code),
            ("redirect_uri", &attempt.redirect),
            ("code_verifier", &attempt.verifier),
        ];
        let mut request = self.issuer.wire.post(&places.token_endpoint);
        let methods = places.token_endpoint_auth_methods_supported.as_ref();
        let takes_header = methods.is_none_or(|all| all.iter().any(|method| method == "client_secret_basic"));
        if self.secret.0.is_empty() {
            form.push(("client_id", &self.client));
        } else if !takes_header {
            form.extend([("client_id", &*self.client), ("client_secret", &*self.secret.0)]);
        } else {
            // The credentials are form-encoded first (RFC 6749, section 2.3.1).
            request = request.basic_auth(escaped(&self.client), Some(escaped(&self.secret.0)));
        }
        let request = request
            .header("content-type", "application/x-www-form-urlencoded")
            .body(form_of(&form));
        let tokens: Tokens = answer(request).await?;
        let claims = self.claims(&tokens.id_token, attempt).await?;
        Ok(Proven {
            issuer: self.issuer.name.clone(),
            subject: claims.sub,
            name: claims.name.or(claims.nickname).or(claims.preferred_username),
        })
    }

    async fn answers(&self) -> Result<(), Failure> {
        self.issuer.places().await.map(drop)
    }
}

/// Appends query parameters to a URL, which may already have some.
pub(super) fn with_query(address: &str, query: &[(&str, &str)]) -> Result<String, Failure> {
    if !address.starts_with("https://") && !address.starts_with("http://") {
        return Err(Failure::Provider("an address that is none".into()));
    }
    let mark = if address.contains('?') { '&' } else { '?' };
    Ok(format!("{address}{mark}{}", form_of(query)))
}

pub(super) fn form_of(pairs: &[(&str, &str)]) -> String {
    let pairs = pairs.iter().map(|(name, value)| format!("{name}={}", escaped(value)));
    pairs.collect::<Vec<_>>().join("&")
}

/// Percent-encodes everything but unreserved characters (RFC 3986).
pub(crate) fn escaped(text: &str) -> String {
    let letter = |byte: u8| match byte {
        b'A'..=b'Z' | b'a'..=b'z' | b'0'..=b'9' | b'-' | b'.' | b'_' | b'~' => char::from(byte).to_string(),
        _ => format!("%{byte:02X}"),
    };
    text.bytes().map(letter).collect()
}
