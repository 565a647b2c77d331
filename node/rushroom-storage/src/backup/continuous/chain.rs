//! Joins the downloaded entries of one shard and epoch into one log, and rejects those of another history.
//!
//! Segments that touch must agree on the hash between them. Segments that overlap must agree on the entries, which also
//! finds a fork in a backup of release 0.3.0, whose segments have no hashes.

use crate::spool::{Spool, SpoolEntry};
use bytes::Bytes;
use prost::Message as _;
use proto::log::v1 as pb;
use raft_store::ShardLog;
use std::collections::BTreeMap;
use std::io;

/// Consecutive entries from one segment.
pub(super) struct Chunk {
    pub(super) end_index: u64,
    pub(super) collected_ms: u64,
    entries: SpoolEntry,
}

impl Chunk {
    pub(super) fn payloads(&self, spool: &Spool) -> io::Result<Vec<Bytes>> {
        let entries = pb::ShardEntries::decode(spool.read(self.entries)?);
        Ok(entries.map_err(io::Error::other)?.payloads)
    }
}

#[derive(Default)]
pub(super) struct Chain {
    /// By the index of the first entry. They do not overlap.
    pub(super) chunks: BTreeMap<u64, Chunk>,
    /// The hash before each index at which a segment starts or ends.
    hashes: BTreeMap<u64, u64>,
}

impl Chain {
    /// Adds the entries that are new. Returns `false`, and adds nothing, if `log` contradicts the chain.
    pub(super) fn add(&mut self, log: &ShardLog, collected_ms: u64, spool: &mut Spool) -> io::Result<bool> {
        let (first, end) = (log.position.first_index, log.position.end_index);
        let hashes = [(first, log.previous_hash), (end, log.position.last_hash)];
        let hashes = hashes.into_iter().filter(|(_, hash)| *hash != 0);
        if hashes
            .clone()
            .any(|(index, hash)| self.hashes.get(&index).is_some_and(|known| *known != hash))
        {
            return Ok(false);
        }
        let added = |from: u64, to: u64| &log.payloads[(from - first) as usize..(to - first) as usize];
        let (mut holes, mut hole_end) = (Vec::new(), end);
        for (start, chunk) in self.chunks.range(..end).rev() {
            let (from, to) = (first.max(*start), end.min(chunk.end_index));
            if from >= to {
                break;
            }
            if chunk.payloads(spool)?[(from - start) as usize..(to - start) as usize] != *added(from, to) {
                return Ok(false);
            }
            holes.push(to..hole_end);
            hole_end = from;
        }
        holes.push(first..hole_end);
        for hole in holes.into_iter().filter(|hole| !hole.is_empty()) {
            let payloads = added(hole.start, hole.end).to_vec();
            let chunk = Chunk {
                end_index: hole.end,
                collected_ms,
                entries: spool.append(&pb::ShardEntries { payloads }.encode_to_vec())?,
            };
            self.chunks.insert(hole.start, chunk);
        }
        self.hashes.extend(hashes);
        Ok(true)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use raft_store::BackupPosition;

    /// Joins segments of (first index, one letter per entry, previous hash, last hash). `None` for a fork.
    fn join(segments: &[(u64, &str, u64, u64)]) -> Option<String> {
        let (mut chain, mut spool) = (Chain::default(), Spool::new().unwrap());
        for &(first_index, entries, previous_hash, last_hash) in segments {
            let end_index = first_index + entries.len() as u64;
            let log = ShardLog {
                shard: placement::ShardId(1),
                position: BackupPosition {
                    first_index,
                    end_index,
                    last_hash,
                    ..BackupPosition::default()
                },
                previous_hash,
                payloads: entries.bytes().map(|entry| vec![entry].into()).collect(),
            };
            chain.add(&log, 0, &mut spool).unwrap().then_some(())?;
        }
        let payloads = chain.chunks.values().flat_map(|chunk| chunk.payloads(&spool).unwrap());
        Some(payloads.map(|payload| char::from(payload[0])).collect())
    }

    #[test]
    fn overlapping_segments_give_each_entry_once() {
        let segments = [
            (1, "bc", 1, 3),
            (4, "e", 4, 5),
            (2, "", 2, 2),
            (0, "abcdef", 0, 6),
            (5, "fg", 5, 7),
        ];
        assert_eq!(join(&segments).unwrap(), "abcdefg");
    }

    #[test]
    fn a_segment_of_another_history_is_rejected() {
        assert_eq!(
            join(&[(0, "ab", 0, 2), (2, "c", 9, 3)]),
            None,
            "it follows another entry"
        );
        assert_eq!(join(&[(2, "c", 9, 3), (0, "ab", 0, 2)]), None, "the same, in reverse");
        assert_eq!(join(&[(0, "abc", 0, 0), (1, "bXd", 0, 0)]), None, "no hashes");
    }
}
