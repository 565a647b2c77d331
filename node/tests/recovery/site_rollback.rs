//! A site that takes cards is rolled back past a paid sale, or starts while its backup store is unreachable.

use super::drill::{WEBHOOK_SECRET, buy_now};
use super::histories::{backup_in, wait_until_backed_up};
use crate::common::browser::call_api;
use crate::common::{Cluster, Node, admin_json, run_admin, wait_for_warning};
use client::Session;
use fake_login::FakeLogin;
use fake_stripe::{Card, FakeStripe, SECRET_KEY};
use parking_lot::Mutex;
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;
use testkit::polling::wait_until;

/// The `sequence` of each order webhook.
type Sequences = Arc<Mutex<BTreeSet<u64>>>;

/// Returns the receiver's URL.
async fn receive_webhooks(sequences: Sequences) -> String {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}/hook", listener.local_addr().unwrap());
    let receive = move |body: String| {
        let event: Value = serde_json::from_str(&body).unwrap();
        sequences.lock().extend(event["data"]["sequence"].as_u64());
        std::future::ready(())
    };
    tokio::spawn(async move { axum::serve(listener, axum::Router::new().fallback(receive)).await });
    url
}

/// Atomically points the backup's location at its directory, or at a file, which a starting node cannot open.
fn set_store_reachable(dir: &Path, is_reachable: bool) {
    std::fs::create_dir_all(dir.join("store")).unwrap();
    std::fs::write(dir.join("file"), "").unwrap();
    let target = if is_reachable { "store" } else { "file" };
    std::os::unix::fs::symlink(target, dir.join("link")).unwrap();
    std::fs::rename(dir.join("link"), dir.join("backup")).unwrap();
}

struct CardSite {
    cluster: Cluster,
    stripe: FakeStripe,
    login: FakeLogin,
    sequences: Sequences,
    backup_url: String,
    dir: tempfile::TempDir,
}

impl CardSite {
    /// Opens a site where `lamp` and `jar` are live.
    async fn start() -> CardSite {
        let dir = tempfile::tempdir().unwrap();
        set_store_reachable(dir.path(), true);
        let (backup_url, backup) = backup_in(dir.path());
        let stripe = FakeStripe::start(fake_stripe::Options::default()).await.unwrap();
        let login = FakeLogin::start(0).await.unwrap();
        let sequences = Sequences::default();
        let hook = receive_webhooks(sequences.clone()).await;
        let config = format!(
            "{backup}\n[auth]\nurl = 'http://localhost'\n[payments]\nprovider = 'stripe'\nstripe_url = '{}'\n\
             stripe_secret_key = '{SECRET_KEY}'\nstripe_webhook_secret = 'whsec_1'\n\
             [webhooks]\nendpoints = '{hook} {WEBHOOK_SECRET}'",
            stripe.url()
        );
        let variables = login.node_variables();
        let environment = variables.each_ref().map(|(name, value)| (*name, value.as_str()));
        let cluster = Cluster::single_node_with(&config, &environment).await;
        let site = CardSite {
            cluster,
            stripe,
            login,
            sequences,
            backup_url,
            dir,
        };
        let seller = site.sign_in("sue").await;
        let rate = json!({"currency": "KRW", "fee": 3_000, "additional_fee": 0});
        let settings = json!({"shipping": [rate], "payment_instructions": ""});
        site.call(&seller, "PUT", "me/seller-settings", settings).await;
        // No card is charged automatically until the seller can be paid.
        let request = json!({ "country": "US", "email": "seller@example.com", "return_path": "/studio" });
        let page = site
            .call(&seller, "POST", "me/payout-account/onboarding", request)
            .await;
        site.stripe.complete_onboarding(page["url"].as_str().unwrap()).unwrap();
        let account = site.call(&seller, "GET", "me/payout-account", json!({})).await;
        assert_eq!(account["status"], "ready");
        let selling = site.cluster.api(0).with_token(&seller.token);
        for lot in ["lamp", "jar"] {
            selling.create(&buy_now(lot)).await.unwrap();
            selling.start(lot).await.unwrap();
        }
        site
    }

    fn node(&self) -> &Node {
        &self.cluster.nodes[0]
    }

    async fn sign_in(&self, name: &str) -> Session {
        let key = self.login.sign_in(&self.node().http, name, name).await.unwrap();
        let api = self.cluster.api(0).with_refresh_token(&key).await.unwrap();
        api.session().unwrap().borrow().clone()
    }

    async fn call(&self, user: &Session, method: &str, path: &str, body: Value) -> Value {
        let path = format!("/api/v1/{path}");
        let (status, body) = call_api(&self.node().http, method, &path, &json!(user.token), body).await;
        assert!((200..300).contains(&status), "{path}: {status} {body}");
        body
    }

    async fn buyer(&self, name: &str) -> Session {
        let buyer = self.sign_in(name).await;
        let address = json!({
            "name": name, "phone": "010-1234-5678", "country": "KR", "postal_code": "04524", "line1": "1 Sejong-ro",
        });
        self.call(&buyer, "PUT", "me/wallet/address", address).await;
        let page = self
            .call(&buyer, "POST", "me/wallet/card-setup", json!({"return_path": "/"}))
            .await;
        self.stripe
            .submit_page(page["url"].as_str().unwrap(), Card::Success)
            .unwrap();
        assert!(self.call(&buyer, "GET", "me/wallet", json!({})).await["card"].is_object());
        // Only a new token says that the buyer is ready to pay.
        self.sign_in(name).await
    }

