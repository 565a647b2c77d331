//! The site's statement: every seller's figures, shard by shard, and then the card processor's own records.
//!
//! Each shard's leader finds the sellers with a balance or an entry in its index of ledgers, or scans until it has one.
//! The processor reports only its current balance, so that at the end of a period is found by undoing later changes.

use super::{
    figures::{Figures, add},
    sellers::ListSellers,
    walk::{ENTRIES_PER_CALL, LedgerWalk},
};
use auction::Id;
use commerce_core::{
    context::{Context, Operation, Transaction},
    ports::Consistency,
};
use commerce_types::{
    error::{Error, Result},
    platform::{BalanceCategory, BalanceEntry, ListingPage},
    provider_books::ProviderBooks,
};
use marketplace::outbox::shard_partition;
use serde::{Deserialize, Serialize};
use std::{collections::BTreeMap, ops::Range};

const BALANCE_ATTEMPTS: usize = 5;

/// The operator's balance at the card processor in one currency, by the processor's own records.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub struct ProcessorFigures {
    /// Charges, refunds, transfers, reversals and disputes, after their fees.
    pub sales: i128,
    /// Payouts to the operator's bank, which are negative.
    pub bank_payouts: i128,
    /// Every other change.
    pub other: i128,
    /// The balance at the end.
    pub closing: i128,
}

impl ProcessorFigures {
    /// The balance at the start.
    #[must_use]
    pub fn opening(&self) -> i128 {
        let changes = [self.sales, self.bank_payouts, self.other];
        changes.into_iter().fold(self.closing, i128::saturating_sub)
    }
}

/// The site's figures in one currency.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub struct SiteFigures {
    /// The sum of all ledgers.
    pub ledgers: Figures,
    /// All zero without a card processor.
    pub processor: ProcessorFigures,
}

impl SiteFigures {
    /// What the processor's sales activity has added to the balance beyond what the ledgers record.
    #[must_use]
    pub fn difference(&self) -> i128 {
        self.processor.sales.saturating_sub(self.ledgers.provider_change)
    }
}

/// What one step has found.
#[derive(Debug, Default)]
pub struct SitePage {
    /// A seller, a currency, and the figures of that ledger.
    pub sellers: Vec<(Id, String, Figures)>,
    /// The period's changes of the processor's balance, newest first.
    pub activity: Vec<BalanceEntry>,
}

/// A position among a shard's sellers.
#[derive(Clone, Debug, Serialize, Deserialize)]
struct SellerPosition {
    seller: Id,
    /// `None` once this seller is summed.
    walk: Option<LedgerWalk>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
enum Stage {
    Ledgers { shard: u32, at: Option<SellerPosition> },
    Processor { cursor: Option<String> },
    Done,
}

/// How far the site's statement has come. The ledgers are not read at one moment, which matters only until the period
/// has ended.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct SiteProgress {
    stage: Stage,
    currencies: BTreeMap<String, SiteFigures>,
}

impl Default for SiteProgress {
    fn default() -> SiteProgress {
        SiteProgress {
            stage: Stage::Ledgers { shard: 1, at: None },
            currencies: BTreeMap::new(),
        }
    }
}

impl SiteProgress {
    /// The figures by currency, once every step has been taken.
    #[must_use]
    pub fn result(&self) -> Option<&BTreeMap<String, SiteFigures>> {
        matches!(self.stage, Stage::Done).then_some(&self.currencies)
    }

    /// Takes the next step. It fails if a shard or the processor is unavailable, instead of leaving anything out.
    #[erased::boxed]
    pub async fn step(&mut self, cx: &Context, period_ms: Range<u64>) -> Result<SitePage> {
        let mut page = SitePage::default();
        match (self.stage.clone(), cx.ports.payments.books()) {
            (Stage::Ledgers { shard, at }, _) => page.sellers = self.sum_shard(cx, period_ms, shard, at).await?,
            (Stage::Processor { cursor }, Some(processor)) => {
                page.activity = self.read_processor(processor, period_ms, cursor).await?;
            }
            (Stage::Processor { .. } | Stage::Done, _) => self.stage = Stage::Done,
        }
        Ok(page)
    }

    fn of(&mut self, currency: &str) -> &mut SiteFigures {
        self.currencies.entry(currency.into()).or_default()
    }

