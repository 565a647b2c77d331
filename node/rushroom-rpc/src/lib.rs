//! Calls between nodes, and the adapters that implement the edge's ports over them.
//!
//! ```text
//!   server     the gRPC server, and the services on hot paths
//!   adapters   the edge's ports, over local components or another node
//!   roster     the roles and load of all nodes; a stateless node's view of the cluster
//!   grpc       node-to-node calls
//! ```

#![allow(missing_docs, reason = "items are public only for the other crates of the node")]

pub mod adapters;
pub mod grpc;
pub mod old_releases;
pub mod roster;
pub mod server;
