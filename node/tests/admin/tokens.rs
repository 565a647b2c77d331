//! API tokens against a real cluster: created and revoked by the CLI, and used on other nodes over HTTP.

use crate::common::{Cluster, NO_ELECTIONS, Node, TIMEOUT, admin_json, http, run_admin};
use reqwest::{Method, RequestBuilder};
use serde_json::{Value, json};
use testkit::polling::wait_for;

/// A route for each scope, with a body for which the request is valid.
#[rustfmt::skip]
const ROUTES: [(&str, &str, &str); 14] = [
    ("cluster:read", "GET admin/overview", ""),
    ("cluster:write", "POST admin/changes", r#"{"change":{"kind":"rebalance"},"dry_run":true}"#),
    ("backups:create", "GET admin/shards/1/backup?dry_run=true", ""),
    ("backups:restore", "POST admin/shards/1/unsafe-recover", r#"{"dry_run":true}"#),
    ("audit:read", "GET admin/audit", ""),
    ("users:read", "GET admin/users/m-nobody", ""),
    ("users:write", "PUT admin/users/m-nobody", r#"{"blocked":""}"#),
    ("orders:read", "GET admin/orders", ""),
    ("orders:mark-paid", "POST admin/orders/nothing/mark-paid", "{}"),
    ("orders:mark-refunded", "POST admin/orders/nothing/mark-refunded", r#"{"reference":"r","amount":1}"#),
    ("payouts:read", "GET admin/bank-files", ""),
    ("payouts:write", "POST admin/bank-files", r#"{"currency":"KRW"}"#),
    ("site:write", "GET admin/site", ""),
    ("email:report", "POST admin/email/feedback", r#"{"address":"sam@example.com","kind":"complaint"}"#),
];

fn create(node: &Node, name: &str, flags: &[&str]) -> String {
    let (code, stdout, stderr) = run_admin(node, &[&["token", "create", name], flags].concat());
    assert_eq!(code, 0, "{stderr}");
    stdout.trim().to_owned()
}

struct Http(reqwest::Client);

impl Http {
    fn request(&self, node: &Node, token: &str, route: &str, body: &str) -> RequestBuilder {
        let (method, path) = route.split_once(' ').unwrap();
        let url = format!("{}/api/v1/{path}", node.http);
        let request = self
            .0
            .request(method.parse::<Method>().unwrap(), url)
            .bearer_auth(token);
        request.header("content-type", "application/json").body(body.to_owned())
    }

    async fn call(&self, node: &Node, token: &str, route: &str, body: &str) -> (u16, Value) {
        let response = self.request(node, token, route, body).send().await.unwrap();
        (response.status().as_u16(), response.json().await.unwrap_or_default())
    }

    /// Repeats a read until its response contains `text`.
    async fn wait_for(&self, node: &Node, token: &str, route: &str, text: &str) -> String {
        let body = async || self.call(node, token, route, "").await.1.to_string();
        wait_for(body, |body| body.contains(text)).await
    }
}

async fn check_scopes(http: &Http, cluster: &Cluster) {
    for (scope, ..) in ROUTES {
        let token = create(&cluster.nodes[0], &scope.replace(':', "_"), &["--scope", scope]);
        for (needed, route, body) in ROUTES {
            let is_allowed = scope == needed || scope.replace(":write", ":read") == needed;
            let (status, reply) = http.call(&cluster.nodes[1], &token, route, body).await;
            let is_expected = status != 401 && (status != 403) == is_allowed;
            assert!(is_expected, "{scope} on {route}: {status} {reply}");
            let blames_token = reply["title"] == "This API token is not allowed to do this.";
            assert_eq!(blames_token, !is_allowed, "{scope} on {route}: {reply}");
        }
    }
    let every_scope = ROUTES.map(|(scope, ..)| scope).join(",");
    let token = create(&cluster.nodes[0], "all", &["--scope", &every_scope]);
    for route in [
        "POST admin/tokens",
        "DELETE admin/tokens/all",
        "POST auctions",
        "POST auctions/lamp/bids",
        "POST auctions/lamp/cancel",
        "GET me",
    ] {
        assert_eq!(
            http.call(&cluster.nodes[1], &token, route, "{}").await.0,
            401,
            "{route}"
        );
    }
    let other_secret = format!("rushroom_all_{}", "0".repeat(64));
    let (status, _) = http.call(&cluster.nodes[1], &other_secret, "GET cluster", "").await;
    assert_eq!(status, 401);
}

fn check_refusals(node: &Node) {
    for (line, code, text) in [
        ("create all --scope audit:read", 1, "exists already"),
        ("create a/b --scope audit:read", 1, "name: 1 to 48"),
        ("create new --scope everything", 2, "possible values"),
        ("create new --scope audit:read --expires-in 11y", 1, "ten years"),
        ("revoke missing", 1, "no API token"),
    ] {
        let args: Vec<&str> = ["token"].into_iter().chain(line.split(' ')).collect();
        let (exit, stdout, stderr) = run_admin(node, &args);
        assert!(
            exit == code && stdout.is_empty() && stderr.contains(text),
            "{line}: {exit} {stderr}"
        );
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn tokens_are_scoped_audited_and_revoked_on_every_edge() {
    let cluster = Cluster::start(&format!("[admin]\nhttp = true\n{NO_ELECTIONS}")).await;
    let (nodes, http) = (&cluster.nodes, Http(http::builder().no_proxy().build().unwrap()));
    let brief = create(&nodes[0], "brief", &["--scope", "cluster:read", "--expires-in", "1s"]);
    check_scopes(&http, &cluster).await;
    check_refusals(&nodes[0]);
    http.wait_for(&nodes[2], &brief, "GET cluster", "has expired").await;

    let ci = create(&nodes[0], "ci", &["--scope", "cluster:write"]);
    let pause = json!({"change": {"kind": "pause"}}).to_string();
    assert_eq!(http.call(&nodes[1], &ci, "POST admin/changes", &pause).await.0, 200);
    // Other nodes contribute to the activity.
    http.wait_for(&nodes[1], &ci, "GET cluster/activity", "\"id\":3").await;
    let (secret, listed) = (
        ci.rsplit('_').next().unwrap(),
        admin_json(&nodes[2], &["token", "list"]),
    );
    let mut items = listed["items"].as_array().unwrap().iter();
    let row = items.find(|row| row["name"] == "ci").unwrap();
    assert_eq!(
        (&row["scopes"], &row["created_by"]),
        (&json!(["cluster:write"]), &json!("olga"))
    );
    assert!(!listed.to_string().contains(secret) && !cluster.logs().contains(secret));

    let events = http
        .request(&nodes[2], &ci, "GET admin/events", "")
        .send()
        .await
        .unwrap();
    assert_eq!(events.status(), 200);
    admin_json(&nodes[1], &["token", "revoke", "ci"]);
    for node in nodes {
        assert_eq!(http.call(node, &ci, "GET admin/overview", "").await.0, 401);
    }
    let ended = tokio::time::timeout(TIMEOUT, events.text()).await;
    assert!(ended.is_ok(), "an open event stream must end");

    let auditor = create(&nodes[0], "auditor", &["--scope", "audit:read"]);
    for entry in [
        "Created API token ci with scopes cluster:write",
        "\"token-ci\"",
        "Revoked API token ci",
    ] {
        http.wait_for(&nodes[0], &auditor, "GET admin/audit", entry).await;
    }
    cluster.assert_no_panic();
}
