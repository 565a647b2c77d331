//! Buyers, sellers and operators. They race with each other, hang up, and retry with the same idempotency key.

use crate::{
    market::address,
    world::{Request, World, id, sleep_ms},
};
use auction::Id;
use commerce::{
    Commerce, accounts,
    orders::{
        Caller, OrderRef, OrderView, actions,
        model::{Action, LineIndex, LineState, Order, Role},
        offers::{self, OfferConsent},
    },
};
use marketplace::account::AccountOp;
use std::{sync::Arc, time::Duration};

pub(crate) const OPERATOR: &str = "m-olga";
/// A guest, and the account that has claimed it.
pub(crate) const CLAIM: (&str, &str) = ("guest-dan", "m-cat");
const ATTEMPTS: usize = 6;

/// The account that acts for a bidder.
pub(crate) fn account_of(bidder: &Id) -> Id {
    id(if bidder.as_str() == CLAIM.0 {
        CLAIM.1
    } else {
        bidder.as_str()
    })
}

#[derive(Clone, Debug)]
#[allow(clippy::large_enum_variant, reason = "nearly every value is an action")]
pub(crate) enum Intent {
    Act(Action),
    /// Make the offer with this number.
    Offer(u32),
}

#[derive(Clone, Debug)]
pub(crate) struct Call {
    pub(crate) user: Id,
    pub(crate) target: OrderRef,
    pub(crate) intent: Intent,
}

impl Call {
    pub(crate) fn new(user: &Id, lot: &Id, intent: Intent) -> Call {
        let (user, auction) = (user.clone(), lot.clone());
        let target = OrderRef { auction, offer: None };
        Call { user, target, intent }
    }

    pub(crate) async fn send(self, commerce: Arc<Commerce>, key: String) -> commerce::Result<OrderView> {
        let caller = Caller {
            is_operator: self.user.as_str() == OPERATOR,
            id: self.user,
        };
        match self.intent {
            Intent::Act(action) => actions::act(&commerce, &self.target, &caller, action, Some(&key)).await,
            Intent::Offer(number) => {
                let consent = OfferConsent {
                    number: Some(number),
                    below_reserve: true,
                };
                offers::offer_to_next(&commerce, &self.target.auction, &caller, consent).await
            }
        }
    }
}

pub(crate) fn checkout(buyer: &Id, street_number: u64, lots: Vec<Id>) -> Action {
    Action::Checkout {
        address: address(buyer, street_number),
        lots,
        total: None,
        guest_name: String::new(),
    }
}

pub(crate) fn pay(method: &str) -> Action {
    let (method, amount) = (method.into(), None);
    Action::Pay { method, amount }
}

pub(crate) fn report_payment() -> Action {
    let (note, amount) = ("from Kim".into(), None);
    Action::ReportPayment { note, amount }
}

pub(crate) fn ship(tracking_number: u64, lots: Option<Vec<Id>>) -> Action {
    Action::Ship {
        carrier: "Post".into(),
        tracking_number: tracking_number.to_string(),
        lots,
    }
}

