//! Golden file tests: replays a recorded log of every released entry format and rules version.
//!
//! A round trip writes and reads with the same code, so it cannot show that old logs are still readable. Each file was
//! written once, by the build that introduced its format. A line has an entry's bytes and the state digest after it,
//! and a final line has the snapshot body of that state. A failure means that the meaning of an old log has changed:
//! fix the code, never the file.
//!
//! A new format needs a new file, and so do new rules, with the commands whose outcome they change.
//! `GOLDEN=write cargo test -p raft-store golden` writes the missing files.

use crate::{
    codec::{MAX_ENTRY_FORMAT, ProtoCodec},
    state::{ReplicatedState, cluster_version, snapshot},
    types::{EncodedPayload, MetaCommand, Payload},
};
use auction::{
    Action, Actor, ApprovalStatus, ClockStall, Command, Currency, Definition, Id, LeaderEpoch, Reason, RejectionLimits,
    Reserve, Rights, ShardEntry, ShardTime, Terms, TimeRule, TimedCommand, WallTime,
    rules::terms::{Rush, SoftClose},
};
use bytes::Bytes;
use placement::{ClusterMap, MapChange, Node, NodeId, PlacementRules, place, plan};
use std::{fmt::Write as _, path::PathBuf, sync::Arc};

fn id(text: &str) -> Id {
    Id::parse(text).unwrap()
}

fn definition(reserve: Option<u64>) -> Box<Definition> {
    let (rush, soft_close) = (
        Some(Rush {
            cut_ppm_max: 500_000,
            cut_per_raise_ppm: 2_000_000,
            floor_ms: 5_000,
        }),
        Some(SoftClose {
            window_ms: 10_000,
            reset_to_ms: 10_000,
            extensions_max: 3,
        }),
    );
    Box::new(Definition {
        seller: id("seller"),
        title: "a lamp, ein Stück, 등불".into(),
        description: "of brass".into(),
        relist_of: None,
        terms: Terms {
            increments: vec![(0, 100), (5_000, 500)],
            reserve: reserve.map(|amount| Reserve { amount, salt: [7; 32] }),
            time: TimeRule { rush, soft_close },
            guests: true,
            pause_without_stream: true,
            ..Terms::new(Currency::parse("KRW").unwrap(), 1_000, 60_000)
        },
    })
}

/// Builds a scenario, as a sequence of log payloads.
struct Scenario {
    new_epoch: LeaderEpoch,
    n: u64,
    payloads: Vec<Payload>,
}

impl Scenario {
    fn entry(&mut self, at: u64, rows: &[(u64, &str, &str, &str, Action)]) -> &mut ShardEntry {
        let commands = rows.iter().map(|(arrived, auction, user, key, action)| TimedCommand {
            arrived: ShardTime(*arrived),
            command: Command {
                auction: id(auction),
                actor: Actor {
                    id: id(user),
                    rights: Rights::MEMBER.and(Rights::BIDDER).and(Rights::SELLER),
                },
                id: (!key.is_empty()).then(|| id(key)),
                first_sent: None,
                action: action.clone(),
            },
        });
        let entry = ShardEntry {
            epoch: self.new_epoch,
            seq: self.n,
            at: ShardTime(at),
            commands: commands.collect(),
            ..ShardEntry::default()
        };
        self.n += 1;
        let entry = Arc::new(entry);
        self.payloads.push(Payload::Entry {
            entry,
            traces: Vec::new(),
        });
        match self.payloads.last_mut() {
            Some(Payload::Entry { entry, .. }) => Arc::get_mut(entry).unwrap(),
            _ => unreachable!(),
        }
    }

    fn new_epoch(&mut self, term: u64, sub_epoch: u32) {
        (self.new_epoch, self.n) = (LeaderEpoch { term, sub_epoch }, 0);
    }
}

fn bid(amount: u64) -> Action {
    Action::Bid { amount }
}

/// Three auctions on one shard: commands, verdicts, timers, a clock stall and ignored entries, over two leader epochs.
fn auctions() -> Vec<Payload> {
    let mut scenario = Scenario {
        new_epoch: LeaderEpoch { term: 1, sub_epoch: 0 },
        n: 0,
        payloads: vec![Payload::Rules(1)],
    };
    open(&mut scenario);
    bids(&mut scenario);
    pauses(&mut scenario);
    leader_change(&mut scenario);
    scenario.payloads
}

fn start() -> Action {
    Action::Start { schedule_version: None }
}

fn stream() -> Id {
    id("cam")
}

