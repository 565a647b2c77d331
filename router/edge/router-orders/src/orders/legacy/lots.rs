//! Reads an order with its fulfillment and combined lots, and renders it for one of its parties.

use super::shipment::{Shipment, is_unpaid};
use crate::orders::legacy::fulfillment::Lot;
use crate::orders::{
    OrdersState,
    dto::{FIRST_ACTIONS, OrderDetails, OrderLot, OrderPage, OrderProgress, OrderRole, PaymentMode},
    render::non_empty,
};
use auction::{AuctionId, Id, Reason, Rights};
use commerce::{
    context::upgrade_pending,
    orders::{close::closed_ms, guests::party_ids, migration::Fulfillment, model::LineState, terms::SellerSettings},
};
use futures_util::future::try_join_all;
use marketplace::order::Order;
use router_auth::User;
use router_core::{
    http::problem::{EdgeCode, Problem},
    ports::Freshness,
    record_store::Write,
    util::time::wall_ms,
};

impl From<&Lot> for OrderLot {
    fn from(lot: &Lot) -> OrderLot {
        OrderLot {
            auction: String::from(&lot.auction),
            title: lot.title.clone(),
            lot_number: None,
            lot_label: None,
            withdrawal_stage: None,
            amount: lot.order.amount,
            shipping_fee: lot.fulfillment.shipping_fee,
            status: lot.status().into(),
        }
    }
}

impl OrdersState {
    /// The user's role in an order. To anyone else, the order does not exist.
    async fn role_in(&self, order: &Order, user: &User) -> Result<OrderRole, Problem> {
        let ids = party_ids(&self.commerce, &user.id).await?;
        if ids.contains(&order.buyer) {
            Ok(OrderRole::Buyer)
        } else if ids.contains(&order.seller) {
            Ok(OrderRole::Seller)
        } else if user.rights.has(Rights::OPERATOR) {
            Ok(OrderRole::Operator)
        } else {
            Err(Problem::edge(EdgeCode::NotSold))
        }
    }

    /// Reads a lot without authorization.
    #[erased::boxed]
    pub async fn lot(&self, auction: &AuctionId) -> Result<Lot, Problem> {
        let order = self.legacy.execute(auction, None).await?;
        let view = self.routes.find(auction, Freshness::AtLeast(1)).await?;
        let lot = Lot::load(&self.records, auction, &view.definition.title, order).await?;
        lot.check_not_migrated()?;
        Ok(lot)
    }

    /// Reads a lot and those combined with it, without authorization.
    pub(super) async fn shipment(&self, auction: &AuctionId) -> Result<Shipment, Problem> {
        let lot = self.lot(auction).await?;
        let mut others: Vec<Id> = lot.fulfillment.combined.iter().filter_map(|id| Id::parse(id)).collect();
        others.retain(|other| other != auction);
        let reads: Vec<_> = others.iter().map(|other| self.lot(other)).collect();
        Ok(Shipment::new(lot, try_join_all(reads).await?))
    }

    pub(super) async fn shipment_for(
        &self,
        auction: &AuctionId,
        user: &User,
    ) -> Result<(Shipment, OrderRole), Problem> {
        let shipment = self.shipment(auction).await?;
        let role = self.role_in(&shipment.lot.order, user).await?;
        Ok((shipment, role))
    }

    /// Stores the fulfillment of one seller's lots atomically. Fails if another request changed them differently.
    pub(super) async fn save(&self, lots: &[Lot]) -> Result<(), Problem> {
        let Some(first) = lots.first() else { return Ok(()) };
        let seller = &first.order.seller;
        let write = |lot: &Lot| Write::put(&lot.record_name(), &lot.fulfillment).if_version(lot.version);
        let writes: Vec<Write> = lots.iter().map(write).collect();
        if self.records.commit(seller, writes).await? {
            return Ok(());
        }
        let mut is_saved = true;
        let mut has_changed = false;
        for lot in lots {
            let stored = self.records.get::<Fulfillment>(seller, &lot.record_name()).await?;
            has_changed |= stored.as_ref().map_or(lot.version != 0, |stored| {
                stored.version != lot.version && !stored.value.is_migrated
            });
            // A retried commit fails its own version check, and so does a double click.
            is_saved &= stored.is_some_and(|stored| without_times(&stored.value) == without_times(&lot.fulfillment));
        }
        if is_saved {
            return Ok(());
        }
        if has_changed {
            return Err(Problem::reason(Reason::Stale).with_detail("the order has changed; read it again"));
        }
        // Without a competing write, the shard has refused the commit because of its outbox marker.
        Err(upgrade_pending().into())
    }

