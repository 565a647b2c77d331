//! Tests of reading a configuration from its sources, and of the errors that it reports.

use super::*;

/// The errors that these three sources produce.
fn errors(toml: &str, vars: &[(&str, &str)], sets: &[&str]) -> Vec<ConfigError> {
    let file = TomlFile::parse("file", toml);
    let vars = vars.iter().map(|(name, value)| (name.to_string(), value.to_string()));
    let (vars, sets) = (
        Environment::from_vars(vars),
        sets.iter().map(ToString::to_string).collect::<Vec<_>>(),
    );
    match read(&[&file, &vars, &Flags::parse(&sets)]) {
        Ok(_) => Vec::new(),
        Err(errors) => errors,
    }
}

fn check(toml: &str, sets: &[&str], expect: &[&str]) {
    check_all(toml, &[], sets, expect);
}

fn check_all(toml: &str, vars: &[(&str, &str)], sets: &[&str], expect: &[&str]) {
    let found: Vec<String> = errors(toml, vars, sets)
        .iter()
        .map(|e| format!("{} ({})", e.key, e.origin))
        .collect();
    assert_eq!(found, expect, "{toml:?} {vars:?} {sets:?}");
}

#[test]
fn the_public_url_is_normalized_and_has_no_path() {
    let public_url = |url: &str| match read(&[&Flags::parse(&[format!("auth.url={url}")])]) {
        Ok(config) => Ok(config.auth_url),
        Err(errors) => Err(errors.into_iter().map(|error| error.message).collect::<String>()),
    };
    for (url, expected) in [
        ("https://shop.example.com:443", "https://shop.example.com"),
        ("HTTPS://Shop.Example.com/", "https://shop.example.com"),
        ("http://bücher.example:80", "http://xn--bcher-kva.example"),
        ("https://[0:0::1]:8443", "https://[::1]:8443"),
    ] {
        assert_eq!(public_url(url).as_deref(), Ok(expected));
    }
    assert!(public_url("https://example.com/shop").unwrap_err().contains("subpath"));
    for url in [
        "shop.example.com",
        "https://ann@example.com",
        "https://example.com?a",
        "ftp://example.com",
    ] {
        assert!(public_url(url).unwrap_err().contains("base URL"), "{url}");
    }
}

#[test]
fn all_errors_are_reported_with_their_origin() {
    check("", &[], &[]);
    check(
        "[node]\nid = 'x'\nzon = 'a'\n[http]\nlisten = 'here'",
        &[],
        &["node.zon (file:3)", "node.id (file:2)", "http.listen (file:5)"],
    );
    check("[node]\nid = 'x'", &["node.id=3"], &[]);
    check(
        "[clock]\nmax_lead_ms = 250",
        &["raft.heartbeat_ms=100", "clock.tick_ms=300"],
        &[
            "raft.election_min_ms (raft.election_min_ms: default, raft.heartbeat_ms: --set)",
            "clock.tick_ms (clock.tick_ms: --set, clock.max_lead_ms: file:2)",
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
            "clock.step_ms (clock.step_ms: --set, clock.max_lead_ms: default)",
        ],
    );
}

#[test]
fn a_stateless_node_records_only_to_a_shared_store() {
    let toml = "[cluster]\njoin = '127.0.0.1:1'\n\
                secret = '5bd1e995a1b2c3d4e5f60718293a4b5c6d7e8f90a1b2c3d4e5f60718293a4b5c'\n\
                [node]\nid = 101\nroles = ['sfu']\n[media]\nrecord = true";
    let keys = "media.record_to (media.record_to: default, media.record: file:8, node.roles: file:6)";
    check(toml, &[], &[keys]);
    check(toml, &["media.record_to=file:///mnt/recordings"], &[]);
}

#[test]
fn the_bidder_policy_is_validated() {
    check(
        "",
        &["bidders.new_limits= KRW=5_000, USD=1", "bidders.min_level=address"],
        &[],
    );
    for limits in ["KRW", "won=5", "KRW=0", "KRW=1,KRW=2"] {
        check(
            "",
            &[&format!("bidders.new_limits={limits}")],
            &["bidders.new_limits (--set)"],
        );
    }
    check("", &["bidders.min_level=members"], &["bidders.min_level (--set)"]);
    let needs_cards = "bidders.min_level (bidders.min_level: --set, payments.provider: default)";
    check("", &["bidders.min_level=card"], &[needs_cards]);
}

