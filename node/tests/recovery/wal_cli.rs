//! `rushroom wal` on the data directory of a running node, a stopped node, a corrupt WAL and a missing one.

use placement::{Node, NodeId};
use raft_store::{Host, Options, storage::wal};
use serde_json::Value;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};
use testkit::polling::wait_until;

/// Opens a single-node host with two shards in this process.
async fn node(dir: &Path) -> Host {
    let member = Node {
        id: NodeId(1),
        zone: "z".into(),
        region: "here".into(),
        weight: 1,
        grpc: "127.0.0.1:1".into(),
        http: String::new(),
        trunk: String::new(),
    };
    let options = Options {
        node: NodeId(1),
        dir: dir.to_owned(),
        shards: 2,
        initial_members: vec![member],
        wal: wal::WalOptions {
            segment_bytes: 1024 * 1024,
            preallocate: false,
            ..wal::WalOptions::default()
        },
        ..Options::default()
    };
    let host = Host::open(options).await.unwrap();
    let mut map = host.map();
    map.wait_for(|map| map.epoch > 0).await.unwrap();
    wait_until("the host is ready", async || host.ready()).await;
    host
}

fn rushroom(args: &[&str], dir: &Path) -> Output {
    Command::new(env!("CARGO_BIN_EXE_rushroom"))
        .args(["wal"])
        .args(args)
        .arg(dir)
        .output()
        .unwrap()
}

fn text(bytes: &[u8]) -> String {
    String::from_utf8(bytes.to_vec()).unwrap()
}

fn check(args: &[&str], dir: &Path, code: i32, expected: &[&str]) -> String {
    let out = rushroom(args, dir);
    let printed = text(&out.stdout) + &text(&out.stderr);
    assert_eq!(out.status.code(), Some(code), "{args:?}: {printed}");
    for expected in expected {
        assert!(
            printed.contains(expected),
            "{args:?} did not print {expected:?}: {printed}"
        );
    }
    printed
}

fn segment(dir: &Path) -> PathBuf {
    dir.join("wal").join("wal-0000000000000001.seg")
}

/// A torn last batch could belong to any shard, so none is reported as intact.
fn assert_torn_tail_reported(dir: &Path, intact: &[u8]) {
    let mut torn = intact.to_vec();
    let end = torn.iter().rposition(|byte| *byte != 0).unwrap();
    torn[end] ^= 1;
    std::fs::write(segment(dir), &torn).unwrap();
    check(&["verify"], dir, 3, &["torn: the last batch is incomplete"]);
    for shard in ["0", "1", "2"] {
        let printed = check(&["verify", "--group", shard], dir, 3, &["may belong to any shard"]);
        assert!(!printed.contains("intact"), "{printed}");
    }
}

/// A flipped bit in an entry of shard 1 marks only that shard corrupt. A corrupt segment header affects all shards.
fn assert_corruption_reported(dir: &Path, mut corrupt: Vec<u8>, lines: &[Value]) {
    let entry = lines.iter().find(|line| line["kind"] == "entry").unwrap();
    corrupt[entry["at"].as_u64().unwrap() as usize + 40] ^= 1;
    std::fs::write(segment(dir), &corrupt).unwrap();
    check(&["verify"], dir, 1, &["are unreadable", "shard 1 is corrupt"]);
    check(
        &["verify", "--group", "1"],
        dir,
        1,
        &["damaged: the lost records may belong to shard 1"],
    );
    let other = [
        "are unreadable",
        "intact: shard 2 lost no records, according to a later record count",
    ];
    check(&["verify", "--group", "2"], dir, 0, &other);
    check(&["dump"], dir, 1, &["lost"]);
    check(&["dump", "--group", "1"], dir, 1, &["lost"]);
    // An unknown shard may have been in the lost range, so it is reported as corrupt, not as intact or absent.
    check(&["verify", "--group", "77"], dir, 1, &["damaged"]);
    let json: Value = serde_json::from_str(&check(&["verify", "--json"], dir, 1, &[])).unwrap();
    let corrupt_shards = json["shards"]
        .as_array()
        .unwrap()
        .iter()
        .filter(|shard| !shard["hurt"].is_null());
    assert_eq!(
        corrupt_shards
            .map(|shard| shard["shard"].as_u64().unwrap())
            .collect::<Vec<_>>(),
        vec![1]
    );

    // A corrupt segment header would stop the node from starting.
    corrupt[20] ^= 1;
    std::fs::write(segment(dir), &corrupt).unwrap();
    check(
        &["verify"],
        dir,
        1,
        &["a node would refuse to start", "corrupt segment header"],
    );
    check(
        &["verify", "--group", "2"],
        dir,
        1,
        &["damaged: the lost records may belong to shard 2"],
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn wal_commands_inspect_open_closed_and_corrupt_logs() {
    let home = tempfile::tempdir().unwrap();
    let dir = &home.path().join("raft");
    let host = node(dir).await;
    let me = format!("in use by process {}", std::process::id());
    check(&["ls"], dir, 0, &[&me, "SEGMENT", "SHARD", "replica 1"]);
    check(&["verify"], dir, 0, &["intact: 3 shards"]);
    host.shutdown().await;
    drop(host);

    // The command accepts the node, Raft or WAL directory of a stopped node, and modifies nothing.
    let before = std::fs::read(segment(dir)).unwrap();
    check(&["ls"], dir, 0, &["not in use"]);
    check(&["verify"], home.path(), 0, &["intact"]);
    check(&["verify"], &dir.join("wal"), 0, &["intact"]);
    let json: Value = serde_json::from_str(&check(&["ls", "--json"], dir, 0, &[])).unwrap();
    assert_eq!(
        (&json["sound"], &json["node"]["live"]),
        (&Value::Bool(true), &Value::Bool(false))
    );
    assert_eq!(json["shards"].as_array().unwrap().len(), 3);
    let dump = check(&["dump", "--group", "1"], dir, 0, &["entry", "vote", "born"]);
    assert!(!dump.contains("tally"), "only of shard 1: {dump}");
    let lines = check(&["dump", "--group", "1", "--json"], dir, 0, &[]);
    let lines: Vec<Value> = lines.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
    assert!(lines.iter().all(|line| line["shard"] == 1), "{lines:?}");
    assert_eq!(
        std::fs::read(segment(dir)).unwrap(),
        before,
        "inspection modified the WAL"
    );
    check(&["verify", "--group", "2"], dir, 0, &["intact: shard 2, no durable"]);
    for command in ["ls", "dump", "verify"] {
        check(&[command, "--group", "77"], dir, 2, &["wal_no_shard: ", "shard 77"]);
    }

    assert_torn_tail_reported(dir, &before);
    assert_corruption_reported(dir, before, &lines);
}

#[test]
fn a_missing_wal_is_reported_with_an_error_code() {
    let empty = tempfile::tempdir().unwrap();
    for args in [["ls"], ["dump"], ["verify"]] {
        check(&args, empty.path(), 2, &["wal_missing: ", "contains no WAL"]);
        check(&args, &empty.path().join("nowhere"), 2, &["wal_missing: "]);
    }
    assert_eq!(rushroom(&["frob"], empty.path()).status.code(), Some(2));
}
