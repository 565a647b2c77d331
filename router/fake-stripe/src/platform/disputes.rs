//! Disputes (chargebacks). A dispute takes from the platform's balance, and leaves the charge's transfers alone.

use super::table::Resource;
use super::{Call, Platform};
use crate::error::{ApiError, ApiResult};
use crate::params::Metadata;
use serde::{Deserialize, Serialize};

/// The state of a dispute.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum DisputeStatus {
    /// It is open.
    NeedsResponse,
    /// The charge stands.
    Won,
    /// The bank has returned the money to the cardholder.
    Lost,
}

impl DisputeStatus {
    pub(super) fn blocks_refunds(self) -> bool {
        self != DisputeStatus::Won
    }
}

#[derive(Serialize, Deserialize)]
pub(super) struct Dispute {
    amount: u64,
    currency: String,
    charge: String,
    payment_intent: String,
    reason: String,
    status: DisputeStatus,
    is_charge_refundable: bool,
}

impl Resource for Dispute {
    const OBJECT: &str = "dispute";
    const ID_PREFIX: &str = "du";

    fn group(&self) -> Option<&str> {
        Some(&self.payment_intent)
    }
}

impl Platform {
    pub(super) fn list_disputes(&mut self, call: &Call) -> ApiResult {
        let intent = call.params.get("payment_intent");
        self.disputes.list("/v1/disputes", intent, &call.params)
    }

    pub(super) fn dispute_status(&self, intent: &str) -> Option<DisputeStatus> {
        Some(self.disputes.in_group(intent).next()?.fields.status)
    }

    /// The bank opens a dispute over what is left of a charge, or decides the open one.
    pub(crate) fn set_dispute(&mut self, intent: &str, status: DisputeStatus) -> ApiResult<()> {
        let existing = self.disputes.in_group(intent).next();
        let existing = existing.map(|dispute| (dispute.id.clone(), dispute.fields.status));
        match (existing, status) {
            (None, DisputeStatus::NeedsResponse) => self.open_dispute(intent),
            (Some((id, DisputeStatus::NeedsResponse)), DisputeStatus::Won | DisputeStatus::Lost) => {
                let dispute = self.disputes.get_mut(&id)?;
                dispute.fields.status = status;
                dispute.fields.is_charge_refundable = !status.blocks_refunds();
                let dispute = dispute.to_json();
                self.emit("charge.dispute.closed", dispute);
                Ok(())
            }
            _ => Err(ApiError::invalid(
                "A dispute is opened once, and then won or lost once.",
            )),
        }
    }

    fn open_dispute(&mut self, intent: &str) -> ApiResult<()> {
        let id = self.successful_charge(intent)?;
        let charge = &self.charges.get(&id)?.fields;
        if charge.amount_refunded == charge.amount {
            return Err(ApiError::invalid(format!(
                "Charge {id} has been refunded, so nothing is left to dispute."
            )));
        }
        let dispute = Dispute {
            amount: charge.amount - charge.amount_refunded,
            currency: charge.currency.clone(),
            charge: id,
            payment_intent: intent.to_owned(),
            reason: "fraudulent".into(),
            status: DisputeStatus::NeedsResponse,
            is_charge_refundable: false,
        };
        let dispute = self.new_object(Metadata::new(), dispute);
        let dispute = self.disputes.insert(dispute).to_json();
        self.emit("charge.dispute.created", dispute);
        Ok(())
    }
}
