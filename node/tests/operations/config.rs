//! Mistaken settings get an error or a warning that names the fix, and data on disk is private.

use crate::common::{Cluster, Node, SECRET, admin_json, run_admin, wait_for_readyz};
use std::collections::BTreeSet;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;
use testkit::polling::wait_for;

const RUSHROOM: &str = env!("CARGO_BIN_EXE_rushroom");
const OTHER_SECRET: &str = "c3a95e17f0b24d686b1f7d2b19e8c635a40f3e8d52c7019bf6a4d81e0735bc92";

/// Whether `config check` passes, and its stderr.
fn config_check(settings: &[&str], variables: &[&str]) -> (bool, String) {
    let mut command = Command::new(RUSHROOM);
    command.args(["config", "check"]);
    command.args(settings.iter().flat_map(|setting| ["--set", setting]));
    let output = command.envs(variables.iter().map(|name| (name, "x"))).output().unwrap();
    (output.status.success(), String::from_utf8(output.stderr).unwrap())
}

async fn wait_for_status_warnings(node: &Node, wanted: impl Fn(&str) -> bool) {
    let warnings = async || admin_json(node, &["status"])["warnings"].to_string();
    wait_for(warnings, |warnings| wanted(warnings)).await;
}

#[test]
fn documented_variables_that_are_not_settings_are_accepted() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).parent().unwrap();
    let stdout = |command: &mut Command| String::from_utf8(command.output().unwrap().stdout).unwrap();
    let pattern = ["grep", "-ohE", "RUSHROOM_[A-Z0-9_]+"];
    // The changelog also names the removed variables.
    let files = ["--", "*.md", "Makefile", ":!CHANGELOG.md"];
    let documented = stdout(Command::new("git").current_dir(root).args(pattern).args(files))
        + &stdout(Command::new(RUSHROOM).args(["admin", "--help"]));
    let settings = stdout(Command::new(RUSHROOM).args(["config", "doc"]));
    let words = documented.split(|c: char| !c.is_ascii_alphanumeric() && c != '_');
    let is_other = |word: &&str| word.starts_with("RUSHROOM_") && !settings.contains(&format!("`{word}`"));
    let variables: BTreeSet<&str> = words.filter(is_other).collect();
    assert!(variables.contains("RUSHROOM_ADMIN_KEY"), "{variables:?}");
    assert_eq!(config_check(&[], &Vec::from_iter(variables)), (true, String::new()));
    assert!(!config_check(&[], &["RUSHROOM_ADMIN_HTPP"]).0);
}

#[test]
fn config_check_fails_on_what_would_stop_the_node() {
    let tls = ["tls.ca=absent.crt", "tls.cert=absent.crt", "tls.key=absent.key"];
    let table: [(&[&str], &str); 7] = [
        (&tls, "[tls_file] absent.crt"),
        (&["node.dir=Cargo.toml"], "is not a directory"),
        (&["mail.smtp_ca=Cargo.toml"], "contains no certificate"),
        (&["items.store=/srv/items"], "file:///"),
        (&["archive.url=127.0.0.1"], "cql://"),
        (&["redis.url=127.0.0.1"], "redis://"),
        (&["telemetry.log=router=loud"], "info,router=debug"),
    ];
    for (settings, message) in table {
        let (passes, stderr) = config_check(settings, &[]);
        assert!(!passes && stderr.contains(message), "{settings:?}: {stderr}");
    }
}

#[test]
fn config_check_accepts_valid_certificates_and_service_urls() {
    let dir = tempfile::tempdir().unwrap();
    for args in ["node init-ca --out ca", "node cert --ca ca --node 1 --out tls"] {
        let issued = Command::new(RUSHROOM).current_dir(&dir).args(args.split(' ')).output();
        assert!(issued.unwrap().status.success());
    }
    let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let (address, dir) = (listener.local_addr().unwrap(), dir.path().display());
    for redis in [
        format!("redis://{address}"),
        format!("redis://{address},redis://{address}"),
    ] {
        let settings = [
            format!("tls.ca={dir}/tls/ca.crt"),
            format!("tls.cert={dir}/tls/node-1.crt"),
            format!("tls.key={dir}/tls/node-1.key"),
            format!("archive.url=cql://{address}/rushroom"),
            format!("redis.url={redis}"),
        ];
        assert_eq!(
            config_check(&settings.each_ref().map(String::as_str), &[]),
            (true, String::new())
        );
    }
    listener.set_nonblocking(true).unwrap();
    assert!(listener.accept().is_err(), "config check opened a connection");
}

