//! Role changes against a real node and identity provider. `router/tests/access` has the rule of every operation.

use crate::common::{
    Cluster, SECRET, auction,
    browser::{Browser, call_api, refresh, refresh_token_of},
    create_users, http,
    oidc::Oidc,
    poll_json, publish,
};
use auction::{Id, Rights};
use router::auth::Tokens;
use serde_json::{Value, json};
use testkit::polling::{Poller, retry};

/// A token issuer with the cluster's secret.
fn tokens() -> Tokens {
    Tokens::new(&router::Options {
        token_secret: router::Secret::of(SECRET.as_bytes()),
        ..router::Options::default()
    })
}

/// A token of a session's user that outlasts any revocation, as if the node had not learned of that yet.
pub(super) fn unrevoked_token(session: &Value) -> String {
    let id = Id::parse(session["user"]["id"].as_str().unwrap()).unwrap();
    let rights = Rights::MEMBER.and(Rights::BIDDER).and(Rights::SELLER);
    tokens().mint(&id, "Bob", rights).unwrap().0
}

/// An operator revokes and restores the bidder and seller roles, and then the operator role, which also suspends the
/// API tokens that its holder created.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_operator_revokes_and_restores_roles() {
    let home = tempfile::tempdir().unwrap();
    let oidc = Oidc::start(home.path());
    let cluster = Cluster::single_node(&format!("{}\n[admin]\nhttp = true", oidc.config())).await;
    let (node, api) = (&cluster.nodes[0].http, cluster.api(0));
    let operator = tokens().mint(&Id::parse("olga").unwrap(), "Olga", Rights::OPERATOR);
    let operator = json!(operator.unwrap().0);
    let selling = api.with_token(&create_users(&api, 0).await.0.token);
    selling.create(&auction("lot", 600_000)).await.unwrap();
    selling.start("lot").await.unwrap();
    let mut vic = refresh(node, &refresh_token_of(&Browser::new().sign_in(node, "vic").await))
        .await
        .1;
    let as_vic = |session: &Value| api.with_token(session["token"].as_str().unwrap());
    as_vic(&vic).create(&auction("vics", 600_000)).await.unwrap();
    let account = format!("/api/v1/admin/users/{}", vic["user"]["id"].as_str().unwrap());
    let set_roles = async |roles: &Value| call_api(node, "PUT", &account, &operator, json!({ "roles": roles })).await;
    // roles | may bid | may sell
    for (roles, bids, sells) in [
        (json!(["member"]), false, false),
        (json!(["member", "bidder"]), true, false),
        (json!(["member", "bidder", "seller"]), true, true),
    ] {
        let (status, now) = set_roles(&roles).await;
        assert_eq!((status, &now["roles"]), (200, &roles), "{now:#}");
        vic = refresh(node, vic["refresh_token"].as_str().unwrap()).await.1;
        assert_eq!(vic["user"]["roles"], roles);
        let bid = as_vic(&vic).bid("lot", 1_000, &api.key()).await.unwrap();
        assert_eq!(bid.code.as_deref() != Some("auth"), bids, "{bid:?}");
        let created = as_vic(&vic).start("vics").await;
        assert_eq!(created.is_ok(), sells, "{created:?}");
    }
    assert_eq!(set_roles(&json!(["system"])).await.0, 422);

    assert_eq!(set_roles(&json!(["bidder", "seller", "operator"])).await.0, 200);
    vic = refresh(node, vic["refresh_token"].as_str().unwrap()).await.1;
    let request = json!({"name": "vics", "scopes": ["users:read"]});
    let (_, created) = call_api(node, "POST", "/api/v1/admin/tokens", &vic["token"], request).await;
    let read = async || call_api(node, "GET", &account, &created["token"], json!({})).await.0;
    assert_eq!(read().await, 200, "{created}");
    assert_eq!(set_roles(&json!(["bidder", "seller"])).await.0, 200);
    assert_eq!(read().await, 403);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_demotion_or_a_ban_disconnects_a_publisher() {
    let home = tempfile::tempdir().unwrap();
    let oidc = Oidc::start(home.path());
    let cluster = Cluster::single_node(&oidc.config()).await;
    let node = &cluster.nodes[0].http;
    let operator = tokens().mint(&Id::parse("olga").unwrap(), "Olga", Rights::OPERATOR);
    let operator = json!(operator.unwrap().0);
    let has_publisher = async || {
        let metrics = http::get(format!("{node}/metrics"))
            .await
            .unwrap()
            .text()
            .await
            .unwrap();
        metrics
            .lines()
            .any(|line| line.starts_with("rushroom_media_publishers") && !line.ends_with(" 0"))
    };
    for (name, change) in [
        ("sue", json!({"roles": ["bidder"]})),
        ("tom", json!({"blocked": "fraud"})),
    ] {
        let (_, seller) = refresh(node, &refresh_token_of(&Browser::new().sign_in(node, name).await)).await;
        let token = seller["token"].as_str().unwrap();
        let selling = cluster.api(0).with_token(token);
        selling.create(&auction(name, 600_000)).await.unwrap();
        selling.start(name).await.unwrap();
        let publisher = publish(&cluster, 0, name, token);
        poll_json(&cluster, 0, name, |lot| lot["stream"].is_object()).await;
        assert!(has_publisher().await);

        let account = format!("/api/v1/admin/users/{}", seller["user"]["id"].as_str().unwrap());
        assert_eq!(call_api(node, "PUT", &account, &operator, change).await.0, 200);
        let poller = Poller::every_ms(50);
        while has_publisher().await {
            retry!(poller, "{name} is still publishing").await;
        }
        publisher.stop().await;
    }
}
