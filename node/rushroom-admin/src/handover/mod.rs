//! Moves a decommissioning node's item media, recordings and chat logs to a successor, unless their stores are shared.
//!
//! ```text
//!   replicas gone --> wait for local writers --> copy until nothing changes --> FinishDecommission (compare-and-set)
//!                              ^------------------- any failure, crash or new map version -------'
//! ```
//!
//! The sender deletes nothing and stores no progress, so it can stop at any point. Readers switch to the successor in
//! the same map change that removes the node (`ClusterMap::data_holder`). That change is tied to the map version at which
//! the copy began, so it fails if the node was resumed meanwhile, or the successor began to leave or lost its disk.

mod local_data;
mod receiver;
mod sender;
mod writers;

pub use local_data::{LocalStores, describe};
pub use receiver::HandoverService;
pub use sender::HandoverTask;
