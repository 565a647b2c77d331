//! Compares a paid charge with its payment, for a processor that lets the payer's browser state the amount.

use super::{processor, with_timeout};
use auction::Currency;
use commerce_core::context::Context;
use commerce_types::{
    cards::{ChargeOutcome, DeclineReason},
    error::{Error, Result},
};
use order_model::Money;

/// The `TransferRequest::line` of the refund of a charge that no payment has taken.
pub const STRAY_LINE: &str = "stray";

/// Fails the payment instead if its charge has another amount. `pages::strays` then refunds it.
pub(super) async fn verified(
    cx: &Context,
    outcome: ChargeOutcome,
    currency: Currency,
    amount: Money,
) -> Result<ChargeOutcome> {
    let hold = match &outcome {
        ChargeOutcome::Paid(hold) if processor(cx)?.late_payment_window().is_some() => hold,
        _ => return Ok(outcome),
    };
    let charge = with_timeout(cx, processor(cx)?.charge(hold)).await?;
    let charge =
        charge.ok_or_else(|| Error::Unavailable(format!("the processor has no charge {hold} for this site")))?;
    if charge.currency != currency || amount != charge.amount {
        tracing::warn!(
            hold,
            "a charge has another amount than its payment, and is not accepted"
        );
        return Ok(ChargeOutcome::Failed(DeclineReason::Declined));
    }
    // A restore can reopen the page of a charge that has been refunded as late.
    if charge.activity.refunds.iter().any(|refund| refund.line == STRAY_LINE) {
        return Ok(ChargeOutcome::Failed(DeclineReason::Abandoned));
    }
    Ok(outcome)
}
