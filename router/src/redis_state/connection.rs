//! A lazy, automatically reconnecting connection to a single Redis server or a Redis Cluster.

use redis::{
    Client, Cmd, Pipeline, RedisFuture, RedisResult, Value,
    aio::{ConnectionLike, ConnectionManager, ConnectionManagerConfig},
    cluster::{ClusterClient, ClusterConfig},
    cluster_async::ClusterConnection,
};
use std::time::Duration;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);
const MAX_RETRY_DELAY_MS: u64 = 1_000;

/// Cheap to clone. Clones share their connections.
#[derive(Clone)]
pub(super) enum RedisConnection {
    One(ConnectionManager),
    Cluster(ClusterConnection),
}

impl RedisConnection {
    /// Several comma-separated URLs select cluster mode.
    pub(super) fn open(urls: &str) -> RedisResult<RedisConnection> {
        let urls: Vec<&str> = urls.split(',').map(str::trim).collect();
        if let [url] = urls[..] {
            let config = ConnectionManagerConfig::new()
                .set_connection_timeout(Some(CONNECT_TIMEOUT))
                .set_response_timeout(Some(super::RESPONSE_TIMEOUT))
                .set_max_delay(Duration::from_millis(MAX_RETRY_DELAY_MS));
            return ConnectionManager::new_lazy_with_config(Client::open(url)?, config).map(RedisConnection::One);
        }
        let client = ClusterClient::builder(urls)
            .max_retry_wait(MAX_RETRY_DELAY_MS)
            .build()?;
        let config = ClusterConfig::new()
            .set_connection_timeout(CONNECT_TIMEOUT)
            .set_response_timeout(super::RESPONSE_TIMEOUT);
        Ok(RedisConnection::Cluster(
            client.get_pending_async_connection_with_config(config),
        ))
    }
}

impl ConnectionLike for RedisConnection {
    fn req_packed_command<'a>(&'a mut self, cmd: &'a Cmd) -> RedisFuture<'a, Value> {
        match self {
            RedisConnection::One(one) => one.req_packed_command(cmd),
            RedisConnection::Cluster(cluster) => cluster.req_packed_command(cmd),
        }
    }

    fn req_packed_commands<'a>(
        &'a mut self,
        pipeline: &'a Pipeline,
        offset: usize,
        count: usize,
    ) -> RedisFuture<'a, Vec<Value>> {
        match self {
            RedisConnection::One(one) => one.req_packed_commands(pipeline, offset, count),
            RedisConnection::Cluster(cluster) => cluster.req_packed_commands(pipeline, offset, count),
        }
    }

    fn get_db(&self) -> i64 {
        match self {
            RedisConnection::One(one) => one.get_db(),
            RedisConnection::Cluster(cluster) => cluster.get_db(),
        }
    }
}
