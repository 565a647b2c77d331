//! Property tests: an auction's history does not depend on how its commands are batched into entries (guarantee G3).
//!
//! A `Scenario` holds random queues of timestamped commands, and clock stalls. `batch` batches it as a leader
//! might, varying ticks, interleavings, backlogs and leader epochs. Each run also checks the invariants of any history,
//! and each injected bug (`Mutant`) must be caught by the check meant for it.

use super::*;
use crate::mutant::{Mutant, Mutants};
use std::collections::{BTreeMap, BTreeSet, VecDeque};

const HORIZON: u64 = 20_000;
pub(super) const LIMITS: RejectionLimits = RejectionLimits {
    per_actor_max: 3,
    retention_ms: 2_000,
};

pub(super) struct Scenario {
    queues: BTreeMap<Id, VecDeque<TimedCommand>>,
    stalls: Vec<ClockStall>,
}

/// A multiple of 50 ms, so that commands often tie with deadlines, pause ends and stalls.
fn grid(rng: &mut Rng, upto: u64) -> u64 {
    rng.below(upto / 50) * 50
}

/// Sets each id's `first_sent`, slightly late to model a client's estimate of the shard clock.
fn set_first_sent(rng: &mut Rng, queue: &mut [(u64, Command)]) {
    let mut first = BTreeMap::new();
    for (time, command) in queue {
        let sent = ShardTime(*time + rng.below(200));
        let key = (command.actor.id.clone(), command.id.clone());
        command.first_sent = Some(*first.entry(key).or_insert(sent));
    }
}

/// Random terms for a short auction, using the features of the seed's rules version.
fn scenario_terms(seed: u64, rng: &mut Rng) -> Terms {
    let mut terms = rush_terms();
    terms.duration_ms = 1_000 + grid(rng, 6_000);
    terms.time.rush = rng.one_in(2).then_some(Rush {
        floor_ms: 3_000,
        ..terms.time.rush.unwrap()
    });
    let soft = SoftClose {
        window_ms: 1_000,
        reset_to_ms: 1_500,
        extensions_max: 3,
    };
    terms.time.soft_close = rng.one_in(2).then_some(soft);
    terms.pause_without_stream = rng.one_in(2);
    if rules_of(seed) >= RULES_V3 {
        terms.buy_now = rng.one_in(2).then(|| 130 + rng.below(40));
        terms.reserve = rng.one_in(2).then(|| reserve_of(110 + rng.below(20)));
        terms.approval = rng.one_in(4);
    }
    terms
}

pub(super) fn scenario(seed: u64) -> Scenario {
    let rng = &mut Rng::new(seed);
    let mut queues = BTreeMap::new();
    for number in 0..1 + rng.below(5) {
        let auction = format!("a{number}");
        let terms = scenario_terms(seed, rng);
        let created = grid(rng, 3_000);
        let started = created + grid(rng, 2_000);
        let end = started + terms.duration_ms;
        let mut queue = vec![
            (
                created,
                command(
                    &auction,
                    "seller",
                    Some("create"),
                    Action::Create(Box::new(definition(terms))),
                ),
            ),
            (
                started,
                command(
                    &auction,
                    "seller",
                    Some("start"),
                    Action::Start { schedule_version: None },
                ),
            ),
        ];
        for _ in 0..rng.below(70) {
            let time = if rng.one_in(6) {
                end - rng.below(3)
            } else {
                grid(rng, HORIZON / 2)
            };
            queue.push((time, random_command(rng, &auction)));
        }
        queue.sort_by_key(|(time, _)| *time);
        set_first_sent(rng, &mut queue);
        let timed = queue.into_iter().map(|(time, command)| TimedCommand {
            arrived: ShardTime(time),
            command,
        });
        queues.insert(id(&auction), timed.collect());
    }
    let mut times: Vec<u64> = (0..rng.below(6)).map(|_| grid(rng, HORIZON / 2)).collect();
    times.sort_unstable();
    let stalls = times
        .into_iter()
        .map(|time| ClockStall {
            at: ShardTime(time),
            lost_ms: 51 + time % 7,
        })
        .collect();
    Scenario { queues, stalls }
}

