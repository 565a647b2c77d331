//! Reads what the e-mail of a receipt or a shipment says about its parcel.

use commerce_core::{
    context::Context,
    guest_name,
    inbox::{self, Activity, ActivityKind},
};
use commerce_orders::{
    activities,
    model::{LineIndex, Order},
    order_number,
    records::sortable,
};
use commerce_types::{
    bill::{ParcelSummary, SummaryLot},
    error::Result,
    ids::{is_guest, is_registered},
};
use marketplace::account::AccountOp;

async fn summarize(cx: &Context, order: &Order, at: LineIndex, kind: ActivityKind) -> Result<ParcelSummary> {
    let (lines, bill, charges) = match order.receipt_of(at).filter(|_| kind == ActivityKind::Receipt) {
        Some(receipt) => (receipt.lines, receipt.bill, receipt.charges),
        None => (order.billed_with(at), order.bill(at), Vec::new()),
    };
    let mut seller_name = String::new();
    if is_registered(&order.seller)
        && let Ok(account) = cx.ports.cluster.account(&order.seller, AccountOp::Read).await?
    {
        seller_name.clone_from(&account.name);
    } else if is_guest(&order.seller) {
        seller_name = guest_name::read(&cx.records, &order.seller).await?.unwrap_or_default();
    }
    let mut identities = Vec::new();
    for terms in order.identities_of(&lines) {
        identities.push((terms.kind, commerce_identity::at_sale(cx, &order.seller, terms).await?));
    }
    identities.dedup();
    let first = &order.lines[lines[0]];
    let lots = lines.iter().map(|at| &order.lines[*at]).map(|line| SummaryLot {
        auction: line.auction.clone(),
        title: line.title.clone(),
        price: line.price.get(),
        withdrawal_days: line.withdrawal_days(),
    });
    let parcel = order.parcel_of(at).cloned().unwrap_or_default();
    Ok(ParcelSummary {
        number: order_number(&first.auction, first.offer),
        seller: order.seller.clone(),
        seller_name,
        identities,
        lots: lots.collect(),
        currency: order.currency,
        bill,
        charges,
        carrier: parcel.carrier,
        tracking_number: parcel.tracking_number,
    })
}

/// Brings a notice up to date for its e-mail. `None` if its task is done, it is too late, or a restore lost its lot.
pub(crate) async fn refresh(cx: &Context, mut activity: Activity) -> Result<Option<Activity>> {
    if inbox::is_too_late(cx, &activity).await? {
        return Ok(None);
    }
    let has_parcel = matches!(activity.kind, ActivityKind::Receipt | ActivityKind::Shipped);
    let Some(link) = activity.order.clone().filter(|_| has_parcel) else {
        return activities::refresh(cx, activity).await;
    };
    let Some(stored) = cx.records.get::<Order>(&link.seller, &sortable(link.id)).await? else {
        return Ok(None);
    };
    let order = stored.value;
    let named = order.lines_where(|line| line.auction == link.auction && line.offer == link.offer);
    let Some(at) = named.first().copied() else {
        return Ok(None);
    };
    activity.parcel = Some(Box::new(summarize(cx, &order, at, activity.kind).await?));
    Ok(Some(activity))
}
