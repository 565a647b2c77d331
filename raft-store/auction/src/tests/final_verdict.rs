//! Tests of `Shard::final_verdict`: the log never contradicts a replica's local verdict, however far the replica lags.

use super::*;

const LIMITS: RejectionLimits = RejectionLimits {
    per_actor_max: 2,
    retention_ms: 600_000,
};

/// A bid from a few users and ids, so that ids repeat and rejections accumulate.
fn any_bid(rng: &mut Rng, price: Money) -> Command {
    let user = rng.pick(&["ann", "bob", "cho"]);
    let key = format!("k{}", rng.below(40));
    let amount = (price + rng.below(8)).saturating_sub(3).max(1);
    let action = if rng.one_in(4) {
        Action::MaxBid {
            maximum: amount + rng.below(5),
            salt: [7; 32],
        }
    } else {
        Action::Bid { amount }
    };
    command("a", user, Some(&key), action)
}

/// Runs a random scenario, querying lagging replicas before each command is applied. Returns the number of final
/// verdicts, how many of them the log contradicts, and how many early rejections it contradicts.
fn contradictions(seed: u64) -> (usize, usize, usize) {
    let mut rng = Rng::new(seed);
    let mut terms = rush_terms();
    terms.time.rush = None;
    let mut fixture = TestShard::with_limits(LIMITS);
    let create = Action::Create(Box::new(definition(terms)));
    for action in [create, Action::Start { schedule_version: None }] {
        assert_eq!(fixture.execute(0, command("a", "seller", None, action)).outcome, Ok(()));
    }
    let mut lagging = vec![fixture.shard.clone()];
    let (mut verdicts, mut wrong, mut wrong_early) = (0, 0, 0);
    for at in 1..200 {
        let bid = any_bid(&mut rng, fixture.view().price);
        if at == 180 {
            fixture.execute(
                at,
                command("a", "seller", Some("end"), Action::Cancel { reason: "over".into() }),
            );
        }
        let early: Vec<_> = lagging.iter().map(|replica| replica.early_rejection(&bid)).collect();
        let final_verdicts: Vec<_> = lagging.iter().map(|replica| replica.final_verdict(&bid)).collect();
        let accepted = fixture.execute(at, bid).outcome.is_ok();
        let against = |verdict: &Verdict| verdict.outcome.is_ok() != accepted;
        verdicts += final_verdicts.iter().flatten().count();
        wrong += final_verdicts
            .iter()
            .flatten()
            .filter(|verdict| against(verdict))
            .count();
        wrong_early += early.iter().flatten().filter(|verdict| against(verdict)).count();
        lagging.push(fixture.shard.clone());
        if lagging.len() > 12 {
            // Drop a random replica, so that the lags vary.
            let gone = rng.below(11) as usize;
            lagging.remove(gone);
        }
    }
    (verdicts, wrong, wrong_early)
}

#[test]
fn lagging_replica_is_never_contradicted() {
    let (mut verdicts, mut wrong_early) = (0, 0);
    for seed in seeds(60) {
        let (returned, wrong, early) = contradictions(seed);
        assert_eq!(wrong, 0, "{}", replay_hint(seed, "lagging_replica_is_never"));
        verdicts += returned;
        wrong_early += early;
    }
    if std::env::var_os("AUCTION_SEED").is_none() {
        assert!(verdicts > 10_000, "{verdicts} local verdicts: too few to test them");
        assert!(
            wrong_early > 0,
            "the scenarios do not distinguish final verdicts from early rejections"
        );
    }
}

#[test]
fn accepted_id_keeps_its_verdict_after_being_outbid() {
    let mut fixture = TestShard::live(rush_terms());
    let first = command("a", "ann", Some("k"), Action::Bid { amount: 100 });
    assert_eq!(fixture.shard.final_verdict(&first), None, "it may win");
    assert_eq!(fixture.execute(1, first.clone()).outcome, Ok(()));
    assert_eq!(
        fixture
            .execute(2, command("a", "bob", Some("k"), Action::Bid { amount: 200 }))
            .outcome,
        Ok(())
    );
    let again = fixture.shard.final_verdict(&first).expect("known");
    assert_eq!((again.outcome, again.duplicate), (Ok(()), true));
    let other = command("a", "ann", Some("k2"), Action::Bid { amount: 100 });
    let rejected = fixture.shard.final_verdict(&other).expect("permanently too low");
    assert_eq!(rejected.outcome, Err(Reason::Low));
    assert_eq!(
        fixture
            .shard
            .final_verdict(&command("b", "ann", Some("k"), Action::Bid { amount: 1 })),
        None,
        "not here"
    );
}
