//! Configuration sources: a TOML file, environment variables and `--set` flags, behind one trait for unit testing.
//!
//! Later sources override earlier ones: defaults, the file, `RUSHROOM_*`, then `--set`. A source yields raw text and
//! its origin (file and line, variable or flag), and `keys` parses the text. Only TOML values are typed, and the type
//! is enforced: `zone = 3` is not a string, and `"8080"` is not a number.

use super::value::{Shape, Value};
use super::{ConfigError, KEYS};
use std::collections::BTreeMap;
use toml::de::{DeTable, DeValue};

/// The unparsed value of one setting.
#[derive(Clone, Debug)]
pub(crate) struct Setting {
    /// The value as text.
    pub(super) text: String,
    /// The origin: file and line, variable or flag.
    pub(super) place: String,
    /// The TOML type, or `None` for an untyped source.
    shape: Option<Shape>,
}

impl Setting {
    /// An untyped value.
    fn plain(text: &str, place: String) -> Setting {
        Setting {
            text: text.to_string(),
            place,
            shape: None,
        }
    }

    /// Checks the TOML type, if there is one, and parses the value.
    pub(super) fn read<T: Value>(&self) -> Result<T, String> {
        match self.shape {
            Some(shape) if shape != T::SHAPE => Err(format!("must be {}, but is {}", T::SHAPE.words(), shape.words())),
            _ => T::parse(&self.text),
        }
    }
}

/// A source of settings.
pub(crate) trait Source {
    /// Looks up a key by its dotted name.
    fn get(&self, key: &str) -> Option<Setting>;
    /// Syntax errors and unknown keys in this source.
    fn faults(&self) -> Vec<ConfigError>;
}

/// The error for an unknown key, with a suggestion if a known key is similar.
fn unknown(key: &str, place: &str) -> ConfigError {
    let near = KEYS.iter().map(|k| (distance(k.name, key), k.name)).min();
    let hint = near
        .filter(|(far, _)| *far <= TYPOS)
        .map(|(_, name)| format!("; did you mean {name}?"));
    ConfigError {
        key: key.to_string(),
        origin: place.to_string(),
        message: format!("there is no such setting{}", hint.unwrap_or_default()),
    }
}

fn is_key(name: &str) -> bool {
    KEYS.iter().any(|k| k.name == name)
}

/// Maximum edit distance at which a name counts as a typo of a known key.
const TYPOS: usize = 2;

/// Levenshtein distance.
fn distance(a: &str, b: &str) -> usize {
    let b: Vec<char> = b.chars().collect();
    let mut row: Vec<usize> = (0..=b.len()).collect();
    for (i, x) in a.chars().enumerate() {
        let mut corner = std::mem::replace(&mut row[0], i + 1);
        for (j, y) in b.iter().enumerate() {
            let change = corner + usize::from(x != *y);
            corner = row[j + 1];
            row[j + 1] = change.min(corner + 1).min(row[j] + 1);
        }
    }
    row[b.len()]
}

/// A TOML file, flattened to dotted keys. An array of strings becomes one string with a line per element.
#[derive(Debug)]
pub(crate) struct TomlFile {
    values: BTreeMap<String, Setting>,
    faults: Vec<ConfigError>,
}

impl TomlFile {
    /// Parses `text`, using `name` in error messages. A file with a syntax error sets no values.
    pub(crate) fn parse(name: &str, text: &str) -> TomlFile {
        let mut file = TomlFile {
            values: BTreeMap::new(),
            faults: Vec::new(),
        };
        let lines = Lines { name, text };
        let (table, errors) = DeTable::parse_recoverable(text);
        for error in errors {
            let place = lines.place(error.span().map_or(0, |s| s.start));
            file.faults.push(ConfigError {
                key: "TOML".into(),
                origin: place,
                message: error.message().to_string(),
            });
        }
        if file.faults.is_empty() {
            file.flatten("", table.get_ref(), &lines);
        }
        file
    }

