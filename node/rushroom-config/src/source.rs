//! Configuration sources: a TOML file, environment variables and `--set` flags, behind one trait for unit testing.
//!
//! Later sources override earlier ones: defaults, the file, `RUSHROOM_*`, then `--set`. A source yields raw text and
//! its origin (file and line, variable or flag), and `resolve` parses the text. Only TOML values are typed, and the type
//! is enforced: `zone = 3` is not a string, and `"8080"` is not a number.

use super::ConfigError;
use super::keys::accepted_names;
use super::resolve::{Setting, Source, variable};
use super::service_links::is_service_link;
use super::value::TomlType;
use std::collections::BTreeMap;
use toml::de::{DeTable, DeValue};

/// The setting that `name` is a likely typo of. `spell` converts a key to the syntax of `name`.
fn suggestion(name: &str, spell: fn(&str) -> String) -> Option<String> {
    let candidates = accepted_names().map(|key| (strsim::levenshtein(&spell(key), name), key));
    let (distance, key) = candidates.min()?;
    (distance <= MAX_TYPO_DISTANCE).then(|| spell(key))
}

fn unknown_setting(name: &str, origin: &str, suggestion: Option<String>) -> ConfigError {
    let hint = suggestion.map(|key| format!("; did you mean {key}?"));
    let message = format!(
        "unknown setting (CHANGELOG.md lists the removed ones){}",
        hint.unwrap_or_default()
    );
    ConfigError::new(name, origin, message)
}

fn unknown_key(key: &str, origin: &str) -> ConfigError {
    unknown_setting(key, origin, suggestion(key, str::to_owned))
}

fn is_key(name: &str) -> bool {
    accepted_names().any(|key| key == name)
}

/// The section of every accepted name.
fn sections() -> impl Iterator<Item = &'static str> {
    accepted_names().filter_map(|name| name.rsplit_once('.').map(|(section, _)| section))
}

/// Maximum edit distance at which a name counts as a typo of a known key.
const MAX_TYPO_DISTANCE: usize = 2;

/// A TOML file, flattened to dotted keys. An array of strings becomes one string with a line per element.
#[derive(Debug)]
pub struct TomlFile {
    values: BTreeMap<String, Setting>,
    errors: Vec<ConfigError>,
}

/// Whether a character is an invisible space or a typographic quote, as copying from a web page brings them.
fn is_paste_artifact(c: &char) -> bool {
    !c.is_ascii() && c.is_whitespace() || matches!(c, '\u{feff}' | '\u{200b}'..='\u{200f}' | '\u{2018}'..='\u{201f}')
}

impl TomlFile {
    /// Parses `text`, using `name` in error messages. A file with a syntax error sets no values.
    pub fn parse(name: &str, text: &str) -> TomlFile {
        let mut file = TomlFile {
            values: BTreeMap::new(),
            errors: Vec::new(),
        };
        let lines = LineIndex { name, text };
        let (table, errors) = DeTable::parse_recoverable(text);
        for error in errors {
            // The error's own text would quote the line, which may hold a secret.
            let (offset, mut message) = (error.span().map_or(0, |s| s.start), error.message().to_owned());
            if let Some(c) = lines.line(offset).chars().find(is_paste_artifact) {
                message += &format!(" (the line has the character U+{:04X})", u32::from(c));
            }
            file.errors
                .push(ConfigError::new("TOML", lines.origin(offset), message));
        }
        file.errors
            .dedup_by(|one, other| one.origin == other.origin && one.message == other.message);
        if file.errors.is_empty() {
            file.flatten("", table.get_ref(), &lines);
        }
        file
    }

    fn flatten(&mut self, path: &str, table: &DeTable<'_>, lines: &LineIndex<'_>) {
        for (key, value) in table {
            let name = key.get_ref();
            let dotted = if path.is_empty() {
                name.to_string()
            } else {
                format!("{path}.{name}")
            };
            let origin = lines.origin(key.span().start);
            let (toml_type, text) = match value.get_ref() {
                DeValue::Table(inner) => {
                    if inner.is_empty() && !sections().any(|section| section == dotted) {
                        self.errors.push(unknown_key(&dotted, &origin));
                    }
                    self.flatten(&dotted, inner, lines);
                    continue;
                }
                DeValue::Array(items) => match items.iter().map(|i| i.get_ref().as_str()).collect::<Option<Vec<_>>>() {
                    Some(texts) => (TomlType::StringArray, texts.join("\n")),
                    None => (TomlType::Other, String::new()),
                },
                DeValue::String(text) => (TomlType::String, text.to_string()),
                DeValue::Boolean(boolean) => (TomlType::Boolean, boolean.to_string()),
                DeValue::Integer(integer) => (TomlType::Integer, decimal(integer.as_str(), integer.radix())),
                DeValue::Float(_) | DeValue::Datetime(_) => (TomlType::Other, String::new()),
            };
            if !is_key(&dotted) {
                self.errors.push(unknown_key(&dotted, &origin));
            }
            self.values.insert(
                dotted,
                Setting {
                    text,
                    origin,
                    toml_type: Some(toml_type),
                },
            );
        }
    }
}

/// Converts a TOML integer to decimal. Invalid text is returned unchanged, and the key's parser rejects it.
fn decimal(text: &str, radix: u32) -> String {
    i128::from_str_radix(text, radix).map_or_else(|_| text.to_string(), |n| n.to_string())
}

/// Maps byte offsets to `file:line`.
struct LineIndex<'a> {
    name: &'a str,
    text: &'a str,
}

impl LineIndex<'_> {
    fn index(&self, offset: usize) -> usize {
        self.text.bytes().take(offset).filter(|b| *b == b'\n').count()
    }

    fn origin(&self, offset: usize) -> String {
        format!("{}:{}", self.name, 1 + self.index(offset))
    }

    fn line(&self, offset: usize) -> &str {
        self.text.lines().nth(self.index(offset)).unwrap_or_default()
    }
}

