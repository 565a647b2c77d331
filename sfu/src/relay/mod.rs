//! Cascading between nodes. A child leases a stream from its parent over gRPC (`upstream`, `grpc`). Packets then flow over
//! the trunk, one encrypted UDP flow per node pair (`socket`, `crypto`, `cipher`), from the parent's `sender` to the
//! child's `receiver`.

mod child_stream;
mod cipher;
mod crypto;
pub(crate) mod grpc;
pub(crate) mod probe;
mod receiver;
mod sender;
pub(crate) mod socket;
pub(crate) mod upstream;
