//! Protobuf messages and gRPC services, generated from `rushroom/<area>/v1/*.proto` (one package per directory).
//!
//! Conversions to domain types live in the `codec` and `grpc` modules of the crates that use them, so the pure cores do
//! not depend on an encoding. Messages under `log/v1` are stored on disk: never change or reuse a field number.

/// Stored formats: Raft log entries, snapshots and the cluster map.
#[allow(missing_docs, unreachable_pub, clippy::all)]
pub mod log {
    /// Version 1.
    pub mod v1 {
        tonic::include_proto!("rushroom.log.v1");
    }
}

/// Raft transport between replicas.
#[allow(missing_docs, unreachable_pub, clippy::all)]
pub mod raft {
    /// Version 1.
    pub mod v1 {
        tonic::include_proto!("rushroom.raft.v1");
    }
}

/// Control plane of the stream relay between SFUs.
#[allow(missing_docs, unreachable_pub, clippy::all)]
pub mod relay {
    /// Version 1.
    pub mod v1 {
        tonic::include_proto!("rushroom.relay.v1");
    }
}

/// Internal shard API: commands, reads, feeds, clock readings and chat.
#[allow(missing_docs, unreachable_pub, clippy::all)]
pub mod shard {
    /// Version 1.
    pub mod v1 {
        tonic::include_proto!("rushroom.shard.v1");
    }
}

/// Cluster administration, node status and replica moves.
#[allow(missing_docs, unreachable_pub, clippy::all)]
pub mod cluster {
    /// Version 1.
    pub mod v1 {
        tonic::include_proto!("rushroom.cluster.v1");
    }
}
