//! A second cluster with a running site's settings: it waits, refuses a restore, runs as a drill, and is promoted.

use crate::common::browser::call_api;
use crate::common::photos::{add_photo, serves_photo, wait_for_photos};
use crate::common::{Cluster, Node, admin_json, auction, create_users, http, poll_json, run_admin};
use client::wire::NewAuction;
use rushroom_storage::wall_clock::wall_ms;
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::time::Duration;
use testkit::polling::wait_until;

pub(super) const WEBHOOK_SECRET: &str = "whsec_Y29weS1vZi1hLXJ1bm5pbmctY2x1c3Rlci0wMTIzNDU=";

/// Stands for an outside service. Connections wait in its backlog, so none goes unnoticed.
struct Tripwire(TcpListener, String);

impl Tripwire {
    fn new() -> Tripwire {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        listener.set_nonblocking(true).unwrap();
        let address = listener.local_addr().unwrap().to_string();
        Tripwire(listener, address)
    }

    fn was_contacted(&self) -> bool {
        self.0.accept().is_ok()
    }
}

fn files(path: &Path) -> BTreeSet<PathBuf> {
    match std::fs::read_dir(path) {
        Ok(entries) => entries.flat_map(|entry| files(&entry.unwrap().path())).collect(),
        Err(_) => BTreeSet::from([path.to_owned()]),
    }
}

async fn get(node: &Node, path: &str) -> String {
    let request = http::client().get(format!("{}{path}", node.http));
    let response = request.header("accept", "text/html").send().await.unwrap();
    response.text().await.unwrap()
}

async fn sign_in(node: &Node) -> Value {
    let request = http::client().post(format!("{}/api/v1/auth/guest", node.http));
    let response = request.json(&json!({"name": "early"})).send().await.unwrap();
    response.json().await.unwrap()
}

#[track_caller]
fn assert_refused(node: &Node, args: &[&str], code: &str) {
    let (status, _, stderr) = run_admin(node, args);
    assert!(status == 1 && stderr.contains(code), "{args:?}: {stderr}");
}

pub(super) fn buy_now(id: &str) -> NewAuction {
    NewAuction {
        buy_now: Some(2_000),
        ..auction(id, 3_600_000)
    }
}

async fn assert_waits(node: &Node, url: &str) {
    assert_eq!(sign_in(node).await["code"], "awaiting_restore");
    assert!(get(node, "/").await.contains("down for maintenance"));
    let status = run_admin(node, &["status"]).1;
    for text in ["mode: waiting", &format!("restore --all --from {url}"), "start-fresh"] {
        assert!(status.contains(text), "{status}");
    }
}

