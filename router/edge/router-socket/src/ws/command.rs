//! Parses a client's WebSocket frame into a command, without I/O or session state.
//!
//! Frames are read field by field from untyped JSON, so that a bid with an invalid amount still gets a response under
//! its own id.

use auction::{AuctionId, FeedPosition, Id, Money, Reason, ShardTime, money::MONEY_MAX};
use router_core::{
    dto::{Amount, REACTIONS, deprecated},
    http::problem::Problem,
};
use router_live::room::Mode;
use serde::Deserialize;
use serde_json::{Map, Number, Value};
use site_types::ids::RoomId;

type Fields = Map<String, Value>;

/// A well-formed client frame. A `room` is an auction or a show, and a reaction's `kind` indexes `REACTIONS`.
#[derive(Debug)]
pub(super) enum ClientCommand {
    Ping(Number),
    Hello { token: String },
    Join(JoinCommand),
    Leave(Id),
    Watch { target: WatchTarget, is_wanted: bool },
    Bid(BidCommand),
    Chat { room: Id, id: Id, text: String },
    Capture { media: String },
    Latency { legs: Fields },
    React { room: Id, kind: usize },
}

#[derive(Debug)]
pub(super) struct JoinCommand {
    pub(super) room: Id,
    pub(super) wants_show: bool,
    pub(super) accepts_deltas: bool,
    /// In a show, the lot to which `from` refers.
    pub(super) lot: Option<Id>,
    pub(super) from: Option<FeedPosition>,
    pub(super) options: JoinOptions,
}

/// How a client follows a room. The lots of a show inherit the show's options.
#[derive(Clone, Copy, Debug)]
pub(super) struct JoinOptions {
    pub(super) mode: Mode,
    pub(super) is_background: bool,
    pub(super) wants_viewer_state: bool,
    pub(super) wants_notices: bool,
}

#[derive(Debug)]
pub(super) struct BidCommand {
    pub(super) auction: AuctionId,
    pub(super) id: Id,
    /// The amount, or the problem with which the bid is rejected.
    pub(super) amount: Result<Money, Problem>,
    pub(super) is_max: bool,
    pub(super) first_sent: Option<ShardTime>,
}

#[derive(Debug)]
pub(super) enum WatchTarget {
    Media(AuctionId),
    Order(AuctionId),
    Bidders(AuctionId),
    OwnAccount,
    OwnInbox,
    OwnSummary,
    StaffQueues,
}

/// Parses a text frame. The error tells the client what is malformed.
pub(super) fn parse(text: &str) -> Result<ClientCommand, String> {
    if let Some(bid) = parse_plain_bid(text) {
        return Ok(ClientCommand::Bid(bid));
    }
    match serde_json::from_str(text) {
        Ok(Value::Object(fields)) => parse_fields(fields).map_err(str::to_owned),
        Ok(_) => Err("a frame must be a JSON object".to_owned()),
        Err(error) => Err(error.to_string()),
    }
}

/// Parses a text frame and returns the command's debug representation, for the fuzz target in `chaos/fuzz`.
pub fn describe_ws_command(text: &str) -> Result<String, String> {
    parse(text).map(|command| format!("{command:?}"))
}

/// The zero-copy fast path for ordinary bids, which dominate under load. `None` selects the general path.
fn parse_plain_bid(text: &str) -> Option<BidCommand> {
    #[derive(Deserialize)]
    struct Frame<'a> {
        t: &'a str,
        a: &'a str,
        id: &'a str,
        amount: Money,
        sent: Option<u64>,
        /// Any value but null selects the general path.
        max: Option<serde::de::IgnoredAny>,
    }
    // A derived `Deserialize` also accepts an array of the fields' values.
    if !text.starts_with('{') {
        return None;
    }
    let frame: Frame<'_> = serde_json::from_str(text).ok()?;
    if frame.t != "bid" || frame.amount > MONEY_MAX || frame.max.is_some() {
        return None;
    }
    Some(BidCommand {
        auction: Id::parse(frame.a)?,
        id: Id::parse(frame.id)?,
        amount: Ok(frame.amount),
        is_max: false,
        first_sent: frame.sent.map(ShardTime),
    })
}

fn parse_fields(mut fields: Fields) -> Result<ClientCommand, &'static str> {
    match string(&fields, "t") {
        Some("ping") => match fields.remove("c") {
            Some(Value::Number(c)) => Ok(ClientCommand::Ping(c)),
            _ => Err("ping needs a number c"),
        },
        Some("hello") => {
            let token = string(&fields, "token").ok_or("hello needs a token")?;
            Ok(ClientCommand::Hello { token: token.into() })
        }
        Some("join") => parse_join(&fields).map(ClientCommand::Join),
        Some("leave") => {
            let room = room_id(&fields).ok_or("leave needs an auction id a, or a show id show")?;
            Ok(ClientCommand::Leave(room))
        }
        Some(t @ ("watch" | "unwatch")) => Ok(ClientCommand::Watch {
            target: parse_watch_target(&fields)?,
            is_wanted: t == "watch",
        }),
        Some("bid") => parse_bid(&fields).map(ClientCommand::Bid),
        Some("chat") => match (room_id(&fields), id(&fields, "id"), fields.remove("text")) {
            (Some(room), Some(id), Some(Value::String(text))) => Ok(ClientCommand::Chat { room, id, text }),
            _ => Err("chat needs an auction id a, an id and a text"),
        },
        Some("capture") => match fields.remove("media") {
            Some(Value::String(media)) if (1..=128).contains(&media.len()) => Ok(ClientCommand::Capture { media }),
            _ => Err("capture needs the name of a media session"),
        },
        Some("latency" | deprecated::LATENCY_FRAME) => match fields.remove("legs") {
            Some(Value::Object(legs)) => Ok(ClientCommand::Latency { legs }),
            _ => Err("latency needs legs"),
        },
        Some("react") => {
            let kind = string(&fields, "kind");
            let kind = REACTIONS.iter().position(|known| Some(*known) == kind);
            match (room_id(&fields), kind) {
                (Some(room), Some(kind)) => Ok(ClientCommand::React { room, kind }),
                _ => Err("react needs an auction id a, and a kind: heart, clap, fire or wow"),
            }
        }
        _ => Err("t must be one of hello, join, leave, watch, unwatch, bid, chat, react, ping, capture, latency"),
    }
}

