//! Payouts from a charge, their reversals and refunds.
//!
//! Each of these moves money when it is created, so each call first looks for an existing object with its key in the
//! metadata. Two concurrent calls can both find none, and then share an idempotency key. That key is never replaced,
//! not even after a 500, because Stripe may still complete the request that failed.
//!
//! The caller abandons a key that is [`Outcome::Refused`]. Only Stripe's refusal of the creating request counts as
//! that, because Stripe replays it to every other request under the key. A failed lookup proves nothing.
//!
//! The key does not include the site's identity. A hold belongs to one site, and the key must survive a renaming.

use super::balance;
use crate::{
    api::{
        Endpoint, Error, Request, Result,
        objects::{Charge, Metadata, Movement, Settled, Transfer},
    },
    charges,
    client::{Client, KEY, LINE},
    currency,
};
use auction::{Currency, Money};
use commerce_types::{activity::RefundStatus, payments::TransferRequest};

/// The most characters in a metadata value.
const MAX_METADATA_LEN: usize = 500;
/// With a hold, the group that Stripe itself assigns to a transfer with a `source_transaction`, if the charge has none.
/// Any other name could be replaced by this one, and the transfer would then be missing from [`payouts`].
pub(crate) const GROUP_PREFIX: &str = "group_";

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Outcome<T = String> {
    /// The object that has moved the money, or its id. The id is empty if the amount is 0.
    Done(T),
    /// A refund that has not reached the buyer yet, with Stripe's reason if there is one.
    Pending(String),
    /// No money has moved or can move under the key, for this reason.
    Refused(String),
}

pub(crate) async fn pay_out(client: &Client, payout: &TransferRequest<'_>) -> Result<Outcome> {
    let Some(amount) = stripe_amount(payout.currency, net(payout)?)? else {
        return Ok(Outcome::Done(String::new()));
    };
    // By line rather than by key, because a reversal finds the payout in the same way.
    let existing: Vec<Transfer> = payouts(client, payout.hold).list().await?;
    if let Some(existing) = existing.iter().find(|it| has(&it.metadata, LINE, payout.line)) {
        return check_amount(&existing.id, existing.amount, amount).map(|()| Outcome::Done(existing.id.clone()));
    }
    let charge = charges::intent(client, payout.hold).await?.latest_charge;
    let charge = charge.ok_or_else(|| Error::Unexpected(format!("{} has no charge to pay out", payout.hold)))?;
    let request = client
        .api
        .request(Endpoint::CreateTransfer)
        .param("currency", currency::stripe_code(payout.currency))
        .param("destination", payout.destination)
        .param("source_transaction", charge)
        .param("transfer_group", format!("{GROUP_PREFIX}{}", payout.hold));
    created(keyed(client, request, payout, amount).send().await)
}

pub(crate) async fn reverse_payout(client: &Client, reversal: &TransferRequest<'_>) -> Result<Outcome> {
    let Some(amount) = stripe_amount(reversal.currency, net(reversal)?)? else {
        return Ok(Outcome::Done(String::new()));
    };
    let (hold, line) = (reversal.hold, reversal.line);
    let request = payouts(client, hold).array("expand", &["data.destination_payment.balance_transaction"]);
    let all: Vec<Transfer<Charge>> = request.list().await?;
    let Some(mut payout) = all.into_iter().find(|it| has(&it.metadata, LINE, line)) else {
        return Ok(Outcome::Refused(format!(
            "{hold} has no transfer for {line} to reverse"
        )));
    };
    let reversals = take_reversals(client, &mut payout).await?;
    if let Some(existing) = reversals.into_iter().find(|it| has(&it.metadata, KEY, reversal.key)) {
        return check_amount(&existing.id, existing.amount, amount).map(|()| Outcome::Done(existing.id));
    }
    // The caller limits a seller to one reversal at a time only under a balance policy.
    let _turn = client.lock_account(&payout.destination).await;
    let can_pay = seller_can_pay(client, &payout, amount).await?;
    // With connected reserves, Stripe would let the seller's balance go negative, at the operator's cost. Yet a refusal
    // of our own would not stop an earlier request that is still in flight. A request for more than the payout does:
    // Stripe refuses it, and it occupies the key. Whichever of the two has the key decides the outcome.
    let send = async |is_real: bool| {
        let amount = if is_real { amount } else { payout.amount + 1 };
        let request = client.api.request_on(Endpoint::CreateReversal, &payout.id);
        Ok::<_, Error>(match created(keyed(client, request, reversal, amount).send().await)? {
            Outcome::Refused(_) if !is_real => Outcome::Refused(format!(
                "the balance of the seller's account {} does not cover the reversal",
                payout.destination
            )),
            outcome => outcome,
        })
    };
    match send(can_pay).await {
        Err(error) if error.is_key_mismatch() => send(!can_pay).await,
        outcome => outcome,
    }
}

