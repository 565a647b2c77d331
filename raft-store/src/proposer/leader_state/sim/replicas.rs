//! The simulated proposer and Raft log: polling, proposing, committing, applying and leader changes.

use super::{
    Action, ApplyResult, Batch, Completion, EpochFlow, EpochHistory, EventKind, LATENCY, LEARN, LeaderMutant,
    LeaderState, Node, Outage, ProposalOutcome, Queued, Reason, Reply, ShardEntry, SimEvent, Simulation,
};
use auction::WallTime;
use std::sync::Arc;

impl Simulation {
    pub(super) fn schedule_poll(&mut self, node: usize, ms: u64) {
        let at = self.t + ms;
        let n = &mut self.nodes[node];
        if n.state.is_some() && n.wake.is_none_or(|wake| at < wake) {
            n.wake = Some(at);
            let epoch = n.epoch_index;
            self.at(at, SimEvent::Poll { node, epoch });
        }
    }

    pub(super) fn poll(&mut self, i: usize, epoch_index: usize) {
        let (t, mono, wall_ms) = (self.t, self.mono(i), self.wall_ms());
        let node = &mut self.nodes[i];
        if node.epoch_index != epoch_index || node.wake != Some(t) {
            return;
        }
        node.wake = None;
        if t < node.frozen {
            let ms = node.frozen - t;
            return self.schedule_poll(i, ms);
        }
        let Node {
            state: Some(state),
            shard,
            ..
        } = node
        else {
            return;
        };
        let mut batch = Vec::new();
        while let Some(next) = state.next_entry(
            mono,
            WallTime {
                ms: wall_ms,
                error_ms: 0,
            },
            shard,
        ) {
            batch.push(next);
        }
        for auction in state.started.keys() {
            self.began.entry((epoch_index, auction.clone())).or_insert(t);
        }
        let next = state.next_poll(mono, wall_ms, shard);
        self.sample(i);
        for batch in batch {
            self.propose(i, epoch_index, batch);
        }
        if let Some(next) = next {
            self.schedule_poll(i, next - mono);
        }
    }

    /// Records a leader's clock reading, and checks that the clock neither went back nor ran fast.
    pub(super) fn sample(&mut self, i: usize) {
        let Some(state) = &self.nodes[i].state else { return };
        let (t, now) = (self.t, state.clock.last_reading().0);
        if !state.clock.was_read_at(self.mono(i)) {
            return;
        }
        let samples = &mut self.epochs[self.nodes[i].epoch_index].samples;
        let (last_t, last) = *samples.last().unwrap();
        samples.push((t, now));
        if now < last {
            self.violation("monotone", format!("reading {last} -> {now}"));
        } else if now - last > t - last_t {
            self.violation("fast", format!("reading {:?} -> {:?}", (last_t, last), (t, now)));
        }
    }

    pub(super) fn complete(&mut self, i: usize, epoch_index: usize, n: u64, completion: Completion) {
        let mono = self.mono(i);
        if self.nodes[i].epoch_index != epoch_index || self.nodes[i].state.is_none() {
            return;
        }
        self.nodes[i].completions.insert(n, completion);
        let mut out = Vec::new();
        let mut flow = EpochFlow::Continue;
        while flow == EpochFlow::Continue {
            let Node {
                state: Some(state),
                completions,
                ..
            } = &mut self.nodes[i]
            else {
                break;
            };
            let Some(completion) = state
                .in_flight_entries
                .front()
                .and_then(|in_flight| Some((in_flight.n, completions.remove(&in_flight.n)?)))
            else {
                break;
            };
            flow = match &completion.1 {
                Completion::Applied(applied) => {
                    state.complete(mono, completion.0, ProposalOutcome::Applied(applied), &mut out)
                }
                Completion::NotLogged => state.complete(
                    mono,
                    completion.0,
                    ProposalOutcome::NotLogged(&Reply::NotExecuted),
                    &mut out,
                ),
                Completion::Unknown => state.complete(mono, completion.0, ProposalOutcome::Unknown, &mut out),
            };
            let same = self.mutant == Some(LeaderMutant::SameEpoch);
            if flow == EpochFlow::End && (same || self.mutant == Some(LeaderMutant::NumberingContinues)) {
                state.end_epoch(&Reply::Unknown, &mut out);
                if same {
                    state.n = completion.0 - 1;
                }
                flow = EpochFlow::Continue;
                break;
            }
        }
        self.reply_all(out);
        if flow == EpochFlow::End {
            self.end_epoch(i);
            self.start_next_epoch(i, epoch_index);
        }
        self.schedule_poll(i, 0);
    }

