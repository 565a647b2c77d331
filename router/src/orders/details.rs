//! Reads an order with its fulfillment and combined lots, and renders it for one of its parties.

use super::{
    OrdersState,
    guests::role_in,
    settings::SellerSettings,
    shipment::{OrderActionName, OrderRole, PaymentMode, Shipment, is_unpaid},
};
use crate::{
    auth::{AuthUser, User},
    fulfillment::{Fulfillment, Lot, OrderStatus, address::ShippingAddress},
    http::{AuctionPath, problem::Problem},
    ports::Freshness,
    record_store::Write,
    util::{
        ids::{is_guest, is_registered},
        time::wall_ms,
    },
};
use auction::{AuctionId, Id, Reason};
use axum::extract::State;
use futures_util::future::try_join_all;
use serde::Serialize;
use std::sync::Arc;
use utoipa::ToSchema;

/// A buyer or seller.
#[derive(Serialize, ToSchema)]
pub(crate) struct OrderParty {
    pub(super) id: String,
    /// Empty if the account was erased.
    pub(super) name: String,
}

/// An order. Amounts are in minor units, and times in Unix milliseconds.
#[derive(Serialize, ToSchema)]
pub(crate) struct OrderDetails {
    pub(super) auction: String,
    /// The order number to quote. A second-chance offer has a new one.
    pub(super) number: String,
    pub(super) title: String,
    /// When the auction closed.
    pub(super) created_ms: u64,
    pub(super) status: OrderStatus,
    role: OrderRole,
    seller: OrderParty,
    pub(super) buyer: OrderParty,
    pub(super) currency: String,
    pub(super) amount: u64,
    /// This lot's share of the shipping fee. 0 before checkout.
    pub(super) shipping_fee: u64,
    pub(super) total: u64,
    /// 1 for the winner, and one more for each second-chance offer.
    offer: u32,
    #[serde(skip_serializing_if = "Option::is_none")]
    due_ms: Option<u64>,
    /// The auctions that were checked out together, including this one.
    pub(super) combined: Vec<String>,
    /// Absent before checkout, in a canceled order, after its retention period, and after account erasure.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) address: Option<ShippingAddress>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) payment_note: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    reported_ms: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    paid_ms: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) carrier: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) tracking_number: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    shipped_ms: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    delivered_ms: Option<u64>,
}

/// One lot of a shipment.
#[derive(Serialize, ToSchema)]
pub(crate) struct OrderLot {
    auction: String,
    title: String,
    amount: u64,
    shipping_fee: u64,
    status: OrderStatus,
}

impl From<&Lot> for OrderLot {
    fn from(lot: &Lot) -> OrderLot {
        OrderLot {
            auction: String::from(&lot.auction),
            title: lot.title.clone(),
            amount: lot.order.amount,
            shipping_fee: lot.fulfillment.shipping_fee,
            status: lot.status(),
        }
    }
}

/// An order with its combined lots and the caller's next steps.
#[derive(Serialize, ToSchema)]
pub(crate) struct OrderPage {
    #[serde(flatten)]
    details: OrderDetails,
    payment_mode: PaymentMode,
    /// How to pay the seller, while a direct payment is due.
    #[serde(skip_serializing_if = "Option::is_none")]
    payment_instructions: Option<String>,
    /// This lot and those that ship with it.
    lots: Vec<OrderLot>,
    /// The amount that one payment for the combined lots covers, including shipping. 0 once paid.
    amount_due: u64,
    actions: Vec<OrderActionName>,
}

impl OrdersState {
    pub(super) fn payment_mode(&self) -> PaymentMode {
        if self.orders.payments.is_direct() {
            PaymentMode::Direct
        } else {
            PaymentMode::Provider
        }
    }

    /// Reads a lot without authorization.
    pub(super) async fn lot(&self, auction: &AuctionId) -> Result<Lot, Problem> {
        let order = self.orders.execute(auction, None).await?;
        let view = self.routes.find(auction, Freshness::AtLeast(1)).await?;
        Lot::load(&self.records, auction, &view.definition.title, order).await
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
        let role = role_in(&self.records, &shipment.lot.order, user).await?;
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
        // A retried commit fails its own version check, and so does a double click.
        for lot in lots {
            let name = lot.record_name();
            let stored = self.records.get::<Fulfillment>(seller, &name).await?;
            if stored.is_none_or(|stored| without_times(&stored.value) != without_times(&lot.fulfillment)) {
                return Err(Problem::reason(Reason::Stale).with_detail("the order has changed; read it again"));
            }
        }
        Ok(())
    }

