//! Sends Web Push messages, encrypted (RFC 8291) and authenticated with VAPID (RFC 8292).
//!
//! Endpoint URLs come from browsers, so only the configured push services are contacted, to prevent SSRF.
//!
//! The VAPID key is derived from the cluster secret and is the same on every node. A subscription is bound to the key
//! that it was created with, so old keys keep signing for their subscriptions after a rotation.

use crate::message_client::MessageClient;
use arc_swap::ArcSwap;
use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD as BASE64};
use egress::Egress;
use marketplace::account::PushSubscription;
use reqwest::{StatusCode, Url};
use router_auth::login::client::describe_failure;
use router_core::{
    options::{Options, Secret},
    util::time::wall_ms,
};
use std::{
    sync::{Arc, OnceLock},
    time::Duration,
};
use web_push_native::{
    Auth, encrypt,
    p256::{
        PublicKey, SecretKey,
        ecdsa::{Signature, SigningKey, signature::Signer},
        elliptic_curve::sec1::ToSec1Point,
    },
};

const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
/// How long the push service keeps an undelivered message.
const MESSAGE_TTL_S: u64 = 600;
/// How long one VAPID token is used. Apple asks for at most one new token an hour.
const VAPID_PERIOD_S: u64 = 3_600;
/// Chrome's push service, and its host for Chrome's pre-release channels. Allowing the first allows both.
const FCM_HOSTS: (&str, &str) = ("fcm.googleapis.com", "jmt17.google.com");

/// The outcome of sending a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SendOutcome {
    Accepted,
    /// The subscription is no longer valid.
    Gone,
    /// The service rejected the request, usually because of the VAPID key or contact.
    Refused,
    Retry,
    /// The cluster may send no messages.
    Withheld,
}

pub struct PushSender {
    /// Created on first use, because most nodes never send. Holds `None` if creation failed.
    http: OnceLock<Option<MessageClient>>,
    egress: Egress,
    /// Public and private keys, newest first.
    keys: ArcSwap<Vec<(String, SigningKey)>>,
    services: Vec<String>,
    contact: String,
}

impl PushSender {
    pub fn new(options: &Options, egress: Egress) -> PushSender {
        PushSender {
            http: OnceLock::new(),
            egress,
            keys: ArcSwap::from_pointee(options.secrets().iter().filter_map(key).collect()),
            services: options.push.services.clone(),
            contact: options.push.contact.clone(),
        }
    }

    /// Rotates the keys. New subscriptions use the first one, and the others keep serving existing subscriptions.
    pub fn replace(&self, secrets: &[Secret]) {
        self.keys.store(Arc::new(secrets.iter().filter_map(key).collect()));
    }

    /// The public key for new subscriptions, or `None` if push is disabled.
    pub fn key(&self) -> Option<String> {
        let keys = self.keys.load();
        let (key, _) = keys.first().filter(|_| !self.services.is_empty())?;
        Some(key.clone())
    }

    /// Whether a subscription is well-formed and uses an allowed service and a current key.
    pub(crate) fn accepts(&self, to: &PushSubscription) -> bool {
        let is_ours = || self.keys.load().iter().any(|(ours, _)| *ours == to.vapid_key);
        self.allowed_url(&to.endpoint).is_some() && subscription_keys(to).is_some() && is_ours()
    }

    /// Parses an endpoint URL if it matches the allowlist: `HOST`, `*.HOST` for subdomains, or a full origin.
    fn allowed_url(&self, endpoint: &str) -> Option<Url> {
        let url = Url::parse(endpoint).ok()?;
        let host = url.host_str()?;
        let is_plain = url.scheme() == "https" && url.port().is_none() && url.username().is_empty();
        let is_known = self.services.iter().any(|service| match service.strip_prefix("*.") {
            _ if service.contains("://") => url.origin().ascii_serialization() == *service,
            Some(above) => is_plain && host.strip_suffix(above).is_some_and(|below| below.ends_with('.')),
            None => is_plain && (host == service || (service.as_str(), host) == FCM_HOSTS),
        });
        is_known.then_some(url)
    }

    #[erased::boxed]
    pub async fn send(&self, to: &PushSubscription, text: &[u8]) -> SendOutcome {
        let create = || MessageClient::new(REQUEST_TIMEOUT, self.egress.clone()).ok();
        let http = self.http.get_or_init(create);
        // This node's fault must not end the subscription.
        let Some(http) = http else { return SendOutcome::Retry };
        let (Some(url), Some((key, auth))) = (self.allowed_url(&to.endpoint), subscription_keys(to)) else {
            return SendOutcome::Gone;
        };
        let keys = self.keys.load_full();
        let Some((_, signer)) = keys.iter().find(|(ours, _)| *ours == to.vapid_key) else {
            return SendOutcome::Gone;
        };
        let Ok(ciphertext) = encrypt(text.to_vec(), &key, &auth) else {
            return SendOutcome::Gone;
        };
        let aud = url.origin().ascii_serialization();
        let token = vapid_token(signer, &aud, &self.contact, wall_ms() / 1_000);
        let Ok(request) = http.post(url.as_str()) else {
            return SendOutcome::Withheld;
        };
        let response = request
            .body(ciphertext)
            .header("content-encoding", "aes128gcm")
            .header("content-type", "application/octet-stream")
            .header("ttl", MESSAGE_TTL_S)
            .header("urgency", "high")
            .header("authorization", format!("vapid t={token}, k={}", to.vapid_key))
            .send()
            .await;
        match response.map(|response| response.status()) {
            Ok(status) if status.is_success() => SendOutcome::Accepted,
            Ok(StatusCode::NOT_FOUND | StatusCode::GONE) => SendOutcome::Gone,
            Ok(StatusCode::TOO_MANY_REQUESTS | StatusCode::REQUEST_TIMEOUT) => SendOutcome::Retry,
            Ok(status) if status.is_client_error() => {
                tracing::warn!(service = aud, %status, "a push service rejected a message; check push.contact");
                SendOutcome::Refused
            }
            Ok(_) => SendOutcome::Retry,
            Err(error) => {
                tracing::warn!(service = aud, why = %describe_failure(error), "cannot reach a push service");
                SendOutcome::Retry
            }
        }
    }
}

