//! The passes of a check, and the pages of their keys.

use super::{
    auctions, buyers, orders,
    reader::Reader,
    shows,
    sums::parts,
    suspect::{Evidence, Suspect},
    users,
};
use auction::Id;
use commerce_core::{
    bidders::history::{PaidOrders, Strikes},
    context::{Context, Operation, Transaction},
    follows::{Follower, Following},
    records::RecordKind,
    seller_moderation::SellerLists,
};
use commerce_identity::status::IdentityStatus;
use commerce_orders::{
    aftersale::{disputes::OpenDispute, thread::Thread},
    guests::{ClaimedGuest, GuestOwner},
    records::Purchase,
    risk::CountedClaim,
};
use commerce_shows::{Listing, schedule::saved::SavedShow};
use commerce_types::error::{Error, Result};
use futures_util::future::{BoxFuture, try_join_all};
use marketplace::{
    outbox::shard_partition,
    record::{KeyScan, KeySource, ScanKey},
};
use order_model::{Order, ledger::Balances};
use serde::{Deserialize, Serialize};
use strum::VariantArray;

/// Shards whose first pages are read together. Most are short in a cluster with little data.
const SHARDS_PER_STEP: u32 = 16;

/// A walk over all objects of one kind. Passes run in this order: each comes before those that check what its repairs
/// write.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, VariantArray)]
#[serde(rename_all = "snake_case")]
pub(super) enum Pass {
    ClaimedGuests,
    GuestOwners,
    Shows,
    /// Takes the place of `Shows` in a check that skips history.
    ActiveShows,
    Listings,
    UnclosedAuctions,
    ClosedAuctions,
    PaidOrders,
    Strikes,
    Orders,
    Purchases,
    Disputes,
    Threads,
    Follows,
    Followers,
    Totals,
    Claims,
    SellerLists,
    SavedShows,
    Identities,
    Outlooks,
    Exposures,
}

impl Pass {
    /// The kind of records that it walks. `None` for auctions.
    fn kind(self) -> Option<&'static str> {
        Some(match self {
            Pass::UnclosedAuctions | Pass::ClosedAuctions => return None,
            Pass::ClaimedGuests => ClaimedGuest::KIND,
            Pass::GuestOwners => GuestOwner::KIND,
            Pass::Shows => marketplace::outbox::SHOW_KIND,
            Pass::ActiveShows => marketplace::record::ACTIVE_SHOW_KIND,
            Pass::Listings => Listing::KIND,
            Pass::PaidOrders => PaidOrders::KIND,
            Pass::Strikes => Strikes::KIND,
            Pass::Orders => Order::KIND,
            Pass::Purchases => Purchase::KIND,
            Pass::Disputes => OpenDispute::KIND,
            Pass::Threads => Thread::KIND,
            Pass::Follows => Following::KIND,
            Pass::Followers => Follower::KIND,
            Pass::SavedShows => SavedShow::KIND,
            Pass::Identities => IdentityStatus::KIND,
            Pass::SellerLists => SellerLists::KIND,
            Pass::Totals | Pass::Outlooks => Balances::KIND,
            Pass::Claims | Pass::Exposures => CountedClaim::KIND,
        })
    }

    /// The passes that grow with past sales compare only what one transaction, or a job that it wrote, keeps in
    /// agreement. A consistent cut preserves that, but can interrupt a request between two shards.
    fn is_wanted(self, skips_history: bool) -> bool {
        match self {
            Pass::ActiveShows => skips_history,
            Pass::Shows
            | Pass::ClosedAuctions
            | Pass::PaidOrders
            | Pass::Strikes
            | Pass::Orders
            | Pass::Purchases
            | Pass::Threads
            | Pass::Totals
            | Pass::Claims
            | Pass::Outlooks
            | Pass::Exposures => !skips_history,
            _ => true,
        }
    }

    /// Smaller for objects that take many reads, and for the sellers that a cursor has to carry.
    fn page_size(self) -> usize {
        match self {
            Pass::Shows | Pass::ActiveShows | Pass::Totals | Pass::Outlooks | Pass::Exposures => 8,
            Pass::PaidOrders | Pass::Strikes => 32,
            _ => 128,
        }
    }

    /// Reads one object and whatever must agree with it.
    pub(super) async fn examine<'a>(self, reader: &Reader<'a>, key: &ScanKey) -> Result<Vec<Suspect<'a>>> {
        let (id, name) = (&key.0, key.1.as_str());
        let examine: BoxFuture<'_, Result<Vec<Suspect<'a>>>> = match self {
            Pass::ClaimedGuests => Box::pin(users::claimed_guest(reader, id, name)),
            Pass::GuestOwners => Box::pin(users::guest_owner(reader, id, name)),
            Pass::Shows | Pass::ActiveShows => Box::pin(shows::show(reader, id)),
            Pass::Listings => Box::pin(shows::listing(reader, name)),
            Pass::UnclosedAuctions => Box::pin(auctions::unclosed(reader, id)),
            Pass::ClosedAuctions => Box::pin(auctions::closed(reader, id)),
            Pass::PaidOrders => Box::pin(buyers::paid_orders(reader, id)),
            Pass::Strikes => Box::pin(buyers::strikes(reader, id)),
            Pass::Orders => Box::pin(orders::order(reader, id, name)),
            Pass::Purchases => Box::pin(buyers::purchase(reader, id, name)),
            Pass::Disputes => Box::pin(orders::dispute(reader, id, name)),
            Pass::Threads => Box::pin(orders::thread(reader, id, name)),
            Pass::Follows => Box::pin(users::follow(reader, id, name)),
            Pass::Followers => Box::pin(users::follower(reader, id, name)),
            Pass::SavedShows => Box::pin(users::saved_show(reader, id, name)),
            Pass::Identities => Box::pin(users::identity(reader, id)),
            Pass::SellerLists => Box::pin(users::seller_lists(reader, id)),
            Pass::Claims => Box::pin(parts::claim(reader, id, name)),
            // These take several steps. See `totals` and `sums`.
            Pass::Totals | Pass::Outlooks | Pass::Exposures => return Ok(Vec::new()),
        };
        match examine.await {
            Err(error @ (Error::Corrupt(_) | Error::NewerFormat(_))) => {
                let object = format!("{} {id}/{name}", self.kind().unwrap_or("auction"));
                Ok(vec![Suspect::unreadable(object, &error)])
            }
            result => result,
        }
    }

    /// Like [`Pass::examine`], without the remedies.
    pub(super) async fn evidence(self, reader: &Reader<'_>, key: &ScanKey) -> Result<Vec<Evidence>> {
        let suspects = self.examine(reader, key).await?;
        Ok(suspects.into_iter().map(|suspect| suspect.evidence).collect())
    }
}

