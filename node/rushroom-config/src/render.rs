//! Writes configuration files and the configuration reference from the table of settings.

mod reference;

pub use reference::reference_page;

use super::KEYS;
use super::value::TomlType;
use std::collections::BTreeMap;
use std::fmt::Write as _;

/// A TOML file with these valid settings, which are in the syntax of `--set`. Each gets its description as a comment.
pub fn settings_file(settings: &BTreeMap<String, String>) -> String {
    let quote = |text: &str| toml::Value::from(text).to_string();
    let mut sections: Vec<(&str, String)> = Vec::new();
    for key in KEYS {
        let names = std::iter::once(key.name.to_owned()).chain(key.file_key());
        for (name, text) in names.filter_map(|name| settings.get_key_value(&name)) {
            let value = match key.toml_type {
                TomlType::Integer => text
                    .parse::<u64>()
                    .map_or_else(|_| text.clone(), |number| number.to_string()),
                TomlType::Boolean => text.clone(),
                TomlType::StringArray => {
                    let rows: Vec<String> = text.split(['\n', ';']).map(|row| quote(row.trim())).collect();
                    format!("[\n  {},\n]", rows.join(",\n  "))
                }
                TomlType::String | TomlType::Other => quote(text),
            };
            let (section, field) = name.rsplit_once('.').unwrap_or_default();
            let lines = format!("# {}\n{field} = {value}\n", key.help());
            match sections.iter_mut().find(|(known, _)| *known == section) {
                Some((_, body)) => body.push_str(&lines),
                None => sections.push((section, lines)),
            }
        }
    }
    let tables: Vec<String> = sections
        .iter()
        .map(|(name, body)| format!("[{name}]\n{body}"))
        .collect();
    tables.join("\n")
}

/// The output of `config default`: a TOML file with every default and its description. Adaptive settings are commented
/// out, because a copy of the file would otherwise pin them.
pub fn default_file() -> String {
    let mut out = String::from("# Rushroom's default settings. The variable RUSHROOM_SECTION_KEY overrides a key.\n");
    out.push_str("# A sensitive KEY can be read from a file that KEY_file names.\n");
    out.push_str("# A key that is commented out adapts by itself. Setting it pins the value.\n");
    let mut section = "";
    for key in KEYS {
        let (table, name) = key.name.rsplit_once('.').unwrap_or(("", key.name));
        if table != section {
            let _ = write!(out, "\n[{table}]\n");
            section = table;
        }
        let unit = if key.unit.is_empty() {
            String::new()
        } else {
            format!(" [{}]", key.unit)
        };
        let value = match key.toml_type {
            TomlType::Integer | TomlType::Boolean => key.default_text(),
            TomlType::StringArray => format!("{:?}", key.default_text().lines().collect::<Vec<_>>()),
            TomlType::String | TomlType::Other => format!("\"{}\"", key.default_text()),
        };
        let comment = if key.is_adaptive() { "# " } else { "" };
        let _ = write!(out, "# {}{unit}\n{comment}{name} = {value}\n", key.help());
    }
    out
}
