//! Probes each node's `/readyz` as a load balancer does: on a new connection, with a timeout.
//!
//! The probes have threads of their own, so that a busy generator does not delay them.

use anyhow::Result;
use std::{
    io::{Read as _, Write as _},
    net::{SocketAddr, TcpStream},
    thread,
    time::{Duration, Instant},
};
use tokio::task::JoinSet;
use tokio_util::sync::{CancellationToken, DropGuard};

const INTERVAL: Duration = Duration::from_millis(250);
/// The default of Kubernetes, which is the shortest of the common ones.
const TIMEOUT: Duration = Duration::from_secs(1);

/// The running probes.
pub(super) struct HealthChecks {
    probes: JoinSet<Vec<Option<Duration>>>,
    stop: DropGuard,
}

impl HealthChecks {
    pub(super) fn start(urls: &[String]) -> Result<HealthChecks> {
        let stop = CancellationToken::new();
        let mut probes = JoinSet::new();
        for url in urls {
            let address = url.trim_start_matches("http://").parse()?;
            let stopped = stop.clone();
            probes.spawn_blocking(move || {
                let mut latencies = Vec::new();
                while !stopped.is_cancelled() {
                    latencies.push(probe(address));
                    thread::sleep(INTERVAL);
                }
                latencies
            });
        }
        let stop = stop.drop_guard();
        Ok(HealthChecks { probes, stop })
    }

    /// The latency of each probe. `None` if it got no 200 in time.
    pub(super) async fn finish(self) -> Vec<Option<Duration>> {
        drop(self.stop);
        self.probes.join_all().await.concat()
    }
}

fn probe(address: SocketAddr) -> Option<Duration> {
    let began = Instant::now();
    let mut stream = TcpStream::connect_timeout(&address, TIMEOUT).ok()?;
    stream.set_read_timeout(Some(TIMEOUT)).ok()?;
    let request = b"GET /readyz HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\n\r\n";
    stream.write_all(request).ok()?;
    let mut response = Vec::new();
    stream.read_to_end(&mut response).ok()?;
    Some(began.elapsed()).filter(|latency| response.starts_with(b"HTTP/1.1 200 ") && *latency <= TIMEOUT)
}
