//! Transfers from a charge to a connected account, and their reversals.

use super::table::Resource;
use super::{Call, Platform, currency};
use crate::error::{ApiError, ApiResult};
use serde::{Deserialize, Serialize};

#[derive(Serialize, Deserialize)]
pub(super) struct Transfer {
    pub(super) amount: u64,
    amount_reversed: u64,
    reversed: bool,
    currency: String,
    pub(super) destination: String,
    pub(super) source_transaction: String,
    transfer_group: String,
}

impl Resource for Transfer {
    const OBJECT: &str = "transfer";
    const ID_PREFIX: &str = "tr";

    fn group(&self) -> Option<&str> {
        Some(&self.transfer_group)
    }
}

#[derive(Serialize, Deserialize)]
pub(super) struct Reversal {
    pub(super) amount: u64,
    currency: String,
    transfer: String,
}

impl Resource for Reversal {
    const OBJECT: &str = "transfer_reversal";
    const ID_PREFIX: &str = "trr";

    fn group(&self) -> Option<&str> {
        Some(&self.transfer)
    }
}

impl Platform {
    pub(super) fn create_transfer(&mut self, call: &Call) -> ApiResult {
        let params = &call.params;
        let (amount, currency) = (
            params.required_positive("amount")?,
            currency::parse(params, "currency")?,
        );
        let (destination, metadata) = (params.required("destination")?, params.metadata("metadata")?);
        self.check_destination(destination)?;
        // Charges stay pending here, so the available balance can never pay for a transfer.
        let source = params.get("source_transaction").ok_or_else(|| {
            ApiError::invalid("You have insufficient available funds in your Stripe account.")
                .code("balance_insufficient")
        })?;
        let charge = self.charges.get_mut(source);
        let charge = &mut charge.map_err(|error| error.param("source_transaction"))?.fields;
        if !charge.paid || charge.currency != currency {
            let message = "The source must be a successful charge in the currency of the transfer.";
            return Err(ApiError::invalid(message).param("source_transaction"));
        }
        let left = (charge.amount - charge.amount_refunded).saturating_sub(charge.amount_transferred);
        if amount > left {
            let left = currency::format(left, &currency);
            return Err(ApiError::invalid(format!(
                "Transfers using this transaction as a source must not exceed the source amount of {left}."
            )));
        }
        // The first transfer gives its group to a charge that has none.
        let requested = params.get("transfer_group");
        let group = charge
            .transfer_group
            .get_or_insert_with(|| requested.map_or_else(|| format!("group_{}", charge.payment_intent), str::to_owned));
        if requested.is_some_and(|requested| requested != group) {
            let message = "You cannot use `transfer_group` if the `source_transaction` already has one set.";
            return Err(ApiError::invalid(message).param("transfer_group"));
        }
        charge.amount_transferred += amount;
        let transfer = Transfer {
            amount,
            amount_reversed: 0,
            reversed: false,
            currency,
            destination: destination.to_owned(),
            source_transaction: source.to_owned(),
            transfer_group: group.clone(),
        };
        let transfer = self.new_object(metadata, transfer);
        Ok(self.transfers.insert(transfer).to_json())
    }

    pub(super) fn list_transfers(&mut self, call: &Call) -> ApiResult {
        let group = call.params.get("transfer_group");
        self.transfers.list("/v1/transfers", group, &call.params)
    }

    pub(super) fn create_reversal(&mut self, call: &Call) -> ApiResult {
        let (amount, metadata) = (call.params.positive("amount")?, call.params.metadata("metadata")?);
        let transfer = &mut self.transfers.get_mut(&call.id)?.fields;
        let left = transfer.amount - transfer.amount_reversed;
        let amount = amount.unwrap_or(left);
        if left == 0 || amount > left {
            let left = currency::format(left, &transfer.currency);
            let message = format!("The transfer {} has only {left} left to reverse.", call.id);
            return Err(ApiError::invalid(message).param("amount"));
        }
        transfer.amount_reversed += amount;
        transfer.reversed = amount == left;
        self.charges
            .get_mut(&transfer.source_transaction)?
            .fields
            .amount_transferred -= amount;
        let reversal = Reversal {
            amount,
            currency: transfer.currency.clone(),
            transfer: call.id.clone(),
        };
        let reversal = self.new_object(metadata, reversal);
        Ok(self.reversals.insert(reversal).to_json())
    }

    pub(super) fn list_reversals(&mut self, call: &Call) -> ApiResult {
        self.transfers.get(&call.id)?;
        let url = format!("/v1/transfers/{}/reversals", call.id);
        self.reversals.list(&url, Some(&call.id), &call.params)
    }
}
