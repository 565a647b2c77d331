//! Node configuration, layered from a TOML file, environment variables and flags.
//!
//! ```text
//!   file, RUSHROOM_*, --set  --Source-->  keys (one table)  -->  cross-key rules  -->  Config | all errors
//! ```
//!
//! All errors are reported at once, before any port is bound. Unknown keys are errors, so typos are not ignored.

mod address;
mod keys;
mod preflight;
pub(crate) mod secrets;
mod source;
mod validate;
mod value;
mod warnings;

pub(crate) use address::is_wildcard;
pub(crate) use keys::{Config, KEYS};
pub(crate) use preflight::preflight;
pub(crate) use source::{Environment, Flags, Source, TomlFile};
pub(crate) use validate::{MAX_SHARDS, parse_operators, split_list};
pub(crate) use value::{LogFormat, PaymentsProvider, parse_member};

use placement::{Node, NodeId};
use std::fmt::Write as _;
use value::Shape;

/// A configuration error or warning.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct ConfigError {
    /// The setting's dotted name.
    pub(crate) key: String,
    /// The origin of the value: file and line, variable or flag.
    pub(crate) origin: String,
    /// The message for the operator.
    pub(crate) message: String,
}

impl std::fmt::Display for ConfigError {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} ({}): {}", self.key, self.origin, self.message)
    }
}

/// Parses and validates the configuration. Later sources override earlier ones.
pub(crate) fn read(sources: &[&dyn Source]) -> Result<Config, Vec<ConfigError>> {
    let mut faults: Vec<ConfigError> = sources.iter().flat_map(|s| s.faults()).collect();
    let config = Config::parse(sources, &mut faults);
    if let Some(config) = &config {
        validate::check(config, &mut faults);
    }
    match config {
        Some(config) if faults.is_empty() => Ok(config),
        _ => Err(faults),
    }
}

impl Config {
    /// This node's entry among the initial members: its zone, region and advertised addresses.
    pub(crate) fn own_member(&self) -> Option<Node> {
        self.initial_members()
            .into_iter()
            .find(|node| node.id.0 == self.node_id)
    }

    /// The initial members of the cluster, or only this node if `cluster.founders` is empty.
    pub(crate) fn initial_members(&self) -> Vec<Node> {
        if !self.cluster_founders.0.is_empty() {
            return self.cluster_founders.0.clone();
        }
        vec![Node {
            id: NodeId(self.node_id),
            zone: self.node_zone.clone(),
            region: self.node_region.clone(),
            weight: 1,
            grpc: if self.grpc_advertise.is_empty() {
                self.grpc_listen.to_string()
            } else {
                self.grpc_advertise.clone()
            },
            http: if self.http_url.is_empty() {
                format!("http://{}", self.http_listen)
            } else {
                self.http_url.clone()
            },
            trunk: std::net::SocketAddr::new(self.media_ip, self.media_trunk_port).to_string(),
        }]
    }
}

/// The output of `config default`: a TOML file with every default and its description.
pub(crate) fn default_file() -> String {
    let mut out =
        String::from("# Rushroom's settings with their defaults. Each can be set as RUSHROOM_SECTION_KEY too.\n");
    let mut section = "";
    for key in KEYS {
        let (table, name) = key.name.split_once('.').unwrap_or(("", key.name));
        if table != section {
            let _ = write!(out, "\n[{table}]\n");
            section = table;
        }
        let unit = if key.unit.is_empty() {
            String::new()
        } else {
            format!(" [{}]", key.unit)
        };
        let value = match key.shape {
            Shape::Whole | Shape::Truth => key.default.to_string(),
            Shape::List => "[]".to_string(),
            Shape::Text | Shape::Other => format!("\"{}\"", key.default),
        };
        let _ = write!(out, "# {}{unit}\n{name} = {value}\n", key.doc);
    }
    out
}

