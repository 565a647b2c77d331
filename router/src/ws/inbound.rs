//! Parses and handles client frames.
//!
//! Frames are read field by field from untyped JSON, so that a bid with an invalid amount still gets a response under
//! its own id. A malformed frame counts as a strike, and too many strikes close the connection.

use super::{
    Close, Flow, Seated, Session,
    reply_queue::{Inbox, Item, OnItsWay},
};
use crate::{
    auth::User,
    dto::{Amount, FEELINGS, Say, VerdictBody},
    edge::{State, may_see},
    http::problem::{EdgeCode, Problem},
    ports::{ChatLine, Freshness},
    room::{Interest, encode, presence},
};
use auction::{
    Action, Actor, AuctionId, AuctionView, Command, Id, Money, Position, Reason, Rights, Stamp, money::MONEY_MAX,
};
use axum::extract::ws::Utf8Bytes;
use futures_util::stream::{FuturesUnordered, StreamExt as _};
use serde_json::{Map, Value};
use std::sync::Arc;
use tokio::sync::mpsc;

type Fields = Map<String, Value>;

impl Session {
    pub(super) fn hear(&mut self, text: &str) -> Flow {
        if text.len() > self.state.options.frame_max {
            let problem = Problem::edge(EdgeCode::TooLarge).because("a frame is at most 4 KiB");
            self.say(&Say::Problem {
                problem,
                a: None,
                id: None,
            });
            return Flow::Close(Close::Malformed);
        }
        if let Some((a, id, amount, sent)) = plain_bid(text) {
            return self.bid(a, id, Ok(Action::Bid { amount }), sent);
        }
        let fields = match serde_json::from_str::<Value>(text) {
            Ok(Value::Object(fields)) => fields,
            Ok(_) => return self.strike("a frame is a JSON object"),
            Err(error) => return self.strike(&error.to_string()),
        };
        match fields.get("t").and_then(Value::as_str) {
            Some("ping") => self.ping(&fields),
            Some("hello") => self.hello(&fields),
            Some("join") => self.join(&fields),
            Some("leave") => self.leave(&fields),
            Some("bid") => self.any_bid(&fields),
            Some("chat") => self.chat(&fields),
            Some("capture") => self.capture(&fields),
            Some("seen") => self.seen(&fields),
            Some("react") => self.react(&fields),
            _ => self.strike("t is none of hello, join, leave, bid, chat, react, ping, capture, seen"),
        }
    }

    /// Reports a malformed frame, and closes the connection after too many.
    pub(super) fn strike(&mut self, detail: &str) -> Flow {
        let problem = Problem::edge(EdgeCode::BadRequest).because(detail);
        self.say(&Say::Problem {
            problem,
            a: None,
            id: None,
        });
        self.strikes += 1;
        if self.strikes > self.state.options.strikes_max {
            Flow::Close(Close::Malformed)
        } else {
            Flow::On
        }
    }

    fn refuse(&self, a: Option<&AuctionId>, id: Option<&Id>, problem: Problem) {
        self.say(&Say::Problem {
            problem,
            a: a.map(Id::as_str),
            id: id.map(Id::as_str),
        });
    }

    fn ping(&mut self, fields: &Fields) -> Flow {
        match fields.get("c") {
            Some(Value::Number(c)) => {
                self.say(&Say::Pong {
                    c,
                    s: self.state.monotonic_ms(),
                });
                Flow::On
            }
            _ => self.strike("ping needs a number c"),
        }
    }

    fn hello(&mut self, fields: &Fields) -> Flow {
        let Some(token) = fields.get("token").and_then(Value::as_str) else {
            return self.strike("hello needs a token");
        };
        match self.state.tokens.verify(token) {
            Ok(user) => {
                self.user = Some(user);
                self.greet();
                Flow::On
            }
            Err(why) => {
                tracing::debug!(%why, "a token was refused");
                self.refuse(None, None, Problem::unsigned(&why.to_string()));
                Flow::Close(Close::Token)
            }
        }
    }

