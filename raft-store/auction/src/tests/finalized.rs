//! Tests of finalized auctions: when they are finalized, their verdicts, and that paging is invisible.

use super::*;
use crate::tests::batching::{LIMITS, batch, scenario};
use std::{collections::BTreeMap, sync::Arc};

/// A shard with the newest rules version and a live auction `a`.
fn live() -> TestShard {
    let mut fixture = TestShard::with_limits(LIMITS);
    fixture.shard.raise_rules(RULES_VERSION);
    open(&mut fixture, "a", 0);
    fixture
}

fn open(fixture: &mut TestShard, auction: &str, at: u64) {
    let create = Action::Create(Box::new(definition(rush_terms())));
    let start = Action::Start { schedule_version: None };
    for (key, action) in [("create", create), ("start", start)] {
        assert_eq!(
            fixture
                .execute(at, command(auction, "seller", Some(key), action))
                .outcome,
            Ok(())
        );
    }
}

fn cancel(auction: &str) -> Command {
    command(auction, "op", Some("end"), Action::Cancel { reason: "over".into() })
}

fn bid(auction: &str, user: &str, key: &str, amount: u64) -> Command {
    command(auction, user, Some(key), Action::Bid { amount })
}

fn streams() -> (Action, Action) {
    let stream = id("s1");
    let up = Action::StreamUp {
        node: 1,
        stream: stream.clone(),
    };
    (up, Action::StreamDown { stream })
}

#[test]
fn auction_is_finalized_once_nothing_can_change_it() {
    let (up, down) = streams();
    let mut fixture = live();
    fixture.execute(1, command("a", "system", Some("up"), up.clone()));
    assert_eq!(
        fixture.execute(2, bid("a", "ann", "low", 1)).outcome,
        Err(Reason::Low),
        "remembered until 2,002"
    );
    assert_eq!(fixture.execute(3, cancel("a")).outcome, Ok(()));
    let finalized = |fixture: &TestShard| fixture.shard.finalized_count();
    assert_eq!(finalized(&fixture), 0, "a stream is up and a rejection is stored");
    assert_eq!(
        fixture.execute(4, command("a", "system", Some("d"), down)).outcome,
        Ok(())
    );
    assert_eq!(finalized(&fixture), 0, "a rejection is stored");
    let again = command("a", "system", Some("up2"), up);
    assert_eq!(
        fixture.execute(5, again).outcome,
        Err(Reason::Closed),
        "no stream comes back"
    );
    let low = fixture.execute(6, bid("a", "ann", "low", 1));
    assert_eq!(
        (low.outcome, low.duplicate),
        (Err(Reason::Low), true),
        "its first verdict"
    );
    fixture.apply(ShardEntry {
        at: ShardTime(2_500),
        backlog: vec![(id("a"), ShardTime(7))],
        ..ShardEntry::default()
    });
    assert_eq!(finalized(&fixture), 0, "its watermark is behind");
    fixture.tick(2_501);
    assert_eq!(finalized(&fixture), 1);
    assert_eq!(fixture.view().phase, Phase::Closed(Outcome::Cancelled));
}

#[test]
fn finalized_auction_rejects_commands_without_recording_them() {
    let (up, down) = streams();
    let mut fixture = live();
    assert_eq!(fixture.execute(3, cancel("a")).outcome, Ok(()));
    let view = fixture.view();
    // Rejections leave no record, so the state must not change.
    let before = fixture.shard.snapshot().auctions;
    for (command, reason) in [
        (bid("a", "ann", "low", 1), Reason::Closed),
        (bid("a", "ann", "new", 500), Reason::Closed),
        (command("a", "system", Some("up3"), up), Reason::Closed),
        (command("a", "system", Some("d3"), down), Reason::Closed),
        (
            command(
                "a",
                "bob",
                Some("c"),
                Action::Create(Box::new(definition(rush_terms()))),
            ),
            Reason::Taken,
        ),
    ] {
        let verdict = fixture.execute(2_600, command.clone());
        assert_eq!(
            (verdict.outcome, verdict.duplicate),
            (Err(reason), false),
            "{command:?}"
        );
        assert_eq!(
            fixture.shard.early_rejection(&command).map(|v| v.outcome),
            Some(Err(reason)),
            "also as an early rejection"
        );
        assert_eq!(
            fixture.shard.final_verdict(&command).map(|v| v.outcome),
            Some(Err(reason)),
            "on any replica"
        );
    }
    let known = fixture.execute(2_700, cancel("a"));
    assert_eq!((known.outcome, known.duplicate), (Ok(()), true));
    let other = command("a", "op", Some("end"), Action::Resume);
    assert_eq!(fixture.execute(2_800, other).outcome, Err(Reason::DupBody));
    assert_eq!(fixture.shard.snapshot().auctions, before);
    assert_eq!((fixture.view(), fixture.shard.clamped()), (view, 0));
}

