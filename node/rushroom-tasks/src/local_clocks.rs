//! Samples the clocks of the shards that this node leads, so that the edge reads local and remote clocks the same way.

use placement::NodeId;
use rushroom_rpc::grpc::{ClockEstimates, PING_INTERVAL, QUIESCED_PONG_DELAY, ShardBackend};
use std::sync::Arc;

/// Feeds the local readings into `clocks`, like a ping with zero RTT.
#[erased::boxed]
pub async fn run(me: NodeId, local: Arc<dyn ShardBackend>, clocks: Arc<ClockEstimates>) {
    loop {
        match local.quiesced() {
            // The timeout lets the loop notice a host shutdown.
            Some(mut woken) => {
                let _ = tokio::time::timeout(QUIESCED_PONG_DELAY, woken.changed()).await;
            }
            None => tokio::time::sleep(clocks.until_next_sample(clocks.local_us(), PING_INTERVAL)).await,
        }
        let sent = clocks.local_us();
        let readings = local.clock_readings();
        clocks.record(me, &readings, sent, clocks.local_us());
    }
}