    fn join(&mut self, fields: &Fields) -> Flow {
        let Some(a) = id(fields, "a") else {
            return self.strike("join needs an auction id a");
        };
        let from = match (whole(fields, "epoch"), whole(fields, "offset")) {
            (Ok(Some(epoch)), Ok(Some(offset))) => Some(Position { epoch, offset }),
            (Ok(_), Ok(_)) => None,
            _ => return self.strike("epoch and offset are whole numbers"),
        };
        self.seats.retain(|s| s.auction != a);
        let joins_max = self.state.options.joins_max;
        // Pending joins count too, even for auctions that the client has left, because each holds a task.
        let on_its_way = OnItsWay::begin(&self.inbox.joins, joins_max).filter(|_| self.seats.len() < joins_max);
        let Some(on_its_way) = on_its_way else {
            self.refuse(
                Some(&a),
                None,
                Problem::reason(Reason::Rate).because("too many auctions on one socket"),
            );
            return Flow::On;
        };
        self.joins += 1;
        self.seats.push(Seated {
            auction: a.clone(),
            join: self.joins,
            seat: None,
            waiting: false,
        });
        let (state, inbox, join) = (self.state.clone(), self.inbox.clone(), self.joins);
        let user = self.user.as_ref().map(|u| (u.id.clone(), u.rights));
        let user = (user, self.who());
        tokio::spawn(async move {
            match enter(&state, &a, user, from, &inbox).await {
                Ok((seat, frames)) => inbox.put(Item::Seated { join, seat, frames }),
                Err(problem) => {
                    inbox.push(encode(&Say::Problem {
                        problem,
                        a: Some(a.as_str()),
                        id: None,
                    }));
                    inbox.put(Item::Refused { join });
                }
            }
            drop(on_its_way);
        });
        Flow::On
    }

    fn leave(&mut self, fields: &Fields) -> Flow {
        let Some(a) = id(fields, "a") else {
            return self.strike("leave needs an auction id a");
        };
        self.seats.retain(|s| s.auction != a);
        Flow::On
    }

    /// The viewer's hash: of the user id, or of the address for an anonymous viewer.
    fn who(&self) -> u64 {
        let name = self.user.as_ref().map(|user| user.id.as_str().to_owned());
        presence::number_of(&name.unwrap_or_else(|| self.peer.to_string()))
    }

    /// The slow path for maximum bids and invalid ones, which still get a response under their own id.
    fn any_bid(&mut self, fields: &Fields) -> Flow {
        let (Some(a), Some(id)) = (id(fields, "a"), id(fields, "id")) else {
            return self.strike("bid needs an auction id a, an id and an amount");
        };
        let amount = match fields
            .get("amount")
            .map(|v| serde_json::from_value::<Amount>(v.clone()))
        {
            Some(Ok(Amount::Is(amount))) => Ok(amount),
            Some(Ok(Amount::TooBig)) => Err(Problem::reason(Reason::TooBig)),
            Some(Err(error)) => Err(Problem::reason(Reason::Invalid).because(error.to_string())),
            None => Err(Problem::reason(Reason::Invalid).because("amount is missing")),
        };
        let sent = whole(fields, "sent");
        let odd = || Problem::reason(Reason::Invalid).because("sent is a whole number");
        let amount = amount.and_then(|amount| sent.map(|_| amount).map_err(|()| odd()));
        let action = match fields.get("max") {
            None | Some(Value::Bool(false)) => amount.map(|amount| Action::Bid { amount }),
            Some(Value::Bool(true)) => amount.map(crate::edge::max_bid),
            Some(_) => Err(Problem::reason(Reason::Invalid).because("max is true or false")),
        };
        self.bid(a, id, action, sent.unwrap_or_default().map(Stamp))
    }

