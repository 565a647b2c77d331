//! The store's state, and the changes that the API, the browser and actions have in common.
//!
//! Attempts and billing keys are never removed, so an index identifies one.

use super::billing_key::BillingKey;
use super::channel::Method;
use super::payment::{Attempt, CancelStatus, Cancellation, Status};
use super::settings::{STORE_ID, StoreSettings};
use crate::error::{ApiError, ApiResult};
use crate::wire::{format_time, without_nulls};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::collections::BTreeMap;

/// The rule of the strictest payment gateways.
const PAYMENT_ID_CHARS_MAX: usize = 40;
const AMOUNT_MIN: u64 = 100;
/// Keeps every sum within an `int64`.
const AMOUNT_MAX: u64 = 1_000_000_000_000;

/// Values that the server expects of a payment, because the browser can change its request.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct ExpectedAmount {
    total_amount: Option<u64>,
    tax_free_amount: Option<u64>,
    currency: Option<String>,
}

impl ExpectedAmount {
    pub(crate) fn matches(&self, attempt: &Attempt) -> bool {
        self.total_amount.is_none_or(|total| total == attempt.total)
            && self.tax_free_amount.is_none_or(|amount| amount == attempt.tax_free)
            && self.currency.as_ref().is_none_or(|code| *code == attempt.currency)
    }
}

#[derive(Serialize, Deserialize)]
pub(crate) struct PaymentEvent {
    pub(crate) created_ms: u64,
    pub(crate) body: Value,
}

#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Store {
    pub(crate) settings: StoreSettings,
    pub(crate) seed: u64,
    pub(crate) now_ms: u64,
    /// How far the store's clock is ahead of the wall clock.
    pub(crate) clock_offset_ms: u64,
    pub(crate) attempts: Vec<Attempt>,
    pub(crate) events: Vec<PaymentEvent>,
    pub(crate) billing_keys: Vec<BillingKey>,
    pub(crate) pre_registered: BTreeMap<String, ExpectedAmount>,
    /// By `BANK/NUMBER`. `None` is an account that does not exist.
    pub(crate) holders: BTreeMap<String, Option<String>>,
    /// The bodies of webhooks that are not yet queued.
    pub(crate) outbox: Vec<Value>,
    attempts_by_payment: BTreeMap<String, Vec<usize>>,
    issued_ids: u64,
}

impl Store {
    pub(crate) fn new_id(&mut self, prefix: &str) -> String {
        self.issued_ids += 1;
        format!(
            "{prefix}-{:08x}-0000-4000-8000-{:012x}",
            self.seed as u32, self.issued_ids
        )
    }

    pub(crate) fn attempts_of(&self, payment_id: &str) -> &[usize] {
        self.attempts_by_payment
            .get(payment_id)
            .map(Vec::as_slice)
            .unwrap_or_default()
    }

    /// The attempt that represents a payment: the paid one, or else one that waits, or else the latest.
    pub(crate) fn find_payment(&self, payment_id: &str) -> ApiResult<usize> {
        let found = self.attempts_of(payment_id).iter().copied().max_by_key(|&index| {
            let attempt = &self.attempts[index];
            (attempt.paid_ms.is_some(), attempt.is_waiting(), index)
        });
        found.ok_or_else(|| ApiError::new(404, "PAYMENT_NOT_FOUND", "There is no such payment."))
    }

    pub(crate) fn find_paid(&self, payment_id: &str) -> ApiResult<usize> {
        let index = self.find_payment(payment_id)?;
        if self.attempts[index].paid_ms.is_none() {
            return Err(ApiError::new(409, "PAYMENT_NOT_PAID", "The payment is not paid."));
        }
        Ok(index)
    }

    /// A payment id can have many attempts, but only one succeeds.
    pub(crate) fn check_unpaid(&self, payment_id: &str) -> ApiResult<()> {
        if self.find_paid(payment_id).is_ok() {
            return Err(ApiError::new(409, "ALREADY_PAID", "The payment is already paid."));
        }
        Ok(())
    }

    /// Validates and stores an attempt, and gives it its id and times.
    pub(crate) fn begin_attempt(&mut self, mut attempt: Attempt) -> ApiResult<usize> {
        validate(&attempt)?;
        if attempt
            .order_name
            .contains(['%', '&', '|', '$', '-', '+', '=', '[', ']'])
        {
            return Err(ApiError::invalid(
                "NICE refuses these characters in orderName: % & | $ - + = [ ]",
            ));
        }
        self.check_unpaid(&attempt.payment_id)?;
        let expected = self.pre_registered.get(&attempt.payment_id);
        if expected.is_some_and(|expected| !expected.matches(&attempt)) {
            return Err(ApiError::invalid(
                "The amount or currency differs from the pre-registered one.",
            ));
        }
        attempt.transaction_id = self.new_id("tx");
        attempt.requested_ms = self.now_ms;
        let index = self.attempts.len();
        self.attempts_by_payment
            .entry(attempt.payment_id.clone())
            .or_default()
            .push(index);
        self.attempts.push(attempt);
        self.set_status(index, Status::Ready);
        Ok(index)
    }

