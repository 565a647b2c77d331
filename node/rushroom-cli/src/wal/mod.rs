//! `rushroom wal {ls,dump,verify} DIR`: read-only inspection of a node's write-ahead log.
//!
//! `DIR` is the data directory of a running or stopped node, or its segment directory. Nothing is modified or locked.
//! `raft_store::storage::wal::inspect` reads the log, and this module produces tables, JSON and exit codes:
//!
//! ```text
//!   0  intact: no durable record is missing (with --group: none of that shard)
//!   1  damaged (with --group: the damage affects that shard, or may)
//!   2  no log, unknown shard, unreadable log, or bad arguments
//!   3  torn write: the last batch is incomplete and everything before it is intact, which is normal after a crash
//! ```
//!
//! Bidders' data is never printed. There is no repair command: a corrupt replica is rebuilt from the other replicas.

use crate::{admin::table, print_stderr, write_stdout};
use anyhow::Result;
use clap::{Args, Subcommand};
use raft_store::storage::wal::{
    WalError,
    inspect::{self, LockState, RecordSummary, SegmentSummary, ShardSummary, WalReport, WalVerdict},
};
use serde_json::{Value, json};
use std::path::PathBuf;
use std::process::ExitCode;

/// Exit code: a durable record is missing.
const EXIT_CORRUPT: u8 = 1;
/// Exit code: the log is missing or unreadable.
const EXIT_UNREADABLE: u8 = 2;
/// Exit code: the last batch is a torn write.
const EXIT_TORN: u8 = 3;
/// Bytes of output buffered before each write.
const CHUNK: usize = 64 * 1024;

#[derive(Subcommand)]
pub(crate) enum WalCommand {
    /// List the segments and shards.
    Ls(InspectArgs),
    /// Print every record in log order.
    Dump(InspectArgs),
    /// Check that no durable record is missing. Exit codes: 0 intact, 1 damaged, 2 unreadable, 3 torn last batch.
    Verify(InspectArgs),
}

#[derive(Args)]
pub(crate) struct InspectArgs {
    /// A node's data directory, or the directory of its WAL segments.
    dir: PathBuf,
    /// Inspect only this shard.
    #[arg(long, value_name = "N")]
    group: Option<u32>,
    /// Print JSON. `dump` prints one object per line.
    #[arg(long)]
    json: bool,
}

/// Runs the subcommand.
pub(crate) fn run(command: &WalCommand) -> Result<ExitCode> {
    let done = match command {
        WalCommand::Ls(args) => ls(args),
        WalCommand::Dump(args) => dump(args),
        WalCommand::Verify(args) => verify(args),
    };
    match done {
        Ok(Ok(exit_code)) => Ok(exit_code),
        Ok(Err(error)) => {
            print_stderr(&format!("{}: {error}", error.code()));
            Ok(ExitCode::from(EXIT_UNREADABLE))
        }
        Err(error) => Err(error),
    }
}

/// The inner error is an unreadable log, which has its own exit code. The outer one is a failure of the command.
type InspectResult = Result<Result<ExitCode, WalError>>;

/// The exit code for a verdict. `None` means that the shard is not in the log.
fn exit_code(verdict: Option<WalVerdict>) -> ExitCode {
    match verdict {
        Some(WalVerdict::Sound) => ExitCode::SUCCESS,
        Some(WalVerdict::Damaged) => ExitCode::from(EXIT_CORRUPT),
        Some(WalVerdict::Torn) => ExitCode::from(EXIT_TORN),
        None => ExitCode::from(EXIT_UNREADABLE),
    }
}

/// Inspects the log, and returns the full report and the verdict for the selected shard or the whole log.
fn report(args: &InspectArgs) -> Result<(WalReport, Option<WalVerdict>), WalError> {
    let report = inspect::read(&args.dir)?;
    let verdict = report.verdict(args.group);
    if let (Some(shard), None) = (args.group, verdict) {
        print_stderr(&format!("wal_no_shard: the WAL has no records of shard {shard}"));
    }
    Ok((report, verdict))
}

/// Filters a report to one shard, for display.
fn filter_to_shard(mut report: WalReport, shard: Option<u32>) -> WalReport {
    if let Some(shard) = shard {
        report.shards.retain(|line| line.shard == shard);
        let lines = report.segments.iter_mut();
        lines.for_each(|line| line.pinned_by.retain(|kept| *kept == shard));
    }
    report
}

