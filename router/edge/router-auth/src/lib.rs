//! Access tokens: JWTs signed with Ed25519 that carry a user's id and roles.
//!
//! Every node derives the same key from the cluster secret, so any edge verifies any token without a lookup. The
//! header's `kid` selects the key: after a rotation the newest key signs and the old ones still verify. The algorithm
//! is fixed and never taken from the token.
//!
//! - A token's roles are claims, which handlers cannot read. The `authorizer` confirms them against the account.
//! - Registered users log in through `login` and get short-lived access tokens plus a `refresh_token`.
//! - A demotion, a ban or a global logout puts the user on the `revocation` list. `router_users::revocations`
//!   copies it to every edge.
//! - A `stream_key` is a JWT with a different audience and is never accepted as an access token.
//! - So is a `data_token`, with which a banned user exports or erases their account.
//! - An `api_token` is not a JWT. It is looked up on each use, and is valid only in the admin API.
//! - The `bidding` claim carries the holder's standing as a bidder. A
//!   [`StandingOverride`] corrects it for an account whose standing has just become worse.
//! - No token can carry the `SYSTEM` right.

#![allow(missing_docs, reason = "items are public only for the other crates of the edge")]

pub mod api_token;
mod authorizer;
mod data_token;
pub mod extract;
mod jwt_crypto;
pub mod login;
pub mod rate_limits;
mod revocation;
pub mod route_state;
pub mod signer;
pub mod text;
pub mod visibility;
pub(crate) use jwt_crypto::install;
pub mod refresh_token;
mod signing_key;
mod stream_key;

use arc_swap::ArcSwap;
use auction::{Actor, AuctionId, Id, Rights, standing};
pub use authorizer::{Authorizer, User, granted_rights};
pub use extract::{AuthUser, Bidder, Caller, ConfirmedCaller, TokenUser};
use jsonwebtoken::Algorithm;
use quick_cache::sync::Cache;
use router_core::{
    http::problem::{Cause, Problem},
    options::{Options, Secret},
    util::{cache_capacity::CacheCapacity, time::wall_ms},
};
use serde::{Deserialize, Serialize};
pub use signing_key::JsonWebKeySet;
use signing_key::SigningKey;
use site_types::destination::Destination;
use std::{collections::HashMap, sync::Arc};
pub use stream_key::gateway_key;

/// The issuer and audience of access tokens. Other audiences are rejected even if the signature is valid.
const AUDIENCE: &str = "rushroom";
/// Longer tokens are rejected unparsed. Real ones take a few hundred bytes.
const TOKEN_MAX: usize = 2_048;

/// A token with a valid signature. It proves who its holder is, but not that they still have its roles.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct VerifiedToken {
    /// The account or guest id.
    pub id: Id,
    /// Display name.
    pub name: String,
    /// The holder's rights when the token was issued.
    claimed: Rights,
    /// The holder's `auction::standing` bits when the token was issued.
    standing: u16,
    /// The destination of the holder's saved address then, on a site that ships by destination.
    pub ships_to: Option<Destination>,
    /// The token's expiry in Unix time.
    pub expires_at_ms: u64,
}

impl VerifiedToken {
    /// The only rights that are taken from a token unconfirmed. A ban reaches bids through the auction's shard.
    fn bidding_rights(&self) -> Rights {
        Rights(self.claimed.0 & Rights::MEMBER.and(Rights::BIDDER).0)
    }

    /// The holder as the author of a bid, without any override.
    fn bidder(&self) -> Actor {
        Actor {
            id: self.id.clone(),
            rights: self.bidding_rights().and(Rights(self.standing)),
        }
    }

    /// Whether the holder was staff when the token was issued. It must not authorize access to any data.
    pub fn claims_staff(&self) -> bool {
        self.claimed.0 & authorizer::STAFF.0 != 0
    }

    /// The names of the claimed roles.
    fn roles(&self) -> Vec<&'static str> {
        roles(self.claimed)
    }
}

