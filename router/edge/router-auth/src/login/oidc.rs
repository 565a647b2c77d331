//! An OpenID Connect relying party. ID tokens are validated as in OpenID Connect Core 1.0, section 3.1.3.7.
//!
//! The discovery document and key set are cached for an hour. A token that no cached key verifies triggers a refresh,
//! which handles key rotation. Such refreshes, and failed ones, are ten seconds apart, so they cannot flood the issuer.
//! Cached keys stay valid while the issuer is slow or down.

use super::{
    LoginError, Provider, SiteFault, VerifiedIdentity,
    client::{HttpClient, fetch_json},
    dialect::Dialect,
    flow_state::LoginFlow,
};
use arc_swap::{ArcSwap, ArcSwapOption};
use jsonwebtoken::{Algorithm, DecodingKey, Header, Validation, errors::ErrorKind, jwk::JwkSet};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use router_core::options::{ProviderOptions, SecretString};
use serde::Deserialize;
use std::{sync::Arc, time::Duration};
use tokio::{sync::Mutex, time::Instant};

const METADATA_TTL: Duration = Duration::from_secs(3_600);
const MIN_REFRESH_INTERVAL: Duration = Duration::from_secs(10);
/// Tolerated clock skew.
const LEEWAY_S: u64 = 60;
/// From OpenID Connect Core, section 2.
const SUBJECT_MAX: usize = 255;
/// Issuers that support `prompt=select_account` without saying so in their discovery documents.
const ACCOUNT_CHOOSERS: [&str; 2] = ["https://accounts.google.com", "https://kauth.kakao.com"];

pub(crate) struct Oidc {
    issuer: Arc<Issuer>,
    client: String,
    secret: ArcSwap<SecretString>,
    scope: String,
    dialect: Dialect,
    /// Accepted signature algorithms.
    algorithms: Vec<Algorithm>,
}

/// An issuer and its cached metadata.
struct Issuer {
    http: HttpClient,
    name: String,
    metadata: ArcSwapOption<Metadata>,
    /// Time of the last forced or failed fetch. Locked during a fetch, so that only one runs.
    last_fetch: Mutex<Option<Instant>>,
}

struct Metadata {
    at: Instant,
    discovery: DiscoveryDocument,
    keys: JwkSet,
}

/// The fields of the discovery document that the edge uses.
#[derive(Deserialize)]
struct DiscoveryDocument {
    issuer: String,
    authorization_endpoint: String,
    token_endpoint: String,
    jwks_uri: String,
    userinfo_endpoint: Option<String>,
    prompt_values_supported: Option<Vec<String>>,
    #[serde(default)]
    authorization_response_iss_parameter_supported: bool,
    /// If absent, the default is HTTP Basic authentication.
    token_endpoint_auth_methods_supported: Option<Vec<String>>,
}

impl DiscoveryDocument {
    /// The `prompt` that lets the user choose an account. Some issuers refuse `select_account`.
    fn account_prompt(&self) -> &'static str {
        let mut supported = self.prompt_values_supported.iter().flatten();
        if ACCOUNT_CHOOSERS.contains(&self.issuer.as_str()) || supported.any(|value| value == "select_account") {
            "select_account"
        } else {
            "login"
        }
    }
}

#[derive(Deserialize)]
struct Tokens {
    id_token: String,
    refresh_token: Option<String>,
    access_token: Option<String>,
}

/// The claims of an ID token or a UserInfo response.
#[derive(Deserialize)]
struct Claims {
    sub: String,
    #[serde(default)]
    aud: serde_json::Value,
    azp: Option<String>,
    nonce: Option<String>,
    name: Option<String>,
    nickname: Option<String>,
    email: Option<String>,
    /// A boolean, which some providers send as a string.
    #[serde(default)]
    email_verified: serde_json::Value,
    preferred_username: Option<String>,
}

impl Issuer {
    async fn discovery(&self) -> Result<DiscoveryDocument, LoginError> {
        let document = format!("{}/.well-known/openid-configuration", self.name.trim_end_matches('/'));
        let discovery: DiscoveryDocument = fetch_json(self.http.get(&document)).await?;
        if discovery.issuer != self.name {
            return Err(LoginError::Invalid("issuer mismatch in the discovery document"));
        }
        Ok(discovery)
    }

