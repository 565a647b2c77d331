//! Attacks and accidents that take several lots or people. Each has its own users, so they can run together.
//! Under faults any step may be refused, and a scenario then goes on with what is left.

use crate::{
    clients::ship,
    market::KRW,
    money::{
        change_balance,
        schemes::{act, await_payment},
    },
    world::{World, id, sleep_ms},
};
use auction::{Id, Money};
use commerce::{
    orders::{
        model::{Action, Role},
        staff::BalanceChange,
    },
    ports::cards::Chargeback,
};
use futures_util::future::join_all;
use marketplace::account::AccountOp;
use std::sync::Arc;

/// What the seller earns from a lot of 5,000 with 3,000 for shipping, without fee rules.
pub(super) const EARNED: i64 = 7_625;
const PAYOUT_WAIT_S: u64 = 90;
/// Long enough for the site to act on a webhook or a ban.
const PAUSE_MS: u64 = 10_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Scenario {
    /// A seller withdraws all but one lot's earnings, and refunds eight lots at once.
    EightRefunds,
    /// The same with lots from before the policy, which had payouts of their own.
    EightReversals,
    /// A seller cancels expensive sales to accomplices, and the processor keeps its fees.
    CanceledSales,
    /// After a tiny sale, an accomplice confirms a large one, whose charge the card's owner then takes back.
    StolenCard,
    /// One buyer wins expensive lots of three sellers at once.
    Spree,
    /// Two buyers go to their banks: one's refund is withheld, and the other's seller is banned before shipping.
    Victims,
    /// A bank decides for the buyer, and later for the seller.
    LateWin,
    /// One batch fails after it was accepted, and the next after it was paid.
    FailedBatches,
    /// Staff reverse a mistaken credit in the dashboard, and later give a small one.
    MistakenCredit,
    /// One refund comes back from the buyer's bank, and another stays pending.
    TroubledRefunds,
}

struct Sale {
    lot: Id,
    seller: Id,
    buyer: Id,
    price: Money,
}

impl Scenario {
    fn name(self) -> String {
        format!("{self:?}").to_lowercase()
    }

    pub(super) fn seller(self, number: usize) -> Id {
        id(&format!("m-{}-s{number}", self.name()))
    }

    fn sales(self) -> Vec<Sale> {
        let prices: &[Money] = match self {
            Scenario::EightRefunds | Scenario::EightReversals => &[5_000; 8],
            Scenario::CanceledSales => &[110_000; 10],
            Scenario::StolenCard => &[1_000, 100_000],
            Scenario::Spree => &[50_000; 3],
            Scenario::Victims | Scenario::TroubledRefunds => &[5_000; 2],
            Scenario::LateWin | Scenario::FailedBatches | Scenario::MistakenCredit => &[5_000],
        };
        let has_many_sellers = matches!(self, Scenario::Spree | Scenario::Victims);
        let sale = |(number, price): (usize, Money)| {
            let buyer_number = if self == Scenario::Spree { 0 } else { number };
            Sale {
                lot: id(&format!("{}{number}", self.name())),
                seller: self.seller(if has_many_sellers { number } else { 0 }),
                buyer: id(&format!("m-{}-b{buyer_number}", self.name())),
                price,
            }
        };
        prices.iter().copied().enumerate().map(sale).collect()
    }

    pub(super) async fn set_up(self, world: &World) {
        let sales = self.sales();
        for (number, sale) in sales.iter().enumerate() {
            if number == 0 || sale.seller != sales[0].seller {
                world.register_seller(&sale.seller).await;
                world.onboard(sale.seller.as_str());
            }
            if number == 0 || sale.buyer != sales[0].buyer {
                world.register(&sale.buyer);
                world.save_wallet(&sale.buyer, "good");
            }
        }
    }

    pub(super) async fn run(self, world: Arc<World>) {
        let sales = self.sales();
        for sale in &sales {
            world.open_lot(&sale.lot, &sale.seller, std::slice::from_ref(&sale.buyer), sale.price);
        }
        world.close_lots().await;
        let mut steps = Vec::new();
        for (number, sale) in sales.iter().enumerate() {
            steps.push(self.run_sale(&world, number, sale));
        }
        join_all(steps).await;
        if matches!(self, Scenario::EightRefunds | Scenario::EightReversals) {
            self.refund_all(&world, &sales).await;
        }
    }

