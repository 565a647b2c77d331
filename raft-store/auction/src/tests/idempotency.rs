//! Tests of idempotency (a repeated id gets its original verdict while it is retained) and of early rejections.

use super::*;

fn bid(user: &str, key: &str, amount: u64) -> Command {
    command("a", user, Some(key), Action::Bid { amount })
}

fn small() -> RejectionLimits {
    RejectionLimits {
        per_actor_max: 3,
        retention_ms: 1_000,
    }
}

fn live(limits: RejectionLimits) -> TestShard {
    let mut fixture = TestShard::with_limits(limits);
    let create = command(
        "a",
        "seller",
        Some("c"),
        Action::Create(Box::new(definition(rush_terms()))),
    );
    fixture.execute(0, create);
    fixture.execute(
        0,
        command("a", "seller", Some("s"), Action::Start { schedule_version: None }),
    );
    fixture
}

#[test]
fn retry_gets_the_original_verdict() {
    let mut fixture = live(RejectionLimits::default());
    let rows = [
        ("accepted", bid("ann", "k1", 100)),
        ("low", bid("bob", "k1", 100)),
        ("raise", bid("bob", "k2", 150)),
        ("leading", bid("bob", "k3", 151)),
        ("auth", command("a", "bob", Some("k4"), Action::Resume)),
        (
            "the start",
            command("a", "seller", Some("s"), Action::Start { schedule_version: None }),
        ),
        (
            "the creation",
            command(
                "a",
                "seller",
                Some("c"),
                Action::Create(Box::new(definition(rush_terms()))),
            ),
        ),
    ];
    let first = rows.clone().map(|(_, command)| fixture.execute(10, command));
    // Change the state, then retry every command, both through `lookup_command` and through the log.
    fixture.execute(20, bid("cyd", "k1", 500));
    fixture.execute(30, command("a", "op", None, Action::Cancel { reason: String::new() }));
    let seq = fixture.view().seq;
    for ((name, command), first) in rows.into_iter().zip(first) {
        let body = body_hash(&command.action);
        let known =
            fixture
                .shard
                .lookup_command(&command.auction, &command.actor.id, command.id.as_ref().unwrap(), body);
        let again = fixture.execute(40, command);
        assert_eq!(
            again,
            Verdict {
                duplicate: true,
                ..first
            },
            "{name}"
        );
        assert_eq!(known, Some(DedupResult::Duplicate(again)), "{name}");
    }
    assert_eq!(fixture.view().seq, seq);
}

#[test]
fn reused_id_with_another_body_is_rejected() {
    let mut fixture = live(RejectionLimits::default());
    fixture.execute(1, bid("ann", "k", 100));
    fixture.execute(1, bid("bob", "k", 100)); // rejected, not a duplicate: keys are per actor
    for user in ["ann", "bob"] {
        let other = bid(user, "k", 777);
        let verdict = fixture.execute(2, other.clone());
        assert_eq!(
            (verdict.outcome, verdict.seq, verdict.duplicate),
            (Err(Reason::DupBody), 2, false)
        );
        let known = fixture
            .shard
            .lookup_command(&id("a"), &id(user), &id("k"), body_hash(&other.action));
        assert_eq!(known, Some(DedupResult::BodyMismatch(verdict)));
    }
    // A proxy bid of the same amount is a different body too.
    let maximum = command(
        "a",
        "ann",
        Some("k"),
        Action::MaxBid {
            maximum: 100,
            salt: [7; 32],
        },
    );
    assert_eq!(fixture.execute(2, maximum).outcome, Err(Reason::DupBody));
    assert_eq!(fixture.view().bids, 1);
}

#[test]
fn rejections_expire_and_accepted_ids_do_not() {
    let mut fixture = live(small());
    fixture.execute(100, bid("ann", "yes", 100));
    fixture.execute(100, bid("bob", "no", 100));
    assert_eq!(fixture.execute(1_099, bid("bob", "no", 100)).outcome, Err(Reason::Low));
    assert!(fixture.execute(1_099, bid("bob", "no", 100)).duplicate);
    assert!(
        !fixture.execute(1_100, bid("bob", "no", 100)).duplicate,
        "executed again at 1,100"
    );
    assert!(fixture.execute(50_000, bid("ann", "yes", 100)).duplicate);
}