    async fn fetch(&self) -> Result<Metadata, LoginError> {
        let discovery = self.discovery().await?;
        let keys = fetch_json(self.http.get(&discovery.jwks_uri)).await?;
        Ok(Metadata {
            at: Instant::now(),
            discovery,
            keys,
        })
    }

    /// Fetches the metadata unless that was tried recently, and returns the latest known version.
    async fn refresh_metadata(self: Arc<Issuer>, is_forced: bool) -> Result<Arc<Metadata>, LoginError> {
        let mut last_fetch = self.last_fetch.lock().await;
        let is_stale = self
            .metadata
            .load_full()
            .is_none_or(|metadata| metadata.at.elapsed() >= METADATA_TTL);
        if (is_forced || is_stale) && last_fetch.is_none_or(|at| at.elapsed() >= MIN_REFRESH_INTERVAL) {
            let fetched = self.fetch().await;
            *last_fetch = (is_forced || fetched.is_err()).then(Instant::now);
            match fetched {
                Ok(metadata) => self.metadata.store(Some(Arc::new(metadata))),
                Err(failure) => {
                    tracing::warn!(issuer = self.name, %failure, "failed to fetch an issuer's keys; cached keys stay valid");
                }
            }
        }
        let none = || LoginError::Provider("failed to fetch its keys".into());
        self.metadata.load_full().ok_or_else(none)
    }
}

impl Oidc {
    pub(super) fn new(
        http: HttpClient,
        issuer: &str,
        scope: &str,
        algorithms: &[String],
        options: &ProviderOptions,
    ) -> Oidc {
        crate::install();
        let dialect = Dialect::of(options);
        Oidc {
            issuer: Arc::new(Issuer {
                http,
                name: issuer.into(),
                metadata: ArcSwapOption::empty(),
                last_fetch: Mutex::new(None),
            }),
            client: options.client_id.clone(),
            secret: ArcSwap::from_pointee(options.secret.clone()),
            scope: dialect.scope(scope),
            dialect,
            algorithms: algorithms.iter().filter_map(|name| name.parse().ok()).collect(),
        }
    }

    /// Returns the issuer's metadata. `refresh` bypasses the cache.
    async fn metadata(&self, refresh: bool) -> Result<Arc<Metadata>, LoginError> {
        let cached = self.issuer.metadata.load_full().filter(|_| !refresh);
        if let Some(metadata) = cached.as_ref().filter(|metadata| metadata.at.elapsed() < METADATA_TTL) {
            return Ok(metadata.clone());
        }
        // A separate task, so that one cancelled request does not abort the fetch for other waiters.
        let task = tokio::spawn(self.issuer.clone().refresh_metadata(refresh));
        match cached {
            // Serve stale metadata while it is revalidated.
            Some(metadata) => Ok(metadata),
            None => task.await.map_err(|error| LoginError::Provider(error.to_string()))?,
        }
    }

    /// Verifies a token with the key that it names, or with any of the issuer's keys if it names none.
    fn verify_with_keys(&self, token: &str, header: &Header, keys: &JwkSet) -> Result<Claims, SiteFault> {
        let is_candidate = |kid: &Option<String>| header.kid.is_none() || *kid == header.kid;
        let mut fault = SiteFault::IdToken("unknown signing key");
        for jwk in keys.keys.iter().filter(|jwk| is_candidate(&jwk.common.key_id)) {
            let key = DecodingKey::from_jwk(jwk).map_err(|_| SiteFault::IdToken("unusable signing key"));
            match key.and_then(|key| self.verify(token, header, &key)) {
                Ok(claims) => return Ok(claims),
                Err(other) => fault = other,
            }
        }
        Err(fault)
    }

