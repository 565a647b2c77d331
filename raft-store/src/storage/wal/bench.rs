//! WAL benchmarks: group commit in one shared WAL against one WAL per Raft group, and recovery time.
//!
//! ```text
//!   client (group g) --write, wait--> the node's WAL      shared:   one writer, one fsync per batch
//!                                 '-> WAL of group g      separate: a writer and its fsyncs for each group
//! ```
//!
//! The load is closed-loop: each client appends an entry and waits until it is durable. Logs are purged periodically,
//! so that segments rotate and are deleted as on a node. No Raft, network or state machine is involved.
//!
//! `chaos bench wal` alternates the two modes through `rushroom wal bench` and compares them.

use super::{RecordKind, Wal, WalError, WalOptions, WalRecord, WriteOp};
use bytes::Bytes;
use std::{
    io,
    path::Path,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::{Duration, Instant},
};

/// Entries after which a group's log is purged.
const PURGE_EVERY: u64 = 256;

/// Benchmark parameters.
#[derive(Clone, Copy, Debug)]
pub struct BenchParams {
    /// Groups that write.
    pub groups: u32,
    /// The total number of clients, each with one write in flight.
    pub clients: u32,
    /// Bytes of an entry's body.
    pub body_bytes: usize,
    /// One log for all groups, or one each.
    pub shared: bool,
    /// How long to run.
    pub time: Duration,
    /// The segment size of each WAL.
    pub segment_bytes: u64,
}

/// Benchmark results.
#[derive(Clone, Copy, Debug)]
pub struct BenchResult {
    /// Entries acknowledged.
    pub entries: u64,
    /// Bytes written.
    pub bytes: u64,
    /// Fsyncs issued.
    pub fsyncs: u64,
    /// Elapsed time.
    pub time: Duration,
    /// Median write latency.
    pub p50: Duration,
    /// 99th percentile write latency.
    pub p99: Duration,
}

/// Runs `load` on new WALs under `dir`.
///
/// # Errors
/// If a WAL cannot be opened.
#[erased::boxed]
pub async fn run(dir: &Path, load: BenchParams) -> Result<BenchResult, WalError> {
    let options = WalOptions {
        segment_bytes: load.segment_bytes,
        reserve_segments: 0,
        low_water_bytes: 0,
        ..WalOptions::default()
    };
    let count = if load.shared { 1 } else { load.groups };
    let logs = (0..count).map(|n| Wal::open(&dir.join(format!("log-{n}")), options, &mut |_, _, _| Ok(())));
    let logs: Vec<Wal> = logs.collect::<Result<_, _>>()?;
    let done = |logs: &[Wal]| {
        let done = logs.iter().map(Wal::write_totals);
        done.fold((0, 0), |(syncs, bytes), (s, b)| (syncs + s, bytes + b))
    };
    let before = done(&logs);
    let indexes: Arc<Vec<AtomicU64>> = Arc::new((0..load.groups).map(|_| AtomicU64::new(0)).collect());
    let started = Instant::now();
    let clients = (0..load.clients).map(|n| {
        let group = n % load.groups;
        let log = logs[group as usize % logs.len()].clone();
        tokio::spawn(client(
            log,
            group,
            indexes.clone(),
            load.body_bytes,
            started + load.time,
        ))
    });
    let clients: Vec<_> = clients.collect();
    let mut latencies: Vec<Duration> = Vec::new();
    for client in clients {
        latencies.extend(client.await.unwrap_or_default());
    }
    let time = started.elapsed();
    let after = done(&logs);
    logs.iter().for_each(Wal::close);
    latencies.sort_unstable();
    let at = |ppm: usize| {
        latencies
            .get(latencies.len() * ppm / 1_000_000)
            .copied()
            .unwrap_or_default()
    };
    Ok(BenchResult {
        entries: latencies.len() as u64,
        bytes: after.1 - before.1,
        fsyncs: after.0 - before.0,
        time,
        p50: at(500_000),
        p99: at(990_000),
    })
}

/// Runs one client and returns its write latencies.
async fn client(log: Wal, group: u32, indexes: Arc<Vec<AtomicU64>>, body: usize, until: Instant) -> Vec<Duration> {
    let body = Bytes::from(vec![b'x'; body]);
    let mut latencies = Vec::new();
    while Instant::now() < until {
        let started_at = Instant::now();
        match append(&log, group, &indexes[group as usize], &body).await {
            Ok(()) => latencies.push(started_at.elapsed()),
            Err(_) => break,
        }
    }
    latencies
}

async fn append(log: &Wal, group: u32, indexes: &AtomicU64, body: &Bytes) -> io::Result<()> {
    let index = indexes.fetch_add(1, Ordering::Relaxed);
    // Mimics `log_store`'s entry prefix: index, term, replica, then the payload type.
    let mut prefix: Vec<u8> = [index, 1, 1].iter().flat_map(|word| word.to_le_bytes()).collect();
    if index > 0 && index.is_multiple_of(PURGE_EVERY) {
        let permit = log.reserve().await?;
        let purge = WalRecord::new(group, RecordKind::Purge, prefix.clone(), Bytes::new());
        log.push(permit, WriteOp::new(vec![purge], None));
    }
    prefix.push(2);
    log.write(vec![WalRecord::new(group, RecordKind::Entry, prefix, body.clone())])
        .await
}

/// Results of the recovery benchmark.
#[derive(Clone, Copy, Debug)]
pub struct RecoveryBenchResult {
    /// Bytes written to the WAL.
    pub bytes: u64,
    /// Records replayed.
    pub records: u64,
    /// Time until the WAL accepted writes.
    pub time: Duration,
}

/// Writes `bytes` of live entries for `groups`, then measures how long the WAL takes to reopen.
///
/// # Errors
/// If the WAL cannot be opened or written.
#[erased::boxed]
pub async fn recovery(dir: &Path, bytes: u64, groups: u32, body: usize) -> Result<RecoveryBenchResult, WalError> {
    let options = WalOptions {
        reserve_segments: 0,
        low_water_bytes: 0,
        ..WalOptions::default()
    };
    let failed = |source| WalError::Io {
        what: "writing the benchmark's WAL".into(),
        source,
    };
    let log = Wal::open(dir, options, &mut |_, _, _| Ok(()))?;
    let body = Bytes::from(vec![b'x'; body]);
    let mut index = 0_u64;
    while log.write_totals().1 < bytes {
        // Mimics `log_store`'s entry prefix: index, term, replica, then the payload type.
        let mut prefix: Vec<u8> = [index, 1, 1].iter().flat_map(|word| word.to_le_bytes()).collect();
        prefix.push(2);
        let entry = |group| WalRecord::new(group, RecordKind::Entry, prefix.clone(), body.clone());
        log.write((0..groups).map(entry).collect()).await.map_err(failed)?;
        index += 1;
    }
    let written = log.write_totals().1;
    log.close();
    let started_at = Instant::now();
    let mut records = 0;
    let log = Wal::open(dir, options, &mut |_, _, _| {
        records += 1;
        Ok(())
    })?;
    let time = started_at.elapsed();
    log.close();
    Ok(RecoveryBenchResult {
        bytes: written,
        records,
        time,
    })
}
