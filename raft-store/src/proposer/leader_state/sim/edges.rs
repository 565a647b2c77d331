//! Simulated edges and clients. They retry each command with the same id until they get a verdict.

use super::{
    Action, Actor, AssignedTimestamp, Command, LeaderMutant, Node, Reason, Reply, Rights, ScheduleKind, SimEvent,
    Simulation, Waiter, body_hash, id,
};
use crate::proposer::pending::key_of;

/// An edge's request timeout, in milliseconds.
const RESEND: u64 = 60;

/// Clients numbered from here belong to bursts. Each places one high bid.
const HOT: u64 = 10_000;

/// A command that is retried until it has a verdict.
pub(super) struct Request {
    command: Command,
    has_verdict: bool,
    attempt: u32,
}

impl Simulation {
    pub(super) fn plan_clients(&mut self) {
        let count = self.auctions.len() as u64;
        for number in 1..=self.rng.range(20, 80) {
            let (t, auction) = (self.rng.range(0, 5_000), self.rng.range(0, count) as usize);
            self.at(t, SimEvent::Client { number, auction });
        }
        if self.kind != ScheduleKind::Hot {
            return;
        }
        for auction in 0..self.rng.range(1, count) as usize {
            let (t, bids) = (self.rng.range(0, 2_500), self.rng.range(150, 500));
            self.at(
                t,
                SimEvent::Burst {
                    auction,
                    bids,
                    ms: bids / 2,
                },
            );
        }
        for _ in 0..4 {
            // Add bursts just before a close.
            let t = self.rng.range(1_000, 4_000);
            self.at(
                t,
                SimEvent::FaultNearDeadline {
                    fault: super::Fault::Slow,
                    ms: 0,
                    tries: 1_000,
                },
            );
        }
    }

    /// Schedules rising bids from many clients within `ms`.
    pub(super) fn burst(&mut self, auction: usize, bids: u64, ms: u64) {
        self.bursts += 1;
        for k in 0..bids {
            let (wait, number) = (self.rng.range(0, ms.max(1)), HOT + self.bursts * 1_000 + k);
            self.after(wait, SimEvent::Client { number, auction });
        }
    }

    pub(super) fn client(&mut self, number: u64, auction: usize) {
        let auction = self.auctions[auction].clone();
        let price = self.nodes[self.leader].shard.view(&auction).unwrap().price;
        let amount = (price + self.rng.range(0, 33)).saturating_sub(3).max(1);
        let hot = number >= HOT;
        let action = match if hot { 0 } else { self.rng.range(0, 100) } {
            0 if hot => Action::Bid {
                amount: price + 30 + 6 * (number % 1_000),
            },
            0..60 => Action::Bid { amount },
            60..85 => Action::MaxBid {
                maximum: amount,
                salt: [7; 32],
            },
            85..88 => Action::Pause {
                for_ms: Some(self.rng.range(1_000, 1_400)),
            },
            88..92 => Action::Resume,
            92..99 => Action::Extend {
                ms: self.rng.range(1, 300),
            },
            _ => Action::Cancel { reason: "no".into() },
        };
        let bids = matches!(action, Action::Bid { .. } | Action::MaxBid { .. });
        let user = if !bids {
            "op".into()
        } else {
            format!("p{}", if hot { number } else { number % 7 })
        };
        let rights = if bids {
            Rights::MEMBER.and(Rights::BIDDER)
        } else {
            Rights::OPERATOR
        };
        let actor = Actor { id: id(&user), rights };
        let command = Command {
            auction,
            actor,
            id: Some(id(&format!("c{number}"))),
            first_sent: None,
            action,
        };
        self.send_with_duplicates(command);
    }

    /// Sends the command, sometimes with a duplicate from another edge, or with another body under the same id.
    fn send_with_duplicates(&mut self, command: Command) {
        let mut copies = vec![(0, command.clone())];
        if self.rng.chance(20) {
            copies.push((self.random_delay(), command.clone()));
        }
        if self.rng.chance(6) {
            let mut other = command;
            match &mut other.action {
                Action::Bid { amount } | Action::MaxBid { maximum: amount, .. } => *amount += 7,
                Action::Extend { ms } => *ms += 7,
                _ => {}
            }
            copies.push((self.rng.range(0, 40), other.clone()));
            copies.push((self.random_delay(), other));
        }
        for (ms, command) in copies {
            self.open += 1;
            self.requests.push(Request {
                command,
                has_verdict: false,
                attempt: 0,
            });
            self.after(
                ms,
                SimEvent::Send {
                    request: self.requests.len() - 1,
                },
            );
        }
    }