    fn verify(&self, token: &str, header: &Header, key: &DecodingKey) -> Result<Claims, SiteFault> {
        let mut validation = Validation::new(header.alg);
        validation.set_issuer(&self.dialect.issuers(&self.issuer.name));
        validation.set_audience(&[&self.client]);
        validation.set_required_spec_claims(&["exp", "iss", "aud", "sub"]);
        validation.leeway = LEEWAY_S;
        validation.validate_nbf = true;
        let decoded = jsonwebtoken::decode::<Claims>(token, key, &validation);
        decoded.map(|data| data.claims).map_err(|error| {
            let why = crate::describe_jwt_error(&error);
            match error.kind() {
                ErrorKind::InvalidSignature | ErrorKind::ExpiredSignature | ErrorKind::ImmatureSignature => {
                    SiteFault::IdToken(why)
                }
                _ => SiteFault::Claims(why),
            }
        })
    }

    /// Adds the name and address from UserInfo if the ID token lacks them (OpenID Connect Core, section 5.4). The
    /// identity is already proven, so a failure does not end the login.
    async fn add_user_info(&self, claims: &mut Claims, endpoint: &str, access_token: &str) {
        let is_blank = |claim: &Option<String>| claim.as_deref().is_none_or(|text| text.trim().is_empty());
        let lacks_name = is_blank(&claims.name) && is_blank(&claims.nickname);
        let lacks_email = is_blank(&claims.email) || claims.email_verified.is_null();
        let is_needed = lacks_name || (lacks_email && self.scope.contains("email"));
        if !is_needed {
            return;
        }
        let issuer = self.issuer.name.as_str();
        match fetch_json::<Claims>(self.issuer.http.get(endpoint).bearer_auth(access_token)).await {
            Ok(info) if info.sub == claims.sub => {
                if lacks_name {
                    claims.name = info.name;
                    claims.nickname = info.nickname;
                    claims.preferred_username = info.preferred_username.or(claims.preferred_username.take());
                }
                // `email_verified` describes only the address that it came with.
                if lacks_email && !is_blank(&info.email) {
                    claims.email = info.email;
                    claims.email_verified = info.email_verified;
                }
            }
            Ok(_) => tracing::warn!(issuer, "ignored a UserInfo response about another subject"),
            Err(failure) => tracing::warn!(issuer, %failure, "failed to fetch UserInfo; signing in without it"),
        }
    }

    async fn claims(&self, token: &str, flow: &LoginFlow) -> Result<Claims, LoginError> {
        let header = jsonwebtoken::decode_header(token).map_err(|_| SiteFault::IdToken("malformed ID token"))?;
        if !self.algorithms.contains(&header.alg) {
            return Err(SiteFault::IdToken("unsupported signature algorithm").into());
        }
        let secret = self.secret.load_full();
        let claims = match header.alg {
            // The key is the client secret (OpenID Connect Core, section 10.1), never a published key.
            Algorithm::HS256 => {
                let key = DecodingKey::from_secret(secret.0.as_bytes());
                let key = key.map_err(|_| SiteFault::IdToken("HS256 without a secret"))?;
                self.verify(token, &header, &key)?
            }
            _ => match self.verify_with_keys(token, &header, &self.metadata(false).await?.keys) {
                Ok(claims) => claims,
                // The issuer may have replaced a key without changing its id.
                Err(_) => self.verify_with_keys(token, &header, &self.metadata(true).await?.keys)?,
            },
        };
        let several = claims.aud.as_array().is_some_and(|all| all.len() > 1);
        match &claims.azp {
            Some(azp) if *azp != self.client => return Err(LoginError::Invalid("azp mismatch")),
            None if several => return Err(LoginError::Invalid("multiple audiences without azp")),
            _ => {}
        }
        if claims.nonce.as_deref() != Some(&flow.nonce) {
            return Err(LoginError::Invalid("nonce mismatch"));
        }
        if claims.sub.is_empty() || claims.sub.len() > SUBJECT_MAX {
            return Err(LoginError::Invalid("no subject"));
        }
        Ok(claims)
    }
}

#[erased::boxed]
impl Provider for Oidc {
    fn replace_secret(&self, secret: SecretString) {
        self.secret.store(secret.into());
    }