/// Converts rights to role names.
pub fn roles(rights: Rights) -> Vec<&'static str> {
    let granted = ROLES.iter().filter(|(_, right)| rights.has(*right));
    granted.map(|(name, _)| *name).collect()
}

/// Converts role names to rights. `None` if a name is unknown.
pub fn rights(names: &[String]) -> Option<Rights> {
    names.iter().try_fold(Rights::default(), |all, name| {
        let (_, right) = ROLES.iter().find(|(known, _)| known == name)?;
        Some(all.and(*right))
    })
}

/// Role names in tokens. `SYSTEM` is deliberately omitted.
pub const ROLES: [(&str, Rights); 6] = [
    ("member", Rights::MEMBER),
    ("bidder", Rights::BIDDER),
    ("seller", Rights::SELLER),
    ("moderator", Rights::MODERATOR),
    ("operator", Rights::OPERATOR),
    ("auditor", Rights::AUDITOR),
];

/// The values of the `bidding` claim.
const STANDINGS: [(&str, u16); 4] = [
    ("address", standing::HAS_ADDRESS),
    ("card", standing::HAS_CARD),
    ("established", standing::ESTABLISHED),
    ("suspended", standing::SUSPENDED),
];

/// Why a token was rejected. The error code is `auth` in every case.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TokenError {
    /// Not a JWT, or its claims are invalid.
    #[error("malformed")]
    Malformed,
    /// The algorithm is not EdDSA.
    #[error("wrong algorithm")]
    Algorithm,
    /// The `kid` matches no key.
    #[error("unknown key")]
    UnknownKey,
    /// The signature doesn't match.
    #[error("wrong signature")]
    Signature,
    /// Past its `exp`.
    #[error("expired")]
    Expired,
    /// The issuer or audience is wrong.
    #[error("wrong audience")]
    Audience,
    /// The user was demoted, banned or logged out everywhere after the token was issued.
    #[error("signed out")]
    Denied,
    /// A stream key was used for something other than publishing.
    #[error("a stream key is valid only for publishing")]
    StreamKey,
}

pub fn invalid_token(why: TokenError) -> Problem {
    tracing::debug!(%why, "rejected a token");
    Problem {
        cause: matches!(why, TokenError::Expired).then_some(Cause::TokenExpired),
        ..Problem::unauthenticated(&why.to_string())
    }
}

#[derive(Serialize, Deserialize)]
struct Claims {
    iss: String,
    aud: String,
    sub: String,
    name: String,
    roles: Vec<String>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    bidding: Vec<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    ships_to: Option<Destination>,
    iat: u64,
    exp: u64,
    /// The milliseconds of `exp`. Revocation needs them to tell whether a token was issued before or after a logout.
    #[serde(default)]
    ms: u64,
    /// For a stream key, the auction that it is restricted to.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    auction: Option<String>,
    /// A stream key that stays valid after `exp`, which then only dates it for revocation.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    lasting: bool,
}

impl Claims {
    fn end_ms(&self) -> u64 {
        self.exp.saturating_mul(1000).saturating_add(self.ms.min(999))
    }

    fn user(self) -> Result<VerifiedToken, TokenError> {
        let id = Id::parse(&self.sub).ok_or(TokenError::Malformed)?;
        let rights = ROLES
            .iter()
            .filter(|(name, _)| self.roles.iter().any(|r| r == name))
            .fold(Rights::default(), |all, (_, right)| all.and(*right));
        let held = STANDINGS
            .iter()
            .filter(|(name, _)| self.bidding.iter().any(|claim| claim == name));
        Ok(VerifiedToken {
            standing: held.fold(0, |all, (_, bit)| all | bit),
            expires_at_ms: self.end_ms(),
            id,
            name: self.name,
            ships_to: self.ships_to,
            claimed: rights,
        })
    }
}

/// The `auction::standing` bits that an account has gained and lost, whatever its tokens claim.
#[derive(Clone, Copy, Debug)]
pub struct StandingOverride {
    pub added: u16,
    pub removed: u16,
}

