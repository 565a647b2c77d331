//! The payment page: a form on this site that runs the browser SDK's `requestPayment`.
//!
//! With manual confirmation, PortOne's window only authenticates the buyer and returns a token. Money moves when
//! [`confirm`] sends that token. Commerce calls it only for a charge that is still pending.

use super::{tax_free, ticket::Ticket};
use crate::{
    api::{
        Endpoint, Error, KEYS_PER_REQUEST, Result,
        objects::{Payment, PaymentStatus},
    },
    client::{Client, custom_data},
    settings::PageMethod,
};
use auction::Id;
use commerce_types::{
    cards::{PaymentRef, PreparedCharge, ProcessorEvent},
    provider_events::{FormPage, FormSubmission},
};
use serde_json::{Value, json};

/// KG Inicis and Welcome take less only with an option, which has one name for desktops and one for phones.
const SMALL_PAYMENT_WON: u64 = 1_000;
const FORM_PREFIX: &str = "p-";
/// A proxy in front of PortOne may refuse an oversized request in a way that looks like an outage.
const MAX_TOKEN_BYTES: usize = 4_096;

/// It needs no signature, because it only selects a charge that an order has committed.
pub(crate) fn form_id(ticket: &Ticket) -> String {
    let PaymentRef {
        seller,
        order,
        payment,
        restore_epoch,
    } = &ticket.terms.payment;
    format!(
        "{FORM_PREFIX}{}-{order}-{payment}-{restore_epoch}-{seller}",
        ticket.payment_id
    )
}

pub(crate) fn payment_of_form(form: &str) -> Option<PaymentRef> {
    let mut parts = form.strip_prefix(FORM_PREFIX)?.splitn(5, '-').skip(1);
    Some(PaymentRef {
        order: parts.next()?.parse().ok()?,
        payment: parts.next()?.parse().ok()?,
        restore_epoch: parts.next()?.parse().ok()?,
        seller: Id::parse(parts.next()?)?,
    })
}

fn open_ticket(user: &Id, form: &str, charge: &PreparedCharge) -> Result<Ticket> {
    let ticket = Ticket::decode(&charge.id)?;
    if !ticket.is_for_page() || form_id(&ticket) != form || !ticket.is_payable_by(user) || ticket.is_expired() {
        return Err(Error::Invalid(
            "the payment page has expired, or belongs to another user".into(),
        ));
    }
    Ok(ticket)
}

pub(crate) fn describe(client: &Client, user: &Id, form: &str, charge: &PreparedCharge) -> Result<FormPage> {
    let ticket = open_ticket(user, form, charge)?;
    let methods: Vec<Value> = client
        .channels
        .page_methods()
        .iter()
        .map(|method| method_parameters(method, &ticket))
        .collect();
    let parameters = json!({
        "kind": "payment",
        "request": {
            "storeId": client.store_id,
            "paymentId": ticket.payment_id,
            "orderName": ticket.order_name(),
            "totalAmount": ticket.terms.amount,
            "taxFreeAmount": tax_free::of_charge(&ticket),
            "currency": ticket.terms.currency.as_str(),
            "customData": custom_data(&ticket.token),
            "redirectUrl": client.form_url(form),
        },
        "methods": methods,
    });
    Ok(client.form_page(parameters, &ticket.terms.return_path))
}

fn method_parameters(method: &PageMethod<'_>, ticket: &Ticket) -> Value {
    let mut request = json!({ "channelKey": method.channel_key, "payMethod": "CARD" });
    if ticket.terms.amount < SMALL_PAYMENT_WON {
        let options = json!({ "acceptmethod": ["below1000"], "P_RESERVED": ["below1000=Y"] });
        request["bypass"] = json!({ "inicis_v2": options, "welcome": options });
    }
    if let Some(wallet) = method.wallet {
        request["payMethod"] = json!("EASY_PAY");
        // A gateway's channel needs the wallet's name to open it directly.
        request["easyPay"] = json!({ "easyPayProvider": wallet });
    }
    if method.wallet == Some("NAVERPAY") {
        let item = json!({
            "categoryType": "PRODUCT",
            "categoryId": "GENERAL",
            "uid": ticket.payment_id,
            "name": ticket.order_name(),
            "count": 1,
        });
        request["bypass"]["naverpay"] = json!({ "productItems": [item] });
    }
    json!({ "name": method.name, "request": request })
}

