//! Fault injection for the simulation, with checks on the bidding time that each fault may consume.

use super::{AuctionId, Completion, Fault, Node, Outage, ScheduleKind, ShardTime, SimEvent, Simulation};

impl Simulation {
    /// Injects a fault just before a deadline, during a burst of bids.
    pub(super) fn inject_near_deadline(&mut self, fault: Fault, ms: u64, tries: u32) {
        let node = &self.nodes[self.leader];
        let reading = node
            .state
            .as_ref()
            .map_or(ShardTime(u64::MAX), |state| state.clock.last_reading());
        let due = |id: &AuctionId| {
            node.shard
                .next_timer(id)
                .is_some_and(|due| due.since(reading) < 40 && due > reading)
        };
        let near = self.auctions.iter().position(due);
        if near.is_none() && tries > 0 {
            return self.after(
                5,
                SimEvent::FaultNearDeadline {
                    fault,
                    ms,
                    tries: tries - 1,
                },
            );
        }
        match near {
            Some(near) if self.kind == ScheduleKind::Faults => {
                let bids = self.rng.range(0, 40);
                self.burst(near, bids, 40);
            }
            // In a schedule without faults, make every auction hot just before this one closes.
            Some(_) => (0..self.auctions.len()).for_each(|auction| {
                let bids = self.rng.range(20, 120);
                self.burst(auction, bids, 80);
            }),
            None => {}
        }
        if self.kind == ScheduleKind::Faults {
            let wait = self.rng.range(0, 60);
            self.after(wait, SimEvent::Fault { fault, ms });
        }
    }

    pub(super) fn inject(&mut self, fault: Fault, ms: u64) {
        self.faults_end = self.faults_end.max(self.t + ms);
        let i = self.leader;
        let healthy = self.nodes.iter().all(|n| n.up && !n.partitioned && self.t >= n.frozen) && !self.no_quorum;
        if self.nodes[i].state.is_none() || !healthy {
            return;
        }
        match fault {
            Fault::Slow => {
                self.slow = self.rng.pick(&[5, 12, 30]);
                return self.after(ms, SimEvent::RestoreLatency);
            }
            Fault::Reject => return self.reject_next = Some(Completion::NotLogged),
            Fault::UnknownOutcome => return self.reject_next = Some(Completion::Unknown),
            _ => {}
        }
        let reading = self.read(i);
        let epoch = self.nodes[i].epoch_index;
        self.outages.push(Outage {
            epoch,
            since: self.t,
            reading: reading.0,
        });
        match fault {
            Fault::Elect => {
                let next = (i + self.rng.range(1, 3) as usize) % 3;
                self.elect(next);
                let ms = self.rng.range(0, 100);
                return self.after(ms, SimEvent::EndEpoch { node: i, epoch });
            }
            Fault::Crash => {
                self.nodes[i].up = false;
                self.nodes[i].state = None;
                self.nodes[i].completions.clear();
            }
            Fault::Freeze => self.nodes[i].frozen = self.t + ms,
            Fault::Partition => self.nodes[i].partitioned = true,
            _ => self.no_quorum = true,
        }
        let term = self.term;
        if fault != Fault::NoQuorum {
            let wait = self.rng.range(150, 700);
            self.after(wait, SimEvent::MaybeElect { node: i, term });
        }
        self.after(
            ms,
            SimEvent::Heal {
                fault,
                node: i,
                epoch,
                since: self.t,
                reading,
                term,
            },
        );
    }

    /// Reads a node's clock as admission does.
    pub(super) fn read(&mut self, i: usize) -> ShardTime {
        let mono = self.mono(i);
        let Node {
            state: Some(state),
            shard,
            ..
        } = &mut self.nodes[i]
        else {
            panic!("failed to commit the leader epoch's marker")
        };
        let now = state.read_for_admission(mono, shard);
        self.sample(i);
        now
    }

    pub(super) fn maybe_elect(&mut self, node: usize, term: u64) {
        let n = &self.nodes[node];
        if self.term == term && (!n.up || n.partitioned || self.t < n.frozen) {
            let next = (node + self.rng.range(1, 3) as usize) % 3;
            self.elect(next);
        }
    }

    pub(super) fn heal(&mut self, fault: Fault, node: usize, epoch: usize, since: u64, reading: ShardTime, term: u64) {
        (self.nodes[node].up, self.nodes[node].partitioned) = (true, false);
        if fault == Fault::NoQuorum {
            self.no_quorum = false;
        }
        let same = self.nodes[node].state.is_some() && self.nodes[node].epoch_index == epoch;
        if fault == Fault::Crash && self.term == term {
            let next = (node + self.rng.range(0, 3) as usize) % 3;
            self.elect(next);
        } else if self.term != term {
            let ms = if fault == Fault::Freeze {
                self.rng.range(0, 30)
            } else {
                0
            };
            self.after(ms, SimEvent::EndEpoch { node, epoch });
        } else if same {
            let consumed = self.read(node).since(reading);
            let bound = if fault == Fault::Freeze {
                self.options.clock.max_step_ms
            } else {
                self.max_outage_loss_ms(&self.nodes[node].shard)
            };
            if consumed > bound {
                self.violation(
                    "eaten",
                    format!("{fault:?} of {} ms consumed {consumed}", self.t - since),
                );
            }
            self.outages.pop();
        }
        self.commit_ready();
    }
}
