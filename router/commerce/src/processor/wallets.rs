//! Changes to a buyer's wallet.
//!
//! A card setup finishes through whichever comes first: the buyer's next read, the processor's webhook, or the job that
//! polls its page. All three read the page's state and commit the same change.

use super::{DAY_MS, QUEUE, REFRESH_TIMEOUT, cleanup, next_poll_ms, require_saved_methods};
use auction::Id;
use commerce_core::{
    bidders,
    context::{Conditional, Context, Operation, Transaction},
    jobs::{Job, JobAttempt, JobOutcome, RunJob},
    registry::Registry,
    wallet::{CardProvider, PendingSetup, Wallet, WalletChange},
};
use commerce_types::{
    address::Address,
    cards::{CardSetup, SavedCard},
    error::Result,
    etag::{Etag, Precondition},
};
use futures_util::future::join_all;
use serde::{Deserialize, Serialize};

/// How long a page is polled. The processor expires it much sooner, unless it has lost the page.
const SETUP_LIFETIME_MS: u64 = 7 * DAY_MS;

pub(super) fn register(registry: &mut Registry) {
    registry.operation::<ChangeWallet>().operation::<PollSetupsNow>();
    registry.job::<PollSetup>();
}

async fn change(cx: &Context, user: &Id, change: WalletChange) -> Result<Wallet> {
    change_if(cx, user, change, &Precondition::default()).await
}

async fn change_if(cx: &Context, user: &Id, change: WalletChange, precondition: &Precondition) -> Result<Wallet> {
    let user = user.clone();
    let provider = CardProvider::configured(cx);
    let operation = ChangeWallet { user, change, provider };
    Ok(cx.call_if(&operation, precondition).await?.usable(cx))
}

/// The tag of a wallet's address.
#[must_use]
pub fn address_etag(wallet: &Wallet) -> Etag {
    wallet.address.as_ref().map_or_else(Etag::none, Etag::of)
}

/// Saves an address, or removes it. Orders that were checked out keep theirs.
#[erased::boxed]
pub async fn set_address(cx: &Context, user: &Id, address: Option<Address>) -> Result<Wallet> {
    change(cx, user, WalletChange::SetAddress(address)).await
}

/// Like [`set_address`], unless the address has changed since it was read.
#[erased::boxed]
pub async fn set_address_if(
    cx: &Context,
    user: &Id,
    address: Option<Address>,
    precondition: &Precondition,
) -> Result<Wallet> {
    change_if(cx, user, WalletChange::SetAddress(address), precondition).await
}

/// Removes the card, and supersedes all unfinished setups. A charge that has started still uses the card.
#[erased::boxed]
pub async fn remove_card(cx: &Context, user: &Id) -> Result<Wallet> {
    change(cx, user, WalletChange::RemoveCard).await
}

/// Returns the URL of a page that saves a card, and then returns to `return_path` on our site.
#[erased::boxed]
pub async fn start_card_setup(cx: &Context, user: &Id, return_path: &str) -> Result<String> {
    let cards = require_saved_methods(cx)?;
    let customer = match Wallet::of(cx, user).await?.customer {
        Some(customer) => customer,
        None => {
            let created = cards.create_customer(user).await?;
            let wallet = change(cx, user, WalletChange::AddCustomer(created.clone())).await?;
            wallet.customer.unwrap_or(created)
        }
    };
    let page = cards.start_card_setup(user, &customer, return_path).await?;
    let setup = PendingSetup {
        page: page.id,
        started_ms: cx.now_ms(),
    };
    change(cx, user, WalletChange::StartSetup { customer, setup }).await?;
    Ok(page.url)
}

/// Finishes the wallet's setups that have ended, and returns the result. If the processor is slow or fails, the setups
/// are left to their jobs.
#[erased::boxed]
pub async fn finish_setups(cx: &Context, user: &Id, wallet: &Wallet) -> Result<Wallet> {
    let polls = join_all(wallet.setups.iter().map(|setup| poll(cx, user, &setup.page)));
    let _ = tokio::time::timeout(REFRESH_TIMEOUT, polls).await;
    Wallet::of(cx, user).await
}

/// Has the jobs of a user's setups run now.
pub(super) async fn poll_setups_now(cx: &Context, user: &Id) -> Result<()> {
    cx.call(&PollSetupsNow(user.clone())).await
}

/// Reads a page, and records its end. Returns whether it has ended.
async fn poll(cx: &Context, user: &Id, page: &str) -> Result<bool> {
    let card = match require_saved_methods(cx)?.card_setup(page).await? {
        CardSetup::Open => return Ok(false),
        CardSetup::Saved(card) => Some(card),
        CardSetup::Expired => None,
    };
    finish(cx, user, page, card).await.map(|()| true)
}

