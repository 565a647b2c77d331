//! Who wants an auction's stream at this node, and so whether this node asks its parent for it: the first who wants it
//! subscribes, the last who leaves unsubscribes, and however many there are, one copy comes in.
//!
//! A node below has a lease, which says that it may ask for packets; they go to it once it did. So a node can hold a lease
//! at a spare parent, which then has the stream at hand, and be sent nothing until it needs it.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

/// What the node is to do towards its parent.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Upstream {
    /// Ask for the stream.
    Subscribe,
    /// Give it back.
    Unsubscribe,
}

/// What a node below holds.
#[derive(Clone, Copy, Debug)]
struct Lease {
    /// When it ends, ms.
    until: u64,
    /// Hops below this node.
    depth: u32,
    /// The node's newest ask for packets; its own count.
    ask: Option<u32>,
    /// Live packets go to it.
    is_fed: bool,
}

/// Viewers here and nodes below, of one auction.
#[derive(Clone, Debug, Default)]
pub struct Demand {
    viewers: u64,
    leases: BTreeMap<u64, Lease>,
}

impl Demand {
    fn change<R>(&mut self, act: impl FnOnce(&mut Demand) -> R) -> (R, Option<Upstream>) {
        let before = self.is_wanted();
        let result = act(self);
        let upstream = match (before, self.is_wanted()) {
            (false, true) => Some(Upstream::Subscribe),
            (true, false) => Some(Upstream::Unsubscribe),
            _ => None,
        };
        (result, upstream)
    }

    /// A viewer came.
    pub fn viewer_came(&mut self) -> Option<Upstream> {
        self.change(|demand| demand.viewers += 1).1
    }

    /// A viewer left.
    pub fn viewer_left(&mut self) -> Option<Upstream> {
        self.change(|demand| demand.viewers = demand.viewers.saturating_sub(1))
            .1
    }

    /// A node below takes or renews a lease; `depth`: the hops below this node that it stands for. The first part: it is new.
    pub fn lease(&mut self, node: u64, until: u64, depth: u32) -> (bool, Option<Upstream>) {
        self.change(|demand| {
            let before = demand.leases.get(&node).copied();
            let lease = Lease {
                until,
                depth,
                ask: before.and_then(|lease| lease.ask),
                is_fed: before.is_some_and(|lease| lease.is_fed),
            };
            demand.leases.insert(node, lease).is_none()
        })
    }

    /// A node below asks for packets. True: it may, and this ask wasn't heard yet.
    pub fn ask(&mut self, node: u64, ask: u32) -> bool {
        let Some(lease) = self.leases.get_mut(&node) else {
            return false;
        };
        lease.ask.replace(ask) != Some(ask)
    }

    /// From now on live packets go to a node below. False: it has no lease.
    pub fn feed(&mut self, node: u64) -> bool {
        let lease = self.leases.get_mut(&node);
        lease.map(|lease| lease.is_fed = true).is_some()
    }

    /// Another stream: nobody below has asked for its packets yet.
    pub fn another_stream(&mut self) {
        for lease in self.leases.values_mut() {
            (lease.ask, lease.is_fed) = (None, false);
        }
    }

    /// A node below gives its lease back. The first part: it had one.
    pub fn release(&mut self, node: u64) -> (bool, Option<Upstream>) {
        self.change(|demand| demand.leases.remove(&node).is_some())
    }

    /// Ends the leases that weren't renewed; gives the nodes whose leases ended.
    pub fn expire(&mut self, now: u64) -> (Vec<u64>, Option<Upstream>) {
        self.change(|demand| {
            let ended: Vec<u64> = demand
                .leases
                .iter()
                .filter(|(_, lease)| lease.until <= now)
                .map(|(n, _)| *n)
                .collect();
            demand.leases.retain(|_, lease| lease.until > now);
            ended
        })
    }

    /// Anybody wants the stream here.
    pub fn is_wanted(&self) -> bool {
        self.viewers > 0 || !self.leases.is_empty()
    }

    /// Viewers here.
    pub fn viewers(&self) -> u64 {
        self.viewers
    }

    /// Nodes below to which live packets go.
    pub fn fed(&self) -> impl Iterator<Item = u64> + '_ {
        self.leases.iter().filter(|(_, lease)| lease.is_fed).map(|(n, _)| *n)
    }

    /// Nodes below that have a lease.
    pub fn leased(&self) -> impl Iterator<Item = u64> + '_ {
        self.leases.keys().copied()
    }

    /// A node below has a lease.
    pub fn is_leased(&self, node: u64) -> bool {
        self.leases.contains_key(&node)
    }

    /// A node below asked for packets since it took its lease.
    pub fn has_asked(&self, node: u64) -> bool {
        self.leases
            .get(&node)
            .is_some_and(|lease| lease.ask.is_some() || lease.is_fed)
    }

    /// Hops below this node.
    pub fn depth(&self) -> u32 {
        self.leases.values().map(|lease| lease.depth).max().unwrap_or(0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::vec;

    #[test]
    fn first_viewer_subscribes_last_leaves() {
        let mut demand = Demand::default();
        assert_eq!(demand.viewer_came(), Some(Upstream::Subscribe));
        assert_eq!(demand.viewer_came(), None);
        assert_eq!(demand.viewer_left(), None);
        assert_eq!(demand.viewer_left(), Some(Upstream::Unsubscribe));
        assert_eq!(demand.viewer_left(), None);
    }

    #[test]
    fn a_lease_is_demand_too_until_it_ends() {
        let mut demand = Demand::default();
        assert_eq!(demand.lease(7, 2_000, 1), (true, Some(Upstream::Subscribe)));
        assert_eq!(demand.lease(7, 2_500, 1), (false, None));
        assert_eq!(demand.viewer_came(), None);
        assert_eq!(demand.expire(2_499), (vec![], None));
        assert_eq!(demand.expire(2_500), (vec![7], None));
        assert_eq!(demand.viewer_left(), Some(Upstream::Unsubscribe));
    }

    #[test]
    fn a_lease_given_back_ends_at_once() {
        let mut demand = Demand::default();
        demand.lease(7, 2_000, 1);
        assert_eq!(demand.release(8), (false, None));
        assert_eq!(demand.release(7), (true, Some(Upstream::Unsubscribe)));
    }

    #[test]
    fn packets_go_to_who_asked_and_until_the_lease_ends() {
        let mut demand = Demand::default();
        assert!(!demand.ask(7, 1) && !demand.feed(7), "without a lease");
        demand.lease(7, 2_000, 1);
        assert!(!demand.has_asked(7));
        assert!(demand.ask(7, 1) && !demand.ask(7, 1) && demand.ask(7, 2));
        assert_eq!(demand.fed().count(), 0);
        assert!(demand.feed(7));
        demand.lease(7, 4_000, 1);
        assert_eq!((demand.fed().collect(), demand.has_asked(7)), (vec![7], true));
        demand.another_stream();
        assert_eq!((demand.fed().count(), demand.has_asked(7)), (0, false));
        demand.feed(7);
        demand.release(7);
        demand.lease(7, 6_000, 1);
        assert_eq!((demand.fed().count(), demand.has_asked(7)), (0, false));
    }

    #[test]
    fn the_deepest_lease_counts_while_it_lasts() {
        let mut demand = Demand::default();
        demand.lease(7, 1_000, 2);
        demand.lease(8, 2_000, 1);
        assert_eq!(demand.depth(), 2);
        demand.expire(1_000);
        assert_eq!(demand.depth(), 1);
    }
}
