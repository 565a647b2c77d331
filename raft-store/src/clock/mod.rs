//! A shard's replicated clock and its write path: timestamping, admission control, queueing and batching.
//!
//! ```text
//!   sockets --> proposer --------------------- lock ---------------------> port::Log
//!               task, futures   | office: admit, timestamp, enqueue; batch |
//!                               |   reading   lanes   pending              |
//! ```
//!
//! Consensus drives time: the shard's clock is a number in the replicated state, and only committed entries advance it
//! (see `reading`). The table lists each invariant, its code, and a test that fails without it. In it, an *office* is a
//! leader epoch, a *stamp* a timestamp, a *lane* an auction's queue, the *door* admission control, a *look* a clock
//! read, a *beat* a tick entry, and a *hold* a clock stall.
//!
//! | what is claimed | code | test |
//! |---|---|---|
//! | An entry of an older office, or out of number, is void, and what was piped behind it | `auction/src/shard.rs` | `out_of_sequence_entries_are_void`, `a_void_entry_leaves_no_trace` |
//! | A command meets its auction's timers first, in due order, timers before commands on a tie | `auction/src/shard.rs` | `every_batching_gives_the_same_history`, `generated_logs_match_the_model` |
//! | A timer's event is anchored at its due stamp, a command's at its arrival; packing decides nothing | `auction/src/auction.rs` | `every_batching_gives_the_same_history` |
//! | An auction's watermark is `min(at, behind)`: a hot lane holds back its own close only | `auction/src/shard.rs` | `backlog_delays_only_its_own_auctions_close` |
//! | A stamp out of its bounds is clamped and counted; the count stays 0 | `auction/src/shard.rs` | `out_of_range_times_are_clamped_and_counted`, `no_timestamp_falls_below_an_earlier_watermark` |
//! | Door, stamp and place are one step; `at` is read before the lanes are looked at | `clock/office.rs` | `no_timestamp_falls_below_an_earlier_watermark`, `non_atomic_enqueue_or_early_queue_scan_violates_a_watermark` |
//! | Ids are looked up: applied table, pending, early refusal, lane | `clock/office.rs` | `deduplication_precedes_refusal_and_admission_control`, `retried_command_is_idempotent` |
//! | An office begins at `base` and stands for its grace; what was behind loses nothing | `clock/office.rs` | `clock_starts_when_the_grace_period_ends`, `invariants_hold_over_every_schedule` |
//! | A rejected or void proposal ends the office; the next turn goes on | `clock/proposer/reign.rs` | `rejected_proposal_starts_a_new_leader_epoch`, `losing_leadership_fails_all_pending_commands` |
//! | The reading is at most `max_lead_ms` ahead of `top`, `step_ms` a look, and re-anchors | `clock/reading.rs` | `bounds_hold_for_any_sequence_of_reads`, `clock_stalls_without_a_quorum_and_resumes_without_a_jump`, `process_freeze_consumes_one_step` |
//! | Lost time is summed, declared over 50 ms, and an event after all else at its stamp | `clock/reading.rs` | `small_stalls_accumulate_until_the_threshold`, `stall_is_ordered_last_among_events_at_its_time` |
//! | Time counts only while a timer pends or a command is under way | `clock/office.rs` | `idle_time_is_not_a_stall` |
//! | Above 5 % lost in 10 s another replica should lead | `pulse/rounds.rs` | `high_stall_ratio_is_reported_until_it_recovers`, `leader_with_frequent_clock_stalls_transfers_the_shard` |
//! | While a timer pends the leader beats, and at once when one comes due | `clock/office.rs` | `live_auction_ticks_ten_times_a_second`, `bid_gets_a_verdict_and_auction_closes_on_its_timer` |
//! | Beats come twice as often where commits take over 60 ms, and have room in a full window | `clock/office.rs` | `slow_commits_shorten_the_tick_interval`, `tick_entries_bypass_a_full_window` |
//! | A shard without timers commits nothing and costs nothing | `clock/office.rs` | `a_shard_without_timers_and_work_proposes_nothing` |
//! | Due lanes go first, earliest due before all, then fair turns | `clock/lanes.rs` | `due_queues_go_first_then_round_robin` |
//! | A lane's room is what is free of what the shard drains in 40 ms | `clock/lanes.rs` | `hot_queues_share_the_budget_and_leave_capacity_for_a_new_one`, `hot_auction_is_shed_and_a_quiet_one_is_not` |
//! | Wall time is the median of what nodes say, with its error | `clock/compare.rs` | `wall_time_is_the_median_with_an_error_bound`, `wall_time_between_samples_follows_the_slower_clock` |
//! | A start is proposed as long as wall time is past it, and declares that time in the log | `clock/office.rs` | `a_scheduled_auction_starts_at_its_wall_time`, `scheduled_start_follows_cluster_time` |
//! | A shard at rest is awake for its next start | `pulse.rs` | `a_scheduled_start_wakes_its_shard` |
//! | A node whose clocks stray (0.5 % over 10 s, a step, wall time) shows it and gives up leadership | `clock/fleet.rs` | `rate_errors_and_steps_are_detected`, `node_with_skewed_clock_leads_nothing_until_it_recovers` |
//! | No network accuses a good clock, and no bad clock a good node | `clock/compare.rs` | `network_delay_causes_no_false_positive`, `one_faulty_clock_does_not_implicate_healthy_nodes` |
//! | Busy, not judged and unknown are no verdicts | `clock/office.rs` | `every_leader_mutant_is_caught` |
//! | A planned hand-over pauses intake, and a failed one leaves no silent shard | `clock/proposer.rs` | `leadership_transfer_pauses_admission_and_resumes_on_failure` |
//! | The code and the reference model tell the same history | `auction/src/shard.rs` | `simulated_model_clusters_match`, `generated_logs_match_the_model`, `each_model_mutant_is_detected` |
//!
//! Modules: `reading` (the leader's bounded clock), `lanes` (fair queues), `pending` (deduplication of in-flight
//! commands), `office` (sans-IO leader state), `proposer` (the task that drives it), `time` (local clocks), and
//! `compare` and `fleet` (clock skew detection). The crate's `fitness` module decides whether a node should lead.
//!
//! `Shard::apply` in `auction` applies timestamps. The node's `grpc/estimate` interpolates shard time on edges.

pub(crate) mod cluster_time;
mod leader_clock;
pub mod skew;
pub mod source;

pub use cluster_time::ClockStatus;
#[cfg(test)]
pub(crate) use leader_clock::ClockMutant;
pub use leader_clock::{LeaderClock, Options};
pub use source::NodeTime;
