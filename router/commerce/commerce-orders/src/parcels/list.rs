//! Reads the orders behind a seller's parcel list, in batches of bounded size.

use super::{order_ids_of, own_show};
use crate::{
    guests::party_ids,
    records::{OpenOrder, sortable},
    store,
};
use auction::{AuctionId, Id};
use commerce_core::{
    context::{Context, Operation, Transaction},
    records::Page,
};
use commerce_types::{error::Result, ids::ShowId};
use order_model::{LineState, Order};
use serde::{Deserialize, Serialize};

/// A batch ends with the order that reaches either limit.
const ORDERS_PER_BATCH: usize = 50;
const LINES_PER_BATCH: usize = 200;
/// Orders that one batch examines.
const SCAN_LIMIT: usize = 500;
/// Many buyers never confirm a delivery, so a shipped order stops being current after this long.
const SHIPPED_CURRENT_MS: u64 = 14 * 86_400_000;

/// Which of a seller's orders to list.
#[derive(Clone, Debug)]
pub enum ParcelScope {
    /// Those with a lot that is unshipped, disputed, due a refund, or on its way for less than two weeks.
    Current,
    /// Those with a lot that is ready to ship. It may include other current ones.
    ToShip,
    /// Those of one show's lots, including second-chance offers.
    Show(ShowId),
    /// Every order.
    All,
}

/// Where a list continues. An account also has the sales of the guests that it has claimed.
#[derive(Clone, Debug)]
pub struct ListPosition {
    /// The account or guest.
    pub seller: Id,
    /// Only orders with a lower id follow.
    pub before: Option<u64>,
}

/// Some of a seller's orders.
pub struct OrderBatch {
    /// Newest first. It can be empty although more follow.
    pub orders: Vec<Order>,
    /// `None` after the last batch.
    pub next: Option<ListPosition>,
}

/// Reads a batch of the orders that `user` has sold.
#[erased::boxed]
pub async fn list(cx: &Context, user: &Id, scope: &ParcelScope, start: Option<ListPosition>) -> Result<OrderBatch> {
    let ids = party_ids(cx, user).await?;
    let (mut sellers, selection) = match scope {
        ParcelScope::Current | ParcelScope::ToShip => (ids, OrderSelection::Current),
        ParcelScope::All => (ids, OrderSelection::All),
        ParcelScope::Show(show) => {
            let (seller, lots) = own_show(cx, &ids, show).await?;
            (vec![seller], OrderSelection::Lots(lots))
        }
    };
    let mut before = None;
    if let Some(start) = start {
        let first = sellers.iter().position(|seller| *seller == start.seller);
        sellers = sellers.split_off(first.unwrap_or(sellers.len()));
        before = start.before;
    }
    let mut orders = Vec::new();
    for seller in sellers {
        if orders.len() >= ORDERS_PER_BATCH {
            let next = Some(ListPosition { seller, before: None });
            return Ok(OrderBatch { orders, next });
        }
        let scan = ScanOrders {
            seller: seller.clone(),
            selection: selection.clone(),
            only_to_ship: matches!(scope, ParcelScope::ToShip),
            before: before.take(),
        };
        let (found, stopped_at) = cx.call(&scan).await?;
        orders.extend(found);
        if stopped_at.is_some() {
            let next = Some(ListPosition {
                seller,
                before: stopped_at,
            });
            return Ok(OrderBatch { orders, next });
        }
    }
    Ok(OrderBatch { orders, next: None })
}

fn is_current(order: &Order, now_ms: u64) -> bool {
    order.lines.iter().any(|line| match line.state() {
        _ if line.open_return().is_some() => true,
        LineState::Shipped => now_ms.saturating_sub(line.changed_ms) < SHIPPED_CURRENT_MS,
        LineState::RefundDue | LineState::Disputed => true,
        state => state.is_unshipped(),
    })
}

#[derive(Clone, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum OrderSelection {
    Current,
    Lots(Vec<AuctionId>),
    All,
}

/// Returns the selected orders of one partition, newest first, and the id at which the scan stopped if more may follow.
#[derive(Serialize, Deserialize)]
pub(super) struct ScanOrders {
    seller: Id,
    selection: OrderSelection,
    /// Narrows `OrderSelection::Current`.
    only_to_ship: bool,
    before: Option<u64>,
}

/// An order that a scan has reached.
struct Candidate {
    id: u64,
    /// Its index entry rules it out.
    is_skipped: bool,
}

impl ScanOrders {
    /// Up to `SCAN_LIMIT` orders, newest first. It returns fewer only if no more exist, or if they fill a batch.
    async fn candidates(&self, tx: &mut Transaction<'_>) -> Result<Vec<Candidate>> {
        let wanted = |id| Candidate { id, is_skipped: false };
        let after = self.before.map(sortable);
        let mut page = Page {
            after: after.as_deref(),
            ..Page::last(SCAN_LIMIT)
        };
        Ok(match &self.selection {
            OrderSelection::Current => {
                let open = tx.list::<OpenOrder>(page).await?;
                let candidate = |entry: &OpenOrder| Candidate {
                    id: entry.order,
                    is_skipped: self.only_to_ship && entry.has_nothing_to_ship,
                };
                open.iter().map(|stored| candidate(&stored.value)).collect()
            }
            OrderSelection::Lots(lots) => {
                let ids = order_ids_of(tx, lots).await?;
                let older = ids.range(..self.before.unwrap_or(u64::MAX));
                older.rev().take(SCAN_LIMIT).copied().map(wanted).collect()
            }
            OrderSelection::All => {
                page.limit = ORDERS_PER_BATCH;
                let orders = tx.list::<Order>(page).await?;
                orders.iter().map(|stored| wanted(stored.value.id)).collect()
            }
        })
    }
}

#[erased::boxed]
impl Operation for ScanOrders {
    const NAME: &'static str = "parcel.scan_orders";
    const IS_READ_ONLY: bool = true;
    type Output = (Vec<Order>, Option<u64>);

    fn partition(&self) -> &Id {
        &self.seller
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<(Vec<Order>, Option<u64>)> {
        let candidates = self.candidates(tx).await?;
        let (mut orders, mut lines) = (Vec::new(), 0);
        for Candidate { id, .. } in candidates.iter().filter(|candidate| !candidate.is_skipped) {
            let order = store::load(tx, *id).await?;
            if matches!(self.selection, OrderSelection::Current) && !is_current(&order, tx.now_ms()) {
                continue;
            }
            lines += order.lines.len();
            orders.push(order);
            if orders.len() >= ORDERS_PER_BATCH || lines >= LINES_PER_BATCH {
                return Ok((orders, Some(*id)));
            }
        }
        Ok((orders, candidates.get(SCAN_LIMIT - 1).map(|last| last.id)))
    }
}
