//! Setup for a simulation run: a shard with scheduled auctions.

use super::{
    Action, Actor, ApplyResult, AuctionId, Command, Currency, Definition, RejectionLimits, Reserve, Rights, Rush,
    Shard, ShardEntry, ShardTime, SoftClose, Terms, TimeRule, TimedCommand, id,
};
use testkit::Rng;

/// A shard whose auctions were scheduled in an initial epoch. With `together`, they all end at the same time.
pub(in crate::proposer::leader_state) fn initial_shard(
    count: usize,
    seed: u64,
    together: bool,
) -> (Shard, Vec<AuctionId>) {
    let mut rng = Rng::new(seed ^ 0xA0C7);
    let limits = RejectionLimits {
        per_actor_max: 3,
        ..RejectionLimits::default()
    };
    let mut shard = Shard::new(limits);
    let auctions: Vec<AuctionId> = (0..count).map(|k| id(&format!("a{k}"))).collect();
    let epoch = auction::LeaderEpoch { term: 0, sub_epoch: 1 };
    let mut commands = Vec::new();
    for auction in &auctions {
        let terms = terms(&mut rng, together);
        let start_wall_ms = if together { 300 } else { rng.range(0, 900) };
        let definition = Definition {
            seller: id("sel"),
            title: "lot".into(),
            description: String::new(),
            relist_of: None,
            terms,
        };
        for action in [Action::Create(Box::new(definition)), Action::Schedule { start_wall_ms }] {
            let actor = Actor {
                id: id("system"),
                rights: Rights::SYSTEM,
            };
            let command = Command {
                auction: auction.clone(),
                actor,
                id: None,
                first_sent: None,
                action,
            };
            commands.push(TimedCommand {
                arrived: ShardTime(0),
                command,
            });
        }
    }
    let marker = ShardEntry {
        epoch,
        ..ShardEntry::default()
    };
    shard.apply(&marker);
    let first_entry = ShardEntry {
        seq: 1,
        commands,
        ..marker
    };
    let ApplyResult::Applied(done) = shard.apply(&first_entry) else {
        panic!("the first entry was void")
    };
    assert!(
        done.verdicts.iter().all(|verdict| verdict.outcome.is_ok()),
        "{:?}",
        done.verdicts
    );
    (shard, auctions)
}

/// Opens the auction `listing` at shard time 0, with a start command whose id is `start_id`.
pub(in crate::proposer::leader_state) fn open_listing(shard: &mut Shard, start_id: &str, duration_ms: u64) {
    let definition = Definition {
        seller: id("sel"),
        title: "listing".into(),
        description: String::new(),
        relist_of: None,
        terms: Terms::new(Currency::parse("KRW").unwrap(), 1, duration_ms),
    };
    let start = Action::Start { schedule_version: None };
    let commands =
        [("create", Action::Create(Box::new(definition))), (start_id, start)].map(|(key, action)| TimedCommand {
            arrived: ShardTime(0),
            command: Command {
                auction: id("listing"),
                actor: Actor {
                    id: id("system"),
                    rights: Rights::SYSTEM,
                },
                id: Some(id(key)),
                first_sent: None,
                action,
            },
        });
    shard.apply(&ShardEntry {
        epoch: shard.epoch(),
        seq: shard.next_entry_seq(),
        commands: commands.into(),
        ..ShardEntry::default()
    });
    assert_eq!(shard.next_timer(&id("listing")), Some(ShardTime(duration_ms)));
}

/// Random short auction terms. With `together`, all auctions get the same fixed duration.
fn terms(rng: &mut Rng, together: bool) -> Terms {
    let rush = Rush {
        cut_ppm_max: 900_000,
        cut_per_raise_ppm: rng.pick(&[300_000, 8_000_000]),
        floor_ms: 3_000,
    };
    let window_ms = rng.pick(&[1_000, 1_500]);
    let soft = SoftClose {
        window_ms,
        reset_to_ms: window_ms + 200,
        extensions_max: rng.range(1, 6) as u32,
    };
    let mode = if together { 0 } else { rng.range(0, 4) };
    let duration_ms = match mode {
        _ if together => 2_500,
        // A rush cut needs a duration above its floor.
        1 | 3 => rng.range(3_200, 5_000),
        _ => rng.range(1_000, 3_500),
    };
    let start_price = rng.range(1, 40);
    Terms {
        increments: vec![(0, 1), (50, 5), (500, 25)],
        reserve: rng
            .pick(&[None, Some(60)])
            .map(|amount| Reserve { amount, salt: [3; 32] }),
        time: TimeRule {
            rush: (mode & 1 == 1).then_some(rush),
            soft_close: (mode & 2 == 2).then_some(soft),
        },
        ..Terms::new(Currency::parse("KRW").unwrap(), start_price, duration_ms)
    }
}
