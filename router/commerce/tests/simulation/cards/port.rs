//! The card processor, as a node reaches it.

use super::processor::{Intent, Movement, Processor, payout_account};
use crate::{market::KRW, mutants::Mutant, node::Node, world::sleep_ms};
use auction::{Currency, Id, Money};
use commerce::ports::{
    Charges, Payouts, ProviderBooks, SavedMethods,
    cards::{
        AttemptPage, CardSetup, ChargeAttempt, ChargeOutcome, ChargePage, ChargeRecord, ChargeRequest, ChargeSource,
        DeclineReason, HostedPage, PaymentRef, PreparedCharge, ProviderResult,
    },
    payments::PaymentError,
};
use commerce_types::{
    activity::{ChargeActivity, Chargeback, RefundRecord, RefundStatus},
    payouts::{PayoutReport, PayoutRequest},
    platform::{BalanceCategory, BalanceEntry, ListingPage},
};
use std::{collections::BTreeSet, ops::Range};

/// Small, so that a list has several pages.
const PAGE_SIZE: usize = 2;

/// One page of the intents since a time, and the cursor of the next.
fn list_intents(
    processor: &mut Processor,
    since_ms: u64,
    cursor: Option<&str>,
) -> (Vec<(String, Intent)>, Option<String>) {
    processor.list_calls += 1;
    let is_listed = |(name, intent): &(&String, &Intent)| {
        intent.created_ms >= since_ms && cursor.is_none_or(|cursor| name.as_str() > cursor)
    };
    let page = processor.intents.iter().filter(is_listed).take(PAGE_SIZE);
    let page: Vec<_> = page.map(|(name, intent)| (name.clone(), intent.clone())).collect();
    let next = page.get(PAGE_SIZE - 1).map(|(name, _)| name.clone());
    (page, next)
}

/// See `Mutant::LateWinReadAsFailedRefund`.
fn disguise_as_refund(activity: &mut ChargeActivity, amount: Money) {
    let dispute = activity.disputes.last_mut().unwrap();
    activity.refunds.push(RefundRecord {
        id: format!("{}-refund", dispute.id),
        key: String::new(),
        line: String::new(),
        amount,
        status: match dispute.status {
            Chargeback::Won => RefundStatus::Failed,
            _ => RefundStatus::Succeeded,
        },
    });
    dispute.status = Chargeback::Won;
    dispute.withdrawn = 0;
}

impl Node {
    pub(crate) async fn call_processor<T>(&self, serve: impl FnOnce(&mut Processor) -> T) -> ProviderResult<T> {
        if self.world.state().processor.is_down {
            return Err(PaymentError::Unavailable);
        }
        self.processor_latency().await;
        let response = self.call_service(|| self.world.with_processor(serve)).await;
        self.processor_latency().await;
        response.ok_or(PaymentError::Unavailable)
    }

    async fn processor_latency(&self) {
        let latency_ms = self.world.state().processor.latency_ms;
        if latency_ms > 0 {
            sleep_ms(self.world.random(latency_ms / 2..=latency_ms)).await;
        }
    }

    fn has_mutant(&self, mutant: Mutant) -> bool {
        self.world.config.mutant == Some(mutant)
    }

    fn charge_record(&self, hold: &str, intent: &Intent) -> Option<ChargeRecord> {
        let mut activity = intent.activity.clone();
        if self.has_mutant(Mutant::DisputeFeeUnread) {
            activity.disputes.iter_mut().for_each(|dispute| dispute.fee = 0);
        }
        if self.has_mutant(Mutant::LateWinReadAsFailedRefund) && intent.awarded > 0 {
            disguise_as_refund(&mut activity, intent.awarded);
        }
        matches!(intent.outcome, ChargeOutcome::Paid(_)).then(|| ChargeRecord {
            hold: hold.into(),
            payment: intent.payment.clone(),
            currency: KRW,
            amount: intent.amount,
            activity,
        })
    }
}

#[erased::boxed]
impl Charges for Node {
    fn is_simulated(&self) -> bool {
        true
    }