#[test]
fn actor_at_the_rejection_limit_is_rejected_early() {
    let mut fixture = live(small());
    fixture.execute(0, bid("ann", "k", 100));
    let good = bid("bob", "good", 1_000);
    for (key, at) in [("k1", 100), ("k2", 200), ("k3", 300)] {
        assert_eq!(fixture.shard.early_rejection(&good), None);
        fixture.execute(at, bid("bob", key, 1));
    }
    let early = fixture
        .shard
        .early_rejection(&good)
        .expect("the rejection limit is reached");
    assert_eq!((early.outcome, early.seq), (Err(Reason::Rate), 2));
    assert_eq!(
        fixture.shard.early_rejection(&bid("cyd", "good", 1_000)),
        None,
        "other bidders are unaffected"
    );
    // Commands already in flight are still executed and recorded, and nothing is evicted.
    assert_eq!(fixture.execute(400, bid("bob", "k4", 1)).outcome, Err(Reason::Low));
    assert!(fixture.execute(500, bid("bob", "k1", 1)).duplicate);
    // Once two of the four rejections expire, the actor is below the limit again.
    fixture.tick(1_199);
    assert_eq!(
        fixture.shard.early_rejection(&good).map(|v| v.outcome),
        Some(Err(Reason::Rate))
    );
    fixture.tick(1_200);
    assert_eq!(fixture.shard.early_rejection(&good), None);
    // Expired rejections are dropped even if no command arrives.
    fixture.tick(2_000);
    let kept: Vec<_> = fixture.shard.snapshot().auctions[0]
        .idempotency
        .iter()
        .map(|o| o.id.to_string())
        .collect();
    assert_eq!(kept, ["k", "c", "s"]);
}

#[test]
fn only_permanent_rejections_are_early() {
    let early = |fixture: &TestShard, command: Command| {
        fixture
            .shard
            .early_rejection(&command)
            .map(|v| v.outcome.unwrap_err().code())
    };
    let mut fixture = live(RejectionLimits::default());
    fixture.execute(0, bid("ann", "k", 200));
    let rows = [
        ("below the minimum", bid("bob", "e", 200), Some("low")),
        ("enough", bid("bob", "e", 201), None),
        ("the leader may be outbid meanwhile", bid("ann", "e", 1), None),
        ("the seller is rejected through the log", bid("seller", "e", 1), None),
        ("so is a guest", bid("guest-1", "e", 1), None),
        (
            "a maximum below the minimum",
            command(
                "a",
                "bob",
                Some("e"),
                Action::MaxBid {
                    maximum: 200,
                    salt: [7; 32],
                },
            ),
            Some("low"),
        ),
        ("too_big is not an early rejection", bid("bob", "e", u64::MAX), None),
        (
            "unknown may be created",
            command("b", "bob", Some("e"), Action::Bid { amount: 1 }),
            None,
        ),
        ("not a bid", command("a", "bob", Some("e"), Action::Resume), None),
    ];
    for (name, command, want) in rows {
        assert_eq!(early(&fixture, command), want, "{name}");
    }
    fixture.execute(1, command("a", "seller", None, Action::Pause { for_ms: None }));
    assert_eq!(
        early(&fixture, bid("bob", "e", 200)),
        Some("low"),
        "prices don't fall in a pause"
    );
    assert_eq!(early(&fixture, bid("bob", "e", 201)), None, "a pause ends");
    fixture.execute(
        2,
        command("a", "seller", None, Action::Cancel { reason: String::new() }),
    );
    assert_eq!(early(&fixture, bid("bob", "e", 900)), Some("closed"));
    assert_eq!(early(&fixture, bid("ann", "e", 900)), Some("closed"));
}
