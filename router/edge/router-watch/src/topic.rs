//! The topics that a socket can watch, and their versions.

use auction::{AuctionId, Id};
use axum::extract::ws::Utf8Bytes;
use router_core::{
    frames::{ServerFrame, encode},
    http::problem::Problem,
};
use std::{
    collections::HashMap,
    hash::{DefaultHasher, Hash, Hasher as _},
};

/// What a socket can watch.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub enum WatchTopic {
    Media(AuctionId),
    Order(AuctionId),
    Bidders(AuctionId),
    Account(Id),
    Inbox(Id),
    /// Sent as a value, so only the user's own sockets may watch it.
    Summary(Id),
    /// Says only that one of the staff's queues may have changed.
    StaffQueues,
    /// A lot's sale terms. Only for a socket that has joined the room, which is the authorization.
    Terms(AuctionId),
    /// What remains of a closed auction or an ended show. Also only for a socket that has joined the room.
    Ended(Id),
}

impl WatchTopic {
    pub(crate) fn auction(&self) -> Option<&AuctionId> {
        match self {
            WatchTopic::Media(id) | WatchTopic::Order(id) | WatchTopic::Bidders(id) => Some(id),
            WatchTopic::Terms(id) | WatchTopic::Ended(id) => Some(id),
            WatchTopic::Account(_) | WatchTopic::Inbox(_) | WatchTopic::Summary(_) | WatchTopic::StaffQueues => None,
        }
    }

    /// Whether the limit on rooms bounds the number of such topics.
    pub(crate) fn belongs_to_room(&self) -> bool {
        matches!(self, WatchTopic::Terms(_) | WatchTopic::Ended(_))
    }
}

/// One version of a topic.
pub enum Update {
    Public(Utf8Bytes),
    Private {
        what: &'static str,
        a: Option<AuctionId>,
        /// A fingerprint of what each user concerned would read.
        parties: HashMap<Id, u64>,
    },
}

impl Update {
    fn fingerprint(&self, user: Option<&Id>) -> Option<u64> {
        match self {
            Update::Public(_) => None,
            Update::Private { parties, .. } => parties.get(user?).copied(),
        }
    }

    /// The frame for `user`, who knows `before`. `None` if this version changes nothing for them.
    pub(crate) fn frame_for(&self, user: Option<&Id>, before: Option<&Update>) -> Option<Utf8Bytes> {
        match self {
            Update::Public(frame) => {
                (!matches!(before, Some(Update::Public(old)) if old == frame)).then(|| frame.clone())
            }
            Update::Private { what, a, .. } => {
                let own = self.fingerprint(user);
                (own != before.and_then(|before| before.fingerprint(user))).then(|| {
                    encode(&ServerFrame::Invalidate {
                        what,
                        a: a.as_ref().map(Id::as_str),
                        version: own.map(|own| format!("{own:x}")),
                    })
                })
            }
        }
    }
}

/// Hashes what a user would read, for [`Update::Private`].
pub fn fingerprint(value: impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    hasher.finish()
}

/// Decides whether an auction's topics may be watched.
#[erased::boxed]
pub trait AuctionVisibility: Send + Sync {
    /// Fails with `NotFound` or `NotOpen` if the auction is missing or private.
    async fn check_public(&self, auction: &AuctionId) -> Result<(), Problem>;
}
