//! Injected failures: environment faults (the nemesis) and bugs (mutants).

pub(crate) mod mutants;
pub(crate) mod nemesis;
