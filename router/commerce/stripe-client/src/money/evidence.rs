//! Submits a dispute's evidence. The dispute's own state makes a repeat harmless, so the request has no key.

use crate::{
    api::{
        Endpoint, Result,
        objects::{Dispute, Object},
    },
    client::Client,
};
use commerce_types::{address::Address, charges::DisputeEvidence};

/// Stripe's limits for its two kinds of text fields.
const LONG_FIELD_CHARS: usize = 20_000;
const SHORT_FIELD_CHARS: usize = 5_000;

pub(crate) async fn submit(client: &Client, id: &str, evidence: &DisputeEvidence) -> Result<()> {
    let dispute = read(client, id).await?;
    if dispute.has_response() {
        return Ok(());
    }
    let mut fields = fields(evidence);
    // The operator's draft in the Dashboard is submitted too, and takes precedence.
    fields.retain(|(name, text)| !text.is_empty() && dispute.evidence[*name].as_str().is_none_or(str::is_empty));
    let request = client.api.request_on(Endpoint::UpdateDispute, id);
    match request
        .map("evidence", &fields)
        .param("submit", true)
        .send::<Object>()
        .await
    {
        Err(error) if error.is_refusal() && read(client, id).await?.has_response() => Ok(()),
        submitted => submitted.map(drop),
    }
}

async fn read(client: &Client, id: &str) -> Result<Dispute> {
    client.api.request_on(Endpoint::GetDispute, id).send().await
}

fn fields(evidence: &DisputeEvidence) -> Vec<(&'static str, String)> {
    let long = |text: &str| text.chars().take(LONG_FIELD_CHARS).collect::<String>();
    let short = |text: &str| text.chars().take(SHORT_FIELD_CHARS).collect::<String>();
    // Stripe's own field for messages takes only a file.
    let sections = [
        ("The seller's statement", &evidence.seller_statement),
        ("Messages", &evidence.messages),
    ];
    let present = sections.into_iter().filter(|(_, text)| !text.is_empty());
    let account: Vec<String> = present.map(|(title, text)| format!("{title}:\n{text}")).collect();
    let address = evidence.shipping_address.as_ref().map(address_line);
    vec![
        ("product_description", long(&evidence.product_description)),
        ("access_activity_log", long(&evidence.bid_log)),
        ("uncategorized_text", long(&account.join("\n\n"))),
        ("shipping_address", address.unwrap_or_default()),
        ("shipping_carrier", short(&evidence.carrier)),
        ("shipping_tracking_number", short(&evidence.tracking_number)),
        ("shipping_date", evidence.shipped_ms.and_then(date).unwrap_or_default()),
    ]
}

fn address_line(address: &Address) -> String {
    let parts = [
        &address.name,
        &address.line1,
        &address.line2,
        &address.city,
        &address.region,
        &address.postal_code,
        &address.country,
    ];
    let given: Vec<&str> = parts
        .into_iter()
        .map(String::as_str)
        .filter(|part| !part.is_empty())
        .collect();
    given.join(", ")
}

/// The UTC date in ISO 8601.
fn date(unix_ms: u64) -> Option<String> {
    let moment = jiff::Timestamp::from_millisecond(unix_ms.cast_signed()).ok()?;
    Some(moment.strftime("%Y-%m-%d").to_string())
}