#[test]
fn closed_auctions_are_finalized_when_rules_are_raised_from_v1() {
    let mut fixture = TestShard::with_limits(LIMITS);
    for auction in ["b", "a", "c"] {
        open(&mut fixture, auction, 0);
        fixture.execute(1, cancel(auction));
    }
    open(&mut fixture, "d", 2);
    fixture.tick(10_000);
    assert_eq!(fixture.shard.finalized_count(), 0);
    fixture.shard.raise_rules(RULES_VERSION);
    let order: Vec<String> = fixture
        .shard
        .warm()
        .map(|finalized| finalized.id().to_string())
        .collect();
    assert_eq!(order, ["a", "b", "c"], "in order of id");
    assert_eq!(fixture.shard.count(), (4, 1));
    assert_eq!(fixture.shard.views().count(), 4);
}

#[test]
fn page_out_takes_the_lowest_number_and_page_in_is_temporary() {
    let mut fixture = live();
    for auction in ["b", "c"] {
        open(&mut fixture, auction, 1);
        fixture.execute(2, cancel(auction));
    }
    let digest = fixture.shard.digest();
    assert!(fixture.shard.page_out(1).is_none(), "not the lowest");
    let b = fixture.shard.page_out(0).expect("the lowest");
    assert!(fixture.shard.page_out(0).is_none(), "gone already");
    assert!(fixture.shard.page_out(7).is_none(), "never was");
    assert_eq!((fixture.shard.cold().count, fixture.shard.digest()), (1, digest));
    assert!(!fixture.shard.is_in_memory(&id("b")) && fixture.shard.view(&id("b")).is_none());
    fixture.shard.page_in(b.clone());
    fixture.shard.page_in(b);
    assert_eq!(
        fixture.shard.view(&id("b")).map(|view| view.phase),
        Some(Phase::Closed(Outcome::Cancelled))
    );
    assert_eq!(
        fixture.shard.snapshot().auctions.len(),
        2,
        "a paged-in auction is not in the snapshot: {:?}",
        fixture.shard.cold()
    );
    assert_eq!(fixture.execute(3, bid("b", "ann", "k", 9)).outcome, Err(Reason::Closed));
    assert!(fixture.shard.evict_paged_in(1).is_none(), "not paged in");
    assert!(fixture.shard.evict_paged_in(0).is_some());
    assert!(fixture.shard.evict_paged_in(0).is_none());
    assert!(!fixture.shard.is_in_memory(&id("b")));
}

#[test]
fn inconsistent_finalized_snapshots_are_rejected() {
    let mut fixture = live();
    open(&mut fixture, "b", 1);
    for auction in ["a", "b"] {
        fixture.execute(2, cancel(auction));
    }
    let change = |change: fn(&mut ShardSnapshot)| {
        let mut snapshot = fixture.shard.snapshot();
        change(&mut snapshot);
        Shard::from_snapshot(LIMITS, snapshot).map(|shard| shard.digest() == fixture.shard.digest())
    };
    assert_eq!(change(|_| {}), Ok(true));
    assert_eq!(
        change(|p| p.auctions.swap(0, 1)),
        Err(InvalidSnapshot("finalized auctions are not numbered consecutively"))
    );
    assert_eq!(
        change(|p| p.cold.count = 1),
        Err(InvalidSnapshot("finalized auctions are not numbered consecutively"))
    );
    assert_eq!(
        change(|p| p.auctions[1].id = id("a")),
        Err(InvalidSnapshot("duplicate auction id"))
    );
    assert_eq!(
        change(|p| p.auctions[1].phase = Phase::Live),
        Err(InvalidSnapshot("a finalized auction can still change"))
    );
    assert_eq!(change(|p| p.auctions[1].price += 1), Ok(false), "the digest differs");
    assert_eq!(
        change(|p| p.cold.sum = p.cold.sum.plus(&[1; 32])),
        Ok(false),
        "the digest differs"
    );
}

#[test]
fn digest_sums_carry() {
    let mut one = [0; 32];
    one[0] = 1;
    let most = DigestSum([0xff; 32]);
    assert_eq!(most.plus(&one), DigestSum([0; 32]));
    let mut half = [0; 32];
    half[15] = 0x80;
    let mut whole = [0; 32];
    whole[16] = 1;
    assert_eq!(DigestSum(half).plus(&half), DigestSum(whole));
}

