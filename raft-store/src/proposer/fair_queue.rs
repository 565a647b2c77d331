//! Per-auction fair queues, which hold timestamped commands until they are proposed.
//!
//! A command's timestamp decides its outcome, so it is assigned at admission, before any queueing. Within an auction,
//! queue order must equal timestamp order, or a close could overtake a bid. So `LeaderState::submit` calls
//! `has_capacity`, reads the clock and calls `push` as *one step*, under one lock.
//!
//! ```text
//!   auction a (hot)   [||||||||||||||||  <- bids        order:  queues with a due timer first, earliest first,
//!   auction b         [|                 <- pause               then round robin, one command per queue
//!   auction c (due)   [||                <- bid                       |
//!                                                    ShardEntry { commands, backlog: (auction, oldest queued) }
//! ```
//!
//! **Capacity is shared (a dynamic threshold).** The shard's budget is what it can commit in `queue_ms`. A queue may
//! grow to the size of the *unused* budget, and to at least one command. With k hot queues each gets 1/(k+1) of the
//! budget and one share stays free, so a quiet auction is always admitted. With only per-queue limits, several hot
//! queues together hold many times the budget and delay a close (338 ms in the model, against a target of 100).
//!
//! **Queues with a due timer go first**, because only an auction's own backlog delays its close. Bids in other queues
//! already have their timestamps and lose nothing by waiting.
//!
//! `pending` maps each queued command's ticket to the senders that wait for it.

use auction::{AuctionId, Command, ShardTime, TimedCommand};
use std::collections::{HashMap, VecDeque};

/// The bounds of a shard's queues.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct QueueOptions {
    /// Target time to drain all of a shard's queues.
    pub queue_ms: u64,
    /// Maximum commands in flight (proposed but not applied). Tick entries do not count.
    pub max_in_flight: usize,
    /// Maximum commands per entry.
    pub max_batch: usize,
    /// Entries in flight above which only full batches are proposed. This improves batching under load. An entry costs
    /// three nodes more than ten bids in it do.
    pub pipeline_depth: usize,
    /// Hard limit on queued commands per shard. Bounds memory when every command is for a different auction.
    pub max_queued: usize,
    /// Maximum retries that may wait on the same pending command.
    pub joiners_max: usize,
    /// Whether partial batches may exceed `pipeline_depth` while the quorum is distant.
    pub adapt_pipeline: bool,
    /// Whether `max_in_flight` grows with the round trip to the quorum.
    pub adapt_window: bool,
}

/// Each such part of the round trip adds one `max_in_flight`, so that throughput does not fall with distance.
const WINDOW_SPAN_MS: usize = 40;

impl QueueOptions {
    /// The options in effect while a quorum is `allowance_ms` away and back. 0 means a LAN, and changes nothing.
    #[must_use]
    pub fn at_distance(mut self, allowance_ms: u64) -> Self {
        if self.adapt_window {
            let extra = self.max_in_flight.saturating_mul(allowance_ms as usize) / WINDOW_SPAN_MS;
            self.max_in_flight = self.max_in_flight.saturating_add(extra);
        }
        self
    }
}

impl Default for QueueOptions {
    fn default() -> Self {
        Self {
            queue_ms: 40,
            max_in_flight: 256,
            max_batch: 128,
            pipeline_depth: 1,
            max_queued: 16_384,
            joiners_max: 32,
            adapt_pipeline: true,
            adapt_window: true,
        }
    }
}

/// Identifies a queued or in-flight command. `pending` maps it to the waiting senders.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub struct Ticket(pub u64);

/// A queued command.
#[derive(Debug)]
pub struct QueuedCommand {
    /// The command and its timestamp.
    pub stamped: TimedCommand,
    /// `None` for commands that the leader generated.
    pub ticket: Option<Ticket>,
}

#[derive(Debug, Default)]
struct AuctionQueue {
    commands: VecDeque<QueuedCommand>,
    /// The latest timestamp assigned in this queue during this leader epoch.
    newest: ShardTime,
    /// Whether the queue is in the round-robin list. An empty queue leaves the list at its next turn.
    is_scheduled: bool,
}

/// A shard's fair queue: one FIFO per auction, served round robin.
#[derive(Debug)]
pub struct FairQueue {
    options: QueueOptions,
    queues: HashMap<AuctionId, AuctionQueue>,
    round_robin: VecDeque<AuctionId>,
    queued: usize,
}

impl FairQueue {
    /// Creates empty queues.
    #[must_use]
    pub fn new(options: QueueOptions) -> Self {
        Self {
            options,
            queues: HashMap::new(),
            round_robin: VecDeque::new(),
            queued: 0,
        }
    }

    /// Replaces the bounds. Queued commands stay, even if they exceed the new ones.
    pub fn set_options(&mut self, options: QueueOptions) {
        self.options = options;
    }

    /// Total number of queued commands.
    #[must_use]
    pub fn queued(&self) -> usize {
        self.queued
    }

