//! What a ban, a demotion and a global logout reach without Redis: other edges, sockets, streams, keys and auctions.

use super::{account, change};
use auction::{Action, Id, Outcome, Phase, Rights};
use marketplace::account::{AccountOp, DEFAULT_RIGHTS, RELATED_AUCTIONS_MAX, Relations};
use reqwest::Method;
use router::Options;
use router_core::util::time::wall_ms;
use router_testkit::wait::wait_up_to;
use router_testkit::{
    fake::{Fake, accounts::sign_in},
    harness::{TestEdge, TestUser, options, send_json},
};
use serde_json::{Value, json};
use std::time::Duration;
use testkit::timing;

fn id(text: &str) -> Id {
    Id::parse(text).unwrap()
}

pub(super) async fn edge_of(fake: &Fake) -> TestEdge {
    let mut options = options();
    // A revocation covers the lifetime of the tokens that sign-in issues.
    options.token_ttl_ms = options.access_token_ttl_ms;
    options.intervals.revocations_poll_ms = 10;
    fake.run_jobs();
    TestEdge::over(fake.clone(), options, |ports| ports).await
}

pub(super) async fn wait_until_revoked(edge: &TestEdge, user: &TestUser) {
    let is_revoked = async || edge.edge.tokens().verify(&user.token).is_err();
    wait_up_to(
        timing::limit(Duration::from_secs(10)),
        "the token is revoked",
        is_revoked,
    )
    .await;
}

async fn administer(edge: &TestEdge, user: &TestUser, body: Value) -> u16 {
    let (olga, path) = (edge.staff("olga", Rights::OPERATOR), format!("admin/users/{}", user.id));
    edge.send(Method::PUT, &path, &olga, body).await.0
}

/// Uses the refresh token of `session`, or else of the user's own session.
async fn sign_out_everywhere(edge: &TestEdge, user: &TestUser, session: Option<Id>) -> u16 {
    let stored = edge.fake.accounts.apply(&id(&user.id), AccountOp::Read).unwrap();
    let session = session.or_else(|| stored.sessions.keys().next().cloned()).unwrap();
    let body = json!({"refresh_token": edge.edge.first_refresh_token(id(&user.id), session), "everywhere": true});
    edge.call(Method::POST, "/api/v1/auth/sign-out", None, body)
        .await
        .0
        .as_u16()
}

async fn start_streaming(edge: &TestEdge, seller: &TestUser, auction: &str) {
    edge.live(seller, auction).await;
    let (node, stream) = (2, id(auction));
    assert!(
        edge.fake
            .act_as_system(auction, Action::StreamUp { node, stream })
            .outcome
            .is_ok()
    );
}

async fn is_streaming(edge: &TestEdge, auction: &str) -> bool {
    edge.fake.finish_jobs().await;
    edge.fake.view(auction).unwrap().stream.is_some()
}

#[tokio::test]
async fn a_logout_or_demotion_reaches_other_edges_and_their_open_sockets() {
    let fake = Fake::new();
    let (here, there) = (edge_of(&fake).await, edge_of(&fake).await);
    let [sue, ann, bob, eve] = ["sue", "ann", "bob", "eve"].map(|name| account(&here, name, DEFAULT_RIGHTS));
    here.live(&sue, "tea").await;
    let mut socket = there.authed_socket(&ann).await;
    socket.join("tea").await;

    assert_eq!(sign_out_everywhere(&here, &ann, None).await, 204);
    wait_until_revoked(&there, &ann).await;
    assert_eq!(administer(&here, &bob, json!({"roles": ["seller"]})).await, 200);
    let started_later = edge_of(&fake).await;
    for edge in [&there, &started_later] {
        for user in [&ann, &bob] {
            wait_until_revoked(edge, user).await;
            assert_eq!(edge.bid("tea", user, "k", 1_000).await.0, 401);
        }
    }
    assert_eq!(socket.bid("tea", "k", 1_000).await["problem"]["code"], "auth");
    assert_eq!(there.bid("tea", &eve, "k", 1_000).await.0, 200);
}

