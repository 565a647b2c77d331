//! Tests of `Command::first_sent`: a command whose rejection may have expired is rejected again.

use super::*;
use crate::mutant::{Mutant, Mutants};
use std::collections::BTreeSet;

const MINUTE: u64 = 60_000;

fn bid(key: Option<&str>, sent: Option<u64>, amount: Money) -> Command {
    let mut bid = command("a", "bob", key, Action::Bid { amount });
    bid.first_sent = sent.map(ShardTime);
    bid
}

/// A long auction at price 500, on a shard with rules version 2.
fn live() -> TestShard {
    let mut terms = rush_terms();
    (terms.duration_ms, terms.time.rush) = (86_400_000, None);
    let mut fixture = TestShard::live(terms);
    fixture.shard.raise_rules(2);
    fixture.execute(0, command("a", "ann", Some("first"), Action::Bid { amount: 500 }));
    fixture
}

/// Checks the verdict for a bid of `amount` that was first sent at `sent` and executes at `at`. `before` is the time
/// and amount of an earlier attempt with the same id.
#[track_caller]
fn check(before: Option<(u64, Money)>, at: u64, sent: Option<u64>, amount: Money, want: Result<(), Reason>) {
    let mut fixture = live();
    if let Some((then, amount)) = before {
        fixture.execute(then, bid(Some("k"), Some(0), amount));
    }
    let again = bid(Some("k"), sent, amount);
    fixture.tick(at);
    let early = fixture.shard.early_rejection(&again);
    let known = fixture
        .shard
        .lookup_command(&again.auction, &again.actor.id, &id("k"), body_hash(&again.action));
    let before = fixture.shard.snapshot();
    let verdict = fixture.execute(at, again.clone());
    assert_eq!(verdict.outcome, want);
    if let (Some(early), None) = (early, known) {
        let low = amount <= 500 && early.outcome == Err(Reason::Low);
        assert!(early.outcome == want || low, "early rejection: {early:?}");
    }
    if want == Err(Reason::Expired) {
        let (early, anywhere) = (
            fixture.shard.early_rejection(&again),
            fixture.shard.final_verdict(&again),
        );
        assert_eq!(early, anywhere, "the early rejection equals the final verdict");
        let reason = if amount <= 500 { Reason::Low } else { Reason::Expired };
        assert_eq!(early.map(|v| v.outcome), Some(Err(reason)));
        assert_eq!(
            fixture.shard.snapshot().auctions,
            before.auctions,
            "no record, no change"
        );
    }
}

#[test]
fn command_older_than_the_retention_is_expired() {
    let (min, s) = (MINUTE, 1_000);
    let expired = Err(Reason::Expired);
    // No earlier attempt.
    check(None, 10 * min - 2 * s, Some(0), 900, Ok(()));
    check(None, 10 * min - s - 1, Some(0), 900, Ok(()));
    check(None, 10 * min - s, Some(0), 900, expired);
    check(None, 10 * min, Some(0), 900, expired);
    check(None, 10 * min + s, Some(0), 900, expired);
    // A missing, future or recent enough `first_sent` makes the command count as new.
    check(None, 10 * min, None, 900, Ok(()));
    check(None, 10 * min, Some(u64::MAX), 900, Ok(()));
    check(None, 10 * min, Some(2 * s), 900, Ok(()));
    // The early check reports `low` first, because the bidder can act on that.
    check(None, 10 * min, Some(0), 1, expired);
}

#[test]
fn stored_verdict_is_returned_regardless_of_age() {
    let (min, s) = (MINUTE, 1_000);
    // Rejected as too low at 0:05, and recorded until 10:05.
    check(Some((5 * s, 1)), 10 * min + 4 * s, Some(0), 1, Err(Reason::Low));
    check(Some((5 * s, 1)), 10 * min + 4 * s, Some(0), 900, Err(Reason::DupBody));
    check(Some((5 * s, 1)), 10 * min + 6 * s, Some(0), 900, Err(Reason::Expired));
    // An accepted id never expires.
    check(Some((5 * s, 900)), 30 * min, Some(0), 900, Ok(()));
    check(Some((5 * s, 900)), 30 * min, Some(0), 901, Err(Reason::DupBody));
}

#[test]
fn first_sent_is_ignored_under_rules_v1_and_without_an_id() {
    let mut fixture = live();
    fixture.tick(20 * MINUTE);
    assert_eq!(fixture.execute(20 * MINUTE, bid(None, Some(0), 900)).outcome, Ok(()));
    fixture.execute(20 * MINUTE, command("a", "ann", None, Action::Bid { amount: 950 }));
    fixture.shard.rules = 1;
    let (old, undated) = (bid(Some("k"), Some(0), 2_000), bid(Some("k"), None, 2_000));
    let mut other = TestShard {
        shard: fixture.shard.clone(),
        entry_seq: fixture.entry_seq,
    };
    assert_eq!(fixture.shard.early_rejection(&old), None);
    assert_eq!(fixture.shard.final_verdict(&old), None);
    assert_eq!(fixture.execute(20 * MINUTE, old).outcome, Ok(()));
    // Under rules version 1, `first_sent` has no effect on the state.
    other.execute(20 * MINUTE, undated);
    assert_eq!(other.shard.digest(), fixture.shard.digest());
}

