//! The `payments.portone` keys as the client's settings, and their validation rules.

use super::{Rule, is_base_url, is_secure_url, split_list};
use crate::{Config, PaymentsProvider};
use portone_client::{API_URL, BROWSER_SDK_URL, Channels, MIN_SIGNING_SECRET_BYTES, Mode, Secrets, Settings};

const NOT_A_CHANNEL: &str = "must be a channel key from PortOne's console, which starts with channel-key-";

impl Config {
    /// `None` if `payments.portone.mode` is not set.
    #[must_use]
    pub fn portone_mode(&self) -> Option<Mode> {
        match self.payments_portone_mode.as_str() {
            "test" => Some(Mode::Test),
            "live" => Some(Mode::Live),
            _ => None,
        }
    }

    /// Validation ensures that they are complete only if PortOne is the provider.
    #[must_use]
    pub fn portone_settings(&self) -> Settings {
        let list = |text: &str| -> Vec<String> { split_list(text).map(String::from).collect() };
        let given = |text: &str| (!text.is_empty()).then(|| text.to_owned());
        Settings {
            url: self.payments_portone_url.clone(),
            browser_sdk_url: self.payments_portone_browser_sdk_url.clone(),
            secrets: Secrets {
                api_secret: self.payments_portone_api_secret.clone(),
                webhook_secrets: list(&self.payments_portone_webhook_secret),
                signing_secrets: list(&self.payments_portone_signing_secret),
            },
            store_id: self.payments_portone_store_id.clone(),
            mode: self.portone_mode().unwrap_or(Mode::Live),
            channels: Channels {
                card: given(&self.payments_portone_card_channel_key),
                kakao_pay: given(&self.payments_portone_kakao_pay_channel_key),
                naver_pay: given(&self.payments_portone_naver_pay_channel_key),
                toss_pay: given(&self.payments_portone_toss_pay_channel_key),
                billing: given(&self.payments_portone_billing_channel_key),
            },
            public_url: self.auth_url.clone(),
            form_origin: given(&self.payments_portone_form_origin),
            site: given(&self.payments_portone_site).unwrap_or_else(|| self.auth_url.clone()),
        }
    }
}

fn uses_portone(config: &Config) -> bool {
    config.payments_provider == PaymentsProvider::PortOne
}

fn is_live(config: &Config) -> bool {
    config.portone_mode() == Some(Mode::Live)
}

fn is_id(text: &str, prefix: &str) -> bool {
    let rest = text.strip_prefix(prefix).unwrap_or_default();
    !rest.is_empty() && rest.bytes().all(|byte| byte.is_ascii_graphic())
}

fn is_channel_or_empty(key: &str) -> bool {
    key.is_empty() || is_id(key, "channel-key-")
}

fn has_page_channel(config: &Config) -> bool {
    let channels = config.portone_settings().channels;
    [channels.card, channels.kakao_pay, channels.naver_pay, channels.toss_pay]
        .iter()
        .any(Option::is_some)
}

/// Two secrets on separate lines would otherwise count as one, which verifies neither's payments.
fn is_signing_secret(secret: &str) -> bool {
    secret.len() >= MIN_SIGNING_SECRET_BYTES && !secret.contains(char::is_whitespace)
}

fn is_script_url(url: &str) -> bool {
    is_secure_url(url) && reqwest::Url::parse(url).is_ok_and(|url| url.username().is_empty())
}

fn is_second_origin(config: &Config) -> bool {
    let text = &config.payments_portone_form_origin;
    let Ok(url) = reqwest::Url::parse(text) else {
        return text.is_empty();
    };
    let site = reqwest::Url::parse(&config.auth_url);
    let is_other_host = site.is_ok_and(|site| site.host() != url.host());
    is_secure_url(text) && url.origin().ascii_serialization() == *text && is_other_host
}

/// Whether the list has an item, and only valid ones.
fn lists_only(list: &str, is_valid: fn(&str) -> bool) -> bool {
    split_list(list).next().is_some() && split_list(list).all(is_valid)
}