/// Signs and verifies tokens.
pub struct Tokens {
    /// Replaced as a whole, so that a rotation also clears the cache of verified tokens.
    ring: ArcSwap<KeyRing>,
    ttl_ms: u64,
    cache_capacity: usize,
    revocations: revocation::RevocationList,
    standing_overrides: ArcSwap<HashMap<Id, StandingOverride>>,
}

/// The currently accepted keys.
struct KeyRing {
    /// The first key signs.
    keys: Vec<SigningKey>,
    /// Verified tokens. A signature check takes tens of microseconds, and a lookup less than one.
    verified: Cache<Box<str>, VerifiedToken>,
}

impl Tokens {
    /// Derives the keys from the configured secrets.
    #[must_use]
    pub fn new(options: &Options) -> Tokens {
        let cache_capacity = CacheCapacity::of(options.cache_bytes).tokens;
        Tokens {
            ring: ArcSwap::from_pointee(KeyRing::of(&options.secrets(), cache_capacity)),
            ttl_ms: options.token_ttl_ms,
            cache_capacity,
            revocations: revocation::RevocationList::default(),
            standing_overrides: ArcSwap::default(),
        }
    }

    /// Rotates the keys: the first secret signs, and all of them verify.
    pub fn replace(&self, secrets: &[Secret]) {
        self.ring.store(Arc::new(KeyRing::of(secrets, self.cache_capacity)));
    }

    /// Issues an access token with the default lifetime. `None` only if signing fails.
    #[must_use]
    pub fn mint(&self, id: &Id, name: &str, rights: Rights) -> Option<(String, VerifiedToken)> {
        self.mint_for(id, name, rights, 0, self.ttl_ms)
    }

    /// Issues an access token with `auction::standing` bits and a given lifetime.
    pub fn mint_for(
        &self,
        id: &Id,
        name: &str,
        rights: Rights,
        standing: u16,
        ttl_ms: u64,
    ) -> Option<(String, VerifiedToken)> {
        self.mint_with_destination(id, name, rights, standing, None, ttl_ms)
    }

    /// Like [`Tokens::mint_for`], with a `ships_to` claim.
    pub fn mint_with_destination(
        &self,
        id: &Id,
        name: &str,
        rights: Rights,
        standing: u16,
        ships_to: Option<Destination>,
        ttl_ms: u64,
    ) -> Option<(String, VerifiedToken)> {
        let user = VerifiedToken {
            id: id.clone(),
            name: name.to_owned(),
            claimed: rights,
            standing,
            ships_to,
            expires_at_ms: wall_ms() + ttl_ms,
        };
        let token = self.sign(&user, AUDIENCE, None)?;
        Some((token, user))
    }

    fn sign(&self, user: &VerifiedToken, audience: &str, auction: Option<&AuctionId>) -> Option<String> {
        let held = STANDINGS.iter().filter(|(_, bit)| user.standing & bit != 0);
        let claims = Claims {
            iss: AUDIENCE.into(),
            aud: audience.into(),
            sub: user.id.as_str().into(),
            name: user.name.clone(),
            roles: user.roles().into_iter().map(Into::into).collect(),
            bidding: held.map(|(name, _)| (*name).into()).collect(),
            ships_to: user.ships_to.clone(),
            iat: wall_ms() / 1000,
            exp: user.expires_at_ms / 1000,
            ms: user.expires_at_ms % 1000,
            auction: auction.map(|id| id.as_str().into()),
            lasting: auction.is_some(),
        };
        let claims = serde_json::to_vec(&claims).ok()?;
        Some(self.ring.load().keys.first()?.sign(&claims))
    }

    /// The public keys as a JWK set (RFC 7517), newest first.
    pub fn jwks(&self) -> JsonWebKeySet {
        let keys = self.ring.load().keys.iter().map(SigningKey::jwk).collect();
        JsonWebKeySet { keys }
    }

