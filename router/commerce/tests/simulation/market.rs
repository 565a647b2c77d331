//! Sets up accounts, shows and auctions, and the orders that release 0.2.0 has stored.

use crate::{
    services::{Hold, hold_id},
    world::{SHARDS, World, id, sleep_ms},
};
use auction::{Action, Actor, Currency, Definition, Id, Money, Terms};
use commerce::{
    ids::ShowId,
    orders::{
        migration::Fulfillment,
        model::{Address, LineState},
        terms::{ReplaceSettings, ShippingRate},
    },
    shows::{Lot, Show, ShowDetails},
};
use marketplace::{
    account::{AccountOp, DEFAULT_RIGHTS, Relations},
    order::{OrderAction, OrderCommand},
    record::{Change, RecordCommit, RecordWrite},
};
use serde_json::{Value, json};

pub(crate) const KRW: Currency = Currency(*b"KRW");
pub(crate) const LOT_DURATION_MS: u64 = 60_000;
const BASE_FEE: Money = 3_000;
const ADDITIONAL_FEE: Money = 500;

/// An address that names its owner, so that a search of all records finds it.
pub(crate) fn address(buyer: &Id, number: u64) -> Address {
    Address {
        line1: format!("{buyer} Street {number}"),
        ..Address::default()
    }
}

pub(crate) fn shipping_settings(seller: &Id, fee: Money) -> ReplaceSettings {
    let rate = ShippingRate {
        currency: KRW,
        fee,
        additional_fee: ADDITIONAL_FEE,
    };
    ReplaceSettings {
        return_address: None,
        zones: None,
        seller: seller.clone(),
        shipping: vec![rate],
        payment_instructions: "Bank 123".into(),
    }
}

pub(crate) fn draft_definition(lot: &Id, seller: &Id) -> Definition {
    Definition {
        seller: seller.clone(),
        title: format!("Lot {lot}"),
        description: String::new(),
        relist_of: None,
        terms: Terms {
            guests: true,
            ..Terms::new(KRW, 100, LOT_DURATION_MS)
        },
    }
}

/// How far release 0.2.0 took an order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Progress {
    Won,
    OfferedToNext,
    CheckedOut,
    Declined,
    /// With a provider: a hold was made, and the node crashed before it stored that.
    Reported,
    Paid,
    Refunded,
    Shipped,
    Delivered,
}

impl Progress {
    pub(crate) const ALL: [Progress; 9] = {
        use Progress::*;
        [
            Won,
            OfferedToNext,
            CheckedOut,
            Declined,
            Reported,
            Paid,
            Refunded,
            Shipped,
            Delivered,
        ]
    };

    fn commands(self, hold: String) -> Vec<OrderAction> {
        let pay = OrderAction::Pay { offer: 1, hold };
        match self {
            Progress::Won | Progress::CheckedOut | Progress::Reported => vec![],
            Progress::OfferedToNext => vec![OrderAction::Decline, OrderAction::OfferToNext],
            Progress::Declined => vec![OrderAction::Decline],
            Progress::Paid | Progress::Shipped => vec![pay],
            Progress::Refunded => vec![pay, OrderAction::Refund],
            Progress::Delivered => vec![pay, OrderAction::Settle],
        }
    }

    fn migrated_state(self, has_provider: bool) -> LineState {
        match self {
            Progress::Won | Progress::OfferedToNext => LineState::AwaitingCheckout,
            Progress::CheckedOut => LineState::AwaitingPayment,
            Progress::Declined => LineState::Canceled,
            Progress::Reported if has_provider => LineState::AwaitingPayment,
            Progress::Reported => LineState::PaymentReported,
            Progress::Paid => LineState::Paid,
            Progress::Refunded if has_provider => LineState::Refunded,
            Progress::Refunded => LineState::RefundDue,
            Progress::Shipped => LineState::Shipped,
            Progress::Delivered => LineState::Delivered,
        }
    }
}

impl World {
    pub(crate) fn put(&self, kind: &str, partition: &Id, name: &str, value: Value) {
        let write = RecordWrite {
            kind: kind.into(),
            name: name.into(),
            if_version: None,
            change: Change::Put(value.to_string().as_bytes().into()),
        };
        let (partition, writes) = (partition.clone(), vec![write]);
        assert!(self.commit(RecordCommit { partition, writes }, None));
    }

    pub(crate) async fn register_seller(&self, seller: &Id) {
        self.register(seller);
        let settings = shipping_settings(seller, BASE_FEE);
        let task = self.spawn_on(0, None, |commerce| async move { commerce.call(&settings).await });
        task.await.unwrap().unwrap();
    }

