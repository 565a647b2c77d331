//! The migration of the card orders that releases 0.3.0 and 0.4.0 have stored.
//!
//! Each file in `stored` has the elapsed milliseconds, the processor's books, and then one line for each record: its
//! kind, partition, name and value, separated by tabs. A job's value starts with its due time. Never change these files.

use super::{Decisions, assert_no_failures, operator, scripts, survives_restore};
use crate::{
    restores::{HOUR_MS, assert_books_agree, assert_settled, line},
    scripts::{BUYER, SELLER},
    world::{Config, NODES, START_MS, World, id, simulate, sleep_ms},
};
use auction::Id;
use commerce::{orders::model::LineState, ports::cards::Chargeback};
use marketplace::{
    outbox::{JOB_KIND, MARKER_KIND, job_value},
    record::{Change, RecordCommit, RecordTable},
};
use std::sync::Arc;

const STATES_OF_0_3_0: &str = include_str!("stored/states-0.3.0.golden");
/// The seller has also been paid a credit.
const STATES_OF_0_4_0: &str = include_str!("stored/states-0.4.0.golden");
const CREDIT: i64 = 3_000;
/// A payout is due, and a later order has lost a chargeback after its refund.
const LOSS_OF_0_3_0: &str = include_str!("stored/loss-0.3.0.golden");
/// When the first auction of each file opened. An order has the hash of its auction's history, which includes that time.
const OPENED_MS: u64 = 1_000;
const CARDLESS_BUYER: &str = "m-cat";
/// Each lot is named after what has happened to it. Its state is the one before and after the upgrade.
const LOTS: [(&str, LineState); 17] = {
    use LineState::*;
    [
        ("declined", AwaitingPayment),
        ("on-page", AwaitingPayment),
        ("canceled", Canceled),
        ("paid", Paid),
        ("shipped", Shipped),
        ("disputed", Disputed),
        ("payout-due", Delivered),
        ("paid-out", Delivered),
        ("refunded", Refunded),
        ("partly-reversed", Delivered),
        ("reversed", Refunded),
        ("chargeback-open", Disputed),
        ("chargeback-won", Delivered),
        ("chargeback-lost", Refunded),
        ("lost-after-refund", Refunded),
        ("dashboard-refund", Paid),
        ("reversal-refused", RefundDue),
    ]
};

fn hold_of(world: &World, lot: &Id) -> String {
    let state = world.state();
    let mut charges = state.processor.charges();
    charges
        .find(|(_, charge)| charge.lots[0].auction == *lot)
        .unwrap()
        .0
        .clone()
}

/// Waits until the first auction opens, and keeps this release from handing over any sale.
async fn begin_auctions(world: &World) {
    world.state().has_stopped_jobs = true;
    world.register(&id(SELLER));
    sleep_ms(OPENED_MS).await;
}

/// Replaces all records and the processor's books by those of a file, and starts the nodes on them.
async fn start_on(world: &Arc<World>, stored: &str) {
    let mut lines = stored.lines();
    sleep_ms(lines.next().unwrap().parse::<u64>().unwrap() - world.elapsed_ms()).await;
    world.state().processor = serde_json::from_str(lines.next().unwrap()).unwrap();
    world.state().log.clear();
    for shard in &mut world.state().shards {
        shard.replica.records = RecordTable::default();
    }
    // A shard with its marker refuses to store an order outside a transaction.
    let mut records = Vec::from_iter(lines);
    records.sort_by_key(|record| record.starts_with(MARKER_KIND));
    for record in records {
        let [kind, partition, name, value] = Vec::from_iter(record.split('\t'))[..] else {
            panic!("not a record: {record}")
        };
        let value = match value.split_once(' ').filter(|_| kind == JOB_KIND) {
            Some((due_ms, body)) => job_value(due_ms.parse().unwrap(), body.as_bytes()),
            None => value.as_bytes().into(),
        };
        let writes = vec![commerce::records::write(kind, name, None, Change::Put(value))];
        let partition = id(partition);
        assert!(world.commit(RecordCommit { partition, writes }, None));
    }
    world.state().has_stopped_jobs = false;
    (0..NODES).for_each(|node| world.restart(node));
}

