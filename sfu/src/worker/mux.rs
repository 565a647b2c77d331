//! The viewers' edge: one port for all of them, and the table that says whose a datagram is.
//!
//! ```text
//!   socket --> reader --(STUN: by user fragment; else: by its way)--> the lane that owns the viewer
//!                            joins lane --(open)--> media lane
//! ```
//!
//! A viewer is found by the user fragment of its checks; once a lane has proven one, its address is in the
//! table too (its connection, if it came over TCP), and media and feedback are found by that. Handshakes (public-key
//! operations) happen in the joins lane, a thread of their own: a viewer moves to a media lane when its keys are ready
//! (`spread` says to which).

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

/// Addresses that one viewer has at a time: interfaces of a phone, times two families, and some. The one that was heard of the
/// longest ago makes room for another.
const ADDRESSES_MAX: usize = 8;
/// User fragments of one viewer, the first and those of its restarts; the oldest is given up for another.
const UFRAGS_MAX: usize = 4;
/// The largest datagram that a viewer sends us.
pub(crate) const DATAGRAM_MAX: usize = 2048;

struct Slot {
    lane: usize,
    /// The auction that it was spread by; absent: it is in the joins lane.
    auction: Option<String>,
    session: String,
    shown: Option<Arc<Place>>,
    ufrags: Vec<String>,
    /// Its own user fragment.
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
    /// A viewer has done with an address, which may have become another's since.
    fn give_up(&mut self, address: Path, viewer: u64, streams: &Streams) {
        if self.addresses.get(&address) == Some(&viewer) {
            self.addresses.remove(&address);
        }
        if let Path::Tcp { connection, .. } = address {
            streams.close(connection);
        }
    }
}

/// Who is where. Shared by the reader, the lanes, and `Media`.
pub(crate) struct Edge {
    table: Mutex<Table>,
    lanes: Vec<SyncSender<Input>>,
    viewers_max: usize,
    streams: Arc<Streams>,
}

impl Edge {
    /// `lanes`: the media lanes, then the joins lane.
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

    /// Number of media lanes.
    pub(crate) fn media_lanes(&self) -> usize {
        self.lanes.len() - 1
    }

    /// Connections over TCP.
    pub(crate) fn streams(&self) -> &Streams {
        &self.streams
    }

    /// Makes room for a viewer that will join by our `ufrag`, its own being `peer`; gives its number. It belongs to the joins
    /// lane.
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

    /// A lane has too much to send, or no longer: newcomers go to others, and nowhere here when all have.
    pub(crate) fn strain(&self, lane: usize, is_strained: bool) {
        self.table.lock().spread.strain(lane, is_strained);
    }

    /// No viewer is here, or on its way.
    pub(crate) fn is_empty(&self) -> bool {
        self.table.lock().slots.is_empty()
    }

    /// The viewer of a session.
    pub(crate) fn find(&self, session: &str) -> Option<u64> {
        self.table.lock().sessions.get(session).copied()
    }

    /// Where a viewer's picture will be found.
    pub(crate) fn show(&self, viewer: u64, shown: &Arc<Place>) {
        if let Some(slot) = self.table.lock().slots.get_mut(&viewer) {
            slot.shown = Some(shown.clone());
        }
    }

    /// Where the picture of a session's viewer is.
    pub(crate) fn shown(&self, session: &str) -> Option<Arc<Place>> {
        let table = self.table.lock();
        let viewer = table.sessions.get(session)?;
        table.slots.get(viewer)?.shown.clone()
    }

    /// A viewer's own user fragment.
    pub(crate) fn peer(&self, viewer: u64) -> Option<String> {
        self.table.lock().slots.get(&viewer).map(|slot| slot.peer.clone())
    }

    /// ICE restarts: another user fragment for a viewer, and its own new one. The pair that it has goes on until it chose
    /// another. False: there is no such viewer.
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

    /// The viewer proved that it is at the other end of this way.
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
        // Again with each check: somebody else may have claimed it in between.
        table.addresses.insert(address, viewer);
        if let Path::Tcp { connection, .. } = address {
            self.streams.prove(connection);
        }
    }

    /// The viewer moves to a media lane; gives which. None: there is no such viewer any more.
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

    /// The viewer is gone.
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

    /// Gives an input to the lane that owns the viewer. False: no such viewer, or its lane is full.
    pub(crate) fn give(&self, viewer: u64, input: Input) -> bool {
        let lane = self.table.lock().slots.get(&viewer).map(|slot| slot.lane);
        lane.is_some_and(|lane| self.offer(lane, input))
    }

    /// Offers an input to a lane without waiting.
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

    /// Gives an input to a lane, waiting for room. Only for what mustn't be lost, and never from a media lane.
    pub(crate) fn send(&self, lane: usize, input: Input) -> bool {
        self.lanes[lane].send(input).is_ok()
    }

    /// A datagram came: it goes to the lane of whose it is, and nowhere if it is nobody's.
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

/// Reads the socket until it is told to stop.
pub(crate) async fn read(socket: Socket, edge: Arc<Edge>, stop: CancellationToken) {
    let mut buffer = vec![0; DATAGRAM_MAX];
    loop {
        let received = tokio::select! {
            received = socket.receive(&mut buffer) => received,
            () = stop.cancelled() => return,
        };
        // An ICMP answer to a datagram of ours shows up as an error here; it is no reason to stop.
        let Ok((length, from)) = received else { continue };
        edge.take(Path::Udp(from), &buffer[..length]);
    }
}