/// A random command. There are few actors and ids, so many are duplicates, some with a different body.
fn random_command(rng: &mut Rng, auction: &str) -> Command {
    let user = rng.pick(&["ann", "bob", "cyd"]);
    let key = format!("k{}", rng.below(12));
    let amount = 100 + rng.below(60);
    let stream = id(if rng.one_in(2) { "s1" } else { "s2" });
    let (user, action) = match rng.below(24) {
        0 => ("seller", Action::Pause { for_ms: None }),
        1 | 2 => (
            "seller",
            Action::Pause {
                for_ms: Some(1_000 + grid(rng, 1_000)),
            },
        ),
        3 | 4 => ("seller", Action::Resume),
        5 => (
            "op",
            Action::Extend {
                ms: 50 + grid(rng, 1_000),
            },
        ),
        6 if rng.one_in(6) => ("op", Action::Cancel { reason: String::new() }),
        6 | 7 => ("system", Action::StreamUp { node: 1, stream }),
        8 => ("system", Action::StreamDown { stream }),
        9 if rng.one_in(3) => (user, Action::RequestApproval),
        10 if rng.one_in(2) => {
            let (user, up_to) = (id(user), 100 + rng.below(60));
            let status = rng.pick(&[
                None,
                Some(ApprovalStatus::Approved { up_to }),
                Some(ApprovalStatus::Approved { up_to }),
                Some(ApprovalStatus::Banned { staff: false }),
            ]);
            ("seller", Action::SetApproval { bidder: user, status })
        }
        9..=13 => (
            user,
            Action::MaxBid {
                maximum: amount,
                salt: [7; 32],
            },
        ),
        _ => (user, Action::Bid { amount }),
    };
    command(auction, user, (!rng.one_in(8)).then_some(key.as_str()), action)
}

/// Batches the scenario into one of its many possible logs.
pub(super) fn batch(scenario: &Scenario, seed: u64) -> Vec<ShardEntry> {
    let rng = &mut Rng::new(seed.wrapping_mul(31) ^ 0xabcd);
    let mut queues = scenario.queues.clone();
    let (mut log, mut at, mut n, mut epoch) = (Vec::new(), 0, 0, LeaderEpoch { term: 1, sub_epoch: 0 });
    log.push(ShardEntry {
        epoch,
        ..ShardEntry::default()
    });
    let longest = rng.pick(&[20, 900, 5_000]);
    while at < HORIZON || queues.values().any(|queue| !queue.is_empty()) {
        let last = at;
        at = HORIZON.min(at + rng.pick(&[0, 1, 3, 20, 50, 150, longest]));
        let mut commands = Vec::new();
        let due = |queue: &VecDeque<TimedCommand>| queue.front().is_some_and(|first| first.arrived.0 <= at);
        let mut ready: Vec<Id> = queues
            .iter()
            .filter(|(_, queue)| due(queue))
            .map(|(id, _)| id.clone())
            .collect();
        ready.retain(|_| !rng.one_in(3));
        while !ready.is_empty() {
            let which = rng.below(ready.len() as u64) as usize;
            let queue = queues.get_mut(&ready[which]).unwrap();
            commands.extend(queue.pop_front());
            if !due(queue) || rng.one_in(5) {
                ready.swap_remove(which);
            }
        }
        let backlog = queues
            .iter()
            .filter(|(_, queue)| due(queue))
            .map(|(id, queue)| (id.clone(), queue[0].arrived));
        let stalls = scenario
            .stalls
            .iter()
            .filter(|stall| (last..at).contains(&stall.at.0))
            .copied()
            .collect();
        if rng.one_in(20) {
            (epoch, n) = (
                LeaderEpoch {
                    term: epoch.term + rng.below(2),
                    sub_epoch: epoch.sub_epoch + 1,
                },
                0,
            );
            log.push(ShardEntry {
                epoch,
                ..ShardEntry::default()
            });
        }
        n += 1;
        log.push(ShardEntry {
            epoch,
            seq: n,
            at: ShardTime(at),
            backlog: backlog.collect(),
            stalls,
            commands,
            wall: None,
        });
    }
    log
}

/// Inserts entries that must be void: duplicates, entries out of sequence and entries from an old epoch.
fn with_void(log: &[ShardEntry], seed: u64) -> Vec<ShardEntry> {
    let rng = &mut Rng::new(seed ^ 0x0f0f);
    let mut out = Vec::new();
    for entry in log {
        out.push(entry.clone());
        if entry.seq > 0 && rng.one_in(3) {
            let n = entry.seq + rng.pick(&[0, 2, 7]);
            let late = entry.at.plus(rng.below(3_000));
            let commands = entry
                .commands
                .iter()
                .map(|s| TimedCommand {
                    arrived: late,
                    ..s.clone()
                })
                .collect();
            out.push(ShardEntry {
                seq: n,
                at: late,
                commands,
                ..entry.clone()
            });
            out.push(ShardEntry {
                epoch: LeaderEpoch { term: 0, sub_epoch: 9 },
                seq: 1,
                at: late,
                ..ShardEntry::default()
            });
        }
    }
    out
}

