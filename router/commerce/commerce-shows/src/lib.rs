//! Shows: one stream, chat and audience for a queue of lots, each of which is an ordinary auction.
//!
//! A show is a record and a *stage*: a draft auction with the show's id that never starts, and that carries the stream,
//! the chat and the bans.
//!
//! | Partition | Record | Purpose |
//! |---|---|---|
//! | show id | `ShowRecord` | the header; releases before 0.4.0 also kept the lots in it |
//! | show id | `LotRecord` | a lot, with its place in the queue and its result |
//! | show id | `LotPreBidders` | the users who have a pre-bid on a lot |
//! | user id | `PlacedPreBid` | the user's pre-bids |
//! | show id | `ActiveShow` | exists until the show has ended and its stage is closed |
//! | lot id | `LotClaim` | names the only show that may list the lot, or marks a direct start |
//! | seller id | `SellerShow` | the seller's shows |
//! | seller id | `OpenShows` | the shows that count against the seller's quota |
//! | lot id | `ReminderEntry` | the users to notify when the lot is next |
//! | user id | `Reminder` | the user's reminders |
//! | user id | `SavedShow` | the user's saved shows |
//! | show id | `Saver` | the users who saved the show |
//! | show id | `SaverNoticeState` | what those users were last told |
//! | seller id | `AnnouncedStarts` | the scheduled shows of which the followers were told |
//! | `shows` | `Listing` | the shows on the home page |
//!
//! A request changes the record by compare-and-swap. The shard schedules the show's jobs in the same apply step
//! (`marketplace::outbox`), so whatever the request leaves undone is completed.

pub mod announcements;
mod bans;
mod claims;
mod jobs;
mod listings;
mod model;
pub mod pre_bids;
mod quota;
pub mod rehearsals;
pub mod reminders;
pub mod repair;
pub mod schedule;
mod scheduled_pre_bids;
mod steps;
mod store;
pub mod timing;

pub use claims::{ClaimedDraft, add_lot, add_lots, claim_for_start, media_copies, media_source, read_draft, show_of};
pub use listings::listings;
pub use model::{After, Listing, Lot, LotSummary, Show, ShowDetails, parse_label};
pub use quota::reserved;
pub use steps::observe_lot;
pub use steps::{create, end, end_all, end_each, possibly_open, read_lot, start_chosen, start_next};
pub use store::{StoredShow, find, get, no_such_show, of_seller, update};

use commerce_core::registry::Registry;

/// Registers this feature's record kinds, operations and jobs.
pub fn register(registry: &mut Registry) {
    store::register(registry);
    claims::register(registry);
    quota::register(registry);
    listings::register(registry);
    reminders::register(registry);
    pre_bids::register(registry);
    scheduled_pre_bids::register(registry);
    schedule::register(registry);
    jobs::register(registry);
}