    /// Revokes a user's tokens that expire at or before `until_ms`.
    pub fn revoke(&self, person: &Id, until_ms: u64) {
        self.revocations.add(person, until_ms);
    }

    /// Replaces the guests whose tokens are all rejected.
    pub fn set_banned_guests(&self, guests: Vec<Id>) {
        self.revocations.set_banned(guests);
    }

    /// Replaces the overrides of accounts' standing.
    pub fn set_standing_overrides(&self, overrides: HashMap<Id, StandingOverride>) {
        self.standing_overrides.store(Arc::new(overrides));
    }

    /// A token's holder as the author of a bid.
    pub fn bidder(&self, token: &VerifiedToken) -> Actor {
        let mut actor = token.bidder();
        if let Some(change) = self.standing_overrides.load().get(&token.id) {
            actor.rights = Rights((actor.rights.0 | change.added) & !change.removed);
        }
        actor
    }

    /// The active revocations.
    pub fn revocations(&self) -> Vec<(Id, u64)> {
        self.revocations.all()
    }

    /// Whether a user's token with this expiry has expired or been revoked since it was verified.
    pub fn is_expired_or_revoked(&self, user: &Id, expires_at_ms: u64) -> bool {
        expires_at_ms <= wall_ms() || self.revocations.contains(user, expires_at_ms)
    }

    /// Verifies an access token.
    pub fn verify(&self, token: &str) -> Result<VerifiedToken, TokenError> {
        let user = self.verify_signed(token)?;
        if self.revocations.contains(&user.id, user.expires_at_ms) {
            return Err(TokenError::Denied);
        }
        Ok(user)
    }

    fn verify_signed(&self, token: &str) -> Result<VerifiedToken, TokenError> {
        let ring = self.ring.load();
        if let Some(user) = ring.verified.get(token) {
            let is_valid = user.expires_at_ms > wall_ms();
            return is_valid.then_some(user).ok_or(TokenError::Expired);
        }
        let user = match ring.claims(token)? {
            claims if claims.aud == AUDIENCE => claims.user()?,
            _ => return Err(TokenError::StreamKey),
        };
        ring.verified.insert(token.into(), user.clone());
        Ok(user)
    }
}

impl KeyRing {
    fn of(secrets: &[Secret], cache_capacity: usize) -> KeyRing {
        KeyRing {
            keys: secrets.iter().filter_map(SigningKey::of).collect(),
            verified: Cache::new(cache_capacity),
        }
    }

    /// Checks signature, issuer and expiry. Accepts both access tokens and stream keys.
    fn claims(&self, token: &str) -> Result<Claims, TokenError> {
        self.claims_for(token, &[AUDIENCE, stream_key::AUDIENCE])
    }

    fn claims_for(&self, token: &str, audiences: &[&str]) -> Result<Claims, TokenError> {
        if token.len() > TOKEN_MAX {
            return Err(TokenError::Malformed);
        }
        let header = jsonwebtoken::decode_header(token).map_err(|e| reason(&e))?;
        if header.alg != Algorithm::EdDSA {
            return Err(TokenError::Algorithm);
        }
        let kid = header.kid.ok_or(TokenError::UnknownKey)?;
        let key = self
            .keys
            .iter()
            .find(|key| key.kid == kid)
            .ok_or(TokenError::UnknownKey)?;
        let claims = key.claims(token).ok_or(TokenError::Signature)?;
        let claims: Claims = serde_json::from_slice(&claims).map_err(|_| TokenError::Malformed)?;
        if claims.iss != AUDIENCE || !audiences.contains(&claims.aud.as_str()) {
            return Err(TokenError::Audience);
        }
        if claims.end_ms() <= wall_ms() && !claims.lasting {
            return Err(TokenError::Expired);
        }
        Ok(claims)
    }
}

