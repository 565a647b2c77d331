//! The simulated clients, their edges and the operator.

pub(crate) mod clients;
pub(crate) mod edge;
pub(crate) mod late_retries;
pub(crate) mod operator;