fn ls(args: &InspectArgs) -> InspectResult {
    let (report, verdict) = match report(args) {
        Ok(read) => read,
        Err(error) => return Ok(Err(error)),
    };
    let report = filter_to_shard(report, args.group);
    if args.json {
        write_stdout(&format!("{}\n", as_json(&report, verdict)))?;
    } else {
        let (segments, shards) = (segments(&report), shards(&report));
        write_stdout(&format!("{}\n{segments}\n{shards}", summary_line(&report)))?;
    }
    Ok(Ok(exit_code(verdict)))
}

fn verify(args: &InspectArgs) -> InspectResult {
    let (report, verdict) = match report(args) {
        Ok(read) => read,
        Err(error) => return Ok(Err(error)),
    };
    let report = filter_to_shard(report, args.group);
    if args.json {
        write_stdout(&format!("{}\n", as_json(&report, verdict)))?;
    } else {
        write_stdout(&format!(
            "{}{}",
            summary_line(&report),
            verdict_text(&report, args.group, verdict)
        ))?;
    }
    Ok(Ok(exit_code(verdict)))
}

fn dump(args: &InspectArgs) -> InspectResult {
    let (mut text, mut failed) = (String::new(), Ok(()));
    if !args.json {
        text.push_str("SEGMENT  OFFSET     BATCH        SHARD  NTH      KIND      CONTENT\n");
    }
    let read = inspect::dump(&args.dir, args.group, &mut |line| {
        text.push_str(&if args.json { line_json(&line) } else { line_text(&line) });
        if text.len() > CHUNK {
            failed = write_stdout(&std::mem::take(&mut text));
        }
        failed.is_ok()
    });
    failed?;
    write_stdout(&text)?;
    // Take the exit code from a full inspection, because a missing segment leaves no trace in the dump.
    Ok(read.and_then(|()| report(args)).map(|(_, verdict)| exit_code(verdict)))
}

fn line_text(line: &RecordSummary) -> String {
    let shard = line.shard.map_or_else(|| "-".to_owned(), |shard| shard.to_string());
    let nth = if line.group_seq == 0 {
        "-".to_owned()
    } else {
        line.group_seq.to_string()
    };
    let batch = format!("{}{}", line.batch.0, if line.batch.1 { "." } else { "" });
    let copy = if line.copy { " (copy)" } else { "" };
    format!(
        "{:<7}  {:<9}  {batch:<11}  {shard:<5}  {nth:<7}  {:<8}  {}{copy}\n",
        line.segment, line.offset, line.kind, line.description
    )
}

fn line_json(line: &RecordSummary) -> String {
    let value = json!({
        "segment": line.segment, "at": line.offset, "batch": line.batch.0, "last": line.batch.1, "shard": line.shard,
        "nth": line.group_seq, "copy": line.copy, "kind": line.kind, "what": line.description,
    });
    format!("{value}\n")
}

fn summary_line(report: &WalReport) -> String {
    let owner = match report.lock_state {
        LockState::Held(0) => "in use by a node".to_owned(),
        LockState::Held(pid) => format!("in use by process {pid}"),
        LockState::Free => "not in use".to_owned(),
        LockState::Unknown => "may be in use".to_owned(),
    };
    let used: u64 = report.segments.iter().map(|line| line.used).sum();
    let all: u64 = report.segments.iter().map(|line| line.bytes).sum();
    format!(
        "{}: {owner}; {} segments, {} used of {}\n",
        report.dir.display(),
        report.segments.len(),
        format_size(used),
        format_size(all)
    )
}

fn segments(report: &WalReport) -> String {
    let row = |line: &SegmentSummary| {
        let batches = line
            .batches
            .map_or_else(|| "-".into(), |(first, last)| format!("{first}-{last}"));
        vec![
            line.seq.to_string(),
            line.format.to_string(),
            line.state.to_owned(),
            format_size(line.used),
            format_size(line.bytes),
            line.records.to_string(),
            batches,
            line.shards.to_string(),
            shard_list(&line.pinned_by),
        ]
    };
    let head = [
        "SEGMENT",
        "FORMAT",
        "STATE",
        "USED",
        "SIZE",
        "RECORDS",
        "BATCHES",
        "SHARDS",
        "NEEDED BY",
    ];
    table(&head, &report.segments.iter().map(row).collect::<Vec<_>>())
}

