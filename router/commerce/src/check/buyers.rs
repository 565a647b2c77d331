//! The invariants between orders and their buyers' partitions: purchases, erasure, paid orders and strikes.

use super::{
    reader::Reader,
    suspect::{Remedy, Suspect, name_of},
    violation::Code,
};
use auction::{AuctionId, Id};
use commerce_core::bidders::history::{MAX_ENTRIES, OrderKey, PaidOrders, RecordOutcome, Strikes};
use commerce_orders::{
    aftersale::{ratings::OrderRating, thread::Thread},
    effects::{ErasePurchases, IndexPurchase},
    lists, outcomes,
    records::{LineRef, Purchase, list_name, sortable},
};
use commerce_types::error::Result;
use order_model::{Order, PaymentStatus};

/// A strike that expires this soon may be gone by the clock of its own shard.
const EXPIRY_MARGIN_MS: u64 = 60_000;
const ERASE: &str = "Erase the buyer's data from the order.";

/// Names a line as the order API does.
pub(super) fn order_object(auction: &AuctionId, offer: u32) -> String {
    format!("order {auction}/{offer}")
}

fn describe(key: &OrderKey) -> String {
    format!("order {} of seller {}", key.order, key.seller)
}

/// A line is among its buyer's purchases, unless an erasure has removed it together with the buyer's data.
pub(super) async fn purchase_of_line<'a>(reader: &Reader<'a>, order: &Order, at: usize) -> Result<Option<Suspect<'a>>> {
    let (seller, line) = (&order.seller, &order.lines[at]);
    let (buyer, name) = (&line.buyer, list_name(line));
    let purchase = Purchase {
        seller: seller.clone(),
        at: LineRef {
            order: order.id,
            line: order_model::LineIndex(at),
        },
        added_ms: line.created_ms,
    };
    let entry = reader.get::<Purchase>(buyer, &name).await?;
    if entry.is_some_and(|entry| (&entry.seller, entry.at) == (seller, purchase.at)) {
        return Ok(None);
    }
    let (code, description, action) = match reader.erased_ms(buyer).await?.filter(|at_ms| line.created_ms <= *at_ms) {
        Some(erased_ms) if !has_data_from_before(reader, order, erased_ms).await? => return Ok(None),
        Some(_) => {
            let description = format!("It holds personal data of {buyer}, whose account was erased.");
            (Code::ErasureIncomplete, description, ERASE)
        }
        None => {
            let description = format!("It is missing from the purchases of {buyer}.");
            (Code::PurchaseMissing, description, "Add it to the buyer's purchases.")
        }
    };
    // Indexing a purchase from before an erasure schedules that erasure again.
    let index = IndexPurchase {
        activity: None,
        buyer: buyer.clone(),
        name,
        purchase,
    };
    let (object, job) = (order_object(&line.auction, line.offer), name_of(&index));
    let remedy = Remedy::run_job(action, reader.cx, seller, index);
    let suspect = Suspect::new(code, object, description, remedy).unless_job(seller, job);
    Ok(Some(suspect.unless_job(buyer, name_of(&ErasePurchases {}))))
}

/// Whether an order has an address, a message or a comment that an erasure should have removed or marked for removal.
/// The buyer may have signed in again, and given new ones.
async fn has_data_from_before(reader: &Reader<'_>, order: &Order, erased_ms: u64) -> Result<bool> {
    let is_before = |at_ms: Option<u64>| at_ms.is_none_or(|at_ms| at_ms <= erased_ms);
    let has_address = order.parcels.iter().any(|parcel| parcel.address.is_some())
        && order.parcels.iter().all(|parcel| is_before(parcel.checkout_ms))
        && order.personal_data_ms.is_some_and(|at_ms| at_ms <= erased_ms)
        && !order.is_erasure_pending;
    let name = sortable(order.id);
    let (thread, rating) = tokio::try_join!(
        reader.get::<Thread>(&order.seller, &name),
        reader.get::<OrderRating>(&order.seller, &name)
    )?;
    let has_thread = thread.is_some_and(|thread| thread.last_ms <= erased_ms && !thread.is_erasure_pending);
    let rating = rating.and_then(|rating| rating.published);
    let has_comment = rating.is_some_and(|rating| rating.rated_ms <= erased_ms && !rating.comment.is_empty());
    Ok(has_address || has_thread || has_comment)
}

