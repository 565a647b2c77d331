//! Per-auction fair queues (lanes), which hold timestamped commands until they are proposed.
//!
//! A command's timestamp decides its outcome, so it is assigned at admission, before any queueing. Within an auction,
//! queue order must equal timestamp order, or a close could overtake a bid. So `Office::submit` calls `room`, reads the
//! clock and calls `push` as *one step*, under one lock.
//!
//! ```text
//!   auction a (hot)   [||||||||||||||||  <- bids        order:  queues with a due timer first, earliest first,
//!   auction b         [|                 <- pause               then round robin, one command per queue
//!   auction c (due)   [||                <- bid                       |
//!                                                              Entry { commands, behind: (auction, oldest queued) }
//! ```
//!
//! **Capacity is shared (a dynamic threshold).** The shard's budget is what it can commit in `lane_ms`. A queue may
//! grow to the size of the *unused* budget, and to at least one command. With k hot queues each gets 1/(k+1) of the
//! budget and one share stays free, so a quiet auction is always admitted. With only per-queue limits, several hot
//! queues together hold many times the budget and delay a close (338 ms in the model, against a target of 100).
//!
//! **Queues with a due timer go first**, because only an auction's own backlog delays its close. Bids in other queues
//! already have their timestamps and lose nothing by waiting.
//!
//! `pending` maps each queued command's ticket to the senders that wait for it.

use auction::{AuctionId, Command, Stamp, Stamped};
use std::collections::{HashMap, VecDeque};

/// The bounds of a shard's queues.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Options {
    /// Target time to drain all of a shard's queues.
    pub lane_ms: u64,
    /// Maximum commands in flight (proposed but not applied). Tick entries do not count.
    pub window: usize,
    /// Maximum commands per entry.
    pub entry_max: usize,
    /// Entries in flight above which only full batches are proposed. This improves batching under load. Use 1 if CPU
    /// is the limit (an entry costs three nodes more than ten bids in it do), and more on high-latency links.
    pub pipeline: usize,
    /// Hard limit on queued commands per shard. Bounds memory when every command is for a different auction.
    pub depth_max: usize,
    /// Maximum retries that may wait on the same pending command.
    pub joiners_max: usize,
}

impl Default for Options {
    fn default() -> Self {
        Self {
            lane_ms: 40,
            window: 256,
            entry_max: 128,
            pipeline: 1,
            depth_max: 16_384,
            joiners_max: 32,
        }
    }
}

/// Identifies a queued or in-flight command. `pending` maps it to the waiting senders.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub struct Ticket(pub u64);

/// A queued command.
#[derive(Debug)]
pub struct Waiting {
    /// The command and its timestamp.
    pub stamped: Stamped,
    /// `None` for commands that the leader generated.
    pub ticket: Option<Ticket>,
}

#[derive(Debug, Default)]
struct Lane {
    queue: VecDeque<Waiting>,
    /// The latest timestamp assigned in this queue during this leader epoch.
    newest: Stamp,
    /// Whether the queue is in the round-robin list. An empty queue leaves the list at its next turn.
    has_turn: bool,
}

/// A shard's fair queue: one FIFO per auction, served round robin.
#[derive(Debug)]
pub struct Lanes {
    options: Options,
    lanes: HashMap<AuctionId, Lane>,
    turns: VecDeque<AuctionId>,
    waiting: usize,
}

impl Lanes {
    /// Creates empty queues.
    #[must_use]
    pub fn new(options: Options) -> Self {
        Self {
            options,
            lanes: HashMap::new(),
            turns: VecDeque::new(),
            waiting: 0,
        }
    }

    /// Total number of queued commands.
    #[must_use]
    pub fn waiting(&self) -> usize {
        self.waiting
    }

    /// Number of queued commands for one auction.
    #[must_use]
    pub fn depth(&self, auction: &AuctionId) -> usize {
        self.lanes.get(auction).map_or(0, |lane| lane.queue.len())
    }

    /// The latest timestamp assigned in an auction's queue during this leader epoch.
    #[must_use]
    pub fn newest(&self, auction: &AuctionId) -> Stamp {
        self.lanes.get(auction).map_or(Stamp(0), |lane| lane.newest)
    }