    fn reports_fees(&self) -> bool {
        self.world.config.profile.has_books()
    }

    fn check_amount(&self, _: Currency, _: Money) -> Result<(), String> {
        Ok(())
    }

    async fn prepare_charge(&self, request: &ChargeRequest<'_>) -> ProviderResult<PreparedCharge> {
        self.world.state().provider.is_new(request.key, format!("{request:?}"));
        let prepare = |processor: &mut Processor| {
            if processor.refuses_charges {
                return Err(match self.has_mutant(Mutant::PlatformFaultDeclines) {
                    true => PaymentError::Declined,
                    false => PaymentError::Refused("this account cannot make live charges".into()),
                });
            }
            let id = format!("intent-{}", processor.intents.len());
            let intent = Intent {
                payment: request.payment.clone(),
                lots: request.lots.to_vec(),
                created_ms: processor.now_ms,
                amount: request.amount,
                source: request.source.clone(),
                outcome: ChargeOutcome::Pending,
                activity: ChargeActivity::default(),
                has_refused_reversal: false,
                awarded: 0,
            };
            processor.intents.insert(id.clone(), intent);
            let url = (*request.source == ChargeSource::PaymentPage).then(|| format!("https://pay.example/{id}"));
            Ok(PreparedCharge { id, url })
        };
        self.call_processor(prepare).await?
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
        self.call_processor(|processor| processor.finish(&charge.id, outcome))
            .await
    }

    async fn close_page(&self, charge: &PreparedCharge) -> ProviderResult<ChargeOutcome> {
        let closed = ChargeOutcome::Failed(DeclineReason::Abandoned);
        if self.has_mutant(Mutant::PageLeftOpen) {
            return Ok(closed);
        }
        self.call_processor(|processor| processor.finish(&charge.id, |_| closed))
            .await
    }

    async fn charge(&self, hold: &str) -> ProviderResult<Option<ChargeRecord>> {
        self.call_processor(|processor| {
            let record = self.charge_record(hold, &processor.intents[hold]);
            record.filter(|_| !processor.is_site_renamed)
        })
        .await
    }

    async fn list_charges(&self, since_ms: u64, cursor: Option<&str>) -> ProviderResult<ChargePage> {
        let (page, next) = self
            .call_processor(|processor| list_intents(processor, since_ms, cursor))
            .await?;
        let charges = page
            .iter()
            .filter_map(|(name, intent)| self.charge_record(name, intent));
        let charges = charges.collect();
        Ok(ChargePage { charges, next })
    }

    async fn attempts(&self, since_ms: u64, cursor: Option<&str>) -> ProviderResult<AttemptPage> {
        let (page, next) = self
            .call_processor(|processor| list_intents(processor, since_ms, cursor))
            .await?;
        let is_renamed = self.world.state().processor.is_site_renamed;
        let attempt = |(id, intent): (String, Intent)| {
            let is_paid = matches!(intent.outcome, ChargeOutcome::Paid(_));
            (is_paid || intent.outcome == ChargeOutcome::Pending).then_some(ChargeAttempt {
                id,
                is_paid,
                payment: intent.payment,
                lots: intent.lots,
                other_site: is_renamed.then(|| "source".into()),
            })
        };
        let attempts = page.into_iter().filter_map(attempt).collect();
        Ok(AttemptPage { attempts, next })
    }

    async fn changed_payments(&self, since_ms: u64, _: Option<&str>) -> ProviderResult<ListingPage<PaymentRef>> {
        self.call_processor(|processor| {
            let changes = processor.changes.iter().filter(|(at_ms, _)| *at_ms >= since_ms);
            let holds: BTreeSet<&String> = changes.map(|(_, hold)| hold).collect();
            let items = holds.into_iter().map(|hold| processor.intents[hold].payment.clone());
            let items = items.collect();
            ListingPage { items, next: None }
        })
        .await
    }
}

