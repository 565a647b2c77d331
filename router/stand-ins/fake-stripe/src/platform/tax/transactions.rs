//! Tax transactions. As at Stripe, they are immutable and cannot be listed.
//!
//! Stripe documents these refusals without their codes or messages, so they have no code here.

use super::lines::{self, SHIPPING, TaxLine};
use crate::error::{ApiError, ApiResult};
use crate::params::{Params, missing};
use crate::platform::table::{Object, Resource};
use crate::platform::{Call, Platform};
use serde::{Deserialize, Serialize};
use serde_json::json;

const PARTIAL_REVERSALS_MAX: usize = 30;

#[derive(Serialize, Deserialize)]
pub(in crate::platform) struct TaxTransaction {
    reference: String,
    internal: Contents,
}

#[derive(Serialize, Deserialize)]
struct Contents {
    currency: String,
    lines: Vec<TaxLine>,
    /// The transaction that it reverses.
    original: Option<String>,
    is_partial: bool,
}

impl Resource for TaxTransaction {
    const OBJECT: &str = "tax.transaction";
    const ID_PREFIX: &str = "tax";

    fn group(&self) -> Option<&str> {
        self.internal.original.as_deref()
    }
}

/// A tax transaction. Its amounts are in Stripe's smallest unit, and negative for a refund.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct BookedTax {
    /// Its id.
    pub id: String,
    /// Its unique reference.
    pub reference: String,
    /// The amount without tax.
    pub net: i64,
    /// The tax.
    pub tax: i64,
}

fn render(transaction: &Object<TaxTransaction>, params: &Params) -> ApiResult {
    let contents = &transaction.fields.internal;
    let mut response = transaction.to_json();
    response["currency"] = json!(contents.currency);
    response["type"] = json!(contents.original.as_ref().map_or("transaction", |_| "reversal"));
    response["reversal"] = json!(contents.original.as_ref().map(|id| json!({"original_transaction": id})));
    response[SHIPPING] = lines::shipping_cost(&contents.lines);
    if params.expands(["line_items"])? == [true] {
        response["line_items"] = lines::page(&contents.lines, params, false)?;
    }
    Ok(response)
}

/// A reversed amount, of which `left` remains.
fn negative(params: &Params, name: &str, left: i64) -> ApiResult<i64> {
    match params.required(name)?.parse::<i64>() {
        Ok(amount) if amount < -left => {
            Err(ApiError::invalid("You cannot reverse more than was collected.").param(name))
        }
        Ok(amount) if amount <= 0 => Ok(amount),
        _ => Err(ApiError::invalid("The amount to reverse must be negative.").param(name)),
    }
}

impl Platform {
    fn check_reference(&self, params: &Params) -> ApiResult<()> {
        let reference = params.required("reference")?;
        let mut all = self.tax_transactions.iter();
        let Some(other) = all.find(|other| other.fields.reference == reference) else {
            return Ok(());
        };
        let holder = match self.settings.names_taken_references {
            true => other.id.as_str(),
            false => "another transaction",
        };
        Err(ApiError::invalid(format!("The reference must be unique, and {holder} has it.")).param("reference"))
    }

    fn add_tax_transaction(&mut self, params: &Params, internal: Contents) -> ApiResult {
        self.check_tax_active()?;
        self.check_reference(params)?;
        let reference = params.required("reference")?.to_owned();
        let transaction = self.new_object(params.metadata("metadata")?, TaxTransaction { reference, internal });
        let response = render(&transaction, params)?;
        self.tax_transactions.insert(transaction);
        Ok(response)
    }

    pub(in crate::platform) fn create_tax_transaction(&mut self, call: &Call) -> ApiResult {
        let found = self.calculations.get(call.params.required("calculation")?);
        let calculation = &found.map_err(|error| error.param("calculation"))?.fields;
        if calculation.expires_at <= self.now_s {
            return Err(ApiError::invalid("The tax calculation has expired.").param("calculation"));
        }
        let mut contents = Contents {
            currency: calculation.currency.clone(),
            lines: calculation.lines.clone(),
            original: None,
            is_partial: false,
        };
        for line in contents.lines.iter_mut().filter(|line| line.id != SHIPPING) {
            line.id = self.new_id("tax_li");
        }
        self.add_tax_transaction(&call.params, contents)
    }

