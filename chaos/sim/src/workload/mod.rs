//! The simulated clients and the operator.

pub(crate) mod clients;
pub(crate) mod late_retries;
pub(crate) mod operator;
