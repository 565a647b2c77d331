//! A seller's barred users, banned words and moderators, which hold in all of that seller's rooms.
//!
//! The lists are one record in the seller's partition. Each room gets a copy, so that its shard decides a bid or a
//! message without reading another shard.
//!
//! ```text
//!   a change:    commit the lists and a job --> copy the entry to every unclosed room --> delete the job
//!   a new room:  create it --> read the lists --> copy them
//! ```
//!
//! Each side writes before it reads the other, so a concurrent change and a new room cannot both miss each other.

mod appointments;
mod changes;
mod lists;
mod rooms;

pub use appointments::{change, end_appointments_later, record_appointment};
pub use changes::ChangeList;
pub use lists::{ListEntry, SellerLists};
pub use rooms::{copy_entry, create_room, inherit, send_bans};

use crate::registry::Registry;

/// The queue of the jobs that copy the lists to rooms. They wait for every shard.
pub const QUEUE: &str = "moderation";

/// How long a job leaves its work to the request that scheduled it.
const JOB_DELAY_MS: u64 = 5_000;

/// Registers this feature's record kinds, operations and jobs.
pub fn register(registry: &mut Registry) {
    registry.kind::<SellerLists>();
    appointments::register(registry);
    changes::register(registry);
    rooms::register(registry);
}
