//! A seller's bank account.

use super::{
    NUMBER, account, api_token, assert_refused, bank_site, bank_site_with, client_of, export, site_with_earnings,
};
use crate::{
    site::{Books, DAY_MS},
    tax::{name_seller, set_identity},
};
use archive::Archive;
use auction::Id;
use reqwest::Method;
use router::Ports;
use router_testkit::{fake::archives::NodeArchives, harness::send_json, staff::audit_log};
use serde_json::json;
use std::sync::Arc;

#[tokio::test]
async fn a_changed_account_is_masked_and_delays_the_export() {
    let site = site_with_earnings("김수").await;
    let seller = client_of(&site, &site.seller);
    let settings = seller
        .set_bank_account(&account("110-222-334455", "김수"))
        .await
        .unwrap();
    assert_eq!(seller.bank_account().await.unwrap(), settings);
    let stored = settings.account.unwrap();
    assert_eq!(stored.masked_number, "****4455");
    assert_eq!(stored.usable_ms - stored.changed_ms, 3 * DAY_MS);
    let operator = client_of(&site, &site.operator);
    assert_refused(operator.export_bank_file("KRW", "early").await, 409, "");

    site.settle().await;
    site.skip(4 * DAY_MS).await;
    let file = export(&site, "later").await;
    assert_eq!(file.transfers[0].masked_number.as_deref(), Some("****4455"));
    for path in [
        format!("admin/users/{}/bank-account", site.seller.id),
        format!("admin/bank-files/{}", file.summary.id),
    ] {
        let body = site.get(&path, &site.auditor).await.to_string();
        assert!(body.contains("****4455") && !body.contains("110222334455"), "{body}");
    }
    let log = audit_log(&site.edge, "kind=action").await.join("\n");
    assert!(
        log.contains("m-sue: Set their bank account") && !log.contains("334455"),
        "{log}"
    );
}

#[tokio::test]
async fn only_the_sellers_own_session_sets_an_account() {
    let site = bank_site().await;
    site.edge.live(&site.seller, "jar").await;
    let stream = site
        .ok(Method::POST, "auctions/jar/stream-key", &site.seller, json!({}))
        .await;
    let id = Id::parse(&site.seller.id).unwrap();
    let data_token = site.edge.edge.tokens().mint_data_token(&id, 600_000).unwrap();
    let script = api_token(&site, "payouts:write").await;
    let guest = site.edge.guest("seller").await;
    let seller = client_of(&site, &site.seller);
    for (token, status) in [
        (stream["token"].as_str().unwrap(), 401),
        (data_token.as_str(), 401),
        (script.token.as_str(), 401),
        (guest.token.as_str(), 403),
    ] {
        assert_refused(
            seller.with_token(token).set_bank_account(&account(NUMBER, "Eve")).await,
            status,
            "",
        );
    }
    assert_eq!(seller.bank_account().await.unwrap().account, None);
}

#[tokio::test]
async fn refused_accounts_count_against_the_rate_limit() {
    let site = bank_site().await;
    let mut statuses = Vec::new();
    for _ in 0..10 {
        let request = site.edge.request(Method::PUT, "me/bank-account", &site.seller);
        let (status, _) = send_json(request.json(&account("12", "Sue"))).await;
        statuses.push(status.as_u16());
    }
    assert!(
        statuses.starts_with(&[422; 5]) && statuses.contains(&429),
        "{statuses:?}"
    );
}

#[tokio::test]
async fn a_site_without_bank_files_says_so() {
    let site = Books::direct().await;
    let seller = client_of(&site, &site.seller);
    assert!(!seller.bank_account().await.unwrap().enabled);
    assert_refused(seller.set_bank_account(&account(NUMBER, "Sue")).await, 409, "bank file");
    assert!(!client_of(&site, &site.auditor).bank_files(None).await.unwrap().enabled);
}

#[tokio::test]
async fn the_holder_must_match_the_identity_and_the_data_export_has_the_account() {
    let dir = tempfile::tempdir().unwrap();
    let archive = Archive::embedded(dir.path()).unwrap();
    let wire = |ports| Ports {
        archive: Some(archive.clone()),
        chats: Arc::new(NodeArchives((1..=3).map(|node| (node, archive.clone())).collect())),
        ..ports
    };
    let site = bank_site_with(wire).await;
    set_identity(&site, Some("Market")).await;
    name_seller(&site, "Kiln").await;
    let seller = client_of(&site, &site.seller);
    assert_refused(seller.set_bank_account(&account(NUMBER, "Eve")).await, 422, "identity");
    seller.set_bank_account(&account(NUMBER, "KILN")).await.unwrap();
    let exported = site.get("me/export", &site.seller).await;
    assert!(
        exported["records"]["bank_account"].to_string().contains(NUMBER),
        "{exported}"
    );
}

#[tokio::test]
async fn an_account_is_not_paid_once_an_identity_shows_that_it_is_a_strangers() {
    let site = super::site_with_earnings("최유리").await;
    let rules = json!({"sellers": {"require": {"when": "never"}, "disclose": {"when": "never"}, "grace_days": 9,
        "needs_verification": false, "trader_fields": [], "private_fields": [], "retention_days": 30}});
    site.ok(Method::PUT, "admin/site/identity", &site.operator, rules).await;
    for (name, block) in [("박서준", json!("no_account")), ("최유리", json!(null))] {
        let identity = json!({"kind": "private", "details": {"legal_name": name, "country": "KR"}});
        site.ok(Method::PUT, "me/seller-identity", &site.seller, identity).await;
        assert_eq!(
            site.ok(Method::GET, "balance", &site.seller, json!({})).await["block"],
            block
        );
    }
}

#[tokio::test]
async fn an_unverified_identity_does_not_replace_a_verified_one_as_the_holder() {
    let site = super::site_with_earnings("박서준").await;
    let rules = json!({"sellers": {"require": {"when": "never"}, "disclose": {"when": "never"}, "grace_days": 9,
        "needs_verification": true, "trader_fields": [], "private_fields": [], "retention_days": 30}});
    site.ok(Method::PUT, "admin/site/identity", &site.operator, rules).await;
    let identity = |kind: &str, name: &str| json!({"kind": kind, "details": {"legal_name": name, "country": "KR"}});
    let status = site
        .ok(
            Method::PUT,
            "me/seller-identity",
            &site.seller,
            identity("private", "박서준"),
        )
        .await;
    let decision = json!({"revision": status["latest"]["revision"], "verified": true});
    let path = format!("admin/seller-identities/{}", site.seller.id);
    site.ok(Method::PUT, &path, &site.operator, decision).await;
    site.ok(
        Method::PUT,
        "me/seller-identity",
        &site.seller,
        identity("trader", "최유리"),
    )
    .await;
    let seller = client_of(&site, &site.seller);
    assert_refused(
        seller.set_bank_account(&account(NUMBER, "최유리")).await,
        422,
        "identity",
    );
}
