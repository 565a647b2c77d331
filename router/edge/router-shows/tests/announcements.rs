//! What followers get when a show goes live, and what that costs.

use axum::body::Bytes;
use marketplace::record::{DueJobs, KeyScan, Record, RecordReply, RecordRequest, ScanKey};
use placement::{NodeId, ShardId};
use reqwest::Method;
use router::{
    Ports,
    ports::{PortError, Records},
};
use router_testkit::{
    fake::Fake,
    harness::{TestEdge, TestUser, options},
    shows::{go_live, store_follow},
};
use serde_json::{Value, json};
use std::sync::Arc;
use tokio::sync::watch;

#[derive(Default)]
struct Requests {
    /// The kinds that each commit writes.
    commits: Vec<Vec<String>>,
    follow_reads: usize,
}

impl Requests {
    fn commits_of(&self, kind: &str) -> usize {
        self.commits
            .iter()
            .filter(|written| written.iter().any(|written| written == kind))
            .count()
    }
}

/// Counts the requests that the shards have completed.
struct CountedRecords {
    shards: Arc<dyn Records>,
    requests: watch::Sender<Requests>,
}

#[erased::boxed]
impl Records for CountedRecords {
    async fn record_request(
        &self,
        node: NodeId,
        shard: ShardId,
        request: RecordRequest,
    ) -> Result<RecordReply, PortError> {
        let reply = self.shards.record_request(node, shard, request.clone()).await?;
        self.requests.send_modify(|requests| match request {
            RecordRequest::Commit(commit) => requests
                .commits
                .push(commit.writes.into_iter().map(|write| write.kind).collect()),
            RecordRequest::Query(query) | RecordRequest::LeaderQuery(query) => {
                requests.follow_reads += usize::from(query.kind == "following");
            }
        });
        Ok(reply)
    }

    async fn scan_keys(&self, shard: ShardId, scan: KeyScan) -> Result<Vec<ScanKey>, PortError> {
        self.shards.scan_keys(shard, scan).await
    }

    fn led_records(&self, kind: &str) -> Vec<Record> {
        self.shards.led_records(kind)
    }

    async fn forward_operation(
        &self,
        node: NodeId,
        shard: ShardId,
        operation: Bytes,
    ) -> Result<Option<Bytes>, PortError> {
        self.shards.forward_operation(node, shard, operation).await
    }

    fn due_jobs(&self, now_ms: u64, limit: usize) -> DueJobs {
        self.shards.due_jobs(now_ms, limit)
    }

    fn job_changes(&self) -> watch::Receiver<u64> {
        self.shards.job_changes()
    }

    fn wall_ms(&self) -> u64 {
        self.shards.wall_ms()
    }
}

async fn counted_edge(fake: Fake) -> (TestEdge, watch::Receiver<Requests>) {
    let (requests, counted) = watch::channel(Requests::default());
    let wire = |ports: Ports| Ports {
        records: Arc::new(CountedRecords {
            shards: ports.records.clone(),
            requests,
        }),
        ..ports
    };
    (TestEdge::over(fake, options(), wire).await, counted)
}

async fn notified_titles(kit: &TestEdge, who: &TestUser) -> Vec<Value> {
    let (_, body) = kit
        .call(Method::GET, "/api/v1/me/notifications", Some(who), json!({}))
        .await;
    let items = body["items"].as_array().unwrap();
    items.iter().map(|item| item["title"].clone()).collect()
}

#[tokio::test]
async fn an_announcement_needs_no_commit_for_each_follower() {
    const FOLLOWERS: usize = 2_500;
    let (kit, mut requests) = counted_edge(Fake::new()).await;
    let (seller, zoe) = (kit.guest("seller").await, kit.member("zoe"));
    for n in 1..FOLLOWERS {
        store_follow(&kit, &format!("m-{n}"), &seller);
    }
    // Zoe is on the last page of followers.
    store_follow(&kit, &zoe.id, &seller);
    let mut ws = kit.authed_socket(&zoe).await;
    ws.send(json!({"t": "watch", "what": "me"})).await;
    ws.until(&["invalidate"]).await;
    // A new site's migrations commit too, and how often depends on scheduling.
    kit.fake.run_jobs();
    kit.fake.finish_jobs().await;
    let start_up_commits = requests.borrow().commits.len();

    go_live(&kit, &seller, "tea").await;
    ws.until(&["invalidate"]).await;
    requests
        .wait_for(|requests| requests.follow_reads >= FOLLOWERS)
        .await
        .unwrap();
    kit.fake.finish_jobs().await;
    assert_eq!(notified_titles(&kit, &zoe).await, ["tea"]);
    let requests = requests.borrow();
    let counts = ["announcement", "announcement-alert", "live-notice"].map(|kind| requests.commits_of(kind));
    assert_eq!(counts, [1, 1, 0]);
    let commits = &requests.commits[start_up_commits..];
    assert!(commits.len() < 50, "{commits:?}");
}

#[tokio::test]
async fn a_show_during_the_cooldown_is_listed_without_an_alert() {
    let (kit, mut requests) = counted_edge(Fake::new()).await;
    let (seller, ann) = (kit.guest("seller").await, kit.member("ann"));
    store_follow(&kit, &ann.id, &seller);
    for (earlier, title) in ["tea", "coffee"].into_iter().enumerate() {
        go_live(&kit, &seller, title).await;
        let is_announced = |requests: &Requests| requests.commits_of("announcement") > earlier;
        requests.wait_for(is_announced).await.unwrap();
        assert_eq!(notified_titles(&kit, &ann).await, [title]);
    }
    kit.fake.finish_jobs().await;
    assert_eq!(requests.borrow().commits_of("announcement-alert"), 1);

    let late = kit.member("late");
    kit.fake
        .put_record("following", &late.id, &seller.id, &json!({"since_ms": 1_u64 << 42}));
    assert_eq!(notified_titles(&kit, &late).await, [""; 0]);
}

#[tokio::test]
async fn a_notice_of_release_0_2_0_is_listed_until_the_next_announcement() {
    let (kit, mut requests) = counted_edge(Fake::new()).await;
    let (seller, ann) = (kit.guest("seller").await, kit.member("ann"));
    store_follow(&kit, &ann.id, &seller);
    let notice = json!({"show": "show-tea", "title": "tea", "at_ms": kit.fake.wall_ms() - 1_000});
    kit.fake.put_record("live-notice", &ann.id, &seller.id, &notice);
    assert_eq!(notified_titles(&kit, &ann).await, ["tea"]);
    go_live(&kit, &seller, "coffee").await;
    requests
        .wait_for(|requests| requests.commits_of("announcement") == 1)
        .await
        .unwrap();
    assert_eq!(notified_titles(&kit, &ann).await, ["coffee"]);
}
