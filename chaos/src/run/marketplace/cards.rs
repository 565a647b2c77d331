//! The card payment workload: many short auctions in parallel, each charged through a processor's stand-in (C21).

mod bank;
mod books;
mod operator;
mod portone;
mod provider;
mod sale;
mod schemes;
mod stripe;
mod users;

use super::orders::OrderClient;
use crate::run::{Recorder, plan::Payments, testbed::Environment};
use anyhow::{Context as _, Error, Result, ensure};
use client::{Api, ApiOptions, SeededRng, Session};
use fake_login::FakeLogin;
use fake_stripe::{Faults, Traffic};
use harness::clock;
use judge::history::{CardPlan, Nanos, RESTORE_TOLERANCE, Record};
use parking_lot::Mutex;
use portone::PortOneProvider;
use provider::{Provider, ProviderBooks};
use sale::Sale;
use schemes::{PORTABLE_SCHEMES, SCHEMES};
use std::{collections::BTreeMap, ops::Range, sync::Arc, time::Duration};
use stripe::StripeProvider;
use tokio::{
    sync::Semaphore,
    task::JoinSet,
    time::{MissedTickBehavior, sleep},
};
use tokio_util::{sync::CancellationToken, task::AbortOnDropHandle};
use users::CardUsers;

/// Longer than a slow request to the provider. A client that gave up earlier would only add load.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(12);
const PROGRESS_INTERVAL: u64 = 500;

/// The outside services of a run with card payments.
pub(crate) struct CardServices {
    spec: Payments,
    provider: Box<dyn Provider>,
    login: FakeLogin,
}

impl CardServices {
    /// Starts the services, and points every node at them.
    pub(crate) async fn start(spec: &Payments, seed: u64, environment: &mut Environment) -> Result<CardServices> {
        let provider: Box<dyn Provider> = match spec.is_portone() {
            true => Box::new(PortOneProvider::start(seed).await?),
            false => Box::new(StripeProvider::start(seed).await?),
        };
        provider.configure(spec, environment);
        let login = FakeLogin::start(0).await?;
        let commission_bps = spec.commission_bps.to_string();
        for (name, value) in [
            ("RUSHROOM_ORDERS_COMMISSION_BPS", commission_bps.as_str()),
            // The least that can be set, so that only the operator advances a refund.
            ("RUSHROOM_PAYMENTS_REFUND_ADVANCES", "KRW=1"),
            // A run lasts minutes, and nobody reviews its limits.
            ("RUSHROOM_PAYMENTS_AVAILABILITY_DAYS", "0"),
            ("RUSHROOM_PAYMENTS_RESERVE_BPS", "0"),
            ("RUSHROOM_PAYMENTS_BATCH_HOURS", "0"),
            ("RUSHROOM_PAYMENTS_SELLER_LIMITS", "KRW=350000000"),
            ("RUSHROOM_PAYMENTS_BUYER_LIMITS", "KRW=140000000"),
            // It appears in links that no client follows.
            ("RUSHROOM_AUTH_URL", "http://localhost"),
            ("RUSHROOM_AUTH_TOKEN_S", "86400"),
            ("RUSHROOM_AUTH_OPERATORS", &login.account_id(users::OPERATOR)),
        ] {
            environment.set_variable(name, value);
        }
        for (name, value) in login.node_variables() {
            environment.set_variable(name, &value);
        }
        let spec = spec.clone();
        Ok(CardServices { spec, provider, login })
    }

    /// Signs in through the first node of `api`, which creates the account if it is new.
    pub(crate) async fn sign_in(&self, api: &Api, name: &str) -> Result<Session> {
        users::sign_in(self, api, name).await
    }

    pub(crate) fn provider_books(&self) -> ProviderBooks {
        self.provider.books()
    }

    fn set_traffic(&self, traffic: Traffic) {
        if let Some(stripe) = self.provider.as_stripe() {
            stripe.set_traffic(traffic);
        }
    }

    /// Ends the provider's faults.
    fn heal(&self) {
        self.set_traffic(Traffic::default());
        self.provider.set_faults(Faults {
            key_ttl_ms: self.spec.faults.key_ttl_ms,
            ..Faults::default()
        });
    }

