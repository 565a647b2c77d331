//! The card payment workload: many short auctions in parallel, each charged through the stand-in for Stripe (C21).

mod books;
mod people;
mod sale;

use super::orders::OrderClient;
use crate::run::{Recorder, plan::Payments, testbed::Environment};
use anyhow::{Context as _, Result};
use client::{Api, ApiOptions, SeededRng};
use fake_login::FakeLogin;
use fake_stripe::{FakeStripe, Faults, SECRET_KEY, WEBHOOK_SECRET};
use judge::history::{CardPlan, Record};
use people::People;
use sale::Sale;
use std::{sync::Arc, time::Duration};
use tokio::{
    task::JoinSet,
    time::{MissedTickBehavior, sleep},
};
use tokio_util::{sync::CancellationToken, task::AbortOnDropHandle};

/// Longer than a slow request to the provider. A client that gave up earlier would only add load.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(12);
const PROGRESS_INTERVAL: u64 = 500;

/// The outside services of a run with card payments.
pub(crate) struct CardServices {
    spec: Payments,
    stripe: FakeStripe,
    login: FakeLogin,
}

impl CardServices {
    /// Starts the services, and points every node at them.
    pub(crate) async fn start(spec: &Payments, seed: u64, environment: &mut Environment) -> Result<CardServices> {
        let options = fake_stripe::Options {
            seed,
            ..fake_stripe::Options::default()
        };
        let (stripe, login) = (FakeStripe::start(options).await?, FakeLogin::start(0).await?);
        for (name, value) in [
            ("RUSHROOM_PAYMENTS_PROVIDER", "stripe"),
            ("RUSHROOM_PAYMENTS_STRIPE_URL", stripe.url()),
            ("RUSHROOM_PAYMENTS_STRIPE_SECRET_KEY", SECRET_KEY),
            ("RUSHROOM_PAYMENTS_STRIPE_WEBHOOK_SECRET", WEBHOOK_SECRET),
            ("RUSHROOM_ORDERS_COMMISSION_BPS", &spec.commission_bps.to_string()),
            // It appears in links that no client follows.
            ("RUSHROOM_AUTH_URL", "http://localhost"),
            ("RUSHROOM_AUTH_TOKEN_S", "86400"),
        ] {
            environment.set_variable(name, value);
        }
        for (name, value) in login.node_variables() {
            environment.set_variable(name, &value);
        }
        let spec = spec.clone();
        Ok(CardServices { spec, stripe, login })
    }

    /// Switches between the plan's faults and an outage, forever.
    async fn inject_faults(&self) {
        let [between, length] = self.spec.outage_ms.map(Duration::from_millis);
        for (outage, duration) in [(false, between), (true, length)].into_iter().cycle() {
            let faults = self.spec.faults.clone();
            self.stripe.set_faults(Faults { outage, ..faults });
            sleep(duration).await;
        }
    }
}

/// What all sales share.
struct Shop {
    services: Arc<CardServices>,
    api: Api,
    client: OrderClient,
    recorder: Arc<Recorder>,
    people: People,
}

/// The running workload.
pub(crate) struct CardSales {
    shop: Arc<Shop>,
    task: AbortOnDropHandle<Result<()>>,
    /// Cancelled once the last sale has finished.
    pub(crate) finished: CancellationToken,
}

impl CardSales {
    /// Signs everyone up, which happens without faults, and starts the sales.
    pub(crate) async fn start(
        services: &Arc<CardServices>,
        nodes: &[String],
        recorder: &Arc<Recorder>,
        seed: u64,
    ) -> Result<CardSales> {
        let (spec, mut rng) = (&services.spec, SeededRng::new(seed).fork(0xca4d));
        recorder.write(&Record::CardPlan(CardPlan {
            commission_bps: spec.commission_bps,
            sales: spec.sales,
            kills: spec.sales.div_ceil(spec.sales_per_kill),
            faults: spec.required_faults.clone(),
        }));
        let webhook_url = |node| format!("{node}/api/v1/payments/stripe/webhook");
        services
            .stripe
            .set_webhook_urls(nodes.iter().map(webhook_url).collect());
        let api = Api::new(ApiOptions {
            nodes: nodes.into(),
            attempt: ATTEMPT_TIMEOUT,
            patience: super::TIMEOUT,
            seed: rng.next_u64(),
            ..ApiOptions::default()
        })?;
        let client = OrderClient::with_timeout(nodes, ATTEMPT_TIMEOUT)?;
        let people = People::sign_up(services, &api, &client).await;
        let shop = Arc::new(Shop {
            people: people.context("signing up the buyers and sellers")?,
            services: services.clone(),
            api,
            client,
            recorder: recorder.clone(),
        });
        let finished = CancellationToken::new();
        let (own, on_finish) = (shop.clone(), finished.clone().drop_guard());
        let task = AbortOnDropHandle::new(tokio::spawn(async move {
            let _on_finish = on_finish;
            let _faults = AbortOnDropHandle::new(tokio::spawn({
                let services = own.services.clone();
                async move { services.inject_faults().await }
            }));
            sell_all(&own, rng).await
        }));
        Ok(CardSales { shop, task, finished })
    }

    /// Waits for the sales, heals the provider, lets all payments settle and records the books. They are recorded even
    /// after a failed sale, so that the checker can say what became of its money.
    pub(crate) async fn finish(self) -> Result<()> {
        let (sold, shop) = (self.task.await?, &self.shop);
        shop.services.stripe.set_faults(Faults {
            key_ttl_ms: shop.services.spec.faults.key_ttl_ms,
            ..Faults::default()
        });
        shop.people.onboard_late_sellers(&shop.services, &shop.client).await?;
        books::record(shop).await.context("reading the books")?;
        sold
    }
}

/// No sale starts after one has failed.
async fn sell_all(shop: &Arc<Shop>, rng: SeededRng) -> Result<()> {
    let (spec, mut running, mut result) = (&shop.services.spec, JoinSet::new(), Ok(()));
    let mut pace = tokio::time::interval(Duration::from_secs(1) / spec.sales_per_second);
    pace.set_missed_tick_behavior(MissedTickBehavior::Delay);
    for number in 0..spec.sales {
        pace.tick().await;
        while let Some(done) = match running.len() < spec.sales_in_flight {
            true => running.try_join_next(),
            false => running.join_next().await,
        } {
            result = result.and(done?);
        }
        if result.is_err() {
            break;
        }
        if number % PROGRESS_INTERVAL == 0 {
            tracing::info!(started = number, in_flight = running.len(), "card sales");
        }
        let (shop, rng) = (shop.clone(), rng.fork(number));
        running.spawn(async move {
            let sale = Box::pin(Sale::new(&shop, number, rng).run());
            sale.await.inspect_err(|error| tracing::error!("{error:#}"))
        });
    }
    tracing::info!(in_flight = running.len(), "waiting for the last card sales");
    running.join_all().await.into_iter().fold(result, Result::and)
}
