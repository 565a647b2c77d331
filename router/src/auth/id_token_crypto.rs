//! Tokens of others, which prove somebody who signs in (`signin::oidc`): `ring` verifies them for `jsonwebtoken`, whose own choices would each
//! link another crypto library.
//!
//! RS256, ES256 and EdDSA are what providers sign with. Our own tokens don't come by here (`own`).

use jsonwebtoken::crypto::{CryptoProvider, JwtSigner, JwtVerifier, KeyUtils};
use jsonwebtoken::errors::{ErrorKind, Result};
use jsonwebtoken::{Algorithm, DecodingKey, DecodingKeyKind, EncodingKey};
use ring::signature::{
    ECDSA_P256_SHA256_FIXED, ED25519, RSA_PKCS1_2048_8192_SHA256, RsaPublicKeyComponents, UnparsedPublicKey,
};
use signature::Verifier;

static PROVIDER: CryptoProvider = CryptoProvider {
    signer_factory: signer,
    verifier_factory: verifier,
    key_utils: KeyUtils::new_unimplemented(),
};

/// Makes `jsonwebtoken` verify by this file, in the whole process. To be called before its first use; again is harmless.
pub(crate) fn install() {
    let _ = PROVIDER.install_default();
}

struct Verifies(Algorithm, DecodingKey);

impl Verifier<Vec<u8>> for Verifies {
    fn verify(&self, message: &[u8], signature: &Vec<u8>) -> std::result::Result<(), signature::Error> {
        // The token says which algorithm, the key says of which kind it is: only both together count.
        let verified = match (self.0, self.1.kind()) {
            (Algorithm::RS256, DecodingKeyKind::RsaModulusExponent { n, e }) => RsaPublicKeyComponents {
                n: plain(n),
                e: plain(e),
            }
            .verify(&RSA_PKCS1_2048_8192_SHA256, message, signature),
            (Algorithm::ES256, DecodingKeyKind::SecretOrDer(key)) => {
                UnparsedPublicKey::new(&ECDSA_P256_SHA256_FIXED, key).verify(message, signature)
            }
            (Algorithm::EdDSA, DecodingKeyKind::SecretOrDer(key)) => {
                UnparsedPublicKey::new(&ED25519, key).verify(message, signature)
            }
            _ => return Err(signature::Error::new()),
        };
        verified.map_err(|_| signature::Error::new())
    }
}

/// A number without leading zeros: some issuers write them, `ring` takes none.
fn plain(number: &[u8]) -> &[u8] {
    let first = number.iter().position(|byte| *byte != 0).unwrap_or(number.len());
    &number[first..]
}

impl JwtVerifier for Verifies {
    fn algorithm(&self) -> Algorithm {
        self.0
    }
}

/// Ours are signed by `own`.
fn signer(_: &Algorithm, _: &EncodingKey) -> Result<Box<dyn JwtSigner>> {
    Err(ErrorKind::InvalidAlgorithm.into())
}

fn verifier(algorithm: &Algorithm, key: &DecodingKey) -> Result<Box<dyn JwtVerifier>> {
    match algorithm {
        Algorithm::EdDSA | Algorithm::RS256 | Algorithm::ES256 => Ok(Box::new(Verifies(*algorithm, key.clone()))),
        _ => Err(ErrorKind::InvalidAlgorithm.into()),
    }
}