#[test]
fn config_check_warns_about_risky_settings() {
    let zero_secret = format!("cluster.secret={}", "0".repeat(64));
    let row = "cluster.initial_members=id=1 zone=z1 region=local grpc=127.0.0.1:1 http=http://127.0.0.1:2";
    let table: [(&[&str], &str); 4] = [
        (&[&zero_secret], "warning: cluster.secret (--set): is easy to guess"),
        (
            &["payments.provider=fake", "http.listen=0.0.0.0:80"],
            "warning: payments.provider",
        ),
        (&[row, "node.zone=z2"], "is `z2`, but the cluster uses `zone=z1`"),
        (
            &["grpc.listen=0.0.0.0:81", "grpc.allow_plaintext=true"],
            "warning: grpc.advertise",
        ),
    ];
    for (settings, message) in table {
        let (passes, stderr) = config_check(settings, &[]);
        assert!(passes && stderr.contains(message), "{settings:?}: {stderr}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn ignored_settings_are_logged_and_shown_through_other_nodes() {
    let mut cluster = Cluster::start("").await;
    cluster.kill(&[2]);
    cluster.edit_config(2, "zone = 'c'", "zone = 'x'");
    cluster.edit_config(2, "shards = 8", "shards = 16");
    cluster.start_all().await;
    let (zone, shards) = ("is `x`, but the cluster uses `zone=c`", "`16`, but the cluster has `8`");
    assert!(cluster.nodes[2].read_log().contains(zone));
    wait_for_readyz(&cluster.nodes[2], 200, shards).await;
    wait_for_status_warnings(&cluster.nodes[0], |text| text.contains(zone) && text.contains(shards)).await;
    let (_, table, _) = run_admin(&cluster.nodes[0], &["status"]);
    assert!(table.contains("warning: node 3: node.zone"), "{table}");
    assert!(table.contains("warning: items.store: is empty"), "{table}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_the_node_with_another_secret_is_unready() {
    let items = tempfile::tempdir().unwrap();
    let settings = format!("[items]\nstore = 'file://{}'", items.path().display());
    let mut cluster = Cluster::start(&format!("{settings}\n[tls]\nreload_interval_ms = 100")).await;
    cluster.kill(&[2]);
    cluster.edit_config(2, SECRET, OTHER_SECRET);
    cluster.spawn_all();
    let mismatch = "cluster.secret: differs from that of node 1, node 2";
    wait_for_readyz(&cluster.nodes[2], 503, mismatch).await;
    for node in &cluster.nodes[..2] {
        wait_for_readyz(node, 200, "differs from that of node 3").await;
    }
    wait_for_status_warnings(&cluster.nodes[0], |text| text.contains(&format!("node 3: {mismatch}"))).await;

    // A rotation in progress: the nodes sign with different secrets, and each accepts both.
    cluster.edit_config(2, "[cluster]", &format!("[cluster]\nsecrets_old = '{SECRET}'"));
    for index in 0..2 {
        cluster.edit_config(
            index,
            "[cluster]",
            &format!("[cluster]\nsecrets_old = '{OTHER_SECRET}'"),
        );
    }
    wait_for_readyz(&cluster.nodes[2], 200, "").await;
    wait_for_status_warnings(&cluster.nodes[0], |text| text == "[]").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_wildcard_address_joins_only_if_it_is_reachable() {
    let mut cluster = Cluster::single_node("").await;
    // Nothing listens on port 1, and the other port leads to node 1 itself. Both happen to a node on another machine.
    let own_port = cluster.nodes[0].grpc.replace("127.0.0.1", "0.0.0.0");
    for address in ["0.0.0.0:1", &own_port] {
        let row = format!("id=2 zone=b region=x grpc={address} http=http://127.0.0.1:1");
        let (code, _, stderr) = run_admin(&cluster.nodes[0], &["node", "join", &row]);
        assert!(
            code == 1 && stderr.contains("set grpc.advertise"),
            "{address}: {stderr}"
        );
    }

    cluster.add(2, "b", &format!("join = '{}'", cluster.nodes[0].grpc), "");
    let wildcard = cluster.nodes[1].grpc.replace("127.0.0.1", "0.0.0.0");
    cluster.edit_config(1, "[grpc]", &format!("[grpc]\nadvertise = '{wildcard}'"));
    cluster.start_all().await;
    wait_for_status_warnings(&cluster.nodes[0], |text| text.contains("node 2: grpc.advertise")).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn admin_commands_fail_through_a_node_without_a_cluster_map() {
    let mut cluster = Cluster::prepare("", 4_194_304);
    cluster.nodes.truncate(1);
    cluster.spawn_all();
    let node = &cluster.nodes[0];
    wait_for_readyz(node, 503, "").await;
    let backups = format!("file://{}/backups", node.home.display());
    for args in [&["status"][..], &["backup", "--all", "--to", &backups]] {
        let (code, stdout, stderr) = run_admin(node, args);
        assert!(
            code == 1 && stderr.contains("[no_map]"),
            "{args:?}: {code} {stdout}{stderr}"
        );
    }
}

fn tree(path: &Path) -> Vec<PathBuf> {
    let entries = std::fs::read_dir(path).into_iter().flatten().flatten();
    entries
        .flat_map(|entry| tree(&entry.path()))
        .chain([path.to_owned()])
        .collect()
}

fn is_exposed(path: &Path) -> bool {
    std::fs::metadata(path).is_ok_and(|metadata| metadata.permissions().mode() & 0o077 != 0)
}

#[track_caller]
fn assert_private(directory: &Path) {
    let mut paths = tree(directory);
    assert!(paths.iter().any(|path| path.is_file()), "{directory:?} is empty");
    paths.retain(|path| is_exposed(path));
    assert_eq!(paths, [] as [PathBuf; 0]);
}

/// Gives a tree the modes that release 0.1.0 left under the usual umask.
fn expose(directory: &Path) {
    let status = Command::new("chmod").args(["-R", "go+rX"]).arg(directory).status();
    assert!(status.unwrap().success());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn new_and_existing_data_and_backups_are_private() {
    rustix::process::umask(rustix::fs::Mode::from_raw_mode(0o022));
    let mut cluster = Cluster::single_node("").await;
    let (data, backups) = (
        cluster.nodes[0].home.join("data"),
        cluster.nodes[0].home.join("backups"),
    );
    let back_up = |node: &Node| {
        admin_json(
            node,
            &["backup", "--all", "--to", &format!("file://{}", backups.display())],
        )
    };
    assert_private(&data);
    back_up(&cluster.nodes[0]);
    assert_private(&backups);

    cluster.kill(&[0]);
    expose(&data);
    expose(&backups);
    cluster.start_all().await;
    back_up(&cluster.nodes[0]);
    for directory in [data.join("raft"), data.join("archive"), backups.join("shard-0001")] {
        assert_private(&directory);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_shared_media_directory_stays_readable() {
    rustix::process::umask(rustix::fs::Mode::from_raw_mode(0o022));
    let shared = tempfile::tempdir().unwrap();
    let items = shared.path().join("items");
    let cluster = Cluster::single_node(&format!("[items]\nstore = 'file://{}'", items.display())).await;
    assert!(is_exposed(&items));
    for name in ["raft", "archive", "notes", "workshop"] {
        let directory = cluster.nodes[0].home.join("data").join(name);
        assert!(directory.is_dir() && !is_exposed(&directory), "{name}");
    }
}
