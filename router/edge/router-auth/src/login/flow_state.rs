//! The state of one login flow. It lives in a signed cookie, from which the OAuth parameters are derived.
//!
//! | value | visible to | purpose |
//! |---|---|---|
//! | cookie | the browser | holds the provider and the return path |
//! | `state` | the provider and the browser | binds the callback to this browser (CSRF) |
//! | `nonce` | the provider, which puts it in the ID token | binds the ID token to this flow |
//! | `verifier` | the provider, at first only as a hash | makes a stolen code useless (PKCE) |

use crate::signer::Signer;
use auction::Id;
use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD};
use ring::digest::{SHA256, digest};

/// How long the user may spend at the provider.
pub const FLOW_TTL_MS: u64 = 10 * 60_000;
/// Maximum length of the return path.
const MAX_RETURN_PATH: usize = 512;
const PURPOSE: &str = "sign-in";

/// One login in progress.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LoginFlow {
    /// The provider's id.
    pub provider: String,
    /// The account to link the identity to, if this flow links one.
    pub link: Option<Id>,
    /// The path to return to afterwards.
    pub return_path: String,
    /// The OAuth redirect URI.
    pub(crate) redirect: String,
    pub state: String,
    pub(crate) nonce: String,
    pub(crate) verifier: String,
}

impl LoginFlow {
    /// Starts a flow at wall time `at_ms` and returns it with the cookie value. `None` if `back` is not a local path.
    pub fn begin(
        signer: &Signer,
        provider: &str,
        back: &str,
        redirect: &str,
        link: Option<&Id>,
        at_ms: u64,
        entropy: [u8; 16],
    ) -> Option<(LoginFlow, String)> {
        if !is_local_path(back) {
            return None;
        }
        let (salt, back) = (URL_SAFE_NO_PAD.encode(entropy), URL_SAFE_NO_PAD.encode(back));
        let cookie = signer.sign(
            PURPOSE,
            &format!("{provider}.{at_ms}.{salt}.{back}.{}", link.map_or("", Id::as_str)),
        );
        let flow = LoginFlow::read(signer, &cookie, redirect, at_ms)?;
        Some((flow, cookie))
    }

    /// Recovers the flow from a cookie that is authentic and has not expired.
    pub fn read(signer: &Signer, cookie: &str, redirect: &str, now_ms: u64) -> Option<LoginFlow> {
        let verified = signer.verify(PURPOSE, cookie)?;
        let mut parts = verified.text.split('.');
        let (provider, at, _, back) = (parts.next()?, parts.next()?, parts.next()?, parts.next()?);
        let age = now_ms.checked_sub(at.parse().ok()?)?;
        if age > FLOW_TTL_MS {
            return None;
        }
        Some(LoginFlow {
            provider: provider.into(),
            link: parts.next().and_then(Id::parse),
            return_path: String::from_utf8(URL_SAFE_NO_PAD.decode(back).ok()?).ok()?,
            redirect: redirect.into(),
            state: verified.derive("state"),
            nonce: verified.derive("nonce"),
            verifier: verified.derive("verifier"),
        })
    }

    /// The PKCE code challenge (S256).
    pub(crate) fn challenge(&self) -> String {
        URL_SAFE_NO_PAD.encode(digest(&SHA256, self.verifier.as_bytes()))
    }
}

/// Whether `path` stays on this server in any browser. Prevents open redirects.
pub fn is_local_path(path: &str) -> bool {
    let plain = path.bytes().all(|b| b.is_ascii_graphic() && b != b'\\' && b != b'#');
    // Browsers remove `/.` before they parse the host, so `//` is unsafe anywhere in the path.
    let stays = !path.split('?').next().unwrap_or_default().contains("//");
    path.starts_with('/') && stays && plain && path.len() <= MAX_RETURN_PATH
}

#[cfg(test)]
mod tests {
    use super::*;
    use router_core::options::{Options, Secret};

    fn signer(secret: &[u8]) -> Signer {
        Signer::new(&Options {
            token_secret: Secret::of(secret),
            ..Options::default()
        })
    }

    #[test]
    fn a_flow_is_recovered_from_its_cookie() {
        let (begun, cookie) = LoginFlow::begin(
            &signer(b"a"),
            "google",
            "/a/x?y=1",
            "https://r/cb",
            None,
            1_000,
            [7; 16],
        )
        .unwrap();
        let read = |secret: &[u8], now| LoginFlow::read(&signer(secret), &cookie, "https://r/cb", now);
        assert_eq!(
            read(b"a", 1_000 + FLOW_TTL_MS),
            Some(begun.clone()),
            "any edge of the cluster can go on"
        );
        assert_eq!(read(b"a", 1_001 + FLOW_TTL_MS), None, "too late");
        assert_eq!(read(b"a", 999), None, "from the future");
        assert_eq!(read(b"b", 1_000), None, "another cluster's");
        let ann = Id::parse("m-ann");
        let (other, _) = LoginFlow::begin(
            &signer(b"a"),
            "google",
            "/a/x?y=1",
            "https://r/cb",
            ann.as_ref(),
            1_000,
            [8; 16],
        )
        .unwrap();
        assert_eq!((&begun.link, &other.link), (&None, &ann));
        assert!(other.state != begun.state && other.nonce != begun.nonce && other.verifier != begun.verifier);
        let parts = [&begun.state, &begun.nonce, &begun.verifier, &begun.challenge()];
        assert!(
            parts
                .iter()
                .all(|part| part.len() == 43 && !cookie.contains(part.as_str())),
            "none shows in the cookie"
        );
    }

    #[test]
    fn only_local_return_paths_are_accepted() {
        for (back, expected) in [
            ("/", true),
            ("/a/lot-1?x=%2F", true),
            ("", false),
            ("a", false),
            ("//evil.example", false),
            ("/.//evil.example", false),
            ("/a?to=https://elsewhere.example", true),
            ("/\\evil.example", false),
            ("https://evil.example", false),
            ("/a\r\nset-cookie: x", false),
            ("/a#b", false),
            ("/\u{e9}", false),
        ] {
            assert_eq!(is_local_path(back), expected, "{back:?}");
        }
    }
}
