//! Reads what has become of successful charges: their refunds, payouts and chargebacks.

use crate::{
    api::{
        Endpoint, Error, Result, is_object_id,
        objects::{Dispute, List, PaymentIntent},
    },
    charges,
    client::Client,
    currency, transfers,
};
use auction::Currency;
use commerce_types::cards::{ChargePage, ChargeRecord, Chargeback};

/// Each charge of a page takes three more requests. Charges are read in turn, to stay below Stripe's rate limit.
const PAGE_SIZE: usize = 20;

pub(crate) async fn chargeback(client: &Client, hold: &str) -> Result<Option<Chargeback>> {
    let request = client.api.request(Endpoint::ListDisputes);
    Ok(worst_chargeback(&request.param("payment_intent", hold).list().await?))
}

/// A charge can have several disputes, such as an inquiry and then a chargeback.
fn worst_chargeback(disputes: &[Dispute]) -> Option<Chargeback> {
    let state = |dispute: &Dispute| {
        let case_type = dispute.payment_method_details["card"]["case_type"].as_str();
        match (dispute.status.as_str(), case_type) {
            // Dispute prevention either blocks a dispute, or resolves it by returning the money.
            ("lost", _) | ("prevented", Some("resolution")) => Chargeback::Lost,
            ("won" | "warning_closed", _) | ("prevented", Some("block")) => Chargeback::Won,
            _ => Chargeback::Open,
        }
    };
    let worst_first = [Chargeback::Lost, Chargeback::Open, Chargeback::Won];
    worst_first
        .into_iter()
        .find(|worst| disputes.iter().any(|dispute| state(dispute) == *worst))
}

pub(crate) async fn charge(client: &Client, hold: &str) -> Result<Option<ChargeRecord>> {
    // An order may name the hold of a provider that the site used before.
    if !is_object_id(hold) {
        return Ok(None);
    }
    match charges::intent(client, hold).await {
        Err(error) if error.is_missing() => Ok(None),
        intent => record(client, intent?).await,
    }
}

pub(crate) async fn page(client: &Client, since_ms: u64, cursor: Option<&str>) -> Result<ChargePage> {
    let mut request = client.api.request(Endpoint::ListIntents);
    request = request
        .param("created[gte]", since_ms / 1_000)
        .param("limit", PAGE_SIZE);
    if let Some(cursor) = cursor {
        request = request.param("starting_after", cursor);
    }
    let List::<PaymentIntent> { data, has_more } = request.send().await?;
    let next = data.last().filter(|_| has_more).map(|last| last.id.clone());
    let mut charges = Vec::new();
    for intent in data {
        charges.extend(record(client, intent).await?);
    }
    Ok(ChargePage { charges, next })
}

/// `None` unless the intent has succeeded and belongs to this site.
async fn record(client: &Client, intent: PaymentIntent) -> Result<Option<ChargeRecord>> {
    let Some(payment) = client
        .payment_of(&intent.metadata)
        .filter(|_| intent.status == "succeeded")
    else {
        return Ok(None);
    };
    let hold = intent.id;
    let currency = Currency::parse(&intent.currency.to_ascii_uppercase());
    let currency = currency.ok_or_else(|| Error::Unexpected(format!("{hold} has an invalid currency")))?;
    let (refunds, payouts, chargeback) = tokio::try_join!(
        transfers::refunds(client, &hold),
        transfers::payouts(client, &hold),
        chargeback(client, &hold)
    )?;
    let refunded = refunds
        .iter()
        .filter(|refund| !refund.has_failed())
        .map(|refund| refund.amount);
    let paid_out = payouts
        .iter()
        .map(|payout| payout.amount.saturating_sub(payout.amount_reversed));
    let money = |amount| currency::from_stripe(currency, amount).map_err(Error::Unexpected);
    Ok(Some(ChargeRecord {
        amount: money(intent.amount)?,
        refunded: money(refunded.fold(0, u64::saturating_add))?,
        paid_out: money(paid_out.fold(0, u64::saturating_add))?,
        hold,
        payment,
        currency,
        chargeback,
    }))
}

#[cfg(test)]
mod tests {
    use super::*;
    use Chargeback::{Lost, Open, Won};

    #[test]
    fn the_worst_dispute_decides_and_an_unknown_status_is_open() {
        for (disputes, expected) in [
            ("", None),
            ("warning_needs_response", Some(Open)),
            ("warning_closed won", Some(Won)),
            ("won under_review", Some(Open)),
            ("needs_response lost won", Some(Lost)),
            ("prevented:block", Some(Won)),
            ("prevented:resolution", Some(Lost)),
            ("prevented", Some(Open)),
            ("new_status", Some(Open)),
        ] {
            let dispute = |text: &str| {
                let (status, case_type) = text.split_once(':').unwrap_or((text, "chargeback"));
                Dispute {
                    id: "du_1".into(),
                    status: status.into(),
                    payment_method_details: serde_json::json!({"card": {"case_type": case_type}}),
                }
            };
            let list: Vec<Dispute> = disputes.split_whitespace().map(dispute).collect();
            assert_eq!(worst_chargeback(&list), expected, "{disputes}");
        }
    }
}
