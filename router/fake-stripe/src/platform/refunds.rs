//! Refunds. They cannot exceed the charge, but a transfer does not limit them: the platform's balance pays.

use super::table::Resource;
use super::{Call, Platform, currency};
use crate::error::{ApiError, ApiResult};
use serde::{Deserialize, Serialize};

#[derive(Serialize, Deserialize)]
pub(super) struct Refund {
    pub(super) amount: u64,
    currency: String,
    charge: String,
    payment_intent: String,
    reason: Option<String>,
    status: String,
}

impl Resource for Refund {
    const OBJECT: &str = "refund";
    const ID_PREFIX: &str = "re";

    fn group(&self) -> Option<&str> {
        Some(&self.payment_intent)
    }
}

impl Platform {
    pub(super) fn create_refund(&mut self, call: &Call) -> ApiResult {
        let params = &call.params;
        let (intent, amount) = (params.required("payment_intent")?, params.positive("amount")?);
        let reason = params.one_of("reason", &["duplicate", "fraudulent", "requested_by_customer"])?;
        let metadata = params.metadata("metadata")?;
        let id = self.successful_charge(intent)?;
        if self
            .dispute_status(intent)
            .is_some_and(|status| status.blocks_refunds())
        {
            let message = format!("Charge {id} has been charged back; cannot issue a refund.");
            return Err(ApiError::invalid(message).code("charge_disputed"));
        }
        let charge = &mut self.charges.get_mut(&id)?.fields;
        let left = charge.amount - charge.amount_refunded;
        if left == 0 {
            let message = format!("Charge {id} has already been refunded.");
            return Err(ApiError::invalid(message).code("charge_already_refunded"));
        }
        let amount = amount.unwrap_or(left);
        if amount > left {
            let [amount, left] = [amount, left].map(|amount| currency::format(amount, &charge.currency));
            let message = format!("Refund amount ({amount}) is greater than unrefunded amount on charge ({left})");
            return Err(ApiError::invalid(message).param("amount"));
        }
        charge.amount_refunded += amount;
        let refund = Refund {
            amount,
            currency: charge.currency.clone(),
            charge: id,
            payment_intent: intent.to_owned(),
            reason: reason.map(str::to_owned),
            status: "succeeded".into(),
        };
        let refund = self.new_object(metadata, refund);
        let refund = self.refunds.insert(refund).to_json();
        Ok(self.emit("refund.created", refund))
    }

    pub(super) fn list_refunds(&mut self, call: &Call) -> ApiResult {
        let intent = call.params.get("payment_intent");
        self.refunds.list("/v1/refunds", intent, &call.params)
    }
}
