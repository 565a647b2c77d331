//! Simulated RPC between edges and nodes. A datagram carries only a message id, and the message stays in a shared
//! store.
//!
//! The simulated network drops, delays and reorders the datagrams, but never corrupts a message. Nothing is encoded,
//! because the edge-to-node protocol is not under test. Traffic between nodes uses the real gRPC protocol.
//!
//! The message of a dropped datagram is never freed, which is acceptable in a run of a few seconds.

use auction::{AuctionId, AuctionView, Command, Event, FeedItem, FeedPosition, Reply};
use parking_lot::Mutex;
use placement::{MapChange, ShardId};
use std::{collections::BTreeMap, sync::Arc};

/// A message id, which is the entire payload of a datagram.
pub(crate) type MessageId = [u8; 8];

/// A request from an edge to a node.
#[derive(Clone, Debug)]
pub(crate) enum Request {
    Submit(ShardId, Command),
    /// A linearizable read.
    Read(ShardId, AuctionId),
    /// Reads the local replica's events after a version, up to a limit.
    Export(ShardId, AuctionId, u64, usize),
    /// Opens a feed with the given id, starting from a position.
    Follow(u64, ShardId, AuctionId, Option<FeedPosition>),
    Unfollow(u64),
    /// An operator's change to the cluster map.
    ChangeMap(Box<MapChange>),
    /// Transfers a shard's leadership to the given node.
    TransferLeader(ShardId, u64),
}

/// A node's response.
#[derive(Clone, Debug)]
pub(crate) enum Response {
    Reply(Reply),
    View(Option<Box<AuctionView>>),
    /// A linearizable read found no such auction.
    NotFound,
    Events(Option<Vec<Arc<Event>>>),
    /// Whether an operator's request succeeded.
    Done(bool),
}

#[derive(Clone, Debug)]
pub(crate) enum Message {
    Request(u64, Request),
    Response(u64, Response),
    /// Feed id, sequence number and item. `None` is a keep-alive.
    Feed(u64, u64, Option<FeedItem>),
    /// The feed could not be opened or has ended, for example because the replica moved.
    FeedEnded(u64),
}

/// The store of messages in flight, by id.
#[derive(Clone, Default)]
pub(crate) struct MessageStore(Arc<Mutex<(u64, BTreeMap<u64, Message>)>>);

impl MessageStore {
    pub(crate) fn put(&self, message: Message) -> MessageId {
        let mut store = self.0.lock();
        store.0 += 1;
        let n = store.0;
        store.1.insert(n, message);
        n.to_le_bytes()
    }

    /// Removes and returns a message. A duplicated datagram gets `None`.
    pub(crate) fn take(&self, id: MessageId) -> Option<Message> {
        self.0.lock().1.remove(&u64::from_le_bytes(id))
    }
}
