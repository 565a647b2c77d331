//! Creates the orders of sales whose close wrote no job: those from before the upgrade, and those whose order a restore
//! has lost. They may have been paid, so they get no deadline and send no webhook.
//!
//! The sales of one show are imported in one commit, so that lots which were checked out together stay together.
//!
//! Cluster versions 4 and 5 store an order's state in the auction's shard, and its checkout in the seller's partition.
//! The outbox marker freezes both. The scan that finds the sales is in `restores`, because it also follows a restore,
//! while the site may be open. A request for an order that the scan has not reached imports that order first.

use super::{
    convert::{self, StoredSale},
    formats::Fulfillment,
};
use crate::{
    close::{self, Close},
    lot_rates,
    records::{LineRef, Offer, Sale},
    store,
};
use admission::work;
use auction::{AuctionId, Id};
use commerce_core::{
    context::{Context, Operation, Transaction},
    ports::Consistency,
    registry::Registry,
    seller_status::SellerStatus,
};
use commerce_types::error::{Error, Result};
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use marketplace::order::{Order as StoredOrder, OrderStatus as Stage};
use order_model as model;
use order_model::{Line, SaleTerms};
use serde::{Deserialize, Serialize};
use std::{collections::VecDeque, sync::Arc};

const MAX_CONCURRENT_READS: usize = 16;

pub(super) fn register(registry: &mut Registry) {
    registry.operation::<ImportSales>();
}

/// Imports a sale, and the other sales of its show.
pub(super) async fn import(cx: &Context, own: Close) -> Result<()> {
    // The scan can fill the seller's queue for longer than a client's write may wait, and the request may be a mere read.
    work::stop_shedding();
    let (seller, auction) = (own.lot.seller.clone(), own.lot.auction.clone());
    let Some(show) = own.win.as_ref().and_then(|win| win.show.clone()) else {
        let closes = vec![own];
        return cx.call(&ImportSales { seller, closes }).await;
    };
    // A list or a page of the scan meets many lots of one show at once.
    let key = format!("import {show}");
    cx.single_flight(&key, Box::pin(import_show(cx, &own))).await?;
    // The import that this one has joined may have read the show before the lot needed it.
    match cx.records.get::<Sale>(&seller, auction.as_str()).await? {
        Some(_) => Ok(()),
        None => import_show(cx, &own).await,
    }
}

async fn import_show(cx: &Context, own: &Close) -> Result<()> {
    let seller = own.lot.seller.clone();
    let closes = match commerce_shows::show_of(cx, &own.lot.auction).await? {
        Some(show) => {
            let lots = show.lots.into_iter();
            let reads: Vec<_> = lots.map(|lot| read_unannounced(cx, lot.auction)).collect();
            let closes: Vec<Option<Close>> = stream::iter(reads).buffered(MAX_CONCURRENT_READS).try_collect().await?;
            let closes = closes.into_iter().flatten();
            closes.filter(|close| close.lot.seller == seller).collect()
        }
        None => vec![own.clone()],
    };
    cx.call(&ImportSales { seller, closes }).await
}

/// The close of an auction, if it sold and wrote no job.
async fn read_unannounced(cx: &Context, auction: AuctionId) -> Result<Option<Close>> {
    let view = cx.ports.cluster.auction(&auction, Consistency::Linearizable).await?;
    let Some(view) = view.filter(close::is_sold) else {
        return Ok(None);
    };
    Ok(Some(close::read(cx, &view).await?).filter(|close| !close.has_job))
}

#[derive(Serialize, Deserialize)]
struct ImportSales {
    seller: Id,
    closes: Vec<Close>,
}

#[erased::boxed]
impl Operation for ImportSales {
    const NAME: &'static str = "order.import";
    type Output = ();

    fn partition(&self) -> &Id {
        &self.seller
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<()> {
        let mut pending = Vec::new();
        for close in &self.closes {
            if tx.get::<Sale>(close.lot.auction.as_str()).await?.is_none() {
                pending.push(close);
            }
        }
        if !pending.is_empty() {
            SellerStatus::refresh(tx).await?;
        }
        while let Some(first) = pending.first().copied() {
            let (group, others): (Vec<&Close>, _) = pending.into_iter().partition(|close| first.shares_order(close));
            import_order(tx, &group).await?;
            pending = others;
        }
        Ok(())
    }
}

/// Imports one buyer's sales.
async fn import_order(tx: &mut Transaction<'_>, closes: &[&Close]) -> Result<()> {
    let Some(first) = closes.first() else { return Ok(()) };
    let mut before = first.order_to_join(tx, closes.len()).await?;
    let mut sales = Vec::new();
    for (position, close) in closes.iter().enumerate() {
        let mut sale = take_stored_sale(tx, close).await?;
        lot_rates::attach(tx, &mut before, &mut sale.line).await?;
        let offer = Offer {
            number: sale.line.offer,
            buyer: sale.line.buyer.clone(),
            at: LineRef {
                order: before.id,
                line: model::LineIndex(before.lines.len() + position),
            },
        };
        let record = Sale {
            closing_hash: close.closing_hash.clone(),
            restore_epoch: close.restore_epoch,
            offers: vec![offer],
            runners_up: close.win.iter().flat_map(|win| win.runners_up.clone()).collect(),
        };
        tx.put(close.lot.auction.as_str(), &record).await?;
        sales.push(sale);
    }
    let mut order = before.clone();
    convert::append(&mut order, &sales);
    store::save(tx, model::import(&before, order, tx.now_ms())?)
        .await
        .map(drop)
}

/// Reads a sale's old records, and removes the personal data from them.
async fn take_stored_sale(tx: &mut Transaction<'_>, close: &Close) -> Result<StoredSale> {
    let (auction, win) = (&close.lot.auction, close.win.as_ref().ok_or(Error::NotSold)?);
    let name = Fulfillment::name(auction, win.offer);
    let fulfillment = tx.get::<Fulfillment>(&name).await?;
    if let Some(stored) = fulfillment.clone() {
        let emptied = Fulfillment {
            is_migrated: true,
            ..stored.redacted()
        };
        tx.put(&name, &emptied).await?;
    }
    let terms = match tx.get::<SaleTerms>(auction.as_str()).await? {
        Some(terms) => terms,
        // The lot sold without these terms. A deadline would refund a payment from long ago at once.
        None => SaleTerms {
            commission_bps: 0,
            deadlines: None,
            earnings: None,
            ..close.lot.apply(tx).await?
        },
    };
    tx.put(auction.as_str(), &terms).await?;
    let status = Stage::ALL.into_iter().find(|stage| stage.as_str() == win.stored.stage);
    let order = StoredOrder {
        seller: close.lot.seller.clone(),
        buyer: win.buyer.clone(),
        amount: win.price,
        currency: close.lot.currency,
        status: status.ok_or_else(|| Error::Corrupt("order".into()))?,
        offer: win.offer,
        due_ms: win.stored.due_ms,
        hold: win.stored.hold.clone(),
        uncleared: false,
        changed_ms: win.stored.changed_ms,
        runners_up: VecDeque::new(),
    };
    let line: Line = close.line(win, win.offer, terms);
    Ok(StoredSale {
        line,
        order: Arc::new(order),
        fulfillment: fulfillment.unwrap_or_default(),
    })
}
