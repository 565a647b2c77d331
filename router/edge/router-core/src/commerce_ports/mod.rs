//! Connects the `commerce` crate to the edge: its ports, and its errors as HTTP problems.

mod cluster;
mod held_jobs;
mod problem;

pub use cluster::RoutedCluster;
