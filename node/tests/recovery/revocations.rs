//! A restore to an earlier backup keeps the erasures, bans and revoked tokens of a later one, and can pause auctions.

use crate::common::{
    Cluster, admin_json, auction,
    browser::{Browser, call_api, refresh, refresh_token_of},
    oidc::Oidc,
    poll_json, run_admin,
};
use serde_json::{Value, json};
use std::path::Path;
use testkit::polling::{Poller, retry};

const DIRECTORY: &str = "/api/v1/admin/users?q=alice";

async fn sign_in(node: &str, who: &str) -> Value {
    let key = refresh_token_of(&Browser::new().sign_in(node, who).await);
    let (status, session) = refresh(node, &key).await;
    assert_eq!(status, 200, "{session:#}");
    session
}

/// Whether any backup below `path` holds the erased user's address.
fn has_address(path: &Path) -> bool {
    match std::fs::read_dir(path) {
        Ok(mut entries) => entries.any(|entry| has_address(&entry.unwrap().path())),
        Err(_) => {
            let mut bytes = std::fs::read(path).unwrap();
            if path.to_string_lossy().contains("part-00000") {
                bytes = zstd::decode_all(&bytes[..]).unwrap();
            }
            String::from_utf8_lossy(&bytes).contains("Elm Street")
        }
    }
}

/// Polls until the response no longer contains `text`.
async fn wait_until_gone(node: &str, path: &str, token: &Value, text: &str) {
    let poller = Poller::every_ms(100);
    loop {
        let (status, body) = call_api(node, "GET", path, token, json!({})).await;
        if status == 200 && !body.to_string().contains(text) {
            return;
        }
        retry!(poller, "{path}: {status} {body:#}").await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_restore_keeps_later_revocations_and_pauses_auctions() {
    let home = tempfile::tempdir().unwrap();
    let oidc = Oidc::start(home.path());
    let cluster = Cluster::single_node(&oidc.config()).await;
    let (node, api) = (&cluster.nodes[0], cluster.api(0));
    let (http, url) = (&node.http, &format!("file://{}/backups", home.path().display()));
    let create_token = |name| {
        let (code, stdout, stderr) = run_admin(node, &["token", "create", name, "--scope", "users:write"]);
        assert_eq!(code, 0, "{stderr}");
        json!(stdout.trim())
    };
    let (operator, leaked) = (create_token("operator"), create_token("leaked"));
    let call = async |method, path: &str, token: &Value, body| call_api(http, method, path, token, body).await.0;
    let (alice, carol) = (sign_in(http, "alice").await, sign_in(http, "carol").await);
    let as_user = |session: &Value| api.with_token(session["token"].as_str().unwrap());
    for (session, lot) in [(&alice, "alices"), (&carol, "carols")] {
        as_user(session).create(&auction(lot, 600_000)).await.unwrap();
        as_user(session).start(lot).await.unwrap();
    }
    let address = json!({"name": "Alice", "phone": "010-1234-5678", "country": "KR", "postal_code": "06236", "line1": "Elm Street"});
    assert_eq!(
        call("PUT", "/api/v1/me/wallet/address", &alice["token"], address).await,
        200
    );
    let alice_id = alice["user"]["id"].as_str().unwrap();
    let directory = call_api(http, "GET", DIRECTORY, &operator, json!({})).await.1;
    assert!(directory.to_string().contains(alice_id), "{directory:#}");
    let first = admin_json(node, &["backup", "--to", url, "--all"]);
    assert_eq!(first["consistent"], true);

    as_user(&alice).cancel("alices", "Leaving").await.unwrap();
    assert_eq!(call("DELETE", "/api/v1/me", &alice["token"], json!({})).await, 204);
    let bob = sign_in(http, "bob").await;
    let bobs_account = format!("/api/v1/admin/users/{}", bob["user"]["id"].as_str().unwrap());
    assert_eq!(
        call("PUT", &bobs_account, &operator, json!({"blocked": "fraud"})).await,
        200
    );
    assert_eq!(run_admin(node, &["token", "revoke", "leaked"]).0, 0);
    admin_json(node, &["backup", "--to", url, "--all"]);

    let at = jiff::Timestamp::from_millisecond(first["at_ms"].as_i64().unwrap());
    let at = at.unwrap().to_string();
    let restore = [
        "restore", "--from", url, "--all", "--at", &at, "--pause", "--force", "a drill",
    ];
    let restored = admin_json(node, &restore);
    assert_eq!(["erased", "banned"].map(|key| &restored["reapplied"][key]), [1, 1]);

    poll_json(&cluster, 0, "alices", |lot| lot["phase"] == "closed").await;
    poll_json(&cluster, 0, "carols", |lot| lot["phase"] == "paused").await;
    wait_until_gone(http, DIRECTORY, &operator, alice_id).await;
    // The job deletes the wallet before the directory entry.
    let after = home.path().join("after");
    admin_json(
        node,
        &["backup", "--to", &format!("file://{}", after.display()), "--all"],
    );
    assert!(has_address(&home.path().join("backups")));
    assert!(!has_address(&after));
    let bob = call_api(http, "GET", &bobs_account, &operator, json!({})).await.1;
    assert_eq!(bob["blocked"], "fraud", "{bob:#}");
    assert_eq!(call("GET", &bobs_account, &leaked, json!({})).await, 401);
    as_user(&carol).resume("carols").await.unwrap();
    cluster.assert_no_panic();
}
