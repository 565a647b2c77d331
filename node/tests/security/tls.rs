//! A cluster with mutual TLS: certificate rotation under load, refusal of missing or wrong certificates, and auditing
//! under the certificate's identity.

use crate::common::{Cluster, auction, certificates::shorten, create_users, http, wait_for_readyz};
use std::path::Path;
use std::process::{Command, Output};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use testkit::polling::wait_until;

fn rushroom(args: &[&str]) -> Output {
    Command::new(env!("CARGO_BIN_EXE_rushroom"))
        .args(args)
        .env_remove("RUSHROOM_ADMIN_CERT")
        .output()
        .unwrap()
}

fn run_ok(args: &[&str]) {
    let output = rushroom(args);
    assert!(
        output.status.success(),
        "{args:?}: {}",
        String::from_utf8_lossy(&output.stderr)
    );
}

/// Creates a CA and certificates for three nodes, an operator and an auditor.
fn create_certificates(dir: &Path) {
    let d = dir.to_str().unwrap();
    run_ok(&["node", "init-ca", "--out", d]);
    for id in ["1", "2", "3"] {
        issue(d, &["--node", id]);
    }
    issue(d, &["--operator", "alice"]);
    issue(d, &["--auditor", "bob"]);
}

fn issue(dir: &str, identity: &[&str]) {
    run_ok(&[&["node", "cert", "--ca", dir, "--out", dir], identity].concat());
}

fn settings(dir: &str) -> String {
    format!(
        "[tls]\nca = '{dir}/ca.crt'\ncert = '{dir}/node-{{id}}.crt'\nkey = '{dir}/node-{{id}}.key'\nreload_interval_ms = 100\n"
    )
}

/// Runs `rushroom admin` with the certificate of `who`. Returns the exit code and the combined output.
fn admin(cluster: &Cluster, dir: &str, who: Option<&str>, args: &[&str]) -> (i32, String) {
    let mut all = vec!["admin".to_owned(), "--node".into(), cluster.nodes[0].grpc.clone()];
    if let Some(who) = who {
        let file = |limit: &str| format!("{dir}/{who}.{limit}");
        all.extend(["--ca".into(), format!("{dir}/ca.crt"), "--cert".into(), file("crt")]);
        all.extend(["--key".into(), file("key"), "--who".into(), "somebody".into()]);
    }
    all.extend(args.iter().map(|arg| (*arg).to_owned()));
    let output = rushroom(&all.iter().map(String::as_str).collect::<Vec<_>>());
    let expected_text = [output.stdout, output.stderr].concat();
    (
        output.status.code().unwrap(),
        String::from_utf8_lossy(&expected_text).into_owned(),
    )
}

async fn metric(cluster: &Cluster, index: usize, line: &str) -> f64 {
    let url = format!("{}/metrics", cluster.nodes[index].http);
    let text = http::get(url).await.unwrap().text().await.unwrap();
    let found = text.lines().find(|l| l.starts_with(line));
    found.map_or(0.0, |l| l.rsplit(' ').next().unwrap().parse().unwrap())
}

