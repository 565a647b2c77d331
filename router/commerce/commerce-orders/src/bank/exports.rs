//! Takes the waiting balances into a file, with optimistic concurrency control.
//!
//! An export reads the files' revision, and then gets a quote from each ledger, which first adopts all earlier
//! transfers. The file commits only if the revision is unchanged, so no other file has the same money. An export that
//! stops before its commit leaves nothing to undo.

use super::{
    CONCURRENCY, MAX_TRANSFERS, QUEUE, accounts, ledgers,
    reads::{self, BankFile},
    records::{ExportState, FileAccounts, FileRows, STAFF_RECORD, WITHOUT_DETAILS, restore_epoch},
    require_enabled, require_live, restores,
};
use crate::{
    balances::{SellerBook, bank},
    provider,
};
use auction::{Currency, Id, Money, money::MONEY_MAX};
use commerce_core::{
    context::{Context, Operation, Transaction},
    jobs::{Job, JobAttempt, JobOutcome, RunJob},
    payout_accounts::{BankAccount, FILES_PARTITION, TransferFacts, TransferState, TransferStatus, file_id},
    records::{Erasure, Export, MAX_ATTEMPTS, RecordKind, Retention, contention},
    registry::Registry,
};
use commerce_types::{
    error::{Error, Result},
    ids::short_hash,
};
use futures_util::future::join_all;
use serde::{Deserialize, Serialize};

const QUOTE_LIFETIME_MS: u64 = 60_000;
const ACCOUNT_RETENTION_MS: u64 = 90 * 86_400_000;

pub(super) fn register(registry: &mut Registry) {
    registry.kind::<ExportKey>().job::<DeleteAccounts>();
    registry.operation::<QuoteTransfer>().operation::<CommitFile>();
}

/// Exports the balances that have waited longest. Repeating `key` returns the same file.
#[erased::boxed]
pub async fn export(cx: &Context, currency: Currency, key: &str, by: &Id) -> Result<BankFile> {
    require_enabled(cx)?;
    require_live(cx)?;
    let mut commit = CommitFile {
        key: short_hash(&format!("{by} {key}"), 16),
        by: by.clone(),
        currency,
        revision: None,
        quoted_ms: 0,
        quotes: Vec::new(),
    };
    for _ in 0..MAX_ATTEMPTS {
        match cx.call(&commit).await? {
            CommitResult::NeedsQuotes { revision, now_ms } => {
                commit.revision = Some(revision);
                commit.quoted_ms = now_ms;
                commit.quotes = collect_quotes(cx, currency).await?;
            }
            CommitResult::Exported { id, sellers } => {
                ledgers::update_now(cx, &sellers).await;
                return reads::file(cx, &id).await;
            }
        }
    }
    Err(contention())
}

async fn collect_quotes(cx: &Context, currency: Currency) -> Result<Vec<Quote>> {
    let mut waiting = reads::waiting_transfers(cx).await?;
    waiting.retain(|one| one.currency == currency);
    let mut quotes = Vec::new();
    for chunk in waiting.chunks(CONCURRENCY) {
        let requests = join_all(chunk.iter().map(|one| quote(cx, &one.seller, currency)));
        for result in requests.await {
            quotes.extend(result?);
        }
        if quotes.len() >= MAX_TRANSFERS {
            break;
        }
    }
    quotes.truncate(MAX_TRANSFERS);
    Ok(quotes)
}

#[erased::boxed]
async fn quote(cx: &Context, seller: &Id, currency: Currency) -> Result<Option<Quote>> {
    // The provider may have paid this balance before the site changed to bank files.
    if cx.ports.payments.payouts().is_some()
        && let Some(restore) = cx.last_restore(seller).await?
    {
        provider::adopt_lost_batches(cx, seller, currency, restore.epoch).await?;
    }
    let request = QuoteTransfer {
        seller: seller.clone(),
        currency,
    };
    loop {
        if let QuoteResult::Current(quote) = cx.call(&request).await? {
            return Ok(quote);
        }
    }
}

/// What a seller may be sent, and where.
#[derive(Serialize, Deserialize)]
struct Quote {
    seller: Id,
    amount: Money,
    account: BankAccount,
}

#[derive(Serialize, Deserialize)]
enum QuoteResult {
    /// The ledger has more of the log to adopt.
    Behind,
    Current(Option<Quote>),
}

#[derive(Serialize, Deserialize)]
struct QuoteTransfer {
    seller: Id,
    currency: Currency,
}

#[erased::boxed]
impl Operation for QuoteTransfer {
    const NAME: &'static str = "bank.quote_transfer";
    type Output = QuoteResult;

