//! A provider is told when, and only when, its user has left.

use super::{PROVIDERS, SECRET, Site};
use marketplace::outbox::{IDENTITY_UNLINK, JOB_KIND};
use reqwest::Method;
use router::{ServiceSecrets, SmtpLogin, ports::Records as _};

fn grants(site: &Site) -> Vec<String> {
    let records = site.kit.fake.led_records("provider_grant");
    records
        .iter()
        .map(|record| String::from_utf8_lossy(&record.value).into_owned())
        .collect()
}

/// A site whose only user has linked all providers, and erased the account. No job has run.
async fn after_erasure() -> Site {
    let site = Site::start().await;
    site.sign_in("google", "1").await;
    // This one brings no refresh token.
    let ann = site.sign_in("google", "1").await;
    site.link(&ann, "kakao", "1").await;
    site.link(&ann, "naver", "1").await;
    site.ok(Method::DELETE, "me", &ann).await;
    assert_eq!(grants(&site).len(), 3);
    site
}

fn reload_secret(site: &Site, secret: &str) {
    let secrets = ServiceSecrets {
        providers: &PROVIDERS.map(|id| site.providers.options(id, secret)),
        turn_secret: "",
        webhook_endpoints: &[],
        redis_url: "",
        smtp_login: &SmtpLogin::default(),
    };
    site.kit.edge.replace_service_secrets(&secrets).unwrap();
}

#[tokio::test]
async fn an_erasure_reaches_every_provider_despite_an_outage_and_a_wrong_key() {
    let site = after_erasure().await;
    assert!(!grants(&site).concat().contains("naver/1"), "tokens are encrypted");
    site.providers.consents().is_down = true;
    reload_secret(&site, "expired");
    site.run_jobs_after(0).await;
    assert!(site.providers.consents().unlink_calls >= 3);
    assert_eq!(grants(&site).len(), 3);

    site.providers.consents().is_down = false;
    wait_for_grants(&site, 2).await;
    assert_eq!(site.connected(), ["kakao/1", "naver/1"]);

    reload_secret(&site, SECRET);
    wait_for_grants(&site, 0).await;
    assert!(site.connected().is_empty());
}

/// An attempt that was already in flight can still fail, so one skip may not suffice.
async fn wait_for_grants(site: &Site, count: usize) {
    site.run_jobs_after(1).await;
    site.run_jobs_after(1).await;
    assert_eq!(grants(site).len(), count);
}

#[tokio::test]
async fn a_user_who_has_already_left_the_provider_is_forgotten() {
    let site = after_erasure().await;
    site.providers.consents().connected.clear();
    site.run_jobs_after(0).await;
    assert!(grants(&site).is_empty());
}

#[tokio::test]
async fn a_user_who_returns_before_the_call_stays_connected() {
    let site = after_erasure().await;
    site.sign_in("kakao", "1").await;
    site.run_jobs_after(3).await;
    assert_eq!(site.connected(), ["kakao/1"]);
}

#[tokio::test]
async fn a_removed_identity_and_an_abandoned_link_are_unlinked() {
    let site = Site::start().await;
    let ann = site.sign_in("google", "1").await;
    let removed = site.link(&ann, "naver", "1").await;
    site.link(&ann, "naver", "2").await;
    site.begin_link(&ann, "kakao", "1").await;
    site.ok(Method::DELETE, &removed, &ann).await;
    site.run_jobs_after(0).await;
    assert_eq!(site.connected(), ["google/1", "kakao/1", "naver/2"]);
    site.run_jobs_after(3).await;
    assert_eq!(site.connected(), ["google/1", "naver/2"]);
}

#[tokio::test]
async fn a_returning_user_costs_no_write_and_no_job_until_they_leave() {
    for provider in PROVIDERS {
        let site = Site::start().await;
        site.sign_in(provider, "1").await;
        site.run_jobs_after(3).await;
        let before = grants(&site);
        let ann = site.sign_in(provider, "1").await;
        assert_eq!(grants(&site), before, "a write would change the nonce");
        let jobs = site.kit.fake.led_records(JOB_KIND);
        assert!(!jobs.iter().any(|job| job.name.contains(IDENTITY_UNLINK)));
        site.ok(Method::DELETE, "me", &ann).await;
        site.run_jobs_after(0).await;
        assert!(site.connected().is_empty() && grants(&site).is_empty());
    }
}

#[tokio::test]
async fn a_grant_that_cannot_be_stored_fails_no_sign_in() {
    let site = Site::start().await;
    let ann = site.sign_in("naver", "1").await;
    let corrupt = serde_json::json!({"issuer": 1});
    site.kit.fake.put_record("provider_grant", &ann.id, "", &corrupt);
    assert_eq!(grants(&site), [corrupt.to_string()]);
    assert_eq!(site.sign_in("naver", "1").await.id, ann.id);
}

#[tokio::test]
async fn a_kakao_user_without_a_stored_grant_is_unlinked() {
    let site = Site::start().await;
    let ann = site.sign_in("kakao", "1").await;
    site.kit.fake.remove_records(&["provider_grant", "job"]);
    site.ok(Method::DELETE, "me", &ann).await;
    site.run_jobs_after(0).await;
    assert!(site.connected().is_empty());
}
