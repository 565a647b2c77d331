//! A deterministic simulation of orders and shows: real `Commerce` nodes and real shard state machines on virtual time, under
//! faults that a seed chooses. A linearizable stand-in replaces Raft. See the README beside this file.
//!
//! ```text
//!   workload -> clients -> Commerce -> node (faults) -> world (shards, history) -> checkers
//!                                  '-> services, cards (providers, webhook endpoints)
//! ```
#![allow(clippy::unwrap_used)]

mod bank_files;
mod cards;
mod checkers;
mod clients;
mod consistency;
mod erasure;
mod formats;
mod groups;
mod market;
mod money;
mod mutants;
mod node;
mod notices;
mod restores;
mod scripts;
mod seller_lists;
mod services;
mod shows;
mod workload;
mod world;

use checkers::{CHECKERS, Checker, decode, violations};
use commerce::orders::model::Event;
use mutants::{MUTANTS, Mutant};
use std::{collections::BTreeSet, ops::Range, sync::Arc};
use world::{Config, World};

const DEFAULT_SEEDS: Range<u64> = 0..8;
/// The seeds within which each mutant must be caught.
const MUTANT_SEEDS: usize = 24;

/// `COMMERCE_SEEDS` is a range, such as `100..200`.
fn seeds() -> Range<u64> {
    let Ok(text) = std::env::var("COMMERCE_SEEDS") else {
        return DEFAULT_SEEDS;
    };
    let range = text.split_once("..");
    let range = range.and_then(|(from, to)| Some(from.parse().ok()?..to.parse().ok()?));
    let range = range.filter(|range| !range.is_empty());
    range.unwrap_or_else(|| panic!("COMMERCE_SEEDS must be a range such as 17..18, not {text:?}"))
}

#[test]
fn orders_keep_their_guarantees_under_faults() {
    let (mut failures, mut faults, mut events) = (Vec::new(), BTreeSet::new(), BTreeSet::new());
    for config in seeds().flat_map(|seed| [Config::of_seed(seed), Config::with_cards(seed)]) {
        let name = format!(
            "seed {}{}",
            config.seed,
            if config.has_cards { " with cards" } else { "" }
        );
        let world = workload::run(config);
        let found = violations(&world).into_iter().take(3);
        failures.extend(found.map(|(checker, message)| format!("{name}: {checker:?}: {message}")));
        let state = world.state();
        faults.extend(state.faults.keys().copied());
        let kinds = state.of_kind("order_event").map(|record| decode::<Event>(record).kind);
        events.extend(kinds.map(|kind| format!("{kind:?}")));
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
    if seeds().count() >= DEFAULT_SEEDS.count() {
        assert_eq!(faults.len(), 13, "only these faults struck: {faults:?}");
        // Of the 34 kinds of events, a few are too rare for every range of seeds.
        assert!(events.len() >= 25, "only these events happened: {events:?}");
    }
}

#[test]
fn shows_keep_their_guarantees_under_faults() {
    let (mut failures, mut outcomes) = (Vec::new(), BTreeSet::new());
    for seed in seeds() {
        let world = shows::run(Config::of_seed(seed));
        let found = violations(&world).into_iter().take(3);
        failures.extend(found.map(|(checker, message)| format!("seed {seed}: {checker:?}: {message}")));
        let shows = checkers::stored_shows(&world.state());
        outcomes.extend(
            shows
                .into_iter()
                .flat_map(|show| show.lots)
                .filter_map(|lot| lot.outcome),
        );
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
    if seeds().count() >= DEFAULT_SEEDS.count() {
        assert!(outcomes.len() >= 3, "lots only closed as {outcomes:?}");
    }
}

#[test]
fn the_shows_checker_catches_a_show_that_is_written_without_its_condition() {
    let mutant = Some(Mutant::ShowVersionIgnored);
    let is_caught = (0..MUTANT_SEEDS as u64).any(|seed| {
        let world = shows::run(Config {
            mutant,
            ..Config::of_seed(seed)
        });
        violations(&world).iter().any(|(by, _)| *by == Checker::Shows)
    });
    assert!(is_caught);
}

#[test]
fn a_seed_gives_the_same_history_twice() {
    let history = |run: fn(Config) -> Arc<World>, seed| {
        let world = run(Config::of_seed(seed));
        let state = world.state();
        let responses = format!("{:?}", state.requests);
        (
            state.log.clone(),
            state.deliveries.clone(),
            (state.provider.clone(), state.processor.clone()),
            responses,
        )
    };
    let dishonest = |config: Config| money::run(money::config(config.seed));
    for run in [workload::run, shows::run, dishonest] {
        let first = history(run, 3);
        assert!(first == history(run, 3), "the histories differ");
        assert!(first != history(run, 7), "the seed has no effect");
    }
}

#[test]
fn each_mutant_fails_exactly_its_checker() {
    for (checker, _) in CHECKERS {
        assert!(
            MUTANTS.iter().any(|(_, own, ..)| *own == checker),
            "{checker:?} has no mutant"
        );
    }
    let mut failures = Vec::new();
    for (mutant, checker, evidence, first_seed) in MUTANTS {
        // Every fourth seed has the same payment mode, with or without an upgrade.
        let is_caught = (first_seed..).step_by(4).take(MUTANT_SEEDS).any(|seed| {
            let (run, config): (fn(Config) -> Arc<World>, _) = match checker {
                _ if money::policy::scenario_for(mutant).is_some() => {
                    (money::policy::run_mutant, money::policy::config(seed))
                }
                _ if mutant == Mutant::PageLeftOpen => (workload::run, Config::with_cards(seed)),
                Checker::Solvency | Checker::Balance | Checker::Closure | Checker::Fairness => {
                    (money::run, money::config(seed))
                }
                Checker::Shows => (shows::run, Config::of_seed(seed)),
                _ => (workload::run, Config::of_seed(seed)),
            };
            let mutant = Some(mutant);
            let found = violations(&run(Config { mutant, ..config }));
            let other = found.iter().find(|(by, _)| *by != checker);
            failures.extend(other.map(|other| format!("{mutant:?} with seed {seed} also fails {other:?}")));
            found.iter().any(|(_, message)| message.contains(evidence))
        });
        failures.extend((!is_caught).then(|| format!("{checker:?} missed {mutant:?}")));
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}