    /// Switches between the plan's faults and an outage, forever. At each switch, a day passes for the provider's funds.
    async fn inject_faults(&self) {
        self.set_traffic(self.spec.traffic());
        let [between, length] = self.spec.outage_ms.map(Duration::from_millis);
        for (outage, duration) in [(false, between), (true, length)].into_iter().cycle() {
            let faults = self.spec.faults.clone();
            self.provider.set_faults(Faults { outage, ..faults });
            sleep(duration).await;
            if let Some(stripe) = self.provider.as_stripe()
                && let Err(error) = stripe.perform(fake_stripe::Action::PassDays { days: 1 })
            {
                tracing::error!(%error, "the provider's funds did not settle");
            }
        }
    }
}

/// What all sales share.
struct Shop {
    services: Arc<CardServices>,
    api: Api,
    client: OrderClient,
    recorder: Arc<Recorder>,
    users: Arc<CardUsers>,
    rng: SeededRng,
    /// The sales that have started, each with the time at which it finished.
    progress: Mutex<BTreeMap<u64, Option<Nanos>>>,
    /// The sales that a disaster has interrupted.
    interrupted: Vec<u64>,
}

impl Shop {
    /// The sellers before a disaster. The others sell after it, so that their books stay free of interrupted sales.
    fn first_sellers(&self) -> Range<usize> {
        0..self.users.sellers.len() / 2
    }
}

/// The running workload.
pub(crate) struct CardSales {
    shop: Arc<Shop>,
    task: AbortOnDropHandle<Result<()>>,
    /// Takes files to the bank until the books are recorded.
    staff: AbortOnDropHandle<Result<()>>,
    /// Cancelled once the last sale has finished.
    pub(crate) finished: CancellationToken,
}

/// The workload between the destruction of its cluster and the restore.
pub(crate) struct InterruptedSales(Arc<Shop>);

/// Clients of `nodes`, to which the provider then sends its webhooks.
fn connect(services: &CardServices, nodes: &[String], seed: u64) -> Result<(Api, OrderClient)> {
    services.provider.send_webhooks_to(nodes);
    let api = Api::new(ApiOptions {
        nodes: nodes.into(),
        attempt: ATTEMPT_TIMEOUT,
        patience: super::TIMEOUT,
        seed,
        ..ApiOptions::default()
    })?;
    Ok((api, OrderClient::with_timeout(nodes, ATTEMPT_TIMEOUT)?))
}

impl CardSales {
    /// Signs everyone up, which happens without faults, and starts the sales. With `until_interrupted`, they never end.
    pub(crate) async fn start(
        services: &Arc<CardServices>,
        nodes: &[String],
        recorder: &Arc<Recorder>,
        seed: u64,
        until_interrupted: bool,
    ) -> Result<CardSales> {
        let (spec, mut rng) = (&services.spec, SeededRng::new(seed).fork(0xca4d));
        ensure!(
            !until_interrupted || spec.schemes == 0,
            "a plan with a disaster cannot have `schemes`"
        );
        ensure!(
            !spec.is_portone() || spec.schemes <= PORTABLE_SCHEMES,
            "a plan with PortOne can have at most {PORTABLE_SCHEMES} `schemes`"
        );
        recorder.write(&Record::CardPlan(CardPlan {
            commission_bps: spec.commission_bps,
            has_batches: true,
            has_bank_files: spec.is_portone(),
            sales: spec.sales,
            kills: spec.sales.div_ceil(spec.sales_per_kill),
            faults: spec.required_faults.clone(),
            schemes: SCHEMES.iter().take(spec.schemes).map(|it| it.name.into()).collect(),
        }));
        let (api, client) = connect(services, nodes, rng.next_u64())?;
        let users = Box::pin(CardUsers::sign_up(services, &api, &client, SCHEMES.map(|it| it.seller))).await;
        let shop = Shop {
            users: Arc::new(users.context("signing up the buyers and sellers")?),
            services: services.clone(),
            api,
            client,
            recorder: recorder.clone(),
            rng,
            progress: Mutex::default(),
            interrupted: Vec::new(),
        };
        let (numbers, sellers) = match until_interrupted {
            true => (0..u64::MAX, shop.first_sellers()),
            false => (0..spec.sales, 0..spec.sellers),
        };
        Ok(CardSales::spawn(shop, numbers, sellers))
    }