fn shards(report: &WalReport) -> String {
    let row = |line: &ShardSummary| {
        let small = |name: &str| line.metadata.get(name).cloned().unwrap_or_else(|| "-".to_owned());
        let (first, end) = line.entries;
        let entries = if first < end {
            format!("{first}-{}", end - 1)
        } else {
            "none".into()
        };
        let state = line
            .corruption
            .as_ref()
            .map_or_else(|| "intact".to_owned(), |why| format!("corrupt: {why}"));
        vec![
            line.shard.to_string(),
            small("born"),
            line.records.to_string(),
            entries,
            small("vote"),
            small("purge"),
            small("commit"),
            state,
        ]
    };
    let head = [
        "SHARD",
        "REPLICA",
        "RECORDS",
        "ENTRIES",
        "VOTE",
        "PURGED",
        "COMMITTED",
        "STATE",
    ];
    table(&head, &report.shards.iter().map(row).collect::<Vec<_>>())
}

/// The output of `verify`: one line per problem, then the verdict.
fn verdict_text(report: &WalReport, shard: Option<u32>, verdict: Option<WalVerdict>) -> String {
    let mut out = String::new();
    for lost in &report.corrupt_ranges {
        let file = lost.file.display();
        out += &format!("{file}: bytes {}-{} are unreadable\n", lost.from, lost.to);
    }
    for line in &report.shards {
        if let Some(why) = &line.corruption {
            let shard = line.shard;
            out += &format!("shard {shard} is corrupt: {why}; its replica must be rebuilt from its peers\n");
        }
    }
    if let Some(why) = &report.recovery_error {
        out += &format!("wal_damaged: a node would refuse to start: {why}\n");
    }
    let whose = shard.map_or_else(
        || format!("{} shards", report.shards.len()),
        |shard| format!("shard {shard}"),
    );
    out += &match verdict {
        Some(WalVerdict::Sound) if report.corrupt_ranges.is_empty() => {
            format!("intact: {whose}, no durable record is missing\n")
        }
        Some(WalVerdict::Sound) => {
            format!(
                "intact: {whose} lost no records, according to a later record count; the WAL is damaged elsewhere\n"
            )
        }
        Some(WalVerdict::Torn) => format!(
            "torn: the last batch is incomplete and may belong to any shard; before it, {whose} lost no records. After a crash \
             this is normal: the batch was never acknowledged, and the next start truncates it. After a clean shutdown it \
             means that the disk is damaged\n"
        ),
        Some(WalVerdict::Damaged) => match shard {
            Some(shard) => format!("damaged: the lost records may belong to shard {shard}\n"),
            None => "damaged\n".to_owned(),
        },
        None => String::new(),
    };
    out
}

fn as_json(report: &WalReport, verdict: Option<WalVerdict>) -> Value {
    let owner = match report.lock_state {
        LockState::Held(pid) => json!({"live": true, "pid": pid}),
        LockState::Free => json!({"live": false}),
        LockState::Unknown => json!({"live": null}),
    };
    let segment = |line: &SegmentSummary| {
        json!({
            "segment": line.seq, "format": line.format, "state": line.state, "used": line.used, "bytes": line.bytes,
            "records": line.records, "first_batch": line.batches.map(|b| b.0), "last_batch": line.batches.map(|b| b.1),
            "shards": line.shards, "kept_by": line.pinned_by,
        })
    };
    let shard = |line: &ShardSummary| {
        json!({
            "shard": line.shard, "records": line.records, "first": line.entries.0, "end": line.entries.1,
            "small": line.metadata, "hurt": line.corruption,
        })
    };
    let lost = report.corrupt_ranges.iter();
    let lost = lost.map(|lost| json!({"file": lost.file, "from": lost.from, "to": lost.to}));
    json!({
        "dir": report.dir, "node": owner, "sound": verdict == Some(WalVerdict::Sound), "verdict": verdict.map(WalVerdict::as_str), "torn": report.torn, "refused": report.recovery_error,
        "segments": report.segments.iter().map(segment).collect::<Vec<_>>(),
        "shards": report.shards.iter().map(shard).collect::<Vec<_>>(),
        "lost": lost.collect::<Vec<_>>(),
    })
}

fn shard_list(shards: &[u32]) -> String {
    match shards {
        [] => "-".to_owned(),
        few if few.len() <= 8 => few.iter().map(u32::to_string).collect::<Vec<_>>().join(" "),
        many => format!("{} shards", many.len()),
    }
}

fn format_size(bytes: u64) -> String {
    let units = ["B", "KiB", "MiB", "GiB", "TiB"];
    let mut value = bytes as f64;
    let mut unit = 0;
    while value >= 1024.0 && unit + 1 < units.len() {
        value /= 1024.0;
        unit += 1;
    }
    if unit == 0 {
        format!("{bytes} B")
    } else {
        format!("{value:.1} {}", units[unit])
    }
}
