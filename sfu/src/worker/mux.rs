//! `ViewerMux`: demultiplexes the shared viewer port, routing each datagram to the worker that owns its viewer.
//!
//! ```text
//!   send worker or TCP task --(STUN request: by username fragment; otherwise: by path)--> the viewer's worker
//!                                                     handshake worker --(connected)--> send worker
//! ```
//!
//! A viewer is first identified by the username fragment in its ICE checks. Once its worker has authenticated a check,
//! the path (UDP address or TCP connection) is added to the table, and DTLS and RTCP are routed by it. Handshakes need
//! public-key operations, so they run on dedicated workers. `balancer` then picks the viewer's send worker.

use crate::net::path::Path;
use crate::net::publisher_paths::PublisherDirectory;
use crate::net::tcp::TcpConnections;
use crate::stream::capture_time::ViewerTimeline;
use crate::subscriber::Viewer;
use crate::transport::stun;
use crate::worker::Input;
use crate::worker::balancer::WorkerBalancer;
use crate::worker::inbox::InboxSender;
use crate::{MediaError, metrics};
use bytes::Bytes;
use parking_lot::Mutex;
use std::collections::HashMap;
use std::sync::Arc;
use std::sync::mpsc::TrySendError;

/// Maximum paths per viewer, enough for a phone's interfaces in both families. The least recently used is evicted.
const PATHS_MAX: usize = 8;
/// Maximum local username fragments per viewer; each ICE restart adds one. The oldest is evicted.
const UFRAGS_MAX: usize = 4;

struct Slot {
    /// The worker that gets this viewer's inputs.
    worker: usize,
    /// The auction and send worker under which the balancer counts this viewer. `None` during the handshake.
    assignment: Option<(String, usize)>,
    session: String,
    timeline: Option<Arc<ViewerTimeline>>,
    ufrags: Vec<String>,
    /// The viewer's username fragment.
    peer_ufrag: String,
    paths: Vec<Path>,
    /// The transaction id of the latest path challenge.
    challenge: Option<[u8; 12]>,
}

struct Table {
    balancer: WorkerBalancer,
    slots: HashMap<u64, Slot>,
    ufrags: HashMap<String, u64>,
    paths: HashMap<Path, u64>,
    challenges: HashMap<[u8; 12], u64>,
    sessions: HashMap<String, u64>,
    next: u64,
}

impl Table {
    /// Releases a viewer's path. The route is kept if another viewer has claimed it since.
    fn release_path(&mut self, path: Path, viewer: u64, tcp: &TcpConnections) {
        if self.paths.get(&path) == Some(&viewer) {
            self.paths.remove(&path);
        }
        if let Path::Tcp { connection, .. } = path {
            tcp.close(connection);
        }
    }
}

/// The routing table for viewers, shared by the workers, the TCP tasks and `Media`.
pub(crate) struct ViewerMux {
    table: Mutex<Table>,
    workers: Vec<InboxSender>,
    send_workers: usize,
    viewers_max: usize,
    tcp: Arc<TcpConnections>,
    /// Publishers share the viewers' TCP port.
    pub(crate) publishers: PublisherDirectory,
}

impl ViewerMux {
    /// `workers` holds the queues of the send workers, followed by that of at least one handshake worker.
    pub(crate) fn new(
        workers: Vec<InboxSender>,
        send_workers: usize,
        viewers_max: usize,
        tcp: Arc<TcpConnections>,
    ) -> ViewerMux {
        let table = Table {
            balancer: WorkerBalancer::new(send_workers),
            slots: HashMap::new(),
            ufrags: HashMap::new(),
            paths: HashMap::new(),
            challenges: HashMap::new(),
            sessions: HashMap::new(),
            next: 0,
        };
        ViewerMux {
            tcp,
            publishers: PublisherDirectory::default(),
            table: Mutex::new(table),
            workers,
            send_workers,
            viewers_max,
        }
    }

    /// Number of send workers.
    pub(crate) fn send_workers(&self) -> usize {
        self.send_workers
    }

    pub(crate) fn tcp(&self) -> &TcpConnections {
        &self.tcp
    }

