//! Renders an order's payout, transfers and deadlines.

use crate::orders::dto::{OrderPayout, OrderProgress, OrderRole, OrderTransfer, PaymentHold, PayoutHold, PayoutStatus};
use commerce::{
    orders::{
        OrderView,
        balances::{PayoutBlock, Wait, WaitReason},
        holder,
        model::{
            EarlierCharge, Flow, LineIndex, LineState, Money, Order, Party, Payment, PayoutState, Transfer,
            TransferKind, TransferStatus,
        },
    },
    ports::cards::Chargeback,
};

fn non_zero(amount: Money) -> Option<u64> {
    (!amount.is_zero()).then(|| amount.get())
}

/// What a lot's payout depends on outside its order.
#[derive(Clone, Copy, Default)]
pub(super) struct SellerState {
    block: Option<PayoutBlock>,
    batch_wait: Option<Wait>,
}

impl From<&OrderView> for SellerState {
    fn from(view: &OrderView) -> SellerState {
        SellerState {
            block: view.payout_block,
            batch_wait: view.batch_wait,
        }
    }
}

/// `None` once the lot is paid out, unless the bank has returned the transfer.
fn payout_wait(order: &Order, at: LineIndex, seller: SellerState, now_ms: u64) -> Option<Wait> {
    let line = &order.lines[at];
    if line.is_paid_out() {
        return seller.batch_wait;
    }
    let is_refused = |status| status == TransferStatus::Refused;
    let reason = match line.payout.due_ms() {
        _ if order.is_payout_held(at) => WaitReason::Dispute,
        _ if matches!(seller.block, Some(PayoutBlock::Banned | PayoutBlock::Held)) => WaitReason::Hold,
        _ if line.awaits_batch() => return seller.batch_wait.or(Some(WaitReason::NextBatch.into())),
        _ if line.payout == PayoutState::AwaitsConfirmation => WaitReason::Confirmation,
        _ if !order.transfers_of(at, TransferKind::Payout, is_refused).is_empty() => WaitReason::Refused,
        _ if line.state() != LineState::Delivered => WaitReason::Delivery,
        Some(due_ms) if due_ms > now_ms => WaitReason::Period,
        // Only a missing account leaves a due payout unrequested, except in the moment before its job runs.
        Some(_) => WaitReason::Account,
        None => WaitReason::Sending,
    };
    Some(Wait {
        reason,
        until_ms: line.payout.due_ms(),
    })
}

pub(super) fn payout(order: &Order, at: LineIndex, seller: SellerState, now_ms: u64) -> Option<OrderPayout> {
    let line = Some(&order.lines[at]).filter(|line| line.undisputed_state().is_paid())?;
    if order.payment_of(at)?.hold().is_none() && order.marked_flows(at).is_empty() {
        return None;
    }
    let wait = payout_wait(order, at, seller, now_ms);
    let reason = wait.map(|wait| wait.reason);
    let due_ms = wait.and_then(|wait| wait.until_ms).filter(|due_ms| *due_ms > now_ms);
    let hold = match reason {
        Some(WaitReason::Dispute) => Some(PayoutHold::Dispute),
        Some(WaitReason::Hold) if seller.block == Some(PayoutBlock::Banned) => Some(PayoutHold::Banned),
        Some(WaitReason::Hold | WaitReason::Review | WaitReason::Returned) => Some(PayoutHold::Staff),
        Some(WaitReason::Confirmation) => Some(PayoutHold::Unconfirmed),
        Some(WaitReason::Refused) => Some(PayoutHold::Refused),
        _ => None,
    };
    let status = match reason {
        None => PayoutStatus::Paid,
        Some(_) if hold.is_some() => PayoutStatus::Held,
        Some(WaitReason::Delivery) => PayoutStatus::AwaitingDelivery,
        Some(WaitReason::Account) => PayoutStatus::NeedsAccount,
        Some(_) if due_ms.is_some() => PayoutStatus::Scheduled,
        Some(_) => PayoutStatus::Processing,
    };
    let is_reserved = line
        .reserve_until_ms()
        .map_or(!line.is_paid_out(), |until_ms| until_ms > now_ms);
    let reserve = non_zero(order.reserve(at)).filter(|_| is_reserved);
    Some(OrderPayout {
        status,
        amount: order
            .payout_flows(at)
            .iter()
            .map(Flow::entitlement)
            .sum::<Money>()
            .get(),
        debt_repaid: non_zero(order.debt_repaid(at)),
        hold,
        wait: reason.map(Into::into),
        reserve,
        reserve_until_ms: reserve.and(line.reserve_until_ms()),
        due_ms,
    })
}

