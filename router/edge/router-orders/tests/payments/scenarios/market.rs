//! A site with its processor, its bank, an established seller and a buyer.

use super::{
    bank::TestBank,
    processor::{Page, Processor, TestCard, Webhook},
    setup::Setup,
};
use crate::payments::site::{Gate, MINUTE_MS, Site};
use commerce::ports::cards::Chargeback;
use reqwest::Method;
use router_testkit::{
    fake::Fake,
    harness::{TestEdge, TestUser, send_json},
    killable::KillableNode,
    shop::address,
};
use serde_json::json;
use std::{ops::Deref, sync::Arc};

/// Why a site does not learn the result of a call.
#[derive(Clone, Copy)]
pub(super) enum Interruption {
    LostResponse,
    Kill,
}

pub(super) const INTERRUPTIONS: [Interruption; 2] = [Interruption::LostResponse, Interruption::Kill];

pub(super) struct Market {
    site: Site,
    pub(super) setup: Setup,
    pub(super) processor: Arc<dyn Processor>,
    pub(super) bank: TestBank,
    /// Has a saved address, and a saved card if the site takes one.
    pub(super) ann: TestUser,
    gate: Gate,
    gate_url: String,
    killable_node: Option<KillableNode>,
}

impl Deref for Market {
    type Target = Site;

    fn deref(&self) -> &Site {
        &self.site
    }
}

impl Market {
    pub(super) async fn open(setup: Setup) -> Market {
        Box::pin(Market::open_for(setup, Interruption::LostResponse)).await
    }

    pub(super) async fn with_paid_jar(setup: Setup) -> Market {
        let market = Market::open(setup).await;
        market.buy("jar").await;
        market
    }

    /// The seller was paid 3,900 and has refunded that sale. The refund waits.
    pub(super) async fn with_debt(mut setup: Setup) -> Market {
        setup.limits.refund_advance = 0;
        let market = Market::with_paid_jar(setup).await;
        market.deliver("jar").await;
        assert_eq!(market.pay_seller().await, 3_900);
        market.refund("jar").await;
        market.settle().await;
        market
    }

    /// `interruption` says what [`Market::interrupt`] will do.
    pub(super) async fn open_for(setup: Setup, interruption: Interruption) -> Market {
        let processor = setup.start_processor().await;
        let (gate, gate_url) = Gate::before(processor.url()).await;
        let client = processor.client(gate_url.clone());
        let cluster = Fake::new();
        cluster.run_jobs();
        let (edge, killable_node) = match interruption {
            Interruption::LostResponse => (TestEdge::with_payments(cluster, setup.options(), client).await, None),
            Interruption::Kill => {
                let (edge, node) = KillableNode::start(cluster, setup.options(), client).await;
                (edge, Some(node))
            }
        };
        let site = Site::open(edge).await;
        let ann = cardless_buyer(&site, "ann").await;
        let market = Market {
            site,
            setup,
            processor,
            bank: TestBank::default(),
            ann,
            gate,
            gate_url,
            killable_node,
        };
        market.establish_seller().await;
        market.save_card(&market.ann, TestCard::Good).await;
        market.deliver_webhooks().await;
        market
    }

    pub(super) async fn establish_seller(&self) {
        if self.setup.has_bank_files {
            TestBank::enter_account(self).await;
        } else {
            self.processor.complete_onboarding(&self.onboarding_page().await);
        }
        assert_eq!(self.get("me/payout-account", &self.seller).await["status"], "ready");
        self.decide("end_delay").await;
    }

    /// Does nothing on a site that saves no cards.
    pub(super) async fn save_card(&self, buyer: &TestUser, card: TestCard) {
        if self.setup.saves_cards {
            let url = self.card_page(buyer).await;
            let page = self.processor.load_page(self, buyer, url).await;
            assert!(self.processor.submit(self, buyer, &page, card).await);
            assert!(self.get("me/wallet", buyer).await["card"].is_object());
        }
    }

    /// A buyer who must pay on the page, because their saved card is declined or the site saves none.
    pub(super) async fn page_buyer(&self) -> TestUser {
        let bob = cardless_buyer(self, "bob").await;
        self.save_card(&bob, TestCard::Declined).await;
        bob
    }

    pub(super) async fn open_page(&self, lot: &str, buyer: &TestUser) -> Page {
        let url = self.payment_page(lot, buyer).await;
        self.processor.load_page(self, buyer, url).await
    }

    pub(super) async fn open_debt_page(&self) -> Page {
        let request = json!({"currency": "KRW", "return_path": "/studio"});
        let payment = self.post("me/debt-payment", &self.seller, request).await;
        let url = payment["url"].as_str().unwrap().into();
        self.processor.load_page(self, &self.seller, url).await
    }