/// A purchase names a line of its own buyer, and is newer than their erasure.
pub(super) async fn purchase<'a>(reader: &Reader<'a>, buyer: &Id, name: &str) -> Result<Vec<Suspect<'a>>> {
    let Some(entry) = reader.records.get::<Purchase>(buyer, name).await? else {
        return Ok(Vec::new());
    };
    let (cx, Purchase { seller, at, added_ms }) = (reader.cx, entry.value.clone());
    let (order, erased_ms) = tokio::try_join!(reader.order(&seller, at.order), reader.erased_ms(buyer))?;
    let line = order.as_ref().and_then(|order| order.lines.get(at.line.0));
    let object = format!("user {buyer}");
    if !line.is_some_and(|line| line.buyer == *buyer && list_name(line) == name) {
        let description = format!("Their purchase {name} is not among the orders of seller {seller}.");
        let remedy = Remedy::repair("Remove it from the buyer's purchases.", async move {
            cx.records.delete_unchanged(&entry).await.map(drop)
        });
        return Ok(vec![Suspect::new(
            Code::PurchaseWithoutOrder,
            object,
            description,
            remedy,
        )]);
    }
    if erased_ms.is_none_or(|erased_ms| erased_ms < added_ms) {
        return Ok(Vec::new());
    }
    let index = IndexPurchase {
        activity: None,
        buyer: buyer.clone(),
        name: name.into(),
        purchase: entry.value,
    };
    let description = format!("Their account was erased, but not their purchase {name}.");
    let remedy = Remedy::run_job(ERASE, cx, &seller, index);
    let suspect = Suspect::new(Code::ErasureIncomplete, object, description, remedy);
    Ok(vec![suspect.unless_job(buyer, name_of(&ErasePurchases {}))])
}

/// The payments and abandoned wins in an order's history count for and against their buyers.
pub(super) async fn outcomes_of_order<'a>(reader: &Reader<'a>, order: &Order) -> Result<Vec<Suspect<'a>>> {
    if order.payments.is_empty() && order.lines.iter().all(|line| line.cancel_reason().is_none()) {
        return Ok(Vec::new());
    }
    let mut events = lists::history(reader.cx, order).await?;
    // The history is read later, so it can name lines that were added meanwhile.
    events.retain(|event| event.lines.iter().all(|line| line.0 < order.lines.len()));
    let mut all: Vec<RecordOutcome> = events
        .iter()
        .flat_map(|event| outcomes::outcomes(order, event))
        .collect();
    all.extend(outcomes::credits(reader.cx, order, &events).await?);
    let (mut jobs, mut suspects) = (Vec::new(), Vec::new());
    for outcome in all {
        // Only an order's first payment and its first strike are stored.
        let job = name_of(&outcome);
        if jobs.contains(&job) {
            continue;
        }
        jobs.push(job.clone());
        let (code, missing_from, action) = match outcome.unpaid {
            None if lacks_paid_order(reader, &outcome).await? => {
                (Code::PaidOrderMissing, "paid orders", "Count the order as paid.")
            }
            Some(_) if lacks_strike(reader, &outcome).await? => (Code::StrikeMissing, "strikes", "Add the strike."),
            _ => continue,
        };
        let object = format!("user {}", outcome.bidder);
        let description = format!("Their {missing_from} lack {}.", describe(&outcome.order));
        let remedy = Remedy::run_job(action, reader.cx, &order.seller, outcome);
        suspects.push(Suspect::new(code, object, description, remedy).unless_job(&order.seller, job));
    }
    Ok(suspects)
}