    async fn run_sale(self, world: &Arc<World>, number: usize, sale: &Sale) {
        let Some((hold, _)) = await_payment(world, &sale.lot).await else {
            return;
        };
        match (self, number) {
            (Scenario::CanceledSales, _) => act(world, &sale.lot, Role::Seller, Action::Cancel).await,
            (Scenario::StolenCard, 1) => {
                deliver(world, sale).await;
                await_payout(world, &sale.seller, EARNED).await;
                world.with_processor(|processor| processor.withdraw(&sale.seller));
                charge_back(world, &hold).await;
            }
            (Scenario::Victims, 0) => withhold_refund(world, sale, &hold).await,
            (Scenario::Victims, _) => {
                let reason = Some("fraud".into());
                world.account(&sale.seller, AccountOp::Ban { reason }).unwrap();
                world.state().decisions.victims.insert(sale.lot.clone(), world.now_ms());
                sleep_ms(PAUSE_MS).await;
                charge_back(world, &hold).await;
            }
            (Scenario::LateWin, _) => {
                deliver(world, sale).await;
                sleep_ms(world.random(0..=PAUSE_MS)).await;
                charge_back(world, &hold).await;
                sleep_ms(PAUSE_MS).await;
                world.with_processor(|processor| processor.decide_dispute(&hold, Chargeback::Won));
                world.maybe_send_payment_event(&hold).await;
            }
            (Scenario::FailedBatches, _) => fail_batches(world, sale).await,
            (Scenario::MistakenCredit, _) => reverse_credit(world, sale).await,
            (Scenario::TroubledRefunds, 0) => {
                act(world, &sale.lot, Role::Seller, Action::Refund).await;
                sleep_ms(PAUSE_MS).await;
                world.with_processor(|processor| processor.fail_refund(&hold));
            }
            (Scenario::TroubledRefunds, _) => {
                sleep_ms(2 * PAUSE_MS).await;
                world.state().processor.is_short_of_funds = true;
                act(world, &sale.lot, Role::Seller, Action::Refund).await;
                sleep_ms(PAUSE_MS).await;
                world.state().processor.is_short_of_funds = false;
            }
            _ => deliver(world, sale).await,
        }
    }

    async fn refund_all(self, world: &Arc<World>, sales: &[Sale]) {
        let seller = self.seller(0);
        await_payout(world, &seller, EARNED).await;
        while self == Scenario::EightReversals && !world.with_processor(|processor| processor.has_connected_reserves) {
            sleep_ms(1_000).await;
        }
        world.with_processor(|processor| processor.withdraw_down_to(&seller, EARNED));
        let mut refunds = Vec::new();
        for sale in sales {
            refunds.push(act(world, &sale.lot, Role::Seller, Action::RefundInFull));
        }
        join_all(refunds).await;
    }
}

async fn deliver(world: &Arc<World>, sale: &Sale) {
    act(world, &sale.lot, Role::Seller, ship(1, None)).await;
    act(world, &sale.lot, Role::Buyer, Action::ConfirmDelivery).await;
}

/// Returns whether the seller has been paid more than `amount` before the wait ends.
async fn await_payout(world: &World, seller: &Id, amount: i64) -> bool {
    for _ in 0..PAYOUT_WAIT_S {
        if world.with_processor(|processor| processor.paid_to(seller)) > amount {
            return true;
        }
        sleep_ms(1_000).await;
    }
    false
}

async fn charge_back(world: &World, hold: &str) {
    world.with_processor(|processor| processor.open_dispute(hold, Money::MAX));
    world.maybe_send_payment_event(hold).await;
    sleep_ms(3_000).await;
    world.with_processor(|processor| processor.decide_dispute(hold, Chargeback::Lost));
    world.send_payment_event(hold).await;
}

fn is_refund_withheld(world: &World, lot: &Id, hold: &str) -> bool {
    let state = world.state();
    let latest = state.requests.iter().rfind(|request| request.lot == *lot);
    let is_granted = latest.is_some_and(|request| matches!(request.response, Some(Ok(_))));
    is_granted && state.processor.intents[hold].activity.refunds.is_empty()
}

async fn withhold_refund(world: &Arc<World>, sale: &Sale, hold: &str) {
    deliver(world, sale).await;
    await_payout(world, &sale.seller, 0).await;
    act(world, &sale.lot, Role::Seller, Action::RefundInFull).await;
    sleep_ms(PAUSE_MS).await;
    if is_refund_withheld(world, &sale.lot, hold) {
        world.state().decisions.victims.insert(sale.lot.clone(), world.now_ms());
        charge_back(world, hold).await;
    }
}

async fn fail_batches(world: &Arc<World>, sale: &Sale) {
    let seller = &sale.seller;
    let defer = |is_deferred| world.state().processor.accounts.get_mut(seller).unwrap().defers_batches = is_deferred;
    defer(true);
    deliver(world, sale).await;
    for _ in 0..2 {
        if !await_payout(world, seller, 0).await {
            return;
        }
        sleep_ms(2_000).await;
        defer(false);
        world.with_processor(|processor| processor.fail_batch(seller));
        world.send_payout_event(seller).await;
        sleep_ms(PAUSE_MS).await;
        change_balance(world, seller.as_str(), BalanceChange::Release)
            .await
            .unwrap();
    }
}

async fn reverse_credit(world: &Arc<World>, sale: &Sale) {
    let seller = &sale.seller;
    change_balance(world, seller.as_str(), BalanceChange::Adjust(KRW, 3_000))
        .await
        .unwrap();
    if await_payout(world, seller, 0).await {
        let reversed = world.with_processor(|processor| processor.reverse_batch(seller));
        world.state().decisions.totals.get_mut(seller).unwrap().0 -= reversed as i64;
        if world.one_in(2) {
            world.send_payout_event(seller).await;
        }
    }
    change_balance(world, seller.as_str(), BalanceChange::Adjust(KRW, 100))
        .await
        .unwrap();
    deliver(world, sale).await;
}