    pub(in crate::platform) fn create_tax_reversal(&mut self, call: &Call) -> ApiResult {
        let params = &call.params;
        // The order of Stripe's checks is unknown, so each setting has one of them.
        if self.settings.names_taken_references {
            self.check_reference(params)?;
        }
        let is_partial = params
            .one_of("mode", &["full", "partial"])?
            .ok_or_else(|| missing("mode"))?
            == "partial";
        let found = self.tax_transactions.get(params.required("original_transaction")?);
        let original = found.map_err(|error| error.param("original_transaction"))?;
        if self.is_fully_reversed(&original.id) {
            return Err(ApiError::invalid("The transaction is already fully reversed.").param("original_transaction"));
        }
        // A full reversal ignores the partial ones before it.
        let negated = original.fields.internal.lines.iter().map(|line| TaxLine {
            amount: -line.amount,
            amount_tax: -line.amount_tax,
            ..line.clone()
        });
        let contents = Contents {
            currency: original.fields.internal.currency.clone(),
            lines: if is_partial {
                self.partly_reversed(original, params)?
            } else {
                negated.collect()
            },
            original: Some(original.id.clone()),
            is_partial,
        };
        self.add_tax_transaction(params, contents)
    }

    fn is_fully_reversed(&self, id: &str) -> bool {
        self.tax_transactions
            .in_group(id)
            .any(|reversal| !reversal.fields.internal.is_partial)
    }

    fn partly_reversed(&self, sale: &Object<TaxTransaction>, params: &Params) -> ApiResult<Vec<TaxLine>> {
        let mut earlier: Vec<_> = self.tax_transactions.in_group(&sale.id).collect();
        if earlier.len() >= PARTIAL_REVERSALS_MAX {
            let message = format!("A sale can have up to {PARTIAL_REVERSALS_MAX} partial reversals.");
            return Err(ApiError::invalid(message));
        }
        earlier.retain(|reversal| !self.is_fully_reversed(&reversal.id));
        let mut reversed: Vec<TaxLine> = Vec::new();
        for name in lines::parameter_names(params)? {
            let id = match name.as_str() {
                SHIPPING => SHIPPING,
                _ => params.required(&format!("{name}[original_line_item]"))?,
            };
            let sold = sale.fields.internal.lines.iter().find(|line| line.id == id);
            let mut line = sold
                .ok_or_else(|| ApiError::not_found("line item", id).param(&name))?
                .clone();
            let standing = earlier.iter().flat_map(|reversal| &reversal.fields.internal.lines);
            for other in standing.chain(&reversed).filter(|other| other.id == id) {
                line.amount += other.amount;
                line.amount_tax += other.amount_tax;
            }
            line.amount = negative(params, &format!("{name}[amount]"), line.amount)?;
            line.amount_tax = negative(params, &format!("{name}[amount_tax]"), line.amount_tax)?;
            reversed.push(line);
        }
        if reversed.is_empty() {
            return Err(missing("line_items"));
        }
        Ok(reversed)
    }

    pub(in crate::platform) fn get_tax_transaction(&mut self, call: &Call) -> ApiResult {
        render(self.tax_transactions.get(&call.id)?, &call.params)
    }

    pub(in crate::platform) fn list_tax_transaction_lines(&mut self, call: &Call) -> ApiResult {
        lines::page(
            &self.tax_transactions.get(&call.id)?.fields.internal.lines,
            &call.params,
            false,
        )
    }

    pub(in crate::platform) fn booked_tax(&self) -> Vec<BookedTax> {
        let booked = self.tax_transactions.iter().map(|transaction| BookedTax {
            id: transaction.id.clone(),
            reference: transaction.fields.reference.clone(),
            net: transaction.fields.internal.lines.iter().map(TaxLine::net).sum(),
            tax: transaction
                .fields
                .internal
                .lines
                .iter()
                .map(|line| line.amount_tax)
                .sum(),
        });
        booked.collect()
    }
}