    fn bid(&mut self, a: AuctionId, id: Id, action: Result<Action, Problem>, first_sent: Option<Stamp>) -> Flow {
        let admitted = action.and_then(|action| Ok((action, self.admit_bid()?)));
        let (action, (actor, on_its_way)) = match admitted {
            Ok(admitted) => admitted,
            Err(problem) => {
                self.inbox.push_own(verdict(&a, &id, Err(problem)));
                return Flow::On;
            }
        };
        let command = Command {
            auction: a,
            actor,
            id: Some(id.clone()),
            first_sent,
            action,
        };
        if let Some(settled) = self.state.settled(&command) {
            let settled = verdict(&command.auction, &id, Ok(VerdictBody::from(&settled)));
            self.inbox.push_own(settled);
            return Flow::On;
        }
        let (state, inbox) = (&self.state, &self.inbox);
        let bidder = self.bidder.get_or_insert_with(|| bidder(state.clone(), inbox.clone()));
        if let Err(full) = bidder.try_send((id, command, on_its_way)) {
            let (id, command, _) = full.into_inner();
            self.inbox
                .push_own(verdict(&command.auction, &id, Err(Problem::rate(1_000))));
        }
        Flow::On
    }

    /// The authenticated user. Checks expiry, because a frame can arrive before the timer closes the connection.
    fn signed(&self) -> Result<&User, Problem> {
        let user = self
            .user
            .as_ref()
            .ok_or_else(|| Problem::unsigned("say hello with a token first"))?;
        if self.state.tokens.is_over(user) {
            return Err(Problem::unsigned("the token has expired"));
        }
        Ok(user)
    }

    fn admit_bid(&self) -> Result<(Actor, OnItsWay), Problem> {
        let user = self.signed()?;
        self.state.limit_bid(user)?;
        let max = self.state.options.socket_bids_max;
        let on_its_way = OnItsWay::begin(&self.inbox.bids, max).ok_or_else(|| Problem::rate(1_000))?;
        Ok((user.actor(), on_its_way))
    }

    /// Counts a reaction if the connection has joined the auction. Needs no authentication.
    fn react(&mut self, fields: &Fields) -> Flow {
        let kind = fields.get("kind").and_then(Value::as_str);
        let kind = FEELINGS.iter().position(|known| Some(*known) == kind);
        let (Some(a), Some(kind)) = (id(fields, "a"), kind) else {
            return self.strike("react needs an auction id a, and a kind: heart, clap, fire or wow");
        };
        let seated = self.seats.iter().find(|seated| seated.auction == a);
        if let Some(seat) = seated.and_then(|seated| seated.seat.as_ref()) {
            seat.room().felt(kind);
        }
        Flow::On
    }

    fn chat(&mut self, fields: &Fields) -> Flow {
        let (Some(a), Some(id), Some(text)) = (
            id(fields, "a"),
            id(fields, "id"),
            fields.get("text").and_then(Value::as_str),
        ) else {
            return self.strike("chat needs an auction id a, an id and a text");
        };
        let user = match self.signed() {
            Ok(user) => user,
            Err(problem) => {
                self.refuse(Some(&a), Some(&id), problem);
                return Flow::On;
            }
        };
        if text.chars().count() > crate::chat::TEXT_MAX {
            self.refuse(
                Some(&a),
                Some(&id),
                Problem::reason(Reason::Invalid).because("at most 300 characters"),
            );
            return Flow::On;
        }
        let line = ChatLine {
            chat_epoch: 0,
            cseq: 0,
            from: user.id.clone(),
            name: user.name.clone(),
            id: id.clone(),
            text: text.to_owned(),
            act: None,
            loud: false,
            at_ms: 0,
        };
        let (state, inbox) = (&self.state, &self.inbox);
        let speaker = self
            .speaker
            .get_or_insert_with(|| speaker(state.clone(), inbox.clone()));
        if speaker.try_send((a.clone(), line)).is_err() {
            self.refuse(Some(&a), Some(&id), Problem::rate(1_000));
        }
        Flow::On
    }
}

/// Spawns the task that runs all of a session's bids concurrently, which is cheaper than a task per bid. It is separate
/// from the session, so that a client that stops reading cannot hold admission permits. It ends after the session's
/// last verdict.
fn bidder(state: Arc<State>, inbox: Arc<Inbox>) -> mpsc::Sender<(Id, Command, OnItsWay)> {
    let (bids, mut coming) = mpsc::channel::<(Id, Command, OnItsWay)>(state.options.socket_bids_max.max(1));
    tokio::spawn(async move {
        let mut under_way = FuturesUnordered::new();
        let mut open = true;
        while open || !under_way.is_empty() {
            tokio::select! {
                bid = coming.recv(), if open => match bid {
                    Some((id, command, on_its_way)) => under_way.push(judged(&state, id, command, on_its_way)),
                    None => open = false,
                },
                Some(frame) = under_way.next() => inbox.push(frame),
            }
        }
    });
    bids
}