pub(super) const RULES: &[Rule] = &[
    Rule {
        keys: &["payments.portone.form_origin", "auth.url"],
        is_valid: is_second_origin,
        message: "must be an https origin without a path, whose host differs from that of auth.url",
    },
    Rule {
        keys: &["payments.portone.mode", "payments.provider"],
        is_valid: |c| c.portone_mode().is_some() || (c.payments_portone_mode.is_empty() && !uses_portone(c)),
        message: "must be test or live, like the channels in PortOne's console",
    },
    Rule {
        keys: &["payments.portone.store_id", "payments.provider"],
        is_valid: |c| !uses_portone(c) || is_id(&c.payments_portone_store_id, "store-"),
        message: "must be the store id from PortOne's console, which starts with store-",
    },
    Rule {
        keys: &["payments.portone.api_secret", "payments.provider"],
        is_valid: |c| !uses_portone(c) || is_id(&c.payments_portone_api_secret, ""),
        message: "must be PortOne's V2 API secret, which is printable ASCII without spaces",
    },
    Rule {
        keys: &["payments.portone.webhook_secret", "payments.provider"],
        is_valid: |c| {
            !uses_portone(c) || lists_only(&c.payments_portone_webhook_secret, portone_client::is_webhook_secret)
        },
        message: "must be a comma-separated list of PortOne's webhook secrets, each whsec_ followed by Base64",
    },
    Rule {
        keys: &["payments.portone.signing_secret", "payments.provider"],
        is_valid: |c| !uses_portone(c) || lists_only(&c.payments_portone_signing_secret, is_signing_secret),
        message: "must be a comma-separated list of secrets of at least 32 bytes; use `openssl rand -hex 32`",
    },
    Rule {
        keys: &["payments.portone.card_channel_key", "payments.provider"],
        is_valid: |c| !uses_portone(c) || has_page_channel(c),
        message: "must be set, unless the payment page has a channel for Kakao Pay, Naver Pay or Toss Pay",
    },
    Rule {
        keys: &["payments.portone.card_channel_key"],
        is_valid: |c| is_channel_or_empty(&c.payments_portone_card_channel_key),
        message: NOT_A_CHANNEL,
    },
    Rule {
        keys: &["payments.portone.kakao_pay_channel_key"],
        is_valid: |c| is_channel_or_empty(&c.payments_portone_kakao_pay_channel_key),
        message: NOT_A_CHANNEL,
    },
    Rule {
        keys: &["payments.portone.naver_pay_channel_key"],
        is_valid: |c| is_channel_or_empty(&c.payments_portone_naver_pay_channel_key),
        message: NOT_A_CHANNEL,
    },
    Rule {
        keys: &["payments.portone.toss_pay_channel_key"],
        is_valid: |c| is_channel_or_empty(&c.payments_portone_toss_pay_channel_key),
        message: NOT_A_CHANNEL,
    },
    Rule {
        keys: &["payments.portone.billing_channel_key"],
        is_valid: |c| is_channel_or_empty(&c.payments_portone_billing_channel_key),
        message: NOT_A_CHANNEL,
    },
    Rule {
        keys: &["payments.portone.url"],
        is_valid: |c| is_base_url(&c.payments_portone_url) && is_secure_url(&c.payments_portone_url),
        message: "must be an https base URL without a path (http is allowed only on loopback)",
    },
    Rule {
        keys: &["payments.portone.url", "payments.portone.mode"],
        is_valid: |c| !is_live(c) || c.payments_portone_url == API_URL,
        message: "must be https://api.portone.io in live mode, so that the secret is sent nowhere else",
    },
    Rule {
        keys: &["payments.portone.browser_sdk_url"],
        is_valid: |c| is_script_url(&c.payments_portone_browser_sdk_url),
        message: "must be an https URL (http is allowed only on loopback)",
    },
    Rule {
        keys: &["payments.portone.browser_sdk_url", "payments.portone.mode"],
        is_valid: |c| !is_live(c) || c.payments_portone_browser_sdk_url == BROWSER_SDK_URL,
        message: "must keep its default in live mode, because the script runs in buyers' sessions",
    },
    Rule {
        keys: &["auth.url", "payments.provider"],
        is_valid: |c| !uses_portone(c) || !c.auth_url.is_empty(),
        message: "must be set when payments.provider is portone, because PortOne's windows return to it",
    },
    Rule {
        keys: &["auth.url", "payments.portone.mode"],
        is_valid: |c| !uses_portone(c) || !is_live(c) || !c.auth_url.starts_with("http://"),
        message: "must use https when payments.portone.mode is live",
    },
];