#[test]
fn an_unparsable_value_hides_no_other_error() {
    check(
        "[node]\nid = 'x'\n[clock]\ntick_ms = 300\nstep_ms = 'y'",
        &[],
        &[
            "node.id (file:2)",
            "clock.step_ms (file:5)",
            "clock.tick_ms (clock.tick_ms: file:4, clock.max_lead_ms: default)",
        ],
    );
    // Rules that depend on the unparsable `max_lead_ms` are skipped.
    check(
        "[clock]\nmax_lead_ms = 'long'\ntick_ms = 300",
        &[],
        &["clock.max_lead_ms (file:2)"],
    );
}

#[test]
fn toml_types_are_enforced() {
    for (line, error) in [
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
        (
            "[cluster]\ninitial_members = [1]",
            Some("cluster.initial_members (file:3)"),
        ),
        (
            "[cluster]\ninitial_members = ''",
            Some("cluster.initial_members (file:3)"),
        ),
        ("[nodes]", Some("nodes (file:2)")),
        ("[http]", None),
    ] {
        check(&format!("[node]\n{line}"), &[], &error.into_iter().collect::<Vec<_>>());
    }
    let message = errors("[node]\nzone = 3", &[], &[])[0].to_string();
    assert_eq!(message, "node.zone (file:2): expected a string, found an integer");
}