/// Creates the three auctions and starts two.
fn open(scenario: &mut Scenario) {
    use Action::{Create, Edit, Schedule};
    scenario.entry(0, &[]);
    let (version, reserve) = (1, Some(9_000));
    let edit = Edit {
        version,
        definition: definition(reserve),
    };
    scenario.entry(
        100,
        &[
            (10, "lamp", "seller", "c1", Create(definition(None))),
            (20, "vase", "seller", "c2", Create(definition(None))),
            (30, "vase", "seller", "e2", edit),
            (40, "rug", "seller", "c3", Create(definition(None))),
            (
                50,
                "rug",
                "seller",
                "s3",
                Schedule {
                    start_wall_ms: 1_800_000_000_000,
                },
            ),
            (60, "lamp", "seller", "s1", start()),
            (70, "vase", "seller", "s2", start()),
        ],
    );
}

/// Places every kind of bid and starts the third auction.
fn bids(scenario: &mut Scenario) {
    use Action::{Extend, MaxBid, Start, StreamUp};
    let (node, ms) = (2, 7_000);
    scenario.entry(
        2_000,
        &[
            (1_000, "lamp", "seller", "u1", StreamUp { node, stream: stream() }),
            (1_100, "lamp", "ann", "b1", bid(1_000)),
            (1_200, "lamp", "bob", "b1", bid(1_050)),
            (
                1_300,
                "lamp",
                "bob",
                "m1",
                MaxBid {
                    maximum: 3_000,
                    salt: [0; 32],
                },
            ),
            (1_400, "lamp", "ann", "b1", bid(1_000)),
            (1_500, "lamp", "ann", "b1", bid(1_700)),
            (1_600, "lamp", "seller", "b9", bid(9_000)),
            (1_700, "vase", "ann", "v1", bid(1_000)),
            (1_800, "lamp", "seller", "x1", Extend { ms }),
        ],
    );
    let start_version = Start {
        schedule_version: Some(1),
    };
    scenario
        .entry(3_000, &[(2_900, "rug", "system", "", start_version)])
        .wall = Some(WallTime {
        ms: 1_800_000_000_200,
        error_ms: 12,
    });
}

/// Stops auction time by a clock stall, a seller's pause and a lost stream.
fn pauses(scenario: &mut Scenario) {
    use Action::{Pause, Resume, StreamDown};
    // A backlog, a clock stall and an out-of-range timestamp.
    let entry = scenario.entry(
        5_000,
        &[
            (2_000, "lamp", "ann", "b2", bid(3_500)),
            (9_000, "vase", "bob", "v2", bid(9_500)),
        ],
    );
    entry.backlog = vec![(id("lamp"), ShardTime(3_500))];
    entry.stalls = vec![ClockStall {
        at: ShardTime(4_000),
        lost_ms: 321,
    }];
    scenario.entry(6_000, &[(5_500, "lamp", "seller", "p1", Pause { for_ms: Some(2_000) })]);
    scenario.entry(
        9_000,
        &[
            (8_500, "vase", "seller", "p2", Pause { for_ms: None }),
            (8_800, "vase", "bob", "v3", bid(11_000)),
        ],
    );
    scenario.entry(
        9_500,
        &[
            (9_200, "vase", "seller", "r2", Resume),
            (9_300, "lamp", "seller", "d1", StreamDown { stream: stream() }),
        ],
    );
}

/// A leader change, with entries that apply must ignore.
fn leader_change(scenario: &mut Scenario) {
    use Action::{Cancel, Resume};
    // One entry is out of sequence, and a later one is from an old leader epoch. Both are ignored.
    scenario.n += 3;
    scenario.entry(9_600, &[(9_550, "vase", "ann", "v4", bid(20_000))]);
    scenario.new_epoch(2, 1);
    scenario.entry(9_700, &[]);
    scenario.entry(
        9_900,
        &[(
            9_800,
            "rug",
            "seller",
            "k3",
            Cancel {
                reason: "it burnt".into(),
            },
        )],
    );
    scenario.new_epoch(1, 0);
    scenario.entry(10_000, &[(9_950, "vase", "ann", "v5", bid(20_000))]);
    scenario.new_epoch(2, 1);
    scenario.n = 2;
    scenario.entry(
        12_000,
        &[
            (11_000, "vase", "ann", "v6", bid(12_000)),
            (11_500, "lamp", "seller", "r1", Resume),
        ],
    );
    // Fires all remaining timers and expires the stored rejections.
    scenario.entry(900_000, &[]);
    scenario.entry(900_100, &[(900_050, "vase", "ann", "v7", bid(99_000))]);
}