    fn random_delay(&mut self) -> u64 {
        if self.rng.chance(50) {
            self.rng.range(0, 60)
        } else {
            self.rng.range(0, 1_500)
        }
    }

    pub(super) fn send(&mut self, request: usize) {
        let r = &mut self.requests[request];
        if r.has_verdict {
            return;
        }
        r.attempt += 1;
        let attempt = r.attempt;
        let (delay, timeout) = (self.rng.range(1, 12), RESEND + self.rng.range(0, 20));
        self.after(
            delay,
            SimEvent::Deliver {
                node: self.known,
                request,
                attempt,
            },
        );
        self.after(timeout, SimEvent::Timeout { request, attempt });
    }

    pub(super) fn on_timeout(&mut self, request: usize, attempt: u32) {
        if self.requests[request].attempt == attempt {
            self.send(request);
        }
    }

    pub(super) fn retry(&mut self, request: usize, attempt: u32) {
        self.on_timeout(request, attempt);
    }

    pub(super) fn deliver(&mut self, i: usize, request: usize, attempt: u32) {
        let (t, mono) = (self.t, self.mono(i));
        let node = &mut self.nodes[i];
        if !node.up {
            return;
        }
        if t < node.frozen {
            let until = node.frozen;
            return self.at(
                until,
                SimEvent::Deliver {
                    node: i,
                    request,
                    attempt,
                },
            );
        }
        let command = self.requests[request].command.clone();
        let Node {
            state: Some(state),
            shard,
            epoch_index,
            ..
        } = node
        else {
            return self.reply((request, attempt, i), Reply::NotExecuted);
        };
        let (epoch_index, waiting) = (*epoch_index, state.queue.queued());
        let now = state.submit(mono, shard, command.clone(), (request, attempt, i));
        if state.queue.queued() > waiting {
            let stamp = state.queue.newest(&command.auction);
            let assigned = AssignedTimestamp {
                epoch: epoch_index,
                stamp,
                body: body_hash(&command.action),
            };
            self.assigned
                .entry(key_of(&command).unwrap())
                .or_default()
                .push(assigned);
        }
        self.sample(i);
        match now {
            Some((waiter, reply)) => {
                if matches!(&reply, Reply::Verdict(v) if v.outcome == Err(Reason::Closed) && !v.duplicate) {
                    self.check_closed_refusal(i, &command);
                }
                self.reply(waiter, reply);
            }
            None => self.schedule_poll(i, 1),
        }
    }

    pub(super) fn reply_all(&mut self, out: Vec<(Waiter, Reply)>) {
        for (waiter, reply) in out {
            self.reply(waiter, reply);
        }
    }

    fn reply(&mut self, (request, attempt, node): Waiter, reply: Reply) {
        if self.nodes[node].up {
            let delay = self.rng.range(1, 12);
            self.after(
                delay,
                SimEvent::Response {
                    request,
                    attempt,
                    reply: Box::new(reply),
                },
            );
        }
    }

    pub(super) fn on_response(&mut self, request: usize, attempt: u32, reply: Reply) {
        if self.requests[request].has_verdict {
            return;
        }
        let outcome = match reply {
            Reply::Verdict(verdict) => verdict.outcome,
            Reply::Busy { .. } | Reply::NotExecuted if self.mutant == Some(LeaderMutant::BusyVerdict) => {
                Err(Reason::Rate)
            }
            _ => {
                if self.requests[request].attempt == attempt {
                    let pause = self.rng.range(5, 25);
                    self.after(pause, SimEvent::Retry { request, attempt });
                }
                return;
            }
        };
        let r = &mut self.requests[request];
        r.has_verdict = true;
        self.open -= 1;
        let key = (key_of(&r.command).unwrap(), body_hash(&r.command.action));
        self.outcomes.entry(key).or_default().push(outcome);
    }
}