    pub(super) async fn pay_on(&self, page: &Page, buyer: &TestUser) -> bool {
        self.processor.submit(self, buyer, page, TestCard::Good).await
    }

    /// On a site without saved cards, Ann tries to pay a lot whose order asks her to.
    pub(super) async fn pay_if_asked(&self, lot: &str) {
        if !self.setup.saves_cards && self.order(lot).await["state"] == "awaiting_payment" {
            let page = self.open_page(lot, &self.ann).await;
            self.pay_on(&page, &self.ann).await;
            self.settle().await;
        }
    }

    pub(super) async fn try_to_buy(&self, lot: &str) {
        self.sell(lot, &self.ann).await;
        self.pay_if_asked(lot).await;
    }

    /// Afterwards, the order has no reason left to read its charge.
    pub(super) async fn buy(&self, lot: &str) {
        self.try_to_buy(lot).await;
        self.deliver_webhooks().await;
        self.skip(MINUTE_MS).await;
        self.expect_state(lot, "paid").await;
    }

    pub(super) async fn deliver(&self, lot: &str) {
        self.ship_and_confirm(lot, &self.ann).await;
        self.settle().await;
    }

    pub(super) async fn refund(&self, lot: &str) {
        self.act(lot, &self.seller, json!({"action": "refund"})).await;
    }

    pub(super) async fn refund_part(&self, lot: &str, amount: u64) {
        self.act(lot, &self.seller, json!({"action": "refund_part", "amount": amount}))
            .await;
    }

    pub(super) async fn expect_state(&self, lot: &str, state: &str) {
        let order = self.order(lot).await;
        assert_eq!(order["state"], state, "{order}");
    }

    pub(super) fn first_charge(&self) -> String {
        self.processor.records().charges.remove(0).id
    }

    /// Opens or decides a chargeback of the first charge.
    pub(super) async fn charge_back(&self, status: Chargeback) {
        self.processor.set_chargeback(&self.first_charge(), status);
        self.deliver_webhooks().await;
    }

    pub(super) async fn deliver_webhook(&self, webhook: &Webhook) {
        let path = format!("/api/v1/payments/{}/webhook", self.processor.name());
        let mut request = self.edge.http.post(self.edge.url(&path));
        for (name, value) in &webhook.headers {
            request = request.header(*name, value.as_str());
        }
        let (status, response) = send_json(request.body(webhook.body.clone())).await;
        assert_eq!(status, 204, "{}: {response}", webhook.body);
        self.edge.fake.finish_jobs().await;
    }

    /// Delivers each queued webhook twice, first in reverse order.
    pub(super) async fn deliver_webhooks(&self) {
        let webhooks = self.processor.take_webhooks();
        for webhook in webhooks.iter().rev().chain(&webhooks) {
            self.deliver_webhook(webhook).await;
        }
        self.settle().await;
    }

    /// Skips ten minutes, in which a failed job is retried several times.
    pub(super) async fn run_retries(&self) {
        self.settle().await;
        for _ in 0..10 {
            self.skip(MINUTE_MS).await;
        }
    }

    /// Runs `step` until the processor has moved money. The site never gets that response, and the idempotency keys
    /// expire before it can retry.
    pub(super) async fn interrupt(&mut self, step: impl AsyncFnOnce(&Market)) {
        let processor = self.processor.clone();
        let before = processor.records().balance;
        self.gate
            .withhold_responses_when(move || processor.records().balance != before);
        let market: &Market = self;
        let work = Box::pin(async move {
            step(market).await;
            market.settle().await;
        });
        tokio::select! {
            biased;
            () = market.gate.wait_until_holding() => {}
            () = work => panic!("the step has moved no money"),
        }
        self.processor.expire_keys();
        self.replace_killable_node().await;
        self.gate.lose_withheld_responses();
        self.run_retries().await;
    }

    /// Kills the node of a market that was opened for that, and starts another with a new client.
    pub(super) async fn replace_killable_node(&mut self) {
        if let Some(node) = self.killable_node.take() {
            node.kill().await;
            let client = self.processor.client(self.gate_url.clone());
            self.site.edge = TestEdge::with_payments(self.edge.fake.clone(), self.setup.options(), client).await;
        }
    }
}

pub(super) async fn cardless_buyer(site: &Site, name: &str) -> TestUser {
    let buyer = site.edge.member(name);
    site.ok(Method::PUT, "me/wallet/address", &buyer, address()).await;
    buyer
}