#[erased::boxed]
impl SavedMethods for Node {
    async fn create_customer(&self, _: &Id) -> ProviderResult<String> {
        unreachable!("the workload stores wallets itself")
    }

    async fn delete_customer(&self, _: &str) -> ProviderResult<()> {
        self.call_processor(|_| ()).await
    }

    async fn start_card_setup(&self, _: &Id, _: &str, _: &str) -> ProviderResult<HostedPage> {
        unreachable!("the workload stores wallets itself")
    }

    async fn card_setup(&self, _: &str) -> ProviderResult<CardSetup> {
        unreachable!("the workload stores wallets itself")
    }

    async fn remove_card(&self, _: &str) -> ProviderResult<()> {
        self.call_processor(|_| ()).await
    }
}

#[erased::boxed]
impl Payouts for Node {
    async fn create_payout_account(&self, seller: &Id, _: &str) -> ProviderResult<String> {
        self.call_processor(|_| payout_account(seller)).await
    }

    async fn onboarding_url(&self, account: &str, _: &str) -> ProviderResult<String> {
        self.call_processor(|_| format!("https://pay.example/{account}")).await
    }

    async fn is_payout_account_ready(&self, account: &str) -> ProviderResult<bool> {
        let exists = |processor: &mut Processor| processor.accounts.keys().any(|own| payout_account(own) == account);
        Ok(self.call_processor(exists).await? || self.has_mutant(Mutant::AccountAssumedReady))
    }

    async fn send(&self, request: &PayoutRequest<'_>) -> ProviderResult<PayoutReport> {
        if self.has_mutant(Mutant::BatchRepeated) {
            let key = format!("{}.again", request.key);
            let repeat = PayoutRequest {
                key: &key,
                ..request.clone()
            };
            self.call_processor(|processor| processor.pay_credit(&repeat)).await??;
        }
        self.call_processor(|processor| processor.pay_credit(request)).await?
    }

    async fn returned_payouts(&self, _: u64, _: Option<&str>) -> ProviderResult<ListingPage<Id>> {
        self.call_processor(|processor| {
            let returned = processor.credits.iter().filter(|(_, made)| made.net() < made.amount);
            let items = returned.map(|(seller, _)| seller.clone()).collect();
            ListingPage { items, next: None }
        })
        .await
    }

    async fn account_balance(&self, account: &str, _: Currency) -> ProviderResult<Option<i64>> {
        if !self.world.config.profile.has_books() {
            return Ok(None);
        }
        self.call_processor(|processor| {
            let found = processor
                .accounts
                .iter()
                .find(|(seller, _)| payout_account(seller) == account);
            found.map(|(_, own)| own.balance)
        })
        .await
    }

    async fn payouts_to(&self, seller: &Id, since_ms: u64) -> ProviderResult<Vec<PayoutReport>> {
        self.call_processor(|processor| {
            let own = processor
                .credits
                .iter()
                .filter(|(to, made)| to == seller && made.created_ms >= since_ms);
            own.map(|(_, made)| made.clone()).collect()
        })
        .await
    }
}

#[erased::boxed]
impl ProviderBooks for Node {
    async fn balance(&self) -> ProviderResult<Vec<(Currency, i64)>> {
        self.call_processor(|processor| vec![(KRW, processor.sum(|_| true))])
            .await
    }

    async fn balance_entries(
        &self,
        period_ms: Range<u64>,
        _: Option<&str>,
    ) -> ProviderResult<ListingPage<BalanceEntry>> {
        let entry = |(number, movement): (usize, &Movement)| {
            period_ms.contains(&movement.at_ms).then(|| BalanceEntry {
                id: format!("entry-{number}"),
                source: movement.hold.clone(),
                category: BalanceCategory::Sale,
                kind: format!("{:?}", movement.cause),
                currency: KRW,
                net: movement.net,
                at_ms: movement.at_ms,
            })
        };
        self.call_processor(|processor| {
            let items = processor.movements.iter().enumerate().rev().filter_map(entry).collect();
            ListingPage { items, next: None }
        })
        .await
    }
}
