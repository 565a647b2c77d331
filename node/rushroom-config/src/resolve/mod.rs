//! Resolves one key across the layered sources. The last source that sets the key wins.
//!
//! A sensitive key such as `cluster.secret` can also be set by `cluster.secret_file`, which names a file with the value.

mod key;
mod setting;

pub(crate) use key::{Flag, Key};
pub use setting::Source;
pub(crate) use setting::{Setting, variable};

use super::ConfigError;
use super::value::Value;
use std::collections::BTreeMap;
use std::fs::File;
use std::io::Read as _;
use std::path::PathBuf;

/// Maximum size of a file with a secret.
const SECRET_FILE_MAX: usize = 64 << 10;

/// The origin of each key that is set: file and line, variable or flag.
pub(super) type Origins = BTreeMap<&'static str, String>;

/// How a source sets a key.
enum Chosen {
    Value(Setting),
    /// The path of a file with the value.
    File(Setting),
}

/// Looks up keys, and collects their origins and errors.
pub(super) struct Resolver<'a> {
    sources: &'a [&'a dyn Source],
    errors: &'a mut Vec<ConfigError>,
    pub(super) origins: Origins,
    pub(super) secret_files: Vec<PathBuf>,
}

impl<'a> Resolver<'a> {
    pub(super) fn new(sources: &'a [&'a dyn Source], errors: &'a mut Vec<ConfigError>) -> Self {
        Resolver {
            sources,
            errors,
            origins: Origins::new(),
            secret_files: Vec::new(),
        }
    }

    /// An invalid value is reported and replaced by the default, so that the other keys can still be validated.
    pub(super) fn resolve<T: Value>(&mut self, key: &Key) -> Option<T> {
        let (name, file_key) = (key.name, key.file_key());
        let mut last = None;
        for source in self.sources {
            let direct = source.get(name);
            let file = file_key.as_deref().and_then(|file_key| source.get(file_key));
            last = self.choose(name, direct, file).or(last);
        }
        let Some(chosen) = last else {
            return T::parse(&key.default_text()).ok();
        };
        let (value, origin) = match chosen {
            Chosen::Value(setting) => (setting.read::<T>(), setting.origin),
            Chosen::File(setting) => (self.read_file(&setting, name == "cluster.secrets_old"), setting.origin),
        };
        self.origins.insert(name, origin.clone());
        match value {
            Ok(value) => Some(value),
            Err(message) => {
                self.errors.push(ConfigError::new(name, origin, message));
                T::parse(&key.default_text()).ok()
            }
        }
    }

    /// Chooses between one source's value and its `_file` key. An empty one yields to the other.
    fn choose(&mut self, name: &str, direct: Option<Setting>, file: Option<Setting>) -> Option<Chosen> {
        let Some(file) = file.filter(|file| file.read::<String>() != Ok(String::new())) else {
            return direct.map(Chosen::Value);
        };
        if let Some(direct) = direct.filter(|direct| !direct.text.is_empty()) {
            let message = format!("is also set by {name}_file ({}); remove one of them", file.origin);
            self.errors.push(ConfigError::new(name, direct.origin, message));
        }
        Some(Chosen::File(file))
    }

    /// Parses the content of the file that `setting` names, without surrounding whitespace.
    fn read_file<T: Value>(&mut self, setting: &Setting, may_be_empty: bool) -> Result<T, String> {
        let path: PathBuf = setting.read()?;
        let mut text = String::new();
        File::open(&path)
            .and_then(|file| file.take(SECRET_FILE_MAX as u64 + 1).read_to_string(&mut text))
            .map_err(|error| format!("cannot read {}: {error}", path.display()))?;
        if text.len() > SECRET_FILE_MAX {
            return Err(format!("{} is larger than {SECRET_FILE_MAX} bytes", path.display()));
        }
        let value = text.trim_start_matches('\u{feff}').trim();
        // An empty file is usually a failed mount or copy. Only the list of old secrets is empty in normal operation.
        if value.is_empty() && !may_be_empty {
            return Err(format!("{} is empty", path.display()));
        }
        self.secret_files.push(path);
        T::parse(value)
    }
}

#[cfg(test)]
mod tests {
    use super::variable;
    use crate::{Config, ConfigError, Environment, Flags, TomlFile, read};

