//! A real node finds the end of its WAL zeroed or unreadable after a clean stop. An `LD_PRELOAD` shim injects EIO.

#![cfg(target_os = "linux")]

use super::{Bidding, set_aside, wait_until_rebuilt};
use crate::common::Cluster;
use crate::recovery::disk_faults::build_shim;
use local_cluster::Signal;
use raft_store::storage::wal::inspect;
use std::{fs, ops::Range, path::PathBuf};
use testkit::polling::wait_until;

const SECTOR_BYTES: usize = 4096;

/// Fails reads of the bytes in `SHIM_DIR/bad-range`, in the file of which `SHIM_DIR/bad-file` is a hard link.
const SHIM: &str = r#"
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <sys/types.h>

/* Not from unistd.h, which may define these functions inline. */
off64_t lseek64(int, off64_t, int);

static struct stat bad;
static long long from, to;

__attribute__((constructor)) static void load(void) {
    char path[4096];
    const char *dir = getenv("SHIM_DIR");
    if (!dir) return;
    snprintf(path, sizeof path, "%s/bad-file", dir);
    if (stat(path, &bad) != 0) return;
    snprintf(path, sizeof path, "%s/bad-range", dir);
    FILE *range = fopen(path, "r");
    if (!range || fscanf(range, "%lld %lld", &from, &to) != 2) abort();
    fclose(range);
}

static int is_bad_file(int fd) {
    struct stat file;
    return to > 0 && fstat(fd, &file) == 0 && file.st_dev == bad.st_dev && file.st_ino == bad.st_ino;
}

static int overlaps(off64_t at, size_t n) { return at < to && at + (off64_t)n > from; }

ssize_t read(int fd, void *out, size_t n) {
    static ssize_t (*real)(int, void *, size_t);
    if (!real) real = (ssize_t (*)(int, void *, size_t))dlsym(RTLD_NEXT, "read");
    if (is_bad_file(fd) && overlaps(lseek64(fd, 0, SEEK_CUR), n)) { errno = EIO; return -1; }
    return real(fd, out, n);
}

ssize_t pread64(int fd, void *out, size_t n, off64_t at) {
    static ssize_t (*real)(int, void *, size_t, off64_t);
    if (!real) real = (ssize_t (*)(int, void *, size_t, off64_t))dlsym(RTLD_NEXT, "pread64");
    if (is_bad_file(fd) && overlaps(at, n)) { errno = EIO; return -1; }
    return real(fd, out, n, at);
}
"#;

/// The last sector of a WAL, or the last two if the closing tally reaches into another one.
struct WalEnd {
    segment: PathBuf,
    bytes: Range<usize>,
}

async fn stop_cleanly(cluster: &mut Cluster, index: usize) -> WalEnd {
    cluster.nodes[index].signal(Signal::TERM).unwrap();
    let (status, log) = cluster.wait_for_exit(index).await;
    assert!(status.success(), "{log}");
    let dir = cluster.nodes[index].home.join("data/raft/wal");
    let mut last_record_at = 0;
    let dumped = inspect::dump(&dir, None, &mut |record| {
        if record.shard.is_some() {
            last_record_at = record.offset;
        }
        true
    });
    dumped.unwrap();
    let (segment, end) = inspect::read(&dir).unwrap().end;
    WalEnd {
        segment: dir.join(format!("wal-{segment:016}.seg")),
        bytes: last_record_at - last_record_at % SECTOR_BYTES..end.next_multiple_of(SECTOR_BYTES),
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_single_node_with_a_bad_last_sector_stops_and_names_the_remedy() {
    let mut cluster = Cluster::single_node("").await;
    let api = cluster.api(0);
    let mut bidding = Bidding::start(&api).await;
    for _ in 0..5 {
        bidding.bid_on_all(&api).await;
    }
    let end = stop_cleanly(&mut cluster, 0).await;
    let mut bytes = fs::read(&end.segment).unwrap();
    bytes[end.bytes].fill(0);
    fs::write(&end.segment, &bytes).unwrap();

    cluster.spawn(0);
    let (status, log) = cluster.wait_for_exit(0).await;
    assert!(!status.success(), "{log}");
    assert!(
        log.contains("[wal_end_lost]") && log.contains("restore a backup"),
        "{log}"
    );
    assert!(fs::read(&end.segment).unwrap() == bytes, "the WAL was modified");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn eio_in_the_wal_beside_a_lagging_peer_is_repaired_when_the_good_node_returns() {
    const GOOD: usize = 0;
    const DAMAGED: usize = 1;
    const LAGGING: usize = 2;
    let dir = tempfile::tempdir().unwrap();
    let mut cluster = Cluster::start_with_disk("", 4_194_304, Some(build_shim(dir.path(), SHIM))).await;
    let api = cluster.api(GOOD);
    let mut bidding = Bidding::start(&api).await;
    cluster.kill(&[LAGGING]);
    bidding.bid_on_all(&api).await;
    let end = stop_cleanly(&mut cluster, DAMAGED).await;
    cluster.kill(&[GOOD]);
    let home = &cluster.nodes[DAMAGED].home;
    fs::hard_link(&end.segment, home.join("bad-file")).unwrap();
    fs::write(home.join("bad-range"), format!("{} {}", end.bytes.start, end.bytes.end)).unwrap();

    cluster.spawn(DAMAGED);
    cluster.spawn(LAGGING);
    let damaged = &cluster.nodes[DAMAGED];
    wait_until("it waits for the good node", async || {
        damaged.read_log().contains("cannot be rebuilt yet")
    })
    .await;
    assert_eq!(set_aside(damaged, "raft."), 0);

    wait_until_rebuilt(&mut cluster).await;
    cluster.kill(&[GOOD]);
    let api = cluster.api(DAMAGED);
    bidding.bid_on_all(&api).await;
    bidding.assert_no_bid_lost(&api).await;
    cluster.assert_no_panic();
}