/// Compares what the browser has asked PortOne for with what the page offered. PortOne may not know the channel or the
/// method yet, so the outcome is verified again.
fn check_transaction(client: &Client, ticket: &Ticket, payment: &Payment) -> Result<()> {
    let offered = client.channels.page_methods();
    let channel_key = payment.channel.as_ref().and_then(|channel| channel.key.as_deref());
    let fault = if !ticket.is_carried_by(payment) || !ticket.has_amount_of(payment) {
        "its amount or its details differ from the order"
    } else if payment.amount.tax_free != tax_free::of_charge(ticket) {
        "its tax-free amount differs from the order"
    } else if payment.channel.is_some() && !client.receives(payment) {
        "its channel is not of the site's mode, test or live"
    } else if channel_key.is_some_and(|key| offered.iter().all(|method| method.channel_key != key)) {
        "the site does not offer its channel"
    } else if payment
        .method
        .as_ref()
        .is_some_and(|method| !method.is_card_or_wallet())
    {
        "the site accepts only cards and wallets"
    } else {
        return Ok(());
    };
    tracing::warn!(payment = payment.id, fault, "refused to confirm a payment at PortOne");
    Err(Error::Invalid(format!("the payment was not made, because {fault}")))
}

/// What a change of a payment's status means for its order.
pub(crate) fn event_for(client: &Client, ticket: &Ticket, payment: &Payment) -> ProcessorEvent {
    let reference = ticket.terms.payment.clone();
    if payment.status() == PaymentStatus::Paid && client.receives(payment) && ticket.is_carried_by(payment) {
        return ProcessorEvent::Paid {
            payment: reference,
            hold: payment.id.clone(),
        };
    }
    ProcessorEvent::Charge(reference)
}

/// `Error::Invalid` leaves the page open for another try.
pub(crate) async fn confirm(
    client: &Client,
    submission: &FormSubmission<'_>,
    charge: &PreparedCharge,
) -> Result<ProcessorEvent> {
    let ticket = open_ticket(submission.user, submission.form, charge)?;
    let unfinished = || Error::Invalid("the payment was not completed; please try again".into());
    let mut failure: Option<Error> = None;
    let mut key_number = 0;
    loop {
        let payment = client.payment(&ticket.payment_id).await?.ok_or_else(unfinished)?;
        match payment.status() {
            PaymentStatus::Ready => {}
            PaymentStatus::Failed => return Err(Error::Invalid("the payment was declined".into())),
            _ => return Ok(event_for(client, &ticket, &payment)),
        }
        match failure {
            Some(error) if error.is_refusal() && error.kind() != "ALREADY_PAID" => {
                tracing::info!(%error, payment = payment.id, "PortOne did not confirm a payment");
                return Err(unfinished());
            }
            Some(error) if !error.blocks_key() || key_number == KEYS_PER_REQUEST => return Err(error),
            _ => {}
        }
        let token = submission.fields.get("paymentToken").ok_or_else(unfinished)?;
        if token.len() > MAX_TOKEN_BYTES {
            return Err(Error::Invalid(format!("paymentToken exceeds {MAX_TOKEN_BYTES} bytes")));
        }
        check_transaction(client, &ticket, &payment)?;
        let sent = send_confirmation(client, &payment, token, key_number).await;
        failure = Some(
            sent.err()
                .unwrap_or_else(|| Error::Unknown("a confirmed payment is still READY".into())),
        );
        key_number += 1;
    }
}

/// `txId` makes PortOne refuse the token of any transaction but the one that was checked.
async fn send_confirmation(client: &Client, checked: &Payment, token: &str, key_number: usize) -> Result<()> {
    let body = json!({
        "storeId": client.store_id,
        "paymentToken": token,
        "txId": checked.transaction_id,
        "totalAmount": checked.amount.total,
        "currency": checked.currency,
        "isTest": client.is_test(),
    });
    let name = format!("{} {token}", checked.transaction_id);
    let request = client
        .api
        .request(Endpoint::ConfirmPayment, &[&checked.id])
        .redact(token);
    request.body(body).idempotent(&name, key_number).execute().await
}