    /// Each removed key, with a value that it accepted.
    const REMOVED: [(&str, &str); 16] = [
        ("chat.words", "'a'"),
        ("clock.beat_ms", "60"),
        ("clock.hold_ms", "300"),
        ("cluster.founders", "[]"),
        ("items.sign_h", "1"),
        ("lanes.entry_max", "1"),
        ("lanes.lane_ms", "1"),
        ("lanes.pipeline", "2"),
        ("lanes.window", "1"),
        ("limits.line_ms", "2"),
        ("limits.scheduler_lag_ms", "2"),
        ("media.ip_also", "'::1'"),
        ("media.lanes", "1"),
        ("raft.rest_after_ms", "1"),
        ("raft.snapshot_piece_bytes", "4096"),
        ("tls.look_ms", "100"),
    ];

    /// The sources, from the lowest precedence to the highest.
    const FILE: usize = 0;
    const ENVIRONMENT: usize = 1;
    const FLAGS: usize = 2;

    /// Reads `(source, key, TOML value)` settings.
    fn load(settings: &[(usize, &str, &str)]) -> Result<Config, Vec<ConfigError>> {
        let (mut lines, mut variables, mut flags) = (Vec::new(), Vec::new(), Vec::new());
        for &(source, key, value) in settings {
            let unquoted = value.trim_matches(['[', ']', '\'']);
            match source {
                FILE => lines.push(format!("{key} = {value}")),
                ENVIRONMENT => variables.push((variable(key), unquoted.to_owned())),
                _ => flags.push(format!("{key}={unquoted}")),
            }
        }
        let file = TomlFile::parse("file", &lines.join("\n"));
        read(&[&file, &Environment::from_vars(variables), &Flags::parse(&flags)])
    }

    #[test]
    fn a_sensitive_setting_can_be_read_from_a_file() {
        let dir = tempfile::tempdir().unwrap();
        let file = |name: &str, text: &str| {
            std::fs::write(dir.path().join(name), text).unwrap();
            format!("'{}'", dir.path().join(name).display())
        };
        let (url, empty) = (file("url", "redis://:hunter2@a\r\n"), file("empty", "\n"));
        for source in [FILE, ENVIRONMENT, FLAGS] {
            let config = load(&[(source, "redis.url", "''"), (source, "redis.url_file", &url)]).unwrap();
            assert_eq!(config.redis_url, "redis://:hunter2@a");
            assert_eq!(config.secret_files, [dir.path().join("url")]);
        }
        let overridden = load(&[(FILE, "redis.url_file", "'/absent'"), (FLAGS, "redis.url", "'b'")]);
        assert_eq!(overridden.unwrap().redis_url, "b");
        assert!(load(&[(FILE, "cluster.secrets_old_file", &empty)]).is_ok());

        let error = |settings: &[(usize, &str, &str)]| load(settings).err().unwrap()[0].to_string();
        assert!(error(&[(FILE, "redis.url_file", "'/absent'")]).contains("cannot read /absent"));
        assert!(error(&[(FILE, "cluster.secret_file", &empty)]).ends_with("is empty"));
        assert!(error(&[(FILE, "redis.url_file", "'/dev/zero'")]).contains("is larger than"));
        assert!(error(&[(FILE, "redis.url_file", "3")]).contains("expected a string"));
        assert!(error(&[(FILE, "node.zone_file", &url)]).contains("unknown setting"));
        assert!(error(&[(FILE, "redis.url", "'b'"), (FILE, "redis.url_file", &url)]).contains("remove one"));
        assert!(!error(&[(FILE, "cluster.secret_file", &url)]).contains("hunter2"));
    }

    #[test]
    fn a_later_source_wins() {
        for (lower, higher) in [(FILE, ENVIRONMENT), (ENVIRONMENT, FLAGS)] {
            let config = load(&[(lower, "proposer.max_batch", "1"), (higher, "proposer.max_batch", "2")]);
            assert_eq!(config.unwrap().proposer_max_batch, 2);
        }
    }

    #[test]
    fn a_removed_setting_is_refused_in_every_source_with_a_pointer_to_the_changelog() {
        for (key, value) in REMOVED.into_iter().chain([("telemetry.deprecated_metrics", "true")]) {
            for source in [FILE, ENVIRONMENT, FLAGS] {
                let errors = load(&[(source, key, value)]).err().unwrap_or_default();
                let names_key = |error: &ConfigError| error.key == key || error.key == variable(key);
                assert!(
                    matches!(&errors[..], [error] if names_key(error) && error.message.contains("CHANGELOG.md")),
                    "{key} in source {source}: {errors:?}"
                );
            }
        }
    }

    #[test]
    fn deprecated_metrics_can_be_turned_off() {
        for source in [FILE, ENVIRONMENT, FLAGS] {
            let config = load(&[(source, "telemetry.deprecated_metrics", "false")]).unwrap();
            assert_eq!(config.warnings(), []);
        }
    }
}
