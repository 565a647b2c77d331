//! Validation rules on the parsed configuration: value ranges and constraints between keys.
//!
//! A rule is skipped if one of its keys failed to parse, to avoid follow-on errors. A violation lists the origin of
//! each key involved, because any of them may be the one to fix.

mod backup;
mod balances;
mod cluster;
mod gateway;
mod mail;
mod media;
mod network;
mod orders;
mod portone;
mod site;
mod stripe;

use super::{Config, ConfigError};
use std::collections::BTreeSet;

/// Parses a comma-separated list of account ids. Returns `None` if one is invalid.
pub fn parse_operators(list: &str) -> Option<Vec<auction::Id>> {
    split_list(list).map(auction::Id::parse).collect()
}

/// The trimmed, non-empty items of a comma-separated list.
pub fn split_list(text: &str) -> impl Iterator<Item = &str> {
    text.split(',').map(str::trim).filter(|part| !part.is_empty())
}

fn is_base_url(url: &str) -> bool {
    let host = url.strip_prefix("https://").or_else(|| url.strip_prefix("http://"));
    let plain = |host: &str| host.bytes().all(|b| b.is_ascii_alphanumeric() || b".-:[]".contains(&b));
    host.is_some_and(|host| !host.is_empty() && plain(host))
}

/// Whether the URL is safe from eavesdropping: HTTPS, or HTTP on loopback.
fn is_secure_url(url: &str) -> bool {
    let loopback = ["http://127.0.0.1", "http://[::1]", "http://localhost"];
    let is_prefix = |start: &&str| {
        url.strip_prefix(*start)
            .is_some_and(|rest| rest.is_empty() || rest.starts_with([':', '/']))
    };
    url.starts_with("https://") || loopback.iter().any(is_prefix)
}

/// One validation rule.
struct Rule {
    /// The keys that the rule reads. The error is reported under the first.
    keys: &'static [&'static str],
    /// The condition that a valid configuration meets.
    is_valid: fn(&Config) -> bool,
    /// The error message.
    message: &'static str,
}

fn all_rules() -> impl Iterator<Item = &'static Rule> {
    [
        cluster::RULES,
        site::RULES,
        orders::RULES,
        media::RULES,
        backup::RULES,
        network::RULES,
        balances::RULES,
        gateway::RULES,
        mail::RULES,
        portone::RULES,
        stripe::RULES,
    ]
    .into_iter()
    .flatten()
}

/// Appends an error to `errors` for each violated rule.
pub(super) fn check(config: &Config, errors: &mut Vec<ConfigError>) {
    let unparsed: BTreeSet<String> = errors.iter().map(|error| error.key.clone()).collect();
    for rule in all_rules().filter(|r| !(r.is_valid)(config)) {
        if rule.keys.iter().any(|key| unparsed.contains(*key)) {
            continue;
        }
        let origin = match rule.keys {
            [key] => config.origin(key).to_string(),
            keys => {
                let each: Vec<String> = keys
                    .iter()
                    .map(|key| format!("{key}: {}", config.origin(key)))
                    .collect();
                each.join(", ")
            }
        };
        errors.push(ConfigError::new(rule.keys[0], origin, rule.message));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::KEYS;

    #[test]
    fn rules_refer_only_to_existing_keys() {
        for key in all_rules().flat_map(|r| r.keys) {
            assert!(KEYS.iter().any(|k| k.name == *key), "{key}");
        }
    }
}
