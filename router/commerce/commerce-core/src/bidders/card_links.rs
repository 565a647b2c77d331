//! Accounts that have saved the same card, which the processor's fingerprint reveals. They count as one person.
//!
//! A card has a partition that lists its holders, and an account lists its cards. Removing a card changes neither, or
//! an account could shed its link just before it earns a strike.

use super::{QUEUE, failed_charges::FailedCharges, history::Strikes};
use crate::{
    context::{Context, Operation, Transaction},
    jobs::{Job, JobAttempt, JobOutcome, RunJob},
    ports::Consistency,
    records::{Erasure, Export, RecordKind, Retention},
    registry::Registry,
    seller_status::SellerStatus,
    wallet::Wallet,
};
use auction::{Action, Actor, ApprovalStatus, AuctionId, Command, Id, Phase, Rights};
use commerce_types::{
    cards::SavedCard,
    error::Result,
    ids::{is_registered, system_actor},
};
use futures_util::future::try_join_all;
use marketplace::account::{AccountOp, Relations};
use serde::{Deserialize, Serialize};

/// The accounts that can bid with one card. It bounds the reads for a token.
const MAX_HOLDERS: usize = 10;
/// The cards that an account remembers.
const MAX_CARDS: usize = 20;

pub(super) fn register(registry: &mut Registry) {
    registry.kind::<CardHolders>().kind::<KnownCards>();
    registry.operation::<SetHolder>().job::<SetHolder>();
}

/// In a card's partition, with an empty name.
#[derive(Default, Serialize, Deserialize)]
struct CardHolders {
    /// In the order in which they saved it.
    accounts: Vec<Id>,
}

impl RecordKind for CardHolders {
    const KIND: &'static str = "card_holders";
    const FORMAT: u32 = 1;
    const EXPORT: Export = Export::Omitted("it names other accounts");
    const ERASURE: Erasure = Erasure::Custom("the id is removed once its strikes have expired, unless it is banned");
    const RETENTION: Retention = Retention::Until("its last holder is removed");
}

/// In an account's partition, with an empty name.
#[derive(Default, Serialize, Deserialize)]
struct KnownCards {
    /// The partitions of the cards that it has saved, oldest first.
    cards: Vec<Id>,
}

impl RecordKind for KnownCards {
    const KIND: &'static str = "known_cards";
    const FORMAT: u32 = 1;
    const EXPORT: Export = Export::Verbatim;
    const ERASURE: Erasure = Erasure::Delete;
    const RETENTION: Retention = Retention::UntilDeleted;
}

/// A card's partition. `None` if the card links no accounts.
fn partition_of(card: Option<&SavedCard>) -> Option<Id> {
    let card = card.filter(|card| !card.fingerprint.is_empty())?;
    Id::parse(&format!("card-{}", card.fingerprint))
}

async fn holders(cx: &Context, card: &Id) -> Result<Vec<Id>> {
    let stored = cx.records.get::<CardHolders>(card, "").await?;
    Ok(stored.map_or_else(Vec::new, |stored| stored.value.accounts))
}

async fn known_cards(cx: &Context, account: &Id) -> Result<Vec<Id>> {
    let stored = cx.records.get::<KnownCards>(account, "").await?;
    Ok(stored.map_or_else(Vec::new, |stored| stored.value.cards))
}

/// The fingerprints of the cards that an account has saved.
#[erased::boxed]
pub async fn fingerprints(cx: &Context, account: &Id) -> Result<Vec<String>> {
    let cards = known_cards(cx, account).await?;
    Ok(cards
        .iter()
        .filter_map(|card| card.as_str().strip_prefix("card-"))
        .map(String::from)
        .collect())
}

async fn is_banned(cx: &Context, account: &Id) -> Result<bool> {
    let status = cx.records.get::<SellerStatus>(account, "").await?;
    Ok(status.is_some_and(|status| status.value.is_banned))
}

/// Links the account whose partition the transaction is in to a card that it has just saved.
pub(super) async fn link(tx: &mut Transaction<'_>, card: Option<&SavedCard>) -> Result<()> {
    let Some(card) = partition_of(card) else {
        return Ok(());
    };
    let KnownCards { mut cards } = tx.get("").await?.unwrap_or_default();
    cards.retain(|known| *known != card);
    cards.push(card.clone());
    cards.drain(..cards.len().saturating_sub(MAX_CARDS));
    tx.put("", &KnownCards { cards }).await?;
    let account = tx.partition().clone();
    tx.schedule(&SetHolder::new(card, account, true))
}

/// Schedules the removal of an account's links for when its strikes have expired. Call it before erasing its records.
pub async fn unlink_later(tx: &mut Transaction<'_>) -> Result<()> {
    let due_ms = tx.now_ms() + tx.context().options.strike_lifetime_ms;
    for card in tx.get::<KnownCards>("").await?.unwrap_or_default().cards {
        let account = tx.partition().clone();
        tx.schedule_at(&SetHolder::new(card, account, false), due_ms)?;
    }
    Ok(())
}

/// Every account that has saved one of this user's cards, including the user. Each card's first holder comes first.
#[erased::boxed]
pub async fn linked_accounts(cx: &Context, user: &Id) -> Result<Vec<Id>> {
    let mut accounts = Vec::new();
    if !is_registered(user) || cx.ports.payments.charges().is_none() {
        return Ok(accounts);
    }
    let cards = known_cards(cx, user).await?;
    let reads: Vec<_> = cards.iter().map(|card| holders(cx, card)).collect();
    for account in try_join_all(reads).await?.into_iter().flatten() {
        if !accounts.contains(&account) {
            accounts.push(account);
        }
    }
    Ok(accounts)
}