    /// Registers a viewer with a handshake worker and returns its number. `ufrag` is the local username fragment and
    /// `peer` the viewer's.
    pub(crate) fn admit(&self, session: &str, ufrag: &str, peer_ufrag: &str) -> Result<u64, MediaError> {
        let mut table = self.table.lock();
        if table.slots.len() >= self.viewers_max {
            return Err(MediaError::Busy("viewers"));
        }
        if table.balancer.is_overloaded() {
            return Err(MediaError::Busy("send workers are overloaded"));
        }
        table.next += 1;
        let viewer = table.next;
        let handshakers = self.workers.len() - self.send_workers;
        let slot = Slot {
            worker: self.send_workers + viewer as usize % handshakers,
            assignment: None,
            session: session.into(),
            timeline: None,
            ufrags: vec![ufrag.into()],
            peer_ufrag: peer_ufrag.into(),
            paths: Vec::new(),
            challenge: None,
        };
        table.slots.insert(viewer, slot);
        table.ufrags.insert(ufrag.into(), viewer);
        table.sessions.insert(session.into(), viewer);
        Ok(viewer)
    }

    /// New viewers avoid an overloaded worker, and are refused if all workers are overloaded.
    pub(crate) fn set_overloaded(&self, worker: usize, is_overloaded: bool) {
        self.table.lock().balancer.set_overloaded(worker, is_overloaded);
    }

    /// Whether no viewer is connected or connecting.
    pub(crate) fn is_empty(&self) -> bool {
        self.table.lock().slots.is_empty()
    }

    /// The number of a session's viewer.
    pub(crate) fn find_session(&self, session: &str) -> Option<u64> {
        self.table.lock().sessions.get(session).copied()
    }

    pub(crate) fn set_timeline(&self, viewer: u64, timeline: &Arc<ViewerTimeline>) {
        if let Some(slot) = self.table.lock().slots.get_mut(&viewer) {
            slot.timeline = Some(timeline.clone());
        }
    }

    pub(crate) fn timeline(&self, session: &str) -> Option<Arc<ViewerTimeline>> {
        let table = self.table.lock();
        let viewer = table.sessions.get(session)?;
        table.slots.get(viewer)?.timeline.clone()
    }

    /// The viewer's username fragment.
    pub(crate) fn peer_ufrag(&self, viewer: u64) -> Option<String> {
        self.table.lock().slots.get(&viewer).map(|slot| slot.peer_ufrag.clone())
    }

    /// Registers the username fragments of an ICE restart. The old pair keeps working until a new one is nominated.
    /// Returns false for an unknown viewer.
    pub(crate) fn restart(&self, viewer: u64, peer_ufrag: &str, ufrag: &str) -> bool {
        let mut table = self.table.lock();
        let Some(slot) = table.slots.get_mut(&viewer) else {
            return false;
        };
        slot.peer_ufrag = peer_ufrag.into();
        let oldest = (slot.ufrags.len() >= UFRAGS_MAX).then(|| slot.ufrags.remove(0));
        slot.ufrags.push(ufrag.into());
        table.ufrags.insert(ufrag.into(), viewer);
        if let Some(oldest) = oldest {
            table.ufrags.remove(&oldest);
        }
        true
    }

    /// Routes the response to a path challenge. Its path has no route until that response has validated it.
    pub(crate) fn expect_response(&self, viewer: u64, transaction: [u8; 12]) {
        let mut table = self.table.lock();
        let Some(slot) = table.slots.get_mut(&viewer) else {
            return;
        };
        if let Some(previous) = slot.challenge.replace(transaction) {
            table.challenges.remove(&previous);
        }
        table.challenges.insert(transaction, viewer);
    }

    /// Routes an authenticated path to the viewer.
    pub(crate) fn add_path(&self, viewer: u64, path: Path) {
        let mut table = self.table.lock();
        let Some(slot) = table.slots.get_mut(&viewer) else {
            return;
        };
        let known = slot.paths.iter().position(|existing| *existing == path);
        let oldest = (known.is_none() && slot.paths.len() >= PATHS_MAX).then_some(0);
        let moved = known.or(oldest).map(|place| slot.paths.remove(place));
        slot.paths.push(path);
        if let Some(old_path) = moved.filter(|moved| *moved != path) {
            table.release_path(old_path, viewer, &self.tcp);
        }
        // Insert on every check, because another viewer may have claimed the address in between.
        table.paths.insert(path, viewer);
        if let Path::Tcp { connection, .. } = path {
            self.tcp.mark_authenticated(connection);
        }
    }

