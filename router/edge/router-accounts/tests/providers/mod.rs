//! Sign-in with Google, Kakao and Naver: their differences, unlink calls, and what a banned user can do.

mod sign_in;
mod stand_in;
mod unlink;

use auction::Id;
use marketplace::account::AccountOp;
use reqwest::{Method, Url, redirect::Policy};
use router::Options;
use router_testkit::harness::{TestEdge, TestUser, options};
use serde_json::{Value, json};
use stand_in::{Fields, PROVIDERS, SECRET, StandIn};
use std::sync::Arc;

/// An edge with all three providers. Its jobs wait for [`Site::run_jobs_after`].
struct Site {
    kit: TestEdge,
    providers: Arc<StandIn>,
    _archive_directory: tempfile::TempDir,
}

impl Site {
    async fn start() -> Site {
        let providers = StandIn::start().await;
        let options = Options {
            providers: PROVIDERS.map(|id| providers.options(id, SECRET)).into(),
            ..options()
        };
        let directory = tempfile::tempdir().unwrap();
        let archive = Some(archive::Archive::embedded(directory.path()).unwrap());
        let kit = TestEdge::with_ports(options, |ports| router::Ports { archive, ..ports }).await;
        kit.fake.lead_records(true);
        Site {
            kit,
            providers,
            _archive_directory: directory,
        }
    }

    /// Follows a login flow as a browser does, and returns the final URL's fragment.
    async fn authenticate(&self, provider: &str, subject: &str, query: &str) -> String {
        let browser = reqwest::Client::builder().tls_certs_only([]).no_proxy();
        let browser = browser.redirect(Policy::none()).build().unwrap();
        let base = self.kit.url(&format!("/auth/{provider}"));
        let begun = browser.get(format!("{base}?here=1{query}")).send().await.unwrap();
        let header = |name: &str| begun.headers()[name].to_str().unwrap();
        let request: Fields = Url::parse(header("location"))
            .unwrap()
            .query_pairs()
            .into_owned()
            .collect();
        let code = self.providers.consent(provider, subject, &request);
        let callback = browser.get(format!("{base}/callback?code={code}&state={}", request["state"]));
        let cookie = header("set-cookie").split(';').next().unwrap();
        let finished = callback.header("cookie", cookie).send().await.unwrap();
        let location = finished.headers()["location"].to_str().unwrap();
        location.split_once('#').unwrap().1.to_owned()
    }

    async fn sign_in(&self, provider: &str, subject: &str) -> TestUser {
        let fragment = self.authenticate(provider, subject, "").await;
        let body = json!({"refresh_token": fragment.strip_prefix("signed-in=")});
        let (status, session) = self.kit.call(Method::POST, "/api/v1/auth/refresh", None, body).await;
        assert_eq!(status, 200, "{fragment}: {session}");
        TestUser {
            token: session["token"].as_str().unwrap().into(),
            id: session["user"]["id"].as_str().unwrap().into(),
        }
    }

    async fn ok(&self, method: Method, path: &str, user: &TestUser) -> Value {
        self.kit.ok(method, path, user, json!({})).await
    }

    /// Returns the request body that completes the link.
    async fn begin_link(&self, user: &TestUser, provider: &str, subject: &str) -> Value {
        let ticket = self.ok(Method::POST, "me/identities/ticket", user).await;
        let query = format!("&link={}", ticket["ticket"].as_str().unwrap());
        let fragment = self.authenticate(provider, subject, &query).await;
        json!({"proof": fragment.strip_prefix("linked=")})
    }

    /// Returns the path of the account's first linked identity.
    async fn link(&self, user: &TestUser, provider: &str, subject: &str) -> String {
        let proof = self.begin_link(user, provider, subject).await;
        let (status, account) = self
            .kit
            .call(Method::POST, "/api/v1/me/identities", Some(user), proof)
            .await;
        assert_eq!(status, 200, "{account}");
        format!("me/identities/{}", account["identities"][0]["id"].as_str().unwrap())
    }

    /// Changes an account in its shard, without this edge.
    fn change(&self, user: &TestUser, command: AccountOp) {
        let id = Id::parse(&user.id).unwrap();
        self.kit.fake.accounts.apply(&id, command).unwrap();
    }

    async fn run_jobs_after(&self, hours: u64) {
        self.kit.fake.skip_wall_time(hours * 3_600_000);
        self.kit.fake.run_jobs();
        self.kit.fake.finish_jobs().await;
    }

    fn connected(&self) -> Vec<String> {
        self.providers.consents().connected.iter().cloned().collect()
    }
}
