//! What a node remembers of how far each peer has synced its WAL. This module is sans-IO.
//!
//! Node heartbeats carry the marks, and `host::confirmation::rollback` stores and uses them.

use placement::NodeId;
use proto::raft::v1 as pb;
use std::collections::BTreeMap;

/// A stored mark: node, incarnation, meta replica and batch as little-endian `u64`s, and their CRC-32C.
const RECORD_LEN: usize = 4 * 8 + 4;

/// The last mark of one process.
#[derive(Clone, Copy)]
struct ProcessMark {
    incarnation: u64,
    mark: pb::WalMark,
}

#[derive(Default)]
pub(crate) struct WalMarks {
    latest: BTreeMap<NodeId, ProcessMark>,
    /// A restarted peer sends heartbeats before it requests the mark of its previous process.
    previous: BTreeMap<NodeId, ProcessMark>,
}

impl WalMarks {
    pub(crate) fn record(&mut self, node: NodeId, incarnation: u64, mark: pb::WalMark) {
        let replaced = self.latest.insert(node, ProcessMark { incarnation, mark });
        if let Some(replaced) = replaced.filter(|replaced| replaced.incarnation != incarnation) {
            self.previous.insert(node, replaced);
        }
    }

    /// The last mark of the process that ran on `node` before the one with this incarnation.
    pub(crate) fn before(&self, node: NodeId, incarnation: u64) -> Option<pb::WalMark> {
        let mut known = [&self.latest, &self.previous]
            .into_iter()
            .filter_map(|marks| marks.get(&node));
        known
            .find(|process| process.incarnation != incarnation)
            .map(|process| process.mark)
    }

    pub(crate) fn encode(&self) -> Vec<u8> {
        let mut bytes = Vec::with_capacity(self.latest.len() * RECORD_LEN);
        for (node, ProcessMark { incarnation, mark }) in &self.latest {
            let fields = [node.0, *incarnation, mark.meta_replica, mark.batch].map(u64::to_le_bytes);
            bytes.extend(fields.as_flattened());
            bytes.extend(crc32c::crc32c(fields.as_flattened()).to_le_bytes());
        }
        bytes
    }

    /// Skips a record that fails its checksum, because the file is never synced and a power loss may tear it.
    pub(crate) fn decode(bytes: &[u8]) -> WalMarks {
        let mut marks = WalMarks::default();
        for record in bytes.as_chunks::<RECORD_LEN>().0 {
            let (fields, checksum) = record.as_chunks::<8>();
            if let [node, incarnation, meta_replica, batch] = *fields
                && checksum == crc32c::crc32c(fields.as_flattened()).to_le_bytes()
            {
                let mark = pb::WalMark {
                    meta_replica: u64::from_le_bytes(meta_replica),
                    batch: u64::from_le_bytes(batch),
                };
                marks.record(NodeId(u64::from_le_bytes(node)), u64::from_le_bytes(incarnation), mark);
            }
        }
        marks
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn mark(batch: u64) -> pb::WalMark {
        pb::WalMark { meta_replica: 2, batch }
    }

    #[test]
    fn a_process_never_gets_its_own_mark() {
        let mut marks = WalMarks::default();
        marks.record(NodeId(2), 70, mark(8));
        marks.record(NodeId(2), 70, mark(9));
        assert_eq!(marks.before(NodeId(2), 70), None);
        assert_eq!(marks.before(NodeId(2), 71), Some(mark(9)));
        marks.record(NodeId(2), 71, mark(20));
        marks.record(NodeId(2), 71, mark(21));
        assert_eq!(marks.before(NodeId(2), 71), Some(mark(9)));
        assert_eq!(marks.before(NodeId(3), 71), None);
    }

    #[test]
    fn a_torn_record_costs_only_its_own_mark() {
        let mut marks = WalMarks::default();
        marks.record(NodeId(2), 70, mark(9));
        marks.record(NodeId(3), 80, mark(5));
        let intact = marks.encode();
        for at in 0..RECORD_LEN {
            let mut bytes = intact.clone();
            bytes[at] ^= 1;
            bytes.extend([0; 7]);
            let decoded = WalMarks::decode(&bytes);
            assert_eq!(decoded.encode(), intact[RECORD_LEN..]);
            assert_eq!(decoded.before(NodeId(3), 81), Some(mark(5)));
        }
    }
}