#[test]
fn media_and_turn_addresses_are_validated() {
    let table: &[(&str, &[&str])] = &[
        (
            "media.ip=0.0.0.0",
            &["media.ip (media.ip: --set, media.announce: default)"],
        ),
        ("media.ip=0.0.0.0 media.announce=192.0.2.1", &[]),
        ("media.ip=0.0.0.0 media.announce=sfu.example,10.0.0.5", &[]),
        ("media.announce=192.0.2.1,::", &["media.announce (--set)"]),
        ("media.ip=0.0.0.0 media.announce=0.0.0.0", &["media.announce (--set)"]),
        ("media.secondary_ip=::1 media.tcp_port=443", &[]),
        (
            "media.secondary_ip=10.0.0.1",
            &["media.secondary_ip (media.secondary_ip: --set, media.ip: default)"],
        ),
        ("media.secondary_ip=::", &["media.secondary_ip (--set)"]),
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
fn hls_and_gateway_settings_are_validated() {
    for (key, value, is_valid) in [
        ("hls_base_url", "https://video.example/", true),
        ("hls_base_url", "http://[::1]:6081", true),
        ("hls_base_url", "video.example", false),
        ("hls_base_url", "https://video.example/hls", false),
        ("hls_base_url", "https://video.example;script-src", false),
        ("hls_base_url", "https://video.example:99999", false),
        ("hls_part_ms", "500", true),
        ("hls_part_ms", "0", false),
        ("hls_part_ms", "2001", false),
        ("hls_max_streams", "0", false),
        ("webrtc_reserve_percent", "0", true),
        ("webrtc_reserve_percent", "100", true),
        ("webrtc_reserve_percent", "101", false),
        ("rtmp_url", "rtmp://ingest.example", true),
        ("rtmp_url", "rtmps://ingest.example:1936", true),
        ("rtmp_url", "rtmp://", false),
        ("rtmp_url", "rtmp://ingest.example/live", false),
        ("rtmp_url", "rtmp://ann:secret@ingest.example", false),
        ("rtmp_url", "srt://ingest.example:8890", false),
        ("srt_url", "srt://ingest.example:8890", true),
        ("srt_url", "srt://ingest.example", false),
        ("srt_url", "srt://ingest.example:8890?streamid=a", false),
    ] {
        let (setting, error) = (format!("media.{key}={value}"), format!("media.{key} (--set)"));
        let expected = Vec::from_iter((!is_valid).then_some(error.as_str()));
        check("", &[setting.as_str()], &expected);
    }
    check(
        "",
        &["media.hls_base_url=http://video.example", "auth.url=https://a.example"],
        &["media.hls_base_url (media.hls_base_url: --set, auth.url: --set)"],
    );
}

#[test]
fn a_misspelled_variable_is_an_error() {
    let table: &[(&str, &[&str])] = &[
        ("RUSHROOM_NODE_ID", &[]),
        ("RUSHROOM_NOED_ID", &["RUSHROOM_NOED_ID (environment)"]),
        ("RUSHROOM_NODE_NUMBER", &["RUSHROOM_NODE_NUMBER (environment)"]),
        // Variables of other tools are ignored.
        ("RUSHROOM_ADMIN", &[]),
        ("RUSHROOM_ADMIN_CA", &[]),
        ("RUSHROOM_API_TOKEN", &[]),
        ("RUSHROOM_BIN", &[]),
        ("RUSHROOM_URL", &[]),
        ("RUSHROOM_NETNS", &[]),
        ("RUSHROOM_MIRROR", &[]),
        ("RUSHROOM_TEST_OTLP_GRPC", &[]),
        ("NODE_ID", &[]),
    ];
    for (name, expect) in table {
        check_all("", &[(name, "7")], &[], expect);
    }
    let found = errors("", &[("RUSHROOM_NOED_ID", "7")], &["node.zoen=b"]);
    let hints: Vec<_> = found
        .iter()
        .map(|e| e.message.rsplit_once("did you mean ").map(|(_, key)| key))
        .collect();
    assert_eq!(hints, [Some("RUSHROOM_NODE_ID?"), Some("node.zone?")]);
}

#[test]
fn kubernetes_service_variables_and_docker_links_are_ignored() {
    for service in [
        "rushroom",
        "rushroom-redis",
        "rushroom-node",
        "rushroom-lanes",
        "rushroom-media-udp",
    ] {
        let path = format!("/web/{service}");
        let links = [
            ("SERVICE_HOST", "10.0.0.1"),
            ("SERVICE_PORT", "6379"),
            ("SERVICE_PORT_TCP_REDIS", "6379"),
            ("PORT", "tcp://[fd00::1]:6379"),
            ("PORT_6379_TCP", "tcp://10.0.0.1:6379"),
            ("PORT_6379_TCP_PROTO", "tcp"),
            ("PORT_6379_UDP_PORT", "6379"),
            ("PORT_6379_SCTP_ADDR", "10.0.0.1"),
            ("NAME", path.as_str()),
            ("ENV_REDIS_VERSION", "7"),
        ];
        let names = links.map(|(suffix, _)| format!("{service}_{suffix}").replace('-', "_").to_uppercase());
        let mut vars: Vec<_> = names
            .iter()
            .zip(links)
            .map(|(name, link)| (name.as_str(), link.1))
            .collect();
        check_all("", &vars, &[], &[]);
        vars.push(("RUSHROOM_REDIS_URI", "redis://a"));
        check_all("", &vars, &[], &["RUSHROOM_REDIS_URI (environment)"]);
    }
    for name in ["RUSHROOM_REDIS_PORT", "RUSHROOM_NODE_NAME", "RUSHROOM_NODE_ENV_ID"] {
        check_all("", &[(name, "6379")], &[], &[&format!("{name} (environment)")]);
    }
    for key in KEYS {
        let environment = Environment::from_vars([(resolve::variable(key.name), "1".to_owned())]);
        assert!(environment.get(key.name).is_some(), "{}", key.name);
    }
}

#[test]
fn initial_members_are_validated() {
    let a = "id=1 zone=a region=x grpc=127.0.0.1:1 http=http://127.0.0.1:2 trunk=127.0.0.1:3";
    let b = "id=2 zone=b region=x grpc=127.0.0.1:4 http=http://127.0.0.1:5 trunk=127.0.0.1:6";
    let secret = format!("[cluster]\nsecret = '{}'\n", "07".repeat(32));
    check(&format!("{secret}initial_members = ['{a}', '{b}']"), &[], &[]);
    check(
        &format!("[cluster]\ninitial_members = ['{a}', '{b}']"),
        &[],
        &["cluster.secret (cluster.secret: default, cluster.initial_members: file:2)"],
    );
    check(
        &format!("{secret}initial_members = ['{a}', '{a}']"),
        &[],
        &["cluster.initial_members (file:3)"],
    );
    check(
        &format!("{secret}initial_members = ['{b}']"),
        &[],
        &["cluster.initial_members (cluster.initial_members: file:3, node.id: default)"],
    );
    check(
        &format!("{secret}initial_members = ['id=1 zone=a']"),
        &[],
        &["cluster.initial_members (file:3)"],
    );
    // Rows that are joined by a comma would otherwise be one row with the fields of the last.
    check(
        &format!("{secret}initial_members = ['{a},{b}']"),
        &[],
        &["cluster.initial_members (file:3)"],
    );
}

#[test]
fn the_default_file_parses_to_the_defaults() {
    let file = TomlFile::parse("default", &default_file());
    assert_eq!(read(&[&file]).err().map(|e| format!("{e:?}")), None);
    for key in KEYS {
        let text = file.get(key.name).map(|setting| setting.text);
        if key.is_adaptive() {
            let (_, name) = key.name.split_once('.').unwrap();
            assert_eq!(text, None, "{} is pinned", key.name);
            assert!(default_file().contains(&format!("\n# {name} = {}\n", key.default_text())));
        } else {
            assert_eq!(text.unwrap(), key.default_text(), "{}", key.name);
        }
        assert_eq!(key.is_adaptive(), key.help().contains("Unless set, "), "{}", key.name);
    }
}
