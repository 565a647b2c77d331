//! The notices of an auction's result, for more bidders than one job serves, under faults.

use crate::{
    checkers::{decode, decode_put},
    workload::{Plan, SETTLE_MS},
    world::{Config, id, simulate, sleep_ms},
};
use auction::{Action, Id};
use commerce::inbox::{ActivityKind, InboxEntry, fan_out::Audience};
use serde_json::json;
use std::collections::BTreeMap;

const BIDDERS: u64 = 450;

fn bidder(lot: &str, rank: u64) -> Id {
    id(&format!("m-{lot}-{rank}"))
}

#[test]
fn each_losing_maximum_is_told_exactly_once_through_crashes_and_leader_changes() {
    for seed in [0, 1] {
        let world = simulate(Config::of_seed(seed), async |world| {
            let seller = id("m-sue");
            world.register_seller(&seller).await;
            for lot in ["sold", "canceled"] {
                world.open_lot(&id(lot), &seller, &[], 0);
                for rank in 1..=BIDDERS {
                    let (maximum, salt) = (rank * 10_000, [0; 32]);
                    let bid = Action::MaxBid { maximum, salt };
                    world.submit(&id(lot), &bidder(lot, rank), bid).unwrap();
                }
            }
            let mut plan = Plan::new(world);
            plan.at(1_000..=1_000, async move |world| {
                let reason = "Broken".into();
                world
                    .submit(&id("canceled"), &seller, Action::Cancel { reason })
                    .unwrap();
            });
            plan.run_with_faults(0, 120_000).await;
            sleep_ms(SETTLE_MS).await;
        });
        let state = world.state();
        let is_result = |kind| matches!(kind, ActivityKind::LotLost | ActivityKind::LotCanceled);
        let mut told = BTreeMap::new();
        for record in state.of_kind("inbox_entry") {
            let InboxEntry { activity, number, .. } = decode(record);
            if is_result(activity.kind) {
                assert_eq!(number, 1, "seed {seed}: {} was told again", record.partition);
                told.insert(record.partition.clone(), activity.kind);
            }
        }
        let lost = (1..BIDDERS).map(|rank| (bidder("sold", rank), ActivityKind::LotLost));
        let canceled = (1..=BIDDERS).map(|rank| (bidder("canceled", rank), ActivityKind::LotCanceled));
        assert!(
            told == lost.chain(canceled).collect(),
            "seed {seed}: {} were told",
            told.len()
        );
        let writes = state.log.iter().flat_map(|applied| &applied.commit.writes);
        let entries = writes.filter(|write| write.kind == "inbox_entry");
        let results = entries.filter_map(decode_put::<InboxEntry>);
        assert_eq!(
            results.filter(|entry| is_result(entry.activity.kind)).count(),
            told.len()
        );
    }
}

#[test]
fn the_stored_form_of_an_auctions_audience_is_stable() {
    let stored = json!({"auction": "jar", "close_seq": 9, "winner_ids": ["m-ann"]});
    let audience: Audience = serde_json::from_value(stored.clone()).unwrap();
    assert_eq!(json!(audience), stored);
}