    /// How many commands the shard commits in `lane_ms` at commit latency `trip_ms`. This is both the budget of all
    /// queues together and the flow-control credit of all edges together.
    #[must_use]
    pub fn drains(&self, trip_ms: u64) -> usize {
        let drains = self.options.window as u64 * self.options.lane_ms / trip_ms.max(1);
        usize::try_from(drains)
            .unwrap_or(usize::MAX)
            .clamp(2, self.options.depth_max.max(2))
    }

    /// Whether an auction's queue can admit another command at commit latency `trip_ms`.
    #[must_use]
    pub fn room(&self, auction: &AuctionId, trip_ms: u64) -> bool {
        #[cfg(feature = "sim")]
        if crate::sim::planted(crate::sim::Plant::RoomForAll) {
            return true;
        }
        let drains = self.drains(trip_ms);
        let free = drains.saturating_sub(self.waiting).max(1);
        self.waiting < self.options.depth_max && self.depth(auction) < free
    }

    /// Appends a command to its auction's queue. Timestamps within a queue must not decrease.
    pub fn push(&mut self, arrived: Stamp, command: Command, ticket: Option<Ticket>) {
        let auction = command.auction.clone();
        let lane = self.lanes.entry(auction.clone()).or_default();
        debug_assert!(arrived >= lane.newest, "{arrived:?} after {:?}", lane.newest);
        lane.newest = lane.newest.max(arrived);
        lane.queue.push_back(Waiting {
            stamped: Stamped { arrived, command },
            ticket,
        });
        self.waiting += 1;
        if !lane.has_turn {
            lane.has_turn = true;
            self.turns.push_back(auction);
        }
    }