#[test]
fn expired_create_makes_no_auction() {
    let mut fixture = live();
    let mut late = command(
        "b",
        "seller",
        Some("c"),
        Action::Create(Box::new(definition(rush_terms()))),
    );
    late.first_sent = Some(ShardTime(0));
    assert_eq!(fixture.execute(10 * MINUTE, late.clone()).outcome, Err(Reason::Expired));
    late.first_sent = Some(ShardTime(9 * MINUTE));
    assert_eq!(fixture.execute(10 * MINUTE, late).outcome, Ok(()));
}

/// A short retention, so that many ids outlive it.
const LIMITS: RejectionLimits = RejectionLimits {
    per_actor_max: 1_000,
    retention_ms: 4_000,
};

/// A command that is being retried, and the outcomes that its attempts have had.
struct RetriedCommand {
    command: Command,
    accepted: bool,
    rejected: bool,
}

/// Simulates bidders who retry on any replica after any delay, with a `first_sent` that is up to a second late. Returns
/// the number of ids that were both accepted and rejected, and the number of attempts rejected as expired.
fn conflicting_verdicts(seed: u64, mutant: Option<Mutant>) -> (usize, usize) {
    let mut rng = Rng::new(seed);
    let mut terms = rush_terms();
    (terms.duration_ms, terms.time.rush) = (86_400_000, None);
    let mut fixture = TestShard::with_limits(LIMITS);
    fixture.shard.mutants = Mutants { enabled: mutant };
    fixture.shard.raise_rules(2);
    let create = Action::Create(Box::new(definition(terms)));
    for action in [create, Action::Start { schedule_version: None }] {
        assert_eq!(fixture.execute(0, command("a", "seller", None, action)).outcome, Ok(()));
    }
    let (mut lagging, mut sent, mut at, mut expired) = (fixture.shard.clone(), Vec::<RetriedCommand>::new(), 0, 0);
    for n in 0..400 {
        at += rng.pick(&[1, 50, 700, 2_500]);
        match rng.below(10) {
            // A pause rejects bids that a later retry could win with.
            0 => {
                fixture.execute(
                    at,
                    command(
                        "a",
                        "seller",
                        None,
                        Action::Pause {
                            for_ms: Some(1_000 + rng.below(3_000)),
                        },
                    ),
                );
            }
            1 => lagging = fixture.shard.clone(),
            _ => {}
        }
        if sent.is_empty() || rng.one_in(3) {
            let (user, amount) = (rng.pick(&["ann", "bob"]), fixture.view().price + 1 + rng.below(40));
            let mut command = command("a", user, Some(&format!("k{n}")), Action::Bid { amount });
            command.first_sent = Some(ShardTime(at + rng.below(999)));
            sent.push(RetriedCommand {
                command,
                accepted: false,
                rejected: false,
            });
        }
        let newest = sent.len() as u64 - 1;
        let one = &mut sent[(newest - rng.below(newest + 1).min(rng.below(newest + 1))) as usize];
        let replica = if rng.one_in(2) { &lagging } else { &fixture.shard };
        let outcome = match replica.final_verdict(&one.command) {
            Some(verdict) => verdict.outcome,
            None => fixture.execute(at, one.command.clone()).outcome,
        };
        expired += usize::from(outcome == Err(Reason::Expired));
        (one.accepted, one.rejected) = (one.accepted || outcome.is_ok(), one.rejected || outcome.is_err());
    }
    (sent.iter().filter(|one| one.accepted && one.rejected).count(), expired)
}

#[test]
fn rejected_id_is_never_accepted_later() {
    let mut expired = 0;
    for seed in seeds(120) {
        let (conflicts, old) = conflicting_verdicts(seed, None);
        assert_eq!(conflicts, 0, "{}", replay_hint(seed, "rejected_id_is_never"));
        expired += old;
    }
    if std::env::var_os("AUCTION_SEED").is_none() {
        assert!(expired > 1_000, "{expired} expired: too few to test expiry");
        for mutant in [Mutant::IgnoresFirstSent, Mutant::ExpiresRejectionsEarly] {
            let found: BTreeSet<u64> = (0..120)
                .filter(|&seed| conflicting_verdicts(seed, Some(mutant)).0 > 0)
                .collect();
            assert!(found.len() > 20, "{mutant:?} is caught by {found:?} only");
        }
    }
}
