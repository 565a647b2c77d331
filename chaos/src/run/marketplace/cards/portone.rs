//! The stand-in for PortOne as the workload's provider, with billing keys and payouts by bank file.

use super::{
    bank::Bank,
    provider::{Provider, ProviderBooks},
};
use crate::run::{
    marketplace::{
        books::text,
        orders::{OrderClient, OrderRequest},
    },
    plan::Payments,
    testbed::Environment,
};
use anyhow::{Context as _, Result, bail};
use client::Session;
use fake_portone::{
    API_SECRET, BookedCharge, CHANNEL_KEY, DEFAULT_HOLDER, FakePortOne, Options, STORE_ID, WEBHOOK_SECRET,
};
use fake_stripe::{Card, DisputeStatus, FakeStripe, Faults};
use judge::history::ProviderCharge;
use parking_lot::Mutex;
use reqwest::{Method, StatusCode};
use serde_json::json;
use std::time::Duration;

const SIGNING_SECRET: &str = "the-signing-secret-of-the-chaos-runs";
const EXPORT_INTERVAL: Duration = Duration::from_secs(1);

pub(super) struct PortOneProvider {
    fake: FakePortOne,
    bank: Mutex<Bank>,
}

impl PortOneProvider {
    pub(super) async fn start(seed: u64) -> Result<PortOneProvider> {
        let fake = FakePortOne::start(Options {
            seed,
            ..Options::default()
        })
        .await?;
        Ok(PortOneProvider {
            fake,
            bank: Mutex::default(),
        })
    }

    /// Also gives each new charge and refund its position.
    fn read_charges(&self, booked: &[BookedCharge]) -> Vec<ProviderCharge> {
        let mut bank = self.bank.lock();
        // Their order since the last read is unknown, so a refund must not seem to precede the charge that funded it.
        for charge in booked {
            bank.position_of(&charge.payment_id);
        }
        booked.iter().map(|charge| convert(charge, &mut bank)).collect()
    }

    async fn send_file(&self, client: &OrderClient, operator: &Session, id: &str) -> Result<()> {
        let path = format!("admin/bank-files/{id}/transfers.csv?layout=english");
        let csv = client.call(&OrderRequest::get(path, &operator.token), 0).await?;
        self.read_charges(&self.fake.books().charges);
        self.bank
            .lock()
            .execute(csv.as_str().context("the bank file is not CSV")?)?;
        let path = format!("admin/bank-files/{id}/results");
        let results = OrderRequest::post(path, &operator.token, json!({ "rest_paid": true }));
        client.call(&results, 1).await.map(drop)
    }
}

fn convert(booked: &BookedCharge, bank: &mut Bank) -> ProviderCharge {
    let mut movements = vec![(bank.position_of(&booked.payment_id), booked.amount as i64)];
    for refund in &booked.refunds {
        movements.push((bank.position_of(&refund.id), -(refund.amount as i64)));
    }
    let chargeback = booked.dispute.map(|status| match status {
        fake_portone::DisputeStatus::Open => "open",
        fake_portone::DisputeStatus::Won => "won",
        fake_portone::DisputeStatus::Lost => "lost",
    });
    ProviderCharge {
        id: booked.payment_id.clone(),
        amount: booked.amount as i64,
        refunds: booked.refunds.iter().map(|refund| refund.amount as i64).collect(),
        movements,
        disputed: booked.charged_back as i64,
        chargeback: chargeback.map(String::from),
        ..ProviderCharge::default()
    }
}

#[erased::boxed]
impl Provider for PortOneProvider {
    fn configure(&self, _: &Payments, environment: &mut Environment) {
        let browser_sdk_url = self.fake.browser_sdk_url();
        for (name, value) in [
            ("RUSHROOM_PAYMENTS_PROVIDER", "portone"),
            ("RUSHROOM_PAYMENTS_PORTONE_MODE", "test"),
            ("RUSHROOM_PAYMENTS_PORTONE_URL", self.fake.url()),
            ("RUSHROOM_PAYMENTS_PORTONE_BROWSER_SDK_URL", browser_sdk_url.as_str()),
            ("RUSHROOM_PAYMENTS_PORTONE_STORE_ID", STORE_ID),
            ("RUSHROOM_PAYMENTS_PORTONE_API_SECRET", API_SECRET),
            ("RUSHROOM_PAYMENTS_PORTONE_WEBHOOK_SECRET", WEBHOOK_SECRET),
            ("RUSHROOM_PAYMENTS_PORTONE_SIGNING_SECRET", SIGNING_SECRET),
            ("RUSHROOM_PAYMENTS_PORTONE_CARD_CHANNEL_KEY", CHANNEL_KEY),
            ("RUSHROOM_PAYMENTS_PORTONE_BILLING_CHANNEL_KEY", CHANNEL_KEY),
        ] {
            environment.set_variable(name, value);
        }
    }