/// A replica that pages auctions out at random to an in-memory store.
struct PagingReplica {
    shard: Shard,
    store: BTreeMap<u64, AuctionSnapshot>,
}

impl PagingReplica {
    fn apply(&mut self, entry: &ShardEntry, skips_page_in: bool) -> ApplyResult {
        let mut paged_in = Vec::new();
        for stamped in &entry.commands {
            let auction_id = &stamped.command.auction;
            let Some(snapshot) = self.store.values().find(|snapshot| snapshot.id == *auction_id) else {
                continue;
            };
            let number = snapshot.finalized.unwrap();
            if number < self.shard.cold().count && !self.shard.is_in_memory(auction_id) && !skips_page_in {
                self.shard
                    .page_in(Arc::new(FinalizedAuction::from_snapshot(snapshot.clone()).unwrap()));
                paged_in.push(number);
            }
        }
        let applied = self.shard.apply(entry);
        for number in paged_in {
            assert!(self.shard.evict_paged_in(number).is_some());
        }
        applied
    }

    /// Pages some auctions out and sometimes restores the shard from a snapshot, keeping the store.
    fn page_out_some(&mut self, rng: &mut Rng) {
        let most = rng.below(3) as usize;
        let warm: Vec<Arc<FinalizedAuction>> = self.shard.warm().take(most).cloned().collect();
        for finalized in warm {
            self.store.insert(finalized.number(), finalized.snapshot());
            assert!(self.shard.page_out(finalized.number()).is_some());
        }
        if rng.one_in(8) {
            let snapshot = self.shard.snapshot();
            let restored = Shard::from_snapshot(LIMITS, snapshot.clone()).unwrap();
            assert_eq!(
                (restored.snapshot(), restored.digest()),
                (snapshot, self.shard.digest())
            );
            self.shard = restored;
        }
    }
}

/// The first difference between a replica that never pages and one that does, and the number paged out.
fn difference(seed: u64, skips_page_in: bool) -> (Option<String>, u64) {
    let rng = &mut Rng::new(seed ^ 0xc01d);
    let log = batch(&scenario(seed), seed);
    let raised = rng.below(1 + log.len() as u64 / 2) as usize;
    let mut reference = Shard::new(LIMITS);
    let mut paging = PagingReplica {
        shard: Shard::new(LIMITS),
        store: BTreeMap::new(),
    };
    for (i, entry) in log.iter().enumerate() {
        if i == raised {
            reference.raise_rules(RULES_VERSION);
            paging.shard.raise_rules(RULES_VERSION);
        }
        if reference.apply(entry) != paging.apply(entry, skips_page_in) {
            return (Some(format!("entry {i} gave a different result")), 0);
        }
        if reference.digest() != paging.shard.digest() {
            return (Some(format!("after entry {i} the digests differ")), 0);
        }
        paging.page_out_some(rng);
    }
    // Merge the cold auctions back in, as a backup does.
    let mut snapshot = paging.shard.snapshot();
    let cold = paging
        .store
        .range(..snapshot.cold.count)
        .map(|(_, snapshot)| snapshot.clone());
    let (finalized, mut unfinalized): (Vec<_>, Vec<_>) =
        snapshot.auctions.into_iter().partition(|p| p.finalized.is_some());
    unfinalized.extend(cold.chain(finalized));
    (snapshot.auctions, snapshot.cold) = (unfinalized, ColdSummary::default());
    let whole = Shard::from_snapshot(LIMITS, snapshot).unwrap();
    let same = whole.digest() == reference.digest() && whole.snapshot() == reference.snapshot();
    (
        (!same).then(|| "cold and in-memory auctions do not add up to the reference".into()),
        paging.shard.cold().count,
    )
}

#[test]
fn paging_does_not_affect_verdicts_or_digest() {
    let mut cold = 0;
    for seed in seeds(300) {
        let (difference, paged) = difference(seed, false);
        assert_eq!(difference, None, "{}", replay_hint(seed, "paging_does_not_affect"));
        cold += paged;
    }
    assert!(
        cold > 100 || std::env::var_os("AUCTION_SEED").is_some(),
        "{cold} paged out: too few to test paging"
    );
}

#[test]
fn apply_without_page_in_is_detected() {
    let caught = (0..300).find(|&seed| difference(seed, true).0.is_some());
    assert!(caught.is_some(), "not in 300 scenarios");
}