fn parse_join(fields: &Fields) -> Result<JoinCommand, &'static str> {
    let room = room_id(fields).ok_or("join needs an auction id a, or a show id show")?;
    let from = match (optional_u64(fields, "epoch"), optional_u64(fields, "offset")) {
        (Ok(Some(epoch)), Ok(Some(offset))) => Some(FeedPosition { epoch, offset }),
        (Ok(_), Ok(_)) => None,
        _ => return Err("epoch and offset must be unsigned integers"),
    };
    let mode = match fields.get("mode") {
        None | Some(Value::Null) => Mode::Events,
        Some(mode) if mode == "events" => Mode::Events,
        Some(mode) if mode == "state" => Mode::State,
        Some(_) => return Err("mode must be events or state"),
    };
    let is_set = |key: &str| fields.get(key).and_then(Value::as_bool) == Some(true);
    Ok(JoinCommand {
        wants_show: !fields.contains_key("a") || matches!(RoomId::of(&room), RoomId::Show(_)),
        accepts_deltas: is_set("deltas"),
        room,
        lot: id(fields, "lot"),
        from,
        options: JoinOptions {
            mode,
            is_background: is_set("background"),
            wants_viewer_state: is_set("viewer_state"),
            wants_notices: is_set("notices"),
        },
    })
}

fn parse_watch_target(fields: &Fields) -> Result<WatchTarget, &'static str> {
    match (string(fields, "what"), id(fields, "a")) {
        (Some("media"), Some(a)) => Ok(WatchTarget::Media(a)),
        (Some("order"), Some(a)) => Ok(WatchTarget::Order(a)),
        (Some("bidders"), Some(a)) => Ok(WatchTarget::Bidders(a)),
        (Some("me"), _) => Ok(WatchTarget::OwnAccount),
        (Some("inbox"), _) => Ok(WatchTarget::OwnInbox),
        (Some("summary"), _) => Ok(WatchTarget::OwnSummary),
        (Some("staff"), _) => Ok(WatchTarget::StaffQueues),
        _ => Err("what must be summary, me, inbox or staff, or media, order or bidders with an auction id a"),
    }
}

/// The general path, which also handles maximum bids and invalid ones.
fn parse_bid(fields: &Fields) -> Result<BidCommand, &'static str> {
    let (Some(auction), Some(id)) = (id(fields, "a"), id(fields, "id")) else {
        return Err("bid needs an auction id a, an id and an amount");
    };
    let invalid = |detail: &str| Problem::reason(Reason::Invalid).with_detail(detail);
    let is_max = match fields.get("max") {
        None | Some(Value::Null) => Some(false),
        Some(max) => max.as_bool(),
    };
    let sent = optional_u64(fields, "sent");
    let amount = match fields.get("amount").map(Amount::deserialize) {
        _ if is_max.is_none() => Err(invalid("max must be true or false")),
        None => Err(invalid("amount is missing")),
        Some(Err(error)) => Err(invalid(&error.to_string())),
        Some(Ok(Amount::TooBig)) => Err(Problem::reason(Reason::TooBig)),
        Some(Ok(Amount::Valid(_))) if sent.is_err() => Err(invalid("sent must be an unsigned integer")),
        Some(Ok(Amount::Valid(amount))) => Ok(amount),
    };
    Ok(BidCommand {
        auction,
        id,
        amount,
        is_max: is_max == Some(true),
        first_sent: sent.unwrap_or_default().map(ShardTime),
    })
}

/// The auction or show that a frame addresses.
fn room_id(fields: &Fields) -> Option<Id> {
    id(fields, "a").or_else(|| id(fields, "show"))
}

fn id(fields: &Fields, key: &str) -> Option<Id> {
    string(fields, key).and_then(Id::parse)
}

fn string<'a>(fields: &'a Fields, key: &str) -> Option<&'a str> {
    fields.get(key).and_then(Value::as_str)
}

/// An optional unsigned integer field. `Err` if it has another type.
fn optional_u64(fields: &Fields, key: &str) -> Result<Option<u64>, ()> {
    match fields.get(key) {
        None | Some(Value::Null) => Ok(None),
        Some(value) => value.as_u64().map(Some).ok_or(()),
    }
}
