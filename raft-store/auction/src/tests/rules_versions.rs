//! Tests of rules versions: an auction keeps the version that it went live with, whichever build applies its log.

use super::*;

fn start(fixture: &mut TestShard, auction: &str, at: u64) {
    let create = Action::Create(Box::new(definition(rush_terms())));
    assert_eq!(
        fixture.execute(at, command(auction, "seller", None, create)).outcome,
        Ok(())
    );
    let start = Action::Start { schedule_version: None };
    assert_eq!(
        fixture.execute(at, command(auction, "seller", None, start)).outcome,
        Ok(())
    );
}

fn bid(fixture: &mut TestShard, auction: &str, at: u64, amount: u64) -> Result<(), Reason> {
    fixture
        .execute(at, command(auction, "ann", None, Action::Bid { amount }))
        .outcome
}

#[test]
fn an_auction_keeps_the_rules_that_it_went_live_with() {
    let mut fixture = TestShard::new();
    start(&mut fixture, "before", 0);
    let before = fixture.shard.digest();
    fixture.shard.raise_rules(1);
    assert_eq!(
        fixture.shard.digest(),
        before,
        "raising to the current version changes nothing"
    );
    fixture.shard.raise_rules(RULES_VERSION + 1);
    assert_eq!(
        fixture.shard.rules(),
        RULES_VERSION,
        "never beyond what this code knows"
    );
    start(&mut fixture, "after", 1_000);
    // More than a thousand times the minimum next bid of 100.
    let jump = 100_001;
    assert_eq!(
        bid(&mut fixture, "before", 1_001, jump),
        Ok(()),
        "went live under rules version 1"
    );
    let newest = if cfg!(feature = "next") {
        Err(Reason::TooBig)
    } else {
        Ok(())
    };
    assert_eq!(bid(&mut fixture, "after", 1_002, jump), newest);

    fixture.shard.raise_rules(1);
    assert_eq!(fixture.shard.rules(), RULES_VERSION, "never back");
    let restored = Shard::from_snapshot(RejectionLimits::default(), fixture.shard.snapshot()).unwrap();
    assert_eq!(restored.digest(), fixture.shard.digest(), "a snapshot keeps them");
    assert_eq!(restored.rules(), fixture.shard.rules());
}

#[test]
fn snapshot_with_newer_rules_is_rejected() {
    let mut fixture = TestShard::new();
    start(&mut fixture, "a", 0);
    let good = fixture.shard.snapshot();
    let (mut shard, mut auction) = (good.clone(), good.clone());
    shard.rules = RULES_VERSION + 1;
    auction.auctions[0].rules = RULES_VERSION + 1;
    assert!(Shard::from_snapshot(RejectionLimits::default(), good).is_ok());
    for snapshot in [shard, auction] {
        let error = Shard::from_snapshot(RejectionLimits::default(), snapshot).unwrap_err();
        assert_eq!(
            error,
            InvalidSnapshot("the rules version is newer than this build supports")
        );
    }
}

#[test]
fn replicas_that_miss_the_change_of_rules_differ_in_their_digest() {
    let (mut raised, mut missed) = (TestShard::new(), TestShard::new());
    raised.shard.raise_rules(2);
    for fixture in [&mut raised, &mut missed] {
        start(fixture, "a", 0);
    }
    assert_ne!(raised.shard.digest(), missed.shard.digest());
}
