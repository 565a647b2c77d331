//! An edge that a test can kill.

use crate::{
    fake::Fake,
    harness::{SiteOptions, TestEdge},
};
use router::payments::Payments;
use std::{sync::Arc, thread};
use tokio::{runtime, sync::oneshot, task::spawn_blocking};

/// An edge on a runtime of its own. A kill drops each of its tasks where it waits, so only what it has committed stays.
pub struct KillableNode {
    alive: oneshot::Sender<()>,
    thread: thread::JoinHandle<()>,
}

impl KillableNode {
    pub async fn start(cluster: Fake, options: SiteOptions, payments: Arc<dyn Payments>) -> (TestEdge, KillableNode) {
        let (alive, killed) = oneshot::channel();
        let (started, edge) = oneshot::channel();
        let thread = thread::spawn(move || {
            let runtime = runtime::Builder::new_current_thread().enable_all().build().unwrap();
            runtime.block_on(async {
                if started
                    .send(TestEdge::with_payments(cluster, options, payments).await)
                    .is_ok()
                {
                    _ = killed.await;
                }
            });
        });
        (edge.await.unwrap(), KillableNode { alive, thread })
    }

    pub async fn kill(self) {
        let KillableNode { alive, thread } = self;
        drop(alive);
        spawn_blocking(move || thread.join().unwrap()).await.unwrap();
    }
}