#[tokio::test]
async fn a_revocation_outlives_a_request_that_never_learns_its_outcome() {
    let there = edge_of(&Fake::new()).await;
    let hasty = Options {
        deadline_ms: timing::window_ms(300),
        ..options()
    };
    let here = TestEdge::over(there.fake.clone(), hasty, |ports| ports).await;
    let ann = account(&there, "ann", DEFAULT_RIGHTS);
    here.fake.accounts.reject_writes(true);
    assert!(administer(&here, &ann, json!({"roles": []})).await >= 500);
    here.fake.skip_wall_time(20_000);
    wait_until_revoked(&there, &ann).await;
}

#[tokio::test]
async fn a_stream_ends_with_the_right_to_publish() {
    let edge = edge_of(&Fake::new()).await;
    let [sue, tom, una] = ["sue", "tom", "una"].map(|name| account(&edge, name, DEFAULT_RIGHTS));
    let guest = edge.guest("seller").await;
    for (seller, auction) in [(&sue, "tea"), (&tom, "pot"), (&una, "cup"), (&guest, "jar")] {
        start_streaming(&edge, seller, auction).await;
    }
    assert_eq!(administer(&edge, &sue, json!({"roles": ["bidder"]})).await, 200);
    assert!(!is_streaming(&edge, "tea").await);
    assert_eq!(sign_out_everywhere(&edge, &tom, None).await, 204);
    assert!(!is_streaming(&edge, "pot").await);

    assert_eq!(sign_out_everywhere(&edge, &una, Some(id("ended"))).await, 401);
    assert_eq!(administer(&edge, &una, json!({"roles": ["seller"]})).await, 200);
    let (mo, path) = (
        edge.staff("mo", Rights::MODERATOR),
        format!("admin/guests/{}/ban", guest.id),
    );
    assert_eq!(
        edge.send(Method::PUT, &path, &mo, json!({"reason": "spam"})).await.0,
        200
    );
    edge.fake.skip_wall_time(20_000);
    assert!(!is_streaming(&edge, "jar").await);

    // A session from before the demotion sends its first packet.
    let (node, stream) = (2, id("late"));
    edge.fake
        .act_as_system("tea", Action::StreamUp { node, stream })
        .outcome
        .unwrap();
    edge.fake.skip_wall_time(10_000);
    assert!(!is_streaming(&edge, "tea").await);
    assert!(is_streaming(&edge, "cup").await, "she may still sell");
}

#[tokio::test]
async fn signing_out_revokes_a_whip_key_for_good() {
    let edge = TestEdge::new().await;
    let sue = account(&edge, "sue", DEFAULT_RIGHTS);
    edge.live(&sue, "tea").await;
    let (_, issued) = edge
        .send(Method::POST, "auctions/tea/stream-key", &sue, json!({}))
        .await;
    let key = issued["token"].as_str().unwrap();
    let offer = async |token: &str| {
        let request = edge.http.post(edge.url("/whip/tea")).bearer_auth(token);
        send_json(request.header("content-type", "application/sdp").body("v=0"))
            .await
            .0
            .as_u16()
    };
    assert_eq!(offer(key).await, 201);
    change(&edge, &sue, AccountOp::SignOut { session: None });
    assert_eq!([offer(key).await, offer(&sue.token).await], [401; 2]);
    let later_ms = issued["expires_ms"].as_u64().unwrap() - 1;
    edge.fake
        .accounts
        .apply_at(&id(&sue.id), sign_in("sue"), later_ms)
        .unwrap();
    assert_eq!(offer(key).await, 401);
}