/// Installs node 2's certificate on node 1, which must reject it and keep its current one.
async fn install_wrong_certificate(cluster: &Cluster, d: &str) {
    std::fs::copy(format!("{d}/node-2.crt"), format!("{d}/node-1.crt")).unwrap();
    std::fs::copy(format!("{d}/node-2.key"), format!("{d}/node-1.key")).unwrap();
    wait_until("the wrong certificate was not rejected", async || {
        metric(
            cluster,
            0,
            "rushroom_node_tls_failed_total{at=\"rotate\",code=\"tls_wrong_name\"}",
        )
        .await
            >= 1.0
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn certificates_rotate_without_interrupting_bids() {
    let dir = tempfile::tempdir().unwrap();
    let d = dir.path().to_str().unwrap().to_owned();
    create_certificates(dir.path());
    let mut cluster = Cluster::start(&settings(&d)).await;
    let api = cluster.api(0);
    let (seller, bidders) = create_users(&api, 2).await;
    let selling = api.with_token(&seller.token);
    let mut bids = Vec::new();
    let (stop, accepted) = (Arc::new(AtomicBool::new(false)), Arc::new(AtomicU64::new(0)));
    for n in 0..3 {
        let id = format!("tls-{n}");
        selling.create(&auction(&id, 600_000)).await.unwrap();
        selling.start(&id).await.unwrap();
        let bidding = [0, 1].map(|b: usize| cluster.api(n).with_token(&bidders[b].token));
        let (stop, accepted) = (stop.clone(), accepted.clone());
        bids.push(tokio::spawn(async move {
            for k in 0_u64.. {
                if stop.load(Ordering::Relaxed) {
                    return;
                }
                let bidder = &bidding[(k % 2) as usize];
                let verdict = bidder.bid(&id, 1_000 + 100 * k, &format!("k{k}")).await.unwrap();
                assert!(verdict.ok, "bid {k} on {id}: {verdict:?}");
                accepted.fetch_add(1, Ordering::Relaxed);
            }
        }));
    }
    let more = async |than: u64| {
        wait_until("bidding stopped", async || accepted.load(Ordering::Relaxed) >= than).await;
        accepted.load(Ordering::Relaxed)
    };
    let before = more(30).await;

    for id in ["1", "2", "3"] {
        issue(&d, &["--node", id]);
    }
    for index in 0..3 {
        wait_until("the new certificate was not loaded", async || {
            metric(&cluster, index, "rushroom_node_tls_rotated_total").await >= 1.0
        })
        .await;
    }
    let after = more(before + 30).await;
    // A restarted node makes new handshakes, which exercise the certificates that its peers reloaded.
    cluster.kill(&[2]);
    cluster.start_all().await;
    more(after + 30).await;

    install_wrong_certificate(&cluster, &d).await;
    more(accepted.load(Ordering::Relaxed) + 30).await;
    stop.store(true, Ordering::Relaxed);
    for bid in bids {
        bid.await.unwrap();
    }
    let left = metric(&cluster, 1, "rushroom_node_tls_expiry_seconds{what=\"certificate\"}").await / 86_400.0;
    assert!((89.0..=90.0).contains(&left), "{left} days are left");
    assert!(cluster.logs().contains("[tls_wrong_name]"));
    cluster.assert_no_panic();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn admin_identity_comes_from_the_client_certificate() {
    let dir = tempfile::tempdir().unwrap();
    let d = dir.path().to_str().unwrap();
    create_certificates(dir.path());
    let mut cluster = Cluster::start(&settings(d)).await;
    // certificate | arguments | exit code | expected output
    let table: &[(Option<&str>, &[&str], i32, &str)] = &[
        (Some("operator-alice"), &["status"], 0, "3 nodes: 3 up"),
        (Some("auditor-bob"), &["status"], 0, "3 nodes: 3 up"),
        (
            Some("auditor-bob"),
            &["pause"],
            1,
            "refused [not_allowed] auditor bob may not call",
        ),
        (
            Some("node-1"),
            &["pause"],
            1,
            "refused [not_allowed] node 1 may request only its own join",
        ),
        (Some("operator-alice"), &["pause"], 0, ""),
        (None, &["status"], 3, "cannot reach"),
    ];
    for (who, args, code, expected_text) in table {
        let (exit, printed) = admin(&cluster, d, *who, args);
        assert_eq!(exit, *code, "{who:?} {args:?}: {printed}");
        assert!(printed.contains(expected_text), "{who:?} {args:?}: {printed}");
    }
    let (_, audit) = admin(&cluster, d, Some("auditor-bob"), &["ops", "list"]);
    assert!(audit.contains("operator alice (as somebody)"), "{audit}");
    // An override's owner also comes from the certificate.
    let pin = ["shard", "pin", "1", "1", "--dry-run"];
    let (exit, printed) = admin(&cluster, d, Some("operator-alice"), &pin);
    assert_eq!(exit, 0, "{printed}");
    let (exit, printed) = admin(&cluster, d, Some("operator-alice"), &pin[..4]);
    assert_eq!(exit, 0, "{printed}");
    let (_, printed) = admin(&cluster, d, Some("auditor-bob"), &["shard", "explain", "1"]);
    assert!(printed.contains("operator alice (as somebody)"), "{printed}");

    // A joining node authenticates with its own certificate.
    issue(d, &["--node", "4"]);
    cluster.join_with(4, "d", &settings(d)).await;
    let (_, printed) = admin(&cluster, d, Some("operator-alice"), &["status"]);
    assert!(printed.contains("4 nodes: 4 up"), "{printed}");
    let (_, audit) = admin(&cluster, d, Some("auditor-bob"), &["ops", "list"]);
    assert!(audit.contains("node 4"), "{audit}");
    cluster.assert_no_panic();
}

#[test]
fn a_node_with_invalid_tls_files_does_not_start() {
    let dir = tempfile::tempdir().unwrap();
    let d = dir.path().to_str().unwrap();
    create_certificates(dir.path());
    let start = |sets: &[String]| {
        let mut args = vec!["node".to_owned()];
        args.extend(sets.iter().flat_map(|set| ["--set".to_owned(), set.clone()]));
        let output = rushroom(&args.iter().map(String::as_str).collect::<Vec<_>>());
        assert_eq!(output.status.code(), Some(1));
        String::from_utf8_lossy(&output.stderr).into_owned()
    };
    let set = |key: &str, value: &str| format!("{key}={value}");
    let file = |name: &str| format!("{d}/{name}");
    let own = [
        set("node.dir", &file("data")),
        set("http.listen", "127.0.0.1:0"),
        set("grpc.listen", "127.0.0.1:0"),
    ];
    let with = |ca: &str, cert: &str, key: &str| {
        let tls = [
            set("tls.ca", &file(ca)),
            set("tls.cert", &file(cert)),
            set("tls.key", &file(key)),
        ];
        start(&[own.to_vec(), tls.to_vec()].concat())
    };
    let printed = with("ca.crt", "node-2.crt", "node-2.key");
    assert!(
        printed.contains("[tls_wrong_name]") && printed.contains("was issued to node 2, not to node 1"),
        "{printed}"
    );
    let printed = with("ca.crt", "node-1.crt", "node-2.key");
    assert!(printed.contains("[tls_key_mismatch]"), "{printed}");
    let printed = with("ca.crt", "operator-alice.crt", "operator-alice.key");
    assert!(printed.contains("[tls_wrong_name]"), "{printed}");
    let printed = with("ca.crt", "node-1.crt", "nothing.key");
    assert!(printed.contains("[tls_file]"), "{printed}");
    // Partial TLS settings, or plaintext beyond loopback, are config errors.
    let printed = start(
        &[
            own.to_vec(),
            vec![set("tls.ca", &file("ca.crt")), set("tls.cert", &file("node-1.crt"))],
        ]
        .concat(),
    );
    assert!(
        printed.contains("set all of tls.ca, tls.cert and tls.key, or none"),
        "{printed}"
    );
    let printed = start(&[set("grpc.listen", "0.0.0.0:0")]);
    assert!(printed.contains("a non-loopback address requires TLS"), "{printed}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_becomes_unready_when_its_certificate_expires() {
    let dir = tempfile::tempdir().unwrap();
    let d = dir.path().to_str().unwrap();
    create_certificates(dir.path());
    let mut cluster = Cluster::start(&settings(d)).await;
    cluster.kill(&[0]);
    shorten(
        dir.path(),
        &dir.path().join("node-1.crt"),
        jiff::SignedDuration::from_secs(12),
    );
    cluster.start_all().await;

    wait_for_readyz(&cluster.nodes[0], 503, "check the network and the certificates").await;
    wait_for_readyz(&cluster.nodes[1], 200, "").await;
    issue(d, &["--node", "1"]);
    wait_for_readyz(&cluster.nodes[0], 200, "").await;
}
