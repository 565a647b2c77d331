//! The payloads of the jobs that a commit of an order schedules. Their handlers commit to orders in turn, and so are
//! above `store`.

pub(crate) mod orders;
pub(crate) mod payments;
pub(crate) mod tax;