#[tokio::test]
async fn a_ban_and_an_erasure_cancel_auctions_that_the_account_does_not_list() {
    let edge = edge_of(&Fake::new()).await;
    let [sue, tom, una] = ["sue", "tom", "una"].map(|name| account(&edge, name, DEFAULT_RIGHTS));
    for (seller, own) in [(&sue, "tea"), (&tom, "pot"), (&una, "cup")] {
        edge.live(seller, own).await;
        for n in 0..RELATED_AUCTIONS_MAX {
            let (auction, add, drop) = (id(&format!("lot-{n}")), Relations::WATCHES, Relations::default());
            let watch = AccountOp::Relate { auction, add, drop };
            edge.fake.accounts.apply_at(&id(&seller.id), watch, 2).unwrap();
        }
    }
    assert_eq!(administer(&edge, &sue, json!({"blocked": "fraud"})).await, 200);
    assert_eq!(edge.send(Method::DELETE, "me", &tom, json!({})).await.0, 204);
    edge.fake.finish_jobs().await;
    let cancelled = Phase::Closed(Outcome::Cancelled);
    let phases = ["tea", "pot", "cup"].map(|auction| edge.fake.view(auction).unwrap().phase);
    assert_eq!(phases, [cancelled, cancelled, Phase::Live]);
}

async fn may_resume(edge: &TestEdge, auction: &str) -> Option<bool> {
    edge.fake.finish_jobs().await;
    edge.edge.may_resume_stream(id(auction), Duration::from_secs(60)).await
}

#[tokio::test]
async fn a_stream_that_is_down_resumes_only_with_the_right_to_publish() {
    let edge = edge_of(&Fake::new()).await;
    let [sue, tom, una] = ["sue", "tom", "una"].map(|name| account(&edge, name, DEFAULT_RIGHTS));
    let guest = edge.guest("seller").await;
    let sellers = [(&sue, "tea"), (&tom, "pot"), (&una, "cup"), (&guest, "jar")];
    for (seller, auction) in sellers {
        edge.live(seller, auction).await;
        assert_eq!(may_resume(&edge, auction).await, Some(true), "{auction}");
    }
    change(&edge, &sue, super::ban());
    change(&edge, &tom, AccountOp::SetRights { rights: Rights::BIDDER });
    assert_eq!(sign_out_everywhere(&edge, &una, None).await, 204);
    let signed_in_again = edge.fake.accounts.apply_at(&id(&una.id), sign_in("una"), wall_ms());
    signed_in_again.unwrap();
    let mo = edge.staff("mo", Rights::MODERATOR);
    let path = format!("admin/guests/{}/ban", guest.id);
    let banned = edge.send(Method::PUT, &path, &mo, json!({"reason": "spam"})).await;
    assert_eq!(banned.0, 200);
    for (_, auction) in sellers {
        assert_eq!(may_resume(&edge, auction).await, Some(false), "{auction}");
    }
}

#[tokio::test]
async fn a_stream_resumes_after_its_seller_signs_out_of_their_only_browser() {
    let edge = edge_of(&Fake::new()).await;
    let [sue, tom] = ["sue", "tom"].map(|name| account(&edge, name, DEFAULT_RIGHTS));
    edge.live(&sue, "tea").await;
    change(&edge, &sue, AccountOp::SignOut { session: Some(id("s")) });
    assert_eq!(sign_out_everywhere(&edge, &tom, None).await, 204);
    assert_eq!(may_resume(&edge, "tea").await, Some(true));
}

#[tokio::test]
async fn a_stream_does_not_resume_over_another_or_after_the_close() {
    let edge = edge_of(&Fake::new()).await;
    let sue = account(&edge, "sue", DEFAULT_RIGHTS);
    start_streaming(&edge, &sue, "tea").await;
    edge.live(&sue, "pot").await;
    let reason = "broken".into();
    edge.fake.act("pot", "op", Action::Cancel { reason }).outcome.unwrap();
    for auction in ["tea", "pot"] {
        assert_eq!(may_resume(&edge, auction).await, Some(false), "{auction}");
    }
}
