//! Saved cards, which PortOne calls billing keys. A form on this site issues them with the browser SDK.
//!
//! The key that the browser reports is never used, because it could be another user's. The site looks for a key with
//! the random customer id and issue id that it gave to this form alone.

use crate::{
    api::{
        Endpoint, Error, Result,
        objects::{BillingKey, List, PaymentMethod},
        timestamps,
    },
    client::{Client, custom_data, form_path, token_in},
    signing::{self, Claims},
};
use auction::Id;
use commerce_types::{
    cards::{CardSetup, HostedPage, ProcessorEvent, SavedCard},
    provider_events::{FormPage, FormSubmission},
};
use serde::{Deserialize, Serialize};
use serde_json::json;
use std::time::Duration;

const FORM_LIFETIME: Duration = Duration::from_hours(1);
/// A buyer who opened the form at its last moment can still finish in the gateway's window.
const SETUP_LIFETIME: Duration = Duration::from_mins(90);
/// The gateway's window only displays it.
const OFFER_PERIOD_MS: u64 = 5 * 365 * 86_400_000;
const PAGE_SIZE: usize = 100;
/// A listing covers only 90 days by default.
const BEFORE_ALL_KEYS: &str = "2025-01-01T00:00:00Z";

/// Signed, it is the form's id. Its JSON is a stored format, with short names because it is part of a URL.
#[derive(Serialize, Deserialize)]
struct Setup {
    #[serde(rename = "u")]
    user: Id,
    #[serde(rename = "c")]
    customer: String,
    #[serde(rename = "i")]
    issue_id: String,
    #[serde(rename = "t")]
    started_ms: u64,
    #[serde(rename = "r")]
    return_path: String,
}

impl Claims for Setup {
    const PURPOSE: &'static str = "card-setup";
}

/// 20 letters and digits, which fit the gateways' limits on a customer id and an issue id.
pub(crate) fn random_id() -> String {
    hex::encode(rand::random::<[u8; 10]>())
}

pub(crate) fn start(client: &Client, user: &Id, customer: &str, return_path: &str) -> Result<HostedPage> {
    let id = client.sign(&Setup {
        user: user.clone(),
        customer: customer.into(),
        issue_id: random_id(),
        started_ms: timestamps::now_ms(),
        return_path: return_path.into(),
    })?;
    Ok(HostedPage {
        url: form_path(&id),
        id,
    })
}

fn verified_setup(client: &Client, form: &str) -> Option<Setup> {
    client
        .has_signed::<Setup>(form)
        .then_some(form)
        .and_then(signing::decode::<Setup>)
}

fn open_setup(client: &Client, user: &Id, form: &str, lifetime: Duration) -> Result<Setup> {
    verified_setup(client, form)
        .filter(|setup| setup.user == *user && timestamps::age(setup.started_ms) <= lifetime)
        .ok_or_else(|| Error::Invalid("the form has expired, or belongs to another user".into()))
}

pub(crate) fn describe(client: &Client, user: &Id, form: &str) -> Result<FormPage> {
    let setup = open_setup(client, user, form, FORM_LIFETIME)?;
    let Some(channel_key) = &client.channels.billing else {
        return Err(Error::Invalid("this site does not save cards".into()));
    };
    let request = json!({
        "storeId": client.store_id,
        "channelKey": channel_key,
        "billingKeyMethod": "CARD",
        "issueId": setup.issue_id,
        "issueName": "낙찰 대금 자동 결제",
        "customer": { "customerId": setup.customer },
        "customData": custom_data(form),
        "redirectUrl": client.form_url(form),
        // KG Inicis and Welcome need it on a phone. They would show an `interval` as a subscription.
        "offerPeriod": { "range": {
            "from": timestamps::rfc3339(setup.started_ms),
            "to": timestamps::rfc3339(setup.started_ms + OFFER_PERIOD_MS),
        } },
    });
    Ok(client.form_page(json!({ "kind": "billing_key", "request": request }), &setup.return_path))
}

pub(crate) async fn submit(client: &Client, submission: &FormSubmission<'_>) -> Result<ProcessorEvent> {
    let setup = open_setup(client, submission.user, submission.form, SETUP_LIFETIME)?;
    // Only a channel with manual confirmation returns a token. It can be used once, so it needs no idempotency key.
    if let Some(token) = submission.fields.get("billingIssueToken") {
        let body = json!({ "storeId": client.store_id, "billingIssueToken": token, "isTest": client.is_test() });
        let request = client.api.request(Endpoint::ConfirmBillingKey, &[]).redact(token);
        if let Err(error) = request.body(body).execute().await
            && issued_card(client, &setup).await?.is_none()
        {
            if !error.is_refusal() {
                return Err(error);
            }
            tracing::info!(%error, "PortOne did not issue a billing key");
            return Err(Error::Invalid("the card was not saved; please try again".into()));
        }
    }
    Ok(ProcessorEvent::CardSetup(setup.user))
}

