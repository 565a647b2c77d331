//! Tokens: who someone is and what they may, signed by the cluster and verified by key alone.
//!
//! A token is a JWT signed with Ed25519. Every node derives the same key from the cluster's secret, so any edge verifies
//! what any other signed and a reconnect storm reaches no store. The header's `kid` picks the key (rotation: old secrets
//! verify, the newest signs); the algorithm is never taken from the token.
//!
//! A stream key (`stream_key`) is a token too, but for another audience: nothing takes it for a person's.
//!
//! Whoever has an account gets tokens that last for minutes, and a key to the next one (`keys`). Whom we know is told by `signin`.
//!
//! Somebody who is shut out, or signs out everywhere, has no token from then on (`denied`) at the edges that heard of it; elsewhere tokens end
//! by themselves.
//!
//! Deliberately absent: `SYSTEM`, which can't be spoken by any token.

mod id_token_crypto;
pub(crate) mod login;
mod revocation;
pub(crate) mod signer;
pub(crate) use id_token_crypto::install;
pub(crate) mod refresh_token;
mod signing_key;
mod stream_key;

use crate::{
    options::{Options, Secret},
    util::bounded::make_room,
};
use arc_swap::ArcSwap;
use auction::{Actor, AuctionId, Id, Rights};
use jsonwebtoken::Algorithm;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use signing_key::Key;
use std::collections::HashMap;
use std::sync::Arc;
use std::time::{SystemTime, UNIX_EPOCH};

/// Who our tokens are for; a token of another service is foreign even if its key were ours.
const AUDIENCE: &str = "rushroom";
/// A token's header and claims are a few hundred bytes; nothing longer is looked at.
const TOKEN_MAX: usize = 2_048;
/// Good tokens that are remembered, some 10 MB.
const KNOWN_MAX: usize = 20_000;

/// A person, as a token proves them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct User {
    /// Who.
    pub id: Id,
    /// Shown name.
    pub name: String,
    /// What they may.
    pub rights: Rights,
    /// Until when, unix ms.
    pub expires_at_ms: u64,
}

impl User {
    /// As the author of a command.
    #[must_use]
    pub fn actor(&self) -> Actor {
        Actor {
            id: self.id.clone(),
            rights: self.rights,
        }
    }

    /// Operators and auditors see what is others' affair.
    pub(crate) fn oversees(&self) -> bool {
        self.rights.has(Rights::OPERATOR) || self.rights.has(Rights::AUDITOR)
    }

    /// The words for what they may.
    #[must_use]
    pub fn roles(&self) -> Vec<&'static str> {
        roles(self.rights)
    }
}

/// The words for rights.
pub(crate) fn roles(rights: Rights) -> Vec<&'static str> {
    let held = ROLES.iter().filter(|(_, right)| rights.has(*right));
    held.map(|(word, _)| *word).collect()
}

/// The rights for words; none: one of them isn't such a word.
pub(crate) fn rights(words: &[String]) -> Option<Rights> {
    words.iter().try_fold(Rights::default(), |all, word| {
        let (_, right) = ROLES.iter().find(|(known, _)| known == word)?;
        Some(all.and(*right))
    })
}

/// Roles as they are spelled in tokens. `SYSTEM` is missing on purpose.
pub(crate) const ROLES: [(&str, Rights); 6] = [
    ("member", Rights::MEMBER),
    ("bidder", Rights::BIDDER),
    ("seller", Rights::SELLER),
    ("moderator", Rights::MODERATOR),
    ("operator", Rights::OPERATOR),
    ("auditor", Rights::AUDITOR),
];

/// Why a token was refused: for logs and tests, the caller only learns `auth`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Refused {
    /// Not three base64 parts, or not our claims.
    #[error("malformed")]
    Malformed,
    /// Signed with no algorithm, or another than ours.
    #[error("wrong algorithm")]
    Algorithm,
    /// No key of ours has that `kid`.
    #[error("unknown key")]
    UnknownKey,
    /// The signature doesn't match.
    #[error("wrong signature")]
    Signature,
    /// Past its `exp`.
    #[error("expired")]
    Expired,
    /// For someone else's service.
    #[error("wrong audience")]
    Audience,
    /// Its person was shut out since, or has signed out everywhere.
    #[error("signed out")]
    Denied,
    /// Good for publishing, and asked for something else.
    #[error("a stream key is good for publishing only")]
    StreamKey,
}

