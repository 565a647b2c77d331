//! The bodies that several after-sale endpoints share. They are separate from the stored types.

use commerce::orders::{
    aftersale::{
        LotLink,
        disputes::OpenDispute,
        ratings::Rating,
        thread::{Message, ProblemReason},
    },
    model::Role,
};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// What is wrong with an order.
#[derive(Clone, Copy, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub(crate) enum OrderProblemReason {
    NotReceived,
    Damaged,
    NotAsDescribed,
    Counterfeit,
    Payment,
    Other,
}

/// Converts between two enums with the same variants.
macro_rules! convert_variants {
    ($from:ident => $to:ident: $($variant:ident),*) => {
        impl From<$from> for $to {
            fn from(value: $from) -> $to {
                match value { $($from::$variant => $to::$variant),* }
            }
        }
    };
}

convert_variants!(ProblemReason => OrderProblemReason: NotReceived, Damaged, NotAsDescribed, Counterfeit, Payment, Other);
convert_variants!(OrderProblemReason => ProblemReason: NotReceived, Damaged, NotAsDescribed, Counterfeit, Payment, Other);
convert_variants!(Role => OrderActor: Buyer, Seller, Operator, System);

/// Who acted on an order. `system` is Rushroom itself, such as after a chargeback.
#[derive(Serialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub(crate) enum OrderActor {
    Buyer,
    Seller,
    Operator,
    System,
}

/// Names a lot's order.
#[derive(Serialize, ToSchema)]
pub(crate) struct OrderLink {
    auction: String,
    offer: u32,
    title: String,
}

impl From<LotLink> for OrderLink {
    fn from(LotLink { auction, offer, title }: LotLink) -> OrderLink {
        let auction = String::from(&auction);
        OrderLink { auction, offer, title }
    }
}

/// A message in an order's thread.
#[derive(Serialize, ToSchema)]
pub struct OrderMessage {
    /// Its position in the thread, from 1.
    number: u32,
    by: OrderActor,
    /// The lot through which it was sent. The lots of one order share a thread.
    auction: String,
    text: String,
    /// Present if the text describes a reported problem.
    #[serde(skip_serializing_if = "Option::is_none")]
    problem: Option<OrderProblemReason>,
    /// The lots that have that problem besides `auction`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    lots: Vec<String>,
    /// The numbers of its photos, for `GET /api/v1/orders/{id}/photos/{photo}`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schema(value_type = Vec<u64>)]
    photos: Vec<usize>,
    /// Unix milliseconds.
    at_ms: u64,
}

impl From<Message> for OrderMessage {
    fn from(message: Message) -> OrderMessage {
        OrderMessage {
            number: message.number,
            by: message.by.into(),
            auction: String::from(&message.auction),
            text: message.text,
            problem: message.problem.map(Into::into),
            lots: message.lots.iter().map(String::from).collect(),
            photos: message.photos,
            at_ms: message.at_ms,
        }
    }
}

/// An open dispute about one lot.
#[derive(Serialize, ToSchema)]
pub(crate) struct OrderDispute {
    lot: OrderLink,
    /// The lot's total when the dispute was opened, in minor units.
    amount: u64,
    currency: String,
    opened_by: OrderActor,
    /// Unix milliseconds.
    opened_ms: u64,
    /// Absent unless it was opened as a problem report.
    #[serde(skip_serializing_if = "Option::is_none")]
    reason: Option<OrderProblemReason>,
}

impl From<OpenDispute> for OrderDispute {
    fn from(dispute: OpenDispute) -> OrderDispute {
        OrderDispute {
            lot: dispute.lot.into(),
            amount: dispute.amount,
            currency: dispute.currency.as_str().into(),
            opened_by: dispute.opened_by.into(),
            opened_ms: dispute.opened_ms,
            reason: dispute.reason.map(Into::into),
        }
    }
}

/// A buyer's rating of an order.
#[derive(Serialize, ToSchema)]
pub struct OrderRating {
    /// From 1 to 5.
    stars: u8,
    /// Empty if the buyer gave none, or has erased their account.
    comment: String,
    lot: OrderLink,
    /// When it was first given, in Unix milliseconds.
    rated_ms: u64,
    /// Send it as `If-Match` with a change, to get 412 instead of overwriting a newer one. A first rating sends
    /// `none`.
    etag: String,
}

impl From<Rating> for OrderRating {
    fn from(rating: Rating) -> OrderRating {
        OrderRating {
            etag: commerce::orders::aftersale::ratings::rating_etag(&rating).into(),
            stars: rating.stars,
            comment: rating.comment,
            lot: rating.lot.into(),
            rated_ms: rating.rated_ms,
        }
    }
}
