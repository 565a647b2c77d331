//! A client can retry a refresh whose response it has lost, but two clients cannot share a session.

use auction::Id;
use marketplace::account::REFRESH_GRACE_MS;
use reqwest::Method;
use router_auth::{refresh_token::RefreshToken, signer::Signer};
use router_core::util::time::wall_ms;
use router_testkit::harness::{TestEdge, options};
use serde_json::json;

const ENDED: &str = "session_ended";

struct Site {
    kit: TestEdge,
    skipped_ms: u64,
}

impl Site {
    /// Returns the token of Ann's login too.
    async fn after_login() -> (Site, String) {
        let kit = TestEdge::new().await;
        kit.fake.accounts.set_clock(wall_ms());
        let token = RefreshToken {
            account: Id::parse(&kit.member("ann").id).unwrap(),
            session: Id::parse("s").unwrap(),
            rotation: 0,
        };
        (Site { kit, skipped_ms: 0 }, token.encode(&Signer::new(&options())))
    }

    /// Returns an unused token from a refresh too.
    async fn in_session() -> (Site, String) {
        let (site, first) = Site::after_login().await;
        let token = site.refresh(&first).await.unwrap();
        (site, token)
    }

    /// The next token, or the problem's code.
    async fn refresh(&self, token: &str) -> Result<String, String> {
        let body = json!({"refresh_token": token});
        let (_, response) = self.kit.call(Method::POST, "/api/v1/auth/refresh", None, body).await;
        let text = |field: &str| response[field].as_str().map(String::from);
        text("refresh_token").ok_or_else(|| text("code").unwrap())
    }

    fn outlast_grace(&mut self) {
        let ms = 100 * REFRESH_GRACE_MS;
        self.skipped_ms += ms;
        self.kit.fake.skip_wall_time(ms);
        self.kit.fake.accounts.set_clock(wall_ms() + self.skipped_ms);
    }
}

#[tokio::test]
async fn a_lost_response_can_be_retried_late_and_repeatedly() {
    let (mut site, mut token) = Site::in_session().await;
    for losses in [1, 3, 0, 1] {
        for _ in 0..losses {
            site.refresh(&token).await.unwrap();
            site.outlast_grace();
        }
        token = site.refresh(&token).await.unwrap();
    }
    site.refresh(&token).await.unwrap();
}

#[tokio::test]
async fn a_prompt_retry_gets_the_same_token() {
    let (mut site, token) = Site::in_session().await;
    for _ in 0..2 {
        let next = site.refresh(&token).await.unwrap();
        assert_eq!(site.refresh(&token).await.unwrap(), next);
        site.outlast_grace();
    }
}

#[tokio::test]
async fn a_token_that_was_not_lost_ends_the_session_after_a_late_retry() {
    for wait in [false, true] {
        let (mut site, copied) = Site::in_session().await;
        let first = site.refresh(&copied).await.unwrap();
        site.outlast_grace();
        let second = site.refresh(&copied).await.unwrap();
        if wait {
            site.outlast_grace();
        }
        assert_eq!(site.refresh(&first).await.unwrap_err(), ENDED);
        assert_eq!(site.refresh(&second).await.unwrap_err(), ENDED);
    }
}

#[tokio::test]
async fn a_token_ends_the_session_once_its_successor_has_been_used() {
    for is_retried in [false, true] {
        let (mut site, old) = Site::in_session().await;
        if is_retried {
            site.refresh(&old).await.unwrap();
            site.outlast_grace();
        }
        let next = site.refresh(&old).await.unwrap();
        let newest = site.refresh(&next).await.unwrap();
        assert_eq!(site.refresh(&old).await.unwrap_err(), ENDED);
        assert_eq!(site.refresh(&newest).await.unwrap_err(), ENDED);
    }
}

#[tokio::test]
async fn a_late_retry_that_fails_before_its_rotation_can_be_repeated() {
    let (mut site, token) = Site::in_session().await;
    site.refresh(&token).await.unwrap();
    site.outlast_grace();
    site.kit.fake.accounts.reject_writes(true);
    assert_ne!(site.refresh(&token).await.unwrap_err(), ENDED);
    site.kit.fake.accounts.reject_writes(false);
    let next = site.refresh(&token).await.unwrap();
    site.refresh(&next).await.unwrap();
}

#[tokio::test]
async fn the_token_of_a_login_cannot_be_retried_late() {
    let (mut site, first) = Site::after_login().await;
    site.refresh(&first).await.unwrap();
    site.outlast_grace();
    assert_eq!(site.refresh(&first).await.unwrap_err(), ENDED);
}

#[tokio::test]
async fn nothing_is_stored_before_the_cluster_version_is_raised() {
    let (mut site, token) = Site::in_session().await;
    site.kit.fake.set_cluster_version(8);
    site.refresh(&token).await.unwrap();
    site.outlast_grace();
    assert_eq!(site.refresh(&token).await.unwrap_err(), ENDED);
    assert!(site.kit.fake.stored("refresh_retry").is_empty());
}
