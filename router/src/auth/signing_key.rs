//! The Ed25519 key that signs and verifies the cluster's JWTs.
//!
//! **A token is verified by signing it again.** Ed25519 is deterministic and every node has the private key, so a token
//! is valid exactly if the signatures are equal. This takes a quarter of the time of public-key verification
//! (`docs/design/edge.md`), which third parties can do with `/.well-known/jwks.json`.

use crate::options::Secret;
use aws_lc_rs::{
    constant_time::verify_slices_are_equal,
    digest::{SHA256, digest},
    signature::{Ed25519KeyPair, KeyPair},
};
use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD};

pub(super) struct SigningKey {
    /// The key id in each token's header.
    pub(super) kid: String,
    pair: Ed25519KeyPair,
}

impl SigningKey {
    /// Never `None` in practice, because any 32 bytes are a valid seed.
    pub(super) fn of(secret: &Secret) -> Option<SigningKey> {
        let pair = Ed25519KeyPair::from_seed_unchecked(&secret.0).ok()?;
        let named = digest(&SHA256, pair.public_key().as_ref());
        let kid = URL_SAFE_NO_PAD.encode(&named.as_ref()[..9]);
        Some(SigningKey { kid, pair })
    }

    /// The public key as the `x` of a JWK (RFC 8037).
    pub(super) fn public(&self) -> String {
        URL_SAFE_NO_PAD.encode(self.pair.public_key())
    }

    /// Builds a JWT from JSON claims. `None` only if signing fails.
    pub(super) fn sign(&self, claims: &[u8]) -> Option<String> {
        let header = format!(r#"{{"typ":"JWT","alg":"EdDSA","kid":"{}"}}"#, self.kid);
        let mut token = URL_SAFE_NO_PAD.encode(header) + ".";
        URL_SAFE_NO_PAD.encode_string(claims, &mut token);
        let signature = self.pair.try_sign(token.as_bytes()).ok()?;
        token.push('.');
        URL_SAFE_NO_PAD.encode_string(signature, &mut token);
        Some(token)
    }

    /// Returns the token's JSON claims if this key signed it.
    pub(super) fn claims(&self, token: &str) -> Option<Vec<u8>> {
        let (message, signature) = token.rsplit_once('.')?;
        let signature = URL_SAFE_NO_PAD.decode(signature).ok()?;
        let ours = self.pair.try_sign(message.as_bytes()).ok()?;
        // Compare in constant time, so that timing cannot reveal a valid signature.
        verify_slices_are_equal(ours.as_ref(), &signature).ok()?;
        URL_SAFE_NO_PAD.decode(message.split_once('.')?.1).ok()
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use ring::signature::{ED25519, UnparsedPublicKey};

    #[test]
    fn a_token_verifies_with_the_public_key() {
        let key = SigningKey::of(&Secret::of(b"ours")).unwrap();
        let token = key.sign(br#"{"sub":"ann"}"#).unwrap();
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
        let token = key.sign(br#"{"sub":"ann"}"#).unwrap();
        for at in 0..token.len() {
            let mut other = token.clone().into_bytes();
            other[at] = if other[at] == b'A' { b'B' } else { b'A' };
            let other = String::from_utf8(other).unwrap();
            assert_eq!(key.claims(&other), None, "{other}");
        }
    }
}