/// The latest offer of a lot, as its order and the index of its line.
pub(crate) fn latest_offer(world: &World, lot: &Id) -> Option<(Order, LineIndex)> {
    let state = world.state();
    let needle = format!(r#""auction":"{lot}""#);
    let records = state.of_kind("order");
    let matching = records.filter(|record| str::from_utf8(&record.value).unwrap().contains(&needle));
    let offers = matching.map(|record| {
        let order: Order = serde_json::from_slice(&record.value).unwrap();
        let line = order.lines.iter().rposition(|line| line.auction == *lot).unwrap();
        (order, LineIndex(line))
    });
    offers.max_by_key(|(order, line)| order.lines[*line].offer)
}

fn partial_refund(world: &World) -> (Role, Action) {
    let amount = world.random(1..=6_000);
    (
        world.pick(&[Role::Seller, Role::Operator]),
        Action::RefundPart { amount },
    )
}

/// What someone might do to a line in `state`.
fn plausible_action(world: &World, order: &Order, at: LineIndex, state: LineState) -> (Role, Action) {
    use Role::{Buyer, Operator, Seller};
    let buyer = &order.lines[at].buyer;
    let others = order
        .lines
        .iter()
        .filter(|line| line.state().is_unshipped() && !world.one_in(4));
    let others: Vec<Id> = others.map(|line| line.auction.clone()).collect();
    let check_out = (Buyer, checkout(buyer, if world.one_in(6) { 2 } else { 1 }, others));
    let amount = Some(order.amount_due(at).get());
    let pay = match world.config.has_provider {
        true if world.config.has_cards => (Buyer, pay(world.pick(&["page", "page", "saved_card"]))),
        true => (Buyer, pay(world.pick(&["card", "card", "card", "declined"]))),
        false => (Buyer, report_payment()),
    };
    let reference = format!("invoice-{}", world.random(1..=1_000));
    let method = "card".into();
    let cancel = (world.pick(&[Buyer, Seller, Operator]), Action::Cancel);
    let ship = (Seller, ship(world.random(1..=1_000), world.one_in(3).then(Vec::new)));
    let (confirm, dispute) = (
        (Seller, Action::ConfirmPayment { amount }),
        (Buyer, Action::OpenDispute),
    );
    let address = address(buyer, world.random(1..=3));
    let refund_part = partial_refund(world);
    let (usual, unusual) = match state {
        LineState::AwaitingCheckout => {
            let extend = (Seller, Action::SetDeadline { for_ms: 3_600_000 });
            (
                check_out,
                vec![cancel, extend, (Buyer, Action::PayWithoutCheckout { method })],
            )
        }
        LineState::AwaitingPayment => {
            let mark_paid = (Operator, Action::MarkPaid { reference, amount });
            (
                pay,
                vec![cancel, check_out, confirm, mark_paid, (Buyer, Action::Decline)],
            )
        }
        LineState::PaymentReported => (confirm, vec![(Seller, Action::RejectPayment), cancel]),
        LineState::Paid => {
            let correct = (Buyer, Action::CorrectAddress { address });
            let (refund, settle) = ((Seller, Action::Refund), (Seller, Action::Settle));
            (ship, vec![refund, settle, correct, dispute, refund_part])
        }
        LineState::Shipped => {
            let confirm = (world.pick(&[Buyer, Seller]), Action::ConfirmDelivery);
            (confirm, vec![ship, cancel, dispute, refund_part])
        }
        LineState::Delivered => {
            let usual = world.pick(&[dispute, refund_part, (Buyer, Action::ConfirmDelivery)]);
            (usual, vec![cancel, (Seller, Action::RefundInFull)])
        }
        LineState::Canceled => (dispute, vec![cancel]),
        LineState::RefundDue | LineState::Refunded => ((Operator, Action::ConfirmRefund), vec![cancel]),
        LineState::Disputed => {
            let withdraw = (Buyer, Action::ResolveDispute { refund: false });
            (
                (Operator, Action::ResolveDispute { refund: true }),
                vec![withdraw, refund_part],
            )
        }
    };
    if world.one_in(3) { world.pick(&unusual) } else { usual }
}

/// Chooses a request for a lot. `None` if it has not sold yet.
pub(crate) fn choose_call(world: &World, lot: &Id) -> Option<Call> {
    let Some((order, at)) = latest_offer(world, lot) else {
        // This request races with the handover.
        let buyer = world.state().replica(lot).stored_order(lot).ok()?.buyer.clone();
        let action = checkout(&buyer, 1, Vec::new());
        return Some(Call::new(&account_of(&buyer), lot, Intent::Act(action)));
    };
    let line = &order.lines[at];
    if line.state().is_ended() && world.one_in(2) {
        return Some(Call::new(&order.seller, lot, Intent::Offer(line.offer + 1)));
    }
    let outdated = [LineState::AwaitingCheckout, LineState::AwaitingPayment, LineState::Paid];
    let seen = if world.one_in(10) {
        world.pick(&outdated)
    } else {
        line.state()
    };
    let (role, action) = plausible_action(world, &order, at, seen);
    let user = match role {
        Role::Buyer => account_of(&line.buyer),
        Role::Seller => order.seller.clone(),
        Role::Operator | Role::System => id(OPERATOR),
    };
    let mut call = Call::new(&user, lot, Intent::Act(action));
    call.target.offer = world.one_in(2).then_some(line.offer);
    Some(call)
}

/// Sends a request until it gets a definite response, and records that.
pub(crate) async fn request(world: Arc<World>, call: Call) {
    let index = world.state().requests.len();
    world.state().requests.push(Request {
        lot: call.target.auction.clone(),
        action: match &call.intent {
            Intent::Act(action) => Some(action.clone()),
            Intent::Offer(_) => None,
        },
        attempted_at: 0,
        is_repeated: false,
        response: None,
    });
    for attempt in 0..ATTEMPTS {
        let node = world.any_node();
        {
            let mut state = world.state();
            if state.departed.contains(&call.user) {
                return;
            }
            state.requests[index].attempted_at = state.log.len();
            state.requests[index].is_repeated |= attempt > 0;
        }
        let send = |commerce| call.clone().send(commerce, format!("key-{index}"));
        let task = world.spawn_on(node, Some(index), send);
        let connection = task.abort_handle();
        let patience_ms = if world.fault("hang-up", 5) {
            world.random(1..=300)
        } else {
            30_000
        };
        match tokio::time::timeout(Duration::from_millis(patience_ms), world.join(task)).await {
            Ok(Ok(response)) if !response.as_ref().is_err_and(commerce::Error::is_transient) => {
                return world.state().requests[index].response = Some(response);
            }
            _ => connection.abort(),
        }
        sleep_ms(world.random(10..=4_000)).await;
    }
}

/// An operator rejects the remaining disputes, so that no payout stays held.
pub(crate) async fn close_disputes(world: &Arc<World>) {
    let orders: Vec<Order> = world.state().of_kind("order").map(crate::checkers::decode).collect();
    for line in orders
        .iter()
        .flat_map(|order| &order.lines)
        .filter(|line| line.state() == LineState::Disputed)
    {
        let mut call = Call::new(
            &id(OPERATOR),
            &line.auction,
            Intent::Act(Action::ResolveDispute { refund: false }),
        );
        call.target.offer = Some(line.offer);
        request(world.clone(), call).await;
    }
}

/// The steps of the router's `DELETE /api/v1/me` that concern orders.
pub(crate) async fn erase_account(commerce: Arc<Commerce>, user: Id) -> commerce::Result<()> {
    let cluster = &commerce.ports.cluster;
    if let Ok(account) = cluster.account(&user, AccountOp::Read).await? {
        accounts::check_erasable(&commerce, &account).await?;
        accounts::erase_records(&commerce, &user).await?;
        _ = cluster.account(&user, AccountOp::Erase).await?;
    }
    Ok(())
}

/// Erases an account, unless that is refused.
pub(crate) async fn erase(world: &World, user: &Id) {
    loop {
        let task = world.spawn_on(world.any_node(), None, |commerce| erase_account(commerce, user.clone()));
        match world.join(task).await.flatten() {
            Ok(()) => return world.state().erased.push(user.clone()),
            Err(error) if error.is_transient() => sleep_ms(500).await,
            Err(_) => return,
        }
    }
}
