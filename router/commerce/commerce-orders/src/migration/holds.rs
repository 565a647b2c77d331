//! Lists the money of the sellers who were held or banned under release 0.6.0. That release listed it only once some
//! of it was due, and dated it from then.

use crate::balances::{
    PayoutBlock, PayoutStanding, ReadBalance,
    waits::{self, NextStep},
};
use auction::{Currency, Id};
use commerce_core::{
    context::{Context, Operation, Transaction},
    records::RecordKind,
    registry::Registry,
    seller_status::SellerStatus,
};
use commerce_types::error::Result;
use marketplace::record::{KeyScan, KeySource};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

pub(super) fn register(registry: &mut Registry) {
    registry.operation::<ListHeldMoney>();
}

/// Lists a seller's held money for the staff. Only the node that leads the seller's shard calls it, and it is idempotent.
#[derive(Serialize, Deserialize)]
struct ListHeldMoney {
    seller: Id,
    currencies: Vec<Currency>,
    banned_ms: Option<u64>,
}

#[erased::boxed]
impl Operation for ListHeldMoney {
    const NAME: &'static str = "exposure.list_held";
    type Output = ();

    fn partition(&self) -> &Id {
        &self.seller
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<()> {
        for currency in &self.currencies {
            waits::note(tx, *currency).await?;
            if let Some(banned_ms) = self.banned_ms {
                waits::backdate(tx, *currency, NextStep::ReleaseHold, banned_ms).await?;
            }
        }
        Ok(())
    }
}

/// When users were banned, which their accounts do not store.
#[erased::boxed]
pub trait BanTimes: Sync {
    /// The Unix time of a user's latest ban, if it is known.
    async fn last_ban_ms(&self, user: &Id) -> Result<Option<u64>>;
}

/// Lists the held money in the shards that this node leads, if it has gained one: the last leader may have run the
/// previous release. Takes and returns the shards that need no further call.
#[erased::boxed]
pub async fn list_held_money(cx: &Context, bans: &dyn BanTimes, listed: BTreeSet<u32>) -> BTreeSet<u32> {
    let led = led_shards(cx).await;
    if !led.is_subset(&listed)
        && let Err(error) = list_led(cx, bans).await
    {
        tracing::warn!(%error, "cannot list the money of held and banned sellers; will retry");
        return listed;
    }
    led
}

/// Only a shard's leader scans its keys.
async fn led_shards(cx: &Context) -> BTreeSet<u32> {
    let mut led = BTreeSet::new();
    for shard in 1..=cx.ports.cluster.shard_count() {
        let scan = KeyScan {
            source: KeySource::Records(SellerStatus::KIND.into()),
            after: None,
            limit: 1,
        };
        if cx.ports.cluster.scan_keys(shard, scan).await.is_ok() {
            led.insert(shard);
        }
    }
    led
}

async fn list_led(cx: &Context, bans: &dyn BanTimes) -> Result<()> {
    let mut sellers = BTreeSet::new();
    for status in cx.records.led::<SellerStatus>().await {
        sellers.extend(status.value.is_banned.then_some(status.partition));
    }
    for standing in cx.records.led::<PayoutStanding>().await {
        sellers.extend(standing.value.hold.is_some().then_some(standing.partition));
    }
    for seller in sellers {
        let balance = cx.call(&ReadBalance(seller.clone())).await?;
        let mut currencies = Vec::new();
        for (code, sums) in &balance.currencies {
            currencies.extend(Currency::parse(code).filter(|_| !sums.held.is_zero()));
        }
        let banned_ms = match balance.block {
            _ if currencies.is_empty() => continue,
            Some(PayoutBlock::Banned) => bans.last_ban_ms(&seller).await?,
            Some(PayoutBlock::Held) => None,
            Some(PayoutBlock::NoAccount) | None => continue,
        };
        let list = ListHeldMoney {
            seller,
            currencies,
            banned_ms,
        };
        cx.call(&list).await?;
    }
    Ok(())
}
