//! Payouts, their reversals and refunds.
//!
//! Each of these moves money when it is created, so each call first looks for an existing object with its key in the
//! metadata. Two concurrent calls can both find none, and then share an idempotency key. That key is never replaced,
//! not even after a 500, because Stripe may still complete the request that failed.
//!
//! The key does not include the site's identity. A hold belongs to one site, and the key must survive a renaming.

use crate::{
    api::{Endpoint, Error, Request, Result, objects::Movement},
    charges,
    client::{Client, KEY, LINE},
    currency,
};
use auction::Money;
use commerce_types::payments::TransferRequest;

/// The most characters in a metadata value.
const MAX_METADATA_LEN: usize = 500;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RefundStatus {
    Succeeded,
    Pending,
    Failed,
}

pub(crate) async fn pay_out(client: &Client, payout: &TransferRequest<'_>) -> Result<()> {
    let Some(amount) = stripe_amount(payout, net(payout)?)? else {
        return Ok(());
    };
    // By line rather than by key, because a reversal finds the payout in the same way.
    if let Some(existing) = find(payouts(client, payout.hold).await?, LINE, payout.line) {
        return with_amount(existing, amount).map(drop);
    }
    let charge = charges::intent(client, payout.hold).await?.latest_charge;
    let charge = charge.ok_or_else(|| Error::Unexpected(format!("{} has no charge to pay out", payout.hold)))?;
    let request = client
        .api
        .request(Endpoint::CreateTransfer)
        .param("currency", currency::stripe_code(payout.currency))
        .param("destination", payout.destination)
        .param("source_transaction", charge)
        .param("transfer_group", transfer_group(payout.hold));
    create(client, request, payout, amount).await.map(drop)
}

pub(crate) async fn reverse_payout(client: &Client, reversal: &TransferRequest<'_>) -> Result<()> {
    let Some(amount) = stripe_amount(reversal, net(reversal)?)? else {
        return Ok(());
    };
    let Some(payout) = find(payouts(client, reversal.hold).await?, LINE, reversal.line) else {
        let (hold, line) = (reversal.hold, reversal.line);
        return Err(Error::Unexpected(format!(
            "{hold} has no transfer for {line} to reverse"
        )));
    };
    let reversals = client
        .api
        .request_on(Endpoint::ListReversals, &payout.id)
        .list()
        .await?;
    if let Some(existing) = find(reversals, KEY, reversal.key) {
        return with_amount(existing, amount).map(drop);
    }
    let request = client.api.request_on(Endpoint::CreateReversal, &payout.id);
    create(client, request, reversal, amount).await.map(drop)
}

pub(crate) async fn refund(client: &Client, refund: &TransferRequest<'_>) -> Result<RefundStatus> {
    let Some(amount) = stripe_amount(refund, refund.amount)? else {
        return Ok(RefundStatus::Succeeded);
    };
    let current = match find(refunds(client, refund.hold).await?, KEY, refund.key) {
        Some(existing) => with_amount(existing, amount)?,
        None => {
            let request = client.api.request(Endpoint::CreateRefund);
            create(client, request.param("payment_intent", refund.hold), refund, amount).await?
        }
    };
    Ok(match current.status.as_deref() {
        Some("succeeded") => RefundStatus::Succeeded,
        _ if current.has_failed() => RefundStatus::Failed,
        _ => RefundStatus::Pending,
    })
}

pub(crate) async fn payouts(client: &Client, hold: &str) -> Result<Vec<Movement>> {
    let request = client.api.request(Endpoint::ListTransfers);
    request.param("transfer_group", transfer_group(hold)).list().await
}

pub(crate) async fn refunds(client: &Client, hold: &str) -> Result<Vec<Movement>> {
    let request = client.api.request(Endpoint::ListRefunds);
    request.param("payment_intent", hold).list().await
}

/// The group that Stripe itself assigns to a transfer with a `source_transaction`, if the charge has none. Any other
/// name could be replaced by this one, and the transfer would then be missing from [`payouts`].
fn transfer_group(hold: &str) -> String {
    format!("group_{hold}")
}

async fn create(
    client: &Client,
    request: Request<'_>,
    transfer: &TransferRequest<'_>,
    amount: u64,
) -> Result<Movement> {
    let tags = client.transfer_tags(&metadata_value(transfer.key), &metadata_value(transfer.line));
    let request = request.param("amount", amount).map("metadata", &tags);
    request.idempotent([transfer.hold, transfer.key]).send().await
}

fn net(transfer: &TransferRequest<'_>) -> Result<Money> {
    let net = transfer.amount.checked_sub(transfer.commission);
    net.ok_or_else(|| Error::Invalid(format!("the commission of {} exceeds its amount", transfer.key)))
}

/// `None` for 0, which Stripe refuses.
fn stripe_amount(transfer: &TransferRequest<'_>, amount: Money) -> Result<Option<u64>> {
    let amount = currency::to_stripe(transfer.currency, amount).map_err(Error::Invalid)?;
    Ok((amount > 0).then_some(amount))
}

fn metadata_value(text: &str) -> String {
    if text.len() <= MAX_METADATA_LEN {
        text.to_owned()
    } else {
        commerce_types::ids::short_hash(text, 32)
    }
}

fn find(objects: Vec<Movement>, name: &str, value: &str) -> Option<Movement> {
    let value = metadata_value(value);
    objects
        .into_iter()
        .find(|object| object.metadata.get(name) == Some(&value))
}

/// Fails if the object is not the one requested, so that the ledger never records money that did not move.
fn with_amount(existing: Movement, amount: u64) -> Result<Movement> {
    if existing.amount == amount {
        return Ok(existing);
    }
    let cause = format!(
        "{} already exists with the amount {} instead of {amount}",
        existing.id, existing.amount
    );
    Err(Error::Unexpected(cause))
}
