//! `ViewerMux`: demultiplexes the shared viewer port, routing each datagram to the worker that owns its viewer.
//!
//! ```text
//!   socket --> reader --(STUN request: by username fragment; otherwise: by path)--> the viewer's worker
//!                                                     handshake worker --(connected)--> send worker
//! ```
//!
//! A viewer is first identified by the username fragment in its ICE checks. Once its worker has authenticated a check,
//! the path (UDP address or TCP connection) is added to the table, and DTLS and RTCP are routed by it. Handshakes need
//! public-key operations, so they run on a dedicated worker. `balancer` then picks the viewer's send worker.

use crate::net::path::Path;
use crate::net::tcp::Streams;
use crate::net::udp::Socket;
use crate::stream::capture_time::Place;
use crate::transport::stun;
use crate::worker::Input;
use crate::worker::balancer::Spread;
use crate::{MediaError, metrics};
use bytes::Bytes;
use parking_lot::Mutex;
use std::collections::HashMap;
use std::sync::Arc;
use std::sync::mpsc::{SyncSender, TrySendError};
use tokio_util::sync::CancellationToken;

/// Maximum paths per viewer, enough for a phone's interfaces in both families. The least recently used is evicted.
const ADDRESSES_MAX: usize = 8;
/// Maximum local username fragments per viewer; each ICE restart adds one. The oldest is evicted.
const UFRAGS_MAX: usize = 4;
/// Largest datagram accepted from a viewer.
pub(crate) const DATAGRAM_MAX: usize = 2048;

struct Slot {
    lane: usize,
    /// The auction under which the balancer counts this viewer. `None` during the handshake.
    auction: Option<String>,
    session: String,
    shown: Option<Arc<Place>>,
    ufrags: Vec<String>,
    /// The viewer's username fragment.
    peer: String,
    addresses: Vec<Path>,
}

struct Table {
    spread: Spread,
    slots: HashMap<u64, Slot>,
    ufrags: HashMap<String, u64>,
    addresses: HashMap<Path, u64>,
    sessions: HashMap<String, u64>,
    next: u64,
}

impl Table {
    /// Releases a viewer's path. The route is kept if another viewer has claimed it since.
    fn give_up(&mut self, address: Path, viewer: u64, streams: &Streams) {
        if self.addresses.get(&address) == Some(&viewer) {
            self.addresses.remove(&address);
        }
        if let Path::Tcp { connection, .. } = address {
            streams.close(connection);
        }
    }
}

/// The routing table for viewers, shared by the socket readers, the workers and `Media`.
pub(crate) struct Edge {
    table: Mutex<Table>,
    lanes: Vec<SyncSender<Input>>,
    viewers_max: usize,
    streams: Arc<Streams>,
}

impl Edge {
    /// `workers` holds the queues of the send workers, followed by that of the handshake worker.
    pub(crate) fn new(lanes: Vec<SyncSender<Input>>, viewers_max: usize, streams: Arc<Streams>) -> Edge {
        let table = Table {
            spread: Spread::new(lanes.len() - 1),
            slots: HashMap::new(),
            ufrags: HashMap::new(),
            addresses: HashMap::new(),
            sessions: HashMap::new(),
            next: 0,
        };
        Edge {
            streams,
            table: Mutex::new(table),
            lanes,
            viewers_max,
        }
    }

    /// Number of send workers, which is also the index of the handshake worker.
    pub(crate) fn media_lanes(&self) -> usize {
        self.lanes.len() - 1
    }

    pub(crate) fn streams(&self) -> &Streams {
        &self.streams
    }

    /// Registers a viewer with the handshake worker and returns its number. `ufrag` is the local username fragment and
    /// `peer` the viewer's.
    pub(crate) fn admit(&self, session: &str, ufrag: &str, peer: &str) -> Result<u64, MediaError> {
        let mut table = self.table.lock();
        if table.slots.len() >= self.viewers_max {
            return Err(MediaError::Busy("viewers"));
        }
        if table.spread.is_strained() {
            return Err(MediaError::Busy("lanes"));
        }
        table.next += 1;
        let viewer = table.next;
        let slot = Slot {
            lane: self.media_lanes(),
            auction: None,
            session: session.into(),
            shown: None,
            ufrags: vec![ufrag.into()],
            peer: peer.into(),
            addresses: Vec::new(),
        };
        table.slots.insert(viewer, slot);
        table.ufrags.insert(ufrag.into(), viewer);
        table.sessions.insert(session.into(), viewer);
        Ok(viewer)
    }

    /// New viewers avoid an overloaded worker, and are refused if all workers are overloaded.
    pub(crate) fn strain(&self, lane: usize, is_strained: bool) {
        self.table.lock().spread.strain(lane, is_strained);
    }

    /// Whether no viewer is connected or connecting.
    pub(crate) fn is_empty(&self) -> bool {
        self.table.lock().slots.is_empty()
    }

    /// The number of a session's viewer.
    pub(crate) fn find(&self, session: &str) -> Option<u64> {
        self.table.lock().sessions.get(session).copied()
    }

    pub(crate) fn show(&self, viewer: u64, shown: &Arc<Place>) {
        if let Some(slot) = self.table.lock().slots.get_mut(&viewer) {
            slot.shown = Some(shown.clone());
        }
    }

