//! Turns a plan and a seed into rounds of faults. The steps of a round overlap, and rounds run one after another.
//!
//! A random schedule deals faults and operations from two shuffled decks, so every kind occurs before any is repeated.
//! It depends only on the plan and the seed. Targets such as "the leader" are resolved when a step starts.

use super::plan::{Fault, FaultKind, RandomSchedule, Target};
use client::SeededRng;
use std::time::Duration;

/// Longest delay between the start of an operation and the fault that disturbs it.
const MAX_FAULT_DELAY_MS: u64 = 800;

/// One fault or operation.
#[derive(Clone, PartialEq, Debug)]
pub(crate) struct Step {
    pub(crate) kind: FaultKind,
    pub(crate) on: Option<Target>,
    /// Start time within the round.
    pub(crate) delay: Duration,
    pub(crate) length: Duration,
    /// Seeds the step's own choices, such as the bit to flip.
    pub(crate) seed: u64,
}

/// The rounds of written faults, each with its earliest start. A fault joins the round whose planned time it overlaps.
pub(crate) fn written(faults: &[Fault], seed: u64) -> Vec<(Duration, Vec<Step>)> {
    let mut rng = SeededRng::new(seed).fork(0x5c4e);
    let mut faults: Vec<&Fault> = faults.iter().collect();
    faults.sort_by_key(|fault| fault.at_ms);
    let mut rounds: Vec<(Duration, Vec<Step>)> = Vec::new();
    let mut round_end_ms = 0;
    for fault in faults {
        let at = Duration::from_millis(fault.at_ms);
        if fault.at_ms >= round_end_ms {
            rounds.push((at, Vec::new()));
        }
        round_end_ms = round_end_ms.max(fault.at_ms + fault.for_ms);
        if let Some((start, steps)) = rounds.last_mut() {
            steps.push(Step {
                kind: fault.f,
                on: fault.on,
                delay: at - *start,
                length: Duration::from_millis(fault.for_ms),
                seed: rng.next_u64(),
            });
        }
    }
    rounds
}

/// An endless sequence of rounds, each with the pause that precedes it.
pub(crate) struct RandomRounds {
    spec: RandomSchedule,
    rng: SeededRng,
    faults: Vec<FaultKind>,
    operations: Vec<FaultKind>,
}

impl RandomRounds {
    pub(crate) fn new(spec: &RandomSchedule, seed: u64) -> RandomRounds {
        RandomRounds {
            spec: spec.clone(),
            rng: SeededRng::new(seed).fork(0xdec4),
            faults: Vec::new(),
            operations: Vec::new(),
        }
    }

    pub(crate) fn next_round(&mut self) -> (Duration, Vec<Step>) {
        if self.faults.is_empty() {
            self.faults = shuffled(&self.spec.faults, &mut self.rng);
        }
        let pause = self.duration(self.spec.pause_ms);
        let fault = self.faults.pop();
        let mut steps = Vec::new();
        if let Some(operation) = self.deal_operation(fault) {
            steps.push(self.step(operation, 0));
        }
        steps.extend(fault.map(|fault| self.step(fault, MAX_FAULT_DELAY_MS)));
        (pause, steps)
    }

    /// A rolling restart stays in the deck until a fault allows it, because the two together would cost a quorum.
    fn deal_operation(&mut self, fault: Option<FaultKind>) -> Option<FaultKind> {
        if self.operations.is_empty() {
            self.operations = shuffled(&self.spec.operations, &mut self.rng);
            // Each decommission removes the node that joined before it. The deck is dealt from its end.
            let position = |kind| self.operations.iter().position(|other| *other == kind);
            if let (Some(join), Some(leave)) = (position(FaultKind::Join), position(FaultKind::Decommission))
                && join < leave
            {
                self.operations.swap(join, leave);
            }
        }
        if !self.rng.chance(self.spec.operation_percent) {
            return None;
        }
        let allows_restarts = fault.is_none_or(FaultKind::allows_restarts);
        let fits = |kind: &FaultKind| allows_restarts || *kind != FaultKind::RollingRestart;
        let index = self.operations.iter().rposition(fits)?;
        Some(self.operations.remove(index))
    }

    fn step(&mut self, kind: FaultKind, max_delay_ms: u64) -> Step {
        Step {
            kind,
            on: None,
            delay: self.duration([0, max_delay_ms]),
            length: self.duration(self.spec.for_ms),
            seed: self.rng.next_u64(),
        }
    }

    fn duration(&mut self, [min, max]: [u64; 2]) -> Duration {
        Duration::from_millis(self.rng.between(min, max))
    }
}

/// Fisher-Yates shuffle.
pub(crate) fn shuffled<T: Copy>(items: &[T], rng: &mut SeededRng) -> Vec<T> {
    let mut items = items.to_vec();
    for last in (1..items.len()).rev() {
        items.swap(last, rng.below(last as u64 + 1) as usize);
    }
    items
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::run::plan::Plan;
    use std::collections::BTreeSet;

    fn rounds(seed: u64) -> (RandomSchedule, Vec<Vec<Step>>) {
        let spec = Plan::load(None).unwrap().random.unwrap();
        let mut rounds = RandomRounds::new(&spec, seed);
        (spec, (0..120).map(|_| rounds.next_round().1).collect())
    }

    #[test]
    fn a_seed_determines_the_schedule() {
        assert_eq!(rounds(7).1, rounds(7).1);
        assert_ne!(rounds(7).1, rounds(8).1);
    }

    #[test]
    fn random_rounds_cover_every_kind_and_keep_a_quorum() {
        for seed in 0..50 {
            let (spec, rounds) = rounds(seed);
            let first_pass = rounds.iter().take(spec.faults.len());
            let scheduled_kinds: BTreeSet<_> = first_pass.map(|steps| steps.last().unwrap().kind).collect();
            assert_eq!(scheduled_kinds, spec.faults.iter().copied().collect(), "seed {seed}");
            let (mut joined, mut operations) = (0, BTreeSet::new());
            for steps in &rounds {
                let [operation, fault] = &steps[..] else { continue };
                operations.insert(operation.kind);
                joined += i32::from(operation.kind == FaultKind::Join);
                joined -= i32::from(operation.kind == FaultKind::Decommission);
                assert!((0..=1).contains(&joined), "seed {seed}");
                assert!(operation.kind != FaultKind::RollingRestart || fault.kind.allows_restarts());
            }
            assert_eq!(operations, spec.operations.iter().copied().collect(), "seed {seed}");
        }
    }

    #[test]
    fn written_faults_share_a_round_only_if_they_overlap() {
        let fault = |at_ms, for_ms| Fault {
            at_ms,
            for_ms,
            f: FaultKind::Kill,
            on: None,
        };
        let rounds = written(&[fault(10, 20), fault(15, 1), fault(25, 10), fault(35, 5)], 1);
        let delays = |steps: &[Step]| steps.iter().map(|step| step.delay.as_millis()).collect::<Vec<_>>();
        let shape: Vec<_> = rounds
            .iter()
            .map(|(at, steps)| (at.as_millis(), delays(steps)))
            .collect();
        assert_eq!(shape, [(10, vec![0, 5, 15]), (35, vec![0])]);
    }
}
