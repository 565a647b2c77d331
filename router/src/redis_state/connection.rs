//! A lazy, automatically reconnecting connection to a single Redis server or a Redis Cluster.

use redis::{
    Client, Cmd, Pipeline, RedisFuture, RedisResult, Value,
    aio::{ConnectionLike, ConnectionManager, ConnectionManagerConfig},
    cluster::{ClusterClient, ClusterConfig},
    cluster_async::ClusterConnection,
};
use std::time::Duration;

const CONNECT: Duration = Duration::from_secs(1);
const AGAIN_MS: u64 = 1_000;

/// Cheap to clone. Clones share their connections.
#[derive(Clone)]
pub(super) enum Wire {
    One(ConnectionManager),
    Cluster(ClusterConnection),
}

impl Wire {
    /// Several comma-separated URLs select cluster mode.
    pub(super) fn open(urls: &str) -> RedisResult<Wire> {
        let urls: Vec<&str> = urls.split(',').map(str::trim).collect();
        if let [url] = urls[..] {
            let config = ConnectionManagerConfig::new()
                .set_connection_timeout(Some(CONNECT))
                .set_response_timeout(Some(super::PATIENCE))
                .set_max_delay(Duration::from_millis(AGAIN_MS));
            return ConnectionManager::new_lazy_with_config(Client::open(url)?, config).map(Wire::One);
        }
        let client = ClusterClient::builder(urls).max_retry_wait(AGAIN_MS).build()?;
        let config = ClusterConfig::new()
            .set_connection_timeout(CONNECT)
            .set_response_timeout(super::PATIENCE);
        Ok(Wire::Cluster(client.get_pending_async_connection_with_config(config)))
    }
}

impl ConnectionLike for Wire {
    fn req_packed_command<'a>(&'a mut self, cmd: &'a Cmd) -> RedisFuture<'a, Value> {
        match self {
            Wire::One(one) => one.req_packed_command(cmd),
            Wire::Cluster(cluster) => cluster.req_packed_command(cmd),
        }
    }

    fn req_packed_commands<'a>(
        &'a mut self,
        pipeline: &'a Pipeline,
        offset: usize,
        count: usize,
    ) -> RedisFuture<'a, Vec<Value>> {
        match self {
            Wire::One(one) => one.req_packed_commands(pipeline, offset, count),
            Wire::Cluster(cluster) => cluster.req_packed_commands(pipeline, offset, count),
        }
    }

    fn get_db(&self) -> i64 {
        match self {
            Wire::One(one) => one.get_db(),
            Wire::Cluster(cluster) => cluster.get_db(),
        }
    }
}