/// Rules 2 add a command's first-sent time. Retries commands under rules 1 and 2, within ten minutes and later.
fn rules_2_scenario() -> Vec<Payload> {
    use Action::{Create, Pause, Resume};
    let mut scenario = Scenario {
        new_epoch: LeaderEpoch { term: 1, sub_epoch: 0 },
        n: 0,
        payloads: vec![Payload::Rules(1)],
    };
    scenario.entry(0, &[]);
    let forever = Pause { for_ms: None };
    let opened = scenario.entry(
        5_000,
        &[
            (100, "lamp", "seller", "c1", Create(definition(None))),
            (200, "lamp", "seller", "s1", start()),
            (1_000, "lamp", "ann", "b1", bid(1_000)),
            (1_100, "lamp", "bob", "b1", bid(1_050)),
            (2_000, "lamp", "seller", "p1", forever.clone()),
            (3_000, "lamp", "bob", "b2", bid(2_000)),
            (3_100, "lamp", "bob", "b2", bid(2_000)),
        ],
    );
    first_sent(opened, &[2, 3, 5, 6], 900);
    // Rules 1 ignore the first-sent time, so a retry whose rejection has expired is executed again.
    let retried = scenario.entry(
        610_000,
        &[
            (602_000, "lamp", "bob", "b2", bid(2_000)),
            (604_000, "lamp", "seller", "r1", Resume),
            (605_000, "lamp", "bob", "b2", bid(2_000)),
            (606_000, "lamp", "seller", "p2", forever),
            (607_000, "lamp", "ann", "b3", bid(3_000)),
        ],
    );
    first_sent(retried, &[0, 2], 900);
    first_sent(retried, &[4], 606_900);
    scenario.payloads.push(Payload::Rules(2));
    let late = scenario.entry(
        1_250_000,
        &[
            (1_206_000, "lamp", "ann", "b3", bid(3_000)),
            (1_208_000, "lamp", "ann", "b3", bid(3_000)),
            (1_209_000, "lamp", "seller", "r2", Resume),
            (1_210_000, "lamp", "ann", "b3", bid(3_000)),
            (1_211_000, "lamp", "ann", "b4", bid(3_000)),
            (1_212_000, "lamp", "bob", "b2", bid(2_000)),
            (1_213_000, "lamp", "cyd", "b1", bid(4_000)),
            (1_214_000, "rug", "seller", "c3", Create(definition(None))),
        ],
    );
    first_sent(late, &[0, 1, 3], 606_900);
    first_sent(late, &[5, 7], 900);
    first_sent(late, &[6], u64::MAX);
    scenario.entry(1_900_000, &[]);
    scenario.payloads
}

/// Rules 3: commitments to maximum bids, maxima that meet the reserve, bidder approval, pauses and buy-now.
fn rules_3_scenario() -> Vec<Payload> {
    use Action::{Create, MaxBid, Pause, RequestApproval, Resume, SetApproval};
    let mut scenario = Scenario {
        new_epoch: LeaderEpoch { term: 1, sub_epoch: 0 },
        n: 0,
        payloads: vec![Payload::Rules(3)],
    };
    scenario.entry(0, &[]);
    let mut wanted = definition(Some(3_000));
    (wanted.terms.buy_now, wanted.terms.approval) = (Some(9_000), true);
    let most = |maximum| MaxBid { maximum, salt: [5; 32] };
    let stand = |user: &str, status| SetApproval {
        bidder: id(user),
        status,
    };
    let up_to = |up_to| Some(ApprovalStatus::Approved { up_to });
    let barred = Some(ApprovalStatus::Banned { staff: false });
    scenario.entry(
        9_000,
        &[
            (100, "lamp", "seller", "c1", Create(wanted)),
            (200, "vase", "seller", "c2", Create(definition(None))),
            (300, "lamp", "seller", "s1", start()),
            (400, "vase", "seller", "s2", start()),
            (500, "lamp", "ann", "a1", RequestApproval),
            (600, "lamp", "ann", "b1", bid(1_000)),
            (700, "lamp", "seller", "l1", stand("ann", up_to(20_000))),
            (800, "lamp", "seller", "l2", stand("bob", up_to(4_000))),
            (900, "lamp", "seller", "l3", stand("cyd", barred)),
            (1_000, "lamp", "cyd", "b1", bid(2_000)),
            (1_100, "lamp", "ann", "m1", most(2_500)),
            (1_200, "lamp", "ann", "m2", most(3_500)),
            (1_300, "lamp", "bob", "b1", bid(3_200)),
            (1_400, "lamp", "bob", "b2", bid(4_100)),
            (1_500, "vase", "ann", "m1", most(5_000)),
            (1_600, "vase", "bob", "m1", most(5_000)),
            (1_700, "vase", "seller", "p1", Pause { for_ms: None }),
            (1_800, "vase", "seller", "r1", Resume),
            (1_900, "lamp", "seller", "l4", stand("cyd", None)),
            (2_000, "lamp", "ann", "b9", bid(12_000)),
            (2_100, "lamp", "bob", "b9", bid(4_000)),
        ],
    );
    scenario.entry(900_000, &[]);
    scenario.payloads
}