    fn send_webhooks_to(&self, nodes: &[String]) {
        let urls = nodes
            .iter()
            .map(|node| format!("{node}/api/v1/payments/portone/webhook"));
        self.fake.set_webhook_urls(urls.collect());
    }

    fn set_faults(&self, faults: Faults) {
        self.fake.set_faults(faults);
    }

    fn expire_keys(&self) {
        self.fake.expire_keys();
    }

    async fn onboard(&self, client: &OrderClient, seller: &Session) -> Result<()> {
        let number = self.bank.lock().open_account(&seller.user.id);
        let account = json!({ "bank_code": "088", "number": number, "holder": DEFAULT_HOLDER });
        let request = OrderRequest {
            method: Method::PUT,
            ..OrderRequest::post("me/bank-account".into(), &seller.token, account)
        };
        client.call(&request, 0).await.map(drop)
    }

    async fn submit_page(&self, client: &OrderClient, user: &Session, url: &str, card: Card) -> Result<bool> {
        let read = OrderRequest::get(url.trim_start_matches('/').into(), &user.token);
        let form = match client.send(&read, 0).await? {
            (StatusCode::OK, form) => form,
            (StatusCode::NOT_FOUND, _) => return Ok(false),
            (status, problem) => bail!("reading a form: {status} {problem}"),
        };
        let method = match card {
            Card::Declined => fake_portone::Method::Declined,
            _ => fake_portone::Method::Card,
        };
        let Ok(fields) = self.fake.submit_form(&form["parameters"], method) else {
            return Ok(false);
        };
        let result = json!({ "form": url.rsplit('/').next(), "fields": fields });
        let submission = OrderRequest::post("payments/portone/forms".into(), &user.token, result);
        match client.send(&submission, 1).await? {
            (StatusCode::NO_CONTENT, _) => Ok(true),
            (StatusCode::NOT_FOUND | StatusCode::UNPROCESSABLE_ENTITY, _) => Ok(false),
            (status, problem) => bail!("submitting a form: {status} {problem}"),
        }
    }

    fn set_dispute(&self, total: u64, status: DisputeStatus) -> Result<()> {
        let payment = self.fake.find_payment(total).context("the provider has no charge")?;
        let status = match status {
            DisputeStatus::NeedsResponse => fake_portone::DisputeStatus::Open,
            DisputeStatus::Won => fake_portone::DisputeStatus::Won,
            DisputeStatus::Lost => fake_portone::DisputeStatus::Lost,
            DisputeStatus::WarningNeedsResponse | DisputeStatus::WarningClosed => bail!("PortOne has no inquiries"),
        };
        Ok(self.fake.set_dispute(&payment, status)?)
    }

    /// A key is repeated until it returns a file, because a request that has timed out may still create one.
    async fn pay_sellers(&self, client: &OrderClient, operator: &Session) -> Result<()> {
        let mut sent_files = 0;
        loop {
            tokio::time::sleep(EXPORT_INTERVAL).await;
            let export = OrderRequest {
                key: Some(format!("file-{sent_files}")),
                ..OrderRequest::post("admin/bank-files".into(), &operator.token, json!({ "currency": "KRW" }))
            };
            let id = match client.send(&export, sent_files).await? {
                (StatusCode::OK, file) => text(&file["summary"]["id"]),
                (StatusCode::CONFLICT, _) => continue,
                (status, problem) => bail!("exporting a bank file: {status} {problem}"),
            };
            self.send_file(client, operator, &id).await?;
            sent_files += 1;
        }
    }

    fn books(&self) -> ProviderBooks {
        let books = self.fake.books();
        let charges = self.read_charges(&books.charges);
        let bank = self.bank.lock();
        ProviderBooks {
            charges,
            credits: bank.transfers.clone(),
            balance: books.balance.get("KRW").copied().unwrap_or(0),
            position: bank.next_position,
            faults: books.faults,
            errors: books.errors,
        }
    }

    fn as_stripe(&self) -> Option<&FakeStripe> {
        None
    }
}
