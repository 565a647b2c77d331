//! The task behind a topic that a shard stores: waits for a change, reads the new version and publishes it.

use crate::{live_updates::TopicPublisher, topic::Update};
use auction::Reason;
use futures_util::{StreamExt as _, future::BoxFuture, stream::BoxStream};
use placement::NodeId;
use router_core::http::problem::Problem;
use std::{sync::atomic::Ordering, time::Duration};
use tokio::time;

/// Minimum time between two reads of a topic. Changes in between merge.
const MIN_INTERVAL: Duration = Duration::from_millis(200);
const RETRY_MAX: Duration = Duration::from_secs(10);

/// Yields once at the start and after each change, with the node that reported it.
pub type ChangeStream = BoxStream<'static, NodeId>;

/// A topic that is read again after each change.
#[erased::boxed]
pub trait ShardTopic: Send + Sync {
    async fn changes(&self) -> Result<ChangeStream, Problem>;

    /// Reads the topic after `node` reported a change.
    async fn read(&self, node: NodeId) -> Result<Update, Problem>;

    /// How often the topic is read without a change.
    fn refresh_interval(&self) -> Option<Duration> {
        None
    }

    /// Whether the topic can still be watched although its auction is missing or private.
    async fn outlives_auction(&self) -> Result<bool, Problem> {
        Ok(false)
    }
}

impl TopicPublisher {
    /// Publishes each version of `source`, until the topic's last watch aborts the task or is refused.
    pub fn follow(self, source: Box<dyn ShardTopic>) -> BoxFuture<'static, ()> {
        Box::pin(async move { run(&self, &*source).await })
    }
}

async fn run(publisher: &TopicPublisher, source: &dyn ShardTopic) {
    let TopicPublisher {
        updates,
        topic,
        generation,
    } = publisher;
    let mut backoff = MIN_INTERVAL;
    loop {
        // A watch that starts during the check may know of a later state, so it gets a check of its own.
        let next_watch = updates.next_watch.load(Ordering::Relaxed);
        match check_visible(publisher, source).await {
            Ok(()) => publish_versions(publisher, source).await,
            Err(problem) if is_denial(&problem) => {
                if updates.refuse(topic, *generation, next_watch, problem) {
                    return;
                }
            }
            Err(problem) => {
                tracing::debug!(?topic, code = problem.code, "failed to check a watched topic");
                backoff = (backoff * 2).min(RETRY_MAX);
            }
        }
        time::sleep(backoff).await;
    }
}

/// Fails unless the topic's auction is public, so that made-up ids cost neither a subscription nor repeated reads.
async fn check_visible(publisher: &TopicPublisher, source: &dyn ShardTopic) -> Result<(), Problem> {
    let Some(auction) = publisher.topic.auction() else {
        return Ok(());
    };
    match publisher.updates.visibility.check_public(auction).await {
        Err(problem) if is_denial(&problem) && source.outlives_auction().await? => Ok(()),
        result => result,
    }
}

/// Whether the shard responded that the auction is missing or private, as opposed to being unreachable.
fn is_denial(problem: &Problem) -> bool {
    let denials = [Reason::NotFound, Reason::NotOpen];
    denials.iter().any(|reason| reason.code() == problem.code)
}

/// Subscribes to the topic and publishes each version. Returns if its auction disappears.
async fn publish_versions(publisher: &TopicPublisher, source: &dyn ShardTopic) {
    let Ok(mut changes) = source.changes().await else {
        return;
    };
    let mut changed_at = changes.next().await;
    let mut backoff = MIN_INTERVAL;
    while let Some(node) = changed_at {
        let read_again = match source.read(node).await {
            Ok(update) => {
                publisher.publish(update);
                backoff = MIN_INTERVAL;
                source.refresh_interval()
            }
            Err(problem) if is_denial(&problem) && check_visible(publisher, source).await.is_err() => return,
            Err(problem) => {
                tracing::debug!(topic = ?publisher.topic, code = problem.code, "failed to read a watched topic");
                backoff = (backoff * 2).min(RETRY_MAX);
                Some(backoff)
            }
        };
        time::sleep(MIN_INTERVAL).await;
        changed_at = match read_again {
            Some(delay) => time::timeout(delay, changes.next()).await.unwrap_or(changed_at),
            None => changes.next().await,
        };
    }
}