/// Derives the VAPID key pair by rejection sampling. In practice it never fails.
fn key(secret: &Secret) -> Option<(String, SigningKey)> {
    let number = |try_: u8| {
        let mut context = ring::digest::Context::new(&ring::digest::SHA256);
        context.update(b"rushroom push key 1\n");
        context.update(&secret.0);
        context.update(&[try_]);
        SecretKey::from_slice(context.finish().as_ref()).ok()
    };
    let key = (0..=u8::MAX).find_map(number)?;
    let public = BASE64.encode(key.public_key().to_sec1_point(false));
    Some((public, SigningKey::from(&key)))
}

/// Parses a subscription's public key and authentication secret.
fn subscription_keys(to: &PushSubscription) -> Option<(PublicKey, Auth)> {
    let key = PublicKey::from_sec1_bytes(&BASE64.decode(&to.key).ok()?).ok()?;
    let auth = BASE64.decode(&to.auth).ok()?;
    Some((key, auth.try_into().ok()?))
}

/// Builds the VAPID JWT for one service. Signatures are deterministic (RFC 6979), so all nodes send the same token
/// throughout a period. It stays valid for one more period.
fn vapid_token(signer: &SigningKey, aud: &str, contact: &str, now_s: u64) -> String {
    let exp = (now_s / VAPID_PERIOD_S + 2) * VAPID_PERIOD_S;
    let mut claims = serde_json::json!({"aud": aud, "exp": exp});
    if !contact.is_empty() {
        claims["sub"] = contact.into();
    }
    let encode = |json: &serde_json::Value| BASE64.encode(json.to_string());
    let text = format!(
        "{}.{}",
        encode(&serde_json::json!({"typ": "JWT", "alg": "ES256"})),
        encode(&claims)
    );
    let signature: Signature = signer.sign(text.as_bytes());
    format!("{text}.{}", BASE64.encode(signature.to_bytes()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sender_with(options: &Options) -> PushSender {
        PushSender::new(options, Egress::unrestricted())
    }

    #[test]
    fn only_allowed_services_are_contacted() {
        let post = sender_with(&Options {
            push: router_core::options::PushOptions::allowing([
                "push.example",
                "*.notify.example",
                "http://127.0.0.1:9",
            ]),
            ..Options::default()
        });
        for (endpoint, expected) in [
            ("https://push.example/a", true),
            ("https://sub.push.example/a", false),
            ("https://a.notify.example/", true),
            ("https://notify.example/", false),
            ("https://evilnotify.example/", false),
            ("http://push.example/a", false),
            ("https://push.example:8443/a", false),
            ("https://push.example@10.0.0.1/", false),
            ("https://me@push.example/", false),
            ("http://127.0.0.1:9/x", true),
            ("http://127.0.0.1:80/x", false),
            ("file:///etc/passwd", false),
            ("push.example", false),
        ] {
            assert_eq!(post.allowed_url(endpoint).is_some(), expected, "{endpoint}");
        }
    }

    #[test]
    fn allowing_fcm_allows_its_pre_release_host() {
        for (service, expected) in [("fcm.googleapis.com", true), ("push.example", false)] {
            let sender = sender_with(&Options {
                push: router_core::options::PushOptions::allowing([service]),
                ..Options::default()
            });
            assert_eq!(
                sender.allowed_url("https://jmt17.google.com/fcm/send/a").is_some(),
                expected
            );
            assert!(sender.allowed_url("https://other.google.com/a").is_none());
        }
    }

    #[test]
    fn the_vapid_token_changes_once_an_hour() {
        let signer = SigningKey::from(&SecretKey::from_slice(&[7; 32]).unwrap());
        let token = |now_s| vapid_token(&signer, "https://push.example", "", now_s);
        assert_eq!(token(3_600), token(7_199));
        assert_ne!(token(7_199), token(7_200));
        let claims = BASE64.decode(token(7_199).split('.').nth(1).unwrap()).unwrap();
        let claims: serde_json::Value = serde_json::from_slice(&claims).unwrap();
        assert_eq!(claims["exp"], 10_800);
    }
}