    /// Passes a connected viewer to a send worker, preferably `reader`. Must not be called from a send worker.
    pub(crate) fn transfer(&self, viewer: Box<Viewer>, reader: Option<usize>) {
        let number = viewer.number;
        let Some(worker) = self.assign_worker(number, &viewer.hub().auction, reader) else {
            return;
        };
        if !self.send(worker, Input::Adopt(viewer)) {
            self.remove(number);
        } else if let Some(slot) = self.table.lock().slots.get_mut(&number) {
            // Only now, so that no input reaches the send worker before the viewer does.
            slot.worker = worker;
        }
    }

    /// Picks a viewer's send worker. `None` if the viewer has been removed.
    fn assign_worker(&self, viewer: u64, auction: &str, reader: Option<usize>) -> Option<usize> {
        let mut table = self.table.lock();
        let Table { balancer, slots, .. } = &mut *table;
        let assignment = &mut slots.get_mut(&viewer)?.assignment;
        let (_, worker) = assignment.get_or_insert_with(|| (auction.into(), balancer.assign(auction, reader)));
        Some(*worker)
    }

    /// Removes a viewer and all its routes.
    pub(crate) fn remove(&self, viewer: u64) {
        let mut table = self.table.lock();
        let Some(slot) = table.slots.remove(&viewer) else {
            return;
        };
        if let Some((auction, worker)) = &slot.assignment {
            table.balancer.release(auction, *worker);
        }
        table.sessions.remove(&slot.session);
        if let Some(transaction) = slot.challenge {
            table.challenges.remove(&transaction);
        }
        for ufrag in slot.ufrags {
            table.ufrags.remove(&ufrag);
        }
        for path in slot.paths {
            table.release_path(path, viewer, &self.tcp);
        }
    }

    /// Queues an input for the viewer's worker. Returns false if the viewer is unknown or the queue is full.
    pub(crate) fn send_to_viewer(&self, viewer: u64, input: Input) -> bool {
        let worker = self.table.lock().slots.get(&viewer).map(|slot| slot.worker);
        worker.is_some_and(|worker| self.try_send(worker, input))
    }

    /// Queues an input without blocking. Returns false if it was dropped.
    pub(crate) fn try_send(&self, worker: usize, input: Input) -> bool {
        match self.workers[worker].try_send(input) {
            Ok(()) => true,
            Err(TrySendError::Full(_)) => {
                metrics::dropped("lane");
                false
            }
            Err(TrySendError::Disconnected(_)) => false,
        }
    }

    /// Queues an input that must not be lost, blocking if necessary. Must not be called from a send worker.
    pub(crate) fn send(&self, worker: usize, input: Input) -> bool {
        self.workers[worker].send(input)
    }

    /// Passes a datagram to its viewer's worker and returns the viewer, or drops it if it matches none. `reader` is the
    /// worker on whose socket it arrived.
    pub(crate) fn dispatch(&self, from: Path, bytes: &[u8], reader: Option<usize>) -> Option<u64> {
        let (viewer, worker) = self.route(from, bytes)?;
        let bytes = Bytes::copy_from_slice(bytes);
        self.try_send(
            worker,
            Input::Datagram {
                viewer,
                from,
                bytes,
                reader,
            },
        );
        Some(viewer)
    }

    /// The viewer that a datagram belongs to, and its worker.
    fn route(&self, from: Path, bytes: &[u8]) -> Option<(u64, usize)> {
        let is_check = stun::is_stun(bytes) && !stun::is_response(bytes);
        let request = if is_check { Some(stun::request(bytes)?) } else { None };
        let table = self.table.lock();
        let viewer = match request {
            Some(request) => table.ufrags.get(request.local_ufrag())?,
            None if stun::is_response(bytes) => table.challenges.get(&stun::transaction_id(bytes)?)?,
            None => table.paths.get(&from)?,
        };
        Some((*viewer, table.slots.get(viewer)?.worker))
    }
}
