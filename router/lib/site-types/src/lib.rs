//! The values that cross the boundary between the bid path and commerce, which do not import each other. No I/O.

pub mod destination;
pub mod error;
pub mod etag;
pub mod ids;
pub mod notices;
