//! PortOne in the scenarios. Its pages are forms of the site, which pass on the result of PortOne's script.

use super::processor::{Call, Charge, Page, Processor, Records, TestCard, Webhook};
use crate::payments::site::{SITE_URL, Site};
use async_trait::async_trait;
use commerce::ports::{Payments, cards::Chargeback};
use fake_portone::{
    API_SECRET, Action, CHANNEL_KEY, DisputeStatus, FakePortOne, Fault, Faults, Method, Options, STORE_ID,
    WEBHOOK_SECRET,
};
use portone_client::{Channels, Mode, PortOne, Secrets, Settings};
use router_testkit::harness::TestUser;
use serde_json::json;
use std::sync::Arc;

pub(super) struct PortOneProcessor {
    fake: FakePortOne,
    has_billing_keys: bool,
}

impl PortOneProcessor {
    pub(super) async fn start(
        has_billing_keys: bool,
        confirms_manually: bool,
        logs_webhooks: bool,
    ) -> PortOneProcessor {
        let fake = FakePortOne::start(Options::default()).await.unwrap();
        fake.change_store(|store| {
            store.billing_keys = has_billing_keys;
            store.manual_confirm = confirms_manually;
            store.webhook_log = logs_webhooks;
        });
        PortOneProcessor { fake, has_billing_keys }
    }
}

#[async_trait(?Send)]
impl Processor for PortOneProcessor {
    fn name(&self) -> &'static str {
        "portone"
    }

    fn url(&self) -> &str {
        self.fake.url()
    }

    fn client(&self, url: String) -> Arc<dyn Payments> {
        let settings = Settings {
            url,
            browser_sdk_url: self.fake.browser_sdk_url(),
            secrets: Secrets {
                api_secret: API_SECRET.into(),
                webhook_secrets: vec![WEBHOOK_SECRET.into()],
                signing_secrets: vec!["the-signing-secret-of-the-money-scenarios".into()],
            },
            form_origin: None,
            store_id: STORE_ID.into(),
            mode: Mode::Test,
            channels: Channels {
                card: Some(CHANNEL_KEY.into()),
                billing: self.has_billing_keys.then(|| CHANNEL_KEY.into()),
                ..Channels::default()
            },
            public_url: SITE_URL.into(),
            site: "test".into(),
        };
        Arc::new(PortOne::new(settings).unwrap())
    }

    async fn load_page(&self, site: &Site, user: &TestUser, url: String) -> Page {
        let parameters = site.get(url.trim_start_matches('/'), user).await["parameters"].take();
        Page { url, parameters }
    }

    async fn submit(&self, site: &Site, user: &TestUser, page: &Page, card: TestCard) -> bool {
        let method = match card {
            TestCard::Good => Method::Card,
            TestCard::Declined => Method::Declined,
        };
        let Ok(fields) = self.fake.submit_form(&page.parameters, method) else {
            return false;
        };
        let form = json!({"form": page.url.rsplit('/').next(), "fields": fields});
        let (status, body) = site
            .send(reqwest::Method::POST, "payments/portone/forms", user, form)
            .await;
        assert!([204, 404, 422, 503].contains(&status), "{status} {body}");
        status == 204
    }

    fn complete_onboarding(&self, _: &str) {
        unreachable!("PortOne pays no sellers");
    }

    fn take_webhooks(&self) -> Vec<Webhook> {
        let webhooks = self.fake.take_webhooks().into_iter().map(|signed| {
            let headers = Vec::from(signed.headers().map(|(name, value)| (name, value.to_owned())));
            Webhook {
                headers,
                body: signed.body,
            }
        });
        webhooks.collect()
    }

    fn fail_next(&self, call: Call, takes_effect: bool) {
        let path = match call {
            Call::Charge if self.has_billing_keys => "/billing-key",
            Call::Charge => "/confirm",
            Call::Refund => "/cancel",
        };
        let fault = if takes_effect {
            Fault::ErrorAfterEffect
        } else {
            Fault::ErrorWithoutEffect
        };
        self.fake.inject(fault, path);
    }

    fn expire_keys(&self) {
        self.fake.expire_keys();
    }

    fn set_outage(&self, outage: bool) {
        self.fake.set_faults(Faults {
            outage,
            ..Faults::default()
        });
    }

    fn refund_in_dashboard(&self, payment_id: String, amount: u64) {
        self.fake
            .perform(Action::CancelInConsole { payment_id, amount })
            .unwrap();
    }

    fn set_chargeback(&self, charge: &str, status: Chargeback) {
        let status = match status {
            Chargeback::Open => DisputeStatus::Open,
            Chargeback::Won => DisputeStatus::Won,
            Chargeback::Lost => DisputeStatus::Lost,
        };
        self.fake.set_dispute(charge, status).unwrap();
    }

    fn records(&self) -> Records {
        let books = self.fake.books();
        let charges = books.charges.iter().map(|booked| Charge {
            id: booked.payment_id.clone(),
            amount: booked.amount,
            refunded: booked.refunds.iter().map(|refund| refund.amount).sum(),
        });
        Records {
            charges: charges.collect(),
            balance: books.balance.get("KRW").copied().unwrap_or(0),
            paid_to_sellers: 0,
            dispute_fees: 0,
            has_injected_fault: !books.faults.is_empty(),
        }
    }
}