    /// Number of queued commands for one auction.
    #[must_use]
    pub fn depth(&self, auction: &AuctionId) -> usize {
        self.queues.get(auction).map_or(0, |queue| queue.commands.len())
    }

    /// The latest timestamp assigned in an auction's queue during this leader epoch.
    #[must_use]
    pub fn newest(&self, auction: &AuctionId) -> ShardTime {
        self.queues.get(auction).map_or(ShardTime(0), |queue| queue.newest)
    }

    /// How many commands the shard commits in `queue_ms` at this commit latency. This is the budget of all queues
    /// together, and on a LAN also the flow-control credit of all edges together.
    #[must_use]
    pub fn credit(&self, commit_latency_ms: u64) -> usize {
        let credit = self.options.max_in_flight as u64 * self.options.queue_ms / commit_latency_ms.max(1);
        usize::try_from(credit)
            .unwrap_or(usize::MAX)
            .clamp(2, self.options.max_queued.max(2))
    }

    /// Whether an auction's queue can admit another command at this commit latency.
    #[must_use]
    pub fn has_capacity(&self, auction: &AuctionId, commit_latency_ms: u64) -> bool {
        #[cfg(feature = "sim")]
        if crate::testing::is_enabled(crate::testing::Mutant::QueueUnbounded) {
            return true;
        }
        let credit = self.credit(commit_latency_ms);
        let free = credit.saturating_sub(self.queued).max(1);
        self.queued < self.options.max_queued && self.depth(auction) < free
    }

    /// Appends a command to its auction's queue. Timestamps within a queue must not decrease.
    pub fn push(&mut self, arrived: ShardTime, command: Command, ticket: Option<Ticket>) {
        let auction = command.auction.clone();
        let queue = self.queues.entry(auction.clone()).or_default();
        debug_assert!(arrived >= queue.newest, "{arrived:?} after {:?}", queue.newest);
        queue.newest = queue.newest.max(arrived);
        queue.commands.push_back(QueuedCommand {
            stamped: TimedCommand { arrived, command },
            ticket,
        });
        self.queued += 1;
        if !queue.is_scheduled {
            queue.is_scheduled = true;
            self.round_robin.push_back(auction);
        }
    }