fn transfer(order: &Order, made: &Transfer, role: OrderRole) -> OrderTransfer {
    let is_waiting =
        (made.kind, made.status) == (TransferKind::Refund, TransferStatus::Pending) && order.needs_funds(made.line);
    let shown = |text: &str, is_visible: bool| (is_visible && !text.is_empty()).then(|| text.to_owned());
    OrderTransfer {
        kind: made.kind,
        status: if is_waiting {
            "needs_funds"
        } else {
            made.status.as_str()
        },
        amount: made.net().get(),
        requested_ms: made.requested_ms,
        reference: shown(&made.reference, role != OrderRole::Buyer),
        is_accepted: made.is_accepted().then_some(true),
        reason: shown(
            made.pending_reason.as_deref().unwrap_or(&made.refusal_reason),
            role == OrderRole::Operator,
        ),
    }
}

pub(super) fn progress(order: &Order, at: LineIndex, role: OrderRole) -> OrderProgress {
    let (line, is_buyer) = (&order.lines[at], role == OrderRole::Buyer);
    let is_visible = |made: &&Transfer| made.line == at && (!is_buyer || made.kind == TransferKind::Refund);
    // In the API a repayment is that of a debt. `payout` describes earnings.
    let is_earning = |made: &Transfer| made.kind == TransferKind::Repayment && line.earning.is_some();
    let transfers = order
        .transfers
        .iter()
        .filter(|made| is_visible(made) && !is_earning(made));
    let transfers: Vec<_> = transfers.map(|made| transfer(order, made, role)).collect();
    let open = order
        .payment_of(at)
        .filter(|own| own.chargeback == Some(Chargeback::Open));
    let reference = order.payment_of(at).map(|own| own.reference().to_owned());
    let provider = order.payment_of(at).and_then(Payment::provider_name);
    OrderProgress {
        ship_by_ms: order.ship_by_ms(at),
        withdrawal_days: line.terms.returns.map(|terms| terms.withdrawal_days()),
        withdraw_by_ms: line.withdraw_by_ms(),
        withdrawal: crate::returns::withdrawal(order, at),
        completes_ms: order.ends_ms(at).filter(|_| line.state() == LineState::Shipped),
        payment_hold: match line.earlier_charge {
            _ if !line.is_payable() => None,
            Some(EarlierCharge::Unsettled) => Some(PaymentHold::EarlierCharge),
            _ if line.awaits_limit() == Some(Party::Seller) => Some(PaymentHold::SellerLimit),
            _ if line.awaits_limit() == Some(Party::Buyer) => Some(PaymentHold::BuyerLimit),
            _ => line.awaits_payout_account.then_some(PaymentHold::SellerAccount),
        },
        refund_by_ms: order.refund_by_ms(at),
        held_by: holder(order, at),
        payment_reference: reference.filter(|text| role == OrderRole::Operator && !text.is_empty()),
        payment_provider: provider.filter(|_| role == OrderRole::Operator).map(String::from),
        processing_fee: non_zero(line.processing_fee).filter(|_| !is_buyer),
        unpaid_shipping: non_zero(order.unpaid_base_fee(at)).filter(|_| !is_buyer),
        refund_offer: line.refund_offer.map(Money::get),
        is_inquiry: open.filter(|own| !own.has_blocking_chargeback()).map(|_| true),
        transfers: Some(transfers).filter(|list| !list.is_empty()),
    }
}