async fn lacks_paid_order(reader: &Reader<'_>, outcome: &RecordOutcome) -> Result<bool> {
    let paid = reader.get::<PaidOrders>(&outcome.bidder, "").await?.unwrap_or_default();
    if paid.orders.len() >= MAX_ENTRIES || paid.orders.contains(&outcome.order) {
        return Ok(false);
    }
    let erased_ms = reader.erased_ms(&outcome.bidder).await?;
    Ok(erased_ms.is_none_or(|erased_ms| erased_ms < outcome.at_ms))
}

async fn lacks_strike(reader: &Reader<'_>, outcome: &RecordOutcome) -> Result<bool> {
    let cx = reader.cx;
    if outcome.at_ms + cx.options.strike_lifetime_ms <= cx.now_ms() + EXPIRY_MARGIN_MS {
        return Ok(false);
    }
    let Strikes { strikes } = reader.get(&outcome.bidder, "").await?.unwrap_or_default();
    Ok(strikes.len() < MAX_ENTRIES && strikes.iter().all(|strike| strike.order != outcome.order))
}

/// Each order that counts for a bidder is theirs, and has been paid.
pub(super) async fn paid_orders<'a>(reader: &Reader<'a>, bidder: &Id) -> Result<Vec<Suspect<'a>>> {
    let is_paid = |order: Order| {
        let mut payments = order.payments.iter();
        payments.any(|payment| payment.status() == PaymentStatus::Received)
            && order.lines.iter().any(|line| line.buyer == *bidder)
    };
    let (cx, mut suspects) = (reader.cx, Vec::new());
    for key in reader.get::<PaidOrders>(bidder, "").await?.unwrap_or_default().orders {
        if reader.order(&key.seller, key.order).await?.is_some_and(is_paid) {
            continue;
        }
        let (object, bidder) = (format!("user {bidder}"), bidder.clone());
        let description = format!(
            "Their paid orders include {}, which they have not paid.",
            describe(&key)
        );
        let remedy = Remedy::repair("Stop counting the order as paid.", async move {
            let remove = |paid: Option<PaidOrders>| {
                let mut paid = paid.unwrap_or_default();
                paid.orders.retain(|order| *order != key);
                Ok(paid)
            };
            cx.records.update(&bidder, "", remove).await.map(drop)
        });
        suspects.push(Suspect::new(Code::PaidOrderUnfounded, object, description, remedy));
    }
    Ok(suspects)
}

/// Each strike is for a line of that bidder that was cancelled or charged back.
pub(super) async fn strikes<'a>(reader: &Reader<'a>, bidder: &Id) -> Result<Vec<Suspect<'a>>> {
    let (cx, mut suspects) = (reader.cx, Vec::new());
    for strike in reader.get::<Strikes>(bidder, "").await?.unwrap_or_default().strikes {
        let order = reader.order(&strike.order.seller, strike.order.order).await?;
        let is_founded = order.is_some_and(|order| {
            let mut lines = order.lines.iter();
            // A partial chargeback does not end the sale.
            lines.any(|line| {
                let is_unpaid = strike.is_chargeback || line.cancel_reason().is_some();
                line.auction == strike.auction && line.buyer == *bidder && is_unpaid
            })
        });
        if is_founded {
            continue;
        }
        let (object, bidder) = (format!("user {bidder}"), bidder.clone());
        let description = format!(
            "They have a strike for {}, whose order was not cancelled.",
            strike.auction
        );
        let remedy = Remedy::repair("Remove the strike.", async move {
            let remove = |stored: Option<Strikes>| {
                let mut stored = stored.unwrap_or_default();
                stored.strikes.retain(|other| other.order != strike.order);
                Ok(stored)
            };
            cx.records.update(&bidder, "", remove).await.map(drop)
        });
        suspects.push(Suspect::new(Code::StrikeUnfounded, object, description, remedy));
    }
    Ok(suspects)
}
