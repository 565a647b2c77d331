//! The operator's settings. The types that hold secrets have no `Debug`, so that a secret cannot reach a log.

use base64::{Engine as _, engine::general_purpose::STANDARD_NO_PAD};

/// The base URL of PortOne's API.
pub const API_URL: &str = "https://api.portone.io";
/// The script that opens PortOne's payment window.
pub const BROWSER_SDK_URL: &str = "https://cdn.portone.io/v2/browser-sdk.js";
/// The minimum length of each of [`Secrets::signing_secrets`].
pub const MIN_SIGNING_SECRET_BYTES: usize = 32;

/// The kind of channel whose payments count. One store and one API secret serve both kinds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mode {
    /// Test channels.
    Test,
    /// Real money.
    Live,
}

/// The secrets, which can be replaced while a node runs.
#[derive(Clone)]
pub struct Secrets {
    /// The V2 API secret.
    pub api_secret: String,
    /// A webhook may be signed with any of these.
    pub webhook_secrets: Vec<String>,
    /// The operator's own keys for the data that passes through buyers' browsers. The first signs, and all verify.
    pub signing_secrets: Vec<String>,
}

impl Secrets {
    /// Fails with the cause if a secret is missing or malformed.
    pub fn validate(&self) -> Result<(), String> {
        if self.api_secret.is_empty() || !self.api_secret.bytes().all(|byte| byte.is_ascii_graphic()) {
            return Err("PortOne's API secret must be set, in ASCII without spaces".into());
        }
        if self.webhook_secrets.iter().any(|secret| !is_webhook_secret(secret)) {
            return Err("a PortOne webhook secret must be base64, with or without the prefix whsec_".into());
        }
        let shortest = self.signing_secrets.iter().map(String::len).min().unwrap_or(0);
        if shortest < MIN_SIGNING_SECRET_BYTES {
            return Err(format!(
                "PortOne needs a signing secret of at least {MIN_SIGNING_SECRET_BYTES} bytes; make one with \
                 `openssl rand -hex 32`"
            ));
        }
        Ok(())
    }
}

/// Whether the text has the form of a webhook secret.
#[must_use]
pub fn is_webhook_secret(text: &str) -> bool {
    webhook_key(text).is_some()
}

/// The HMAC key in a Standard Webhooks secret.
pub(crate) fn webhook_key(secret: &str) -> Option<Vec<u8>> {
    let encoded = secret.strip_prefix("whsec_").unwrap_or(secret).trim_end_matches('=');
    STANDARD_NO_PAD.decode(encoded).ok().filter(|key| !key.is_empty())
}

/// The channel key of each method that the site offers. All of these methods settle at once.
#[derive(Clone, Debug, Default)]
pub struct Channels {
    /// For cards on the payment page.
    pub card: Option<String>,
    /// For Kakao Pay.
    pub kakao_pay: Option<String>,
    /// For Naver Pay.
    pub naver_pay: Option<String>,
    /// For Toss Pay.
    pub toss_pay: Option<String>,
    /// For billing keys. Without it, the site saves no cards.
    pub billing: Option<String>,
}

/// A method on the payment page.
pub(crate) struct PageMethod<'a> {
    pub(crate) name: &'static str,
    /// PortOne's name of the wallet. `None` for cards.
    pub(crate) wallet: Option<&'static str>,
    pub(crate) channel_key: &'a str,
}

impl Channels {
    pub(crate) fn page_methods(&self) -> Vec<PageMethod<'_>> {
        let all = [
            ("card", None, self.card.as_deref()),
            ("kakao_pay", Some("KAKAOPAY"), self.kakao_pay.as_deref()),
            ("naver_pay", Some("NAVERPAY"), self.naver_pay.as_deref()),
            ("toss_pay", Some("TOSSPAY"), self.toss_pay.as_deref()),
        ];
        all.into_iter()
            .filter_map(|(name, wallet, key)| {
                key.map(|channel_key| PageMethod {
                    name,
                    wallet,
                    channel_key,
                })
            })
            .collect()
    }
}

/// How to reach PortOne, and how its payment window returns to the site.
#[derive(Clone)]
pub struct Settings {
    /// The API's base URL, without a path.
    pub url: String,
    /// The URL of the browser SDK.
    pub browser_sdk_url: String,
    /// The secrets.
    pub secrets: Secrets,
    /// The store's id.
    pub store_id: String,
    /// The kind of all the channels.
    pub mode: Mode,
    /// The channels.
    pub channels: Channels,
    /// The site's public base URL, without a path.
    pub public_url: String,
    /// A second origin for the forms, on which the browser SDK cannot read users' sessions.
    pub form_origin: Option<String>,
    /// Marks this site's payments, so that several sites can share a store.
    pub site: String,
}
