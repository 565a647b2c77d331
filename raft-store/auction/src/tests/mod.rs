//! Shared fixtures for the auction state machine's table and property tests. Each submodule covers one topic.

mod batching;
mod bidding;
mod buy_now_and_approval;
mod export;
mod final_verdict;
mod finalized;
mod first_sent;
mod hash_chain;
mod idempotency;
mod lifecycle;
mod naive_model;
mod reasons;
mod rules_versions;
mod watermark;

use crate::event_log::chain;
use crate::rules::{
    RULES_V3,
    terms::{self, Rush, SoftClose},
};
use crate::shard::ApplyOutput;
use crate::*;
pub(crate) use std::{
    boxed::Box,
    format,
    string::{String, ToString},
    vec,
    vec::Vec,
};
pub(crate) use testkit::Rng;

pub(crate) fn id(text: &str) -> Id {
    Id::parse(text).unwrap_or_else(|| panic!("{text:?} is no id"))
}

/// An actor whose rights follow from its name (seller, op, system, viewer, guest…). Any other name is a bidding member.
pub(crate) fn actor(name: &str) -> Actor {
    let rights = match name {
        "seller" | "seller2" => Rights::MEMBER.and(Rights::BIDDER).and(Rights::SELLER),
        "op" => Rights::MEMBER.and(Rights::OPERATOR),
        "system" => Rights::SYSTEM,
        "viewer" => Rights::MEMBER,
        name if name.starts_with("guest") => Rights::BIDDER,
        _ => Rights::MEMBER.and(Rights::BIDDER),
    };
    Actor { id: id(name), rights }
}

/// A one-minute auction that starts at 100, with increments of 1 (5 from 1,000). A raise of 1 % cuts 2 % of the
/// remaining time, at most half, down to 10 s.
pub(crate) fn rush_terms() -> Terms {
    Terms {
        increments: vec![(0, 1), (1_000, 5)],
        time: TimeRule {
            rush: Some(Rush {
                cut_ppm_max: 500_000,
                cut_per_raise_ppm: 2_000_000,
                floor_ms: 10_000,
            }),
            soft_close: None,
        },
        ..Terms::new(Currency(*b"KRW"), 100, 60_000)
    }
}

/// A reserve with a fixed salt.
pub(crate) fn reserve_of(amount: Money) -> Reserve {
    Reserve { amount, salt: [7; 32] }
}

pub(crate) fn soft_close() -> SoftClose {
    SoftClose {
        window_ms: 10_000,
        reset_to_ms: 15_000,
        extensions_max: 2,
    }
}

pub(crate) fn definition(terms: Terms) -> Definition {
    Definition {
        seller: id("seller"),
        title: "A bowl".into(),
        description: String::new(),
        relist_of: None,
        terms,
    }
}

pub(crate) fn command(auction: &str, user: &str, key: Option<&str>, action: Action) -> Command {
    Command {
        auction: id(auction),
        actor: actor(user),
        id: key.map(id),
        first_sent: None,
        action,
    }
}

/// A pre-bid with a fixed salt, on any version.
pub(crate) fn pre_bid(maximum: Money) -> Action {
    Action::PreBid {
        maximum,
        salt: [7; 32],
        version: None,
    }
}

/// A shard, and the last entry number of its only leader epoch.
pub(crate) struct TestShard {
    pub(crate) shard: Shard,
    pub(crate) entry_seq: u64,
}

impl TestShard {
    pub(crate) fn new() -> TestShard {
        TestShard::with_limits(RejectionLimits::default())
    }

    pub(crate) fn with_limits(limits: RejectionLimits) -> TestShard {
        TestShard {
            shard: Shard::new(limits),
            entry_seq: 0,
        }
    }

    /// A shard with one live auction `a` that opened at 0.
    pub(crate) fn live(terms: Terms) -> TestShard {
        TestShard::live_with_rules(1, terms)
    }

    /// Like `live`, with the given rules version.
    pub(crate) fn live_with_rules(rules: u32, terms: Terms) -> TestShard {
        let mut fixture = TestShard::new();
        fixture.shard.raise_rules(rules);
        let create = command("a", "seller", None, Action::Create(Box::new(definition(terms))));
        assert_eq!(fixture.execute(0, create).outcome, Ok(()));
        assert_eq!(
            fixture
                .execute(
                    0,
                    command("a", "seller", None, Action::Start { schedule_version: None })
                )
                .outcome,
            Ok(())
        );
        fixture
    }

    /// Applies an entry with the next number.
    pub(crate) fn apply(&mut self, entry: ShardEntry) -> ApplyOutput {
        self.entry_seq += 1;
        match self.shard.apply(&ShardEntry {
            seq: self.entry_seq,
            ..entry
        }) {
            ApplyResult::Applied(done) => done,
            ApplyResult::Void => panic!("void"),
        }
    }

    /// Applies an entry that contains only this command.
    pub(crate) fn execute(&mut self, at: u64, command: Command) -> Verdict {
        let commands = vec![TimedCommand {
            arrived: ShardTime(at),
            command,
        }];
        self.apply(ShardEntry {
            at: ShardTime(at),
            commands,
            ..ShardEntry::default()
        })
        .verdicts
        .remove(0)
    }

    /// Applies a tick entry, which only advances the clock.
    pub(crate) fn tick(&mut self, at: u64) -> ApplyOutput {
        self.apply(ShardEntry {
            at: ShardTime(at),
            ..ShardEntry::default()
        })
    }

    pub(crate) fn view(&self) -> AuctionView {
        self.shard.view(&id("a")).expect("auction a")
    }

    /// `ty@ct` of every event of `a`.
    pub(crate) fn log(&self) -> Vec<String> {
        let events = self.shard.events(&id("a"), 0, usize::MAX).expect("auction a");
        events
            .iter()
            .map(|event| format!("{}@{}", event.kind.type_name(), event.shard_time.0))
            .collect()
    }
}

/// The seeds to run: at least `count` of them, or only the one in `AUCTION_SEED`.
pub(crate) fn seeds(count: u64) -> impl Iterator<Item = u64> {
    let one = std::env::var("AUCTION_SEED").ok().and_then(|text| text.parse().ok());
    let seeds = one.map_or_else(|| testkit::seeds::fixed_and_varied(count), |seed| vec![seed]);
    seeds.into_iter()
}

/// The command that replays a failing seed.
pub(crate) fn replay_hint(seed: u64, test: &str) -> String {
    format!("replay: AUCTION_SEED={seed} cargo test -p auction {test}")
}

pub(crate) fn claim(guest: &str, account: &str) -> Action {
    Action::ClaimGuest {
        guest: id(guest),
        account: id(account),
    }
}
