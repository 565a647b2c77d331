//! The validation rules of sign-in, the site's links, webhooks and clients' rate limits.

use super::{Rule, is_base_url, is_secure_url, parse_operators, split_list};
use crate::address::has_path;

pub(super) const RULES: &[Rule] = &[
    Rule {
        keys: &["auth.url"],
        is_valid: |c| !has_path(&c.auth_url),
        message: "must not have a path, because hosting under a subpath is not supported; use a subdomain, such as https://auction.example.com",
    },
    Rule {
        keys: &["auth.url"],
        is_valid: |c| c.auth_url.is_empty() || has_path(&c.auth_url) || is_base_url(&c.auth_url),
        message: "must be a base URL without a path, such as https://auction.example.com",
    },
    Rule {
        keys: &["auth.oidc_issuer", "auth.oidc"],
        is_valid: |c| c.auth_oidc_issuer.is_empty() == c.auth_oidc.is_empty(),
        message: "must be set together with auth.oidc",
    },
    Rule {
        keys: &["auth.oidc_issuer"],
        is_valid: |c| c.auth_oidc_issuer.is_empty() || is_secure_url(&c.auth_oidc_issuer),
        message: "must use https, or an eavesdropper could impersonate any user (http is allowed only on loopback)",
    },
    Rule {
        keys: &["site.terms_url", "site.privacy_url", "site.contact_url"],
        is_valid: |c| {
            let is_link = |url: &str| {
                ["https://", "http://", "mailto:"]
                    .iter()
                    .any(|scheme| url.starts_with(scheme))
            };
            let urls = [&c.site_terms_url, &c.site_privacy_url, &c.site_contact_url];
            urls.iter().all(|url| url.is_empty() || is_link(url))
        },
        message: "must start with https://, http:// or mailto:",
    },
    Rule {
        keys: &["auth.oidc_scopes"],
        is_valid: |c| c.auth_oidc_scopes.split(' ').any(|scope| scope == "openid"),
        message: "must be separated by spaces and include openid",
    },
    Rule {
        keys: &["auth.oidc_algorithms"],
        is_valid: |c| {
            let is_usable = |name: &str| {
                matches!(name, "RS256" | "ES256" | "EdDSA") || (name == "HS256" && !c.auth_oidc_secret.is_empty())
            };
            let names = || split_list(&c.auth_oidc_algorithms);
            names().next().is_some() && names().all(is_usable)
        },
        message: "must list one or more of RS256, ES256, EdDSA and HS256, and HS256 needs auth.oidc_secret",
    },
    Rule {
        keys: &["auth.token_s", "auth.session_days"],
        is_valid: |c| (30..=86_400).contains(&c.auth_token_s) && (1..=3_650).contains(&c.auth_session_days),
        message: "must be between 30 and 86400, and auth.session_days between 1 and 3650",
    },
    Rule {
        keys: &["webhooks.endpoints"],
        is_valid: |c| router_core::webhook_endpoint::WebhookEndpoint::parse_list(&c.webhooks_endpoints).is_ok(),
        message: "must list up to 8 distinct http or https URLs, each followed by whsec_ secrets of 24 to 64 bytes",
    },
    Rule {
        keys: &["webhooks.retry_ms"],
        is_valid: |c| (1..=10_000).contains(&c.webhooks_retry_ms),
        message: "must be between 1 and 10000",
    },
    Rule {
        keys: &["auth.operators"],
        is_valid: |c| parse_operators(&c.auth_operators).is_some(),
        message: "must be a comma-separated list of account ids",
    },
    Rule {
        keys: &["limits.bids_per_s", "limits.frames_per_s", "limits.address_sockets"],
        is_valid: |c| c.limits_bids_per_s > 0 && c.limits_frames_per_s > 0 && c.limits_address_sockets > 0,
        message: "each of these must be at least 1, or no user can bid",
    },
    Rule {
        keys: &["limits.reads_per_s"],
        is_valid: |c| c.limits_reads_per_s > 0,
        message: "must be at least 1, or guests cannot search",
    },
];
