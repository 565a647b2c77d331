//! Restores all shards to one moment, after which they skip the scan of their sales.

use super::{
    SELLER, SETTLE_MS, TRADE_MS, assert_clean, buy, check, codes, config, create_shows, open, register_users, trade,
    try_check_from,
};
use crate::{
    restores::{back_up, restore_cut},
    world::{Config, SHARDS, World, id, shard_of, simulate, sleep_ms},
};
use auction::Id;
use commerce::check::{Code, Cursor, Report};

/// Opens a lot outside its seller's shard.
async fn open_remote_lot(world: &World) -> Id {
    register_users(world).await;
    let mut lots = (0..).map(|number| id(&format!("lot{number}")));
    let lot = lots.find(|lot| shard_of(lot) != shard_of(&id(SELLER))).unwrap();
    open(world, &lot);
    sleep_ms(SETTLE_MS).await;
    lot
}

/// Waits for the shards as `admin restore` does, and asserts whether they and the check went through all sales.
async fn check_after_restore(world: &World, expects_scan: bool) -> Report {
    let report = try_check_from(world, Cursor::after_restore(), None).await.unwrap();
    let state = world.state();
    let since = &state.log[state.restores.last().unwrap().0..];
    let mut writes = since.iter().flat_map(|applied| &applied.commit.writes);
    let has_scanned = writes.any(|write| write.name.contains("sales.scan_shard"));
    assert_eq!(has_scanned, expects_scan, "seed {}", world.config.seed);
    assert_eq!(report.skips_history, !expects_scan);
    report
}

#[test]
fn any_moment_of_a_busy_site_gets_all_its_orders_without_a_scan() {
    for seed in crate::seeds() {
        let config = Config {
            has_provider: false,
            ..config(seed)
        };
        simulate(config, async |world| {
            let shows = create_shows(world).await;
            let take_backup = async {
                sleep_ms(world.random(1..=TRADE_MS)).await;
                back_up(world)
            };
            let ((), backup) = tokio::join!(Box::pin(trade(world, &shows)), take_backup);
            sleep_ms(600_000).await;
            restore_cut(world, &backup, 1);
            sleep_ms(600_000).await;
            let short = check_after_restore(world, false).await;
            assert_eq!(check(world).await.violations, short.violations, "seed {seed}");
        });
    }
}

#[test]
fn a_handover_that_the_moment_interrupts_is_finished_by_its_job() {
    simulate(Config::scripted(5), async |world| {
        let lot = open_remote_lot(world).await;
        world.state().has_stopped_jobs = true;
        buy(world, &lot, "m-ann").await;
        assert_eq!(world.state().orders().len(), 0);
        world.state().has_stopped_jobs = false;
        restore_cut(world, &back_up(world), 1);
        sleep_ms(SETTLE_MS).await;
        let short = check_after_restore(world, false).await;
        assert_eq!(world.state().orders().len(), 1);
        assert!(short.checked < check(world).await.checked);
        assert_clean(world).await;
    });
}

#[test]
fn a_shard_that_wrong_timestamps_left_behind_causes_the_full_scan() {
    for is_seller_behind in [true, false] {
        simulate(Config::scripted(5), async |world| {
            let lot = open_remote_lot(world).await;
            let earlier = back_up(world);
            buy(world, &lot, "m-ann").await;
            let behind = shard_of(&if is_seller_behind { id(SELLER) } else { lot });
            let mut backup = back_up(world);
            backup[behind] = earlier[behind].clone();
            restore_cut(world, &backup, 1);
            let found = codes(&check_after_restore(world, true).await);
            assert_eq!(world.state().orders().len(), 1);
            assert_eq!(found.contains(&Code::OrderWithoutSale), !is_seller_behind, "{found:?}");
        });
    }
}

#[test]
fn a_buyers_shard_that_was_left_behind_causes_the_full_scan() {
    simulate(Config::scripted(5), async |world| {
        let lot = open_remote_lot(world).await;
        let behind = shard_of(&id("m-ann"));
        assert!(![shard_of(&lot), shard_of(&id(SELLER))].contains(&behind));
        let earlier = back_up(world);
        buy(world, &lot, "m-ann").await;
        let mut backup = back_up(world);
        backup[behind] = earlier[behind].clone();
        restore_cut(world, &backup, 1);
        check_after_restore(world, true).await;
        assert_eq!(world.state().of_kind("purchase").count(), 1);
    });
}

#[test]
fn a_shard_from_another_restore_causes_the_full_scan() {
    for (shard, other_cut) in (0..SHARDS).flat_map(|shard| [(shard, None), (shard, Some(2))]) {
        simulate(Config::scripted(5), async |world| {
            open_remote_lot(world).await;
            let backup = back_up(world);
            restore_cut(world, &backup, 1);
            world.restore_as_part_of(other_cut, shard, backup[shard].clone());
            check_after_restore(world, true).await;
        });
    }
}

#[test]
fn a_scan_that_was_due_at_the_moment_still_runs() {
    simulate(Config::scripted(5), async |world| {
        open_remote_lot(world).await;
        world.restore(0, back_up(world).remove(0));
        let backup = back_up(world);
        sleep_ms(6 * SETTLE_MS).await;
        restore_cut(world, &backup, 1);
        check_after_restore(world, true).await;
    });
}
