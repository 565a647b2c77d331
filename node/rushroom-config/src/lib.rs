//! Node configuration, layered from a TOML file, environment variables and flags.
//!
//! ```text
//!   file, RUSHROOM_*, --set  --Source-->  keys (one table)  -->  cross-key rules  -->  Config | all errors
//! ```
//!
//! All errors are reported at once, before any port is bound. Unknown keys are errors, so typos are not ignored.

#![allow(missing_docs, reason = "items are public only for the other crates of the node")]

mod address;
mod announce;
mod derived;
mod keys;
mod preflight;
mod render;
mod resolve;
pub mod secrets;
mod service_links;
mod source;
mod update;
mod validate;
mod value;
mod warnings;

pub use address::{host, is_wildcard};
pub use derived::StoreLocation;
pub use keys::{Config, KEYS};
pub use preflight::preflight;
pub use render::{default_file, reference_page, settings_file};
pub use resolve::Source;
pub use service_links::is_service_link;
pub use source::{Environment, Flags, TomlFile};
pub use update::Update;
pub use validate::{parse_operators, split_list};
pub use value::{LogFormat, PaymentsProvider, PayoutMethod, parse_member};

/// A configuration error or warning.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ConfigError {
    /// The setting's dotted name.
    pub key: String,
    /// The origin of the value: file and line, variable or flag.
    pub origin: String,
    /// The message for the operator.
    pub message: String,
}

impl ConfigError {
    fn new(key: &str, origin: impl Into<String>, message: impl Into<String>) -> ConfigError {
        ConfigError {
            key: key.into(),
            origin: origin.into(),
            message: message.into(),
        }
    }
}

impl std::fmt::Display for ConfigError {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} ({}): {}", self.key, self.origin, self.message)
    }
}

/// Parses and validates the configuration. Later sources override earlier ones.
pub fn read(sources: &[&dyn Source]) -> Result<Config, Vec<ConfigError>> {
    let mut errors: Vec<ConfigError> = sources.iter().flat_map(|s| s.errors()).collect();
    let mut config = Config::parse(sources, &mut errors);
    if let Some(config) = &mut config {
        if let Some(origin) = address::canonical_origin(&config.auth_url) {
            config.auth_url = origin;
        }
        validate::check(config, &mut errors);
    }
    match config {
        Some(config) if errors.is_empty() => Ok(config),
        _ => Err(errors),
    }
}

impl Config {
    /// The file and line, variable or flag that sets `key`, or `default`.
    fn origin(&self, key: &str) -> &str {
        self.origins.get(key).map_or("default", String::as_str)
    }

    /// Whether a file, a variable or a flag sets `key`.
    pub fn is_set(&self, key: &str) -> bool {
        self.origins.contains_key(key)
    }
}

#[cfg(test)]
mod tests;
