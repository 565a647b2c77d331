//! The Ed25519 key that signs and verifies the cluster's JWTs.
//!
//! Third parties can verify the tokens with `/.well-known/jwks.json`.

use super::jwt_crypto;
use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD};
use jsonwebtoken::{Algorithm, DecodingKey};
use ring::{
    digest::{SHA256, digest},
    signature::{Ed25519KeyPair, KeyPair},
};
use router_core::options::Secret;
use serde::Serialize;
use utoipa::ToSchema;

/// The public keys that verify the cluster's tokens (RFC 7517).
#[derive(Serialize, ToSchema)]
pub struct JsonWebKeySet {
    /// Newest first.
    pub keys: Vec<JsonWebKey>,
}

/// An Ed25519 public key (RFC 8037).
#[derive(Serialize, ToSchema)]
pub struct JsonWebKey {
    /// The algorithm: `EdDSA`.
    alg: &'static str,
    /// The curve: `Ed25519`.
    crv: &'static str,
    /// The key id in the header of the tokens that this key verifies.
    kid: String,
    /// The key type: `OKP`.
    kty: &'static str,
    /// The key's purpose: `sig`.
    #[serde(rename = "use")]
    purpose: &'static str,
    /// The public key, in base64url.
    x: String,
}

pub(super) struct SigningKey {
    /// The key id in each token's header.
    pub(super) kid: String,
    pair: Ed25519KeyPair,
    verifier: DecodingKey,
}

impl SigningKey {
    /// Never `None` in practice, because any 32 bytes are a valid seed.
    pub(super) fn of(secret: &Secret) -> Option<SigningKey> {
        let pair = Ed25519KeyPair::from_seed_unchecked(&secret.0).ok()?;
        let named = digest(&SHA256, pair.public_key().as_ref());
        let kid = URL_SAFE_NO_PAD.encode(&named.as_ref()[..9]);
        jwt_crypto::install();
        let verifier = DecodingKey::from_ed_der(pair.public_key().as_ref());
        Some(SigningKey { kid, pair, verifier })
    }

    /// The public key as the `x` of a JWK (RFC 8037).
    pub(super) fn public(&self) -> String {
        URL_SAFE_NO_PAD.encode(self.pair.public_key())
    }

    pub(super) fn jwk(&self) -> JsonWebKey {
        JsonWebKey {
            alg: "EdDSA",
            crv: "Ed25519",
            kid: self.kid.clone(),
            kty: "OKP",
            purpose: "sig",
            x: self.public(),
        }
    }

    /// Builds a JWT from JSON claims.
    pub(super) fn sign(&self, claims: &[u8]) -> String {
        let header = format!(r#"{{"typ":"JWT","alg":"EdDSA","kid":"{}"}}"#, self.kid);
        let mut token = URL_SAFE_NO_PAD.encode(header) + ".";
        URL_SAFE_NO_PAD.encode_string(claims, &mut token);
        let signature = self.pair.sign(token.as_bytes());
        token.push('.');
        URL_SAFE_NO_PAD.encode_string(signature, &mut token);
        token
    }

    /// Returns the token's JSON claims if this key signed it.
    pub(super) fn claims(&self, token: &str) -> Option<Vec<u8>> {
        let (message, signature) = token.rsplit_once('.')?;
        let verified = jsonwebtoken::crypto::verify(signature, message.as_bytes(), &self.verifier, Algorithm::EdDSA);
        verified.ok()?.then_some(())?;
        URL_SAFE_NO_PAD.decode(message.split_once('.')?.1).ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use ring::signature::{ED25519, UnparsedPublicKey};

    #[test]
    fn a_token_verifies_with_the_public_key() {
        let key = SigningKey::of(&Secret::of(b"ours")).unwrap();
        let token = key.sign(br#"{"sub":"ann"}"#);
        let (message, signature) = token.rsplit_once('.').unwrap();
        let public = URL_SAFE_NO_PAD.decode(key.public()).unwrap();
        let signature = URL_SAFE_NO_PAD.decode(signature).unwrap();
        UnparsedPublicKey::new(&ED25519, &public)
            .verify(message.as_bytes(), &signature)
            .unwrap();
        assert_eq!(key.claims(&token).unwrap(), br#"{"sub":"ann"}"#);
    }

    #[test]
    fn changing_any_byte_invalidates_a_token() {
        let key = SigningKey::of(&Secret::of(b"ours")).unwrap();
        let token = key.sign(br#"{"sub":"ann"}"#);
        for at in 0..token.len() {
            let mut other = token.clone().into_bytes();
            other[at] = if other[at] == b'A' { b'B' } else { b'A' };
            let other = String::from_utf8(other).unwrap();
            assert_eq!(key.claims(&other), None, "{other}");
        }
    }
}