#[derive(Serialize, Deserialize)]
struct Claims {
    iss: String,
    aud: String,
    sub: String,
    name: String,
    roles: Vec<String>,
    iat: u64,
    exp: u64,
    /// It ends so many ms after `exp`: by its end is known whether it was made before somebody signed out, or after.
    #[serde(default)]
    ms: u64,
    /// Of a stream key: the one auction that it opens.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    auction: Option<String>,
}

impl Claims {
    fn end_ms(&self) -> u64 {
        self.exp.saturating_mul(1000).saturating_add(self.ms.min(999))
    }

    fn user(self) -> Result<User, Refused> {
        let id = Id::parse(&self.sub).ok_or(Refused::Malformed)?;
        let rights = ROLES
            .iter()
            .filter(|(word, _)| self.roles.iter().any(|r| r == word))
            .fold(Rights::default(), |all, (_, right)| all.and(*right));
        Ok(User {
            expires_at_ms: self.end_ms(),
            id,
            name: self.name,
            rights,
        })
    }
}

/// Signs and verifies.
pub struct Tokens {
    /// Replaced as a whole: what a key has proven goes with it.
    ring: ArcSwap<Ring>,
    ttl_ms: u64,
    denied: revocation::Denied,
}

/// What is believed for now.
struct Ring {
    /// The newest signs.
    keys: Vec<Key>,
    /// Tokens that were found good, whole: a signature costs some 15 µs, looking here less than one.
    known: Mutex<HashMap<Box<str>, User>>,
}

impl Tokens {
    /// Keys from the options' secrets.
    #[must_use]
    pub fn new(options: &Options) -> Tokens {
        Tokens {
            ring: ArcSwap::from_pointee(Ring::of(&options.secrets())),
            ttl_ms: options.token_ttl_ms,
            denied: revocation::Denied::default(),
        }
    }

    /// From now on the first of these signs, and tokens of all of them are good.
    pub(crate) fn replace(&self, secrets: &[Secret]) {
        self.ring.store(Arc::new(Ring::of(secrets)));
    }

    /// A token for a person, and when it ends (unix ms). `None` only if signing itself fails.
    #[must_use]
    pub fn mint(&self, id: &Id, name: &str, rights: Rights) -> Option<(String, User)> {
        self.mint_for(id, name, rights, self.ttl_ms)
    }

    /// The same, good for so long.
    pub(crate) fn mint_for(&self, id: &Id, name: &str, rights: Rights, ttl_ms: u64) -> Option<(String, User)> {
        let user = User {
            id: id.clone(),
            name: name.to_owned(),
            rights,
            expires_at_ms: wall_ms() + ttl_ms,
        };
        let token = self.sign(&user, AUDIENCE, None)?;
        Some((token, user))
    }

    /// When a token that is made now ends.
    fn end_ms(&self) -> u64 {
        wall_ms() + self.ttl_ms
    }

    fn sign(&self, user: &User, audience: &str, auction: Option<&AuctionId>) -> Option<String> {
        let claims = Claims {
            iss: AUDIENCE.into(),
            aud: audience.into(),
            sub: user.id.as_str().into(),
            name: user.name.clone(),
            roles: user.roles().into_iter().map(Into::into).collect(),
            iat: wall_ms() / 1000,
            exp: user.expires_at_ms / 1000,
            ms: user.expires_at_ms % 1000,
            auction: auction.map(|id| id.as_str().into()),
        };
        let claims = serde_json::to_vec(&claims).ok()?;
        let token = self.ring.load().keys.first()?.sign(&claims);
        if token.is_none() {
            tracing::error!("a token could not be signed");
        }
        token
    }

    /// The keys that verify our tokens (RFC 7517), newest first.
    pub(crate) fn jwks(&self) -> serde_json::Value {
        let key = |key: &Key| serde_json::json!({"kty": "OKP", "crv": "Ed25519", "use": "sig", "alg": "EdDSA", "kid": key.kid, "x": key.public()});
        let keys: Vec<_> = self.ring.load().keys.iter().map(key).collect();
        serde_json::json!({ "keys": keys })
    }

