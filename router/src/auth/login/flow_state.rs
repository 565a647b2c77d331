//! One attempt to sign in, from the click to the provider's answer: all of it in a cookie, and what is derived from that.
//!
//! | value | shown to | for |
//! |---|---|---|
//! | cookie | this browser | who began, and where they go back to |
//! | `state` | the provider, and back | the answer belongs to this browser |
//! | `nonce` | the provider, in its token | the token was made for this attempt |
//! | `verifier` | the provider, at the end; before only its hash | whoever steals the code can't use it |

use crate::auth::signer::Seals;
use auction::Id;
use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD};
use ring::digest::{SHA256, digest};

/// How long somebody may take at the provider's, ms.
pub(crate) const LASTS_MS: u64 = 10 * 60_000;
/// Longest way back.
const BACK_MAX: usize = 512;
const USE: &str = "sign-in";

/// See the module's story.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Attempt {
    /// The provider's id.
    pub(crate) provider: String,
    /// The account that gets another way to sign in by it.
    pub(crate) link: Option<Id>,
    /// The path that the page goes back to.
    pub(crate) back: String,
    /// Where the provider sends the browser.
    pub(crate) redirect: String,
    pub(crate) state: String,
    pub(crate) nonce: String,
    pub(crate) verifier: String,
}

impl Attempt {
    /// A new one, and the cookie's value. `at_ms`: wall time. None: the way back is none of ours.
    pub(crate) fn begin(
        seals: &Seals,
        provider: &str,
        back: &str,
        redirect: &str,
        link: Option<&Id>,
        at_ms: u64,
        chance: [u8; 16],
    ) -> Option<(Attempt, String)> {
        if !is_own_path(back) {
            return None;
        }
        let (salt, back) = (URL_SAFE_NO_PAD.encode(chance), URL_SAFE_NO_PAD.encode(back));
        let cookie = seals.seal(
            USE,
            &format!("{provider}.{at_ms}.{salt}.{back}.{}", link.map_or("", Id::as_str)),
        );
        let attempt = Attempt::read(seals, &cookie, redirect, at_ms)?;
        Some((attempt, cookie))
    }

    /// The attempt that a cookie is of, if we made it and it isn't over.
    pub(crate) fn read(seals: &Seals, cookie: &str, redirect: &str, now_ms: u64) -> Option<Attempt> {
        let opened = seals.open(USE, cookie)?;
        let mut parts = opened.text.split('.');
        let (provider, at, _, back) = (parts.next()?, parts.next()?, parts.next()?, parts.next()?);
        let age = now_ms.checked_sub(at.parse().ok()?)?;
        if age > LASTS_MS {
            return None;
        }
        Some(Attempt {
            provider: provider.into(),
            link: parts.next().and_then(Id::parse),
            back: String::from_utf8(URL_SAFE_NO_PAD.decode(back).ok()?).ok()?,
            redirect: redirect.into(),
            state: opened.derive("state"),
            nonce: opened.derive("nonce"),
            verifier: opened.derive("verifier"),
        })
    }

    /// The verifier's hash, for the provider (S256).
    pub(crate) fn challenge(&self) -> String {
        URL_SAFE_NO_PAD.encode(digest(&SHA256, self.verifier.as_bytes()))
    }
}

/// A path on this server and nothing that a browser reads as another one.
fn is_own_path(path: &str) -> bool {
    let plain = path.bytes().all(|b| b.is_ascii_graphic() && b != b'\\' && b != b'#');
    // Browsers drop `/.` before they look where the host ends.
    let stays = !path.split('?').next().unwrap_or_default().contains("//");
    path.starts_with('/') && stays && plain && path.len() <= BACK_MAX
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::options::{Options, Secret};

    fn seals(secret: &[u8]) -> Seals {
        Seals::new(&Options {
            token_secret: Secret::of(secret),
            ..Options::default()
        })
    }

    #[test]
    fn the_cookie_is_all_there_is() {
        let (begun, cookie) =
            Attempt::begin(&seals(b"a"), "google", "/a/x?y=1", "https://r/cb", None, 1_000, [7; 16]).unwrap();
        let read = |secret: &[u8], now| Attempt::read(&seals(secret), &cookie, "https://r/cb", now);
        assert_eq!(
            read(b"a", 1_000 + LASTS_MS),
            Some(begun.clone()),
            "any edge of the cluster can go on"
        );
        assert_eq!(read(b"a", 1_001 + LASTS_MS), None, "too late");
        assert_eq!(read(b"a", 999), None, "from the future");
        assert_eq!(read(b"b", 1_000), None, "another cluster's");
        let ann = Id::parse("m-ann");
        let (other, _) = Attempt::begin(
            &seals(b"a"),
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
    fn nobody_is_sent_elsewhere() {
        for (back, good) in [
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
            assert_eq!(is_own_path(back), good, "{back:?}");
        }
    }
}