    fn flatten(&mut self, path: &str, table: &DeTable<'_>, lines: &Lines<'_>) {
        for (key, value) in table {
            let name = key.get_ref();
            let dotted = if path.is_empty() {
                name.to_string()
            } else {
                format!("{path}.{name}")
            };
            let place = lines.place(key.span().start);
            let (shape, text) = match value.get_ref() {
                DeValue::Table(inner) => {
                    let section = format!("{dotted}.");
                    if inner.is_empty() && !KEYS.iter().any(|k| k.name.starts_with(&section)) {
                        self.faults.push(unknown(&dotted, &place));
                    }
                    self.flatten(&dotted, inner, lines);
                    continue;
                }
                DeValue::Array(items) => match items.iter().map(|i| i.get_ref().as_str()).collect::<Option<Vec<_>>>() {
                    Some(texts) => (Shape::List, texts.join("\n")),
                    None => (Shape::Other, String::new()),
                },
                DeValue::String(text) => (Shape::Text, text.to_string()),
                DeValue::Boolean(truth) => (Shape::Truth, truth.to_string()),
                DeValue::Integer(whole) => (Shape::Whole, decimal(whole.as_str(), whole.radix())),
                DeValue::Float(_) | DeValue::Datetime(_) => (Shape::Other, String::new()),
            };
            if !is_key(&dotted) {
                self.faults.push(unknown(&dotted, &place));
            }
            self.values.insert(
                dotted,
                Setting {
                    text,
                    place,
                    shape: Some(shape),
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
struct Lines<'a> {
    name: &'a str,
    text: &'a str,
}

impl Lines<'_> {
    fn place(&self, at: usize) -> String {
        let before = self.text.as_bytes().iter().take(at);
        format!("{}:{}", self.name, 1 + before.filter(|b| **b == b'\n').count())
    }
}

impl Source for TomlFile {
    fn get(&self, key: &str) -> Option<Setting> {
        self.values.get(key).cloned()
    }
    fn faults(&self) -> Vec<ConfigError> {
        self.faults.clone()
    }
}

/// The environment: `node.id` is `RUSHROOM_NODE_ID`.
pub(crate) struct Environment(BTreeMap<String, String>);

/// Read by `rushroom admin`. They look like keys of the `admin` section, and may share an environment with a node.
const ADMIN_CLI_VARIABLES: [&str; 3] = ["RUSHROOM_ADMIN_CA", "RUSHROOM_ADMIN_CERT", "RUSHROOM_ADMIN_KEY"];

/// The name of the environment variable for `key`.
pub(crate) fn variable(key: &str) -> String {
    format!("RUSHROOM_{}", key.replace('.', "_").to_uppercase())
}

impl Environment {
    /// The environment of this process.
    pub(crate) fn from_process() -> Environment {
        let text = |s: std::ffi::OsString| s.to_string_lossy().into_owned();
        Environment::of(std::env::vars_os().map(|(name, value)| (text(name), text(value))))
    }

    /// Keeps the `RUSHROOM_*` variables among `vars`, except those of the admin CLI.
    pub(crate) fn of(vars: impl IntoIterator<Item = (String, String)>) -> Environment {
        Environment(
            vars.into_iter()
                .filter(|(name, _)| name.starts_with("RUSHROOM_") && !ADMIN_CLI_VARIABLES.contains(&name.as_str()))
                .collect(),
        )
    }
}

impl Source for Environment {
    fn get(&self, key: &str) -> Option<Setting> {
        let name = variable(key);
        self.0.get(&name).map(|text| Setting::plain(text, name))
    }

    /// Other tools share the prefix (`RUSHROOM_BIN`, `RUSHROOM_NETNS`). An unknown variable is therefore an error only
    /// if it names a configuration section or looks like a typo of a key.
    fn faults(&self) -> Vec<ConfigError> {
        let known: Vec<String> = KEYS.iter().map(|k| variable(k.name)).collect();
        let section = |name: &str| {
            KEYS.iter().any(|k| {
                let section = k.name.split('.').next().unwrap_or_default();
                name.starts_with(&variable(&format!("{section}.")))
            })
        };
        let mut faults = Vec::new();
        for name in self.0.keys().filter(|name| !known.contains(name)) {
            let near = known
                .iter()
                .map(|k| (distance(k, name), k))
                .min()
                .filter(|(far, _)| *far <= TYPOS);
            if near.is_none() && !section(name) {
                continue;
            }
            let hint = near
                .map(|(_, key)| format!("; did you mean {key}?"))
                .unwrap_or_default();
            faults.push(ConfigError {
                key: name.clone(),
                origin: "environment".into(),
                message: format!("there is no such setting{hint}"),
            });
        }
        faults
    }
}

/// `--set key=value` flags. The last one for a key wins.
#[derive(Debug, Default)]
pub(crate) struct Flags {
    values: BTreeMap<String, String>,
    faults: Vec<ConfigError>,
}

impl Flags {
    /// Parses `key=value` arguments.
    pub(crate) fn parse(pairs: &[String]) -> Flags {
        let mut flags = Flags::default();
        for pair in pairs {
            match pair.split_once('=').map(|(key, value)| (key.trim(), value.trim())) {
                Some((key, value)) => {
                    if !is_key(key) {
                        flags.faults.push(unknown(key, "--set"));
                    }
                    flags.values.insert(key.to_string(), value.to_string());
                }
                None => flags.faults.push(ConfigError {
                    key: named(pair).into(),
                    origin: "--set".into(),
                    message: "is not key=value".into(),
                }),
            }
        }
        flags
    }
}

/// The key at the start of an argument that lacks `=`. The rest is never printed, because it may be a secret.
fn named(pair: &str) -> &str {
    let keys = KEYS.iter().map(|key| key.name);
    let meant = keys.filter(|key| pair.trim_start().starts_with(key));
    meant.max_by_key(|key| key.len()).unwrap_or("a setting")
}

impl Source for Flags {
    fn get(&self, key: &str) -> Option<Setting> {
        self.values.get(key).map(|text| Setting::plain(text, "--set".into()))
    }
    fn faults(&self) -> Vec<ConfigError> {
        self.faults.clone()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_as_far_apart_as_their_letters() {
        for (a, b, far) in [
            ("", "", 0),
            ("node.id", "node.id", 0),
            ("node.id", "noed.id", 2),
            ("a", "", 1),
            ("zone", "zon", 1),
        ] {
            assert_eq!((distance(a, b), distance(b, a)), (far, far), "{a} {b}");
        }
    }
}