/// Sets the first-sent time of the commands at positions `which`.
fn first_sent(entry: &mut ShardEntry, which: &[usize], at: u64) {
    for which in which {
        entry.commands[*which].command.first_sent = Some(ShardTime(at));
    }
}

/// A cluster bootstrap followed by one change of the map.
fn maps() -> Vec<Payload> {
    let node = |id: u64| Node {
        id: NodeId(id),
        zone: format!("zone-{id}"),
        region: "here".into(),
        weight: 1,
        grpc: format!("10.0.0.{id}:8081"),
        http: format!("http://10.0.0.{id}:8080"),
        trunk: format!("10.0.0.{id}:8082"),
    };
    let bare = ClusterMap {
        shards: 4,
        nodes: (1..=4).map(|id| (NodeId(id), node(id))).collect(),
        ..ClusterMap::default()
    };
    let initial = ClusterMap {
        epoch: 1,
        ..place(&bare, PlacementRules::default())
    };
    let drained = plan(
        &initial,
        &MapChange::Drain(NodeId(2)),
        PlacementRules::default(),
        1_000,
        None,
    )
    .unwrap();
    let (first, next) = (Box::new(initial), Box::new(drained.map));
    vec![
        Payload::Meta(MetaCommand::StoreMap {
            expected: 0,
            map: first,
        }),
        Payload::Meta(MetaCommand::UpdateMap { expected: 0, map: next }),
    ]
}

fn hex(bytes: &[u8]) -> String {
    bytes.iter().fold(String::new(), |mut text, byte| {
        let _ = write!(text, "{byte:02x}");
        text
    })
}

fn unhex(text: &str) -> Bytes {
    let byte = |i| u8::from_str_radix(&text[i..i + 2], 16).unwrap();
    (0..text.len()).step_by(2).map(byte).collect()
}

fn file(name: &str) -> PathBuf {
    PathBuf::from(env!("CARGO_MANIFEST_DIR")).join(format!("src/codec/golden/{name}.txt"))
}

/// The name, entry format and scenarios of every golden file.
fn all() -> Vec<(String, u32, Vec<Vec<Payload>>)> {
    let forms =
        (1..=MAX_ENTRY_FORMAT).map(|entry_format| (entry_format.to_string(), entry_format, vec![auctions(), maps()]));
    // A change to unreleased rules, or to their digest, deletes and regenerates their file.
    let rules = [
        ("rules-2".to_owned(), 1, vec![rules_2_scenario()]),
        ("rules-3".to_owned(), 1, vec![rules_3_scenario()]),
    ];
    forms.chain(rules).collect()
}

/// The golden file that this build would write.
fn render(entry_format: u32, scenarios: &[Vec<Payload>]) -> String {
    let mut text = String::new();
    for scenario in scenarios.iter().cloned() {
        let mut state = ReplicatedState::new(RejectionLimits::default());
        for payload in scenario {
            let logged = EncodedPayload::encode_in_format(payload, entry_format, 0);
            state.apply(logged.payload());
            state.applied += 1;
            let _ = writeln!(text, "{} {}", hex(logged.bytes()), hex(&state.digest()));
        }
        let _ = writeln!(
            text,
            "state {}",
            hex(&snapshot::StateSnapshot::capture(&state).encode().unwrap())
        );
    }
    text
}

