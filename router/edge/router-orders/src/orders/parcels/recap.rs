//! The recap of a show, for its seller.

use super::parse_show;
use crate::orders::{OrdersState, dto::OrderStatus};
use axum::extract::State;
use commerce::orders::parcels::{self, Recap};
use router_auth::AuthUser;
use router_core::http::{
    AuctionPath,
    problem::{Problem, Problems},
};
use serde::Serialize;
use std::sync::Arc;
use utoipa::ToSchema;

/// The latest order of a lot that has sold. After a second-chance offer, it differs from the auction's result.
#[derive(Serialize, ToSchema)]
pub(crate) struct RecapLot {
    auction: String,
    /// 1 for the winner, and one more for each second-chance offer.
    offer: u32,
    /// The buyer's user id.
    buyer: String,
    /// The price without shipping, in minor units.
    amount: u64,
    status: OrderStatus,
    /// Present while a dispute is open, which does not change `status`.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    disputed: bool,
}

/// A show's money in one currency, in minor units. Canceled and refunded sales count for neither sum.
#[derive(Serialize, ToSchema)]
pub(crate) struct RecapTotal {
    currency: String,
    /// What buyers have paid, with shipping and less partial refunds.
    paid: u64,
    /// What buyers owe, including payments that are only reported. Shipping is added at checkout.
    unpaid: u64,
}

/// The current state of a show's sales.
#[derive(Serialize, ToSchema)]
pub(crate) struct ShowRecap {
    lots: Vec<RecapLot>,
    totals: Vec<RecapTotal>,
    /// The number of buyers, without those whose orders were all canceled.
    #[schema(value_type = u64)]
    buyers: usize,
    /// The number of parcels. A buyer's lots that await checkout count as one.
    #[schema(value_type = u64)]
    parcels: usize,
    /// The number of parcels with a paid lot that has not shipped.
    #[schema(value_type = u64)]
    parcels_to_ship: usize,
}

impl From<Recap> for ShowRecap {
    fn from(recap: Recap) -> ShowRecap {
        let lots = recap.lots.iter().map(|lot| RecapLot {
            auction: String::from(&lot.auction),
            offer: lot.offer,
            buyer: String::from(&lot.buyer),
            amount: lot.price,
            status: lot.status.into(),
            disputed: lot.is_disputed,
        });
        let totals = recap.totals.iter().map(|(currency, amounts)| RecapTotal {
            currency: currency.clone(),
            paid: amounts.paid,
            unpaid: amounts.unpaid,
        });
        ShowRecap {
            lots: lots.collect(),
            totals: totals.collect(),
            buyers: recap.buyers.len(),
            parcels: recap.parcels,
            parcels_to_ship: recap.parcels_to_ship,
        }
    }
}

/// Sum up a show's orders, during the show or after it. For its seller. A sale appears moments after its close.
#[utoipa::path(get, path = "/api/v1/shows/{id}/recap", tag = "orders", params(("id" = String, Path)),
    responses((status = 200, body = ShowRecap), Problems<401, 403, 404, 503>))]
pub(crate) async fn show_recap(
    State(state): State<Arc<OrdersState>>,
    AuctionPath(id): AuctionPath,
    AuthUser(user): AuthUser,
) -> Result<axum::Json<ShowRecap>, Problem> {
    state.limits.check_command(&user)?;
    let show = parse_show(id.as_str())?;
    let recap = Box::pin(parcels::recap(&state.commerce, &user.id, &show)).await?;
    Ok(axum::Json(ShowRecap::from(recap)))
}