async fn start_with_every_state(world: &Arc<World>, stored: &str) {
    begin_auctions(world).await;
    for (buyer, lots) in [(CARDLESS_BUYER, &LOTS[..3]), (BUYER, &LOTS[3..])] {
        for (lot, _) in lots {
            world.open_lot(&id(lot), &id(SELLER), &[id(buyer)], 5_000);
        }
    }
    world.close_lots().await;
    start_on(world, stored).await;
    if stored == STATES_OF_0_4_0 {
        world.state().decisions = Decisions {
            grants: vec![(id(SELLER), START_MS, CREDIT)],
            totals: [(id(SELLER), (CREDIT, 0))].into(),
            ..Decisions::default()
        };
    }
}

fn config(seed: u64) -> Config {
    Config {
        seed,
        payout_delay_ms: HOUR_MS,
        ship_within_ms: HOUR_MS,
        complete_after_ms: HOUR_MS,
        ..scripts::config()
    }
}

fn migrate_every_state(config: Config, stored: &str, has_faults: bool) -> Arc<World> {
    simulate(config, async |world| {
        start_with_every_state(world, stored).await;
        let states = || LOTS.map(|(lot, _)| (lot, line(world, &id(lot)).state()));
        assert_eq!(states(), LOTS);
        let movements = world.state().processor.movements.clone();

        world.state().has_faults = has_faults;
        sleep_ms(90_000).await;
        world.state().has_faults = false;
        sleep_ms(510_000).await;
        assert_eq!(states(), LOTS);
        assert_eq!(
            world.state().processor.movements,
            movements,
            "the migration has moved money"
        );
        if stored == STATES_OF_0_3_0 {
            assert_eq!(line(world, &id("dashboard-refund")).refunded(), 2_000);
            for order in world.state().orders() {
                // The accounts of an order that was never paid do not change.
                let first = &order.lines[0];
                assert_eq!(order.is_v1(), first.buyer == id(CARDLESS_BUYER), "{}", first.auction);
                assert_eq!(first.terms.deadlines, None);
            }
            assert_books_agree(world);
        }

        let open = hold_of(world, &id("chargeback-open"));
        world.with_processor(|processor| processor.decide_dispute(&open, Chargeback::Lost));
        // The lots of release 0.4.0 have its default deadlines, so an unshipped one is refunded after 44 days.
        let wait_hours = if stored == STATES_OF_0_4_0 { 45 * 24 } else { 2 };
        sleep_ms(wait_hours * HOUR_MS).await;
        operator::wind_down(world).await;
        assert_settled(world).await;
    })
}

#[test]
fn card_orders_in_every_state_migrate_and_still_balance() {
    let worlds = [STATES_OF_0_3_0, STATES_OF_0_4_0].map(|stored| migrate_every_state(config(0), stored, false));
    assert_no_failures(&worlds, survives_restore);
}

#[test]
fn card_orders_migrate_under_faults() {
    let seeds = crate::seeds().step_by(4);
    let worlds = seeds.map(|seed| migrate_every_state(config(seed), STATES_OF_0_3_0, true));
    assert_no_failures(&Vec::from_iter(worlds), survives_restore);
}

#[test]
fn a_refund_that_an_older_release_left_waiting_gets_its_deadline() {
    for stored in [STATES_OF_0_3_0, STATES_OF_0_4_0] {
        let config = Config {
            has_policy: true,
            ..config(0)
        };
        simulate(config, async |world| {
            start_with_every_state(world, stored).await;
            sleep_ms(2 * super::policy::small_limits().refund_deadline_ms).await;
            assert_eq!(line(world, &id("reversal-refused")).state(), LineState::Refunded);
        });
    }
}

#[test]
fn the_migration_posts_a_later_orders_loss_before_it_requests_a_payout() {
    let config = Config {
        payout_delay_ms: 60_000,
        ..scripts::config()
    };
    simulate(config, async |world| {
        begin_auctions(world).await;
        let due = scripts::sell(world, "due").await;
        scripts::sell(world, "lost-after-refund").await;
        start_on(world, LOSS_OF_0_3_0).await;
        assert!(!line(world, &due).is_paid_out());
        sleep_ms(600_000).await;
        assert!(line(world, &due).is_paid_out());
        assert_eq!(world.state().processor.accounts[&id(SELLER)].balance, 0);
    });
}
