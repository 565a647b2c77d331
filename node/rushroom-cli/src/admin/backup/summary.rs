//! Describes a stored backup, as a line of text or as JSON.

use rushroom_storage::backup::BackupManifest;
use serde_json::{Value, json};

pub(super) fn summary_line(name: &str, m: &BackupManifest) -> String {
    format!("{name}  shard {}, index {}, {} bytes", m.shard, m.index, m.bytes)
}

pub(super) fn backup_json(name: &str, manifest: Option<&BackupManifest>) -> Value {
    match manifest {
        None => json!({"name": name, "finished": false}),
        Some(m) => json!({
            "name": name, "finished": true, "shard": m.shard, "index": m.index, "bytes": m.bytes, "auctions": m.auctions,
            "events": m.events, "digest": m.digest, "taken_ms": m.taken_ms,
        }),
    }
}