    pub(super) fn end_epoch(&mut self, i: usize) {
        self.nodes[i].completions.clear();
        if let Some(mut state) = self.nodes[i].state.take() {
            let mut out = Vec::new();
            state.end_epoch(&Reply::NotExecuted, &mut out);
            self.reply_all(out);
        }
    }

    /// Starts the same replica's next epoch within its term.
    pub(super) fn start_next_epoch(&mut self, i: usize, epoch_index: usize) {
        let history = &self.epochs[epoch_index];
        if history.id.term != self.term || self.leader != i {
            return;
        }
        let reading = history.samples.last().unwrap().1;
        self.outages.push(Outage {
            epoch: epoch_index,
            since: self.t,
            reading,
        });
        self.turn += 1;
        self.propose_marker();
    }

    pub(super) fn propose_marker(&mut self) {
        let epoch = auction::LeaderEpoch {
            term: self.term,
            sub_epoch: self.turn,
        };
        let sent = self.quorum();
        self.enqueue(
            Arc::new(ShardEntry {
                epoch,
                ..ShardEntry::default()
            }),
            sent,
        );
    }

    pub(super) fn start_epoch(&mut self, i: usize, id: auction::LeaderEpoch) {
        self.end_epoch(i);
        let (t, mono, allowance_ms) = (self.t, self.mono(i), self.allowance_ms());
        let node = &mut self.nodes[i];
        let top_age = if self.epochs.is_empty() {
            0
        } else {
            t - node.top_received_at.min(t)
        };
        let mut state = LeaderState::start(self.options, allowance_ms, id, mono, &node.shard, top_age);
        state.mutant = self.mutant;
        if let Some(LeaderMutant::Clock(mutant)) = self.mutant {
            state.clock.mutant = Some(mutant);
        }
        let base = state.clock.base();
        node.state = Some(state);
        node.epoch_index = self.epochs.len();
        node.wake = None;
        self.epochs.push(EpochHistory {
            id,
            base,
            started_at: t,
            samples: vec![(t, base.0)],
        });
        let before = self.current_epoch.replace(self.epochs.len() - 1);
        self.check_outage(before, base);
        self.schedule_poll(i, 0);
        let (ms, epoch) = (self.rng.range(LEARN.0, LEARN.1 + 1), self.epochs.len() - 1);
        self.after(ms, SimEvent::Learn { node: i, epoch });
    }

    pub(super) fn quorum(&self) -> bool {
        let n = &self.nodes[self.leader];
        n.up && !n.partitioned && self.t >= n.frozen && !self.no_quorum
    }

    pub(super) fn enqueue(&mut self, entry: Arc<ShardEntry>, sent: bool) {
        let ready = (self.t + self.latency()).max(self.queue.back().map_or(0, |last| last.ready));
        self.queue.push_back(Queued { ready, entry, sent });
        self.at(ready, SimEvent::Commit);
    }