/// Bans the accounts that share a card with a seller from one of that seller's auctions. The seller cannot lift that.
#[erased::boxed]
pub async fn ban_from_auction(cx: &Context, seller: &Id, auction: &AuctionId) -> Result<()> {
    let linked = linked_accounts(cx, seller).await?;
    ban(cx, &linked, seller, auction).await
}

async fn ban(cx: &Context, accounts: &[Id], seller: &Id, auction: &AuctionId) -> Result<()> {
    for bidder in accounts.iter().filter(|account| *account != seller) {
        let command = Command {
            auction: auction.clone(),
            actor: Actor {
                rights: Rights::OPERATOR,
                ..system_actor()
            },
            id: None,
            first_sent: None,
            action: Action::SetApproval {
                bidder: bidder.clone(),
                status: Some(ApprovalStatus::Banned { staff: true }),
            },
        };
        // A rejection means that the auction has closed.
        cx.ports.cluster.submit(command).await?;
    }
    Ok(())
}

/// Bans a card's holders from each other's running auctions. Later ones get the bans when they open.
async fn ban_from_running_auctions(cx: &Context, holders: &[Id]) -> Result<()> {
    for seller in holders {
        let Ok(account) = cx.ports.cluster.account(seller, AccountOp::Read).await? else {
            continue;
        };
        for (auction, entry) in &account.auctions {
            if entry.relations.any(Relations::SELLS)
                && let Some(view) = cx.ports.cluster.auction(auction, Consistency::Linearizable).await?
                && !matches!(view.phase, Phase::Draft | Phase::Closed(_))
            {
                ban(cx, holders, seller, auction).await?;
            }
        }
    }
    Ok(())
}

/// What the other holders of an account's present card have against them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SharedCard {
    /// Those accounts.
    pub accounts: Vec<Id>,
    /// The expiry of each of their strikes.
    pub strike_expiries_ms: Vec<u64>,
    /// One of them is banned or has a failed charge, or there are too many.
    pub is_blocked: bool,
}

impl SharedCard {
    /// Reads the holders of a user's card. An unshared card costs two reads.
    pub(super) async fn of(cx: &Context, user: &Id) -> Result<SharedCard> {
        let mut shared = SharedCard::default();
        let Some(card) = partition_of(Wallet::of(cx, user).await?.card.as_ref()) else {
            return Ok(shared);
        };
        shared.accounts = holders(cx, &card).await?;
        shared.accounts.retain(|account| account != user);
        shared.is_blocked = shared.accounts.len() >= MAX_HOLDERS;
        let reads: Vec<_> = shared.accounts.iter().map(|other| offences(cx, other)).collect();
        for (expiries_ms, is_blocked) in try_join_all(reads).await? {
            shared.strike_expiries_ms.extend(expiries_ms);
            shared.is_blocked |= is_blocked;
        }
        Ok(shared)
    }
}

/// The expiries of an account's strikes, and whether it is banned or has a failed charge.
async fn offences(cx: &Context, account: &Id) -> Result<(Vec<u64>, bool)> {
    let (strikes, failed, is_banned) = tokio::try_join!(
        cx.records.get::<Strikes>(account, ""),
        cx.records.get::<FailedCharges>(account, ""),
        is_banned(cx, account)
    )?;
    let strikes = strikes.into_iter().flat_map(|stored| stored.value.strikes);
    let counted = strikes.filter(|strike| strike.counts_at(cx.now_ms()));
    let expiries_ms = counted.map(|strike| strike.expires_ms).collect();
    Ok((expiries_ms, is_banned || failed.is_some()))
}

/// Adds an account to a card's holders, or removes it. Returns the holders.
#[derive(Serialize, Deserialize)]
struct SetHolder {
    card: Id,
    account: Id,
    is_holder: bool,
}

impl SetHolder {
    fn new(card: Id, account: Id, is_holder: bool) -> SetHolder {
        SetHolder {
            card,
            account,
            is_holder,
        }
    }
}

#[erased::boxed]
impl Operation for SetHolder {
    const NAME: &'static str = "card.set_holder";
    type Output = Vec<Id>;

    fn partition(&self) -> &Id {
        &self.card
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<Vec<Id>> {
        let mut holders = tx.get::<CardHolders>("").await?.unwrap_or_default();
        if !self.is_holder {
            holders.accounts.retain(|account| *account != self.account);
        } else if holders.accounts.len() < MAX_HOLDERS && !holders.accounts.contains(&self.account) {
            holders.accounts.push(self.account.clone());
        }
        if holders.accounts.is_empty() {
            tx.delete::<CardHolders>("").await?;
        } else {
            tx.put("", &holders).await?;
        }
        Ok(holders.accounts)
    }
}

impl Job for SetHolder {
    const TYPE: &'static str = "card.set_holder";

    fn queue(&self) -> String {
        QUEUE.into()
    }

    /// Saving a card again after an erasure therefore replaces the pending removal.
    fn key(&self) -> String {
        self.card.as_str().into()
    }
}

#[erased::boxed]
impl RunJob for SetHolder {
    async fn run(&self, cx: &Context, _: JobAttempt<'_>) -> Result<JobOutcome> {
        if !self.is_holder && is_banned(cx, &self.account).await? {
            return Ok(JobOutcome::Done);
        }
        let holders = cx.call(self).await?;
        if self.is_holder && holders.len() > 1 {
            super::reviews::request(cx, &self.account).await?;
            ban_from_running_auctions(cx, &holders).await?;
        }
        Ok(JobOutcome::Done)
    }
}
