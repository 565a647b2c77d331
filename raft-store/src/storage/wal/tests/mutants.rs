//! Mutation tests: injects each bug in `wal::mutants` and requires a WAL test to fail.
//!
//! Run them with `cargo test -p raft-store --lib wal::tests::mutants`. If a bug goes undetected, either the tests have
//! a gap or the step that it breaks is unnecessary.
//!
//! Injected bugs are thread-local, so the WAL's background threads are not covered.

use super::{bad_sectors, crash, data_loss, record_is_valid_only_at_its_own_offset_and_segment};
use crate::storage::wal::mutants::{WalMutant, enable};
use std::{
    collections::BTreeSet,
    panic::{UnwindSafe, catch_unwind},
};

/// Runs the randomized crash test over many seeds.
fn crashes() {
    (0..400).for_each(crash::run);
}

fn assert_caught(mutant: WalMutant, by: impl FnOnce() + UnwindSafe) {
    enable(Some(mutant));
    let passed = catch_unwind(by);
    enable(None);
    assert!(passed.is_err(), "{mutant:?} went unnoticed");
}

macro_rules! mutant_tests {
    ($($name:ident: $mutant:ident, by $check:expr;)*) => {
        $(#[test]
        fn $name() {
            assert_caught(WalMutant::$mutant, $check);
        })*

        const MUTANTS: &[WalMutant] = &[$(WalMutant::$mutant),*];

        /// The exhaustive match fails to compile if a `WalMutant` has no row.
        #[test]
        fn every_mutant_has_one_test() {
            let row = |mutant| match mutant { $(WalMutant::$mutant => stringify!($name),)* };
            let names: BTreeSet<&str> = MUTANTS.iter().map(|mutant| row(*mutant)).collect();
            assert_eq!(names.len(), MUTANTS.len());
            assert!(names.len() >= 13);
        }
    };
}

mutant_tests! {
    catches_ack_before_fsync: AckBeforeFsync, by crashes;
    catches_ack_before_write: AckBeforeWrite, by crashes;
    catches_fsync_retried: FsyncRetried, by crashes;
    catches_directory_not_synced: DirectoryNotSynced, by crashes;
    catches_header_not_synced: HeaderNotSynced, by crashes;
    catches_footer_before_next_segment: FooterBeforeNextSegment, by crashes;
    catches_checkpoint_omits_votes: CheckpointOmitsVotes, by crashes;
    catches_pinned_segment_deleted: PinnedSegmentDeleted, by crashes;
    catches_rewrite_unpins_own_segment: RewriteUnpinsOwnSegment, by crashes;
    catches_purge_off_by_one: PurgeOffByOne, by crashes;
    catches_truncation_not_indexed: TruncationNotIndexed, by crashes;
    catches_torn_tail_not_zeroed: TornTailNotZeroed, by data_loss::truncated_records_never_reappear;
    catches_corruption_treated_as_torn: CorruptionTreatedAsTorn, by data_loss::lost_vote_is_detected_by_sequence_gap;
    catches_checksum_omits_offset: ChecksumOmitsOffset, by record_is_valid_only_at_its_own_offset_and_segment;
    catches_checksum_omits_salt: ChecksumOmitsSalt, by record_is_valid_only_at_its_own_offset_and_segment;
    catches_gaps_ignored: GapsIgnored, by data_loss::lost_vote_is_detected_by_sequence_gap;
    catches_unattributed_loss_ignored: UnattributedLossIgnored, by data_loss::corruption_after_the_last_tally_is_refused;
    catches_corruption_not_recorded: CorruptionNotRecorded, by data_loss::corrupt_flag_outlives_the_corrupt_segment;
    catches_durable_end_ignored: DurableEndIgnored, by bad_sectors::any_bad_sector_is_detected_after_a_clean_stop_or_a_kill;
    catches_durable_end_not_synced: DurableEndNotSynced, by bad_sectors::the_durable_end_of_an_idle_wal_survives_a_power_loss;
    catches_bad_sector_treated_as_torn: BadSectorTreatedAsTorn, by bad_sectors::eio_at_the_end_is_never_a_torn_write;
}
