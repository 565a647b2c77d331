//! The table of ICE-TCP connections (RFC 6544), used by viewers and publishers whose networks block UDP.
//!
//! A connection is unauthenticated until an ICE check received over it has been verified. Until then it is subject
//! to the handshake timeout and can be evicted at the connection limit, so idle connections cannot lock viewers out. An
//! authenticated connection lasts as long as its session. `worker::tcp_listener` does the I/O.

use crate::config::Options;
use crate::metrics;
use crate::net::tcp_queue::SendQueue;
use parking_lot::Mutex;
use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use tokio::sync::Notify;
use tokio_util::sync::CancellationToken;

/// State shared between the workers and a connection's task.
#[derive(Debug)]
pub(crate) struct Connection {
    pub(crate) queue: Mutex<SendQueue>,
    pub(crate) ready: Notify,
    pub(crate) authenticated: AtomicBool,
    pub(crate) stop: CancellationToken,
}

impl Connection {
    /// Queues datagrams of `segment` bytes each, and counts those that do not fit.
    pub(crate) fn send(&self, segment: usize, datagrams: &[u8]) {
        let mut lost = 0;
        {
            let mut queue = self.queue.lock();
            for datagram in datagrams.chunks(segment.max(1)) {
                lost += u64::from(!queue.push(datagram));
            }
        }
        self.ready.notify_one();
        if lost > 0 {
            metrics::dropped_many("tcp", lost);
        }
    }
}

#[derive(Debug, Default)]
struct Table {
    connections: HashMap<u64, Arc<Connection>>,
    /// Unauthenticated connections. The lowest number is the oldest.
    unauthenticated: BTreeSet<u64>,
    next: u64,
}

/// All open ICE-TCP connections.
#[derive(Debug)]
pub(crate) struct TcpConnections {
    table: Mutex<Table>,
    connections_max: usize,
    buffer: usize,
}

impl TcpConnections {
    pub(crate) fn new(options: &Options) -> TcpConnections {
        TcpConnections {
            table: Mutex::default(),
            connections_max: options.tcp_connections_max,
            buffer: options.tcp_buffer,
        }
    }

    /// Queues datagrams of `segment` bytes each (the last may be shorter). Never blocks.
    pub(crate) fn send(&self, connection: u64, segment: usize, datagrams: &[u8]) {
        match self.get(connection) {
            Some(connection) => connection.send(segment, datagrams),
            None => metrics::dropped_many("unreachable", datagrams.chunks(segment.max(1)).len() as u64),
        }
    }

    /// Marks a connection as authenticated by an ICE check.
    pub(crate) fn mark_authenticated(&self, number: u64) {
        let mut table = self.table.lock();
        table.unauthenticated.remove(&number);
        if let Some(connection) = table.connections.get(&number) {
            connection.authenticated.store(true, Ordering::Relaxed);
        }
    }

    pub(crate) fn close(&self, connection: u64) {
        if let Some(connection) = self.get(connection) {
            connection.stop.cancel();
        }
    }

    fn get(&self, connection: u64) -> Option<Arc<Connection>> {
        self.table.lock().connections.get(&connection).cloned()
    }

    /// Registers a new connection. Returns `None` if the table is full of authenticated ones.
    pub(crate) fn admit(&self, stop: CancellationToken) -> Option<(u64, Arc<Connection>)> {
        let mut table = self.table.lock();
        if table.connections.len() >= self.connections_max {
            let oldest = table.unauthenticated.pop_first()?;
            if let Some(connection) = table.connections.remove(&oldest) {
                connection.stop.cancel();
                metrics::dropped("tcp_connections");
            }
        }
        table.next += 1;
        let connection = Arc::new(Connection {
            queue: Mutex::new(SendQueue::new(self.buffer)),
            ready: Notify::new(),
            authenticated: AtomicBool::new(false),
            stop,
        });
        let number = table.next;
        table.connections.insert(number, connection.clone());
        table.unauthenticated.insert(number);
        Some((number, connection))
    }

    pub(crate) fn remove(&self, connection: u64) {
        let mut table = self.table.lock();
        table.connections.remove(&connection);
        table.unauthenticated.remove(&connection);
    }
}