    pub(crate) fn shown(&self, session: &str) -> Option<Arc<Place>> {
        let table = self.table.lock();
        let viewer = table.sessions.get(session)?;
        table.slots.get(viewer)?.shown.clone()
    }

    /// The viewer's username fragment.
    pub(crate) fn peer(&self, viewer: u64) -> Option<String> {
        self.table.lock().slots.get(&viewer).map(|slot| slot.peer.clone())
    }

    /// Registers the username fragments of an ICE restart. The old pair keeps working until a new one is nominated.
    /// Returns false for an unknown viewer.
    pub(crate) fn restart(&self, viewer: u64, peer: &str, ufrag: &str) -> bool {
        let mut table = self.table.lock();
        let Some(slot) = table.slots.get_mut(&viewer) else {
            return false;
        };
        slot.peer = peer.into();
        let oldest = (slot.ufrags.len() >= UFRAGS_MAX).then(|| slot.ufrags.remove(0));
        slot.ufrags.push(ufrag.into());
        table.ufrags.insert(ufrag.into(), viewer);
        if let Some(oldest) = oldest {
            table.ufrags.remove(&oldest);
        }
        true
    }

    /// Routes an authenticated path to the viewer.
    pub(crate) fn prove(&self, viewer: u64, address: Path) {
        let mut table = self.table.lock();
        let Some(slot) = table.slots.get_mut(&viewer) else {
            return;
        };
        let known = slot.addresses.iter().position(|held| *held == address);
        let oldest = (known.is_none() && slot.addresses.len() >= ADDRESSES_MAX).then_some(0);
        let moved = known.or(oldest).map(|place| slot.addresses.remove(place));
        slot.addresses.push(address);
        if let Some(gone) = moved.filter(|moved| *moved != address) {
            table.give_up(gone, viewer, &self.streams);
        }
        // Insert on every check, because another viewer may have claimed the address in between.
        table.addresses.insert(address, viewer);
        if let Path::Tcp { connection, .. } = address {
            self.streams.prove(connection);
        }
    }

    /// Assigns a connected viewer to a send worker and returns its index. `None` if the viewer has been removed.
    pub(crate) fn open(&self, viewer: u64, auction: &str) -> Option<usize> {
        let mut table = self.table.lock();
        let Table { spread, slots, .. } = &mut *table;
        let slot = slots.get_mut(&viewer)?;
        if slot.auction.is_none() {
            slot.lane = spread.come(auction);
            slot.auction = Some(auction.into());
        }
        Some(slot.lane)
    }

    /// Removes a viewer and all its routes.
    pub(crate) fn forget(&self, viewer: u64) {
        let mut table = self.table.lock();
        let Some(slot) = table.slots.remove(&viewer) else {
            return;
        };
        if let Some(auction) = &slot.auction {
            table.spread.leave(auction, slot.lane);
        }
        table.sessions.remove(&slot.session);
        for ufrag in slot.ufrags {
            table.ufrags.remove(&ufrag);
        }
        for address in slot.addresses {
            table.give_up(address, viewer, &self.streams);
        }
    }

    /// Queues an input for the viewer's worker. Returns false if the viewer is unknown or the queue is full.
    pub(crate) fn give(&self, viewer: u64, input: Input) -> bool {
        let lane = self.table.lock().slots.get(&viewer).map(|slot| slot.lane);
        lane.is_some_and(|lane| self.offer(lane, input))
    }

    /// Queues an input without blocking. Returns false if it was dropped.
    pub(crate) fn offer(&self, lane: usize, input: Input) -> bool {
        match self.lanes[lane].try_send(input) {
            Ok(()) => true,
            Err(TrySendError::Full(_)) => {
                metrics::dropped("lane");
                false
            }
            Err(TrySendError::Disconnected(_)) => false,
        }
    }

    /// Queues an input that must not be lost, blocking if necessary. Must not be called from a send worker.
    pub(crate) fn send(&self, lane: usize, input: Input) -> bool {
        self.lanes[lane].send(input).is_ok()
    }

    /// Passes a datagram to its viewer's worker, or drops it if it matches no viewer.
    pub(crate) fn take(&self, from: Path, bytes: &[u8]) {
        if let Some(viewer) = self.route(from, bytes) {
            let bytes = Bytes::copy_from_slice(bytes);
            self.give(viewer, Input::Datagram { viewer, from, bytes });
        }
    }

    fn route(&self, from: Path, bytes: &[u8]) -> Option<u64> {
        let table = self.table.lock();
        if stun::is_stun(bytes) && !stun::is_answer(bytes) {
            let request = stun::request(bytes)?;
            return table.ufrags.get(request.local_ufrag()).copied();
        }
        table.addresses.get(&from).copied()
    }
}

/// Reads and dispatches datagrams until `stop` is cancelled.
pub(crate) async fn read(socket: Socket, edge: Arc<Edge>, stop: CancellationToken) {
    let mut buffer = vec![0; DATAGRAM_MAX];
    loop {
        let received = tokio::select! {
            received = socket.receive(&mut buffer) => received,
            () = stop.cancelled() => return,
        };
        // ICMP errors caused by earlier sends surface here and are not fatal.
        let Ok((length, from)) = received else { continue };
        edge.take(Path::Udp(from), &buffer[..length]);
    }
}
