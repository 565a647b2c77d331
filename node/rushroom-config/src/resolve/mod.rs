//! Resolves one key across the layered sources, under its current name or a deprecated alias.
//!
//! The last source that sets the key wins, whichever name it uses. One source may use both names only if it gives them
//! the same value.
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

/// Looks up keys, and collects their origins, errors and deprecation warnings.
pub(super) struct Resolver<'a> {
    sources: &'a [&'a dyn Source],
    errors: &'a mut Vec<ConfigError>,
    pub(super) origins: Origins,
    pub(super) deprecations: Vec<ConfigError>,
    pub(super) secret_files: Vec<PathBuf>,
}

impl<'a> Resolver<'a> {
    pub(super) fn new(sources: &'a [&'a dyn Source], errors: &'a mut Vec<ConfigError>) -> Self {
        Resolver {
            sources,
            errors,
            origins: Origins::new(),
            deprecations: Vec::new(),
            secret_files: Vec::new(),
        }
    }

    /// An invalid value is reported and replaced by the default, so that the other keys can still be validated.
    pub(super) fn resolve<T: Value>(&mut self, key: &Key) -> Option<T> {
        let (name, file_key) = (key.name, key.file_key());
        let mut last = None;
        for source in self.sources {
            let direct = self.lookup::<T>(*source, name, key.aliases);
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

    fn lookup<T: Value>(&mut self, source: &dyn Source, name: &str, aliases: &[&str]) -> Option<Setting> {
        let mut found = source.get(name);
        for alias in aliases {
            let Some(mut aliased) = source.get(alias) else {
                continue;
            };
            let advice = format!("is deprecated; use {name} ({})", variable(name));
            self.deprecations.push(ConfigError::new(alias, &aliased.origin, advice));
            match &found {
                None => {
                    aliased.origin = format!("{} as {alias}", aliased.origin);
                    found = Some(aliased);
                }
                Some(current) if current.read::<T>() != aliased.read::<T>() => {
                    let origin = &aliased.origin;
                    let message = format!("differs from its deprecated alias {alias} ({origin}); remove the alias");
                    self.errors.push(ConfigError::new(name, &current.origin, message));
                }
                Some(_) => {}
            }
        }
        found
    }
}

#[cfg(test)]
mod tests {
    use super::variable;
    use crate::{Config, ConfigError, Environment, Flags, KEYS, TomlFile, read};

    const MEMBER_A: &str = "['id=1 zone=a region=local grpc=127.0.0.1:1 http=http://127.0.0.1:2']";
    const MEMBER_B: &str = "['id=1 zone=b region=local grpc=127.0.0.1:1 http=http://127.0.0.1:2']";

    /// An alias, its key, two valid values in TOML syntax that are not the default, and the parsed field as text.
    type Case = (&'static str, &'static str, [&'static str; 2], fn(&Config) -> String);

    #[rustfmt::skip]
    const CASES: &[Case] = &[
        ("tls.look_ms", "tls.reload_interval_ms", ["100", "200"], |c| c.tls_reload_interval_ms.to_string()),
        ("media.ip_also", "media.secondary_ip", ["'::1'", "'::2'"], |c| format!("{:?}", c.media_secondary_ip)),
        ("media.lanes", "media.send_threads", ["1", "2"], |c| c.media_send_threads.to_string()),
        ("cluster.founders", "cluster.initial_members", [MEMBER_A, MEMBER_B], |c| format!("{:?}", c.cluster_initial_members)),
        ("items.sign_h", "items.signed_url_hours", ["1", "2"], |c| c.items_signed_url_hours.to_string()),
        ("raft.rest_after_ms", "raft.quiesce_after_ms", ["1", "2"], |c| c.raft_quiesce_after_ms.to_string()),
        ("raft.snapshot_piece_bytes", "raft.snapshot_chunk_bytes", ["4096", "8192"], |c| c.raft_snapshot_chunk_bytes.to_string()),
        ("clock.hold_ms", "clock.max_lead_ms", ["300", "400"], |c| c.clock_max_lead_ms.to_string()),
        ("clock.beat_ms", "clock.tick_ms", ["60", "70"], |c| c.clock_tick_ms.to_string()),
        ("lanes.window", "proposer.max_in_flight", ["1", "2"], |c| c.proposer_max_in_flight.to_string()),
        ("lanes.entry_max", "proposer.max_batch", ["1", "2"], |c| c.proposer_max_batch.to_string()),
        ("lanes.pipeline", "proposer.pipeline_depth", ["2", "3"], |c| c.proposer_pipeline_depth.to_string()),
        ("lanes.lane_ms", "proposer.queue_ms", ["1", "2"], |c| c.proposer_queue_ms.to_string()),
        ("chat.words", "chat.banned_words", ["'a'", "'b'"], |c| c.chat_banned_words.clone()),
        ("limits.line_ms", "limits.scheduler_lag_ms", ["3", "4"], |c| c.limits_scheduler_lag_ms.to_string()),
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
    fn every_alias_has_a_case() {
        let aliases = KEYS
            .iter()
            .flat_map(|key| key.aliases.iter().map(|alias| (*alias, key.name)));
        let cases = CASES.iter().map(|(alias, name, ..)| (*alias, *name));
        assert_eq!(aliases.collect::<Vec<_>>(), cases.collect::<Vec<_>>());
    }

    #[test]
    fn an_alias_sets_its_key_and_warns_with_the_new_name() {
        for &(alias, name, [value, _], field) in CASES {
            for source in [FILE, ENVIRONMENT, FLAGS] {
                let current = load(&[(source, name, value)]).unwrap();
                let aliased = load(&[(source, alias, value)]).unwrap();
                assert_eq!(field(&aliased), field(&current), "{alias}");
                assert_ne!(field(&aliased), field(&load(&[]).unwrap()), "{alias}");
                assert!(aliased.is_set(name) && current.warnings().is_empty(), "{name}");
                let warnings = aliased.warnings();
                assert!(
                    matches!(&warnings[..], [warning] if warning.key == alias && warning.message.contains(name)),
                    "{warnings:?}"
                );
            }
        }
    }

    #[test]
    fn a_later_source_wins_under_either_name() {
        for &(alias, name, [first, second], field) in CASES {
            let expected = field(&load(&[(FILE, name, second)]).unwrap());
            for (lower, higher) in [(FILE, ENVIRONMENT), (ENVIRONMENT, FLAGS)] {
                for (overridden, winner) in [(alias, name), (name, alias), (alias, alias)] {
                    let config = load(&[(lower, overridden, first), (higher, winner, second)]).unwrap();
                    assert_eq!(field(&config), expected, "{winner} over {overridden}");
                }
            }
        }
    }

    #[test]
    fn both_names_in_one_source_must_agree() {
        for &(alias, name, [first, second], _) in CASES {
            for source in [FILE, ENVIRONMENT, FLAGS] {
                let agreeing = load(&[(source, name, first), (source, alias, first)]).unwrap();
                assert_eq!(agreeing.warnings().len(), 1, "{alias}");
                let errors = load(&[(source, name, first), (source, alias, second)]).err().unwrap();
                assert!(
                    matches!(&errors[..], [error] if error.key == name && error.message.contains(alias)),
                    "{errors:?}"
                );
            }
        }
    }

    #[test]
    fn errors_about_an_alias_name_the_current_key() {
        let error = |source, key| load(&[(source, key, "'x'")]).err().unwrap()[0].to_string();
        assert_eq!(
            error(FLAGS, "lanes.window"),
            "proposer.max_in_flight (--set as lanes.window): `x` is not a non-negative integer"
        );
        assert!(error(FILE, "lanes.windo").ends_with("did you mean proposer.max_in_flight?"));
        assert!(error(ENVIRONMENT, "lanes.windo").ends_with("did you mean RUSHROOM_PROPOSER_MAX_IN_FLIGHT?"));
        assert!(error(ENVIRONMENT, "lanes.absent").ends_with("unknown setting"));
        assert!(read(&[&TomlFile::parse("file", "[lanes]")]).is_ok());
    }
}
