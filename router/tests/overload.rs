//! Admission control: every route passes it, and a refusal at any step is `busy` and has no effect.

use bytes::Bytes;
use futures_util::{FutureExt as _, StreamExt as _, future::join_all, stream::FuturesUnordered};
use marketplace::record::{DueJobs, Record, RecordReply, RecordRequest};
use parking_lot::Mutex;
use placement::{NodeId, ShardId};
use reqwest::Method;
use router::{
    Options, Ports,
    admission::{Busy, Class, Controller, work},
    payments::Direct,
    ports::{PortError, Records, Refusal},
};
use router_testkit::wait::wait_until;
use router_testkit::{
    fake::Fake,
    harness::{TestEdge, TestUser, options},
    shop::{Shop, address},
};
use serde_json::{Value, json};
use std::{sync::Arc, time::Duration};
use tokio::sync::{Semaphore, watch};

async fn edge_with(admission: &Controller) -> TestEdge {
    let admission = admission.clone();
    TestEdge::with_ports(options(), |ports| Ports { admission, ..ports }).await
}

#[tokio::test]
async fn no_route_bypasses_admission_control() {
    let kit = edge_with(&Controller::new(0)).await;
    let description: Value = serde_json::from_str(&router::openapi()).unwrap();
    let mut requests = ["/", "/ws", "/a/tea", "/no/such/page"]
        .map(|path| ("get", path))
        .to_vec();
    for (path, operations) in description["paths"].as_object().unwrap() {
        let methods = operations.as_object().unwrap().keys();
        requests.extend(methods.map(|method| (method.as_str(), path.as_str())));
    }
    assert!(requests.len() > 150);
    let check = async |(method, path): (&str, &str)| {
        let url = kit.url(&path.replace(['{', '}'], ""));
        let request = kit.http.request(method.to_uppercase().parse().unwrap(), url);
        let response = request.send().await.unwrap();
        assert_eq!(response.status(), 503, "{method} {path}");
        assert_eq!(response.headers()["access-control-allow-origin"], "*");
        let seconds: u64 = response.headers()["retry-after"].to_str().unwrap().parse().unwrap();
        if method != "head" {
            let problem: Value = response.json().await.unwrap();
            assert_eq!(problem["code"], "busy", "{method} {path}");
            assert_eq!(problem["retry_after_ms"].as_u64().unwrap().div_ceil(1_000), seconds);
        }
    };
    join_all(requests.into_iter().map(check)).await;
    assert_eq!((kit.fake.command_count(), kit.fake.reads()), (0, 0));
}

#[tokio::test]
async fn a_refused_browser_gets_a_page_that_reloads_itself() {
    let kit = edge_with(&Controller::new(0)).await;
    let request = kit.http.get(kit.url("/a/tea")).header("accept", "text/html,*/*;q=0.8");
    let response = request.send().await.unwrap();
    assert_eq!(response.status(), 503);
    assert_eq!(response.headers()["content-type"], "text/html; charset=utf-8");
    let refresh = format!(
        "refresh content={}>",
        response.headers()["retry-after"].to_str().unwrap()
    );
    let page = response.text().await.unwrap();
    assert!(page.contains(&refresh) && page.contains("Joining…"), "{page}");
}

