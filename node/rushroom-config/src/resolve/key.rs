//! The metadata of a setting: one row of the table in `keys`.

use crate::value::TomlType;

/// A property that few settings have.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Flag {
    /// The value is a secret, so it can also be read from a file.
    Sensitive,
    /// The node adapts the value while the setting is unset.
    Adaptive,
}

/// The metadata of one setting.
#[derive(Debug)]
pub struct Key {
    /// Dotted name.
    pub name: &'static str,
    /// The type's name in the reference.
    pub(crate) type_name: &'static str,
    pub(crate) toml_type: TomlType,
    pub(crate) default: fn() -> String,
    /// Unit, or empty.
    pub(crate) unit: &'static str,
    pub(crate) description: &'static str,
    pub(crate) flags: &'static [Flag],
}

impl Key {
    /// The default, in the syntax of `--set`.
    pub(crate) fn default_text(&self) -> String {
        (self.default)()
    }

    /// The description for the reference and for generated files.
    pub(crate) fn help(&self) -> String {
        let note = if self.is_sensitive() { " Sensitive." } else { "" };
        format!("{}{note}", self.description)
    }

    fn is_sensitive(&self) -> bool {
        self.flags.contains(&Flag::Sensitive)
    }

    /// For a sensitive setting, the key that names a file to read the value from instead.
    pub fn file_key(&self) -> Option<String> {
        self.is_sensitive().then(|| format!("{}_file", self.name))
    }

    /// Whether the node adapts the setting while it is unset. Setting it, even to its default, pins the value.
    pub(crate) fn is_adaptive(&self) -> bool {
        self.flags.contains(&Flag::Adaptive)
    }
}