    /// Dequeues up to `limit` commands round robin: first from the queues in `due`, in that order, then from all.
    /// `keep` retains the latest timestamp of emptied queues, which the grace period needs.
    pub fn take<'a>(
        &mut self,
        limit: usize,
        due: impl Iterator<Item = &'a AuctionId>,
        keep: bool,
    ) -> Vec<QueuedCommand> {
        let mut taken = Vec::with_capacity(limit.min(self.queued));
        if limit == 0 || self.queued == 0 {
            return taken;
        }
        let mut first: Vec<&AuctionId> = due.filter(|id| self.depth(id) > 0).collect();
        while taken.len() < limit && !first.is_empty() {
            first.retain(|id| taken.len() >= limit || self.pop(id, &mut taken));
        }
        while taken.len() < limit {
            #[cfg(feature = "sim")]
            self.serve_longest_queue_first();
            let Some(id) = self.round_robin.pop_front() else { break };
            self.pop(&id, &mut taken);
            self.end_turn(id, keep);
        }
        taken
    }

    /// An injected bug.
    #[cfg(feature = "sim")]
    fn serve_longest_queue_first(&mut self) {
        if crate::testing::is_enabled(crate::testing::Mutant::LongestQueueFirst)
            && let Some(hottest) = (0..self.round_robin.len()).max_by_key(|at| self.depth(&self.round_robin[*at]))
        {
            self.round_robin.swap(0, hottest);
        }
    }

    /// Moves a queue's oldest command to `taken`. Returns `false` if the queue is empty.
    fn pop(&mut self, id: &AuctionId, taken: &mut Vec<QueuedCommand>) -> bool {
        #[cfg(feature = "sim")]
        if crate::testing::is_enabled(crate::testing::Mutant::QueueIsLifo)
            && let Some(queue) = self.queues.get_mut(id)
        {
            queue.commands.make_contiguous().reverse();
        }
        let Some(queued) = self.queues.get_mut(id).and_then(|queue| queue.commands.pop_front()) else {
            return false;
        };
        self.queued -= 1;
        taken.push(queued);
        true
    }

    fn end_turn(&mut self, id: AuctionId, keep: bool) {
        let Some(queue) = self.queues.get_mut(&id) else { return };
        if !queue.commands.is_empty() {
            self.round_robin.push_back(id);
        } else if keep {
            queue.is_scheduled = false;
        } else {
            self.queues.remove(&id);
        }
    }

    /// Drops empty queues. After the grace period none of their latest timestamps exceeds the clock.
    pub fn remove_empty(&mut self) {
        self.queues
            .retain(|_, queue| queue.is_scheduled || !queue.commands.is_empty());
    }

    /// Each auction with a backlog, and its oldest queued timestamp.
    pub fn backlogs(&self) -> impl Iterator<Item = (&AuctionId, ShardTime)> {
        self.round_robin.iter().filter_map(|id| {
            let oldest = self.queues.get(id)?.commands.front()?;
            Some((id, oldest.stamped.arrived))
        })
    }

    /// Removes and returns all queued commands. None of them has been proposed.
    pub fn drain(&mut self) -> Vec<QueuedCommand> {
        self.round_robin.clear();
        self.queued = 0;
        self.queues.drain().flat_map(|(_, queue)| queue.commands).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use auction::{Action, Actor, Id, Rights};

    fn command(auction: &str) -> Command {
        let actor = Actor {
            id: Id::parse("ann").unwrap(),
            rights: Rights::BIDDER,
        };
        Command {
            auction: Id::parse(auction).unwrap(),
            actor,
            id: None,
            first_sent: None,
            action: Action::Bid { amount: 1 },
        }
    }

    /// Builds queues from `text`: `"aab"` is two commands for `a` and one for `b`, with timestamps 1, 2, 3.
    fn filled(text: &str) -> FairQueue {
        let mut queues = FairQueue::new(QueueOptions::default());
        for (k, c) in text.chars().enumerate() {
            queues.push(ShardTime(k as u64 + 1), command(&c.to_string()), None);
        }
        queues
    }

    fn take(queues: &mut FairQueue, limit: usize, due: &str) -> String {
        let due: Vec<_> = due.chars().map(|c| Id::parse(&c.to_string()).unwrap()).collect();
        queues
            .take(limit, due.iter(), false)
            .iter()
            .map(|w| w.stamped.command.auction.to_string())
            .collect()
    }

    #[test]
    fn due_queues_go_first_then_round_robin() {
        for (queued, limit, due, taken) in [
            ("aaaab", 3, "", "aba"),
            ("aaaabbc", 9, "", "abcabaa"),
            ("aaaabbc", 3, "c", "cab"),
            ("aaaabbc", 4, "cb", "cbba"),
            ("aab", 9, "x", "aba"),
            ("", 9, "", ""),
            ("aab", 0, "a", ""),
        ] {
            assert_eq!(take(&mut filled(queued), limit, due), taken, "{queued} {limit} {due}");
        }
    }

    #[test]
    fn queue_emptied_out_of_turn_is_scheduled_only_once() {
        let mut queues = filled("ab");
        assert_eq!(take(&mut queues, 1, "b"), "b");
        queues.push(ShardTime(9), command("b"), None);
        queues.push(ShardTime(9), command("b"), None);
        assert_eq!(take(&mut queues, 9, ""), "abb");
        assert_eq!(
            (queues.queued(), queues.queues.len(), queues.round_robin.len()),
            (0, 0, 0)
        );
    }

    #[test]
    fn backlogs_report_the_oldest_queued_timestamp() {
        let mut queues = filled("abab");
        assert_eq!(take(&mut queues, 1, ""), "a");
        let mut backlogs: Vec<_> = queues.backlogs().map(|(id, at)| (id.to_string(), at.0)).collect();
        backlogs.sort();
        assert_eq!(backlogs, [("a".to_string(), 3), ("b".to_string(), 2)]);
    }

    #[test]
    fn hot_queues_share_the_budget_and_leave_capacity_for_a_new_one() {
        // A window of 32 at 25 ms latency commits 51 commands in 40 ms.
        let options = QueueOptions {
            max_in_flight: 32,
            ..QueueOptions::default()
        };
        for hot in 1..=4_usize {
            let mut queues = FairQueue::new(options);
            let names: Vec<_> = (0..hot).map(|k| format!("hot{k}")).collect();
            for _ in 0..100 {
                for name in &names {
                    if queues.has_capacity(&Id::parse(name).unwrap(), 25) {
                        queues.push(ShardTime(0), command(name), None);
                    }
                }
            }
            let share = 51 / (hot + 1);
            for name in &names {
                let depth = queues.depth(&Id::parse(name).unwrap());
                assert!(
                    depth.abs_diff(share) <= 2,
                    "{hot} hot queues: {depth}, a fair share is {share}"
                );
            }
            assert!(queues.has_capacity(&Id::parse("new").unwrap(), 25));
            assert!(queues.queued() <= 51);
        }
    }

    #[test]
    fn total_depth_is_bounded_regardless_of_credit() {
        let mut queues = FairQueue::new(QueueOptions {
            max_queued: 10,
            ..QueueOptions::default()
        });
        let admitted = (0..100).filter(|k| {
            let name = format!("a{k}");
            let has_capacity = queues.has_capacity(&Id::parse(&name).unwrap(), 1);
            if has_capacity {
                queues.push(ShardTime(0), command(&name), None);
            }
            has_capacity
        });
        assert_eq!(admitted.count(), 10);
    }
}
