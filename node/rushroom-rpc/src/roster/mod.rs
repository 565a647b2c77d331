//! Distributes the roster (`placement::roster`), and gives a stateless node its view of the cluster.
//!
//! ```text
//!   stateless node                shard node A                      every other shard node
//!   Attachment --own report-->    RosterHub --reports, leaders-->   RosterHub          `Roster.Follow`
//!              <--map, leaders, roster changes--                                       `Roster.Attach`
//! ```
//!
//! A stateless node reports to one shard node every second. That node passes the report to each other shard node, and
//! no further. An entry that is not renewed expires (`table`). Nothing is written to a Raft log.
//!
//! Traffic grows linearly with the number of stateless nodes, because each of them receives only a fixed number of load
//! changes per second (`delta`).

mod attachment;
mod convert;
mod delta;
mod distance;
mod hub;
mod membership;
mod service;
mod table;

pub use attachment::Attachment;
pub use convert::{decode_member, encode_member};
pub use hub::RosterHub;
pub use membership::Membership;
pub use service::RosterService;

use placement::roster::Member;
use placement::{NodeId, ShardId};
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::sync::watch;

/// How often a stateless node renews its entry.
const REPORT_INTERVAL: Duration = Duration::from_secs(1);
/// A stateless node moves to another shard node after this long without a current view.
const VIEW_TIMEOUT: Duration = Duration::from_millis(2_500);
/// Lifetime of a report. It outlasts `VIEW_TIMEOUT`, so that an entry survives the failure of a shard node.
const REPORT_TTL: Duration = Duration::from_secs(5);

/// The term of each shard, and its leader if one is known.
pub type Leaders = BTreeMap<ShardId, (u64, Option<NodeId>)>;

/// This node's own roster entry. Changes reach the other nodes in the background.
#[derive(Clone)]
pub struct LocalMember(watch::Sender<Member>);

impl LocalMember {
    pub fn new(member: Member) -> LocalMember {
        LocalMember(watch::Sender::new(member))
    }

    /// Edits the entry.
    pub fn update(&self, edit: impl FnOnce(&mut Member)) {
        self.0.send_if_modified(|member| {
            let before = member.clone();
            edit(member);
            *member != before
        });
    }

    fn get(&self) -> Member {
        self.0.borrow().clone()
    }
}

/// Stores `value`, and wakes the receivers only if it is new.
fn publish<T: PartialEq>(sender: &watch::Sender<T>, value: T) {
    sender.send_if_modified(|old| {
        let is_new = *old != value;
        if is_new {
            *old = value;
        }
        is_new
    });
}