#[tokio::test]
async fn an_admitted_socket_gets_its_first_room_and_is_told_when_to_retry_the_next() {
    let admission = Controller::new(1);
    let kit = edge_with(&admission).await;
    let seller = kit.guest("seller").await;
    for id in ["tea", "cup"] {
        kit.live(&seller, id).await;
    }
    let mut socket = kit.authed_socket(&seller).await;
    assert!(
        admission.admit(Class::Listing).await.is_err(),
        "the upgrade holds the slot"
    );
    socket.join("tea").await;

    let held = admission.admit(Class::Command).await.unwrap();
    socket.send(json!({"t": "join", "a": "cup"})).await;
    socket
        .send(json!({"t": "chat", "a": "tea", "id": "m1", "text": "hi"}))
        .await;
    let mut refused = Vec::new();
    for _ in 0..2 {
        let frame = socket.until(&["problem"]).await;
        let problem = &frame["problem"];
        assert!(
            problem["code"] == "busy" && problem["retry_after_ms"].is_u64(),
            "{frame}"
        );
        refused.push(format!("{} {}", frame["a"], frame["id"]));
    }
    refused.sort();
    assert_eq!(refused, [r#""cup" null"#, r#""tea" "m1""#]);
    drop(held);
    socket.join("cup").await;
}

/// Checks that `request` waits in `class` while the only slot is taken, and is then admitted.
async fn assert_waits_as(admission: &Controller, request: reqwest::RequestBuilder, class: Class) {
    let held = admission.admit(Class::Command).await.unwrap();
    let response = tokio::spawn(request.send());
    wait_until("the request waits in its class", async || admission.is_queueing(class)).await;
    drop(held);
    assert_ne!(response.await.unwrap().unwrap().status(), 503);
}

#[tokio::test]
async fn bidders_and_admitted_pages_go_ahead_of_the_crowd() {
    let admission = Controller::new(1);
    let kit = edge_with(&admission).await;
    let get = |path| kit.http.get(kit.url(path));
    let open = || get("/").header("accept", "text/html");
    assert!(!open().send().await.unwrap().headers().contains_key("set-cookie"));
    assert_waits_as(&admission, open(), Class::Join).await;
    assert_waits_as(&admission, get("/studio").header("accept", "text/html"), Class::Command).await;
    assert_waits_as(&admission, get("/ws"), Class::Join).await;
    assert_waits_as(&admission, get("/ws?priority=bid"), Class::Bid).await;

    // The page is admitted just after a read was refused.
    let held = admission.admit(Class::Command).await.unwrap();
    assert!(admission.admit(Class::Read).await.is_err());
    let page = tokio::spawn(open().send());
    while !admission.is_queueing(Class::Join) {
        assert!(admission.admit(Class::Read).await.is_err());
    }
    drop(held);
    let page = page.await.unwrap().unwrap();
    let cookie = page.headers()["set-cookie"].to_str().unwrap();
    let cookies = format!("other=1; {}", cookie.split(';').next().unwrap());
    for path in ["/api/v1/auctions", "/ws"] {
        assert_waits_as(&admission, get(path).header("cookie", &cookies), Class::Order).await;
    }
}

#[tokio::test]
async fn a_browsers_refused_upgrade_books_one_retry() {
    let kit = edge_with(&Controller::new(0)).await;
    let delay_ms = async |request: reqwest::RequestBuilder| {
        let problem: Value = request.send().await.unwrap().json().await.unwrap();
        problem["retry_after_ms"].as_u64().unwrap()
    };
    let get = || kit.http.get(kit.url("/ws"));
    let upgrades = (0..20).map(|_| delay_ms(get().header("upgrade", "websocket").header("origin", "http://page")));
    assert_eq!(join_all(upgrades).await, [250; 20]);
    let advice = join_all((0..20).map(|_| delay_ms(get()))).await;
    // Without admissions, one client returns each second.
    assert!(advice.iter().any(|ms| *ms > 10_000), "{advice:?}");
    assert!(advice.iter().all(|ms| *ms < 20_000), "{advice:?}");
}

/// A leader on another node, whose operations wait for `turns` or are refused.
struct DistantLeader {
    fake: Fake,
    turns: Semaphore,
    is_overloaded: bool,
    /// The class with which each operation arrived.
    operations: Mutex<Vec<Option<Class>>>,
}

#[erased::boxed]
impl Records for DistantLeader {
    async fn forward_operation(&self, node: NodeId, shard: ShardId, op: Bytes) -> Result<Option<Bytes>, PortError> {
        self.operations.lock().push(work::class_for_calls());
        if self.is_overloaded && work::class_for_calls().is_some() {
            work::note_refusal(Busy { retry_after_ms: 2_345 });
            return Err(PortError::Refused(Refusal::Overloaded));
        }
        drop(self.turns.acquire().await);
        self.fake.forward_operation(node, shard, op).await
    }

    async fn record_request(
        &self,
        node: NodeId,
        shard: ShardId,
        request: RecordRequest,
    ) -> Result<RecordReply, PortError> {
        self.fake.record_request(node, shard, request).await
    }

    fn led_records(&self, _: &str) -> Vec<Record> {
        Vec::new()
    }

    fn due_jobs(&self, _: u64, _: usize) -> DueJobs {
        DueJobs::default()
    }

    fn job_changes(&self) -> watch::Receiver<u64> {
        self.fake.job_changes()
    }

    fn wall_ms(&self) -> u64 {
        self.fake.wall_ms()
    }
}

/// A shop with one unpaid order, and a second edge that reaches its seller through a `DistantLeader`.
struct Checkouts {
    shop: Shop,
    buyer: TestUser,
    edge: TestEdge,
    leader: Arc<DistantLeader>,
}

impl Checkouts {
    async fn new(is_overloaded: bool) -> Checkouts {
        Checkouts::behind(Controller::new(100_000), is_overloaded).await
    }

    async fn behind(admission: Controller, is_overloaded: bool) -> Checkouts {
        let shop = Shop::new().await;
        let buyer = shop.edge.guest("bidder").await;
        shop.sell("tea", &buyer).await;
        let fake = shop.edge.fake.clone();
        fake.report_leader(Some(1));
        let leader = Arc::new(DistantLeader {
            fake: fake.clone(),
            turns: Semaphore::new(0),
            is_overloaded,
            operations: Mutex::default(),
        });
        let options = Options {
            node_timeout_ms: 100,
            deadline_ms: 60_000,
            request_timeout_ms: 60_000,
            ..options()
        };
        let (records, payments) = (leader.clone(), Arc::new(Direct));
        let edge = TestEdge::over(fake, options, |ports| Ports {
            records,
            payments,
            admission,
            ..ports
        })
        .await;
        Checkouts {
            shop,
            buyer,
            edge,
            leader,
        }
    }

    async fn check_out(&self) -> (u16, Value) {
        let (path, body) = ("/api/v1/orders/tea/checkout", json!({"address": address()}));
        let (status, body) = self.edge.call(Method::PUT, path, Some(&self.buyer), body).await;
        (status.as_u16(), body)
    }

    fn order_operations(&self) -> usize {
        let operations = self.leader.operations.lock();
        operations.iter().filter(|class| **class == Some(Class::Order)).count()
    }
}

#[tokio::test]
async fn a_leaders_refusal_reaches_the_client_without_a_retry_or_an_effect() {
    let kit = Checkouts::new(true).await;
    let before = kit.shop.get("orders/tea", &kit.buyer).await;
    let (status, problem) = kit.check_out().await;
    assert_eq!((status, &problem["code"]), (503, &json!("busy")));
    assert_eq!(problem["retry_after_ms"], 2_345);
    assert_eq!(kit.order_operations(), 1);
    assert_eq!(kit.shop.get("orders/tea", &kit.buyer).await, before);
}

#[tokio::test]
async fn a_slow_sellers_checkouts_wait_at_the_edge_and_are_never_sent_twice() {
    let kit = Checkouts::new(false).await;
    let mut checkouts: FuturesUnordered<_> = (0..20).map(|_| kit.check_out()).collect();
    for _ in 0..4 {
        let refused = tokio::time::timeout(Duration::from_secs(30), checkouts.next()).await;
        assert_eq!(refused.unwrap().unwrap().1["code"], "busy");
    }
    // They have waited several times `node_timeout_ms` by now.
    assert_eq!(kit.order_operations(), 16);
    kit.leader.turns.add_permits(16);
    let statuses: Vec<u16> = checkouts.map(|(status, _)| status).collect().await;
    assert_eq!(statuses, [200; 16]);
}

#[tokio::test]
async fn checkouts_that_wait_for_their_seller_hold_no_slot_of_the_node() {
    const POLL_INTERVAL: Duration = Duration::from_millis(2);
    let admission = Controller::new(17);
    let kit = Checkouts::behind(admission.clone(), false).await;
    let crowd = async {
        wait_until("16 checkouts wait", async || kit.order_operations() >= 16).await;
        // This one needs the last slot, to look up the seller.
        assert_eq!(kit.check_out().await.1["code"], "busy");
        let mut waiting = std::pin::pin!(join_all((0..4).map(|_| kit.check_out())));
        let refused = loop {
            assert!(matches!(admission.admit(Class::Read).now_or_never(), Some(Ok(_))));
            if let Ok(refused) = tokio::time::timeout(POLL_INTERVAL, &mut waiting).await {
                break refused;
            }
        };
        assert!(refused.iter().all(|(_, problem)| problem["code"] == "busy"));
        kit.leader.turns.add_permits(16);
    };
    let (served, ()) = tokio::join!(join_all((0..16).map(|_| kit.check_out())), crowd);
    assert!(served.iter().all(|(status, _)| *status == 200), "{served:?}");
}
