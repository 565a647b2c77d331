//! Shard time and cluster wall time.
//!
//! Consensus drives time: a shard's clock is a number in the replicated state (`top`, the value of `Shard::time`),
//! and only committed entries advance it. `leader_clock` estimates it between entries, `proposer` timestamps commands
//! with it, and `Shard::apply` in `auction` applies those timestamps. The `node` crate interpolates it on edges.
//!
//! `bounds` states the resulting guarantees as functions of the round trip to a quorum.
//!
//! `source` provides a node's own clocks. `skew` compares them with the peers', and `cluster_time` derives the median
//! wall time and reports a faulty clock to `health`. `hybrid` orders the entries of different shards for backups.
//!
//! The table lists each invariant, its code, and the tests that fail without it.
//!
//! | invariant | code | test |
//! |---|---|---|
//! | An entry from an older leader epoch, or out of sequence, is void, as is everything pipelined behind it | `auction/src/shard/mod.rs` | `out_of_sequence_entries_are_void`, `a_void_entry_leaves_no_trace` |
//! | An auction's due timers fire before its command, in deadline order, and timers win a tie | `auction/src/shard/mod.rs` | `every_batching_gives_the_same_history`, `generated_logs_match_the_model` |
//! | A timer's event has its deadline as its time, and a command's its arrival; batching affects neither | `auction/src/state/auction.rs` | `every_batching_gives_the_same_history` |
//! | An auction's watermark is the lower of the entry's time and its own backlog's, so a hot auction delays only its own close | `auction/src/shard/mod.rs` | `backlog_delays_only_its_own_auctions_close` |
//! | An out-of-range timestamp is clamped and counted, and the count stays 0 | `auction/src/shard/mod.rs` | `out_of_range_times_are_clamped_and_counted`, `no_timestamp_falls_below_an_earlier_watermark` |
//! | Admission, timestamping and queueing are atomic, and the clock is read before the queues are scanned | `proposer/leader_state.rs` | `no_timestamp_falls_below_an_earlier_watermark`, `non_atomic_enqueue_or_early_queue_scan_violates_a_watermark` |
//! | A command is checked against the idempotency table, then pending commands, early refusal and queue capacity | `proposer/leader_state.rs` | `deduplication_precedes_refusal_and_admission_control`, `retried_command_is_idempotent` |
//! | An epoch's clock stays at `base` for the grace period, and backlogged auctions lose no time | `proposer/leader_state.rs` | `clock_starts_when_the_grace_period_ends`, `invariants_hold_over_every_schedule` |
//! | A rejected or void proposal ends the epoch, and the next epoch follows | `proposer/leader_loop.rs` | `rejected_proposal_starts_a_new_leader_epoch`, `losing_leadership_fails_all_pending_commands` |
//! | A reading leads `top` by at most `max_lead_ms`, advances by at most `max_step_ms`, and re-anchors at a bound | `clock/leader_clock.rs` | `bounds_hold_for_any_sequence_of_reads`, `clock_stalls_without_a_quorum_and_resumes_without_a_jump`, `process_freeze_consumes_one_step` |
//! | Stall time accumulates, is logged above 50 ms, and is the last event at its timestamp | `clock/leader_clock.rs` | `small_stalls_accumulate_until_the_threshold`, `stall_is_ordered_last_among_events_at_its_time` |
//! | A stall counts only while a timer is pending or a command is in flight | `proposer/leader_state.rs` | `idle_time_is_not_a_stall` |
//! | Leadership moves if the clock stalls for more than 5 % of 10 s | `liveness/ticker.rs` | `high_stall_ratio_is_reported_until_it_recovers`, `leader_with_frequent_clock_stalls_transfers_the_shard` |
//! | While a timer is pending the leader proposes tick entries, and one at once when a timer is due | `proposer/leader_state/ticks.rs` | `live_auction_ticks_ten_times_a_second`, `bid_gets_a_verdict_and_auction_closes_on_its_timer` |
//! | Ticks are twice as frequent while commits take over 60 ms, and bypass a full window | `proposer/leader_state/ticks.rs` | `slow_commits_shorten_the_tick_interval`, `tick_entries_bypass_a_full_window` |
//! | The lead and the grace period grow with the quorum's round trip, and a lead that shrinks only stalls the clock | `clock/leader_clock.rs` | `a_distant_quorum_with_packet_loss_causes_no_stall`, `a_shrinking_lead_never_moves_the_clock_back` |
//! | At a distance, a command costs one round trip, and the window and credit grow | `proposer/leader_state/pipeline.rs` | `a_bid_costs_one_round_trip_at_a_distance`, `a_distant_shard_sheds_nothing_at_a_high_rate` |
//! | Ticks are sparse only while every timer is far, no show's lot has one, and no command is pending | `proposer/leader_state/ticks.rs` | `far_deadlines_need_at_most_a_fifth_of_the_entries`, `near_deadlines_and_lots_of_shows_keep_frequent_ticks`, `a_pending_command_ends_the_sparse_lead` |
//! | A shard without timers or commands commits nothing | `proposer/leader_state.rs` | `a_shard_without_timers_and_work_proposes_nothing` |
//! | Queues with a due timer go first, earliest deadline first, then round robin | `proposer/fair_queue.rs` | `due_queues_go_first_then_round_robin` |
//! | A queue's capacity is the unused part of what the shard commits in 40 ms | `proposer/fair_queue.rs` | `hot_queues_share_the_budget_and_leave_capacity_for_a_new_one`, `hot_auction_is_shed_and_a_quiet_one_is_not` |
//! | Wall time is the median of the nodes' clocks, with an error bound | `clock/skew.rs` | `wall_time_is_the_median_with_an_error_bound`, `wall_time_between_samples_follows_the_slower_clock` |
//! | A scheduled start is proposed for as long as it is due, and logs the wall time | `proposer/leader_state.rs` | `a_scheduled_auction_starts_at_its_wall_time`, `scheduled_start_follows_cluster_time` |
//! | A quiesced shard wakes for its next scheduled start | `liveness/mod.rs` | `a_scheduled_start_wakes_its_shard` |
//! | A node with a faulty clock (0.5 % drift over 10 s, a step, or a wrong wall time) reports it and gives up leadership | `clock/cluster_time.rs` | `rate_errors_and_steps_are_detected`, `node_with_skewed_clock_leads_nothing_until_it_recovers` |
//! | Neither network delay nor another node's faulty clock makes a correct clock look faulty | `clock/skew.rs` | `network_delay_causes_no_false_positive`, `one_faulty_clock_does_not_implicate_healthy_nodes` |
//! | `Busy`, `NotExecuted` and `Unknown` are not verdicts | `proposer/leader_state.rs` | `every_leader_mutant_is_caught` |
//! | A leadership transfer pauses admission, which resumes if the transfer fails | `proposer/mod.rs` | `leadership_transfer_pauses_admission_and_resumes_on_failure` |
//! | The code and the reference model produce the same history | `auction/src/shard/mod.rs` | `simulated_model_clusters_match`, `generated_logs_match_the_model`, `each_model_mutant_is_detected` |

pub mod bounds;
pub(crate) mod cluster_time;
mod hybrid;
mod leader_clock;
pub mod skew;
pub mod source;

pub use cluster_time::ClockStatus;
pub use hybrid::HybridClock;
#[cfg(test)]
pub(crate) use leader_clock::ClockMutant;
pub use leader_clock::{ClockOptions, LeaderClock};
pub use source::NodeTime;