/// The output of `config doc`: a Markdown table of all settings.
pub(crate) fn reference_table() -> String {
    let mut out = String::from("| setting | variable | kind | default | meaning |\n|---|---|---|---|---|\n");
    for key in KEYS {
        let unit = if key.unit.is_empty() {
            String::new()
        } else {
            format!(" ({})", key.unit)
        };
        let variable = source::variable(key.name);
        let _ = writeln!(
            out,
            "| `{}` | `{variable}` | {}{unit} | `{}` | {} |",
            key.name, key.kind, key.default, key.doc
        );
    }
    out
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, clippy::expect_used)]
    use super::*;

    /// The errors that these three sources produce.
    fn faults(toml: &str, vars: &[(&str, &str)], sets: &[&str]) -> Vec<ConfigError> {
        let file = TomlFile::parse("file", toml);
        let vars = vars.iter().map(|(name, value)| (name.to_string(), value.to_string()));
        let (vars, sets) = (
            Environment::of(vars),
            sets.iter().map(ToString::to_string).collect::<Vec<_>>(),
        );
        match read(&[&file, &vars, &Flags::parse(&sets)]) {
            Ok(_) => Vec::new(),
            Err(faults) => faults,
        }
    }

    fn check(toml: &str, sets: &[&str], expect: &[&str]) {
        check_all(toml, &[], sets, expect);
    }

    fn check_all(toml: &str, vars: &[(&str, &str)], sets: &[&str], expect: &[&str]) {
        let found: Vec<String> = faults(toml, vars, sets)
            .iter()
            .map(|f| format!("{} ({})", f.key, f.origin))
            .collect();
        assert_eq!(found, expect, "{toml:?} {vars:?} {sets:?}");
    }

    #[test]
    fn faults_come_all_at_once_and_name_their_place() {
        check("", &[], &[]);
        check(
            "[node]\nid = 'x'\nzon = 'a'\n[http]\nlisten = 'here'",
            &[],
            &["node.zon (file:3)", "node.id (file:2)", "http.listen (file:5)"],
        );
        check("[node]\nid = 'x'", &["node.id=3"], &[]);
        check(
            "[clock]\nhold_ms = 250",
            &["raft.heartbeat_ms=100", "clock.beat_ms=300"],
            &[
                "raft.election_min_ms (raft.election_min_ms: default, raft.heartbeat_ms: --set)",
                "clock.beat_ms (clock.beat_ms: --set, clock.hold_ms: file:2)",
            ],
        );
        check(
            "",
            &["demo.enabled=true", "http.listen=0.0.0.0:80"],
            &["demo.enabled (demo.enabled: --set, http.listen: --set)"],
        );
        check(
            "",
            &["grpc.listen=10.0.0.1:80"],
            &["grpc.listen (grpc.listen: --set, tls.cert: default, grpc.allow_plaintext: default)"],
        );
        check(
            "",
            &["cluster.secret=beef", "node.id"],
            &["node.id (--set)", "cluster.secret (--set)"],
        );
        check("", &["telemetry.format=xml"], &["telemetry.format (--set)"]);
        check("", &["limits.reads_per_s=0"], &["limits.reads_per_s (--set)"]);
        // A TOML syntax error does not hide errors in flags or variables.
        check_all(
            "[node\nid = 3",
            &[("RUSHROOM_NODE_ID", "three")],
            &["clock.step_ms=900"],
            &[
                "TOML (file:1)",
                "node.id (RUSHROOM_NODE_ID)",
                "clock.step_ms (clock.step_ms: --set, clock.hold_ms: default)",
            ],
        );
    }

    #[test]
    fn a_value_that_cannot_be_read_hides_no_other_fault() {
        check(
            "[node]\nid = 'x'\n[clock]\nbeat_ms = 300\nstep_ms = 'y'",
            &[],
            &[
                "node.id (file:2)",
                "clock.step_ms (file:5)",
                "clock.beat_ms (clock.beat_ms: file:4, clock.hold_ms: default)",
            ],
        );
        // Rules that depend on the unparsable `max_lead_ms` are skipped.
        check(
            "[clock]\nhold_ms = 'long'\nbeat_ms = 300",
            &[],
            &["clock.hold_ms (file:2)"],
        );
    }

    #[test]
    fn a_file_says_of_what_kind_its_values_are() {
        for (line, fault) in [
            ("zone = 3", Some("node.zone (file:2)")),
            ("zone = true", Some("node.zone (file:2)")),
            ("zone = ['a']", Some("node.zone (file:2)")),
            ("id = '3'", Some("node.id (file:2)")),
            ("id = 3.0", Some("node.id (file:2)")),
            ("id = true", Some("node.id (file:2)")),
            ("id = 1979-05-27", Some("node.id (file:2)")),
            ("id = -3", Some("node.id (file:2)")),
            ("id = 0x10", None),
            ("id = 1_0", None),
            ("id.x = 1", Some("node.id.x (file:2)")),
            ("[demo]\nenabled = 'false'", Some("demo.enabled (file:3)")),
            ("[cluster]\nfounders = [1]", Some("cluster.founders (file:3)")),
            ("[cluster]\nfounders = ''", Some("cluster.founders (file:3)")),
            ("[nodes]", Some("nodes (file:2)")),
            ("[http]", None),
        ] {
            check(&format!("[node]\n{line}"), &[], &fault.into_iter().collect::<Vec<_>>());
        }
        let told = faults("[node]\nzone = 3", &[], &[])[0].to_string();
        assert_eq!(
            told,
            "node.zone (file:2): must be a text in quotes, but is a whole number without quotes"
        );
    }

    #[test]
    fn browsers_are_told_where_they_can_come() {
        let table: &[(&str, &[&str])] = &[
            (
                "media.ip=0.0.0.0",
                &["media.ip (media.ip: --set, media.announce: default)"],
            ),
            ("media.ip=0.0.0.0 media.announce=192.0.2.1", &[]),
            ("media.ip=0.0.0.0 media.announce=0.0.0.0", &["media.announce (--set)"]),
            ("media.ip_also=::1 media.tcp_port=443", &[]),
            (
                "media.ip_also=10.0.0.1",
                &["media.ip_also (media.ip_also: --set, media.ip: default)"],
            ),
            ("media.ip_also=::", &["media.ip_also (--set)"]),
            ("media.publisher_port=65500", &["media.publisher_port (--set)"]),
            ("turn.urls=stun:[::1]:3478", &[]),
            ("turn.urls=turn:a.example turn.secret=s", &[]),
            (
                "turn.urls=turn:a.example",
                &["turn.secret (turn.secret: default, turn.urls: --set)"],
            ),
            (
                "turn.secret=s",
                &["turn.secret (turn.secret: --set, turn.urls: default)"],
            ),
        ];
        for (sets, expect) in table {
            check("", &sets.split(' ').collect::<Vec<_>>(), expect);
        }
        for url in [
            "turn://a.example",
            "turn:",
            "https:a.example",
            "turn:a>;rel=x",
            "turn:a.example b",
        ] {
            check("", &[format!("turn.urls={url}").as_str()], &["turn.urls (--set)"]);
        }
    }

    #[test]
    fn a_misspelt_variable_is_no_silent_default() {
        let table: &[(&str, &[&str])] = &[
            ("RUSHROOM_NODE_ID", &[]),
            ("RUSHROOM_NOED_ID", &["RUSHROOM_NOED_ID (environment)"]),
            ("RUSHROOM_NODE_NUMBER", &["RUSHROOM_NODE_NUMBER (environment)"]),
            // Variables of other tools are ignored.
            ("RUSHROOM_BIN", &[]),
            ("RUSHROOM_NETNS", &[]),
            ("RUSHROOM_TEST_OTLP_GRPC", &[]),
            ("NODE_ID", &[]),
        ];
        for (name, expect) in table {
            check_all("", &[(name, "7")], &[], expect);
        }
        let told = faults("", &[("RUSHROOM_NOED_ID", "7")], &["node.zoen=b"]);
        let hints: Vec<_> = told
            .iter()
            .map(|f| f.message.rsplit_once("did you mean ").map(|(_, key)| key))
            .collect();
        assert_eq!(hints, [Some("RUSHROOM_NODE_ID?"), Some("node.zone?")]);
    }

    #[test]
    fn founders_are_lines() {
        let a = "id=1 zone=a region=x grpc=127.0.0.1:1 http=http://127.0.0.1:2 trunk=127.0.0.1:3";
        let b = "id=2 zone=b region=x grpc=127.0.0.1:4 http=http://127.0.0.1:5 trunk=127.0.0.1:6";
        let secret = format!("[cluster]\nsecret = '{}'\n", "07".repeat(32));
        check(&format!("{secret}founders = ['{a}', '{b}']"), &[], &[]);
        check(
            &format!("[cluster]\nfounders = ['{a}', '{b}']"),
            &[],
            &["cluster.secret (cluster.secret: default, cluster.founders: file:2)"],
        );
        check(
            &format!("{secret}founders = ['{a}', '{a}']"),
            &[],
            &["cluster.founders (file:3)"],
        );
        check(
            &format!("{secret}founders = ['{b}']"),
            &[],
            &["cluster.founders (cluster.founders: file:3, node.id: default)"],
        );
        check(
            &format!("{secret}founders = ['id=1 zone=a']"),
            &[],
            &["cluster.founders (file:3)"],
        );
    }

    #[test]
    fn the_default_file_reads_as_the_defaults() {
        let file = TomlFile::parse("default", &default_file());
        assert_eq!(read(&[&file]).err().map(|e| format!("{e:?}")), None);
        for key in KEYS {
            assert_eq!(file.get(key.name).unwrap().text, key.default, "{}", key.name);
            assert!(reference_table().contains(key.name));
        }
    }
}