    async fn win(&self, buyer: &Session, lot: &str) {
        let bidding = self.cluster.api(0).with_token(&buyer.token);
        assert!(bidding.bid(lot, 2_000, "buy").await.unwrap().ok);
    }

    async fn wait_until_paid(&self, buyer: &Session, lot: &str) {
        let path = format!("/api/v1/orders/{lot}");
        let token = json!(buyer.token);
        let is_paid = async || call_api(&self.node().http, "GET", &path, &token, json!({})).await.1["state"] == "paid";
        wait_until("a paid order", is_paid).await;
    }

    /// Snapshots the disk, sells `lamp`, and leaves the node stopped on the snapshot. Returns the sale's history.
    async fn sell_and_roll_back(&mut self, buyer: &Session) -> String {
        wait_until_backed_up(self.node(), 0).await;
        self.cluster.kill(&[0]);
        let disk = self.node().home.join("data");
        let snapshot = self.dir.path().join("snapshot");
        let copied = std::process::Command::new("cp")
            .arg("-a")
            .args([&disk, &snapshot])
            .status();
        assert!(copied.unwrap().success());

        self.cluster.start_all().await;
        self.win(buyer, "lamp").await;
        self.wait_until_paid(buyer, "lamp").await;
        wait_until("a webhook", async || !self.sequences.lock().is_empty()).await;
        let history = wait_until_backed_up(self.node(), 0).await;
        self.cluster.kill(&[0]);
        std::fs::remove_dir_all(&disk).unwrap();
        std::fs::rename(&snapshot, &disk).unwrap();
        history
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_second_winner_is_not_charged_and_a_restore_brings_back_the_first() {
    let mut site = CardSite::start().await;
    let ada = site.buyer("ada").await;
    let bob = site.buyer("bob").await;
    let history = site.sell_and_roll_back(&bob).await;

    // Ada wins before the site can know of the rollback.
    set_store_reachable(site.dir.path(), false);
    site.cluster.start_all().await;
    site.win(&ada, "lamp").await;
    wait_for_warning(site.node(), "[backup_unchecked]", true).await;
    set_store_reachable(site.dir.path(), true);
    wait_for_warning(site.node(), "[rolled_back]", true).await;
    let status = run_admin(site.node(), &["status"]).1;
    for text in ["mode: live, paused", &format!("--history {history}"), "cluster resume"] {
        assert!(status.contains(text), "{status}");
    }

    let restore = [
        "restore",
        "--all",
        "--from",
        &site.backup_url,
        "--history",
        &history,
        "--force",
        "rolled back",
    ];
    admin_json(site.node(), &restore);
    wait_for_warning(site.node(), "[rolled_back]", false).await;
    admin_json(site.node(), &["cluster", "resume"]);
    site.wait_until_paid(&bob, "lamp").await;
    site.win(&ada, "jar").await;
    site.wait_until_paid(&ada, "jar").await;
    assert_eq!(site.stripe.books().charges.len(), 2, "one for each lot");
    site.cluster.assert_no_panic();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_resumed_site_adopts_the_lost_charge_and_repeats_no_webhook_sequence() {
    let mut site = CardSite::start().await;
    let bob = site.buyer("bob").await;
    site.sell_and_roll_back(&bob).await;
    site.cluster.start_all().await;
    let lost = std::mem::take(&mut *site.sequences.lock());
    site.win(&bob, "lamp").await;
    wait_for_warning(site.node(), "[rolled_back]", true).await;

    admin_json(site.node(), &["cluster", "resume"]);
    site.wait_until_paid(&bob, "lamp").await;
    assert_eq!(site.stripe.books().charges.len(), 1);
    wait_until("a webhook", async || !site.sequences.lock().is_empty()).await;
    let sent = site.sequences.lock().clone();
    assert!(sent.first() > lost.last(), "{sent:?} after {lost:?}");
    site.cluster.assert_no_panic();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn without_the_store_only_a_restart_of_all_nodes_needs_an_operator() {
    let dir = tempfile::tempdir().unwrap();
    set_store_reachable(dir.path(), true);
    let mut cluster = Cluster::start(&backup_in(dir.path()).1).await;
    for node in &cluster.nodes {
        wait_until_backed_up(node, 0).await;
    }
    set_store_reachable(dir.path(), false);
    cluster.kill(&[0]);
    cluster.start_all().await;
    wait_for_warning(&cluster.nodes[0], "[backup_unchecked]", false).await;

    cluster.kill(&[0, 1, 2]);
    cluster.start_all().await;
    admin_json(&cluster.nodes[0], &["cluster", "resume"]);
    for node in &cluster.nodes {
        wait_for_warning(node, "[backup_unchecked]", true).await;
    }
    admin_json(&cluster.nodes[0], &["cluster", "resume", "--force", "only a power cut"]);
    for node in &cluster.nodes {
        wait_for_warning(node, "[backup_unchecked]", false).await;
    }
    cluster.assert_no_panic();
}