/// Spreads the seeds over the rules versions.
fn rules_of(seed: u64) -> u32 {
    1 + (seed % 3) as u32
}

/// Applies a log. Returns the shard and each auction's verdicts in queue order.
fn run(log: &[ShardEntry], rules: u32, mutant: Option<Mutant>) -> (Shard, BTreeMap<Id, Vec<(Command, Verdict)>>) {
    let mut shard = Shard::new(LIMITS);
    shard.mutants = Mutants { enabled: mutant };
    shard.raise_rules(rules);
    let mut verdicts: BTreeMap<Id, Vec<(Command, Verdict)>> = BTreeMap::new();
    for entry in log {
        let before = (shard.digest(), entry.seq == 0);
        match shard.apply(entry) {
            ApplyResult::Void => assert_eq!(before.0, shard.digest()),
            ApplyResult::Applied(done) => {
                for (timed, verdict) in entry.commands.iter().zip(done.verdicts) {
                    let command = timed.command.clone();
                    verdicts
                        .entry(command.auction.clone())
                        .or_default()
                        .push((command, verdict));
                }
            }
        }
    }
    (shard, verdicts)
}

/// The auction state that must not depend on batching.
fn history(shard: &Shard) -> Vec<AuctionSnapshot> {
    let mut auctions = shard.snapshot().auctions;
    auctions.sort_by(|a, b| a.id.cmp(&b.id));
    for auction in &mut auctions {
        auction.next_stall = 0;
        // The order of finalization depends on batching, as does any order across auctions.
        auction.finalized = None;
    }
    auctions
}

/// The names of the invariants that a scenario violates.
fn violations(seed: u64, mutant: Option<Mutant>) -> BTreeSet<&'static str> {
    let (scenario, rules) = (scenario(seed), rules_of(seed));
    let first = run(&batch(&scenario, seed * 3), rules, mutant);
    let mut violations = BTreeSet::new();
    let mut check = |name, ok: bool| {
        if !ok {
            violations.insert(name);
        }
    };
    for other in [seed * 3 + 1, seed * 3 + 2] {
        let log = batch(&scenario, other);
        let again = run(&log, rules, mutant);
        check("batching", history(&first.0) == history(&again.0) && first.1 == again.1);
        let void = run(&with_void(&log, seed), rules, mutant);
        check("void", history(&void.0) == history(&again.0));
    }
    check("clamped", first.0.clamped() == 0);
    for auction in &first.0.snapshot().auctions {
        let events = &auction.events;
        let pairs = || events.windows(2).map(|pair| (&pair[0], &pair[1]));
        check(
            "monotone",
            pairs().all(|(a, b)| a.shard_time <= b.shard_time && a.seq + 1 == b.seq),
        );
        check("price", pairs().all(|(a, b)| a.price <= b.price));
        check("close", pairs().all(|(a, _)| a.kind.type_name() != "close"));
        check("open", !matches!(auction.phase, Phase::Live));
        let head = verify::ExportHeader::from(&first.0.view(&auction.id).unwrap());
        let lines = events.iter().map(|event| verify::ExportedEvent::from(&**event));
        check(
            "verify",
            verify::verify(&head, lines).is_ok_and(|s| s.hash == events.last().unwrap().hash),
        );
    }
    for verdicts in first.1.values() {
        check("once", is_idempotent(verdicts, rules));
        check("too old", rules < 2 || stays_rejected(verdicts));
    }
    violations
}

