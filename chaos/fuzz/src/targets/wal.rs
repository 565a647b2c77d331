//! Targets for WAL records, segment recovery and log entries.
//!
//! An input is a WAL directory: its segment files, concatenated. The offsets here follow the format's description in
//! `raft-store/src/storage/wal/record.rs`.

use raft_store::storage::wal::{WalError, fuzzing, inspect};
use std::{fs, ops::Range, path::Path};
use tempfile::TempDir;

const MAGIC: &[u8] = b"RUSHWAL";
const ENTRY: u8 = 1;
const VOTE: u8 = 2;
const TRUNCATE: u8 = 3;
const PURGE: u8 = 4;
const COMMIT: u8 = 5;
const REPLICA_CREATED: u8 = 8;
const TALLY: u8 = 9;

/// Log payloads that the product's encoder wrote, in hex, one per line.
const GOLDEN_LOGS: [&str; 3] = [
    include_str!("../../../../raft-store/src/codec/golden/1.txt"),
    include_str!("../../../../raft-store/src/codec/golden/rules-2.txt"),
    include_str!("../../../../raft-store/src/codec/golden/rules-3.txt"),
];

/// Every header and record that parses must encode to the same bytes.
pub fn check_records(input: &[u8]) -> bool {
    let mut has_record = false;
    for segment in segments(input) {
        let file = &input[segment];
        for (at, encoded) in fuzzing::reencode_segment(file) {
            assert!(
                file[at..].starts_with(&encoded),
                "the record at {at} changed in a round trip"
            );
            has_record |= at > 0;
        }
    }
    has_record
}

/// Recovery must succeed or report corruption. After a success, `inspect` must agree and the WAL must open again.
pub fn check_recovery(input: &[u8]) -> bool {
    !segments(input).is_empty() && recover(input).is_ok()
}

/// `check_recovery` for an input with at least one segment, returning the error of a failed recovery.
pub fn recover(input: &[u8]) -> Result<(), String> {
    let dir = scratch_dir();
    for segment in segments(input) {
        let file = &input[segment];
        let seq = file
            .get(8..)
            .and_then(<[u8]>::first_chunk)
            .map_or(1, |seq| u64::from_le_bytes(*seq));
        fs::write(dir.path().join(format!("wal-{seq:016}.seg")), file).expect("writing a segment");
    }
    let report = inspect::read(dir.path()).expect("corruption is part of the report");
    let mut lines = 0;
    let dumped = inspect::dump(dir.path(), None, &mut |_| {
        lines += 1;
        true
    });
    assert!(
        dumped.is_ok() && lines <= input.len() / MAGIC.len(),
        "{dumped:?} after {lines} lines"
    );
    match fuzzing::recover(dir.path()) {
        Ok(_) => assert_eq!(report.recovery_error, None, "inspect disagrees with recovery"),
        Err(error @ WalError::Corrupt { .. }) => return Err(error.to_string()),
        Err(error) => panic!("not reported as corruption: {error}"),
    }
    if let Err(error) = fuzzing::recover(dir.path()) {
        // The startup checkpoint advances the counters, which may have been at their limit.
        assert!(
            error.to_string().ends_with("out of range"),
            "recovery broke the WAL: {error}"
        );
    }
    Ok(())
}

/// The encoding of a decoded entry must decode to the same entry.
pub fn check_entry(input: &[u8]) -> bool {
    let Ok(encoded) = fuzzing::reencode_entry(input) else {
        return false;
    };
    assert_eq!(encoded[..25], input[..25], "the log id or type changed");
    assert_eq!(fuzzing::reencode_entry(&encoded).as_ref(), Ok(&encoded));
    true
}

/// Recomputes the checksum of every segment header and record.
pub fn repair(input: &mut [u8]) {
    for segment in segments(input) {
        let file = &mut input[segment];
        let is_format_1 = file.get(7) == Some(&1);
        let crc_at = if is_format_1 { 24 } else { 40 };
        if file.len() < crc_at + 8 {
            continue;
        }
        let crc = crc32c::crc32c(&file[..crc_at]);
        file[crc_at..crc_at + 4].copy_from_slice(&crc.to_le_bytes());
        for Range { start, end } in records(file) {
            let offset = (start as u64).to_le_bytes();
            let offset = if is_format_1 { &[][..] } else { &offset[..] };
            let covered = [&file[16..24], offset, &file[start..start + 4], &file[start + 8..end]].concat();
            file[start + 4..start + 8].copy_from_slice(&crc32c::crc32c(&covered).to_le_bytes());
        }
    }
}