#[cfg(test)]
mod tests {
    use crate::{Config, ConfigError, Flags, TomlFile, Update, read};

    const VALID: &str = "auth.url = 'https://a.example'
        [payments]
        provider = 'portone'
        [payments.portone]
        mode = 'test'
        store_id = 'store-1'
        api_secret = 'hidden'
        webhook_secret = 'whsec_hiddenhiddenhiddenhiddenhidden00'
        signing_secret = 'hidden-hidden-hidden-hidden-hidden'
        card_channel_key = 'channel-key-1'";
    const TEST: &str = "payments.portone.mode=test";
    const LIVE: &str = "payments.portone.mode=live";

    fn config_with(changes: &[&str]) -> Result<Config, Vec<ConfigError>> {
        let changes: Vec<String> = changes.iter().map(ToString::to_string).collect();
        read(&[&TomlFile::parse("file", VALID), &Flags::parse(&changes)])
    }

    #[test]
    fn a_wrong_portone_setting_is_reported_under_its_key_without_its_value() {
        let cases: &[(&str, &[&str])] = &[
            ("payments.portone.toss_pay_channel_key=channel-key-2", &[TEST, LIVE]),
            ("payments.portone.url=http://127.0.0.1:1", &[TEST]),
            ("payments.portone.browser_sdk_url=http://127.0.0.1:1/sdk.js", &[TEST]),
            ("auth.url=http://localhost", &[TEST]),
            ("auth.url=", &[]),
            ("bidders.min_level=card", &[]),
            ("payments.portone.mode=", &[]),
            ("payments.portone.mode=sandbox", &[]),
            ("payments.portone.store_id=imp123", &[]),
            ("payments.portone.api_secret=", &[]),
            ("payments.portone.webhook_secret=,", &[]),
            ("payments.portone.webhook_secret=whsec_hidden!", &[]),
            ("payments.portone.signing_secret=hidden", &[]),
            ("payments.portone.card_channel_key=", &[]),
            ("payments.portone.billing_channel_key=hidden", &[]),
            ("payments.portone.url=http://a.example", &[]),
            ("payments.portone.browser_sdk_url=http://a.example/sdk.js", &[]),
        ];
        for &(change, valid_modes) in cases {
            for mode in [TEST, LIVE] {
                let errors = config_with(&[mode, change]).err().unwrap_or_default();
                assert_eq!(
                    errors.is_empty(),
                    valid_modes.contains(&mode),
                    "{mode} {change}: {errors:?}"
                );
                for error in errors {
                    assert!(
                        change.starts_with(&error.key) && !error.to_string().contains("hidden"),
                        "{error}"
                    );
                }
            }
        }
        assert!(
            config_with(&[
                "bidders.min_level=card",
                "payments.portone.billing_channel_key=channel-key-2"
            ])
            .is_ok()
        );
    }

    #[test]
    fn portone_implies_bank_files_and_other_providers_can_choose_them() {
        let has_files = |changes: &[&str]| config_with(changes).unwrap().bank_files().is_some();
        assert!(has_files(&[]));
        assert!(!has_files(&["payments.provider=direct"]));
        assert!(has_files(&["payments.provider=direct", "payments.payouts=bank_file"]));
    }

    #[test]
    fn portone_secrets_are_reloaded_within_one_store_mode_and_url() {
        let running = config_with(&[]).unwrap();
        let reloaded_with = |change: &str| {
            let new = config_with(&["payments.portone.api_secret=new", change]).unwrap();
            Update::between(&running, new).unwrap().reloaded
        };
        assert_eq!(reloaded_with(TEST), ["payments.portone.api_secret"]);
        for change in [
            LIVE,
            "payments.portone.store_id=store-2",
            "payments.portone.url=http://localhost",
            "payments.provider=direct",
        ] {
            assert!(reloaded_with(change).is_empty(), "{change}");
        }
    }
}
