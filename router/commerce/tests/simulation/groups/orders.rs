//! Checkouts that arrive together, or together with a close.

use crate::{
    checkers::{Checker, violations_of},
    clients::{Call, Intent, checkout, request},
    scripts::{BUYER, SELLER, sell, send},
    world::{Config, id, simulate, sleep_ms},
};
use auction::Action;
use commerce::{Error, orders::model::LineState};
use futures_util::future::join_all;

#[test]
fn sixty_four_checkouts_of_one_seller_share_a_few_commits() {
    simulate(Config::scripted(5), async |world| {
        let (lot, buyer) = (&sell(world, 1).await[0], id(BUYER));
        world.state().groups.sizes.clear();
        let call = |street| Call::new(&buyer, lot, Intent::Act(checkout(&buyer, street, Vec::new())));
        join_all((0..64).map(|street| request(world.clone(), call(street)))).await;
        assert_eq!(violations_of(world, &[Checker::Actions]), []);
        let state = world.state();
        assert!(state.requests.iter().all(|own| matches!(own.response, Some(Ok(_)))));
        let groups: Vec<usize> = state.groups.sizes.iter().copied().filter(|size| *size > 1).collect();
        assert!(groups.len() <= 4 && groups.iter().sum::<usize>() >= 62, "{groups:?}");
    });
}

#[test]
fn a_checkout_accepts_a_lot_whose_handover_has_not_run() {
    simulate(Config::scripted(5), async |world| {
        let [first, won, lost] = ["lot0", "lot1", "lot2"].map(id);
        world.register_seller(&id(SELLER)).await;
        world.register(&id(BUYER));
        world.create_show("tea", &[first.clone(), won.clone(), lost.clone()]);
        world.state().has_stopped_jobs = true;
        for lot in [&first, &won, &lost] {
            world.open_lot(lot, &id(SELLER), &[id(BUYER)], 5_000);
        }
        world
            .submit(&lost, &id("m-bob"), Action::Bid { amount: 9_000 })
            .unwrap();
        world.close_lots().await;
        sleep_ms(1_000).await;
        assert!(world.state().orders().is_empty());

        let with = |lot| Intent::Act(checkout(&id(BUYER), 1, vec![lot]));
        let view = send(world, BUYER, &first, with(won), "won").await.unwrap();
        let states: Vec<_> = view.order.lines.iter().map(|line| line.state()).collect();
        assert_eq!(states, [LineState::AwaitingPayment; 2]);
        for other in [lost, id("unknown")] {
            let refused = send(world, BUYER, &first, with(other), "other").await.unwrap_err();
            assert_eq!(refused, Error::invalid("lots", "must be unshipped lots of this order"));
        }
    });
}