/// The byte range of each segment file.
fn segments(input: &[u8]) -> Vec<Range<usize>> {
    let is_start = |at: &usize| input[*at] == MAGIC[0] && input[*at..].starts_with(MAGIC);
    let starts: Vec<usize> = (0..input.len()).filter(is_start).collect();
    let ends = starts.iter().copied().skip(1).chain([input.len()]);
    starts.iter().zip(ends).map(|(start, end)| *start..end).collect()
}

/// The byte range of each record of a segment, going by the length fields alone.
fn records(file: &[u8]) -> Vec<Range<usize>> {
    let (mut at, header_len) = if file[7] == 1 { (32, 24) } else { (48, 32) };
    let mut found = Vec::new();
    while let Some(len) = file.get(at..).and_then(<[u8]>::first_chunk) {
        let end = at + header_len + u32::from_le_bytes(*len) as usize;
        if end == at + header_len || end > file.len() {
            break;
        }
        found.push(at..end);
        at = end.next_multiple_of(8);
    }
    found
}

/// A temporary directory, in memory where possible, because recovery calls fsync.
fn scratch_dir() -> TempDir {
    let dir = tempfile::tempdir_in("/dev/shm").or_else(|_| tempfile::tempdir());
    dir.expect("creating a temporary directory")
}

fn log_id(index: u64) -> Vec<u8> {
    [index, 1, 7].map(u64::to_le_bytes).concat()
}

/// An entry record's payload. The type is 1 for a blank entry, 2 for a command and 3 for a membership.
fn entry(index: u64, payload_type: u8, body: &[u8]) -> Vec<u8> {
    [&log_id(index)[..], &[payload_type], body].concat()
}

/// Entries of each type.
pub fn entries() -> Vec<Vec<u8>> {
    // Voter 7 on node 1.
    let membership = [0x0a, 3, 0x0a, 1, 7, 0x12, 4, 0x08, 7, 0x10, 1];
    let lines = GOLDEN_LOGS.iter().flat_map(|log| log.lines());
    let bodies = lines.filter_map(|line| hex::decode(line.split(' ').next()?).ok());
    let commands = bodies.zip(2..).map(|(body, index)| entry(index, 2, &body));
    [entry(0, 1, &[]), entry(1, 3, &membership)]
        .into_iter()
        .chain(commands)
        .collect()
}

/// WALs from the real writer: a short one, the same in format 1, and two with several segments and groups.
pub fn corpus() -> Vec<Vec<u8>> {
    let vote = [&1u64.to_le_bytes()[..], &7u64.to_le_bytes(), &[1]].concat();
    let mut records = Vec::new();
    for group in [1, 2] {
        records.push((group, REPLICA_CREATED, 7u64.to_le_bytes().to_vec()));
        records.push((group, VOTE, vote.clone()));
        records.extend(entries().into_iter().take(4).map(|entry| (group, ENTRY, entry)));
        records.push((group, COMMIT, log_id(2)));
        records.push((group, TRUNCATE, 3u64.to_le_bytes().to_vec()));
        records.push((group, PURGE, log_id(0)));
    }
    let [short, medium, long] = [3, 12, records.len()].map(|count| {
        let dir = scratch_dir();
        fuzzing::append(dir.path(), &records[..count]).expect("writing the corpus");
        read_with_fixed_salts(dir.path())
    });
    let format_1 = to_format_1(&short);
    vec![short, format_1, medium, long]
}

/// Concatenates the segments in `dir`. The writer's random salts are replaced, so that a seed always gives one input.
fn read_with_fixed_salts(dir: &Path) -> Vec<u8> {
    let files = fs::read_dir(dir).expect("listing the corpus");
    let mut paths: Vec<_> = files.map(|file| file.expect("listing the corpus").path()).collect();
    paths.retain(|path| path.extension().is_some_and(|extension| extension == "seg"));
    paths.sort();
    let mut input = Vec::new();
    for (path, previous_salt) in paths.iter().zip(0u64..) {
        let mut file = fs::read(path).expect("reading the corpus");
        file[16..32].copy_from_slice(&[previous_salt + 1, previous_salt].map(u64::to_le_bytes).concat());
        input.extend(file);
    }
    repair(&mut input);
    input
}

/// Converts a segment to format 1, which has shorter headers and no tallies.
fn to_format_1(file: &[u8]) -> Vec<u8> {
    let mut out = [MAGIC, &[1], &file[8..24], &[0; 8]].concat();
    for record in records(file).into_iter().map(|range| &file[range]) {
        if record[20] != TALLY {
            out.extend([&record[..24], &record[32..]].concat());
            out.resize(out.len().next_multiple_of(8), 0);
        }
    }
    out.resize(out.len() + 64, 0);
    repair(&mut out);
    out
}