    fn spawn(shop: Shop, numbers: Range<u64>, sellers: Range<usize>) -> CardSales {
        let (shop, finished) = (Arc::new(shop), CancellationToken::new());
        let (own, on_finish) = (shop.clone(), finished.clone().drop_guard());
        let task = AbortOnDropHandle::new(tokio::spawn(async move {
            let _on_finish = on_finish;
            let _faults = AbortOnDropHandle::new(tokio::spawn({
                let services = own.services.clone();
                async move { services.inject_faults().await }
            }));
            let (sold, cheated) = tokio::join!(sell_all(&own, numbers, sellers), schemes::run_all(&own));
            sold.and(cheated)
        }));
        let own = shop.clone();
        let staff = AbortOnDropHandle::new(tokio::spawn(async move {
            let result = own
                .services
                .provider
                .pay_sellers(&own.client, &own.users.operator)
                .await;
            result.inspect_err(|error| tracing::error!("{error:#}"))
        }));
        CardSales {
            shop,
            task,
            staff,
            finished,
        }
    }

    /// Waits for the sales, heals the provider, lets all payments settle and records the books. They are recorded even
    /// after a failed sale, so that the checker can say what became of its money.
    pub(crate) async fn finish(self) -> Result<()> {
        let (sold, shop) = (self.task.await?, &self.shop);
        shop.services.heal();
        // The provider refuses a refund while a chargeback is open, and replays that refusal until the idempotency key
        // expires. A real chargeback outlasts the key, but this run decides its chargebacks within milliseconds.
        shop.services.provider.expire_keys();
        let operator_from = shop.services.provider.books().position;
        let released = operator::release_payouts(shop).await.context("releasing the payouts");
        books::record(shop, operator_from).await.context("reading the books")?;
        if self.staff.is_finished() {
            self.staff.await?.context("paying the sellers")?;
        }
        sold.and(released)
    }

    /// Ends all sales at once, and reports a failure that had ended them before.
    pub(crate) async fn interrupt(self, errors: &mut Vec<Error>) -> InterruptedSales {
        self.task.abort();
        errors.extend(self.task.await.ok().and_then(Result::err));
        self.shop.services.heal();
        InterruptedSales(self.shop)
    }
}

impl InterruptedSales {
    /// Takes up each sale that had not finished by the restore point, and starts new ones for `seconds`.
    pub(crate) fn resume(self, nodes: &[String], restore_point: Nanos, seconds: u64) -> Result<CardSales> {
        let (old, progress) = (&self.0, self.0.progress.lock());
        let is_interrupted = |finished: Option<Nanos>| finished.is_none_or(|t| t > restore_point - RESTORE_TOLERANCE);
        let interrupted = progress.iter().filter(|(_, finished)| is_interrupted(**finished));
        let next = progress.last_key_value().map_or(0, |(number, _)| number + 1);
        let (api, client) = connect(&old.services, nodes, old.rng.fork(u64::MAX).next_u64())?;
        let shop = Shop {
            services: old.services.clone(),
            api,
            client,
            recorder: old.recorder.clone(),
            users: old.users.clone(),
            rng: old.rng.clone(),
            progress: Mutex::default(),
            interrupted: interrupted.map(|(number, _)| *number).collect(),
        };
        let spec = &old.services.spec;
        let numbers = next..next + seconds * u64::from(spec.sales_per_second);
        Ok(CardSales::spawn(shop, numbers, old.first_sellers().end..spec.sellers))
    }
}

/// No sale starts after one has failed.
async fn sell_all(shop: &Arc<Shop>, numbers: Range<u64>, sellers: Range<usize>) -> Result<()> {
    let (spec, mut running, mut result) = (&shop.services.spec, JoinSet::new(), Ok(()));
    for number in shop.interrupted.clone() {
        let shop = shop.clone();
        running.spawn(async move {
            let sale = Box::pin(Sale::new(&shop, number, shop.first_sellers()).resume());
            sale.await.inspect_err(|error| tracing::error!("{error:#}"))
        });
    }
    let mut pace = tokio::time::interval(Duration::from_secs(1) / spec.sales_per_second);
    pace.set_missed_tick_behavior(MissedTickBehavior::Delay);
    // A saturated node refuses listings first. Unbounded, they would pile up: each one's retries would lose to the
    // others', and together they would be a second overload once the first has ended.
    let listings = Arc::new(Semaphore::new(spec.sales_per_second as usize));
    for number in numbers {
        let listing = listings.clone().acquire_owned().await?;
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
        let (shop, sellers) = (shop.clone(), sellers.clone());
        shop.progress.lock().insert(number, None);
        running.spawn(async move {
            let result = Box::pin(Sale::new(&shop, number, sellers).run(listing)).await;
            shop.progress.lock().insert(number, Some(clock::now()));
            result.inspect_err(|error| tracing::error!("{error:#}"))
        });
    }
    tracing::info!(in_flight = running.len(), "waiting for the last card sales");
    running.join_all().await.into_iter().fold(result, Result::and)
}
