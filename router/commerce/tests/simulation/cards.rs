//! A card processor at its least helpful: it remembers no idempotency key for a charge, and its webhooks are late or
//! lost. Buyers pay on its pages at any moment, and banks reverse charges.

use crate::{
    checkers::decode,
    market::{KRW, address},
    mutants::Mutant,
    node::Node,
    workload::Plan,
    world::{World, id, sleep_ms},
};
use async_trait::async_trait;
use auction::{Currency, Id, Money};
use commerce::{
    orders::{model::Order, provider},
    ports::{
        CardProcessor,
        cards::{
            AttemptPage, CardSetup, ChargeAttempt, ChargeOutcome, ChargePage, ChargeRecord, ChargeRequest,
            ChargeSource, Chargeback, ChargedLot, DeclineReason, EventError, HostedPage, PaymentRef, PreparedCharge,
            ProcessorEvent, ProviderResult,
        },
        payments::PaymentError,
    },
};
use serde_json::json;
use std::sync::Arc;

/// Small, so that a list has several pages.
const PAGE_SIZE: usize = 2;

/// A prepared charge.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Intent {
    payment: PaymentRef,
    lots: Vec<ChargedLot>,
    created_ms: u64,
    amount: Money,
    source: ChargeSource,
    outcome: ChargeOutcome,
    pub(crate) chargeback: Option<Chargeback>,
}

pub(crate) fn payout_account(seller: &str) -> String {
    format!("account-{seller}")
}

impl World {
    /// Gives an unfinished charge its outcome, and returns the outcome that it has afterwards.
    pub(crate) fn finish_intent(
        &self,
        name: &str,
        outcome: impl FnOnce(&ChargeSource) -> ChargeOutcome,
    ) -> ChargeOutcome {
        let books = &mut self.state().provider;
        let intent = books.intents.get_mut(name).unwrap();
        if intent.outcome == ChargeOutcome::Pending {
            intent.outcome = outcome(&intent.source);
            if let ChargeOutcome::Paid(hold) = &intent.outcome {
                books.holds.entry(hold.clone()).or_default().authorized = intent.amount;
            }
        }
        intent.outcome.clone()
    }

    /// Stores a buyer's address and card. The card's name says what happens to its charges.
    pub(crate) fn save_wallet(&self, buyer: &Id, card: &str) {
        let card = json!({"id": card, "brand": "visa", "last4": "4242"});
        let wallet = json!({"address": address(buyer, 1), "customer": "customer", "card": card});
        self.put("wallet", buyer, "", wallet);
    }

    pub(crate) fn onboard(&self, seller: &str) {
        self.put(
            "payout_account",
            &id(seller),
            "",
            json!({"id": payout_account(seller), "is_ready": true}),
        );
    }

    /// Delivers a webhook, and retries until it is accepted.
    pub(crate) async fn send_payment_event(&self, name: &str) {
        let payment = self.state().provider.intents[name].payment.clone();
        loop {
            let payment = payment.clone();
            let refresh =
                |commerce: Arc<commerce::Commerce>| async move { provider::refresh_payment(&commerce, &payment).await };
            if self
                .join(self.spawn_on(self.any_node(), None, refresh))
                .await
                .flatten()
                .is_ok()
            {
                return;
            }
            sleep_ms(1_000).await;
        }
    }

    /// The pages whose address an order has shown to its buyer.
    fn open_pages(&self) -> Vec<String> {
        let orders: Vec<Order> = self.state().of_kind("order").map(decode).collect();
        let charges = orders
            .into_iter()
            .flat_map(|order| order.payments)
            .filter_map(|payment| payment.charge?.prepared);
        charges
            .filter(|prepared| prepared.url.is_some())
            .map(|prepared| prepared.id)
            .collect()
    }

    /// Pays on every open page, and delivers its webhook.
    pub(crate) async fn pay_on_open_pages(&self) -> Vec<String> {
        let pages = self.open_pages();
        for page in &pages {
            self.finish_intent(page, |_| ChargeOutcome::Paid(page.clone()));
            self.send_payment_event(page).await;
        }
        pages
    }

    fn charge_record(&self, hold: &str) -> Option<ChargeRecord> {
        let books = &self.state().provider;
        let (intent, money) = (&books.intents[hold], books.holds.get(hold)?);
        Some(ChargeRecord {
            hold: hold.into(),
            payment: intent.payment.clone(),
            currency: KRW,
            amount: money.authorized,
            refunded: money.refunded,
            paid_out: money.paid_out - money.commission,
            chargeback: intent.chargeback,
        })
    }

