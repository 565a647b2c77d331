//! Verifies Stripe's webhooks, and finds the order or user that each is about.
//!
//! The `Stripe-Signature` header is `t=SECONDS,v1=HEX`, with one `v1` for each active secret of the endpoint. A signature
//! is the HMAC-SHA256 of the timestamp, a dot and the raw body (<https://docs.stripe.com/webhooks#verify-manually>).
//! An event has the endpoint's API version rather than ours, so only fields that every version has are read.

use crate::{
    api::{Result, objects::Metadata},
    charges,
    client::Client,
    settings::Mode,
};
use commerce_types::cards::ProcessorEvent;
use ring::hmac;
use serde::Deserialize;

const TOLERANCE_S: u64 = 300;
/// Bounds the hashing that an unauthenticated request can cause. Stripe sends two signatures during a rotation.
const MAX_SIGNATURES: usize = 8;

/// Fails with the cause unless one of the secrets has signed the body within the tolerance.
pub(crate) fn verify(secrets: &[String], header: &str, body: &[u8], now_s: u64) -> std::result::Result<(), String> {
    let fields = header.split(',').filter_map(|field| field.trim().split_once('='));
    let values = |name: &'static str| fields.clone().filter(move |field| field.0 == name).map(|field| field.1);
    let timestamp: Option<u64> = values("t").next().and_then(|text| text.parse().ok());
    let timestamp = timestamp.ok_or("the Stripe-Signature header has no timestamp")?;
    let message = [format!("{timestamp}.").as_bytes(), body].concat();
    let is_signed_by = |secret: &String| {
        let key = hmac::Key::new(hmac::HMAC_SHA256, secret.as_bytes());
        let mut signatures = values("v1")
            .take(MAX_SIGNATURES)
            .filter_map(|text| hex::decode(text).ok());
        // `hmac::verify` compares in constant time.
        signatures.any(|signature| hmac::verify(&key, &message, &signature).is_ok())
    };
    if !secrets.iter().filter(|secret| !secret.is_empty()).any(is_signed_by) {
        return Err("no v1 signature matches payments.stripe_webhook_secret".into());
    }
    if now_s.abs_diff(timestamp) > TOLERANCE_S {
        return Err(format!(
            "the signature's timestamp is more than {TOLERANCE_S} s from this node's clock"
        ));
    }
    Ok(())
}

#[derive(Deserialize)]
pub(crate) struct Event {
    #[serde(rename = "type")]
    kind: String,
    #[serde(default)]
    livemode: bool,
    /// The connected account on which the event occurred.
    account: Option<String>,
    #[serde(default)]
    data: serde_json::Value,
}

pub(crate) async fn interpret(client: &Client, event: &Event) -> Result<ProcessorEvent> {
    // A live Connect endpoint receives test events too.
    if event.livemode != (client.mode == Mode::Live) {
        return Ok(ProcessorEvent::Ignored);
    }
    let object = &event.data["object"];
    let metadata = Metadata::deserialize(&object["metadata"]).unwrap_or_default();
    let payment = |metadata: &Metadata| client.payment_of(metadata).map(ProcessorEvent::Payment);
    let subject = match event.kind.rsplit_once('.').unwrap_or_default() {
        ("account", "updated") => client.user_of(&metadata).map(ProcessorEvent::PayoutAccount),
        // The site's charges are all on the platform's own account.
        _ if event.account.is_some() => None,
        ("checkout.session", _) => payment(&metadata).or(client.user_of(&metadata).map(ProcessorEvent::CardSetup)),
        ("payment_intent", _) => payment(&metadata),
        ("charge.dispute" | "refund", _) => match object["payment_intent"].as_str() {
            Some(id) => match charges::intent(client, id).await {
                Err(error) if error.is_missing() => None,
                intent => payment(&intent?.metadata),
            },
            None => None,
        },
        _ => None,
    };
    Ok(subject.unwrap_or(ProcessorEvent::Ignored))
}
