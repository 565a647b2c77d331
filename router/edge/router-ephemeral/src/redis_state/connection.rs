//! A lazy, automatically reconnecting connection to a single Redis server or a Redis Cluster.
//!
//! The `redis` crate reconnects only when a socket closes. A failover can instead leave the socket silent, or attached
//! to a server that is now a replica, so a timeout or `READONLY` replaces the connection here. A `MOVED` response shows
//! that a single address belongs to a cluster, as with managed services, and switches to the cluster client.

use parking_lot::Mutex;
use redis::{
    Client, Cmd, ErrorKind, Pipeline, RedisError, RedisFuture, RedisResult, ServerErrorKind, Value,
    aio::{ConnectionLike, ConnectionManager, ConnectionManagerConfig},
    cluster::{ClusterClient, ClusterConfig},
    cluster_async::ClusterConnection,
};
use std::time::{Duration, Instant};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);
const MAX_RETRY_DELAY_MS: u64 = 1_000;
/// Minimum age of a connection before it is replaced, so that a burst of failures causes one reconnect.
const MIN_AGE: Duration = Duration::from_secs(2);
/// The same for a cluster, where reconnecting also interrupts requests to the healthy nodes.
const MIN_CLUSTER_AGE: Duration = Duration::from_secs(30);

pub(super) struct RedisConnection {
    /// Locked only after `current`.
    urls: Mutex<Vec<String>>,
    /// The backend in use and when it was opened.
    current: Mutex<(Backend, Instant)>,
}

impl RedisConnection {
    /// Several comma-separated URLs select cluster mode from the start.
    pub(super) fn open(urls: &str) -> RedisResult<RedisConnection> {
        let urls = split_urls(urls);
        let current = Mutex::new((Backend::open(&urls, false)?, Instant::now()));
        let urls = Mutex::new(urls);
        Ok(RedisConnection { urls, current })
    }

    /// Reconnects if the URLs differ from those in use. Requests in flight finish on the old connection.
    pub(super) fn replace_urls(&self, urls: &str) -> RedisResult<()> {
        let (urls, mut current) = (split_urls(urls), self.current.lock());
        if urls != *self.urls.lock() {
            let is_cluster = matches!(current.0, Backend::Cluster(_));
            *current = (Backend::open(&urls, is_cluster)?, Instant::now());
            *self.urls.lock() = urls;
        }
        Ok(())
    }

    pub(super) fn backend(&self) -> Backend {
        self.current.lock().0.clone()
    }

    pub(super) fn is_cluster(&self) -> bool {
        matches!(self.current.lock().0, Backend::Cluster(_))
    }

    /// Replaces the connection if this error shows that it leads to the wrong server.
    pub(super) fn on_error(&self, error: &RedisError) {
        let is_moved = error.kind() == ErrorKind::Server(ServerErrorKind::Moved);
        if is_moved || is_from_replica(error) || error.is_timeout() {
            self.reconnect(is_moved);
        }
    }

    pub(super) fn on_timeout(&self) {
        self.reconnect(false);
    }

    fn reconnect(&self, needs_cluster: bool) {
        let mut current = self.current.lock();
        let is_cluster = matches!(current.0, Backend::Cluster(_));
        let min_age = match (is_cluster, needs_cluster) {
            (true, _) => MIN_CLUSTER_AGE,
            (false, true) => Duration::ZERO,
            (false, false) => MIN_AGE,
        };
        if current.1.elapsed() >= min_age
            && let Ok(backend) = Backend::open(&self.urls.lock(), is_cluster || needs_cluster)
        {
            *current = (backend, Instant::now());
        }
    }
}

fn is_from_replica(error: &RedisError) -> bool {
    // Redis 6 wraps a script's error in a generic one.
    error.kind() == ErrorKind::Server(ServerErrorKind::ReadOnly)
        || error.detail().is_some_and(|detail| detail.contains("READONLY"))
}

/// The error's message, with the remedy if it suggests the wrong kind of server.
pub(super) fn describe(error: &RedisError) -> String {
    let message = error.to_string();
    if is_from_replica(error) {
        "the server is a read-only replica; redis.url must name the primary".to_owned()
    } else if message.contains("unknown command") {
        // The server quotes the arguments, which can identify users, and `/readyz` is public.
        let cause = message.split(", with args").next().unwrap_or_default();
        format!("{cause}; redis.url must name the primary, not a Sentinel")
    } else {
        message
    }
}

fn split_urls(urls: &str) -> Vec<String> {
    urls.split(',').map(|url| url.trim().to_owned()).collect()
}

/// Cheap to clone. Clones share their sockets.
#[derive(Clone)]
pub(super) enum Backend {
    One(ConnectionManager),
    Cluster(ClusterConnection),
}

impl Backend {
    fn open(urls: &[String], is_cluster: bool) -> RedisResult<Backend> {
        if let ([url], false) = (urls, is_cluster) {
            let config = ConnectionManagerConfig::new()
                .set_connection_timeout(Some(CONNECT_TIMEOUT))
                .set_response_timeout(Some(super::RESPONSE_TIMEOUT))
                .set_max_delay(Duration::from_millis(MAX_RETRY_DELAY_MS));
            return ConnectionManager::new_lazy_with_config(Client::open(url.as_str())?, config).map(Backend::One);
        }
        let client = ClusterClient::builder(urls.iter().map(String::as_str))
            .max_retry_wait(MAX_RETRY_DELAY_MS)
            .build()?;
        let config = ClusterConfig::new()
            .set_connection_timeout(CONNECT_TIMEOUT)
            .set_response_timeout(super::RESPONSE_TIMEOUT);
        Ok(Backend::Cluster(
            client.get_pending_async_connection_with_config(config),
        ))
    }
}

impl ConnectionLike for Backend {
    fn req_packed_command<'a>(&'a mut self, cmd: &'a Cmd) -> RedisFuture<'a, Value> {
        match self {
            Backend::One(one) => one.req_packed_command(cmd),
            Backend::Cluster(cluster) => cluster.req_packed_command(cmd),
        }
    }

    fn req_packed_commands<'a>(
        &'a mut self,
        pipeline: &'a Pipeline,
        offset: usize,
        count: usize,
    ) -> RedisFuture<'a, Vec<Value>> {
        match self {
            Backend::One(one) => one.req_packed_commands(pipeline, offset, count),
            Backend::Cluster(cluster) => cluster.req_packed_commands(pipeline, offset, count),
        }
    }

    fn get_db(&self) -> i64 {
        match self {
            Backend::One(one) => one.get_db(),
            Backend::Cluster(cluster) => cluster.get_db(),
        }
    }
}