    /// One page of the intents since a time, and the cursor of the next.
    fn list_intents(&self, since_ms: u64, cursor: Option<&str>) -> (Vec<(String, Intent)>, Option<String>) {
        let books = &mut self.state().provider;
        books.list_calls += 1;
        let is_listed = |(name, intent): &(&String, &Intent)| {
            intent.created_ms >= since_ms && cursor.is_none_or(|cursor| name.as_str() > cursor)
        };
        let page = books.intents.iter().filter(is_listed).take(PAGE_SIZE);
        let page: Vec<_> = page.map(|(name, intent)| (name.clone(), intent.clone())).collect();
        let next = page.get(PAGE_SIZE - 1).map(|(name, _)| name.clone());
        (page, next)
    }

    pub(crate) fn set_chargeback(&self, hold: &str, status: Chargeback) {
        let books = &mut self.state().provider;
        books.intents.get_mut(hold).unwrap().chargeback = Some(status);
    }
}

/// Pays on some of the pages, possibly after the order has given up on them.
async fn visit_pages(world: Arc<World>) {
    let (mut seen, mut visits) = (Vec::new(), Vec::new());
    while world.state().has_faults {
        for page in world.open_pages() {
            if seen.contains(&page) {
                continue;
            }
            seen.push(page.clone());
            let (world, delay_ms, pays) = (world.clone(), world.random(1..=20_000), !world.one_in(4));
            visits.push(tokio::spawn(async move {
                sleep_ms(delay_ms).await;
                if pays {
                    world.finish_intent(&page, |_| ChargeOutcome::Paid(page.clone()));
                }
                if world.one_in(2) {
                    world.send_payment_event(&page).await;
                }
            }));
        }
        sleep_ms(300).await;
    }
    futures_util::future::try_join_all(visits).await.unwrap();
}

async fn charge_back(world: Arc<World>) {
    let holds: Vec<String> = world.state().provider.holds.keys().cloned().collect();
    if holds.is_empty() {
        return;
    }
    let hold = world.pick(&holds);
    if world.state().provider.intents[&hold].chargeback.is_some() {
        return;
    }
    world.set_chargeback(&hold, Chargeback::Open);
    // One of its two webhooks may be lost.
    let is_reported = !world.one_in(3);
    if is_reported {
        world.send_payment_event(&hold).await;
    }
    sleep_ms(world.random(1..=20_000)).await;
    world.set_chargeback(&hold, world.pick(&[Chargeback::Won, Chargeback::Lost]));
    if !is_reported || world.one_in(2) {
        world.send_payment_event(&hold).await;
    }
}

impl Plan {
    /// The first seller can be paid from the start, and the second only after their first deliveries.
    pub(crate) fn use_cards(&mut self, world: &World, sellers: [&'static str; 2], buyers: &[&str], lead_ms: u64) {
        for buyer in buyers {
            world.save_wallet(&id(buyer), world.pick(&["good", "good", "declined", "3ds"]));
        }
        world.onboard(sellers[0]);
        self.at(lead_ms + 40_000..=lead_ms + 80_000, async move |world| {
            world.onboard(sellers[1]);
        });
        self.at(lead_ms..=lead_ms, visit_pages);
        for _ in 0..3 {
            self.at(lead_ms + 10_000..=lead_ms + 70_000, charge_back);
        }
    }
}

impl Node {
    async fn call_processor<T>(&self, serve: impl FnOnce() -> T) -> ProviderResult<T> {
        if self.world.state().provider.is_down {
            return Err(PaymentError::Unavailable);
        }
        self.call_service(serve).await.ok_or(PaymentError::Unavailable)
    }
}

#[async_trait]
impl CardProcessor for Node {
    fn is_simulated(&self) -> bool {
        true
    }

    fn check_amount(&self, _: Currency, _: Money) -> Result<(), String> {
        Ok(())
    }

