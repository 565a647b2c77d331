//! Checks the alert rules and dashboard in `node/deploy/monitoring` against the exported metrics and the runbooks.
//!
//! ```text
//!   alerts.yml, dashboard.json --names of metrics--> declared in some metrics.rs?  on a real node's /metrics?
//!             '--names of alerts--> a runbook in docs/operations/runbooks.md?  a unit test?
//! ```
//!
//! `promtool` checks the rules' syntax and runs their unit tests (`.ci/stages lint`).

use crate::common::{Cluster, auction, create_users, http};
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use testkit::polling::{Poller, retry};

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).parent().unwrap().to_path_buf()
}

fn read(path: &str) -> String {
    std::fs::read_to_string(root().join(path)).unwrap_or_else(|error| panic!("{path}: {error}"))
}

/// The rest of each line that starts with `key`.
fn after(text: &str, key: &str) -> Vec<String> {
    let lines = text.lines().filter_map(|line| line.trim().strip_prefix(key));
    lines.map(|rest| rest.trim().to_owned()).collect()
}

/// The alert rules without comments, followed by the dashboard's queries.
fn expressions() -> String {
    let rules = read("node/deploy/monitoring/alerts.yml");
    let mut all: String = rules
        .lines()
        .filter(|l| !l.trim_start().starts_with('#'))
        .collect::<Vec<_>>()
        .join("\n");
    let dashboard: serde_json::Value = serde_json::from_str(&read("node/deploy/monitoring/dashboard.json")).unwrap();
    for panel in dashboard["panels"].as_array().unwrap() {
        for target in panel["targets"].as_array().into_iter().flatten() {
            all.push('\n');
            all.push_str(target["expr"].as_str().unwrap());
        }
    }
    all
}

/// The metric names in a text: words that start with `rushroom_`.
fn names(text: &str) -> BTreeSet<String> {
    let word = |c: char| c.is_ascii_alphanumeric() || c == '_';
    let words = text.split(|c| !word(c));
    words
        .filter(|w| w.starts_with("rushroom_"))
        .map(str::to_owned)
        .collect()
}

/// The current names of all metrics. Another test checks that the reference matches the crates' tables.
fn declared() -> BTreeSet<String> {
    let rows = after(&read("docs/reference/metrics.md"), "| `");
    let first_cells = rows.iter().filter_map(|row| row.split('`').next());
    first_cells.map(str::to_owned).collect()
}

/// Strips the suffix of a histogram series, giving the declared name.
fn base(name: &str) -> &str {
    ["_bucket", "_sum", "_count"]
        .iter()
        .find_map(|part| name.strip_suffix(part))
        .unwrap_or(name)
}

#[test]
fn every_monitored_metric_is_declared() {
    let (monitored, declared) = (names(&expressions()), declared());
    assert!(
        monitored.len() > 40 && declared.len() > 50,
        "{} of {}",
        monitored.len(),
        declared.len()
    );
    let unknown: Vec<_> = monitored.iter().filter(|name| !declared.contains(base(name))).collect();
    assert!(
        unknown.is_empty(),
        "monitored, but declared in no metrics.rs: {unknown:?}"
    );
}

#[test]
fn every_alert_has_a_runbook_a_unit_test_and_a_link() {
    let rules = read("node/deploy/monitoring/alerts.yml");
    let alerts = after(&rules, "- alert:");
    assert!(alerts.len() > 20, "{alerts:?}");
    let unique: BTreeSet<_> = alerts.iter().collect();

    let links = after(&rules, "runbook:");
    let wanted: Vec<_> = alerts
        .iter()
        .map(|a| format!("docs/operations/runbooks.md#{}", a.to_lowercase()))
        .collect();
    assert_eq!(links, wanted, "each rule links the runbook of its alert's name");

    let operations = read("docs/operations/runbooks.md");
    let headings: BTreeSet<_> = after(&operations, "### Rushroom")
        .into_iter()
        .map(|h| format!("Rushroom{h}"))
        .collect();
    assert_eq!(
        headings.iter().collect::<BTreeSet<_>>(),
        unique,
        "headings of docs/operations/runbooks.md (left), alerts (right)"
    );

    let tests: BTreeSet<_> = after(&read("node/deploy/monitoring/alerts.test.yml"), "- alertname:")
        .into_iter()
        .collect();
    assert_eq!(
        tests.iter().collect::<BTreeSet<_>>(),
        unique,
        "alerts with unit tests (left), alerts (right)"
    );
}

/// Metrics that are exported only when TLS is enabled.
const WITH_TLS: &[&str] = &["rushroom_node_tls_expiry_seconds", "rushroom_node_tls_failed_total"];

fn assert_promtool_accepts(page: &str) {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, page).unwrap();
    let mut promtool = std::process::Command::new("promtool");
    promtool.args(["check", "metrics"]).stdin(file.reopen().unwrap());
    let output = promtool.output().expect("promtool is not installed");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
}

/// After one bid and one close, every monitored metric must be exported under its current name. An alert on a missing
/// metric would never fire.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_monitored_metric_is_exported() {
    let backups = tempfile::tempdir().unwrap();
    let url = local_cluster::toml_path("file://", backups.path());
    let gateway = "[gateway]\nenabled = true\nrtmp_listen = '127.0.0.1:0'\nsrt_listen = ''";
    // The sign-in metrics exist for each configured provider.
    let login = fake_login::FakeLogin::start(0).await.unwrap();
    let [(_, issuer), (_, client), (_, secret), ..] = login.node_variables();
    let auth = format!("[auth]\noidc_issuer = '{issuer}'\noidc = '{client}'\noidc_secret = '{secret}'");
    let cluster = Cluster::start(&format!("{auth}\n{gateway}\n[backup]\nurl = {url}")).await;
    let api = cluster.api(0);
    let (seller, bidders) = create_users(&api, 1).await;
    let (selling, bidding) = (api.with_token(&seller.token), api.with_token(&bidders[0].token));
    let duration_ms = testkit::timing::window_ms(3_000);
    selling.create(&auction("ops", duration_ms)).await.unwrap();
    selling.start("ops").await.unwrap();
    bidding.bid("ops", 1_000, "b1").await.unwrap();
    let mut monitored = names(&expressions());
    monitored.retain(|name| !WITH_TLS.contains(&name.as_str()));
    let poller = Poller::every_ms(200);
    loop {
        let (mut exported, mut pages) = (BTreeSet::new(), Vec::new());
        for node in &cluster.nodes {
            let page = http::get(format!("{}/metrics", node.http))
                .await
                .unwrap()
                .text()
                .await
                .unwrap();
            pages.push(page.clone());
            let series = page.lines().filter(|line| !line.starts_with('#'));
            exported.extend(
                series
                    .filter_map(|line| line.split(['{', ' ']).next())
                    .map(str::to_owned),
            );
        }
        let missing: Vec<_> = monitored.iter().filter(|name| !exported.contains(*name)).collect();
        if missing.is_empty() {
            pages.iter().for_each(|page| assert_promtool_accepts(page));
            break;
        }
        // The auction has not closed yet.
        retry!(poller, "monitored, but exported by no node: {missing:?}").await;
    }
    cluster.assert_no_panic();
}
