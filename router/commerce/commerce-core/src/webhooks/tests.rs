//! Deliveries through changes of the configuration, and the dead-letter list, in virtual time.

use super::*;
use crate::{context::Operation, jobs::JobRunner, ports::WebhookSender, testing::MemoryCluster};
use api::admin::{FailedWebhook, WebhookReplay};
use auction::Id;
use commerce_types::error::Error;
use parking_lot::Mutex;
use std::sync::Arc;

const DAY_S: u64 = 86_400;

/// Endpoints as their id, their secret and the status with which they respond.
type Configuration = [(&'static str, &'static str, u16)];

#[derive(Default)]
struct Receivers {
    configuration: Mutex<Box<Configuration>>,
    /// The endpoint of each accepted request.
    accepted: Mutex<Vec<String>>,
}

#[erased::boxed]
impl WebhookSender for Receivers {
    fn endpoints(&self) -> Vec<Endpoint> {
        let endpoint = |&(id, secret, _): &(&str, &str, u16)| Endpoint {
            id: id.into(),
            revision: secret.into(),
        };
        self.configuration.lock().iter().map(endpoint).collect()
    }

    async fn send(&self, endpoint: &str, _: &str, _: &str) -> DeliveryResult {
        let status = self
            .configuration
            .lock()
            .iter()
            .find(|known| known.0 == endpoint)
            .unwrap()
            .2;
        match status {
            200 => {
                self.accepted.lock().push(endpoint.into());
                DeliveryResult::Accepted
            }
            410 => DeliveryResult::Gone,
            _ => DeliveryResult::Failed {
                why: status.to_string(),
                retry_after_ms: 0,
            },
        }
    }
}

#[derive(Serialize, Deserialize)]
struct Publish(Id, usize);

#[erased::boxed]
impl Operation for Publish {
    const NAME: &'static str = "test.publish";
    type Output = ();

    fn partition(&self) -> &Id {
        &self.0
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<()> {
        publish(
            tx,
            &WebhookEvent::new("order.paid", &self.1.to_string(), &json!({"auction": "jar"}), 0),
        )
    }
}

struct Site {
    cluster: Arc<MemoryCluster>,
    cx: Arc<Context>,
    receivers: Arc<Receivers>,
}

impl Site {
    async fn with_events(configuration: &Configuration, events: usize) -> Site {
        let (cluster, receivers) = (MemoryCluster::new(), Arc::new(Receivers::default()));
        let (mut cx, mut registry) = (cluster.context(), Registry::default());
        Arc::get_mut(&mut cx).unwrap().ports.webhooks = receivers.clone();
        register(&mut registry);
        tokio::spawn(JobRunner::new(cx.clone(), registry.jobs).run(admission::Controller::new(1_000)));
        let site = Site { cluster, cx, receivers };
        site.configure(configuration);
        for event in 0..events {
            site.cx.call(&Publish(fixed_id("sue"), event)).await.unwrap();
        }
        site
    }

    fn configure(&self, configuration: &Configuration) {
        *self.receivers.configuration.lock() = configuration.into();
    }

    async fn accepted_within(&self, seconds: u64) -> Vec<String> {
        tokio::time::sleep(Duration::from_secs(seconds)).await;
        std::mem::take(&mut *self.receivers.accepted.lock())
    }

    async fn failed(&self) -> Vec<FailedWebhook> {
        let (mut items, mut cursor) = (Vec::new(), Some(String::new()));
        while cursor.is_some() {
            let page = failed::list(&self.cx, cursor.as_deref()).await.unwrap();
            items.extend(page.items);
            cursor = page.next;
        }
        items
    }

    /// The numbers of queued and skipped events.
    async fn replay(&self, request: serde_json::Value) -> Result<(u64, u64)> {
        let (mut request, mut counts) = (serde_json::from_value::<WebhookReplay>(request).unwrap(), (0, 0));
        loop {
            let page = failed::replay(&self.cx, &request).await?;
            (counts, request.cursor) = ((counts.0 + page.queued, counts.1 + page.skipped), page.next);
            if request.cursor.is_none() {
                return Ok(counts);
            }
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_corrected_url_keeps_its_queue() {
    let site = Site::with_events(&[("typo", "a", 308), ("other", "b", 200)], 5).await;
    assert_eq!(site.accepted_within(10).await, ["other"; 5]);
    let failed = site.failed().await;
    assert!(failed.len() == 5 && failed[0].retry_ms.is_some(), "{failed:?}");
    site.configure(&[("other", "b", 200), ("corrected", "a", 200)]);
    assert_eq!(site.accepted_within(400).await, ["corrected"; 5]);
    assert_eq!(site.failed().await, []);
}

#[tokio::test(start_paused = true)]
async fn events_outlast_their_retries_and_are_replayed() {
    let site = Site::with_events(&[("shop", "a", 500)], 120).await;
    site.accepted_within(4 * DAY_S).await;
    let failed = site.failed().await;
    assert_eq!(failed.len(), 120);
    assert!(
        failed
            .iter()
            .all(|entry| entry.retry_ms.is_none() && entry.error == "500")
    );
    site.configure(&[("shop", "a", 200)]);
    assert_eq!(site.replay(json!({"endpoint": "other"})).await.unwrap(), (0, 0));
    assert_eq!(site.replay(json!({"event": failed[70].event})).await.unwrap(), (1, 0));
    assert_eq!(site.accepted_within(1).await, ["shop"]);
    assert_eq!(site.replay(json!({})).await.unwrap(), (119, 0));
    assert_eq!(site.accepted_within(10).await.len(), 119);
    assert_eq!(site.failed().await, []);
}

#[tokio::test(start_paused = true)]
async fn events_of_release_0_3_0_are_replayed_to_a_named_endpoint() {
    // That release stored no revision with a delivery.
    let site = Site::with_events(&[("old", "", 404)], 2).await;
    let jobs = site.cluster.records("job");
    assert!(
        jobs.iter()
            .all(|job| !String::from_utf8_lossy(&job.value).contains("revision"))
    );
    site.accepted_within(10).await;
    site.configure(&[("new", "a", 200)]);
    assert_eq!(site.accepted_within(400).await, [""; 0]);
    assert_eq!(site.replay(json!({})).await.unwrap(), (0, 2));
    assert!(matches!(
        site.replay(json!({"to": "old"})).await,
        Err(Error::Invalid { .. })
    ));
    assert_eq!(site.replay(json!({"to": "new"})).await.unwrap(), (2, 0));
    assert_eq!(site.accepted_within(4 * DAY_S).await, ["new"; 2]);
    assert_eq!(site.failed().await, []);
}

#[tokio::test(start_paused = true)]
async fn the_events_of_a_disabled_endpoint_are_kept_for_thirty_days() {
    let site = Site::with_events(&[("shop", "a", 410)], 60).await;
    site.accepted_within(29 * DAY_S).await;
    assert_eq!(site.failed().await.len(), 60);
    site.accepted_within(4 * DAY_S).await;
    assert_eq!(site.failed().await, []);
    assert!(site.cluster.records("job").is_empty());
}

#[test]
fn the_stored_format_is_stable() {
    let stored = concat!(
        r#"{"partition":"sue","job":{"endpoint":"a","event":{"id":"b","body":"c"},"revision":"d","replay_to":"e"},"#,
        r#""error":"f","failed_ms":1,"retry_ms":2}"#
    );
    let entry: FailedDelivery = serde_json::from_str(stored).unwrap();
    assert_eq!(serde_json::to_string(&entry).unwrap(), stored);
}
