//! `rushroom cluster`, `doctor` and `--version`. `node/deploy/tests` runs the same commands on separate hosts.

use crate::common::certificates::shorten;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::process::{Child, Command};
use testkit::polling::block_until;

const RUSHROOM: &str = env!("CARGO_BIN_EXE_rushroom");

/// Whether the command succeeds, and its stdout and stderr.
fn rushroom(dir: &Path, args: &str) -> (bool, String) {
    let output = Command::new(RUSHROOM)
        .current_dir(dir)
        .args(args.split(' '))
        .output()
        .unwrap();
    let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    (output.status.success(), text)
}

#[track_caller]
fn expect(dir: &Path, args: &str, succeeds: bool, text: &str) {
    let (succeeded, output) = rushroom(dir, args);
    assert!(succeeded == succeeds && output.contains(text), "{args}: {output}");
}

struct RunningNode {
    process: Child,
    log: PathBuf,
}

impl RunningNode {
    fn start(dir: &Path, host: &str) -> RunningNode {
        let log = dir.join(format!("{host}.log"));
        let args = format!(
            "node --config c/hosts/{host}/rushroom.toml --set tls.reload_interval_ms=100 --die-with {}",
            std::process::id()
        );
        let mut command = Command::new(RUSHROOM);
        command.current_dir(dir).args(args.split(' '));
        let process = command.stderr(std::fs::File::create(&log).unwrap()).spawn().unwrap();
        let node = RunningNode { process, log };
        node.wait_for_log("serving");
        node
    }

    fn wait_for_log(&self, text: &str) {
        self.wait_for_lines(text, 1);
    }

    fn wait_for_lines(&self, text: &str, count: usize) {
        block_until(text, || {
            std::fs::read_to_string(&self.log).unwrap().matches(text).count() >= count
        });
    }
}