pub(crate) async fn progress(client: &Client, form: &str) -> Result<CardSetup> {
    let Some(setup) = signing::decode::<Setup>(form) else {
        return Ok(CardSetup::Expired);
    };
    Ok(match issued_card(client, &setup).await? {
        Some(card) => CardSetup::Saved(card),
        None if timestamps::age(setup.started_ms) > SETUP_LIFETIME => CardSetup::Expired,
        None => CardSetup::Open,
    })
}

async fn issued_card(client: &Client, setup: &Setup) -> Result<Option<SavedCard>> {
    let mut keys = issued_keys(client, &setup.customer).await?;
    keys.retain(|key| key.issue_id.as_ref() == Some(&setup.issue_id) && can_charge(client, key, &setup.customer));
    Ok(keys.into_iter().min_by_key(|key| key.issued_at).map(|key| {
        let label = key.methods.iter().find_map(PaymentMethod::label);
        let (brand, last4) = label.map_or_else(|| ("card".to_owned(), String::new()), |own| (own.brand, own.last4));
        SavedCard {
            id: key.key,
            brand,
            last4,
            fingerprint: String::new(),
        }
    }))
}

/// Whether the key is this customer's, and pays with the site's kind of money by a card or a wallet.
pub(crate) fn can_charge(client: &Client, key: &BillingKey, customer: &str) -> bool {
    key.customer.id.as_deref() == Some(customer)
        && key.channels.iter().all(|channel| channel.has_mode(client.mode))
        && key.methods.iter().all(PaymentMethod::is_card_or_wallet)
}

/// The newest page of a customer's keys.
pub(crate) async fn issued_keys(client: &Client, customer: &str) -> Result<Vec<BillingKey>> {
    let body = json!({
        "page": { "number": 0, "size": PAGE_SIZE },
        "filter": { "storeId": client.store_id, "customerId": customer, "status": ["ISSUED"], "from": BEFORE_ALL_KEYS },
    });
    let mut keys: List<BillingKey> = client
        .api
        .request(Endpoint::ListBillingKeys, &[])
        .body(body)
        .send()
        .await?;
    // PortOne does not apply every filter to the keys of its V1 API.
    keys.items
        .retain(|key| key.status == "ISSUED" && key.customer.id.as_deref() == Some(customer));
    Ok(keys.items)
}

pub(crate) async fn read(client: &Client, key: &str) -> Result<Option<BillingKey>> {
    match client
        .request_on(Endpoint::GetBillingKey, key)
        .redact(key)
        .send::<BillingKey>()
        .await
    {
        Err(error) if error.kind() == "BILLING_KEY_NOT_FOUND" => Ok(None),
        result => result.map(Some),
    }
}

/// The user whose form has issued a key.
pub(crate) async fn user_of(client: &Client, key: &str) -> Result<Option<Id>> {
    let form = read(client, key)
        .await?
        .and_then(|key| token_in(key.custom_data.as_deref()));
    Ok(form
        .and_then(|form| verified_setup(client, &form))
        .map(|setup| setup.user))
}

pub(crate) async fn delete(client: &Client, key: &str) -> Result<()> {
    let gone = [
        "BILLING_KEY_NOT_FOUND",
        "BILLING_KEY_NOT_ISSUED",
        "BILLING_KEY_ALREADY_DELETED",
    ];
    match client
        .request_on(Endpoint::DeleteBillingKey, key)
        .redact(key)
        .execute()
        .await
    {
        Err(error) if gone.contains(&error.kind()) => Ok(()),
        result => result,
    }
}

/// Includes the keys that no wallet has recorded.
pub(crate) async fn delete_all(client: &Client, customer: &str) -> Result<()> {
    let keys = issued_keys(client, customer).await?;
    for key in &keys {
        delete(client, &key.key).await?;
    }
    if keys.len() == PAGE_SIZE {
        return Err(Error::Unknown(
            "the customer has more billing keys, which the next call deletes".into(),
        ));
    }
    Ok(())
}
