//! The names of the actions, and the roles that may take each.

use super::{Action, ReturnStep, Role};
use crate::state::Money;
use commerce_types::address::Address;
use marketplace::order::PAYMENT_PERIOD_MS;
use serde::{Deserialize, Serialize};
use strum::VariantArray;

/// An action without its arguments. The API lists available actions in this order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, VariantArray)]
#[serde(rename_all = "snake_case")]
#[allow(missing_docs, reason = "each variant is described at `Action`")]
pub enum ActionName {
    Checkout,
    Pay,
    ReportPayment,
    ConfirmPayment,
    RejectPayment,
    Ship,
    ConfirmDelivery,
    Cancel,
    RefundInFull,
    RefundPart,
    CorrectAddress,
    ConfirmRefund,
    OpenDispute,
    ResolveDispute,
    AdvanceRefund,
    ConfirmPayout,
    RetryTransfers,
    OfferRefund,
    AcceptRefund,
    DeclineRefund,
    ReleasePayout,
    Withdraw,
    ShipReturn,
    ReceiveReturn,
    AcceptReturn,
    CloseReturn,
    MarkPaid,
    Settle,
    Decline,
    EndOverdue,
    Refund,
    SetDeadline,
    /// Any action that only jobs take.
    Internal,
}

impl ActionName {
    /// Whether a role may take the action at all.
    #[must_use]
    pub fn is_for(self, role: Role) -> bool {
        use Role::{Buyer, Operator, Seller, System};
        let roles: &[Role] = match self {
            Self::Checkout
            | Self::Pay
            | Self::ReportPayment
            | Self::Decline
            | Self::AcceptRefund
            | Self::DeclineRefund => &[Buyer],
            Self::OfferRefund => &[Seller],
            Self::Withdraw | Self::ShipReturn | Self::CloseReturn => &[Buyer, Operator],
            Self::ReceiveReturn | Self::AcceptReturn => &[Seller, Operator],
            Self::CorrectAddress | Self::ResolveDispute => &[Buyer, Operator],
            Self::ConfirmDelivery | Self::Cancel | Self::OpenDispute => &[Buyer, Seller, Operator],
            Self::ConfirmPayment
            | Self::RejectPayment
            | Self::Ship
            | Self::Settle
            | Self::EndOverdue
            | Self::Refund
            | Self::RefundInFull
            | Self::RefundPart
            | Self::ConfirmRefund
            | Self::SetDeadline => &[Seller, Operator],
            Self::MarkPaid | Self::AdvanceRefund | Self::ConfirmPayout | Self::RetryTransfers | Self::ReleasePayout => {
                &[Operator]
            }
            Self::Internal => &[System],
        };
        roles.contains(&role)
    }

    /// The instance that `available_actions` tries, or `None` if an order's page never offers the action. No stored
    /// parcel has an empty address or carrier, so no example counts as a repeat.
    pub(crate) fn example(self, amount_due: Money) -> Option<Action> {
        let amount = Some(amount_due.get());
        let alone = |step| Action::Return { step, lots: Vec::new() };
        Some(match self {
            Self::Checkout => Action::Checkout {
                address: Address::default(),
                lots: Vec::new(),
                total: None,
                guest_name: String::new(),
            },
            Self::Pay => Action::Pay {
                method: String::new(),
                amount,
            },
            Self::ReportPayment => Action::ReportPayment {
                note: String::new(),
                amount,
            },
            Self::ConfirmPayment => Action::ConfirmPayment { amount },
            Self::RejectPayment => Action::RejectPayment,
            Self::Ship => Action::Ship {
                carrier: String::new(),
                tracking_number: String::new(),
                lots: None,
            },
            Self::ConfirmDelivery => Action::ConfirmDelivery,
            Self::Cancel => Action::Cancel,
            Self::RefundInFull => Action::RefundInFull,
            Self::RefundPart => Action::RefundPart { amount: 1 },
            Self::CorrectAddress => Action::CorrectAddress {
                address: Address::default(),
            },
            Self::ConfirmRefund => Action::ConfirmRefund,
            Self::OpenDispute => Action::OpenDispute,
            Self::ResolveDispute => Action::ResolveDispute { refund: false },
            Self::AdvanceRefund => Action::AdvanceRefund,
            Self::ConfirmPayout => Action::ConfirmPayout,
            Self::RetryTransfers => Action::RetryTransfers,
            Self::OfferRefund => Action::OfferRefund { amount: 1 },
            Self::AcceptRefund => Action::AcceptRefund { amount: None },
            Self::DeclineRefund => Action::DeclineRefund,
            Self::ReleasePayout => Action::ReleasePayout,
            Self::Withdraw => alone(ReturnStep::Withdraw { is_excused: false }),
            Self::ShipReturn => alone(ReturnStep::Ship {
                carrier: String::new(),
                tracking_number: String::new(),
            }),
            Self::ReceiveReturn => alone(ReturnStep::Receive),
            Self::AcceptReturn => alone(ReturnStep::Accept),
            Self::CloseReturn => alone(ReturnStep::Close),
            Self::SetDeadline => Action::SetDeadline {
                for_ms: *PAYMENT_PERIOD_MS.start(),
            },
            // The page offers `Cancel`, which covers these.
            Self::Decline | Self::EndOverdue | Self::Refund => return None,
            Self::MarkPaid | Self::Settle | Self::Internal => return None,
        })
    }
}