/// Whether no id is executed twice within the retention time of its first verdict.
fn is_idempotent(verdicts: &[(Command, Verdict)], rules: u32) -> bool {
    let mut executed: BTreeMap<(Id, Id), (u64, Verdict)> = BTreeMap::new();
    verdicts.iter().all(|(command, verdict)| {
        let Some(key) = &command.id else { return true };
        if matches!(
            verdict.outcome,
            Err(Reason::DupBody | Reason::NotFound | Reason::Expired)
        ) {
            return true;
        }
        let key = (command.actor.id.clone(), key.clone());
        let body = body_hash(&command.action);
        let known = executed.get(&key).filter(|(_, first)| {
            first.outcome.is_ok() || first.shard_time.plus(LIMITS.retention_ms) > verdict.shard_time
        });
        match known {
            Some((bound, first)) => {
                *bound == body
                    && *verdict
                        == Verdict {
                            duplicate: true,
                            ..first.clone()
                        }
            }
            // A closed auction's rejections are permanent and leave no record.
            None if rules >= 2 && verdict.outcome == Err(Reason::Closed) => !verdict.duplicate,
            None => {
                executed.insert(key, (body, verdict.clone()));
                !verdict.duplicate
            }
        }
    })
}

/// Whether a rejected command is never accepted later, even after its rejection expires. The key includes the body,
/// because a closed auction keeps no records and so promises nothing about another body with the same id.
fn stays_rejected(verdicts: &[(Command, Verdict)]) -> bool {
    let mut rejected = BTreeSet::new();
    verdicts.iter().all(|(command, verdict)| {
        let Some(key) = &command.id else { return true };
        let key = (command.actor.id.clone(), key.clone(), body_hash(&command.action));
        match verdict.outcome {
            Ok(()) => !rejected.contains(&key),
            // Neither reason is a decision on the command itself.
            Err(Reason::DupBody | Reason::NotFound) => true,
            Err(_) => {
                rejected.insert(key);
                true
            }
        }
    })
}

#[test]
fn every_batching_gives_the_same_history() {
    for seed in seeds(250) {
        let violations = violations(seed, None);
        assert!(
            violations.is_empty(),
            "{violations:?}; {}",
            replay_hint(seed, "batching")
        );
    }
}

#[test]
fn each_mutant_is_caught() {
    let mutants = [
        (Mutant::AppliesVoidEntries, "void"),
        (Mutant::CloseAtNow, "batching"),
        (Mutant::IgnoresBacklog, "clamped"),
        (Mutant::EvictsRejections, "once"),
        (Mutant::RejectionLimitPerBidder, "once"),
        (Mutant::CommandFirst, "batching"),
        (Mutant::StallFirst, "batching"),
        (Mutant::IgnoresFirstSent, "too old"),
    ];
    for (mutant, want) in mutants {
        let caught = (0..60).find(|&seed| violations(seed, Some(mutant)).contains(want));
        assert!(
            caught.is_some(),
            "{mutant:?} was not caught by {want:?} in 60 scenarios"
        );
    }
}

/// Restoring from a snapshot at any entry changes neither the digest nor later results.
#[test]
fn a_snapshot_at_any_entry_keeps_the_history() {
    for seed in seeds(60) {
        let log = batch(&scenario(seed), seed);
        let cut = Rng::new(seed).below(log.len() as u64) as usize;
        let (mut straight, _) = run(&log[..cut], rules_of(seed), None);
        let mut restored = Shard::from_snapshot(LIMITS, straight.snapshot()).unwrap();
        assert_eq!(
            straight.snapshot(),
            restored.snapshot(),
            "{}",
            replay_hint(seed, "snapshot")
        );
        for (i, entry) in log[cut..].iter().enumerate() {
            assert_eq!(
                straight.digest(),
                restored.digest(),
                "entry {i} after {cut}; {}",
                replay_hint(seed, "snapshot")
            );
            assert_eq!(
                straight.apply(entry),
                restored.apply(entry),
                "{}",
                replay_hint(seed, "snapshot")
            );
        }
        assert_eq!(straight.snapshot(), restored.snapshot());
    }
}

#[test]
fn inconsistent_snapshots_are_rejected() {
    let (shard, _) = run(&batch(&scenario(1), 1), 1, None);
    let change = |change: fn(&mut ShardSnapshot)| {
        let mut snapshot = shard.snapshot();
        change(&mut snapshot);
        Shard::from_snapshot(LIMITS, snapshot).map(|_| ())
    };
    assert_eq!(change(|_| {}), Ok(()));
    assert_eq!(
        change(|p| p.auctions.push(p.auctions[0].clone())),
        Err(InvalidSnapshot("duplicate auction id"))
    );
    assert_eq!(
        change(|p| drop(p.auctions[0].events.remove(0))),
        Err(InvalidSnapshot("an event log has a gap"))
    );
}