/// The next page of a pass.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Position {
    pub(super) pass: Pass,
    finished_shards: u32,
    /// The last key that was read in the next shard.
    after: Option<ScanKey>,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(super) skips_history: bool,
}

impl Position {
    pub(super) fn first(skips_history: bool) -> Position {
        Position::start_of(Pass::VARIANTS[0], skips_history)
    }

    fn start_of(pass: Pass, skips_history: bool) -> Position {
        Position {
            pass,
            finished_shards: 0,
            after: None,
            skips_history,
        }
    }

    /// Returns `false` after the last pass.
    pub(super) fn next_pass_if_done(&mut self, cx: &Context) -> bool {
        if self.finished_shards < cx.ports.cluster.shard_count() {
            return true;
        }
        let next = Pass::VARIANTS
            .iter()
            .copied()
            .skip_while(|pass| *pass != self.pass)
            .skip(1)
            .find(|pass| pass.is_wanted(self.skips_history));
        next.map(|pass| *self = Position::start_of(pass, self.skips_history))
            .is_some()
    }

    /// Reads up to a page of keys, and moves past them.
    pub(super) async fn next_keys(&mut self, cx: &Context) -> Result<Vec<ScanKey>> {
        let (limit, left) = (
            self.pass.page_size(),
            cx.ports.cluster.shard_count() - self.finished_shards,
        );
        let count = if self.after.is_some() {
            1
        } else {
            left.min(SHARDS_PER_STEP)
        };
        let mut reads = Vec::new();
        for shard in self.finished_shards + 1..=self.finished_shards + count {
            reads.push(read_keys(cx, self.pass, shard, self.after.take()));
        }
        let mut keys = Vec::new();
        for page in try_join_all(reads).await? {
            let wanted = limit - keys.len();
            let is_last_of_shard = page.len() < wanted;
            keys.extend(page.into_iter().take(wanted));
            if !is_last_of_shard {
                self.after = keys.last().cloned();
                break;
            }
            self.finished_shards += 1;
        }
        if let (Pass::Totals | Pass::Outlooks | Pass::Exposures, Some((_, name))) = (self.pass, &mut self.after) {
            // A user has several keys, and is summed once.
            *name = char::MAX.into();
        }
        Ok(keys)
    }
}

/// The next of a shard's sellers who have an order, sorted. Empty after the last one.
pub(crate) async fn sellers_after(cx: &Context, shard: u32, after: Option<Id>) -> Result<Vec<Id>> {
    let after = after.map(|seller| (seller, String::from(char::MAX)));
    let orders = read_keys(cx, Pass::Orders, shard, after).await?;
    let mut sellers: Vec<Id> = orders.into_iter().map(|(seller, _)| seller).collect();
    sellers.dedup();
    Ok(sellers)
}

async fn read_keys(cx: &Context, pass: Pass, shard: u32, after: Option<ScanKey>) -> Result<Vec<ScanKey>> {
    let partition = shard_partition(shard).ok_or_else(|| Error::invalid("cursor", "there is no such shard"))?;
    let scan = ScanKeys {
        partition,
        shard,
        pass,
        after,
    };
    cx.call(&scan).await
}

/// Reads a page of keys at a shard's leader. As an operation, it succeeds only if the shard has a quorum.
#[derive(Serialize, Deserialize)]
pub(super) struct ScanKeys {
    partition: Id,
    shard: u32,
    pass: Pass,
    after: Option<ScanKey>,
}

#[erased::boxed]
impl Operation for ScanKeys {
    const NAME: &'static str = "check.scan_keys";
    const IS_READ_ONLY: bool = true;
    type Output = Vec<ScanKey>;

    fn partition(&self) -> &Id {
        &self.partition
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<Vec<ScanKey>> {
        let (cluster, limit) = (&tx.context().ports.cluster, self.pass.page_size());
        if self.pass == Pass::ClosedAuctions {
            let after = self.after.as_ref().map(|(auction, _)| auction);
            let ids = cluster.closed_auctions(self.shard, after, limit).await?;
            return Ok(ids.into_iter().map(|id| (id, String::new())).collect());
        }
        let records = self.pass.kind().map(|kind| KeySource::Records(kind.into()));
        let scan = KeyScan {
            source: records.unwrap_or(KeySource::UnclosedAuctions),
            after: self.after.clone(),
            limit,
        };
        cluster.scan_keys(self.shard, scan).await
    }
}