    /// Tokens of a person that end then, or before, are worth nothing any more.
    pub(crate) fn deny(&self, person: &Id, until_ms: u64) {
        self.denied.add(person, until_ms);
    }

    /// Of whom that is known, and until when.
    pub(crate) fn denied(&self) -> Vec<(Id, u64)> {
        self.denied.all()
    }

    /// Whether what proved somebody is worth nothing any more.
    pub(crate) fn is_over(&self, user: &User) -> bool {
        user.expires_at_ms <= wall_ms() || self.denied.holds(user)
    }

    /// Who this token proves.
    pub fn verify(&self, token: &str) -> Result<User, Refused> {
        let user = self.proven(token)?;
        if self.denied.holds(&user) {
            return Err(Refused::Denied);
        }
        Ok(user)
    }

    fn proven(&self, token: &str) -> Result<User, Refused> {
        let ring = self.ring.load();
        if let Some(user) = ring.known.lock().get(token) {
            let good = user.expires_at_ms > wall_ms();
            return good.then(|| user.clone()).ok_or(Refused::Expired);
        }
        let user = match ring.claims(token)? {
            claims if claims.aud == AUDIENCE => claims.user()?,
            _ => return Err(Refused::StreamKey),
        };
        let mut known = ring.known.lock();
        make_room(&mut known, KNOWN_MAX, |user| user.expires_at_ms > wall_ms());
        known.insert(token.into(), user.clone());
        Ok(user)
    }
}

impl Ring {
    fn of(secrets: &[Secret]) -> Ring {
        Ring {
            keys: secrets.iter().filter_map(Key::of).collect(),
            known: Mutex::default(),
        }
    }

    /// What a token says, whichever of our audiences it is for, if we signed it and it hasn't ended.
    fn claims(&self, token: &str) -> Result<Claims, Refused> {
        if token.len() > TOKEN_MAX {
            return Err(Refused::Malformed);
        }
        let header = jsonwebtoken::decode_header(token).map_err(|e| reason(&e))?;
        if header.alg != Algorithm::EdDSA {
            return Err(Refused::Algorithm);
        }
        let kid = header.kid.ok_or(Refused::UnknownKey)?;
        let key = self.keys.iter().find(|key| key.kid == kid).ok_or(Refused::UnknownKey)?;
        let claims = key.claims(token).ok_or(Refused::Signature)?;
        let claims: Claims = serde_json::from_slice(&claims).map_err(|_| Refused::Malformed)?;
        if claims.iss != AUDIENCE || ![AUDIENCE, stream_key::AUDIENCE].contains(&claims.aud.as_str()) {
            return Err(Refused::Audience);
        }
        if claims.end_ms() <= wall_ms() {
            return Err(Refused::Expired);
        }
        Ok(claims)
    }
}

/// In words, for logs.
pub(crate) fn why_not(error: &jsonwebtoken::errors::Error) -> &'static str {
    match reason(error) {
        Refused::Expired => "expired",
        Refused::Audience => "for another client, or by another issuer",
        Refused::Signature => "its signature is wrong",
        Refused::Algorithm => "its key is of another kind",
        _ => "malformed",
    }
}

fn reason(error: &jsonwebtoken::errors::Error) -> Refused {
    use jsonwebtoken::errors::ErrorKind as Kind;
    match error.kind() {
        Kind::ExpiredSignature => Refused::Expired,
        Kind::InvalidAudience | Kind::InvalidIssuer => Refused::Audience,
        Kind::InvalidSignature => Refused::Signature,
        Kind::InvalidAlgorithm | Kind::InvalidAlgorithmName => Refused::Algorithm,
        _ => Refused::Malformed,
    }
}

