//! Checks and stores a seller's bank account.
//!
//! A stolen session could redirect the payouts, so a change delays them and notifies the seller.

use super::{holders, ledgers, require_enabled, validate};
use crate::{balances::is_own_account, jobs::payments::wake_seller};
use auction::Id;
use commerce_core::{
    context::{Conditional, Context, Operation, Transaction},
    inbox::{self, Activity, ActivityKind, Area},
    payout_accounts::{BankAccount, BankDetails, FILES_PARTITION, PayoutAccount, TransferState},
    records::Page,
    registry::Registry,
    seller_status::SellerStatus,
};
use commerce_types::{
    error::{Error, Result},
    etag::{Etag, Precondition},
};
use order_model::ledger::Balances;
use serde::{Deserialize, Serialize};

/// How many of a seller's latest log entries are searched for an account that a restore has lost.
const RECENT_ENTRIES: usize = 50;

pub(super) fn register(registry: &mut Registry) {
    registry.operation::<SetAccount>();
}

/// Reads a seller's bank account.
#[erased::boxed]
pub async fn account_of(cx: &Context, seller: &Id) -> Result<Option<BankAccount>> {
    let stored = cx.records.get::<BankAccount>(seller, "").await?;
    Ok(stored.map(|stored| stored.value))
}

/// The tag of a seller's bank account. It uses the id, because the number could be guessed from a hash of it.
#[must_use]
pub fn account_etag(account: Option<&BankAccount>) -> Etag {
    account.map_or_else(Etag::none, |account| Etag::of(&account.id))
}

/// Replaces a seller's bank account. Repeating its details changes nothing. No error reveals an account's holder.
#[erased::boxed]
pub async fn set_account(cx: &Context, seller: &Id, details: BankDetails) -> Result<BankAccount> {
    set_account_if(cx, seller, details, &Precondition::default()).await
}

/// Like [`set_account`], unless the account was replaced since it was read.
#[erased::boxed]
pub async fn set_account_if(
    cx: &Context,
    seller: &Id,
    details: BankDetails,
    precondition: &Precondition,
) -> Result<BankAccount> {
    require_enabled(cx)?;
    let details = validate::normalize(&details)?;
    let confirmed = holders::confirm(cx, seller, &details).await?;
    let set = SetAccount {
        seller: seller.clone(),
        details,
        is_verified: confirmed.is_some(),
    };
    cx.call_if(&set, precondition).await
}

#[derive(Serialize, Deserialize)]
struct SetAccount {
    seller: Id,
    details: BankDetails,
    is_verified: bool,
}

#[erased::boxed]
impl Operation for SetAccount {
    const NAME: &'static str = "bank.set_account";
    type Output = BankAccount;

    fn partition(&self) -> &Id {
        &self.seller
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<BankAccount> {
        let options = require_enabled(tx.context())?;
        let status = SellerStatus::read(tx).await?;
        if status.has_left(tx.context(), &self.seller).await? {
            return Err(Error::Forbidden("the account has been erased".into()));
        }
        if !is_own_account(tx, &self.details.holder).await? {
            let why = "must be the legal name or the representative in the seller's identity";
            return Err(Error::invalid("holder", why));
        }
        let redirects_money = match tx.get::<BankAccount>("").await? {
            Some(mut known) if known.details == self.details => {
                known.is_verified |= self.is_verified;
                tx.put("", &known).await?;
                return Ok(known);
            }
            Some(_) => true,
            None => tx.get::<PayoutAccount>("").await?.is_some() || tx.count::<Balances>().await? > 0,
        };
        let delay_ms = if redirects_money { options.change_delay_ms } else { 0 };
        let sequence = tx.next_published_sequence().await?;
        let account = BankAccount {
            id: format!("bank-{sequence}"),
            details: self.details.clone(),
            is_verified: self.is_verified,
            changed_ms: tx.now_ms(),
            usable_ms: tx.now_ms() + delay_ms,
        };
        store_and_notify(tx, &account).await?;
        Ok(account)
    }
}

#[erased::boxed]
impl Conditional for SetAccount {
    const IS_REPLACEMENT: bool = true;

    async fn etag(&self, tx: &mut Transaction<'_>) -> Result<Etag> {
        Ok(account_etag(tx.get::<BankAccount>("").await?.as_ref()))
    }
}

async fn store_and_notify(tx: &mut Transaction<'_>, account: &BankAccount) -> Result<()> {
    tx.put("", account).await?;
    let key = format!("{} {}", account.id, account.changed_ms);
    let notice = Activity {
        area: Area::Sales,
        ..Activity::new(ActivityKind::BankAccountChanged, key, tx.now_ms())
    };
    inbox::add(tx, &notice).await?;
    ledgers::relist(tx).await?;
    wake_seller(tx)?;
    Ok(())
}

/// Repeats the notice and the delay of an account whose replacement a restore may have lost. That is likely if the
/// backup was made during its delay, when a seller removes a thief's account, and certain if a later one was paid.
pub(super) async fn delay_if_restored(tx: &mut Transaction<'_>) -> Result<()> {
    let Some(restore) = tx.last_restore().await? else {
        return Ok(());
    };
    let stored = tx.get::<BankAccount>("").await?;
    let Some(mut account) = stored.filter(|account| account.changed_ms < restore.epoch) else {
        return Ok(());
    };
    let was_in_delay = account.usable_ms > account.changed_ms.max(restore.since_ms);
    if !was_in_delay && !has_successor(tx.context(), tx.partition(), &account).await? {
        return Ok(());
    }
    account.changed_ms = tx.now_ms().max(restore.epoch);
    account.usable_ms = account.changed_ms + require_enabled(tx.context())?.change_delay_ms;
    store_and_notify(tx, &account).await
}

async fn has_successor(cx: &Context, seller: &Id, account: &BankAccount) -> Result<bool> {
    // In an entry's name, a dot follows the seller. The slash is the next character.
    let end = format!("{seller}/");
    let page = Page {
        after: Some(end.as_str()),
        ..Page::last(RECENT_ENTRIES)
    };
    let entries = cx.records.list::<TransferState>(&FILES_PARTITION, page).await?;
    Ok(entries.iter().any(|entry| {
        let facts = &entry.value.facts;
        facts.seller == *seller && sequence_of(&facts.destination) > sequence_of(&account.id)
    }))
}

fn sequence_of(account_id: &str) -> Option<u64> {
    account_id.strip_prefix("bank-")?.parse().ok()
}