    async fn sum_shard(
        &mut self,
        cx: &Context,
        period_ms: Range<u64>,
        shard: u32,
        at: Option<SellerPosition>,
    ) -> Result<Vec<(Id, String, Figures)>> {
        let shards = cx.ports.cluster.shard_count();
        let partition = shard_partition(shard).filter(|_| (1..=shards).contains(&shard));
        let sum = SumShard {
            partition: partition.ok_or_else(|| Error::invalid("cursor", "must be a previous page's next"))?,
            shard,
            period_ms,
            at,
        };
        let SummedSellers { sellers, next } = cx.call(&sum).await?;
        for (_, currency, figures) in &sellers {
            self.of(currency).ledgers.add(figures);
        }
        self.stage = match next {
            None if shard == shards => Stage::Processor { cursor: None },
            at => {
                let shard = shard + u32::from(at.is_none());
                Stage::Ledgers { shard, at }
            }
        };
        Ok(sellers)
    }

    async fn read_processor(
        &mut self,
        processor: &dyn ProviderBooks,
        period_ms: Range<u64>,
        cursor: Option<String>,
    ) -> Result<Vec<BalanceEntry>> {
        let since = period_ms.start..u64::MAX;
        let ListingPage { mut items, next } = match cursor {
            Some(cursor) => processor.balance_entries(since, Some(&cursor)).await?,
            None => self.read_balance(processor, since).await?,
        };
        for entry in &items {
            let (figures, net) = (&mut self.of(entry.currency.as_str()).processor, i128::from(entry.net));
            match entry.category {
                _ if entry.at_ms >= period_ms.end => add(&mut figures.closing, -net),
                BalanceCategory::Sale => add(&mut figures.sales, net),
                BalanceCategory::BankPayout => add(&mut figures.bank_payouts, net),
                BalanceCategory::Other => add(&mut figures.other, net),
            }
        }
        self.stage = next.map_or(Stage::Done, |next| Stage::Processor { cursor: Some(next) });
        items.retain(|entry| entry.at_ms < period_ms.end);
        Ok(items)
    }

    /// Reads the current balance, and the newest changes that it includes.
    async fn read_balance(
        &mut self,
        processor: &dyn ProviderBooks,
        since: Range<u64>,
    ) -> Result<ListingPage<BalanceEntry>> {
        let mut before = processor.balance().await?;
        for _ in 0..BALANCE_ATTEMPTS {
            let newest = processor.balance_entries(since.clone(), None).await?;
            let after = processor.balance().await?;
            if after == before {
                for (currency, amount) in after.into_iter().filter(|(_, amount)| *amount != 0) {
                    self.of(currency.as_str()).processor.closing = amount.into();
                }
                return Ok(newest);
            }
            before = after;
        }
        let cause = "the card processor's balance kept changing while it was read";
        Err(Error::Unavailable(cause.into()))
    }
}

/// Sums the next sellers of a shard at its leader. As an operation, it succeeds only if the shard has a quorum.
#[derive(Serialize, Deserialize)]
pub(super) struct SumShard {
    partition: Id,
    shard: u32,
    period_ms: Range<u64>,
    at: Option<SellerPosition>,
}

#[derive(Serialize, Deserialize)]
pub(super) struct SummedSellers {
    sellers: Vec<(Id, String, Figures)>,
    /// `None` after the shard's last seller.
    next: Option<SellerPosition>,
}

#[erased::boxed]
impl Operation for SumShard {
    const NAME: &'static str = "statement.sum_shard";
    const IS_READ_ONLY: bool = true;
    type Output = SummedSellers;

    fn partition(&self) -> &Id {
        &self.partition
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<SummedSellers> {
        let list = ListSellers {
            partition: self.partition.clone(),
            shard: self.shard,
            since_ms: self.period_ms.start,
            after: self.at.as_ref().map(|at| at.seller.clone()),
        };
        let listed = list.apply(tx).await?;
        let records = tx.context().records.with_consistency(Consistency::Leader);
        let mut queue = Vec::from_iter(self.at.clone().filter(|at| at.walk.is_some()));
        queue.extend(
            listed
                .sellers
                .into_iter()
                .map(|seller| SellerPosition { seller, walk: None }),
        );

        let mut budget = ENTRIES_PER_CALL;
        let (mut sellers, mut next) = (Vec::new(), None);
        for SellerPosition { seller, walk } in queue {
            let mut walk = match walk {
                Some(walk) => walk,
                None => LedgerWalk::start(&records, &seller, self.period_ms.end).await?,
            };
            walk.advance(&records, &seller, &self.period_ms, &mut budget).await?;
            if !walk.is_done() {
                let walk = Some(walk);
                let next = Some(SellerPosition { seller, walk });
                return Ok(SummedSellers { sellers, next });
            }
            for (currency, figures) in walk.into_figures() {
                sellers.push((seller.clone(), currency, figures));
            }
            next = (!listed.is_last_page).then_some(SellerPosition { seller, walk: None });
        }
        Ok(SummedSellers { sellers, next })
    }
}