/// Submits one bid and returns its verdict frame.
async fn judged(state: &Arc<State>, id: Id, command: Command, on_its_way: OnItsWay) -> Utf8Bytes {
    let a = command.auction.clone();
    let outcome = state.bid(command, None).await;
    let frame = verdict(&a, &id, outcome.map(|v| VerdictBody::from(&v)));
    drop(on_its_way);
    frame
}

/// Spawns the task that posts a session's chat messages one at a time, to keep their order. It ends with the session.
fn speaker(state: Arc<State>, inbox: Arc<Inbox>) -> mpsc::Sender<(AuctionId, ChatLine)> {
    let (lines, mut waiting) = mpsc::channel::<(AuctionId, ChatLine)>(state.options.socket_chats_max.max(1));
    tokio::spawn(async move {
        while let Some((a, line)) = waiting.recv().await {
            let id = line.id.clone();
            if let Err(problem) = state.chat(&a, line).await {
                inbox.push(encode(&Say::Problem {
                    problem,
                    a: Some(a.as_str()),
                    id: Some(id.as_str()),
                }));
            }
        }
    });
    lines
}

/// Authorizes the viewer, subscribes to the room and returns the initial frames.
async fn enter(
    state: &Arc<State>,
    a: &AuctionId,
    (user, who): (Option<(Id, Rights)>, u64),
    from: Option<Position>,
    inbox: &Inbox,
) -> Result<(Box<super::Seat>, Vec<Utf8Bytes>), Problem> {
    let interest: Interest = state.rooms.enter(state, a).await?;
    let may = |view: &AuctionView| may_see(view, user.as_ref().map(|(id, rights)| (id, *rights)));
    if interest.room().private().is_some_and(|view| may(&view).is_err()) {
        // The room's view may be stale, so confirm at the leader.
        interest.room().viewed(state.let_in(a, Freshness::Linear, may).await?);
    }
    let start = interest.room().start(from).await?;
    Ok((
        Box::new(interest.seat(inbox.wake.clone(), start.cursor, who)),
        start.frames,
    ))
}

fn verdict(a: &AuctionId, id: &Id, outcome: Result<VerdictBody, Problem>) -> Utf8Bytes {
    let (verdict, problem) = match outcome {
        Ok(verdict) => (Some(verdict), None),
        Err(problem) => (None, Some(problem)),
    };
    encode(&Say::Verdict {
        a: a.as_str(),
        id: id.as_str(),
        verdict,
        problem,
    })
}

/// The zero-copy fast path for ordinary bids, which dominate under load. `None` selects the slow path.
fn plain_bid(text: &str) -> Option<(AuctionId, Id, Money, Option<Stamp>)> {
    #[derive(serde::Deserialize)]
    struct Frame<'a> {
        t: &'a str,
        a: &'a str,
        id: &'a str,
        amount: Money,
        sent: Option<u64>,
        /// Any value selects the slow path.
        max: Option<serde::de::IgnoredAny>,
    }
    let frame: Frame<'_> = serde_json::from_str(text).ok()?;
    let sound = frame.t == "bid" && frame.amount <= MONEY_MAX && frame.max.is_none();
    let (a, id) = (Id::parse(frame.a)?, Id::parse(frame.id)?);
    sound.then_some((a, id, frame.amount, frame.sent.map(Stamp)))
}

fn id(fields: &Fields, key: &str) -> Option<Id> {
    fields.get(key).and_then(Value::as_str).and_then(Id::parse)
}

/// An optional unsigned integer field. `Err` if it has another type.
fn whole(fields: &Fields, key: &str) -> Result<Option<u64>, ()> {
    match fields.get(key) {
        None | Some(Value::Null) => Ok(None),
        Some(value) => value.as_u64().map(Some).ok_or(()),
    }
}