    pub(crate) fn register(&self, user: &Id) {
        let sign_in = AccountOp::SignIn {
            issuer: "issuer".into(),
            subject: user.to_string(),
            name: "Kim".into(),
            session: id("session"),
            device: String::new(),
            idle_timeout_ms: 1_000,
        };
        self.account(user, sign_in).unwrap();
    }

    /// Stores a show that only groups its lots for orders. It has no stage and no jobs.
    pub(crate) fn create_show(&self, name: &str, lots: &[Id]) {
        let (show, seller) = (ShowId::from_name(&format!("{name:0>10}")).unwrap(), id("m-sue"));
        let mut record = Show::new(show.clone(), seller.clone(), ShowDetails::default(), 0);
        record.lots.extend(
            lots.iter()
                .map(|lot| Lot::queued(lot.clone(), &draft_definition(lot, &seller))),
        );
        self.put("show", show.as_id(), "show", json!(record));
        for lot in lots {
            self.put("lot_claim", lot, "show", json!({"show": show, "nonce": 1}));
        }
    }

    /// Opens an auction in which the last of `bidders` leads.
    pub(crate) fn open_lot(&self, lot: &Id, seller: &Id, bidders: &[Id], step: Money) {
        let definition = draft_definition(lot, seller);
        self.submit(lot, seller, Action::Create(Box::new(definition))).unwrap();
        let relate = AccountOp::Relate {
            auction: lot.clone(),
            add: Relations::SELLS,
            drop: Relations(0),
        };
        self.account(seller, relate).unwrap();
        let start = Action::Start { schedule_version: None };
        self.submit(lot, seller, start).unwrap();
        for (bidder, rank) in bidders.iter().zip(1..) {
            self.submit(lot, bidder, Action::Bid { amount: rank * step }).unwrap();
        }
    }

    /// Waits until the auctions that are open now have closed.
    pub(crate) async fn close_lots(&self) {
        sleep_ms(LOT_DURATION_MS + 1_000).await;
        (0..SHARDS).for_each(|shard| _ = self.apply_entry(shard, None));
    }

    /// Stores one buyer's combined checkout of sold lots as release 0.2.0 does.
    pub(crate) fn store_old_order(&self, lots: &[Id], progress: Progress) {
        let (now_ms, has_provider) = (self.now_ms(), self.config.has_provider);
        let when = |is_reached: bool| is_reached.then_some(now_ms);
        for (position, lot) in lots.iter().enumerate() {
            let sale = self.state().replica(lot).auctions.sale(lot).unwrap();
            let name = Fulfillment::name(lot, 1);
            let shipping_fee = if position == 0 { BASE_FEE } else { ADDITIONAL_FEE };
            let has_hold = has_provider && progress >= Progress::Reported;
            let fulfillment = Fulfillment {
                checkout_ms: Some(now_ms),
                address: Some(address(&sale.buyer, 1)),
                combined: lots.iter().map(Id::to_string).collect(),
                shipping_fee,
                has_base_fee: position == 0,
                is_fee_final: has_hold,
                reported_ms: when(!has_provider && progress >= Progress::Reported),
                paid_ms: when(!has_provider && progress >= Progress::Paid),
                shipped_ms: when(progress >= Progress::Shipped),
                ..Fulfillment::default()
            };
            if progress != Progress::Won {
                self.put("fulfillment", &sale.seller, &name, json!(fulfillment));
                let pointer = json!({"seller": sale.seller, "checkout_ms": now_ms});
                self.put("address_pointer", &sale.buyer, &name, pointer);
            }
            let mut state = self.state();
            let total = sale.price + shipping_fee;
            let moved = |by: Progress| if progress == by { total } else { 0 };
            let hold = Hold {
                authorized: total,
                paid_out: moved(Progress::Delivered),
                refunded: moved(Progress::Refunded),
                commission: 0,
            };
            state.provider.holds.extend(has_hold.then(|| (hold_id(&name), hold)));
            for action in progress.commands(if has_hold { hold_id(&name) } else { String::new() }) {
                let is_by_buyer = matches!(action, OrderAction::Pay { .. } | OrderAction::Decline);
                let actor = Actor {
                    id: if is_by_buyer { &sale.buyer } else { &sale.seller }.clone(),
                    rights: DEFAULT_RIGHTS,
                };
                let auction = lot.clone();
                let command = OrderCommand {
                    auction,
                    actor,
                    now_ms,
                    action,
                };
                let orders = &mut state.replica(lot).orders;
                orders.apply(&command, |_| Some(sale.clone())).unwrap();
            }
            let migrated = progress.migrated_state(has_provider);
            state.stored_states.insert(lot.clone(), migrated);
        }
    }
}