    /// Requests the payment gateway's approval.
    pub(crate) fn approve(&mut self, index: usize) -> ApiResult<()> {
        let attempt = &self.attempts[index];
        if attempt.total < AMOUNT_MIN {
            return Err(self.fail(
                index,
                ApiError::pg("BELOW_MINIMUM_AMOUNT", "최소 결제 금액은 100원입니다."),
            ));
        }
        match attempt.method {
            Method::Declined => return Err(self.fail(index, ApiError::declined())),
            Method::VirtualAccount => self.transition(index, Status::VirtualAccountIssued, None),
            _ => self.mark_paid(index),
        }
        Ok(())
    }

    pub(crate) fn mark_paid(&mut self, index: usize) {
        self.attempts[index].paid_ms = Some(self.now_ms);
        self.transition(index, Status::Paid, None);
        self.record_event(index, None);
    }

    /// Fails an attempt, and returns the cause for the response.
    pub(crate) fn fail(&mut self, index: usize, cause: ApiError) -> ApiError {
        self.attempts[index].failure =
            json!({"reason": cause.message, "pgCode": cause.pg_code, "pgMessage": cause.message});
        self.transition(index, Status::Failed, None);
        cause
    }

    /// Adds a `REQUESTED` cancellation, and returns its position among those of the attempt.
    pub(crate) fn begin_cancellation(&mut self, index: usize, mut cancellation: Cancellation) -> ApiResult<usize> {
        check_cancellation(&self.attempts[index], &cancellation)?;
        cancellation.id = self.new_id("cancellation");
        cancellation.requested_ms = self.now_ms;
        let attempt = &mut self.attempts[index];
        attempt.updated_ms = self.now_ms;
        attempt.cancellations.push(cancellation);
        Ok(attempt.cancellations.len() - 1)
    }

    pub(crate) fn complete_cancellation(&mut self, index: usize, position: usize) {
        let attempt = &mut self.attempts[index];
        attempt.cancellations[position].status = CancelStatus::Succeeded;
        attempt.cancellations[position].cancelled_ms = Some(self.now_ms);
        let status = if attempt.cancelled() == attempt.total {
            Status::Cancelled
        } else {
            Status::PartialCancelled
        };
        self.transition(index, status, Some(position));
        self.record_event(index, Some(position));
    }

    /// PortOne has no webhook for this.
    pub(crate) fn fail_cancellation(&mut self, index: usize, position: usize) {
        let attempt = &mut self.attempts[index];
        attempt.updated_ms = self.now_ms;
        attempt.cancellations[position].status = CancelStatus::Failed;
    }

    pub(crate) fn set_status(&mut self, index: usize, status: Status) {
        let attempt = &mut self.attempts[index];
        attempt.status = status;
        attempt.status_changed_ms = self.now_ms;
        attempt.updated_ms = self.now_ms;
    }

    /// Sets a status, and sends the webhook of the same name.
    pub(crate) fn transition(&mut self, index: usize, status: Status, cancellation: Option<usize>) {
        self.set_status(index, status);
        self.notify_payment(index, &format!("Transaction.{status:?}"), cancellation);
    }

    fn record_event(&mut self, index: usize, cancellation: Option<usize>) {
        let id = self.new_id("event");
        let attempt = &self.attempts[index];
        let body = attempt.event_json(&id, cancellation.map(|position| &attempt.cancellations[position]));
        self.events.push(PaymentEvent {
            created_ms: self.now_ms,
            body,
        });
    }

    pub(crate) fn find_billing_key(&self, id: &str) -> ApiResult<usize> {
        let found = self
            .billing_keys
            .iter()
            .position(|key| key.id == id && key.issued_ms.is_some());
        found.ok_or_else(|| ApiError::new(404, "BILLING_KEY_NOT_FOUND", "There is no such billing key."))
    }

    pub(crate) fn find_usable_billing_key(&self, id: &str) -> ApiResult<usize> {
        let index = self.find_billing_key(id)?;
        if self.billing_keys[index].deleted_ms.is_some() {
            return Err(ApiError::new(
                409,
                "BILLING_KEY_ALREADY_DELETED",
                "The billing key is deleted.",
            ));
        }
        Ok(index)
    }