/// Describes an ID token error for the log.
pub(crate) fn describe_jwt_error(error: &jsonwebtoken::errors::Error) -> &'static str {
    if matches!(error.kind(), jsonwebtoken::errors::ErrorKind::ImmatureSignature) {
        return "not valid yet";
    }
    match reason(error) {
        TokenError::Expired => "expired",
        TokenError::Audience => "wrong audience or issuer",
        TokenError::Signature => "invalid signature",
        TokenError::Algorithm => "the algorithm does not match the key",
        _ => "malformed",
    }
}

fn reason(error: &jsonwebtoken::errors::Error) -> TokenError {
    use jsonwebtoken::errors::ErrorKind as Kind;
    match error.kind() {
        Kind::ExpiredSignature => TokenError::Expired,
        Kind::InvalidAudience | Kind::InvalidIssuer => TokenError::Audience,
        Kind::InvalidSignature => TokenError::Signature,
        Kind::InvalidAlgorithm | Kind::InvalidAlgorithmName => TokenError::Algorithm,
        _ => TokenError::Malformed,
    }
}

impl From<&VerifiedToken> for api::User {
    fn from(user: &VerifiedToken) -> api::User {
        api::User {
            id: (&user.id).into(),
            name: user.name.clone(),
            roles: user.roles().into_iter().map(String::from).collect(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD};
    use ring::signature::Ed25519KeyPair;

    fn tokens(secret: &[u8]) -> Tokens {
        Tokens::new(&Options {
            token_secret: Secret::of(secret),
            ..Options::default()
        })
    }

    fn mint(t: &Tokens) -> String {
        t.mint(
            &Id::parse("guest-ann-1").unwrap(),
            "Ann",
            Rights::BIDDER.and(Rights::SELLER),
        )
        .unwrap()
        .0
    }

    /// Signs a token with the key of `secret`, whatever algorithm the header claims.
    fn forged(secret: &[u8], header: serde_json::Value, claims: serde_json::Value) -> String {
        let body = format!(
            "{}.{}",
            URL_SAFE_NO_PAD.encode(header.to_string()),
            URL_SAFE_NO_PAD.encode(claims.to_string())
        );
        let pair = Ed25519KeyPair::from_seed_unchecked(&Secret::of(secret).0).unwrap();
        format!("{body}.{}", URL_SAFE_NO_PAD.encode(pair.sign(body.as_bytes())))
    }

    fn claims() -> serde_json::Value {
        serde_json::json!({"iss": AUDIENCE, "aud": AUDIENCE, "sub": "ann", "name": "Ann", "roles": ["bidder"], "iat": 1, "exp": wall_ms() / 1000 + 60})
    }

    fn with(key: &str, value: serde_json::Value) -> serde_json::Value {
        let mut c = claims();
        c[key] = value;
        c
    }

    #[test]
    fn any_node_verifies_a_token_from_any_other() {
        let user = tokens(b"one").verify(&mint(&tokens(b"one"))).unwrap();
        assert_eq!((user.id.as_str(), user.name.as_str()), ("guest-ann-1", "Ann"));
        assert_eq!(user.roles(), ["bidder", "seller"]);
    }

    #[test]
    fn an_old_secret_still_verifies_after_a_rotation() {
        let old = mint(&tokens(b"old"));
        let rotated = Tokens::new(&Options {
            token_secret: Secret::of(b"new"),
            previous_token_secrets: vec![Secret::of(b"old")],
            ..Options::default()
        });
        assert!(rotated.verify(&old).is_ok());
        assert!(rotated.verify(&mint(&rotated)).is_ok());
        rotated.replace(&[Secret::of(b"new")]);
        assert_eq!(
            rotated.verify(&old),
            Err(TokenError::UnknownKey),
            "the rotation clears the cache"
        );
    }

    #[test]
    fn a_token_issued_right_after_a_revocation_is_valid() {
        let (ours, ann) = (tokens(b"ours"), Id::parse("guest-ann-1").unwrap());
        let before = mint(&ours);
        let out_ms = wall_ms();
        ours.revoke(&ann, out_ms + ours.ttl_ms);
        while wall_ms() == out_ms {}
        assert_eq!(ours.verify(&before), Err(TokenError::Denied));
        assert!(ours.verify(&mint(&ours)).is_ok());
    }

    /// description | token | expected error
    #[rustfmt::skip]
    fn invalid_tokens(ours: &Tokens) -> Vec<(&'static str, String, TokenError)> {
        let kid = ours.ring.load().keys[0].kid.clone();
        let head = |alg: &str| serde_json::json!({"alg": alg, "typ": "JWT", "kid": kid});
        let signed = |key: &str, value: serde_json::Value| forged(b"ours", head("EdDSA"), with(key, value));
        let unsigned = |token: &str| format!("{}.", token.rsplit_once('.').unwrap().0);
        let none = forged(b"ours", head("none"), claims());
        let no_kid = forged(b"ours", serde_json::json!({"alg": "EdDSA"}), claims());
        vec![
            ("garbage", "garbage".to_owned(), TokenError::Malformed),
            ("empty", String::new(), TokenError::Malformed),
            ("three dots", "a.b.c".to_owned(), TokenError::Malformed),
            ("huge", "x".repeat(1 << 20), TokenError::Malformed),
            ("alg none, no signature", unsigned(&none), TokenError::Malformed),
            ("alg none", none, TokenError::Malformed),
            ("alg of a shared secret", forged(b"ours", head("HS256"), claims()), TokenError::Algorithm),
            ("alg of another family", forged(b"ours", head("RS256"), claims()), TokenError::Algorithm),
            ("another cluster's key", mint(&tokens(b"theirs")), TokenError::UnknownKey),
            ("another key under our kid", forged(b"theirs", head("EdDSA"), claims()), TokenError::Signature),
            ("no kid", no_kid, TokenError::UnknownKey),
            ("signature cut off", unsigned(&mint(ours)), TokenError::Signature),
            ("expired", signed("exp", (wall_ms() / 1000 - 1).into()), TokenError::Expired),
            ("other audience", signed("aud", "shop".into()), TokenError::Audience),
            ("other issuer", signed("iss", "shop".into()), TokenError::Audience),
            ("no expiry", signed("exp", serde_json::Value::Null), TokenError::Malformed),
            ("a malformed id", signed("sub", "a b".into()), TokenError::Malformed),
        ]
    }

    #[test]
    fn invalid_tokens_are_rejected() {
        let ours = tokens(b"ours");
        for (what, token, why) in invalid_tokens(&ours) {
            assert_eq!(ours.verify(&token), Err(why), "{what}");
        }
        let head = serde_json::json!({"alg": "EdDSA", "typ": "JWT", "kid": ours.ring.load().keys[0].kid});
        assert!(
            ours.verify(&forged(b"ours", head, claims())).is_ok(),
            "the valid control token is accepted"
        );
    }

    #[test]
    fn the_standing_is_an_optional_claim_that_grants_no_role() {
        let ours = tokens(b"ours");
        let head = serde_json::json!({"alg": "EdDSA", "kid": ours.ring.load().keys[0].kid});
        let verify = |claims| ours.verify(&forged(b"ours", head.clone(), claims)).unwrap();
        assert_eq!(verify(claims()).bidder().rights, Rights::BIDDER);
        let user = verify(with(
            "bidding",
            serde_json::json!(["card", "operator", "of a later release"]),
        ));
        assert_eq!(user.bidder().rights, Rights::BIDDER.and(Rights(standing::HAS_CARD)));
        assert_eq!(User::unprivileged(user).rights, Rights::BIDDER);
    }

    #[test]
    fn no_token_grants_the_system_right() {
        let ours = tokens(b"ours");
        let head = serde_json::json!({"alg": "EdDSA", "kid": ours.ring.load().keys[0].kid});
        let roles = with("roles", serde_json::json!(["system", "SYSTEM", "operator"]));
        let user = ours.verify(&forged(b"ours", head, roles)).unwrap();
        assert!(!user.claimed.has(Rights::SYSTEM));
        assert!(user.claimed.has(Rights::OPERATOR));
    }
}
