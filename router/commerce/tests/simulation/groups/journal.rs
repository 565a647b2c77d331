//! A list-append workload on one partition, as in Jepsen's Elle. Each transaction returns the list that it saw, so the
//! final list shows whether the history was strictly serializable, atomic and idempotent.

use super::GroupMutant;
use crate::{
    checkers::decode,
    world::{Config, World, id, shard_of, simulate, sleep_ms},
};
use auction::Id;
use commerce::{
    Commerce, Error, Operation, Result, Transaction,
    records::{Erasure, Export, RecordKind, Retention},
    registry::Registry,
};
use futures_util::future::join_all;
use serde::{Deserialize, Serialize};
use std::{sync::Arc, time::Duration};

const PARTITION: &str = "journal";
const CLIENTS: u64 = 96;
const RUSH_MS: u64 = 2_000;

pub(crate) fn register(registry: &mut Registry) {
    registry.operation::<Append>();
}

/// The list has the empty name. Each of its numbers also has a record of its own.
#[derive(Default, Serialize, Deserialize)]
struct Journal {
    numbers: Vec<u64>,
}

impl RecordKind for Journal {
    const KIND: &'static str = "journal";
    const FORMAT: u32 = 1;
    const EXPORT: Export = Export::Verbatim;
    const ERASURE: Erasure = Erasure::Delete;
    const RETENTION: Retention = Retention::Permanent;
}

#[derive(Serialize, Deserialize)]
struct Append(Id, u64);

/// These transactions fail after their writes.
fn is_refused(number: u64) -> bool {
    number.is_multiple_of(7)
}

#[erased::boxed]
impl Operation for Append {
    const NAME: &'static str = "test.append";
    type Output = Vec<u64>;

    fn partition(&self) -> &Id {
        &self.0
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<Vec<u64>> {
        let (mut list, name) = (tx.get::<Journal>("").await?.unwrap_or_default(), self.1.to_string());
        if tx.get::<Journal>(&name).await?.is_none() {
            list.numbers.push(self.1);
            tx.put("", &list).await?;
            tx.append(&name, &Journal::default())?;
        }
        match is_refused(self.1) {
            true => Err(Error::Stale(serde_json::to_string(&list.numbers).unwrap())),
            false => Ok(list.numbers),
        }
    }
}

/// A client's last attempt.
struct Observation {
    sent_ms: u64,
    answered_ms: u64,
    list: Vec<u64>,
}

async fn append(world: &World, number: u64) -> Observation {
    sleep_ms(world.random(0..=RUSH_MS)).await;
    loop {
        let call = |commerce: Arc<Commerce>| async move { commerce.call(&Append(id(PARTITION), number)).await };
        let (sent_ms, task) = (world.elapsed_ms(), world.spawn_on(world.any_node(), None, call));
        let connection = task.abort_handle();
        let timeout_ms = if world.fault("hang-up", 3) {
            world.random(1..=150)
        } else {
            30_000
        };
        let mut list: Vec<u64> = match tokio::time::timeout(Duration::from_millis(timeout_ms), world.join(task)).await {
            Ok(Ok(Ok(list))) => list,
            Ok(Ok(Err(Error::Stale(list)))) => serde_json::from_str(&list).unwrap(),
            _ => {
                connection.abort();
                continue;
            }
        };
        list.truncate(list.len().saturating_sub(usize::from(is_refused(number))));
        let answered_ms = world.elapsed_ms();
        return Observation {
            sent_ms,
            answered_ms,
            list,
        };
    }
}

/// Returns the anomalies of a run, and the size of its largest group.
fn run(seed: u64, mutant: Option<GroupMutant>) -> (Vec<&'static str>, usize) {
    let (mut seen, upgrades) = (Vec::new(), false);
    let world = simulate(
        Config {
            upgrades,
            ..Config::of_seed(seed)
        },
        async |world| {
            world.state().groups.mutant = mutant;
            world.state().has_faults = true;
            let elections = async {
                for _ in 0..3 {
                    sleep_ms(world.random(1..=RUSH_MS / 3)).await;
                    world.depose(shard_of(&id(PARTITION)), RUSH_MS / 4).await;
                }
            };
            let clients = join_all((0..CLIENTS).map(|number| append(world, number)));
            seen = futures_util::future::join(clients, elections).await.0;
            sleep_ms(60_000).await;
        },
    );
    let state = world.state();
    let list = decode::<Journal>(state.of_kind(Journal::KIND).next().unwrap()).numbers;
    let mut sorted = list.clone();
    sorted.sort_unstable();
    let is_stale = |later: &Observation| {
        let mut earlier = seen.iter().filter(|earlier| earlier.answered_ms < later.sent_ms);
        earlier.any(|earlier| earlier.list.len() > later.list.len())
    };
    let anomalies = [
        (
            "not exactly once",
            !sorted
                .into_iter()
                .eq((0..CLIENTS).filter(|number| !is_refused(*number))),
        ),
        ("not atomic", state.of_kind(Journal::KIND).count() != 1 + list.len()),
        ("not serializable", seen.iter().any(|own| !list.starts_with(&own.list))),
        ("stale read", seen.iter().any(is_stale)),
    ];
    let found = anomalies.into_iter().filter(|(_, is_found)| *is_found);
    (
        found.map(|(name, _)| name).collect(),
        *state.groups.sizes.iter().max().unwrap(),
    )
}

#[test]
fn group_commits_are_serializable_atomic_and_idempotent_under_faults() {
    for seed in crate::seeds() {
        let (anomalies, largest_group) = run(seed, None);
        assert!(anomalies.is_empty(), "seed {seed}: {anomalies:?}");
        assert!(largest_group > 1, "seed {seed} formed no group");
    }
}

#[test]
fn each_group_mutant_is_caught() {
    for (mutant, anomaly) in [
        (GroupMutant::MemberDropped, "not exactly once"),
        (GroupMutant::MemberTorn, "not atomic"),
        (GroupMutant::MembersReordered, "not serializable"),
        (GroupMutant::ConditionsDropped, "not serializable"),
    ] {
        assert!(
            (0..8).any(|seed| run(seed, Some(mutant)).0.contains(&anomaly)),
            "{mutant:?} was missed"
        );
    }
}
