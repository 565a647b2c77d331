//! A processor in memory with the fewest guarantees that the ports allow. Its page is a form on our site, which it
//! cannot close, and it has no saved cards, fees, books or evidence.

use auction::{Currency, Id, Money};
use commerce::{
    bill::CardLabel,
    ports::{
        Charges, FormPage, FormSubmission, Payments, ProviderEvents, WebhookRequest,
        cards::{
            AttemptPage, ChargeOutcome, ChargePage, ChargeRecord, ChargeRequest, DeclineReason, EventError, PaymentRef,
            PreparedCharge, ProcessorEvent, ProviderResult,
        },
        charge_activity::{ChargeActivity, RefundRecord, RefundStatus},
        payments::{PaymentError, TransferRequest},
        platform::ListingPage,
    },
};
use parking_lot::Mutex;
use serde_json::json;
use std::{collections::BTreeMap, time::Duration};

#[derive(Default)]
pub(super) struct ProcessorState {
    /// By form, which is also the hold.
    prepared: BTreeMap<String, ChargeRecord>,
    pub(super) paid: BTreeMap<String, ChargeRecord>,
    pub(super) confirmation_error: Option<EventError>,
    /// What a refund returns after it has been made.
    pub(super) refund_error: Option<PaymentError>,
}

#[derive(Default)]
pub(super) struct FormProcessor(pub(super) Mutex<ProcessorState>);

impl FormProcessor {
    /// Takes any amount for a form, without asking the site.
    pub(super) fn take(&self, form: &str, amount: Money) {
        let mut state = self.0.lock();
        let charge = ChargeRecord {
            amount,
            ..state.prepared[form].clone()
        };
        state.paid.insert(form.into(), charge);
    }

    /// Each charge's amount and refunds.
    pub(super) fn amounts(&self) -> Vec<[Money; 2]> {
        let state = self.0.lock();
        state
            .paid
            .values()
            .map(|charge| [charge.amount, charge.activity.refunded()])
            .collect()
    }

    fn paid_outcome(&self, charge: &PreparedCharge) -> Option<ChargeOutcome> {
        let is_paid = self.0.lock().paid.contains_key(&charge.id);
        is_paid.then(|| ChargeOutcome::Paid(charge.id.clone()))
    }

    fn paid_event(&self, form: &str) -> ProcessorEvent {
        ProcessorEvent::Paid {
            payment: self.0.lock().paid[form].payment.clone(),
            hold: form.into(),
        }
    }
}

#[erased::boxed]
impl Payments for FormProcessor {
    fn name(&self) -> &'static str {
        "gateway"
    }

    fn charges(&self) -> Option<&dyn Charges> {
        Some(self)
    }

    fn events(&self, party: &str) -> Option<&dyn ProviderEvents> {
        (party == "gateway").then_some(self)
    }

    async fn refund(&self, request: &TransferRequest<'_>) -> ProviderResult<String> {
        let mut state = self.0.lock();
        let error = state.refund_error.clone();
        let refunds = &mut state.paid.get_mut(request.hold).unwrap().activity.refunds;
        if refunds.iter().all(|made| made.key != request.key) {
            refunds.push(RefundRecord {
                id: request.key.into(),
                key: request.key.into(),
                line: request.line.into(),
                amount: request.amount,
                status: match error {
                    Some(PaymentError::Pending(_)) => RefundStatus::Pending,
                    _ => RefundStatus::Succeeded,
                },
            });
        }
        error.map_or_else(|| Ok(request.key.into()), Err)
    }
}

#[erased::boxed]
impl ProviderEvents for FormProcessor {
    fn form_origins(&self) -> commerce::ports::FormOrigins {
        commerce::ports::FormOrigins {
            page: Some("https://pay.shop.example".into()),
            ..Default::default()
        }
    }

    async fn read_webhook(&self, request: &WebhookRequest<'_>) -> Result<ProcessorEvent, EventError> {
        Ok(self.paid_event(&serde_json::from_slice::<String>(request.body).unwrap()))
    }
}

#[erased::boxed]
impl Charges for FormProcessor {
    fn is_simulated(&self) -> bool {
        true
    }

    fn reports_fees(&self) -> bool {
        false
    }

    fn late_payment_window(&self) -> Option<Duration> {
        Some(Duration::from_hours(24))
    }

    fn check_amount(&self, _: Currency, _: Money) -> Result<(), String> {
        Ok(())
    }

    async fn prepare_charge(&self, request: &ChargeRequest<'_>) -> ProviderResult<PreparedCharge> {
        let id = format!("{}-{}", request.payment.order, request.payment.payment);
        let card = Some(CardLabel {
            brand: "kakao_pay".into(),
            last4: String::new(),
        });
        let charge = ChargeRecord {
            hold: id.clone(),
            payment: request.payment.clone(),
            currency: request.currency,
            amount: request.amount,
            activity: ChargeActivity {
                card,
                ..ChargeActivity::default()
            },
        };
        self.0.lock().prepared.insert(id.clone(), charge);
        let url = Some(format!("/payments/gateway/forms/{id}"));
        Ok(PreparedCharge { id, url })
    }

    fn payment_of_form(&self, form: &str) -> Option<PaymentRef> {
        Some(self.0.lock().prepared.get(form)?.payment.clone())
    }

    fn payment_form(&self, _: &Id, form: &str, _: &PreparedCharge) -> Result<FormPage, EventError> {
        let amount = self.0.lock().prepared[form].amount;
        Ok(FormPage {
            script_url: "/script.js".into(),
            parameters: json!({"amount": amount}),
            return_path: "/orders".into(),
        })
    }

    async fn confirm(&self, _: &FormSubmission<'_>, charge: &PreparedCharge) -> Result<ProcessorEvent, EventError> {
        if let Some(error) = self.0.lock().confirmation_error.clone() {
            return Err(error);
        }
        let amount = self.0.lock().prepared[&charge.id].amount;
        self.take(&charge.id, amount);
        Ok(self.paid_event(&charge.id))
    }

    async fn collect(&self, charge: &PreparedCharge) -> ProviderResult<ChargeOutcome> {
        Ok(self.paid_outcome(charge).unwrap_or(ChargeOutcome::Pending))
    }

    async fn close_page(&self, charge: &PreparedCharge) -> ProviderResult<ChargeOutcome> {
        Ok(self
            .paid_outcome(charge)
            .unwrap_or(ChargeOutcome::Failed(DeclineReason::Abandoned)))
    }

    async fn charge(&self, hold: &str) -> ProviderResult<Option<ChargeRecord>> {
        Ok(self.0.lock().paid.get(hold).cloned())
    }

    async fn list_charges(&self, _: u64, _: Option<&str>) -> ProviderResult<ChargePage> {
        let charges = self.0.lock().paid.values().cloned().collect();
        Ok(ChargePage { charges, next: None })
    }

    async fn attempts(&self, _: u64, _: Option<&str>) -> ProviderResult<AttemptPage> {
        Err(PaymentError::Unavailable)
    }

    async fn changed_payments(&self, _: u64, _: Option<&str>) -> ProviderResult<ListingPage<PaymentRef>> {
        Ok(ListingPage {
            items: Vec::new(),
            next: None,
        })
    }
}