    pub(crate) fn issue_billing_key(&mut self, index: usize) -> ApiResult<String> {
        if !self.settings.billing_keys {
            return Err(self.fail_billing_key(index, ApiError::billing_refused()));
        }
        self.billing_keys[index].issued_ms = Some(self.now_ms);
        self.notify_billing_key(index, "BillingKey.Issued");
        Ok(self.billing_keys[index].id.clone())
    }

    pub(crate) fn fail_billing_key(&mut self, index: usize, cause: ApiError) -> ApiError {
        self.billing_keys[index].token = None;
        self.notify_billing_key(index, "BillingKey.Failed");
        cause
    }

    pub(crate) fn delete_billing_key(&mut self, id: &str) -> ApiResult<()> {
        let index = self.find_usable_billing_key(id)?;
        self.billing_keys[index].deleted_ms = Some(self.now_ms);
        self.notify_billing_key(index, "BillingKey.Deleted");
        Ok(())
    }

    pub(crate) fn notify_payment(&mut self, index: usize, event_type: &str, cancellation: Option<usize>) {
        let attempt = &self.attempts[index];
        let data = json!({
            "storeId": STORE_ID,
            "paymentId": attempt.payment_id,
            "transactionId": attempt.transaction_id,
            "cancellationId": cancellation.map(|position| &attempt.cancellations[position].id),
        });
        self.notify(event_type, data);
    }

    pub(crate) fn notify_dispute(&mut self, index: usize, event_type: &str, trigger: &str) {
        self.notify_payment(index, event_type, None);
        if self.settings.webhook_log {
            let id = self.new_id("webhook");
            self.attempts[index].webhook_log.push(json!({
                "id": id,
                "url": "https://store.example/webhook",
                "trigger": trigger,
                "triggeredAt": format_time(self.now_ms),
            }));
        }
    }

    pub(crate) fn notify_billing_key(&mut self, index: usize, event_type: &str) {
        let data = json!({"storeId": STORE_ID, "billingKey": self.billing_keys[index].id});
        self.notify(event_type, data);
    }

    /// The body has the format of webhook version 2024-04-25.
    fn notify(&mut self, event_type: &str, data: Value) {
        let body = json!({"type": event_type, "timestamp": format_time(self.now_ms), "data": without_nulls(data)});
        self.outbox.push(body);
    }
}

fn validate(attempt: &Attempt) -> ApiResult<()> {
    let id = &attempt.payment_id;
    if id.is_empty() || id.len() > PAYMENT_ID_CHARS_MAX || !id.bytes().all(|byte| byte.is_ascii_alphanumeric()) {
        return Err(ApiError::invalid("paymentId must be 1 to 40 letters and digits."));
    }
    if attempt.order_name.is_empty() {
        return Err(ApiError::invalid("orderName is empty."));
    }
    if !(1..=AMOUNT_MAX).contains(&attempt.total) {
        return Err(ApiError::invalid("The amount is out of range."));
    }
    if !["KRW", "USD", "JPY"].contains(&attempt.currency.as_str()) {
        return Err(ApiError::invalid("The channel does not support this currency."));
    }
    if attempt.tax_free > attempt.total {
        return Err(ApiError::new(
            409,
            "SUM_OF_PARTS_EXCEEDS_TOTAL_AMOUNT",
            "The tax-free amount exceeds the total.",
        ));
    }
    Ok(())
}

fn check_cancellation(attempt: &Attempt, cancellation: &Cancellation) -> ApiResult<()> {
    if cancellation.amount == 0 || cancellation.reason.is_empty() {
        return Err(ApiError::invalid(
            "A cancellation needs a positive amount and a reason.",
        ));
    }
    let kind = if cancellation.amount > attempt.cancellable() {
        "CANCEL_AMOUNT_EXCEEDS_CANCELLABLE_AMOUNT"
    } else if cancellation.tax_free > cancellation.amount {
        "SUM_OF_PARTS_EXCEEDS_CANCEL_AMOUNT"
    } else if cancellation.tax_free > attempt.cancellable_tax_free() {
        "CANCEL_TAX_FREE_AMOUNT_EXCEEDS_CANCELLABLE_TAX_FREE_AMOUNT"
    } else if cancellation.amount - cancellation.tax_free > attempt.cancellable() - attempt.cancellable_tax_free() {
        "CANCEL_TAX_AMOUNT_EXCEEDS_CANCELLABLE_TAX_AMOUNT"
    } else {
        return Ok(());
    };
    Err(ApiError::new(
        409,
        kind,
        "The amounts do not fit what is left of the payment.",
    ))
}
