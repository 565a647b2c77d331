//! Tests of the ports against the stand-in, and their shared fixture.

mod cards;
mod listings;
mod operator;
mod pages;
mod proxy;
mod refunds;
mod transport;
mod webhooks;

use crate::{Channels, Mode, PortOne, Secrets, Settings, payments::charges::WON};
use auction::{Id, Money};
use commerce_types::{
    cards::{
        ChargeOutcome, ChargeRequest, ChargeSource, ChargedLot, DeclineReason, EventError, PaymentRef, PreparedCharge,
        ProcessorEvent, ProviderResult,
    },
    charges::Charges,
    ids::fixed_id,
    payments::{PaymentError, Payments, TransferRequest},
    provider_events::{FormSubmission, ProviderEvents},
};
use fake_portone::{Action, FakePortOne, Fault, Method};
use proxy::Proxy;
use serde_json::{Value, json};
use std::{collections::BTreeMap, time::Duration};

const PRICE: Money = 50_000;
const DECLINED: ChargeOutcome = ChargeOutcome::Failed(DeclineReason::Declined);
const ABANDONED: ChargeOutcome = ChargeOutcome::Failed(DeclineReason::Abandoned);
const FAULTS: [Fault; 3] = [Fault::LoseResponse, Fault::ErrorAfterEffect, Fault::ErrorWithoutEffect];

type Fields = BTreeMap<String, String>;

fn buyer() -> Id {
    fixed_id("buyer")
}

fn reference() -> PaymentRef {
    PaymentRef {
        restore_epoch: 3,
        ..PaymentRef::new(fixed_id("a-seller_1"), 7, 2)
    }
}

fn lot() -> ChargedLot {
    ChargedLot {
        auction: fixed_id("lot"),
        offer: 1,
        buyer: buyer(),
        price: PRICE - 3_000,
        shipping_fee: 3_000,
        has_base_fee: true,
        commission_bps: 800,
        tax: None,
    }
}

fn charge_request<'a>(lots: &'a [ChargedLot], source: &'a ChargeSource) -> ChargeRequest<'a> {
    ChargeRequest {
        key: "key",
        payment: reference(),
        lots,
        amount: PRICE,
        currency: WON,
        order_number: "AB12-CD34",
        shipping: None,
        source,
        return_path: "/orders/lot",
    }
}

fn form_of(charge: &PreparedCharge) -> &str {
    charge
        .url
        .as_ref()
        .unwrap()
        .strip_prefix("/payments/portone/forms/")
        .unwrap()
}

#[track_caller]
fn hold_of(outcome: ProviderResult<ChargeOutcome>) -> String {
    match outcome {
        Ok(ChargeOutcome::Paid(hold)) => hold,
        other => panic!("not paid: {other:?}"),
    }
}

#[track_caller]
fn assert_invalid<T>(result: Result<T, EventError>, cause: &str) {
    let error = result.err();
    assert!(
        matches!(&error, Some(EventError::Invalid(why)) if why.contains(cause)),
        "{error:?}"
    );
}

struct Store {
    fake: FakePortOne,
    proxy: Proxy,
    settings: Settings,
    portone: PortOne,
}

impl Store {
    async fn start() -> Store {
        let fake = FakePortOne::start(fake_portone::Options::default()).await.unwrap();
        let proxy = Proxy::start(fake.url()).await;
        let settings = Settings {
            url: proxy.url.clone(),
            browser_sdk_url: fake.browser_sdk_url(),
            secrets: Secrets {
                api_secret: fake_portone::API_SECRET.into(),
                webhook_secrets: vec![fake_portone::WEBHOOK_SECRET.into()],
                signing_secrets: vec!["s".repeat(32)],
            },
            form_origin: None,
            store_id: fake_portone::STORE_ID.into(),
            mode: Mode::Test,
            channels: Channels {
                card: Some(fake_portone::CHANNEL_KEY.into()),
                kakao_pay: Some(fake_portone::KAKAO_PAY_CHANNEL_KEY.into()),
                naver_pay: Some(fake_portone::NAVER_PAY_CHANNEL_KEY.into()),
                toss_pay: None,
                billing: Some(fake_portone::CHANNEL_KEY.into()),
            },
            public_url: "https://shop.example".into(),
            site: "shop".into(),
        };
        let portone = PortOne::new(settings.clone()).unwrap();
        Store {
            fake,
            proxy,
            settings,
            portone,
        }
    }

    fn reconfigure(&mut self, change: impl FnOnce(&mut Settings)) {
        change(&mut self.settings);
        self.portone = PortOne::new(self.settings.clone()).unwrap();
    }

    async fn prepare(&self, source: &ChargeSource) -> PreparedCharge {
        self.portone
            .prepare_charge(&charge_request(&[lot()], source))
            .await
            .unwrap()
    }

    async fn open_page(&self) -> PreparedCharge {
        self.prepare(&ChargeSource::PaymentPage).await
    }

    fn parameters(&self, page: &PreparedCharge) -> Value {
        self.portone
            .payment_form(&buyer(), form_of(page), page)
            .unwrap()
            .parameters
    }

    /// The buyer finishes in PortOne's window.
    fn approve(&self, page: &PreparedCharge, method: Method) -> Fields {
        self.fake.submit_form(&self.parameters(page), method).unwrap()
    }

    async fn confirm(&self, page: &PreparedCharge, fields: &Fields) -> Result<ProcessorEvent, EventError> {
        let user = buyer();
        let submission = FormSubmission {
            user: &user,
            form: form_of(page),
            fields,
        };
        self.portone.confirm(&submission, page).await
    }

    async fn pay(&self, page: &PreparedCharge, method: Method) -> String {
        self.confirm(page, &self.approve(page, method)).await.unwrap();
        hold_of(self.portone.collect(page).await)
    }

    async fn paid_hold(&self) -> String {
        self.pay(&self.open_page().await, Method::Card).await
    }

    async fn refund(&self, hold: &str, key: &str, amount: Money) -> ProviderResult<String> {
        let request = TransferRequest {
            hold,
            key,
            line: "lot.1",
            amount,
            currency: WON,
            commission: 0,
            destination: "",
        };
        self.portone.refund(&request).await
    }

    async fn wait_for_held_request(&self) {
        while self.fake.held_requests() == 0 {
            tokio::time::sleep(Duration::from_millis(2)).await;
        }
    }

    fn charge_count(&self) -> usize {
        self.fake.books().charges.len()
    }

    /// The successful refunds of the first charge.
    fn refunded(&self) -> Vec<Money> {
        self.fake.books().charges[0]
            .refunds
            .iter()
            .map(|refund| refund.amount)
            .collect()
    }
}
