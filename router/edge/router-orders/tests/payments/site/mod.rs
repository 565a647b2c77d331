//! A site that takes cards. Webhooks stay queued until a test delivers them.

mod gate;
mod upgrade;

pub(super) use self::{gate::Gate, upgrade::OldSite};
pub(super) use router_testkit::site::Site;

use archive::Archive;
use commerce::ports::Payments;
use fake_stripe::{
    API_VERSION, BookedCharge, Card, DisputeStatus, FakeStripe, Faults, SECRET_KEY, SignedWebhook, WEBHOOK_SECRET,
};
use reqwest::Method;
use router::{Ports, WebhookConfig};
use router_testkit::{
    fake::{Fake, archives::NodeArchives},
    harness::{SiteOptions, TestEdge, TestUser, options, send_json},
    shop::address,
    site::FEE_DELAY_MS,
};
use serde_json::{Value, json};
use std::{
    ops::{Deref, DerefMut},
    path::Path,
    sync::Arc,
};
use stripe_client::{Secrets, Settings, Stripe};

pub(super) const MINUTE_MS: u64 = 60_000;
pub(super) const DAY_MS: u64 = 24 * 60 * MINUTE_MS;
pub(super) const SITE_URL: &str = "https://shop.example";

/// A [`Site`] with Stripe, and a commission of 10%.
pub(super) struct CardSite {
    site: Site,
    pub(super) stripe: FakeStripe,
    pub(super) gate: Gate,
    /// What the operator has added to their balance at the processor.
    pub(super) own_funds: i64,
}

impl Deref for CardSite {
    type Target = Site;

    fn deref(&self) -> &Site {
        &self.site
    }
}

impl DerefMut for CardSite {
    fn deref_mut(&mut self) -> &mut Site {
        &mut self.site
    }
}

impl CardSite {
    pub(super) async fn new() -> CardSite {
        CardSite::over(Fake::new(), options()).await
    }

    /// The seller has a payout account, and is past the delay for new sellers.
    pub(super) async fn established() -> CardSite {
        let site = CardSite::new().await;
        site.onboard_seller().await;
        site.decide("end_delay").await;
        site.deliver_webhooks().await;
        site
    }

    /// The same, and the returned buyer has paid for `jar`.
    pub(super) async fn with_paid_jar() -> (CardSite, TestUser) {
        let site = CardSite::established().await;
        let ann = site.buyer("ann", Card::Success).await;
        site.sell("jar", &ann).await;
        site.skip(FEE_DELAY_MS).await;
        (site, ann)
    }

    pub(super) async fn over(fake: Fake, options: impl Into<SiteOptions>) -> CardSite {
        CardSite::with_provider(fake, options, |client| Arc::new(client)).await
    }

    /// The site's provider is made from a client of the stand-in.
    pub(super) async fn with_provider(
        fake: Fake,
        options: impl Into<SiteOptions>,
        provider: impl FnOnce(Stripe) -> Arc<dyn Payments>,
    ) -> CardSite {
        CardSite::with_webhooks(fake, options, WebhookConfig::default(), provider).await
    }

    pub(super) async fn with_webhooks(
        fake: Fake,
        options: impl Into<SiteOptions>,
        webhooks: WebhookConfig,
        provider: impl FnOnce(Stripe) -> Arc<dyn Payments>,
    ) -> CardSite {
        CardSite::with_ports(fake, options, |ports| Ports { webhooks, ..ports }, provider).await
    }

    /// An account's export needs an archive.
    pub(super) async fn with_archive(options: impl Into<SiteOptions>, dir: &Path) -> CardSite {
        let archive = Archive::embedded(dir).unwrap();
        let wire = |ports| Ports {
            archive: Some(archive.clone()),
            chats: Arc::new(NodeArchives((1..=3).map(|node| (node, archive.clone())).collect())),
            ..ports
        };
        CardSite::with_ports(Fake::new(), options, wire, |client| Arc::new(client)).await
    }

    async fn with_ports(
        fake: Fake,
        options: impl Into<SiteOptions>,
        wire: impl FnOnce(Ports) -> Ports,
        provider: impl FnOnce(Stripe) -> Arc<dyn Payments>,
    ) -> CardSite {
        let stripe = FakeStripe::start(fake_stripe::Options::default()).await.unwrap();
        let (gate, url) = Gate::before(stripe.url()).await;
        let payments = provider(connect_to_stripe(url));
        let mut options = options.into();
        options.orders.commission_bps = 1_000;
        fake.run_jobs();
        let edge = TestEdge::over(fake, options, |ports| wire(Ports { payments, ..ports })).await;
        CardSite {
            site: Site::open(edge).await,
            stripe,
            gate,
            own_funds: 0,
        }
    }

    /// The processor's fee exceeds the commission, so a lot's own money does not cover its batch.
    pub(super) fn funded(mut self) -> CardSite {
        let amount: u64 = 100_000;
        let currency = "krw".into();
        self.stripe
            .perform(fake_stripe::Action::TopUp { currency, amount })
            .unwrap();
        self.own_funds += amount.cast_signed();
        self
    }