/// Wall time, unix ms: for what people read and for token lives only.
pub(crate) fn wall_ms() -> u64 {
    SystemTime::now()
        .duration_since(UNIX_EPOCH)
        .map_or(0, |d| d.as_millis() as u64)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, clippy::expect_used)]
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

    /// A token with this header and these claims, signed by the key of `secret` whatever the header says.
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
    fn every_node_of_a_cluster_verifies_what_any_signed() {
        let user = tokens(b"one").verify(&mint(&tokens(b"one"))).unwrap();
        assert_eq!((user.id.as_str(), user.name.as_str()), ("guest-ann-1", "Ann"));
        assert_eq!(user.roles(), ["bidder", "seller"]);
    }

    #[test]
    fn an_old_secret_still_verifies_after_a_rotation() {
        let old = mint(&tokens(b"old"));
        let rotated = Tokens::new(&Options {
            token_secret: Secret::of(b"new"),
            token_secrets_old: vec![Secret::of(b"old")],
            ..Options::default()
        });
        assert!(rotated.verify(&old).is_ok());
        assert!(rotated.verify(&mint(&rotated)).is_ok());
        rotated.replace(&[Secret::of(b"new")]);
        assert_eq!(rotated.verify(&old), Err(Refused::UnknownKey), "it was known");
    }

    #[test]
    fn who_signs_out_and_in_again_at_once_is_in() {
        let (ours, ann) = (tokens(b"ours"), Id::parse("guest-ann-1").unwrap());
        let before = mint(&ours);
        let out_ms = wall_ms();
        ours.deny(&ann, out_ms + ours.ttl_ms);
        while wall_ms() == out_ms {}
        assert_eq!(ours.verify(&before), Err(Refused::Denied));
        assert!(ours.verify(&mint(&ours)).is_ok());
    }

    /// what | token | why
    #[rustfmt::skip]
    fn not_ours(ours: &Tokens) -> Vec<(&'static str, String, Refused)> {
        let kid = ours.ring.load().keys[0].kid.clone();
        let head = |alg: &str| serde_json::json!({"alg": alg, "typ": "JWT", "kid": kid});
        let sealed = |key: &str, value: serde_json::Value| forged(b"ours", head("EdDSA"), with(key, value));
        let unsigned = |token: &str| format!("{}.", token.rsplit_once('.').unwrap().0);
        let none = forged(b"ours", head("none"), claims());
        let no_kid = forged(b"ours", serde_json::json!({"alg": "EdDSA"}), claims());
        vec![
            ("garbage", "garbage".to_owned(), Refused::Malformed),
            ("empty", String::new(), Refused::Malformed),
            ("three dots", "a.b.c".to_owned(), Refused::Malformed),
            ("huge", "x".repeat(1 << 20), Refused::Malformed),
            ("alg none, no signature", unsigned(&none), Refused::Malformed),
            ("alg none", none, Refused::Malformed),
            ("alg of a shared secret", forged(b"ours", head("HS256"), claims()), Refused::Algorithm),
            ("alg of another family", forged(b"ours", head("RS256"), claims()), Refused::Algorithm),
            ("another cluster's key", mint(&tokens(b"theirs")), Refused::UnknownKey),
            ("another key under our kid", forged(b"theirs", head("EdDSA"), claims()), Refused::Signature),
            ("no kid", no_kid, Refused::UnknownKey),
            ("signature cut off", unsigned(&mint(ours)), Refused::Signature),
            ("expired", sealed("exp", (wall_ms() / 1000 - 1).into()), Refused::Expired),
            ("other audience", sealed("aud", "shop".into()), Refused::Audience),
            ("other issuer", sealed("iss", "shop".into()), Refused::Audience),
            ("no expiry", sealed("exp", serde_json::Value::Null), Refused::Malformed),
            ("an id that is none", sealed("sub", "a b".into()), Refused::Malformed),
        ]
    }

    #[test]
    fn what_is_not_ours_is_refused() {
        let ours = tokens(b"ours");
        for (what, token, why) in not_ours(&ours) {
            assert_eq!(ours.verify(&token), Err(why), "{what}");
        }
        let head = serde_json::json!({"alg": "EdDSA", "typ": "JWT", "kid": ours.ring.load().keys[0].kid});
        assert!(
            ours.verify(&forged(b"ours", head, claims())).is_ok(),
            "the table's own forge is sound"
        );
    }

    #[test]
    fn no_token_speaks_for_the_cluster_itself() {
        let ours = tokens(b"ours");
        let head = serde_json::json!({"alg": "EdDSA", "kid": ours.ring.load().keys[0].kid});
        let roles = with("roles", serde_json::json!(["system", "SYSTEM", "operator"]));
        let user = ours.verify(&forged(b"ours", head, roles)).unwrap();
        assert!(!user.rights.has(Rights::SYSTEM));
        assert!(user.rights.has(Rights::OPERATOR));
    }
}