async fn finish(cx: &Context, user: &Id, page: &str, card: Option<SavedCard>) -> Result<()> {
    let page = page.into();
    change(cx, user, WalletChange::FinishSetup { page, card })
        .await
        .map(drop)
}

#[derive(Serialize, Deserialize)]
struct ChangeWallet {
    user: Id,
    change: WalletChange,
    /// The processor of the ids in `change`.
    #[serde(default, skip_serializing_if = "CardProvider::is_default")]
    provider: CardProvider,
}

#[erased::boxed]
impl Conditional for ChangeWallet {
    const IS_REPLACEMENT: bool = true;

    async fn etag(&self, tx: &mut Transaction<'_>) -> Result<Etag> {
        Ok(address_etag(&tx.get::<Wallet>("").await?.unwrap_or_default()))
    }
}

#[erased::boxed]
impl Operation for ChangeWallet {
    const NAME: &'static str = "wallet.change";
    type Output = Wallet;

    fn partition(&self) -> &Id {
        &self.user
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<Wallet> {
        let mut wallet = tx.get::<Wallet>("").await?.unwrap_or_default();
        let old_card = wallet.card.clone();
        let old_destination = wallet.destination();
        let old_provider = wallet.provider.clone();
        if matches!(self.change, WalletChange::AddCustomer(_))
            && old_provider != self.provider
            && let Some(unused) = wallet.move_to(self.provider.clone())
        {
            cleanup::schedule(tx, old_provider, unused)?;
        }
        if let Some(unused) = wallet.apply(self.change.clone())? {
            let owner = match self.change {
                WalletChange::RemoveCard => &wallet.provider,
                _ => &self.provider,
            };
            cleanup::schedule(tx, owner.clone(), unused)?;
        }
        let has_moved = old_destination.is_some() && old_destination != wallet.destination();
        if has_moved && commerce_core::site::ships_by_destination(tx.context()) {
            wallet.moved_ms = Some(tx.now_ms());
        }
        bidders::track_card(tx, old_card.as_ref(), wallet.card.as_ref()).await?;
        if let WalletChange::StartSetup { setup, .. } = &self.change {
            let job = PollSetup {
                setup: setup.clone(),
                provider: self.provider.clone(),
            };
            tx.schedule_at(&job, next_poll_ms(setup.started_ms, tx.now_ms()))?;
        }
        // A job that outlives an erasure must leave no record.
        if wallet == Wallet::default() {
            tx.delete::<Wallet>("").await?;
        } else {
            tx.put("", &wallet).await?;
        }
        Ok(wallet)
    }
}

#[derive(Serialize, Deserialize)]
struct PollSetupsNow(Id);

#[erased::boxed]
impl Operation for PollSetupsNow {
    const NAME: &'static str = "wallet.poll_setups";
    type Output = ();

    fn partition(&self) -> &Id {
        &self.0
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<()> {
        let wallet = tx.get::<Wallet>("").await?.unwrap_or_default();
        for setup in wallet.setups {
            let provider = wallet.provider.clone();
            tx.schedule(&PollSetup { setup, provider })?;
        }
        Ok(())
    }
}

/// Polls a page until it ends. It continues if the setup is superseded, because the page can still attach a card.
#[derive(Serialize, Deserialize)]
struct PollSetup {
    #[serde(flatten)]
    setup: PendingSetup,
    #[serde(default, skip_serializing_if = "CardProvider::is_default")]
    provider: CardProvider,
}

impl Job for PollSetup {
    const TYPE: &'static str = "wallet.poll_setup";

    fn queue(&self) -> String {
        QUEUE.into()
    }

    fn key(&self) -> String {
        self.setup.page.clone()
    }
}

#[erased::boxed]
impl RunJob for PollSetup {
    async fn run(&self, cx: &Context, attempt: JobAttempt<'_>) -> Result<JobOutcome> {
        let (user, PendingSetup { page, started_ms }) = (attempt.partition, &self.setup);
        let has_ended = if self.provider.is_usable(cx) {
            poll(cx, user, page).await
        } else {
            Ok(false)
        };
        match has_ended {
            Ok(true) => Ok(JobOutcome::Done),
            _ if cx.now_ms() > started_ms + SETUP_LIFETIME_MS => {
                finish(cx, user, page, None).await.map(|()| JobOutcome::Done)
            }
            result => result.map(|_| JobOutcome::RunAt(next_poll_ms(*started_ms, cx.now_ms()))),
        }
    }
}