    pub(super) async fn deliver(&self, webhook: &SignedWebhook) -> u16 {
        let request = self.edge.http.post(self.edge.url("/api/v1/payments/stripe/webhook"));
        let request = request.header("stripe-signature", &webhook.signature);
        send_json(request.body(webhook.body.clone())).await.0.as_u16()
    }

    /// Delivers the queued webhooks, and runs their jobs.
    pub(super) async fn deliver_webhooks(&self) {
        for webhook in self.stripe.take_webhooks() {
            assert_eq!(self.deliver(&webhook).await, 204, "{}", webhook.event_type);
        }
        self.edge.fake.finish_jobs().await;
    }

    /// A user with a saved address and card.
    pub(super) async fn buyer(&self, name: &str, card: Card) -> TestUser {
        let buyer = self.edge.member(name);
        self.ok(Method::PUT, "me/wallet/address", &buyer, address()).await;
        self.stripe.submit_page(&self.card_page(&buyer).await, card).unwrap();
        assert!(self.get("me/wallet", &buyer).await["card"].is_object());
        buyer
    }

    pub(super) async fn onboard_seller(&self) {
        self.stripe.complete_onboarding(&self.onboarding_page().await).unwrap();
        assert_eq!(self.get("me/payout-account", &self.seller).await["status"], "ready");
    }

    pub(super) fn charges(&self) -> Vec<BookedCharge> {
        self.stripe.books().charges
    }

    /// For each charge: its amount, its refunds, and what the seller keeps of it.
    pub(super) fn amounts(&self) -> Vec<[u64; 3]> {
        let amounts = |charge: &BookedCharge| {
            let reversals = charge.transfers.iter().flat_map(|transfer| &transfer.reversals);
            let reversed: u64 = reversals.map(|reversal| reversal.amount).sum();
            let paid_out: u64 = charge.transfers.iter().map(|transfer| transfer.movement.amount).sum();
            let refunded = charge.refunds.iter().map(|refund| refund.amount).sum();
            [charge.amount, refunded, paid_out - reversed]
        };
        self.charges().iter().map(amounts).collect()
    }

    pub(super) fn set_outage(&self, outage: bool) {
        self.stripe.set_faults(Faults {
            outage,
            ..Faults::default()
        });
    }

    /// Calls the stand-in as an operator would from Stripe's dashboard.
    pub(super) async fn call_stripe(&self, method: Method, path: &str, form: &str) -> Value {
        let request = self
            .edge
            .http
            .request(method, format!("{}/v1/{path}", self.stripe.url()));
        let request = request.bearer_auth(SECRET_KEY).header("stripe-version", API_VERSION);
        let request = request.header("content-type", "application/x-www-form-urlencoded");
        let (status, body) = send_json(request.body(form.to_owned())).await;
        assert_eq!(status, 200, "{path}: {body}");
        body
    }

    /// Runs the due jobs, and checks that the ledger has the processor's balance. Returns the kinds of the differences
    /// that a reconciliation reports.
    pub(super) async fn check_books(&self) -> Vec<String> {
        self.settle().await;
        let report = self.reconcile(0).await;
        let ledger = self
            .get(&format!("ledger?seller={}", self.seller.id), &self.operator())
            .await;
        let mut accounts = ledger["balances"][0]["accounts"].as_array().unwrap().iter();
        let recorded = accounts.find(|one| one["account"] == "provider_balance");
        let recorded = recorded.map_or(0, |one| one["amount"].as_i64().unwrap());
        assert_eq!(
            recorded + self.own_funds,
            self.stripe.books().balance["krw"],
            "{ledger}"
        );
        assert_eq!(report["in_flight"], json!([]));
        let differences = report["differences"].as_array().unwrap().iter();
        differences.map(|one| one["kind"].as_str().unwrap().into()).collect()
    }

    /// Runs the due jobs, and checks the amounts of the only charge against the processor and the ledger.
    pub(super) async fn expect_settled(&self, amounts: [u64; 3]) {
        self.check_books().await;
        assert_eq!(self.amounts(), [amounts]);
        assert_eq!(self.reconcile_now(0).await, clean_report(1, 1));
    }

    /// Opens or decides a dispute of the first charge.
    pub(super) async fn charge_back(&self, status: DisputeStatus) {
        self.stripe.set_dispute(&self.first_charge(), status).unwrap();
        self.deliver_webhooks().await;
    }

    pub(super) fn first_charge(&self) -> String {
        self.charges().remove(0).payment_intent
    }
}

pub(super) fn connect_to_stripe(url: String) -> Stripe {
    let settings = Settings {
        url,
        secrets: Secrets {
            api_key: SECRET_KEY.into(),
            webhook_secrets: vec![WEBHOOK_SECRET.into()],
        },
        public_url: SITE_URL.into(),
        site: "test".into(),
        currencies: Vec::new(),
        payout_countries: Vec::new(),
    };
    Stripe::new(settings).unwrap()
}

/// The report of a reconciliation that found nothing.
pub(super) fn clean_report(charges: u64, ledgers: u64) -> Value {
    json!({"charges": charges, "payments": charges, "ledgers": ledgers, "differences": [], "in_flight": []})
}
