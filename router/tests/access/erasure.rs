//! An erased account does nothing further, even if the same person signs in again and gets the same id.

use super::{
    account,
    demotion::{OPERATOR, admin_options, create_token, get},
    revocation::{edge_of, wait_until_revoked},
};
use marketplace::account::DEFAULT_RIGHTS;
use reqwest::Method;
use router_testkit::{
    fake::Fake,
    harness::{TestEdge, send_json, wait_for_records},
};
use serde_json::json;

#[tokio::test]
async fn an_erasure_ends_tokens_sockets_and_stream_keys_on_other_edges() {
    let fake = Fake::new();
    let here = edge_of(&fake).await;
    let there = edge_of(&fake).await;
    let [sue, ann] = ["sue", "ann"].map(|name| account(&here, name, DEFAULT_RIGHTS));
    here.live(&sue, "tea").await;
    here.draft(&ann, "pot").await;
    let (_, issued) = here
        .send(Method::POST, "auctions/pot/stream-key", &ann, json!({}))
        .await;
    let key = issued["token"].as_str().unwrap();
    let mut socket = there.authed_socket(&ann).await;
    socket.join("tea").await;

    here.erase(&ann).await;
    assert_eq!(
        there.send(Method::POST, "shows", &ann, json!({"title": "Tea"})).await.0,
        401
    );
    let offer = there.http.post(there.url("/whip/pot")).bearer_auth(key);
    let offer = offer.header("content-type", "application/sdp").body("v=0");
    assert_eq!(send_json(offer).await.0, 401);
    wait_until_revoked(&there, &ann).await;
    assert_eq!(socket.bid("tea", "k", 1_000).await["problem"]["code"], "auth");
}

#[tokio::test]
async fn an_api_token_does_not_return_with_its_erased_creator() {
    let edge = TestEdge::with(admin_options()).await;
    let [olga, otto] = ["olga", "otto"].map(|name| account(&edge, name, OPERATOR));
    let hers = create_token(&edge, &olga, "hers", &["cluster:read"]).await.unwrap();
    let his = create_token(&edge, &otto, "his", &["cluster:read"]).await.unwrap();
    edge.erase(&olga).await;
    account(&edge, "olga", OPERATOR);
    assert_eq!(get(&edge, &hers, "admin/versions").await.0, 401);
    assert_eq!(get(&edge, &his, "admin/versions").await.0, 200);
}

#[tokio::test]
async fn writes_that_were_in_flight_are_erased_unless_the_user_has_returned() {
    let fake = Fake::new();
    let edge = edge_of(&fake).await;
    let [sue, ann, bob] = ["sue", "ann", "bob"].map(|name| account(&edge, name, DEFAULT_RIGHTS));
    for user in [&ann, &bob] {
        edge.erase(user).await;
    }
    fake.finish_jobs().await;
    let wallet = json!(commerce::wallet::Wallet::default());
    let contact = json!(commerce::inbox::contact::Contact::default());
    for user in [&ann, &bob] {
        fake.put_record("wallet", &user.id, "", &wallet);
        fake.put_record("contact", &user.id, "", &contact);
        fake.put_record("following", &user.id, &sue.id, &json!({"since_ms": 1}));
        fake.put_record("follower", &sue.id, &user.id, &json!({}));
    }
    account(&edge, "bob", DEFAULT_RIGHTS);
    fake.skip_wall_time(5 * 60_000);
    fake.finish_jobs().await;
    for kind in ["wallet", "contact", "following", "follower"] {
        wait_for_records(&edge, kind, 1).await;
    }
}
