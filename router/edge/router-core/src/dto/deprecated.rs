//! The deprecated wire names. An open page or a node of release 0.6.0 needs each of them while a cluster is upgraded
//! from that release. The next release empties these lists.
//!
//! The OpenAPI and AsyncAPI documents mark exactly these names. Stored data has its own names, in [`crate::records`].

use super::{Bidder, ChatFields, ChatHistoryEntry, ChatSettingsFields};
use serde_json::{Map, Value};

/// A field that has a second, deprecated name.
#[derive(Debug)]
pub struct RenamedField {
    /// The OpenAPI schema that has the field.
    pub schema: &'static str,
    pub old: &'static str,
    pub current: &'static str,
}

const fn renamed(schema: &'static str, old: &'static str, current: &'static str) -> RenamedField {
    RenamedField { schema, old, current }
}

/// Declares [`RESPONSE_FIELDS`], and for each schema a response body that repeats fields under their old names. A body
/// borrows the values, so it allocates nothing.
macro_rules! response_fields {
    ($(
        $schema:literal => $body:ident($inner:ty) {
            $($(#[$attribute:meta])* $old:ident: $type:ty = $current:ident,)+
        }
    )+) => {
        /// The fields that a response has under both names.
        pub const RESPONSE_FIELDS: &[RenamedField] = &[
            $($(renamed($schema, stringify!($old), stringify!($current)),)+)+
            // An enum's variant cannot be wrapped, so `ServerFrame::Counts` has this field itself.
            renamed("ServerFrame", "came", "unique_viewers"),
        ];

        $(
            #[doc = concat!("The response body `", $schema, "`.")]
            #[derive(Clone, Debug)]
            pub struct $body(pub $inner);

            impl std::ops::Deref for $body {
                type Target = $inner;
                fn deref(&self) -> &$inner {
                    &self.0
                }
            }

            impl serde::Serialize for $body {
                fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                    #[derive(serde::Serialize)]
                    struct BothNames<'a> {
                        #[serde(flatten)]
                        inner: &'a $inner,
                        $($(#[$attribute])* $old: &'a $type,)+
                    }
                    BothNames { inner: &self.0, $($old: &self.0.$current,)+ }.serialize(serializer)
                }
            }

            impl utoipa::PartialSchema for $body {
                fn schema() -> utoipa::openapi::RefOr<utoipa::openapi::Schema> {
                    <$inner as utoipa::PartialSchema>::schema()
                }
            }

            impl utoipa::ToSchema for $body {
                fn name() -> std::borrow::Cow<'static, str> {
                    $schema.into()
                }
                fn schemas(schemas: &mut Vec<(String, utoipa::openapi::RefOr<utoipa::openapi::Schema>)>) {
                    <$inner as utoipa::ToSchema>::schemas(schemas);
                }
            }
        )+
    };
}

response_fields! {
    // Search results are stored JSON, and get these two from `records::served_auction`.
    "Auction" => AuctionBody(api::Auction) {
        least: u64 = min_next_bid,
        #[serde(skip_serializing_if = "Option::is_none")]
        again_of: Option<String> = relist_of,
    }
    "Bidder" => BidderBody(Bidder) {
        standing: super::BidderApproval = status,
    }
    "Chat" => ChatBody(ChatFields) {
        #[serde(skip_serializing_if = "is_false")]
        loud: bool = announcement,
    }
    "ChatRecord" => ChatRecordBody(ChatHistoryEntry) {
        #[serde(skip_serializing_if = "is_false")]
        loud: bool = announcement,
        #[serde(skip_serializing_if = "Option::is_none")]
        gone_by: Option<String> = deleted_by,
    }
    "ChatSettings" => ChatSettingsBody(ChatSettingsFields) {
        hosts: Vec<String> = moderators,
        #[serde(skip_serializing_if = "Option::is_none")]
        quiet: Option<Vec<api::MutedUser>> = muted,
    }
    "Session" => SessionBody(api::Session) {
        #[serde(skip_serializing_if = "Option::is_none")]
        key: Option<String> = refresh_token,
    }
}

/// The fields that a request may have under either name, if its handler takes a `RenamedJson`.
pub const REQUEST_FIELDS: &[RenamedField] = &[
    renamed("AuctionEdit", "again_of", "relist_of"),
    renamed("BidderStatusRequest", "standing", "status"),
    renamed("LayerChoice", "rows", "max_height"),
    renamed("NewAuction", "again_of", "relist_of"),
    renamed("PushRequest", "key", "refresh_token"),
    renamed("RefreshRequest", "key", "refresh_token"),
];

/// The schema, the tag field, and the old and current value of each variant that a request may name either way.
pub const REQUEST_VARIANTS: &[(&str, &str, &str, &str)] = &[
    ("ClientFrame", "t", LATENCY_FRAME, "latency"),
    ("ModerationAction", "kind", "host", "moderator"),
    ("ModerationAction", "kind", "quiet", "mute"),
    ("ModerationAction", "kind", "word", "ban_word"),
];

/// The old type of a `latency` frame, which the socket's parser matches.
pub const LATENCY_FRAME: &str = "seen";

/// What its own type or handler serves and marks, as JSON pointers into the OpenAPI document.
pub const MARKED_IN_PLACE: &[&str] = &[
    // A stateless node of 0.6.0 decodes the admin responses of the shard nodes, and requires these fields.
    "/components/schemas/MapNode/properties/keeps_map",
    "/components/schemas/PlacementExplanation/properties/void",
    "/components/schemas/PlacementOverride/properties/wish",
    "/components/schemas/ShardStatus/properties/behind",
    // The earlier view of an order. Edges of 0.6.0 also send its actions to a shard's leader: `PayWithoutCheckout`,
    // `Decline`, `Refund` and `Settle` of `order_model::Action`.
    "/components/schemas/OrderDetails/properties/status",
    "/components/schemas/OrderLot/properties/status",
    "/paths/~1api~1v1~1auctions~1{id}~1order/get",
];

fn is_false(value: &bool) -> bool {
    !value
}

/// Rewrites a request body of `schema` to the current names. `None` if it has no old name, or is not a JSON object.
///
/// A client may send back an auction that it has read, which has both names of a field. A generated client may send
/// `null` for the name that it does not use.
///
/// # Errors
/// Returns the field whose two names have different values, because either could be the intended one.
pub(crate) fn rename_request(schema: &str, body: &[u8]) -> Result<Option<Vec<u8>>, &'static RenamedField> {
    let Ok(mut fields) = serde_json::from_slice::<Map<String, Value>>(body) else {
        return Ok(None);
    };
    let mut is_renamed = false;
    for field in REQUEST_FIELDS.iter().filter(|field| field.schema == schema) {
        let Some(value) = fields.remove(field.old) else {
            continue;
        };
        let current = fields.entry(field.current).or_insert(Value::Null);
        if current.is_null() {
            *current = value;
        } else if !value.is_null() && value != *current {
            return Err(field);
        }
        is_renamed = true;
    }
    for &(owner, tag, old, current) in REQUEST_VARIANTS {
        if owner == schema && fields.get(tag).is_some_and(|value| value == old) {
            fields.insert(tag.into(), current.into());
            is_renamed = true;
        }
    }
    Ok(is_renamed.then(|| Value::Object(fields).to_string().into_bytes()))
}
