//! HMAC-SHA256 signatures for values that round-trip through clients, and values derived from them.
//!
//! The key is derived from the cluster secret, so any edge verifies what another signed. After a rotation the newest
//! key signs and the old ones still verify. Every signature covers a purpose string, so a value signed for one purpose
//! is invalid for another.

use crate::options::{Options, Secret};
use arc_swap::ArcSwap;
use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD};
use ring::hmac;
use std::sync::Arc;

/// Holds the cluster's keys, newest first.
pub(crate) struct Seals(ArcSwap<Vec<hmac::Key>>);

/// A verified value and the key that signed it.
pub(crate) struct Opened<'a> {
    pub(crate) text: &'a str,
    key: hmac::Key,
}

impl Seals {
    pub(crate) fn new(options: &Options) -> Seals {
        Seals(ArcSwap::from_pointee(keys(&options.secrets())))
    }

    /// Rotates the keys: the first secret signs, and all of them verify.
    pub(crate) fn replace(&self, secrets: &[Secret]) {
        self.0.store(Arc::new(keys(secrets)));
    }

    /// Returns `text.SIGNATURE`. The text is not encrypted and must not contain control characters.
    pub(crate) fn seal(&self, what: &str, text: &str) -> String {
        self.0
            .load()
            .first()
            .map_or_else(String::new, |key| format!("{text}.{}", derive(key, what, text)))
    }

    /// Verifies a value that was signed for the same purpose.
    pub(crate) fn open<'a>(&self, what: &str, sealed: &'a str) -> Option<Opened<'a>> {
        let (text, seal) = sealed.rsplit_once('.')?;
        let seal = URL_SAFE_NO_PAD.decode(seal).ok()?;
        let fits = |key: &&hmac::Key| hmac::verify(key, &message(what, text), &seal).is_ok();
        let key = self.0.load().iter().find(fits)?.clone();
        Some(Opened { text, key })
    }
}

impl Opened<'_> {
    /// Derives a secret value from the text, as 43 base64url characters.
    pub(crate) fn derive(&self, what: &str) -> String {
        derive(&self.key, what, self.text)
    }
}

fn keys(secrets: &[Secret]) -> Vec<hmac::Key> {
    let key = |secret: &Secret| {
        let master = hmac::Key::new(hmac::HMAC_SHA256, &secret.0);
        // Domain separation from the key that signs JWTs.
        hmac::Key::new(hmac::HMAC_SHA256, hmac::sign(&master, b"rushroom seals 1").as_ref())
    };
    secrets.iter().map(key).collect()
}

fn message(what: &str, text: &str) -> Vec<u8> {
    [what.as_bytes(), b"\n", text.as_bytes()].concat()
}

fn derive(key: &hmac::Key, what: &str, text: &str) -> String {
    URL_SAFE_NO_PAD.encode(hmac::sign(key, &message(what, text)).as_ref())
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    fn seals(secret: &[u8], old: &[&[u8]]) -> Seals {
        Seals::new(&Options {
            token_secret: Secret::of(secret),
            token_secrets_old: old.iter().map(|old| Secret::of(old)).collect(),
            ..Options::default()
        })
    }

    #[test]
    fn only_what_was_sealed_for_this_use_by_this_cluster_opens() {
        let ours = seals(b"ours", &[]);
        let sealed = ours.seal("a", "x.1");
        assert_eq!(ours.open("a", &sealed).unwrap().text, "x.1");
        let other = sealed.replacen("x.1", "x.2", 1);
        for (what, by, r#use, text) in [
            ("another text", &ours, "a", other.as_str()),
            ("another use", &ours, "b", &sealed),
            ("another cluster", &seals(b"theirs", &[]), "a", &sealed),
            ("cut", &ours, "a", &sealed[..sealed.len() - 1]),
            ("no seal", &ours, "a", "x.1"),
            ("empty", &ours, "a", ""),
        ] {
            assert!(by.open(r#use, text).is_none(), "{what}");
        }
    }

    #[test]
    fn a_rotation_breaks_nothing_that_is_under_way() {
        let sealed = seals(b"old", &[]).seal("a", "x");
        let rotated = seals(b"new", &[b"old"]);
        let (before, old) = (rotated.open("a", &sealed).unwrap(), seals(b"old", &[]));
        assert_eq!(before.derive("state"), old.open("a", &sealed).unwrap().derive("state"));
        assert!(old.open("a", &rotated.seal("a", "x")).is_none(), "the newest seals");
    }
}
