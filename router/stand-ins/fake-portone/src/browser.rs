//! The window that the browser SDK opens for `requestPayment` and `requestIssueBillingKey`.
//!
//! As at PortOne, it needs no secret, and the buyer controls every field of the request. It applies the rules of the
//! strictest gateway to every channel.

use crate::error::{ApiError, ApiResult};
use crate::model::billing_key::BillingKey;
use crate::model::channel::{Channel, Method};
use crate::model::payment::{Attempt, Status};
use crate::model::settings::check_store_id;
use crate::model::store::Store;
use crate::wire::{decode, merged};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::collections::BTreeMap;

const INICIS_AMOUNT_MIN: u64 = 1_000;

#[derive(Clone, Copy, Serialize, Deserialize)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
pub(crate) enum WindowKind {
    Payment,
    IssueBillingKey,
}

/// An open window.
#[derive(Clone, Copy, Serialize, Deserialize)]
pub(crate) struct Window {
    kind: WindowKind,
    /// The index of its attempt or billing key.
    index: usize,
    offered: Method,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct CommonRequest {
    store_id: String,
    channel_key: String,
    #[serde(default)]
    customer: Value,
    #[serde(default)]
    easy_pay: Value,
    custom_data: Option<Value>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct PaymentRequest {
    payment_id: String,
    order_name: String,
    total_amount: u64,
    #[serde(default)]
    tax_free_amount: u64,
    currency: String,
    pay_method: String,
    #[serde(default)]
    bypass: Value,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct IssueRequest {
    billing_key_method: String,
    issue_id: Option<String>,
    issue_name: Option<String>,
    offer_period: Option<Value>,
}

impl CommonRequest {
    fn customer_json(&self) -> Value {
        json!({
            "id": self.customer["customerId"].as_str(),
            "name": self.customer["fullName"].as_str(),
            "email": self.customer["email"].as_str(),
            "phoneNumber": self.customer["phoneNumber"].as_str(),
        })
    }

    fn select(&self, store: &Store, pay_method: &str) -> ApiResult<(Channel, Method)> {
        check_store_id(Some(self.store_id.as_str()))?;
        let channel = Channel::find(&self.channel_key, store.settings.is_live)?;
        let method = channel.select(pay_method, self.easy_pay["easyPayProvider"].as_str())?;
        Ok((channel, method))
    }
}

pub(crate) fn open(store: &mut Store, kind: WindowKind, request: &Value) -> ApiResult<Window> {
    match kind {
        WindowKind::Payment => open_payment(store, decode(request)?, decode(request)?),
        WindowKind::IssueBillingKey => open_issue(store, decode(request)?, decode(request)?),
    }
}

fn open_payment(store: &mut Store, common: CommonRequest, request: PaymentRequest) -> ApiResult<Window> {
    let (channel, method) = common.select(store, &request.pay_method)?;
    let allows_small = request.bypass["inicis_v2"]["acceptmethod"]
        .to_string()
        .contains("below1000");
    if request.total_amount < INICIS_AMOUNT_MIN && !allows_small {
        return Err(ApiError::invalid(
            "KG Inicis takes less than 1,000 won only with below1000.",
        ));
    }
    let index = store.begin_attempt(Attempt {
        payment_id: request.payment_id,
        channel,
        method,
        order_name: request.order_name,
        total: request.total_amount,
        tax_free: request.tax_free_amount,
        currency: request.currency.trim_start_matches("CURRENCY_").to_owned(),
        customer: common.customer_json(),
        custom_data: common.custom_data.map(|data| data.to_string()),
        ..Attempt::default()
    })?;
    store.notify_payment(index, "Transaction.Ready", None);
    Ok(Window {
        kind: WindowKind::Payment,
        index,
        offered: method,
    })
}

fn open_issue(store: &mut Store, common: CommonRequest, request: IssueRequest) -> ApiResult<Window> {
    let (channel, method) = common.select(store, &request.billing_key_method)?;
    if method == Method::VirtualAccount {
        return Err(ApiError::invalid("A virtual account cannot be saved."));
    }
    if request.offer_period.is_none() {
        return Err(ApiError::invalid(
            "KG Inicis and Welcome require offerPeriod on a phone.",
        ));
    }
    let key = BillingKey {
        id: store.new_id("billing-key"),
        channel,
        method,
        customer: common.customer_json(),
        custom_data: common.custom_data.map(|data| data.to_string()),
        issue_id: request.issue_id,
        issue_name: request.issue_name,
        requested_ms: store.now_ms,
        ..BillingKey::default()
    };
    let index = store.billing_keys.len();
    store.billing_keys.push(key);
    store.notify_billing_key(index, "BillingKey.Ready");
    Ok(Window {
        kind: WindowKind::IssueBillingKey,
        index,
        offered: method,
    })
}

/// Closes a window, and returns the SDK's result. Without a method, the buyer has cancelled.
pub(crate) fn finish(store: &mut Store, window: Window, method: Option<Method>) -> ApiResult {
    if method.is_some_and(|method| method != window.offered && method != Method::Declined) {
        return Err(ApiError::invalid(format!(
            "This window offers only {:?}.",
            window.offered
        )));
    }
    let result = match window.kind {
        WindowKind::Payment => finish_payment(store, window.index, method)?,
        WindowKind::IssueBillingKey => finish_issue(store, window.index, method)?,
    };
    Ok(merged(result, json!({"transactionType": window.kind})))
}

fn finish_payment(store: &mut Store, index: usize, method: Option<Method>) -> ApiResult {
    let open = store
        .attempts
        .get(index)
        .filter(|it| it.status == Status::Ready && it.token.is_none());
    let attempt = open.ok_or_else(|| ApiError::invalid("The window is closed."))?;
    store.check_unpaid(&attempt.payment_id)?;
    let mut result = json!({"paymentId": attempt.payment_id, "txId": attempt.transaction_id});
    let Some(method) = method else {
        return Err(store.fail(index, cancelled_by_buyer()));
    };
    store.attempts[index].method = method;
    store.attempts[index].updated_ms = store.now_ms;
    if store.settings.manual_confirm {
        let token = store.new_id("payment-token");
        result["paymentToken"] = json!(token);
        store.attempts[index].token = Some(token);
    } else {
        store.approve(index)?;
    }
    Ok(result)
}

fn finish_issue(store: &mut Store, index: usize, method: Option<Method>) -> ApiResult {
    if store
        .billing_keys
        .get(index)
        .is_none_or(|key| key.issued_ms.is_some() || key.token.is_some())
    {
        return Err(ApiError::invalid("The window is closed."));
    }
    let Some(method) = method else {
        return Err(store.fail_billing_key(index, cancelled_by_buyer()));
    };
    store.billing_keys[index].method = method;
    if !store.settings.manual_confirm {
        let billing_key = store.issue_billing_key(index)?;
        return Ok(json!({"billingKey": billing_key}));
    }
    let token = store.new_id("issue-token");
    let result = json!({"billingKey": "NEEDS_CONFIRMATION", "billingIssueToken": token});
    store.billing_keys[index].token = Some(token);
    Ok(result)
}

fn cancelled_by_buyer() -> ApiError {
    ApiError::pg("PAY_PROCESS_CANCELED", "사용자가 결제를 취소했습니다.")
}

/// Opens a window and finishes it.
pub(crate) fn complete(store: &mut Store, kind: WindowKind, request: &Value, method: Method) -> ApiResult {
    let window = open(store, kind, request)?;
    finish(store, window, Some(method))
}

/// Calls the SDK as Rushroom's page does with the parameters of a form.
pub(crate) fn submit_form(
    store: &mut Store,
    parameters: &Value,
    method: Method,
) -> ApiResult<BTreeMap<String, String>> {
    let request = &parameters["request"];
    if parameters["kind"] == "billing_key" {
        return decode(&complete(store, WindowKind::IssueBillingKey, request, method)?);
    }
    let name = match method {
        Method::Declined | Method::VirtualAccount => json!(Method::Card),
        other => json!(other),
    };
    let mut buttons = parameters["methods"].as_array().into_iter().flatten();
    let Some(button) = buttons.find(|button| button["name"] == name) else {
        return Err(ApiError::invalid(format!("The form does not offer {name}.")));
    };
    let mut request = merged(request.clone(), button["request"].clone());
    if method == Method::VirtualAccount {
        request = merged(request, json!({"payMethod": "VIRTUAL_ACCOUNT"}));
    }
    decode(&complete(store, WindowKind::Payment, &request, method)?)
}
