//! The interface between the resolver and a source of settings.

use crate::ConfigError;
use crate::value::{TomlType, Value};

/// The unparsed value of one setting.
#[derive(Clone, Debug)]
pub struct Setting {
    /// The value as text.
    pub text: String,
    /// The origin: file and line, variable or flag.
    pub origin: String,
    /// The TOML type, or `None` for an untyped source.
    pub(crate) toml_type: Option<TomlType>,
}

impl Setting {
    /// An untyped value.
    pub(crate) fn untyped(text: &str, origin: String) -> Setting {
        Setting {
            text: text.to_string(),
            origin,
            toml_type: None,
        }
    }

    /// Checks the TOML type, if there is one, and parses the value.
    pub fn read<T: Value>(&self) -> Result<T, String> {
        match self.toml_type {
            Some(found) if found != T::TOML_TYPE => {
                Err(format!("expected {}, found {}", T::TOML_TYPE.name(), found.name()))
            }
            _ => T::parse(&self.text),
        }
    }
}

/// A source of settings.
pub trait Source {
    /// Looks up a key by its dotted name.
    fn get(&self, key: &str) -> Option<Setting>;
    /// Syntax errors and unknown keys in this source.
    fn errors(&self) -> Vec<ConfigError>;
}

/// The name of the environment variable for `key`.
pub(crate) fn variable(key: &str) -> String {
    format!("RUSHROOM_{}", key.replace('.', "_").to_uppercase())
}
