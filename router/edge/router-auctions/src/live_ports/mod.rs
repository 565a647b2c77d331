//! The ports of `router-live` that only forward to commerce or to `router-users`.

mod removals;
mod reservations;
mod shows;
mod users;

pub use removals::StoredRemovals;
pub use reservations::StoredReservations;
pub use shows::StoredShows;
pub use users::StoredUsers;
