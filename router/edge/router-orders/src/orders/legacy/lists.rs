//! Order lists. The archive supplies the auctions, newest first. Each row's state is then read from the shards.

use crate::orders::legacy::fulfillment::Lot;
use crate::orders::{
    OrdersState,
    dto::{OrderDetails, OrderRole},
};
use archive::Cursor;
use auction::Id;
use commerce::{Context, orders::guests::party_ids};
use futures_util::future::try_join_all;
use router_core::{
    http::{
        pagination::{decode_cursor, encode_cursor},
        problem::Problem,
    },
    records::SaleRecord,
};
use std::{cmp::Reverse, collections::BTreeMap};

const PAGE_MAX: usize = 50;
/// A user's archive list mixes purchases and sales. One request scans at most this many pages of it.
const MAX_SCANS: usize = 10;

/// Selects the orders in which one of `parties` has `role`. An operator's list has all orders.
pub(in crate::orders) struct OrderFilter {
    role: OrderRole,
    parties: Vec<Id>,
    /// Fail if a node's archive is unreachable, instead of relying on the other replicas.
    require_all: bool,
}

impl OrderFilter {
    pub(in crate::orders) async fn new(
        cx: &Context,
        role: OrderRole,
        user: Option<&Id>,
        require_all: bool,
    ) -> Result<OrderFilter, Problem> {
        let parties = match user {
            Some(user) => party_ids(cx, user).await?,
            None => Vec::new(),
        };
        Ok(OrderFilter {
            role,
            parties,
            require_all,
        })
    }

    fn matches(&self, buyer: &str, seller: &str) -> bool {
        let is_party = |id: &str| self.parties.iter().any(|party| party.as_str() == id);
        match self.role {
            OrderRole::Buyer => is_party(buyer),
            OrderRole::Seller => is_party(seller),
            OrderRole::Operator => true,
        }
    }

    fn archive_lists(&self) -> Vec<String> {
        match self.role {
            OrderRole::Operator => vec!["orders".to_owned()],
            _ => self.parties.iter().map(|party| format!("orders/{party}")).collect(),
        }
    }
}

impl OrdersState {
    /// Up to `limit` matching sales with their closing times, and the position to continue from.
    async fn scan(
        &self,
        filter: &OrderFilter,
        mut after: Option<Cursor>,
        limit: usize,
    ) -> Result<(Vec<(u64, SaleRecord)>, Option<Cursor>), Problem> {
        let (lists, mut found) = (filter.archive_lists(), Vec::new());
        for _ in 0..MAX_SCANS {
            let mut reads = Vec::new();
            for list in &lists {
                let read = router_history::handlers::read_records(
                    &self.history,
                    list,
                    after.clone(),
                    PAGE_MAX,
                    router_history::Coverage::every_node_if(filter.require_all),
                );
                reads.push(read);
            }
            let records = try_join_all(reads).await?.into_iter().flatten();
            let merged: BTreeMap<_, _> = records.map(|row| ((Reverse(row.at_ms), row.id), row.body)).collect();
            let is_last = merged.len() < PAGE_MAX;
            for ((Reverse(at_ms), id), body) in merged.into_iter().take(PAGE_MAX) {
                let sale = serde_json::from_str::<SaleRecord>(&body).ok();
                if let Some(sale) = sale.filter(|sale| filter.matches(&sale.to, &sale.seller)) {
                    if found.len() == limit {
                        return Ok((found, after));
                    }
                    found.push((at_ms, sale));
                }
                after = Some((at_ms, id));
            }
            if is_last {
                return Ok((found, None));
            }
        }
        Ok((found, after))
    }

    /// A sale's current order, or `None` if it is gone or has passed to another buyer since it was archived.
    async fn row(&self, filter: &OrderFilter, at_ms: u64, sale: &SaleRecord) -> Result<Option<OrderDetails>, Problem> {
        let Some(auction) = Id::parse(&sale.auction) else {
            return Ok(None);
        };
        let order = self.legacy.find(&auction).await?;
        let Some(order) = order.filter(|order| filter.matches(order.buyer.as_str(), order.seller.as_str())) else {
            return Ok(None);
        };
        let lot = Lot::load(&self.records, &auction, &sale.title, order).await?;
        lot.check_not_migrated()?;
        Ok(Some(self.legacy_details(&lot, filter.role, at_ms).await))
    }

    pub(in crate::orders) async fn legacy_rows(
        &self,
        filter: &OrderFilter,
        cursor: Option<&str>,
        limit: usize,
    ) -> Result<(Vec<OrderDetails>, Option<String>), Problem> {
        let (sales, next) = self.scan(filter, decode_cursor(cursor)?, limit).await?;
        let reads: Vec<_> = sales
            .iter()
            .map(|(at_ms, sale)| self.row(filter, *at_ms, sale))
            .collect();
        let rows = try_join_all(reads).await?.into_iter().flatten().collect();
        Ok((rows, next.map(|(at_ms, id)| encode_cursor(at_ms, &id))))
    }
}