async fn seller_can_pay(client: &Client, payout: &Transfer<Charge>, amount: u64) -> Result<bool> {
    let payment = payout.destination_payment.as_ref();
    let received = payment.and_then(|payment| payment.balance_transaction.as_ref());
    let code = received.map_or(&payout.currency, |received| &received.currency);
    match balance::of_seller(client, &payout.destination, code).await {
        // The account has been closed, or has left the platform.
        Err(error) if error.code() == Some("account_invalid") => Ok(false),
        balance => Ok(i128::from(balance?) >= sellers_share(amount, payout.amount, received)),
    }
}

/// What `amount` of a payout is worth in the seller's balance, which may have another currency.
fn sellers_share(amount: u64, payout: u64, received: Option<&Settled>) -> i128 {
    let scaled = received.map(|received| i128::from(amount) * i128::from(received.amount));
    let converted = scaled.and_then(|scaled| scaled.checked_div(payout.into()));
    converted.unwrap_or(amount.into())
}

pub(crate) async fn refund(client: &Client, refund: &TransferRequest<'_>) -> Result<Outcome> {
    let Some(amount) = stripe_amount(refund.currency, refund.amount)? else {
        return Ok(Outcome::Done(String::new()));
    };
    let mut existing = refunds(client, refund.hold).await?.into_iter();
    if let Some(existing) = existing.find(|it| has(&it.metadata, KEY, refund.key)) {
        return check_amount(&existing.id, existing.amount, amount).map(|()| outcome(existing));
    }
    let request = client.api.request(Endpoint::CreateRefund);
    let request = request.param("payment_intent", refund.hold);
    created(keyed(client, request, refund, amount).send().await)
}

/// The request that lists a charge's transfers.
pub(crate) fn payouts<'a>(client: &'a Client, hold: &str) -> Request<'a> {
    let request = client.api.request(Endpoint::ListTransfers);
    request.param("transfer_group", format!("{GROUP_PREFIX}{hold}"))
}

/// All reversals of a transfer, newest first. The transfer itself has the first ten.
pub(crate) async fn take_reversals<P>(client: &Client, transfer: &mut Transfer<P>) -> Result<Vec<Movement>> {
    match transfer.reversals.take() {
        Some(list) if !list.has_more => Ok(list.data),
        _ => {
            client
                .api
                .request_on(Endpoint::ListReversals, &transfer.id)
                .list()
                .await
        }
    }
}

pub(crate) async fn refunds(client: &Client, hold: &str) -> Result<Vec<Movement>> {
    let request = client.api.request(Endpoint::ListRefunds);
    request.param("payment_intent", hold).list().await
}

fn keyed<'a>(client: &Client, request: Request<'a>, transfer: &TransferRequest<'_>, amount: u64) -> Request<'a> {
    let tags = client.transfer_tags(&metadata_value(transfer.key), &metadata_value(transfer.line));
    let request = request.param("amount", amount).map("metadata", &tags);
    request.idempotent([transfer.hold, transfer.key])
}

/// The outcome of the request that creates an object.
fn created(response: Result<Movement>) -> Result<Outcome> {
    match response {
        Err(error) if error.is_refusal() => Ok(Outcome::Refused(error.reason())),
        response => response.map(outcome),
    }
}

/// Only a refund has a status.
fn outcome(movement: Movement) -> Outcome {
    match movement.status.is_some().then(|| movement.refund_status()) {
        None | Some(RefundStatus::Succeeded) => Outcome::Done(movement.id),
        Some(RefundStatus::Pending) => Outcome::Pending(movement.pending_reason.unwrap_or_default()),
        Some(RefundStatus::Failed) => {
            let reason = movement.failure_reason.as_deref().unwrap_or("unknown");
            Outcome::Refused(format!("the refund {} has failed; reason: {reason}", movement.id))
        }
    }
}

fn net(transfer: &TransferRequest<'_>) -> Result<Money> {
    let net = transfer.amount.checked_sub(transfer.commission);
    net.ok_or_else(|| Error::Invalid(format!("the commission of {} exceeds its amount", transfer.key)))
}

/// `None` for 0, which Stripe refuses.
fn stripe_amount(currency: Currency, amount: Money) -> Result<Option<u64>> {
    let amount = currency::to_stripe(currency, amount).map_err(Error::Invalid)?;
    Ok((amount > 0).then_some(amount))
}

pub(super) fn metadata_value(text: &str) -> String {
    if text.len() <= MAX_METADATA_LEN {
        text.to_owned()
    } else {
        commerce_types::ids::short_hash(text, 32)
    }
}

pub(super) fn has(metadata: &Metadata, name: &str, value: &str) -> bool {
    metadata.get(name) == Some(&metadata_value(value))
}

/// Fails if an existing object is not the one requested, so that the ledger never records money that did not move.
pub(super) fn check_amount(id: &str, existing: u64, requested: u64) -> Result<()> {
    let cause = || format!("{id} already exists with the amount {existing} instead of {requested}");
    (existing == requested)
        .then_some(())
        .ok_or_else(|| Error::Unexpected(cause()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reversal_is_compared_with_the_sellers_balance_in_its_currency() {
        let in_euros = Settled {
            amount: 8_000,
            fee: 0,
            currency: "eur".into(),
        };
        assert_eq!(sellers_share(2_500, 10_000, Some(&in_euros)), 2_000);
        assert_eq!(sellers_share(2_500, 10_000, None), 2_500);
    }
}
