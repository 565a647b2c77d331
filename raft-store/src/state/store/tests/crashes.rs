//! A power loss before each disk operation of every kind of write leaves the old state or the new one.

use super::*;
use SnapshotFormat::{Full, Head};
use rand::{SeedableRng as _, rngs::StdRng};

const USERS: u64 = 40;

/// Applies the changes that each write under test makes durable.
fn change(replica: &TestReplica) {
    replica.erase_user("kim");
    replica.add_users(USERS..USERS + 3);
}

/// Interrupts `write` at each step, on a replica whose file has the format `stored`.
fn crash_at_each_step(stored: SnapshotFormat, write: impl Fn(&TestReplica) -> io::Result<()>) {
    let base = TestReplica::with_users(USERS).stored_as(stored);
    let old = base.digest();
    for step in 0.. {
        let replica = TestReplica::open(base.disk.after_process_crash()).unwrap();
        change(&replica);
        let new = replica.state.read().digest();
        replica.disk.lose_power_after_operations(step);
        let is_written = write(&replica).is_ok();
        let is_uninterrupted = replica.disk.list_dir(Path::new("/")).is_ok();
        let power_losses = (0..3).map(|seed| replica.disk.after_power_loss(&mut StdRng::seed_from_u64(seed)));
        for disk in power_losses.chain([replica.disk.after_process_crash()]) {
            let recovered = TestReplica::open(disk).unwrap();
            if recovered.digest() == old {
                assert!(!is_written, "step {step}: a durable write is lost");
                change(&recovered);
            }
            assert!(recovered.scrub().unwrap() && !recovered.has_canary(), "step {step}");
            assert_eq!(recovered.restarted().digest(), new, "step {step}");
        }
        if is_uninterrupted {
            assert!(is_written && step > 5, "{step} steps");
            return;
        }
    }
}

#[test]
fn a_snapshot_survives_a_crash_at_each_step() {
    for stored in [Full, Head] {
        crash_at_each_step(stored, |replica| replica.write(WriteReason::Snapshot).map(drop));
    }
}

#[test]
fn a_merge_survives_a_crash_at_each_step() {
    crash_at_each_step(Head, |replica| replica.write(WriteReason::Merge).map(drop));
}

#[test]
fn a_conversion_survives_a_crash_at_each_step() {
    crash_at_each_step(Full, |replica| replica.write(WriteReason::Merge).map(drop));
}

#[test]
fn a_scrub_survives_a_crash_at_each_step() {
    crash_at_each_step(Head, |replica| replica.scrub().map(drop));
}

#[test]
fn an_install_of_either_version_survives_a_crash_at_each_step() {
    for (sent, stored) in [(Head, Head), (Full, Head), (Head, Full)] {
        let sender = TestReplica::with_users(USERS);
        change(&sender);
        sender.scrub().unwrap();
        let sender = sender.stored_as(sent);
        crash_at_each_step(stored, |replica| replica.install(&sender));
    }
}

#[test]
fn a_replica_continues_after_a_failed_fsync_or_a_full_disk() {
    let base = TestReplica::with_users(USERS);
    let used = base.disk.total_bytes() as u64;
    let failed_syncs = (1..=2).map(|nth| DiskFaults {
        sync_fails_at: Some(nth),
        ..DiskFaults::default()
    });
    let full_disks = (0..16).map(|step| DiskFaults {
        capacity: Some(used + step * 250),
        free: Some(u64::MAX),
        ..DiskFaults::default()
    });
    for faults in failed_syncs.chain(full_disks) {
        let replica = base.restarted();
        change(&replica);
        let new = replica.digest();
        replica.disk.set_faults(faults);
        let is_written = replica.write(WriteReason::Merge).is_ok();
        replica.disk.set_faults(DiskFaults::default());
        let durable = if is_written { new } else { base.digest() };
        assert_eq!(replica.restarted().digest(), durable, "{faults:?}");
        assert!(replica.scrub().unwrap() && !replica.has_canary(), "{faults:?}");
        let disk = replica.disk.after_power_loss(&mut StdRng::seed_from_u64(0));
        assert_eq!(TestReplica::open(disk).unwrap().digest(), new, "{faults:?}");
    }
}