impl Drop for RunningNode {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

#[test]
fn the_long_version_names_the_commit_and_the_formats() {
    let (_, short) = rushroom(Path::new("/"), "-V");
    let (_, long) = rushroom(Path::new("/"), "--version");
    assert!(short.lines().count() == 1 && long.starts_with(&short), "{short}{long}");
    let commit = long.lines().find_map(|line| line.strip_prefix("commit: ")).unwrap();
    assert_eq!(hex::decode(commit.trim_end_matches("-dirty")).unwrap().len(), 20);
    assert!(
        long.contains(&format!("auction rules: 1 to {}\n", auction::RULES_VERSION)),
        "{long}"
    );
}

#[test]
fn a_refused_init_names_the_cause_and_writes_nothing() {
    let dir = tempfile::tempdir().unwrap();
    for (args, cause) in [
        ("192.0.2.1,192.0.2.1", "already in the cluster"),
        ("a=192.0.2.1,b=192.0.2.1", "same address"),
        ("a=127.0.1.1,b=192.0.2.2", "could not reach each other"),
        ("127.0.0.1,127.0.0.2 --data-dir /data", "must contain {host}"),
        ("../a=192.0.2.1", "expected an IP address"),
        ("192.0.2.1:443", "without a port"),
        ("0.0.0.0", "not the address of a host"),
        ("192.0.2.1 --zones a,b", "2 zones for 1 hosts"),
        ("192.0.2.1 --zones a;id=9", "not a zone"),
        ("192.0.2.1 --url example.com", "auth.url"),
        ("192.0.2.1 --item-store /mnt/items", "items.store"),
        ("192.0.2.1 --backup-url /mnt/backup", "backup.url"),
        (
            "192.0.2.1 --backup-url file:///b --backup-recipient x",
            "age public key",
        ),
        ("192.0.2.1 --set node.id=7", "cannot set node.id"),
        ("192.0.2.1 --set redis.ulr=x", "did you mean redis.url"),
        ("192.0.2.1 --https-cert absent.crt --https-key absent.key", "absent.crt"),
    ] {
        expect(dir.path(), &format!("cluster init --hosts {args}"), false, cause);
        assert_eq!(std::fs::read_dir(&dir).unwrap().count(), 0, "{args}");
    }
    expect(dir.path(), "cluster add-host 192.0.2.4", false, "cluster init");
    expect(dir.path(), "cluster init --hosts 192.0.2.1", true, "5100-5163/udp");
    expect(dir.path(), "cluster init --hosts 192.0.2.1", false, "add-host");
}

#[test]
#[expect(deprecated, reason = "backups are encrypted to X25519 keys")]
fn init_warns_of_data_with_one_copy() {
    let (dir, key) = (
        tempfile::tempdir().unwrap(),
        age::x25519::Identity::generate().to_public(),
    );
    let stores = "--item-store file:///mnt/items --backup-url file:///mnt/backup";
    for (name, options, expected) in [
        ("a", String::new(), &["--item-store", "--backup-url"][..]),
        ("b", stores.to_owned(), &["--backup-recipient"]),
        ("c", format!("{stores} --backup-recipient {key}"), &[]),
    ] {
        let args = format!("cluster init --hosts 192.0.2.1,192.0.2.2 --dir {name} {options}");
        let (succeeded, output) = rushroom(dir.path(), args.trim_end());
        let mut advised = vec!["--item-store", "--backup-url", "--backup-recipient"];
        advised.retain(|option| output.contains(option));
        assert!(succeeded && advised == expected, "{args}: {output}");
    }
    let config = std::fs::read_to_string(dir.path().join("c/hosts/192.0.2.2/rushroom.toml")).unwrap();
    for value in ["file:///mnt/items", "file:///mnt/backup", &key.to_string()] {
        assert!(config.contains(value), "{config}");
    }
}

#[test]
fn generated_hosts_start_and_the_doctor_finds_their_faults() {
    let temporary = tempfile::tempdir().unwrap();
    let dir = temporary.path();
    // The ports are fixed, so each run takes its own loopback addresses.
    let net = format!("127.{}.{}", rand::random_range(1..255), rand::random_range(0..255));
    let init = format!("cluster init --hosts a={net}.1 --shards 1 --set chat.banned_words=\"\\ --dir c");
    // A new volume is empty except for this directory.
    std::fs::create_dir_all(dir.join("c/lost+found")).unwrap();
    expect(dir, &init, true, "8443/tcp");
    expect(
        dir,
        &format!("cluster add-host b={net}.2 --roles sfu --dir c"),
        true,
        "node 2",
    );
    let mode = |path: &str| dir.join(path).metadata().unwrap().permissions().mode() & 0o777;
    assert_eq!([mode("c"), mode("c/hosts/b/cluster.secret")], [0o700, 0o600]);

    let doctor = "doctor --config c/hosts/b/rushroom.toml";
    expect(dir, doctor, true, "refuses the connection");
    let occupied = std::net::UdpSocket::bind(format!("{net}.2:5130")).unwrap();
    expect(dir, doctor, false, "media.publisher_port: cannot bind");
    drop(occupied);

    let (a, b) = (RunningNode::start(dir, "a"), RunningNode::start(dir, "b"));
    b.wait_for_log("following the cluster");
    let (is_healthy, report) = rushroom(dir, doctor);
    for text in [
        "the node is running",
        ".1:5001/udp",
        " node 1\n",
        "tls.cert is valid for ",
    ] {
        assert!(is_healthy && report.contains(text), "{text}: {report}");
    }
    let with_redis = format!("{doctor} --set redis.url=redis://:hunter2@{net}.1:6379");
    let (is_healthy, report) = rushroom(dir, &with_redis);
    assert!(
        !is_healthy && report.contains("redis.url:") && !report.contains("hunter2"),
        "{report}"
    );

    std::fs::write(
        dir.join("c/hosts/b/cluster.secret"),
        hex::encode(rand::random::<[u8; 32]>()),
    )
    .unwrap();
    expect(dir, doctor, false, "node 1 has another cluster.secret");
    b.wait_for_log("reloaded the cluster secrets");
    expect(dir, "cluster renew --dir c", true, "2 hosts");
    renew_online(dir, a, &b);
}

/// Node 1 is renewed before its certificate expires. Node 2 cannot store a new one, and needs new files afterwards.
fn renew_online(dir: &Path, a: RunningNode, b: &RunningNode) {
    const RENEW: &str = "cluster renew --online --dir c";
    let wait_for_reloads = |count: usize| {
        a.wait_for_lines("reloaded the HTTPS certificate", count);
        a.wait_for_lines("reloaded the TLS certificates", count);
        b.wait_for_lines("reloaded the TLS certificates", count);
    };
    let renewed_holders = |succeeds: bool, text: &str| {
        let (succeeded, output) = rushroom(dir, RENEW);
        assert!(succeeded == succeeds && output.contains(text), "{output}");
        let holders = output.lines().filter_map(|line| line.split_once(": renewed"));
        holders.map(|(holder, _)| holder).collect::<Vec<_>>().join(", ")
    };
    wait_for_reloads(1);
    assert_eq!(renewed_holders(true, "stateless node 2: valid until"), "");
    assert!(!dir.join("c/data/a/tls").exists());

    std::fs::write(dir.join("c/data/b/tls"), "not a directory").unwrap();
    for (cert, seconds) in [
        ("operator/operator-admin.crt", -1),
        ("hosts/a/https.crt", 12),
        ("hosts/a/node-1.crt", 12),
        ("hosts/b/node-2.crt", 12),
    ] {
        shorten(
            &dir.join("c/ca"),
            &dir.join("c").join(cert),
            jiff::SignedDuration::from_secs(seconds),
        );
    }
    wait_for_reloads(2);
    assert_eq!(
        renewed_holders(false, "[tls_file]"),
        "operator admin, node 1, HTTPS on a"
    );

    block_until("node 2's expiry", || rushroom(dir, RENEW).1.contains("[tls_expired]"));
    assert_eq!(
        renewed_holders(false, "could not check or renew the certificates of b."),
        ""
    );
    let (_, report) = rushroom(dir, "doctor --config c/hosts/b/rushroom.toml");
    assert!(
        report.contains("tls.cert has expired") && report.contains("the node is running") && !report.contains("bind"),
        "{report}"
    );

    // The configured certificates of node 1 have expired too by now.
    drop(a);
    let _a = RunningNode::start(dir, "a");
    let (_, report) = rushroom(dir, "doctor --config c/hosts/a/rushroom.toml");
    assert!(
        report.contains(" tls.cert is valid for ") && !report.contains("has expired"),
        "{report}"
    );
    std::fs::remove_file(dir.join("c/data/b/tls")).unwrap();
    expect(
        dir,
        "node cert --ca c/ca --node 2 --stateless --days 29 --out c/hosts/b",
        true,
        "",
    );
    b.wait_for_lines("reloaded the TLS certificates", 3);
    assert_eq!(renewed_holders(true, "node 1: valid until"), "stateless node 2");
}

#[test]
fn hosts_that_are_given_by_name_are_reached_by_name() {
    let dir = tempfile::tempdir().unwrap();
    let read = |path: &str| std::fs::read_to_string(dir.path().join("rushroom-cluster").join(path)).unwrap();
    expect(dir.path(), "cluster init --hosts localhost,b=127.0.0.2", true, "");
    expect(dir.path(), "cluster add-host 127.0.0.3", true, "");
    for (file, text) in [
        ("hosts/b/rushroom.toml", "grpc=localhost:8081"),
        ("hosts/b/rushroom.toml", "grpc=127.0.0.2:8081"),
        ("hosts/127.0.0.3/rushroom.toml", "localhost:8081,127.0.0.2:8081"),
        ("operator/admin.env", "'localhost:8081,127.0.0.2:8081,127.0.0.3:8081'"),
    ] {
        assert!(read(file).contains(text), "{text}: {}", read(file));
    }
}
