//! The port that takes buyers' money.
//!
//! A charge takes two steps. [`Charges::prepare_charge`] creates an object that moves no money, and the order
//! commits its id. [`Charges::collect`] then makes that object succeed at most once. No order is therefore charged
//! twice, even if the processor has forgotten an idempotency key. Card numbers stay on the processor's pages.

use crate::{
    address::Address,
    cards::{
        AccountLimits, AttemptPage, ChargeOutcome, ChargePage, ChargeRecord, ChargeRequest, EventError, PaymentRef,
        PreparedCharge, ProcessorEvent, ProviderResult,
    },
    error::PaymentError,
    platform::ListingPage,
    provider_events::{FormPage, FormSubmission},
};
use auction::{Currency, Id, Money};
use std::time::Duration;

/// The most bytes in one text of a [`DisputeEvidence`].
pub const MAX_EVIDENCE_TEXT_BYTES: usize = 18_000;

/// What the site knows about a disputed charge. A text is empty if there is nothing to report.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DisputeEvidence {
    /// The lots, with their prices.
    pub product_description: String,
    /// A summary of each lot's bids, with links to its bid log and its clip.
    pub bid_log: String,
    /// Where the lots were sent.
    pub shipping_address: Option<Address>,
    /// The carriers, separated by commas.
    pub carrier: String,
    /// The tracking numbers, separated by commas.
    pub tracking_number: String,
    /// The Unix time of the first shipment.
    pub shipped_ms: Option<u64>,
    /// The messages between the buyer and the seller.
    pub messages: String,
    /// The seller's own account of the sale.
    pub seller_statement: String,
}

/// Charges buyers. Every call may be repeated, also by two nodes at once.
#[erased::boxed]
pub trait Charges: Send + Sync + 'static {
    /// Whether no real money moves, which pages must say.
    fn is_simulated(&self) -> bool;

    /// Fails with the cause if the processor cannot charge this amount.
    fn check_amount(&self, currency: Currency, amount: Money) -> Result<(), String>;

    /// The limits of the operator's account, as last read. It makes no request.
    fn limits(&self) -> AccountLimits {
        AccountLimits::default()
    }

    /// For how long after it was prepared a charge can succeed, although it was closed or reported as failed. `None` if
    /// the processor guarantees both that a failure is final and that a charge has the prepared amount.
    ///
    /// With a window, each paid charge is read and compared with its order first. One that is late or has another amount
    /// is refunded. `ProcessorEvent::Paid` and [`Charges::list_charges`] must report it as it was paid.
    fn late_payment_window(&self) -> Option<Duration> {
        None
    }

    /// Creates a charge without moving money. A repeat may create another, which is never collected.
    /// `PaymentError::Declined` means that the request can never succeed, as with a card that has been removed.
    async fn prepare_charge(&self, request: &ChargeRequest<'_>) -> ProviderResult<PreparedCharge>;

    /// The payment that a form on this site claims to take. `None` leaves the form to `ProviderEvents`.
    fn payment_of_form(&self, _form: &str) -> Option<PaymentRef> {
        None
    }

    /// Describes such a form. Like [`Charges::confirm`], it is only called for the payer, while `charge` is the
    /// payment's committed charge and its URL ends in the form's id.
    fn payment_form(&self, _user: &Id, _form: &str, _charge: &PreparedCharge) -> Result<FormPage, EventError> {
        Err(EventError::Invalid("this provider hosts its own pages".into()))
    }

    /// Takes the money that the payer has approved in the provider's script. `EventError::Invalid` is a decline, after
    /// which the page stays open.
    async fn confirm(
        &self,
        _submission: &FormSubmission<'_>,
        _charge: &PreparedCharge,
    ) -> Result<ProcessorEvent, EventError> {
        Err(EventError::Invalid("this provider hosts its own pages".into()))
    }

    /// Charges the saved card if that has not been tried, or reads the state of the payment page.
    async fn collect(&self, charge: &PreparedCharge) -> ProviderResult<ChargeOutcome>;

    /// Closes a payment page, or cancels a saved card's charge, unless it has been paid. Returns its state afterwards.
    async fn close_page(&self, charge: &PreparedCharge) -> ProviderResult<ChargeOutcome>;

    /// Reads one successful charge. `None` if the processor has no such charge.
    async fn charge(&self, hold: &str) -> ProviderResult<Option<ChargeRecord>>;

    /// Reads a charge that has just succeeded, for its fee and its card. It may leave out inquiries and fraud warnings,
    /// which events and [`Charges::changed_payments`] report.
    async fn new_charge(&self, hold: &str) -> ProviderResult<Option<ChargeRecord>> {
        self.charge(hold).await
    }

    /// Lists this site's successful charges that were prepared at or after a Unix time.
    async fn list_charges(&self, since_ms: u64, cursor: Option<&str>) -> ProviderResult<ChargePage>;

    /// Lists the attempts that were prepared at or after a Unix time. The listing must be consistent: whatever has
    /// succeeded by its end was listed, as paid or as unfinished. It includes the account's other sites.
    async fn attempts(&self, since_ms: u64, cursor: Option<&str>) -> ProviderResult<AttemptPage>;

    /// Lists this site's payments whose refunds, reversals or disputes have changed at or after a Unix time. It finds
    /// what a lost webhook would have reported. A payment may be listed more than once.
    async fn changed_payments(&self, since_ms: u64, cursor: Option<&str>) -> ProviderResult<ListingPage<PaymentRef>>;

    /// The holds of the latest disputes and fraud warnings, as many as one request lists. It is read before each payout
    /// batch, and may include other sites' holds. Without it, a lost webhook waits for the hourly sweep.
    async fn latest_disputed(&self) -> ProviderResult<Vec<String>> {
        Ok(Vec::new())
    }

    /// Whether `ChargeActivity::fee` is ever set. A provider that invoices its fees separately returns `false`.
    fn reports_fees(&self) -> bool {
        true
    }

    /// Sends a dispute's evidence to the bank, which accepts one submission. It succeeds without effect if the dispute
    /// has evidence already. It is only called for a dispute that has `DisputeRecord::evidence_due_ms`.
    async fn submit_evidence(&self, _dispute: &str, _evidence: &DisputeEvidence) -> ProviderResult<()> {
        Err(PaymentError::Refused("this provider does not accept evidence".into()))
    }
}