impl Source for TomlFile {
    fn get(&self, key: &str) -> Option<Setting> {
        self.values.get(key).cloned()
    }
    fn errors(&self) -> Vec<ConfigError> {
        self.errors.clone()
    }
}

/// The environment: `node.id` is `RUSHROOM_NODE_ID`.
pub struct Environment(BTreeMap<String, String>);

/// Read by `rushroom admin`. They look like keys of the `admin` section, and may share an environment with a node.
const ADMIN_CLI_VARIABLES: [&str; 3] = ["RUSHROOM_ADMIN_CA", "RUSHROOM_ADMIN_CERT", "RUSHROOM_ADMIN_KEY"];

/// Sections that have no keys any more. Their variables would otherwise pass for those of another tool.
const REMOVED_SECTIONS: [&str; 1] = ["lanes"];

impl Environment {
    /// The environment of this process.
    pub fn from_process() -> Environment {
        let text = |s: std::ffi::OsString| s.to_string_lossy().into_owned();
        Environment::from_vars(std::env::vars_os().map(|(name, value)| (text(name), text(value))))
    }

    /// Keeps the `RUSHROOM_*` variables among `vars`, except those of the admin CLI and of linked services.
    pub(crate) fn from_vars(vars: impl IntoIterator<Item = (String, String)>) -> Environment {
        let prefixed: BTreeMap<_, _> = vars
            .into_iter()
            .filter(|(name, _)| name.starts_with("RUSHROOM_"))
            .collect();
        let mut settings = prefixed.clone();
        settings.retain(|name, _| !ADMIN_CLI_VARIABLES.contains(&name.as_str()) && !is_service_link(name, &prefixed));
        Environment(settings)
    }
}

impl Source for Environment {
    fn get(&self, key: &str) -> Option<Setting> {
        let name = variable(key);
        self.0.get(&name).map(|text| Setting::untyped(text, name))
    }

    /// Other tools share the prefix (`RUSHROOM_BIN`, `RUSHROOM_NETNS`). An unknown variable is therefore an error only
    /// if it names a configuration section or looks like a typo of a key.
    fn errors(&self) -> Vec<ConfigError> {
        let is_known = |name: &str| accepted_names().any(|key| variable(key) == name);
        let mut errors = Vec::new();
        for name in self.0.keys().filter(|name| !is_known(name)) {
            let similar = suggestion(name, variable);
            let is_in = |section| name.starts_with(&(variable(section) + "_"));
            if similar.is_some() || sections().chain(REMOVED_SECTIONS).any(is_in) {
                errors.push(unknown_setting(name, "environment", similar));
            }
        }
        errors
    }
}

/// `--set key=value` flags. The last one for a key wins.
#[derive(Debug, Default)]
pub struct Flags {
    values: BTreeMap<String, String>,
    errors: Vec<ConfigError>,
}

impl Flags {
    /// Parses `key=value` arguments.
    pub fn parse(pairs: &[String]) -> Flags {
        let mut flags = Flags::default();
        for pair in pairs {
            match pair.split_once('=').map(|(key, value)| (key.trim(), value.trim())) {
                Some((key, value)) => {
                    if !is_key(key) {
                        flags.errors.push(unknown_key(key, "--set"));
                    }
                    flags.values.insert(key.to_string(), value.to_string());
                }
                None => flags
                    .errors
                    .push(ConfigError::new(leading_key(pair), "--set", "expected key=value")),
            }
        }
        flags
    }
}

/// The key at the start of an argument that lacks `=`. The rest is never printed, because it may be a secret.
fn leading_key(pair: &str) -> &str {
    let matching = accepted_names().filter(|key| pair.trim_start().starts_with(key));
    matching.max_by_key(|key| key.len()).unwrap_or("a setting")
}

impl Source for Flags {
    fn get(&self, key: &str) -> Option<Setting> {
        self.values.get(key).map(|text| Setting::untyped(text, "--set".into()))
    }
    fn errors(&self) -> Vec<ConfigError> {
        self.errors.clone()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paste_artifacts_are_named_with_their_line() {
        for (text, origin, cause) in [
            ("[node]\nid\u{a0}= 1\n", "file:2", "U+00A0"),
            ("[node]\nid =\u{a0}1\n", "file:2", "U+00A0"),
            ("[node]\n\u{feff}id = 1\n", "file:2", "U+FEFF"),
            ("[node]\nzone = \u{201c}a\u{201d}\n", "file:2", "U+201C"),
            ("[node]\nzone = \"a\u{201d}\n", "file:2", "U+201D"),
            ("```toml\n[node]\nid = 1\n```\n", "file:1", "expected `=`"),
        ] {
            let errors = TomlFile::parse("file", text).errors;
            let is_named = |error: &ConfigError| error.origin == origin && error.message.contains(cause);
            assert!(errors.iter().any(is_named), "{text:?}: {errors:?}");
        }
    }

    #[test]
    fn no_other_character_of_a_value_is_named() {
        let errors = TomlFile::parse("file", "[cluster]\nsecret = \"비밀번호★\n").errors;
        assert!(!errors.is_empty());
        assert!(errors.iter().all(|error| !error.message.contains("U+")), "{errors:?}");
    }

    #[test]
    fn a_leading_byte_order_mark_is_skipped() {
        let file = TomlFile::parse("file", "\u{feff}[node]\r\nid = 1\r\n");
        assert!(file.errors.is_empty(), "{:?}", file.errors);
        assert_eq!(file.get("node.id").map(|setting| setting.text).as_deref(), Some("1"));
    }
}