    fn partition(&self) -> &Id {
        &self.seller
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<QuoteResult> {
        require_enabled(tx.context())?;
        if !bank::follow_log(tx).await? {
            return Ok(QuoteResult::Behind);
        }
        Box::pin(accounts::delay_if_restored(tx)).await?;
        let amount = bank::list_due(tx, self.currency).await?.get().min(MONEY_MAX);
        let Some(account) = tx.get::<BankAccount>("").await?.filter(|_| amount > 0) else {
            return Ok(QuoteResult::Current(None));
        };
        let mut book = SellerBook::read(tx, self.currency).await?;
        // The margin covers clock skew and a commit in flight.
        book.batches.bank.quoted_until_ms = tx.now_ms() + 2 * QUOTE_LIFETIME_MS;
        tx.put(self.currency.as_str(), &book).await?;
        restores::watch_transfers(tx)?;
        let seller = self.seller.clone();
        Ok(QuoteResult::Current(Some(Quote {
            seller,
            amount,
            account,
        })))
    }
}

/// Named by a hash of an export's operator and idempotency key.
#[derive(Serialize, Deserialize)]
struct ExportKey {
    file: String,
    currency: Currency,
}

impl RecordKind for ExportKey {
    const KIND: &'static str = "bank_export_key";
    const FORMAT: u32 = 1;
    const EXPORT: Export = STAFF_RECORD;
    const ERASURE: Erasure = WITHOUT_DETAILS;
    const RETENTION: Retention = Retention::Permanent;
}

#[derive(Serialize, Deserialize)]
enum CommitResult {
    NeedsQuotes { revision: u64, now_ms: u64 },
    Exported { id: String, sellers: Vec<Id> },
}

#[derive(Serialize, Deserialize)]
struct CommitFile {
    key: String,
    by: Id,
    currency: Currency,
    /// The revision from before the quotes. `None` in the first call, which has none.
    revision: Option<u64>,
    quoted_ms: u64,
    quotes: Vec<Quote>,
}

impl CommitFile {
    fn rows(&self, file_ms: u64, previous_file_ms: u64) -> FileRows {
        let rows = self.quotes.iter().zip(1..).map(|(quote, row)| TransferState {
            facts: TransferFacts {
                file_ms,
                previous_file_ms,
                row,
                rows: self.quotes.len() as u32,
                seller: quote.seller.clone(),
                currency: self.currency,
                amount: quote.amount,
                destination: quote.account.id.clone(),
            },
            status: TransferStatus::Exported,
            reason: String::new(),
        });
        FileRows {
            created_ms: file_ms,
            created_by: Some(self.by.clone()),
            currency: self.currency,
            rows: rows.collect(),
        }
    }
}

#[erased::boxed]
impl Operation for CommitFile {
    const NAME: &'static str = "bank.commit_file";
    type Output = CommitResult;

    fn partition(&self) -> &Id {
        &FILES_PARTITION
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<CommitResult> {
        require_live(tx.context())?;
        let mut state = ExportState::read(tx).await?;
        let epoch = restore_epoch(tx).await?;
        if state.confirmed_epoch < epoch {
            let why =
                "a restore may have lost bank files; upload those exported since the backup, and confirm the last one";
            return Err(Error::WrongState(why.into()));
        }
        if let Some(known) = tx.get::<ExportKey>(&self.key).await? {
            if known.currency != self.currency {
                return Err(Error::invalid("Idempotency-Key", "was used for another currency"));
            }
            return Ok(CommitResult::Exported {
                id: known.file,
                sellers: Vec::new(),
            });
        }
        let now_ms = tx.now_ms();
        let revision = state.revision;
        if self.revision != Some(revision) || now_ms > self.quoted_ms + QUOTE_LIFETIME_MS {
            return Ok(CommitResult::NeedsQuotes { revision, now_ms });
        }
        let currency = self.currency;
        if self.quotes.is_empty() {
            return Err(Error::WrongState(format!(
                "no payout in {} is waiting",
                currency.as_str()
            )));
        }
        let file_ms = now_ms.max(state.last_file_ms + 1).max(epoch + 1);
        let id = file_id(file_ms);
        let file = self.rows(file_ms, state.last_file_ms);
        file.save(tx).await?;
        let accounts = self.quotes.iter().map(|quote| quote.account.details.clone()).collect();
        tx.append(&id, &FileAccounts { accounts, epoch })?;
        tx.schedule_at(&DeleteAccounts { file: id.clone() }, now_ms + ACCOUNT_RETENTION_MS)?;
        tx.append(
            &self.key,
            &ExportKey {
                file: id.clone(),
                currency,
            },
        )?;
        state.last_file_ms = file_ms;
        state.save(tx).await?;
        let sellers = ledgers::publish(tx, &file.rows).await?;
        Ok(CommitResult::Exported { id, sellers })
    }
}

#[derive(Serialize, Deserialize)]
struct DeleteAccounts {
    file: String,
}

impl Job for DeleteAccounts {
    const TYPE: &'static str = "bank.delete_accounts";

    fn queue(&self) -> String {
        QUEUE.into()
    }

    fn key(&self) -> String {
        self.file.clone()
    }
}

#[erased::boxed]
impl RunJob for DeleteAccounts {
    async fn run(&self, cx: &Context, attempt: JobAttempt<'_>) -> Result<JobOutcome> {
        cx.records.delete::<FileAccounts>(attempt.partition, &self.file).await?;
        Ok(JobOutcome::Done)
    }
}