    /// Dequeues up to `limit` commands round robin: first from the queues in `due`, in that order, then from all.
    /// `keep` retains the latest timestamp of emptied queues, which the grace period needs.
    pub fn take<'a>(&mut self, limit: usize, due: impl Iterator<Item = &'a AuctionId>, keep: bool) -> Vec<Waiting> {
        let mut taken = Vec::with_capacity(limit.min(self.waiting));
        if limit == 0 || self.waiting == 0 {
            return taken;
        }
        let mut first: Vec<&AuctionId> = due.filter(|id| self.depth(id) > 0).collect();
        while taken.len() < limit && !first.is_empty() {
            first.retain(|id| taken.len() >= limit || self.pop(id, &mut taken));
        }
        while taken.len() < limit {
            #[cfg(feature = "sim")]
            self.favour_the_hottest();
            let Some(id) = self.turns.pop_front() else { break };
            self.pop(&id, &mut taken);
            self.end_turn(id, keep);
        }
        taken
    }

    /// An injected bug.
    #[cfg(feature = "sim")]
    fn favour_the_hottest(&mut self) {
        if crate::sim::planted(crate::sim::Plant::HotFirst)
            && let Some(hottest) = (0..self.turns.len()).max_by_key(|at| self.depth(&self.turns[*at]))
        {
            self.turns.swap(0, hottest);
        }
    }

    /// Moves a queue's oldest command to `taken`. Returns `false` if the queue is empty.
    fn pop(&mut self, id: &AuctionId, taken: &mut Vec<Waiting>) -> bool {
        #[cfg(feature = "sim")]
        if crate::sim::planted(crate::sim::Plant::LaneBackwards)
            && let Some(lane) = self.lanes.get_mut(id)
        {
            lane.queue.make_contiguous().reverse();
        }
        let Some(waiting) = self.lanes.get_mut(id).and_then(|lane| lane.queue.pop_front()) else {
            return false;
        };
        self.waiting -= 1;
        taken.push(waiting);
        true
    }

    fn end_turn(&mut self, id: AuctionId, keep: bool) {
        let Some(lane) = self.lanes.get_mut(&id) else { return };
        if !lane.queue.is_empty() {
            self.turns.push_back(id);
        } else if keep {
            lane.has_turn = false;
        } else {
            self.lanes.remove(&id);
        }
    }

    /// Drops empty queues. After the grace period none of their latest timestamps exceeds the clock.
    pub fn forget_empty(&mut self) {
        self.lanes.retain(|_, lane| lane.has_turn || !lane.queue.is_empty());
    }

    /// Each auction with a backlog, and its oldest queued timestamp.
    pub fn behind(&self) -> impl Iterator<Item = (&AuctionId, Stamp)> {
        self.turns.iter().filter_map(|id| {
            let oldest = self.lanes.get(id)?.queue.front()?;
            Some((id, oldest.stamped.arrived))
        })
    }

    /// Removes and returns all queued commands. None of them has been proposed.
    pub fn drain(&mut self) -> Vec<Waiting> {
        self.turns.clear();
        self.waiting = 0;
        self.lanes.drain().flat_map(|(_, lane)| lane.queue).collect()
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, clippy::expect_used)]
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
    fn filled(text: &str) -> Lanes {
        let mut lanes = Lanes::new(Options::default());
        for (k, c) in text.chars().enumerate() {
            lanes.push(Stamp(k as u64 + 1), command(&c.to_string()), None);
        }
        lanes
    }

    fn take(lanes: &mut Lanes, limit: usize, due: &str) -> String {
        let due: Vec<_> = due.chars().map(|c| Id::parse(&c.to_string()).unwrap()).collect();
        lanes
            .take(limit, due.iter(), false)
            .iter()
            .map(|w| w.stamped.command.auction.to_string())
            .collect()
    }

    #[test]
    fn turns_are_fair_and_due_lanes_go_first() {
        for (waiting, limit, due, taken) in [
            ("aaaab", 3, "", "aba"),
            ("aaaabbc", 9, "", "abcabaa"),
            ("aaaabbc", 3, "c", "cab"),
            ("aaaabbc", 4, "cb", "cbba"),
            ("aab", 9, "x", "aba"),
            ("", 9, "", ""),
            ("aab", 0, "a", ""),
        ] {
            assert_eq!(take(&mut filled(waiting), limit, due), taken, "{waiting} {limit} {due}");
        }
    }

    #[test]
    fn a_lane_emptied_out_of_turn_keeps_one_turn_only() {
        let mut lanes = filled("ab");
        assert_eq!(take(&mut lanes, 1, "b"), "b");
        lanes.push(Stamp(9), command("b"), None);
        lanes.push(Stamp(9), command("b"), None);
        assert_eq!(take(&mut lanes, 9, ""), "abb");
        assert_eq!((lanes.waiting(), lanes.lanes.len(), lanes.turns.len()), (0, 0, 0));
    }

    #[test]
    fn behind_names_the_oldest_that_waits() {
        let mut lanes = filled("abab");
        assert_eq!(take(&mut lanes, 1, ""), "a");
        let mut behind: Vec<_> = lanes.behind().map(|(id, at)| (id.to_string(), at.0)).collect();
        behind.sort();
        assert_eq!(behind, [("a".to_string(), 3), ("b".to_string(), 2)]);
    }

    #[test]
    fn hot_lanes_share_and_a_newcomer_finds_room() {
        // A window of 32 at 25 ms latency commits 51 commands in 40 ms.
        let options = Options {
            window: 32,
            ..Options::default()
        };
        for hot in 1..=4_usize {
            let mut lanes = Lanes::new(options);
            let names: Vec<_> = (0..hot).map(|k| format!("hot{k}")).collect();
            for _ in 0..100 {
                for name in &names {
                    if lanes.room(&Id::parse(name).unwrap(), 25) {
                        lanes.push(Stamp(0), command(name), None);
                    }
                }
            }
            let share = 51 / (hot + 1);
            for name in &names {
                let depth = lanes.depth(&Id::parse(name).unwrap());
                assert!(
                    depth.abs_diff(share) <= 2,
                    "{hot} hot lanes: {depth}, a fair share is {share}"
                );
            }
            assert!(lanes.room(&Id::parse("new").unwrap(), 25));
            assert!(lanes.waiting() <= 51);
        }
    }

    #[test]
    fn depth_is_bounded_whatever_drains() {
        let mut lanes = Lanes::new(Options {
            depth_max: 10,
            ..Options::default()
        });
        let admitted = (0..100).filter(|k| {
            let name = format!("a{k}");
            let room = lanes.room(&Id::parse(&name).unwrap(), 1);
            if room {
                lanes.push(Stamp(0), command(&name), None);
            }
            room
        });
        assert_eq!(admitted.count(), 10);
    }
}