impl Action {
    /// The action's name.
    #[must_use]
    pub fn name(&self) -> ActionName {
        match self {
            Action::Checkout { .. } => ActionName::Checkout,
            Action::CorrectAddress { .. } => ActionName::CorrectAddress,
            Action::Pay { .. } | Action::Charge { .. } | Action::PayWithoutCheckout { .. } => ActionName::Pay,
            Action::ReportPayment { .. } => ActionName::ReportPayment,
            Action::ConfirmPayment { .. } => ActionName::ConfirmPayment,
            Action::MarkPaid { .. } => ActionName::MarkPaid,
            Action::RejectPayment => ActionName::RejectPayment,
            Action::Ship { .. } => ActionName::Ship,
            Action::ConfirmDelivery => ActionName::ConfirmDelivery,
            Action::Settle => ActionName::Settle,
            Action::Cancel | Action::Abandon => ActionName::Cancel,
            Action::OfferRefund { .. } => ActionName::OfferRefund,
            Action::AcceptRefund { .. } => ActionName::AcceptRefund,
            Action::DeclineRefund => ActionName::DeclineRefund,
            Action::ReleasePayout => ActionName::ReleasePayout,
            Action::Return { step, .. } => match step {
                ReturnStep::Withdraw { .. } => ActionName::Withdraw,
                ReturnStep::Ship { .. } => ActionName::ShipReturn,
                ReturnStep::Receive => ActionName::ReceiveReturn,
                ReturnStep::Accept => ActionName::AcceptReturn,
                ReturnStep::Close => ActionName::CloseReturn,
            },
            Action::Decline => ActionName::Decline,
            Action::EndOverdue => ActionName::EndOverdue,
            Action::Refund => ActionName::Refund,
            Action::RefundInFull => ActionName::RefundInFull,
            Action::RefundPart { .. } => ActionName::RefundPart,
            Action::ConfirmRefund => ActionName::ConfirmRefund,
            Action::AdvanceRefund => ActionName::AdvanceRefund,
            Action::ConfirmPayout => ActionName::ConfirmPayout,
            Action::RetryTransfers => ActionName::RetryTransfers,
            Action::SetDeadline { .. } => ActionName::SetDeadline,
            Action::OpenDispute => ActionName::OpenDispute,
            Action::ResolveDispute { .. } => ActionName::ResolveDispute,
            Action::FinishAuthorization { .. }
            | Action::CheckOutWin { .. }
            | Action::StorePreparedCharge { .. }
            | Action::HoldCharge { .. }
            | Action::ReleaseCharge { .. }
            | Action::FinishCharge { .. }
            | Action::RecordActivity { .. }
            | Action::ReleasePayouts { .. }
            | Action::WithdrawPayout { .. }
            | Action::FundRefunds
            | Action::Funding(_)
            | Action::Tax(_)
            | Action::MarkPaidOut
            | Action::ResumePayment { .. }
            | Action::Excuse
            | Action::Upgrade
            | Action::RecordRefusal { .. }
            | Action::RecordPendingRefund { .. }
            | Action::FinishTransfer { .. }
            | Action::Expire
            | Action::CancelUnpaid { .. }
            | Action::MarkReplaced
            | Action::Supersede
            | Action::AfterRestore(_)
            | Action::ErasePersonalData { .. } => ActionName::Internal,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_example_is_of_its_own_action() {
        for name in ActionName::VARIANTS {
            let example = name.example(Money::default());
            assert!(example.is_none_or(|action| action.name() == *name), "{name:?}");
        }
    }
}