#[test]
fn golden_logs_of_every_format_replay_to_the_same_state() {
    let write = std::env::var("GOLDEN").is_ok_and(|what| what == "write");
    for (name, entry_format, scenarios) in all() {
        if write && !file(&name).exists() && cluster_version::BUILD_VERSION == env!("CARGO_PKG_VERSION") {
            std::fs::write(file(&name), render(entry_format, &scenarios)).unwrap();
        }
        // An unreleased format has no golden file.
        if entry_format >= 2 && !file(&name).exists() {
            continue;
        }
        let text = std::fs::read_to_string(file(&name)).expect("a golden log for each released format");
        let (mut state, mut entries, mut snapshots) = (ReplicatedState::new(RejectionLimits::default()), 0, 0);
        for (n, line) in text.lines().enumerate() {
            let (what, expected) = line.split_once(' ').unwrap();
            if what == "state" {
                let restored = snapshot::decode(unhex(expected), RejectionLimits::default()).unwrap();
                assert_eq!(
                    hex(&restored.digest()),
                    hex(&state.digest()),
                    "{name}, line {n}: restored from a snapshot"
                );
                state = ReplicatedState::new(RejectionLimits::default());
                snapshots += 1;
                continue;
            }
            let bytes = unhex(what);
            let logged = EncodedPayload::decode(bytes).unwrap_or_else(|bad| panic!("{name}, line {n}: {bad}"));
            state.apply(logged.payload());
            state.applied += 1;
            entries += 1;
            assert_eq!(
                hex(&state.digest()),
                expected,
                "{name}, line {n}: the state after {logged}"
            );
            // Re-encoding must keep the payload.
            let again = EncodedPayload::encode_in_format(logged.payload().clone(), entry_format, 0);
            assert_eq!(
                again.payload().to_proto(),
                logged.payload().to_proto(),
                "{name}, line {n}"
            );
        }
        let total: usize = scenarios.iter().map(Vec::len).sum();
        assert_eq!((entries, snapshots), (total, scenarios.len()), "{name}");
    }
}

/// Checks the scenario's coverage, because a golden file can never be extended.
#[test]
fn golden_scenario_covers_every_event_kind() {
    let mut state = ReplicatedState::new(RejectionLimits::default());
    let (mut void, mut accepted, mut reasons) = (0, 0, std::collections::BTreeSet::new());
    for payload in auctions() {
        if let crate::types::ApplyResponse::Entry(applied) = state.apply(&payload) {
            match &*applied {
                auction::ApplyResult::Applied(done) => {
                    for verdict in &done.verdicts {
                        match &verdict.outcome {
                            Ok(()) => accepted += 1,
                            Err(reason) => drop(reasons.insert(format!("{reason:?}"))),
                        }
                    }
                }
                _ => void += 1,
            }
        }
    }
    let views: Vec<_> = state.shard.views().collect();
    let over = views
        .iter()
        .filter(|view| matches!(view.phase, auction::Phase::Closed(_)))
        .count();
    assert_eq!((views.len(), over, void), (3, 3, 2), "{views:#?}");
    assert!(
        accepted >= 15 && reasons.len() >= 4,
        "{accepted} accepted, refused by {reasons:?}"
    );
}

#[test]
fn rules_3_scenario_covers_its_features() {
    let mut state = ReplicatedState::new(RejectionLimits::default());
    let mut outcomes = Vec::new();
    for payload in rules_3_scenario() {
        if let crate::types::ApplyResponse::Entry(applied) = state.apply(&payload)
            && let auction::ApplyResult::Applied(done) = &*applied
        {
            outcomes.extend(done.verdicts.iter().map(|v| v.outcome.err().map_or("ok", Reason::code)));
        }
    }
    let made = ["ok", "ok", "ok", "ok", "ok", "approval", "ok", "ok", "ok", "barred"];
    let bids = ["ok", "ok", "ok", "limit", "ok", "ok", "ok", "ok", "ok", "ok", "closed"];
    assert_eq!(outcomes, [&made[..], &bids].concat());
}

/// A retry whose stored rejection has expired is executed again under rules 1, but rejected under rules 2.
#[test]
fn rules_2_scenario_differs_from_rules_1() {
    let mut state = ReplicatedState::new(RejectionLimits::default());
    let mut outcomes = Vec::new();
    for payload in rules_2_scenario() {
        if let crate::types::ApplyResponse::Entry(applied) = state.apply(&payload)
            && let auction::ApplyResult::Applied(done) = &*applied
        {
            outcomes.extend(done.verdicts.iter().map(|v| v.outcome.err().map_or("ok", Reason::code)));
        }
    }
    let before = ["ok", "ok", "ok", "low", "ok", "paused", "paused"];
    let first = ["paused", "ok", "ok", "ok", "paused"];
    let second = ["paused", "expired", "ok", "expired", "ok", "ok", "ok", "expired"];
    assert_eq!(outcomes, [&before[..], &first, &second].concat());
}

#[test]
fn an_encoded_auction_keeps_the_owners_of_its_guests() {
    let mut state = ReplicatedState::new(RejectionLimits::default());
    for payload in auctions() {
        state.apply(&payload);
    }
    let mut auction = state.shard.snapshot().auctions.remove(0);
    auction.guest_owners = vec![(id("guest-1"), id("ann")), (id("guest-2"), id("bob"))];
    super::round_trip(&auction);
}