    pub(super) fn propose(&mut self, node: usize, epoch: usize, batch: Batch) {
        let entry = Arc::new(batch.entry);
        if entry.epoch.term != self.term {
            return; // A deposed leader: this never commits, and it finds out later.
        }
        if let Some(completion) = self.reject_next.take() {
            let (ms, n) = (self.rng.range(1, 40), entry.seq);
            let unknown = matches!(completion, Completion::Unknown);
            return self.after(
                ms,
                SimEvent::ProposalFailed {
                    node,
                    epoch,
                    n,
                    unknown,
                },
            );
        }
        let received = self.t + self.rng.range(LATENCY.0, LATENCY.1 + 1) + self.conditions.round_trip_ms / 2;
        self.received.insert((entry.epoch, entry.seq), received);
        let sent = self.quorum();
        self.enqueue(entry, sent);
    }

    pub(super) fn commit_ready(&mut self) {
        while self.queue.front().is_some_and(|next| next.ready <= self.t) && self.quorum() {
            let entry = self.queue.pop_front().unwrap().entry;
            self.log.push(entry.clone());
            self.logged_at.push(self.t);
            self.advance(self.leader);
            if entry.seq == 0
                && entry.epoch
                    == (auction::LeaderEpoch {
                        term: self.term,
                        sub_epoch: self.turn,
                    })
            {
                self.start_epoch(self.leader, entry.epoch);
            }
        }
    }

    pub(super) fn advance(&mut self, i: usize) {
        while self.nodes[i].applied < self.log.len() {
            let node = &mut self.nodes[i];
            let entry = self.log[node.applied].clone();
            let top = node.shard.time();
            let applied = Arc::new(node.shard.apply(&entry));
            if node.shard.time() > top {
                let late = self.mutant == Some(LeaderMutant::StallFromApply);
                node.top_received_at = if late {
                    self.t
                } else {
                    self.received[&(entry.epoch, entry.seq)]
                };
            }
            node.applied += 1;
            if let ApplyResult::Applied(done) = applied.as_ref() {
                self.observe(i, &entry, done);
            }
            let epoch_index = self.nodes[i].epoch_index;
            if entry.seq > 0
                && self.nodes[i]
                    .state
                    .as_ref()
                    .is_some_and(|state| state.id == entry.epoch)
            {
                self.complete(i, epoch_index, entry.seq, Completion::Applied(applied));
            }
        }
    }

    pub(super) fn observe(&mut self, i: usize, entry: &ShardEntry, done: &auction::ApplyOutput) {
        for event in &done.events {
            if matches!(event.kind, EventKind::Close { .. }) {
                self.closes
                    .entry(event.auction.clone())
                    .or_insert((self.t, event.shard_time));
            }
        }
        for (stamped, verdict) in entry.commands.iter().zip(&done.verdicts) {
            let command = &stamped.command;
            if verdict.outcome == Err(Reason::Closed) && self.nodes[i].state.is_some() {
                self.check_closed_refusal(i, command);
            }
            if matches!(command.action, Action::Start { .. }) && verdict.outcome.is_ok() {
                let epoch = self
                    .epochs
                    .iter()
                    .position(|history| history.id == entry.epoch)
                    .unwrap();
                let began = self.began[&(epoch, command.auction.clone())];
                self.live_at.entry(command.auction.clone()).or_insert(began);
            }
        }
    }

    /// Elects node `i` in the next term. A random prefix of the in-flight entries that were sent survives.
    pub(super) fn elect(&mut self, i: usize) {
        let sent = self.queue.iter().take_while(|next| next.sent).count() as u64;
        let keep = self.rng.range(0, sent + 1) as usize;
        self.queue.truncate(keep);
        (self.term, self.turn, self.leader) = (self.term + 1, 0, i);
        let ready = self.t + self.latency();
        for queued in &mut self.queue {
            (queued.ready, queued.sent) = (ready, true);
        }
        let epoch = auction::LeaderEpoch {
            term: self.term,
            sub_epoch: 0,
        };
        self.queue.push_back(Queued {
            ready,
            entry: Arc::new(ShardEntry {
                epoch,
                ..ShardEntry::default()
            }),
            sent: true,
        });
        self.at(ready, SimEvent::Commit);
    }
}
