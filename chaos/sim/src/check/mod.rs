//! Records a run's history and checks its invariants.

pub(crate) mod clocks;
pub(crate) mod convert;
pub(crate) mod invariants;
pub(crate) mod recorder;
pub(crate) mod replicas;
pub(crate) mod tally;