    pub(super) async fn legacy_details(&self, lot: &Lot, role: OrderRole, created_ms: u64) -> OrderDetails {
        let (order, fulfillment, status) = (&lot.order, &lot.fulfillment, lot.status());
        let is_due = is_unpaid(lot) || status == LineState::PaymentReported;
        OrderDetails {
            auction: String::from(&lot.auction),
            number: lot.number(),
            title: lot.title.clone(),
            lot_number: None,
            lot_label: None,
            created_ms,
            status: status.into(),
            state: status.into(),
            cancel_reason: None,
            role,
            seller: self.party(&order.seller, "").await,
            buyer: self.party(&order.buyer, &fulfillment.guest_name).await,
            currency: order.currency.as_str().into(),
            amount: order.amount,
            shipping_fee: fulfillment.shipping_fee,
            total: lot.total(),
            commission_tax: None,
            tax: None,
            commission: 0,
            refunded: 0,
            chargeback: None,
            payout: None,
            progress: OrderProgress::default(),
            offer: order.offer,
            due_ms: order.due_ms.filter(|_| is_due),
            combined: fulfillment.combined.clone(),
            parcel: None,
            card: None,
            address: fulfillment
                .address
                .clone()
                .filter(|_| status != LineState::Canceled)
                .map(Into::into),
            payment_note: non_empty(&fulfillment.payment_note),
            reported_ms: fulfillment.reported_ms,
            paid_ms: lot.paid_ms(),
            carrier: non_empty(&fulfillment.carrier),
            tracking_number: non_empty(&fulfillment.tracking_number),
            shipped_ms: fulfillment.shipped_ms,
            delivered_ms: (status == LineState::Delivered).then_some(order.changed_ms),
        }
    }

    pub(super) async fn legacy_page(&self, shipment: &Shipment, role: OrderRole) -> Result<OrderPage, Problem> {
        let (lot, status, payment_mode) = (&shipment.lot, shipment.status(), self.payment_mode());
        let is_due = matches!(status, LineState::AwaitingPayment | LineState::PaymentReported);
        let mut payment_instructions = None;
        if is_due && payment_mode == PaymentMode::Direct {
            let settings = SellerSettings::of(&self.commerce, &lot.order.seller).await?;
            payment_instructions = Some(settings.payment_instructions).filter(|text| !text.is_empty());
        }
        // The leader's view includes the close.
        let view = self.routes.read(&lot.auction, Freshness::Linearizable).await?;
        let created_ms = closed_ms(&self.commerce, &view).await?;
        let actions = shipment.actions(role, payment_mode, wall_ms());
        let available = FIRST_ACTIONS.iter().filter(|row| actions.contains(&row.1));
        let details = self.legacy_details(lot, role, created_ms).await;
        let mut lots: Vec<OrderLot> = shipment.lots().map(OrderLot::from).collect();
        lots.rotate_right(1);
        Ok(OrderPage {
            details: OrderDetails {
                status: status.into(),
                state: status.into(),
                ..details
            },
            payment_mode,
            payment_instructions,
            lots,
            parcel_lots: None,
            amount_due: shipment.amount_due(),
            charge: None,
            withdrawal_quote: None,
            return_address: None,
            seller_identity: None,
            seller_active: true,
            available_actions: available.map(|row| row.2).collect(),
            actions,
        })
    }

    /// Reads an order for one of its parties or an operator.
    pub(in crate::orders) async fn legacy_page_for(
        &self,
        auction: &AuctionId,
        user: &User,
    ) -> Result<OrderPage, Problem> {
        let (shipment, role) = self.shipment_for(auction, user).await?;
        self.legacy_page(&shipment, role).await
    }
}

/// Keeps only whether each step has happened.
fn without_times(fulfillment: &Fulfillment) -> Fulfillment {
    Fulfillment {
        checkout_ms: fulfillment.checkout_ms.and(Some(0)),
        reported_ms: fulfillment.reported_ms.and(Some(0)),
        paid_ms: fulfillment.paid_ms.and(Some(0)),
        shipped_ms: fulfillment.shipped_ms.and(Some(0)),
        ..fulfillment.clone()
    }
}
