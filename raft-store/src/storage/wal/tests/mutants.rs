//! Mutation tests: injects each bug in `wal::plant` and requires a WAL test to fail.
//!
//! Run them with `cargo test -p raft-store --lib wal::tests::plants`. If a bug goes undetected, either the tests have a
//! gap or the step that it breaks is unnecessary.
//!
//! Injected bugs are thread-local, so the WAL's background threads are not covered.

use super::{crash, data_loss, record_is_valid_only_at_its_own_offset_and_segment};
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
    ($($name:ident: $plant:ident, by $check:expr;)*) => {
        $(#[test]
        fn $name() {
            assert_caught(WalMutant::$plant, $check);
        })*

        const PLANTED: &[WalMutant] = &[$(WalMutant::$plant),*];

        /// The exhaustive match fails to compile if a `WalMutant` has no row.
        #[test]
        fn each_mistake_has_one_row() {
            let row = |plant| match plant { $(WalMutant::$plant => stringify!($name),)* };
            let names: BTreeSet<&str> = PLANTED.iter().map(|plant| row(*plant)).collect();
            assert_eq!(names.len(), PLANTED.len());
            assert!(names.len() >= 13);
        }
    };
}

mutant_tests! {
    acknowledged_before_its_fsync: AckBeforeFsync, by crashes;
    acknowledged_before_it_is_written: AckBeforeWrite, by crashes;
    a_failed_fsync_tried_again: FsyncRetried, by crashes;
    a_new_name_not_synced: DirectoryNotSynced, by crashes;
    a_header_not_synced: HeaderNotSynced, by crashes;
    sealed_before_the_next_is_there: FooterBeforeNextSegment, by crashes;
    a_checkpoint_without_votes: CheckpointOmitsVotes, by crashes;
    a_segment_dropped_that_is_needed: PinnedSegmentDeleted, by crashes;
    a_rewrite_that_frees_its_own_segment: RewriteUnpinsOwnSegment, by crashes;
    a_purge_that_frees_one_too_many: PurgeOffByOne, by crashes;
    a_truncation_out_of_the_book: TruncationNotIndexed, by crashes;
    a_cut_that_leaves_the_pieces: TornTailNotZeroed, by data_loss::truncated_records_never_reappear;
    damage_taken_for_a_torn_end: CorruptionTreatedAsTorn, by data_loss::lost_vote_is_detected_by_sequence_gap;
    a_checksum_without_the_place: ChecksumOmitsOffset, by record_is_valid_only_at_its_own_offset_and_segment;
    a_checksum_without_the_salt: ChecksumOmitsSalt, by record_is_valid_only_at_its_own_offset_and_segment;
    a_gap_that_hurts_nobody: GapsIgnored, by data_loss::lost_vote_is_detected_by_sequence_gap;
    a_loss_that_nothing_proves: UnattributedLossIgnored, by data_loss::corruption_after_the_last_tally_is_refused;
    a_hurt_that_is_forgotten: CorruptionNotRecorded, by data_loss::corrupt_flag_outlives_the_corrupt_segment;
}