async fn assert_is_drill(node: &Node) {
    assert!(run_admin(node, &["status"]).1.starts_with("mode: drill"));
    assert_eq!(admin_json(node, &["status"])["backup"]["enabled"], false);
    for page in ["/", "/studio", "/a/lamp"] {
        assert!(get(node, page).await.contains("Restore drill"), "{page}");
    }
    let metrics = get(node, "/metrics").await;
    let is_drill = |line: &str| line.starts_with("rushroom_cluster_mode") && line.ends_with(r#"mode="drill"} 1"#);
    assert!(metrics.lines().any(is_drill), "{metrics}");
}

/// The source is running, but idle.
async fn assert_only_a_drill_may_begin(source: &Node, copy: &Node, url: &str) {
    let manual = &format!("{url}-manual");
    admin_json(source, &["backup", "--all", "--to", manual]);
    for from in [url, manual] {
        assert_refused(copy, &["restore", "--all", "--from", from], "[source_running]");
    }
    assert_refused(copy, &["backup", "--all", "--to", manual], "[wrong_mode]");
    assert_waits(copy, url).await;
    let over_production = [
        "restore",
        "--all",
        "--from",
        manual,
        "--drill",
        "--force",
        "a wrong --node",
    ];
    assert_refused(source, &over_production[..5], "[gives_up]");
    assert_refused(source, &over_production, "[wrong_mode]");
    assert_eq!(admin_json(source, &["status"])["run_state"]["mode"], "live");
}

fn assert_stays_a_drill(node: &Node, url: &str) {
    let elsewhere = &format!("{url}-mistyped");
    for (args, code) in [
        (&["cluster", "start-fresh"][..], "[wrong_mode]"),
        (&["backup", "--all", "--to", url], "[wrong_mode]"),
        (&["cluster", "promote", "--force", "why not"], "[source_running]"),
        (&["cluster", "promote", "--from", elsewhere], "[backup_missing]"),
        (
            &["cluster", "promote", "--allow-running-source", "why not"],
            "[drill_diverged]",
        ),
    ] {
        assert_refused(node, args, code);
    }
}

async fn upload_and_delete(copy: &Cluster, token: &str, photo: &str) {
    assert!(serves_photo(&copy.nodes[0], photo).await);
    let (http, media) = (
        http::client(),
        format!("{}/api/v1/auctions/lamp/media", copy.nodes[0].http),
    );
    let upload = http.post(&media).header("upload-length", 100);
    assert_eq!(upload.bearer_auth(token).send().await.unwrap().status(), 503);
    let delete = http.delete(format!("{media}/{}", photo.split('/').nth(3).unwrap()));
    assert!(delete.bearer_auth(token).send().await.unwrap().status().is_success());
    wait_for_photos(copy, 0, "lamp", 0).await;
}

async fn has_run_a_shows_job(node: &Node) -> bool {
    get(node, "/metrics").await.contains(r#"type="show.step""#)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_drill_reaches_nothing_outside_until_it_is_promoted() {
    let dir = tempfile::tempdir().unwrap();
    let (backup, items) = (dir.path().join("backup"), dir.path().join("items"));
    let url = &format!("file://{}", backup.display());
    let shared = format!(
        "[backup]\nurl = '{url}'\ninterval_ms = 200\n[items]\nfree_bytes = 0\nstore = 'file://{}'\n",
        items.display()
    );
    let mut source = Cluster::single_node(&shared).await;
    let (seller, bidders) = create_users(&source.api(0), 1).await;
    let selling = source.api(0).with_token(&seller.token);
    selling.create(&buy_now("lamp")).await.unwrap();
    selling.start("lamp").await.unwrap();
    let photo = add_photo(&source, 0, &seller.token, "lamp").await;
    let wanted_ms = Some(wall_ms());
    let until_ms = || admin_json(&source.nodes[0], &["status"])["backup"]["restorable_until_ms"].as_u64();
    wait_until("the backup", async || until_ms() >= wanted_ms).await;

    let world = ["Stripe", "the webhook receiver", "Redis", "the archive"].map(|name| (name, Tripwire::new()));
    let [stripe, hook, redis, archive] = world.each_ref().map(|(_, tripwire)| &tripwire.1);
    let mut copy = Cluster::single_node(&format!(
        "{shared}[auth]\nurl = 'http://localhost'\n[payments]\nprovider = 'stripe'\nstripe_url = 'http://{stripe}'\n\
         stripe_secret_key = 'sk_test_1'\nstripe_webhook_secret = 'whsec_1'\n\
         [webhooks]\nendpoints = 'http://{hook}/hook {WEBHOOK_SECRET}'\n[redis]\nurl = 'redis://{redis}'\n\
         [archive]\nurl = 'cql://{archive}/rushroom'"
    ))
    .await;
    assert_only_a_drill_may_begin(&source.nodes[0], &copy.nodes[0], url).await;

    let stored = files(&items);
    admin_json(&copy.nodes[0], &["restore", "--all", "--from", url, "--drill"]);
    assert_is_drill(&copy.nodes[0]).await;
    upload_and_delete(&copy, &seller.token, &photo).await;
    let bidding = copy.api(0).with_token(&bidders[0].token);
    assert!(bidding.bid("lamp", 2_000, "win").await.unwrap().ok);

    copy.kill(&[0]);
    copy.start_all().await;
    assert_is_drill(&copy.nodes[0]).await;
    assert_stays_a_drill(&copy.nodes[0], url);
    assert!(serves_photo(&source.nodes[0], &photo).await);
    source.kill(&[0]);
    for (name, tripwire) in &world {
        assert!(!tripwire.was_contacted(), "the drill contacted {name}");
    }
    assert_eq!(files(&items), stored);
    let clusters = || std::fs::read_dir(backup.join("continuous")).unwrap().count();
    let is_tombstone = |file: &PathBuf| file.to_string_lossy().contains("/deleted.");
    assert!(clusters() == 1 && !files(&backup).iter().any(is_tombstone));

    admin_json(&copy.nodes[0], &["cluster", "promote", "--force", "the source is lost"]);
    for (name, tripwire) in &world {
        wait_until(name, async || tripwire.was_contacted()).await;
    }
    wait_until("the promoted cluster's backup", async || clusters() == 2).await;
    assert!(!get(&copy.nodes[0], "/").await.contains("Restore drill"));
    let audit = run_admin(&copy.nodes[0], &["ops", "list"]).1;
    assert!(audit.contains("is promoted") && audit.contains("olga"), "{audit}");
    copy.assert_no_panic();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_pause_holds_jobs_and_scheduled_starts_until_the_operator_resumes() {
    let (dir, hook) = (tempfile::tempdir().unwrap(), Tripwire::new());
    let url = &format!("file://{}", dir.path().display());
    let source = Cluster::single_node("").await;
    let (seller, bidders) = create_users(&source.api(0), 1).await;
    let selling = source.api(0).with_token(&seller.token);
    for id in ["live", "scheduled"] {
        selling.create(&buy_now(id)).await.unwrap();
    }
    let (http, token) = (&source.nodes[0].http, &json!(seller.token));
    let show = call_api(http, "POST", "/api/v1/shows", token, json!({"title": "Lamps"}))
        .await
        .1;
    for (action, body) in [("lots", json!({"auction": "live"})), ("next", json!({"after": null}))] {
        let path = format!("/api/v1/shows/{}/{action}", show["id"].as_str().unwrap());
        assert_eq!(call_api(http, "POST", &path, token, body).await.0, 200);
    }
    let start_ms = wall_ms() + testkit::timing::window_ms(5_000);
    selling.schedule("scheduled", start_ms).await.unwrap();
    admin_json(&source.nodes[0], &["backup", "--all", "--to", url]);
    drop(source);

    let settings = format!(
        "[backup]\nurl = '{url}'\n[webhooks]\nendpoints = 'http://{}/hook {WEBHOOK_SECRET}'",
        hook.1
    );
    let restored = Cluster::single_node(&settings).await;
    let (node, api) = (&restored.nodes[0], restored.api(0));
    assert_waits(node, url).await;
    let report = admin_json(node, &["restore", "--all", "--from", url, "--pause"]);
    assert_eq!(report["run_state"], json!({"mode": "live", "paused": true}));
    api.with_token(&seller.token).resume("live").await.unwrap();
    let verdict = api.with_token(&bidders[0].token).bid("live", 2_000, "win").await;
    assert!(verdict.unwrap().ok);
    tokio::time::sleep(Duration::from_millis(start_ms.saturating_sub(wall_ms()) + 1_500)).await;
    poll_json(&restored, 0, "scheduled", |lot| lot["phase"] == "scheduled").await;
    assert!(!hook.was_contacted() && !has_run_a_shows_job(node).await);

    admin_json(node, &["cluster", "resume"]);
    poll_json(&restored, 0, "scheduled", |lot| lot["phase"] == "live").await;
    wait_until("a webhook", async || hook.was_contacted()).await;
    wait_until("the show's job", async || has_run_a_shows_job(node).await).await;
    restored.assert_no_panic();

    let mut fresh = Cluster::single_node(&settings).await;
    fresh.kill(&[0]);
    fresh.start_all().await;
    assert_waits(&fresh.nodes[0], url).await;
    admin_json(&fresh.nodes[0], &["cluster", "start-fresh"]);
    assert!(sign_in(&fresh.nodes[0]).await["token"].is_string());
}
