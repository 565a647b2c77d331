//! The scenario of the overload alert.

use super::AlertTest;
use anyhow::{Context as _, Result, ensure};
use std::time::{Duration, Instant};
use tokio::{task::JoinSet, time::sleep};

const ALERT: &str = "RushroomOverloaded";
const READERS: usize = 1_000;

/// A crowd reads from a node that gets a tenth of a machine's time.
pub(super) async fn starved_node(test: &mut AlertTest) -> Result<()> {
    let url = test.cluster.urls().into_iter().next().context("a node")?;
    let (http, mut readers) = (reqwest::Client::builder().no_proxy().build()?, JoinSet::new());
    for reader in 0..READERS {
        let (http, url) = (http.clone(), format!("{url}/api/v1/auctions/absent-{reader}"));
        readers.spawn(async move {
            loop {
                // Only the load matters, not the response.
                let _ = http.get(&url).send().await;
                sleep(Duration::from_millis(10)).await;
            }
        });
    }
    test.start_timer();
    let until = Instant::now() + Duration::from_secs(60);
    while !test.prometheus.is_firing(ALERT).await? {
        ensure!(Instant::now() < until, "the overload did not trigger the alert");
        for (frozen, ms) in [(true, 90), (false, 10)] {
            test.cluster.freeze(1, frozen)?;
            sleep(Duration::from_millis(ms)).await;
        }
    }
    test.expect_firing("1,000 readers on a node that runs 10 ms of each 100", &[ALERT])
        .await?;
    readers.shutdown().await;
    test.start_timer();
    test.expect_resolved(&[ALERT]).await
}
