//! The export of everything that moved money, for a checker.

use super::table::Object;
use super::{DisputeStatus, Platform};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The stand-in's records.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Books {
    /// The successful charges, oldest first.
    pub charges: Vec<BookedCharge>,
    /// How often each fault happened, including `expired_key` and `replayed_error`.
    pub faults: BTreeMap<String, u64>,
    /// How often each error was returned, by its code or else its type.
    pub errors: BTreeMap<String, u64>,
}

/// A successful charge.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct BookedCharge {
    /// The id of its PaymentIntent.
    pub payment_intent: String,
    /// The metadata of its PaymentIntent.
    pub metadata: BTreeMap<String, String>,
    /// The currency, in lower case.
    pub currency: String,
    /// The amount in Stripe's smallest unit.
    pub amount: u64,
    /// Its refunds.
    pub refunds: Vec<Movement>,
    /// The transfers that name it as their source.
    pub transfers: Vec<BookedTransfer>,
    /// Its dispute.
    pub dispute: Option<DisputeStatus>,
}

/// A transfer to a connected account.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct BookedTransfer {
    /// The transfer itself.
    #[serde(flatten)]
    pub movement: Movement,
    /// The id of the account.
    pub destination: String,
    /// The metadata of the account.
    pub destination_metadata: BTreeMap<String, String>,
    /// Its reversals.
    pub reversals: Vec<Movement>,
}

/// A refund, transfer or reversal.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Movement {
    /// Its id.
    pub id: String,
    /// The amount in Stripe's smallest unit.
    pub amount: u64,
    /// Its metadata.
    pub metadata: BTreeMap<String, String>,
}

fn movement<T>(object: &Object<T>, amount: u64) -> Movement {
    Movement {
        id: object.id.clone(),
        amount,
        metadata: object.metadata.clone(),
    }
}

impl Platform {
    pub(crate) fn find_payment(&self, amount: u64) -> Option<String> {
        let mut charges = self.charges.iter().map(|charge| &charge.fields);
        let charge = charges.rfind(|charge| charge.paid && charge.amount == amount)?;
        Some(charge.payment_intent.clone())
    }

    pub(crate) fn booked_charges(&self) -> Vec<BookedCharge> {
        let paid = self.charges.iter().filter(|charge| charge.fields.paid);
        paid.map(|charge| {
            let intent = &charge.fields.payment_intent;
            let refunds = self.refunds.in_group(intent);
            let metadata = self.intents.get(intent).map(|intent| intent.metadata.clone());
            BookedCharge {
                payment_intent: intent.clone(),
                metadata: metadata.unwrap_or_default(),
                currency: charge.fields.currency.clone(),
                amount: charge.fields.amount,
                refunds: refunds.map(|refund| movement(refund, refund.fields.amount)).collect(),
                transfers: self.booked_transfers(&charge.id, charge.fields.transfer_group.as_deref()),
                dispute: self.dispute_status(intent),
            }
        })
        .collect()
    }

    fn booked_transfers(&self, charge: &str, group: Option<&str>) -> Vec<BookedTransfer> {
        let in_group = group.into_iter().flat_map(|group| self.transfers.in_group(group));
        let transfers = in_group.filter(|transfer| transfer.fields.source_transaction == charge);
        transfers
            .map(|transfer| {
                let account = self.accounts.get(&transfer.fields.destination);
                let reversals = self.reversals.in_group(&transfer.id);
                BookedTransfer {
                    movement: movement(transfer, transfer.fields.amount),
                    destination: transfer.fields.destination.clone(),
                    destination_metadata: account.map(|account| account.metadata.clone()).unwrap_or_default(),
                    reversals: reversals.map(|it| movement(it, it.fields.amount)).collect(),
                }
            })
            .collect()
    }
}
