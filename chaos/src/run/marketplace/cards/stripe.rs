//! The stand-in for Stripe as the workload's provider.

use super::provider::{Provider, ProviderBooks};
use crate::run::{
    marketplace::orders::{OrderClient, OrderRequest},
    plan::Payments,
    testbed::Environment,
};
use anyhow::{Context as _, Result};
use client::Session;
use fake_stripe::{
    AccountSettings, Action, BookedCharge, BookedTransfer, Books, Card, DisputeStatus, FakeStripe, Faults, Movement,
    Options, SECRET_KEY, WEBHOOK_SECRET,
};
use judge::history::{ProviderCharge, ProviderMovement, ProviderTransfer};
use serde_json::json;
use std::collections::HashMap;

const CURRENCY: &str = "krw";
/// The operator's own money at the provider. A wrong payout must not fail merely because the balance is empty.
const DEPOSIT: u64 = 1_000_000_000;
const UNLIMITED_REQUESTS_PER_S: usize = 10_000;

pub(super) struct StripeProvider(FakeStripe);

impl StripeProvider {
    pub(super) async fn start(seed: u64) -> Result<StripeProvider> {
        let stripe = FakeStripe::start(Options {
            seed,
            ..Options::default()
        })
        .await?;
        stripe.change_account(|account| *account = AccountSettings::stripe_defaults());
        stripe.perform(Action::TopUp {
            currency: CURRENCY.into(),
            amount: DEPOSIT,
        })?;
        Ok(StripeProvider(stripe))
    }
}

#[erased::boxed]
impl Provider for StripeProvider {
    fn configure(&self, spec: &Payments, environment: &mut Environment) {
        let requests_per_s = spec.traffic().requests_per_s.unwrap_or(UNLIMITED_REQUESTS_PER_S);
        for (name, value) in [
            ("RUSHROOM_PAYMENTS_PROVIDER", "stripe"),
            ("RUSHROOM_PAYMENTS_STRIPE_URL", self.0.url()),
            ("RUSHROOM_PAYMENTS_STRIPE_SECRET_KEY", SECRET_KEY),
            ("RUSHROOM_PAYMENTS_STRIPE_WEBHOOK_SECRET", WEBHOOK_SECRET),
            ("RUSHROOM_PAYMENTS_STRIPE_REQUESTS_PER_S", &requests_per_s.to_string()),
        ] {
            environment.set_variable(name, value);
        }
    }

    fn send_webhooks_to(&self, nodes: &[String]) {
        let urls = nodes
            .iter()
            .map(|node| format!("{node}/api/v1/payments/stripe/webhook"));
        self.0.set_webhook_urls(urls.collect());
    }

    fn set_faults(&self, faults: Faults) {
        self.0.set_faults(faults);
    }

    fn expire_keys(&self) {
        self.0.expire_keys();
    }

    async fn onboard(&self, client: &OrderClient, seller: &Session) -> Result<()> {
        let body = json!({ "country": "US", "email": "seller@example.com", "return_path": "/studio" });
        let request = OrderRequest::post("me/payout-account/onboarding".into(), &seller.token, body);
        let page = client.call(&request, 0).await?;
        self.0.complete_onboarding(page["url"].as_str().unwrap_or_default())?;
        Ok(())
    }

    async fn submit_page(&self, _: &OrderClient, _: &Session, url: &str, card: Card) -> Result<bool> {
        Ok(self.0.submit_page(url, card).is_ok())
    }

    fn set_dispute(&self, total: u64, status: DisputeStatus) -> Result<()> {
        let intent = self.0.find_payment(total).context("the provider has no charge")?;
        Ok(self.0.set_dispute(&intent, status)?)
    }

    async fn pay_sellers(&self, _: &OrderClient, _: &Session) -> Result<()> {
        Ok(())
    }

    fn books(&self) -> ProviderBooks {
        let books = self.0.books();
        let journal = Journal::new(&books);
        let mut credits: HashMap<String, Vec<ProviderMovement>> = HashMap::new();
        for transfer in &books.balance_transfers {
            credits
                .entry(recipient(transfer))
                .or_default()
                .extend(journal.movements_of(&transfer.movement.id));
        }
        ProviderBooks {
            charges: books.charges.iter().map(|booked| journal.charge(booked)).collect(),
            credits,
            balance: books.balance.get(CURRENCY).copied().unwrap_or(0) - DEPOSIT as i64,
            position: books.transactions.len(),
            faults: books.faults,
            errors: books.errors,
        }
    }

    fn as_stripe(&self) -> Option<&FakeStripe> {
        Some(&self.0)
    }
}

/// The changes of the operator's balance.
struct Journal {
    /// By the id of the object that caused them. A charge's is under its amount, which is unique.
    movements: HashMap<String, Vec<ProviderMovement>>,
}

pub(super) fn recipient(transfer: &BookedTransfer) -> String {
    let user = transfer.destination_metadata.get("rushroom_user");
    user.cloned().unwrap_or_default()
}

impl Journal {
    fn new(books: &Books) -> Journal {
        let mut movements: HashMap<_, Vec<_>> = HashMap::new();
        for (position, transaction) in books.transactions.iter().enumerate() {
            let source = match transaction.r#type.as_str() {
                "charge" => transaction.amount.to_string(),
                _ => transaction.source.clone(),
            };
            movements
                .entry(source)
                .or_default()
                .push((position, transaction.amount));
        }
        Journal { movements }
    }

    fn movements_of(&self, source: &str) -> Vec<ProviderMovement> {
        self.movements.get(source).cloned().unwrap_or_default()
    }

    fn charge(&self, booked: &BookedCharge) -> ProviderCharge {
        let amounts = |movements: &[Movement]| movements.iter().map(|it| it.amount as i64).collect();
        let transfers = booked.transfers.iter().map(|transfer| ProviderTransfer {
            to: recipient(transfer),
            position: self.movements_of(&transfer.movement.id).first().map_or(0, |it| it.0),
            amount: transfer.movement.amount as i64,
            reversals: amounts(&transfer.reversals),
        });
        let chargeback = booked.dispute.map(|status| match status {
            DisputeStatus::NeedsResponse | DisputeStatus::WarningNeedsResponse => "open",
            DisputeStatus::Won | DisputeStatus::WarningClosed => "won",
            DisputeStatus::Lost => "lost",
        });
        // A refund without metadata is the operator's own, from the Dashboard.
        let refunds = booked.refunds.iter().chain(&booked.failed_refunds);
        let by_site = refunds.filter(|refund| !refund.metadata.is_empty());
        let made = by_site.chain(booked.transfers.iter().map(|it| &it.movement));
        let mut movements = self.movements_of(&booked.amount.to_string());
        movements.extend(made.flat_map(|it| self.movements_of(&it.id)));
        ProviderCharge {
            id: booked.payment_intent.clone(),
            amount: booked.amount as i64,
            refunds: amounts(&booked.refunds),
            transfers: transfers.collect(),
            movements,
            fee: booked.fee as i64,
            disputed: booked.disputes.iter().map(|it| it.amount as i64).sum(),
            dispute_fee: booked.disputes.iter().map(|it| it.fee as i64).sum(),
            chargeback: chargeback.map(String::from),
        }
    }
}
