//! Transfers to a connected account, from a charge or from the available balance, and their reversals.

use super::balance::Cause;
use crate::error::{ApiError, ApiResult};
use crate::params::{Metadata, Params};
use crate::platform::table::Resource;
use crate::platform::{Call, Platform, currency};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

#[derive(Serialize, Deserialize)]
pub(crate) struct Transfer {
    pub(crate) amount: u64,
    amount_reversed: u64,
    reversed: bool,
    pub(crate) currency: String,
    pub(crate) destination: String,
    pub(crate) source_transaction: Option<String>,
    transfer_group: Option<String>,
}

impl Resource for Transfer {
    const OBJECT: &str = "transfer";
    const ID_PREFIX: &str = "tr";

    fn group(&self) -> Option<&str> {
        self.transfer_group.as_deref()
    }
}

#[derive(Serialize, Deserialize)]
pub(crate) struct Reversal {
    pub(crate) amount: u64,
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
    pub(crate) fn create_transfer(&mut self, call: &Call) -> ApiResult {
        let params = &call.params;
        let (amount, currency) = (
            params.required_positive("amount")?,
            currency::parse(params, "currency")?,
        );
        let (destination, metadata) = (params.required("destination")?, params.metadata("metadata")?);
        self.check_destination(destination)?;
        let (source, requested) = (params.owned("source_transaction"), params.owned("transfer_group"));
        if source.is_none() && self.settings.country == "BR" {
            let message = "For Transfers involving Brazil, the source_transaction parameter is mandatory.";
            return Err(ApiError::invalid(message).code("transfers_not_allowed"));
        }
        let transfer_group = match &source {
            Some(charge) => Some(self.draw_on_charge(charge, &currency, amount, requested)?),
            None => self.check_available(&currency, amount).map(|()| requested)?,
        };
        *self.connected_balance(destination, &currency) += amount.cast_signed();
        self.note_transfer(source.as_deref(), destination, amount);
        let transfer = Transfer {
            amount,
            amount_reversed: 0,
            reversed: false,
            currency,
            destination: destination.to_owned(),
            source_transaction: source,
            transfer_group,
        };
        let transfer = self.new_object(metadata, transfer);
        self.book(Cause::Transfer, &transfer.id, &transfer.fields.currency, amount);
        let transfer = self.transfers.insert(transfer).to_json();
        self.emit_off_sequence("transfer.created", transfer.clone());
        Ok(transfer)
    }

    /// Takes a transfer's amount from its source charge, and returns the charge's group.
    fn draw_on_charge(&mut self, id: &str, currency: &str, amount: u64, group: Option<String>) -> ApiResult<String> {
        let charge = self.charges.get_mut(id);
        let charge = &mut charge.map_err(|error| error.param("source_transaction"))?.fields;
        if !charge.paid {
            return Err(ApiError::invalid("The source must be a successful charge.").param("source_transaction"));
        }
        let settled = self.settings.settlement_currency(&charge.currency);
        if settled != currency {
            return Err(ApiError::invalid(format!(
                "The currency of source_transaction's balance transaction ({settled}) must be the same as the \
                 transfer currency ({currency})"
            )));
        }
        let left = (charge.amount - charge.amount_refunded).saturating_sub(charge.amount_transferred);
        if amount > left {
            let left = currency::format(left, currency);
            return Err(ApiError::invalid(format!(
                "Transfers using this transaction as a source must not exceed the source amount of {left}."
            )));
        }
        // The first transfer gives its group to a charge that has none.
        let default = || {
            group
                .clone()
                .unwrap_or_else(|| format!("group_{}", charge.payment_intent))
        };
        let own = charge.transfer_group.get_or_insert_with(default).clone();
        if group.is_some_and(|requested| requested != own) {
            let message = "You cannot use `transfer_group` if the `source_transaction` already has one set.";
            return Err(ApiError::invalid(message).param("transfer_group"));
        }
        charge.amount_transferred += amount;
        Ok(own)
    }

    pub(crate) fn list_transfers(&mut self, call: &Call) -> ApiResult {
        let [has_payment] = call.params.expands(["data.destination_payment.balance_transaction"])?;
        let group = call.params.get("transfer_group");
        let mut list = self.transfers.list("/v1/transfers", group, &call.params)?;
        for transfer in list["data"].as_array_mut().into_iter().flatten() {
            let id = transfer["id"].as_str().unwrap_or_default().to_owned();
            transfer["reversals"] = self.reversals_page(&id, &Params::default())?;
            let payment = id.replace("tr_", "py_");
            transfer["destination_payment"] = if has_payment {
                let received = json!({"amount": transfer["amount"], "currency": transfer["currency"], "fee": 0});
                json!({"id": payment, "object": "charge", "balance_transaction": received})
            } else {
                json!(payment)
            };
        }
        Ok(list)
    }

    pub(crate) fn create_reversal(&mut self, call: &Call) -> ApiResult {
        let (amount, metadata) = (call.params.positive("amount")?, call.params.metadata("metadata")?);
        self.reverse(&call.id, amount, metadata)
    }

    pub(crate) fn reverse(&mut self, id: &str, amount: Option<u64>, metadata: Metadata) -> ApiResult {
        let transfer = &self.transfers.get(id)?.fields;
        let left = transfer.amount - transfer.amount_reversed;
        let (amount, currency) = (amount.unwrap_or(left), transfer.currency.clone());
        if left == 0 || amount > left {
            let left = currency::format(left, &currency);
            let message = format!("The transfer {id} has only {left} left to reverse.");
            return Err(ApiError::invalid(message).param("amount"));
        }
        let (destination, has_reserves) = (transfer.destination.clone(), self.settings.connected_reserves);
        let balance = self.connected_balance(&destination, &currency);
        if *balance < amount.cast_signed() && !has_reserves {
            return Err(ApiError::invalid(
                "The recipient of this transfer does not have sufficient funds in their Stripe balance to reverse \
                 this amount.",
            ));
        }
        *balance -= amount.cast_signed();
        let transfer = self.transfers.get_mut(id)?;
        transfer.fields.amount_reversed += amount;
        transfer.fields.reversed = amount == left;
        if let Some(charge) = &transfer.fields.source_transaction {
            self.charges.get_mut(charge)?.fields.amount_transferred -= amount;
        }
        let transfer = transfer.to_json();
        self.emit_off_sequence("transfer.reversed", transfer);
        self.book(Cause::Reversal, id, &currency, amount);
        let reversal = Reversal {
            amount,
            currency,
            transfer: id.to_owned(),
        };
        let reversal = self.new_object(metadata, reversal);
        Ok(self.reversals.insert(reversal).to_json())
    }

    pub(crate) fn list_reversals(&mut self, call: &Call) -> ApiResult {
        self.transfers.get(&call.id)?;
        self.reversals_page(&call.id, &call.params)
    }

    fn reversals_page(&self, transfer: &str, params: &Params) -> ApiResult<Value> {
        let url = format!("/v1/transfers/{transfer}/reversals");
        self.reversals.list(&url, Some(transfer), params)
    }
}