    async fn party(&self, id: &Id, guest_name: &str) -> OrderParty {
        let name = if is_registered(id) {
            self.accounts.name_of(id).await.ok().flatten().unwrap_or_default()
        } else if is_guest(id) && !guest_name.is_empty() {
            guest_name.to_owned()
        } else {
            String::from(id)
        };
        OrderParty {
            id: String::from(id),
            name,
        }
    }

    pub(super) async fn details(&self, lot: &Lot, role: OrderRole, created_ms: u64) -> OrderDetails {
        let (order, fulfillment, status) = (&lot.order, &lot.fulfillment, lot.status());
        let text = |text: &str| (!text.is_empty()).then(|| text.to_owned());
        let is_due = is_unpaid(lot) || status == OrderStatus::PaymentReported;
        OrderDetails {
            auction: String::from(&lot.auction),
            number: lot.number(),
            title: lot.title.clone(),
            created_ms,
            status,
            role,
            seller: self.party(&order.seller, "").await,
            buyer: self.party(&order.buyer, &fulfillment.guest_name).await,
            currency: order.currency.as_str().into(),
            amount: order.amount,
            shipping_fee: fulfillment.shipping_fee,
            total: lot.total(),
            offer: order.offer,
            due_ms: order.due_ms.filter(|_| is_due),
            combined: fulfillment.combined.clone(),
            address: fulfillment.address.clone().filter(|_| status != OrderStatus::Canceled),
            payment_note: text(&fulfillment.payment_note),
            reported_ms: fulfillment.reported_ms,
            paid_ms: lot.paid_ms(),
            carrier: text(&fulfillment.carrier),
            tracking_number: text(&fulfillment.tracking_number),
            shipped_ms: fulfillment.shipped_ms,
            delivered_ms: (status == OrderStatus::Delivered).then_some(order.changed_ms),
        }
    }

    /// When a sold auction closed, from its first and last events. Clock stalls in between are not counted.
    async fn closed_ms(&self, auction: &AuctionId) -> Result<u64, Problem> {
        // The leader's view includes the close.
        let seq = self.routes.read(auction, Freshness::Linearizable).await?.seq;
        let first = self.routes.events(auction, 0, 1, seq).await?;
        let last = self.routes.events(auction, seq.saturating_sub(1), 1, seq).await?;
        let closed_ms = first.first().zip(last.first()).and_then(|(first, last)| {
            let elapsed_ms = last.shard_time.0.saturating_sub(first.shard_time.0);
            first.at_ms.map(|at_ms| at_ms + elapsed_ms)
        });
        Ok(closed_ms.unwrap_or_default())
    }

    pub(super) async fn page(&self, shipment: &Shipment, role: OrderRole) -> Result<OrderPage, Problem> {
        let (lot, status, payment_mode) = (&shipment.lot, shipment.status(), self.payment_mode());
        let is_due = matches!(status, OrderStatus::AwaitingPayment | OrderStatus::PaymentReported);
        let mut payment_instructions = None;
        if is_due && payment_mode == PaymentMode::Direct {
            let settings = SellerSettings::of(&self.records, &lot.order.seller).await?;
            payment_instructions = Some(settings.payment_instructions).filter(|text| !text.is_empty());
        }
        let created_ms = self.closed_ms(&lot.auction).await?;
        let details = self.details(lot, role, created_ms).await;
        let mut lots: Vec<OrderLot> = shipment.lots().map(OrderLot::from).collect();
        lots.rotate_right(1);
        Ok(OrderPage {
            details: OrderDetails { status, ..details },
            payment_mode,
            payment_instructions,
            lots,
            amount_due: shipment.amount_due(),
            actions: shipment.actions(role, payment_mode, wall_ms()),
        })
    }

    /// Reads an order for one of its parties or an operator.
    pub(super) async fn page_for(&self, auction: &AuctionId, user: &User) -> Result<axum::Json<OrderPage>, Problem> {
        let (shipment, role) = self.shipment_for(auction, user).await?;
        Ok(axum::Json(self.page(&shipment, role).await?))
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

/// Get an order with its address, payment and tracking. For its buyer, its seller and operators.
#[utoipa::path(get, path = "/api/v1/orders/{id}", tag = "orders", params(("id" = String, Path)),
    responses((status = 200, body = OrderPage), (status = 401, body = Problem), (status = 404, body = Problem)))]
pub(crate) async fn get_order(
    State(state): State<Arc<OrdersState>>,
    AuctionPath(auction): AuctionPath,
    AuthUser(user): AuthUser,
) -> Result<axum::Json<OrderPage>, Problem> {
    state.limits.check_command(&user)?;
    state.page_for(&auction, &user).await
}