    async fn prepare_charge(&self, request: &ChargeRequest<'_>) -> ProviderResult<PreparedCharge> {
        self.call_processor(|| {
            let books = &mut self.world.state().provider;
            books.is_new(request.key, format!("{request:?}"));
            let id = format!("intent-{}", books.intents.len());
            let intent = Intent {
                payment: request.payment.clone(),
                lots: request.lots.to_vec(),
                created_ms: self.world.now_ms(),
                amount: request.amount,
                source: request.source.clone(),
                outcome: ChargeOutcome::Pending,
                chargeback: None,
            };
            books.intents.insert(id.clone(), intent);
            let url = (*request.source == ChargeSource::PaymentPage).then(|| format!("https://pay.example/{id}"));
            PreparedCharge { id, url }
        })
        .await
    }

    async fn collect(&self, charge: &PreparedCharge) -> ProviderResult<ChargeOutcome> {
        let outcome = |source: &ChargeSource| match source {
            ChargeSource::PaymentPage => ChargeOutcome::Pending,
            ChargeSource::SavedCard { card, .. } => match card.as_str() {
                "good" => ChargeOutcome::Paid(charge.id.clone()),
                "3ds" => ChargeOutcome::Failed(DeclineReason::AuthenticationRequired),
                _ => ChargeOutcome::Failed(DeclineReason::Declined),
            },
        };
        self.call_processor(|| self.world.finish_intent(&charge.id, outcome))
            .await
    }

    async fn close_page(&self, charge: &PreparedCharge) -> ProviderResult<ChargeOutcome> {
        let closed = ChargeOutcome::Failed(DeclineReason::Abandoned);
        if self.world.config.mutant == Some(Mutant::PageLeftOpen) {
            return Ok(closed);
        }
        self.call_processor(|| self.world.finish_intent(&charge.id, |_| closed))
            .await
    }

    async fn chargeback(&self, hold: &str) -> ProviderResult<Option<Chargeback>> {
        self.call_processor(|| self.world.state().provider.intents[hold].chargeback)
            .await
    }

    async fn charge(&self, hold: &str) -> ProviderResult<Option<ChargeRecord>> {
        self.call_processor(|| self.world.charge_record(hold)).await
    }

    async fn delete_customer(&self, _: &str) -> ProviderResult<()> {
        self.call_processor(|| ()).await
    }

    async fn remove_card(&self, _: &str) -> ProviderResult<()> {
        self.call_processor(|| ()).await
    }

    async fn create_customer(&self, _: &Id) -> ProviderResult<String> {
        unreachable!("the workload stores wallets itself")
    }

    async fn start_card_setup(&self, _: &Id, _: &str, _: &str) -> ProviderResult<HostedPage> {
        unreachable!("the workload stores wallets itself")
    }

    async fn card_setup(&self, _: &str) -> ProviderResult<CardSetup> {
        unreachable!("the workload stores wallets itself")
    }

    async fn create_payout_account(&self, _: &Id, _: &str) -> ProviderResult<String> {
        unreachable!("the workload stores payout accounts itself")
    }

    async fn onboarding_url(&self, _: &str, _: &str) -> ProviderResult<String> {
        unreachable!("the workload stores payout accounts itself")
    }

    async fn is_payout_account_ready(&self, _: &str) -> ProviderResult<bool> {
        unreachable!("the workload stores payout accounts itself")
    }

    async fn read_event(&self, _: &str, _: &[u8]) -> Result<ProcessorEvent, EventError> {
        unreachable!("only the router reads webhooks")
    }

    async fn charges(&self, since_ms: u64, cursor: Option<&str>) -> ProviderResult<ChargePage> {
        let (page, next) = self
            .call_processor(|| self.world.list_intents(since_ms, cursor))
            .await?;
        let charges = page.iter().filter_map(|(name, _)| self.world.charge_record(name));
        let charges = charges.collect();
        Ok(ChargePage { charges, next })
    }

    async fn attempts(&self, since_ms: u64, cursor: Option<&str>) -> ProviderResult<AttemptPage> {
        let (page, next) = self
            .call_processor(|| self.world.list_intents(since_ms, cursor))
            .await?;
        let attempt = |(id, intent): (String, Intent)| {
            let is_paid = matches!(intent.outcome, ChargeOutcome::Paid(_));
            (is_paid || intent.outcome == ChargeOutcome::Pending).then_some(ChargeAttempt {
                id,
                is_paid,
                payment: intent.payment,
                lots: intent.lots,
            })
        };
        let attempts = page.into_iter().filter_map(attempt).collect();
        Ok(AttemptPage { attempts, next })
    }
}