    async fn authorization_url(&self, flow: &LoginFlow, hint: Option<&str>) -> Result<String, LoginError> {
        let metadata = self.metadata(false).await?;
        let challenge = flow.challenge();
        let mut query = vec![
            ("response_type", "code"),
            ("client_id", &self.client),
            ("redirect_uri", &flow.redirect),
            ("scope", &self.scope),
            ("state", &flow.state),
            ("nonce", &flow.nonce),
            ("code_challenge", &challenge),
            ("code_challenge_method", "S256"),
        ];
        query.extend(self.dialect.extra_parameter());
        query.extend(hint.map(|hint| ("login_hint", hint)));
        if flow.chooses_account {
            query.push(("prompt", metadata.discovery.account_prompt()));
        }
        with_query(&metadata.discovery.authorization_endpoint, &query)
    }

    async fn exchange_code(
        &self,
        flow: &LoginFlow,
        code: &str,
        issuer: Option<&str>,
    ) -> Result<VerifiedIdentity, LoginError> {
        let metadata = self.metadata(false).await?;
        let discovery = &metadata.discovery;
        // Prevents a mix-up attack, in which one issuer's code is sent to another.
        match issuer {
            Some(issuer) if issuer != self.issuer.name => {
                return Err(LoginError::Invalid("issuer mismatch in the callback"));
            }
            None if discovery.authorization_response_iss_parameter_supported => {
                return Err(LoginError::Invalid("the callback has no iss parameter"));
            }
            _ => {}
        }
        let secret = self.secret.load_full();
        let mut form = vec![
            ("grant_type", "authorization_code"),
            ("code", code),
            ("redirect_uri", &flow.redirect),
            ("code_verifier", &flow.verifier),
        ];
        let mut request = self.issuer.http.post(&discovery.token_endpoint);
        let methods = discovery.token_endpoint_auth_methods_supported.as_ref();
        let takes_header = methods.is_none_or(|all| all.iter().any(|method| method == "client_secret_basic"));
        if secret.0.is_empty() {
            form.push(("client_id", &self.client));
        } else if !takes_header {
            form.extend([("client_id", &*self.client), ("client_secret", &*secret.0)]);
        } else {
            // The credentials are form-encoded first (RFC 6749, section 2.3.1).
            request = request.basic_auth(percent_encode(&self.client), Some(percent_encode(&secret.0)));
        }
        let request = request
            .header("content-type", self.dialect.form_type())
            .body(form_encode(&form));
        let tokens: Tokens = fetch_json(request).await?;
        let mut claims = self.claims(&tokens.id_token, flow).await?;
        if let Some(endpoint) = &discovery.userinfo_endpoint
            && let Some(access_token) = &tokens.access_token
        {
            self.add_user_info(&mut claims, endpoint, access_token).await;
        }
        Ok(VerifiedIdentity {
            issuer: self.issuer.name.clone(),
            subject: claims.sub,
            refresh_token: tokens.refresh_token.map(SecretString),
            name: crate::text::first_visible([claims.name, claims.nickname, claims.preferred_username]),
            email: claims.email,
            is_email_verified: claims
                .email_verified
                .as_bool()
                .unwrap_or(claims.email_verified == "true"),
        })
    }

    async fn probe(&self) -> Result<(), LoginError> {
        self.issuer.discovery().await.map(drop)
    }
}

/// Appends query parameters to a URL, which may already have some.
pub(super) fn with_query(url: &str, query: &[(&str, &str)]) -> Result<String, LoginError> {
    if !url.starts_with("https://") && !url.starts_with("http://") {
        return Err(LoginError::Provider("invalid endpoint URL".into()));
    }
    let mark = if url.contains('?') { '&' } else { '?' };
    Ok(format!("{url}{mark}{}", form_encode(query)))
}

pub(super) fn form_encode(pairs: &[(&str, &str)]) -> String {
    let pairs = pairs
        .iter()
        .map(|(name, value)| format!("{name}={}", percent_encode(value)));
    pairs.collect::<Vec<_>>().join("&")
}

/// Percent-encodes everything but unreserved characters (RFC 3986).
pub fn percent_encode(text: &str) -> String {
    const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');
    utf8_percent_encode(text, ESCAPED).to_string()
}
