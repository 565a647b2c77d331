//! Parses and handles client frames.
//!
//! Frames are read field by field from untyped JSON, so that a bid with an invalid amount still gets a response under
//! its own id. A malformed frame counts as a strike, and too many strikes close the connection.

use super::{
    Close, Flow, Joined, Session, SocketState,
    reply_queue::{InFlightGuard, Reply, ReplyQueue},
    shows::{self, JoinRole},
};
use crate::{
    auctions::{dispatch::VerdictReceiver, submit::max_bid},
    auth::{
        User,
        visibility::{authorize_read, authorize_view},
    },
    dto::{Amount, REACTIONS, VerdictBody},
    frames::{ServerFrame, encode},
    http::problem::{EdgeCode, Problem},
    ports::{ChatMessage, Freshness},
    presence,
    room::{Mode, RoomGuard, StartPoint, audience::Viewer},
    util::ids::is_show,
};
use auction::{
    Action, Actor, AuctionId, AuctionView, Command, FeedPosition, Id, Money, Reason, Rights, ShardTime, Verdict,
    money::MONEY_MAX,
};
use axum::extract::ws::Utf8Bytes;
use serde_json::{Map, Value};
use std::sync::Arc;
use tokio::sync::mpsc;

type Fields = Map<String, Value>;

impl Session {
    pub(super) fn handle_frame(&mut self, text: &str) -> Flow {
        if text.len() > self.state.options.frame_max {
            let problem = Problem::edge(EdgeCode::TooLarge).with_detail("a frame may have at most 4 KiB");
            self.send(&ServerFrame::Problem {
                problem,
                a: None,
                id: None,
            });
            return Flow::Close(Close::Malformed);
        }
        if let Some((a, id, amount, sent)) = parse_plain_bid(text) {
            return self.bid(a, id, Ok(Action::Bid { amount }), sent);
        }
        let fields = match serde_json::from_str::<Value>(text) {
            Ok(Value::Object(fields)) => fields,
            Ok(_) => return self.strike("a frame must be a JSON object"),
            Err(error) => return self.strike(&error.to_string()),
        };
        match fields.get("t").and_then(Value::as_str) {
            Some("ping") => self.ping(&fields),
            Some("hello") => self.hello(&fields),
            Some("join") => self.join(&fields),
            Some("leave") => self.leave(&fields),
            Some("watch") => self.set_watch(&fields, true),
            Some("unwatch") => self.set_watch(&fields, false),
            Some("bid") => self.slow_bid(&fields),
            Some("chat") => self.chat(&fields),
            Some("capture") => self.capture(&fields),
            Some("latency" | "seen") => self.record_latency(&fields),
            Some("react") => self.react(&fields),
            _ => self.strike(
                "t must be one of hello, join, leave, watch, unwatch, bid, chat, react, ping, capture, latency",
            ),
        }
    }

    /// Reports a malformed frame, and closes the connection after too many.
    pub(super) fn strike(&mut self, detail: &str) -> Flow {
        let problem = Problem::edge(EdgeCode::BadRequest).with_detail(detail);
        self.send(&ServerFrame::Problem {
            problem,
            a: None,
            id: None,
        });
        self.strikes += 1;
        if self.strikes > self.state.options.strikes_max {
            Flow::Close(Close::Malformed)
        } else {
            Flow::Continue
        }
    }

    fn refuse(&self, a: Option<&AuctionId>, id: Option<&Id>, problem: Problem) {
        self.send(&ServerFrame::Problem {
            problem,
            a: a.map(Id::as_str),
            id: id.map(Id::as_str),
        });
    }

    fn ping(&mut self, fields: &Fields) -> Flow {
        match fields.get("c") {
            Some(Value::Number(c)) => {
                self.send(&ServerFrame::Pong {
                    c,
                    s: self.state.uptime.fractional_ms(),
                });
                Flow::Continue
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
                let is_other_user = self.user.as_ref().is_some_and(|old| old.id != user.id);
                self.user = Some(user);
                let viewer = self.viewer();
                for subscription in self.joined.iter_mut().filter_map(|joined| joined.subscription.as_mut()) {
                    subscription.identify(viewer);
                }
                self.greet();
                if is_other_user {
                    self.rebind_watches();
                }
                Flow::Continue
            }
            Err(why) => {
                tracing::debug!(%why, "rejected a token");
                self.refuse(None, None, Problem::unauthenticated(&why.to_string()));
                Flow::Close(Close::Token)
            }
        }
    }

    fn join(&mut self, fields: &Fields) -> Flow {
        let Some(a) = room_id(fields) else {
            return self.strike("join needs an auction id a, or a show id show");
        };
        let from = match (optional_u64(fields, "epoch"), optional_u64(fields, "offset")) {
            (Ok(Some(epoch)), Ok(Some(offset))) => Some(FeedPosition { epoch, offset }),
            (Ok(_), Ok(_)) => None,
            _ => return self.strike("epoch and offset must be unsigned integers"),
        };
        let Some(mode) = join_mode(fields) else {
            return self.strike("mode must be events or state");
        };
        self.leave_room(&a);
        let joins_max = self.state.options.joins_max;
        // Pending joins count too, even for auctions that the client has left, because each holds a task.
        let in_flight = InFlightGuard::begin(&self.replies.joins, joins_max).filter(|_| self.joined.len() < joins_max);
        let Some(in_flight) = in_flight else {
            self.refuse(
                Some(&a),
                None,
                Problem::reason(Reason::Rate).with_detail("too many auctions on one socket"),
            );
            return Flow::Continue;
        };
        self.joins += 1;
        // Most sockets join one auction.
        self.joined.reserve_exact(1);
        self.joined.push(Joined {
            auction: a.clone(),
            join: self.joins,
            mode,
            is_background: fields.get("background").and_then(Value::as_bool) == Some(true),
            subscription: None,
            role: JoinRole::Direct,
        });
        let (state, replies, join) = (self.state.clone(), self.replies.clone(), self.joins);
        let user = self.user.as_ref().map(|u| (u.id.clone(), u.rights));
        let (wants_show, resume) = (is_show(&a) || !fields.contains_key("a"), id(fields, "lot").zip(from));
        tokio::spawn(async move {
            let entered = if wants_show {
                Box::pin(shows::enter_show(&state, &replies, join, &a, resume)).await
            } else {
                enter(&state, &a, user, from, mode).await
            };
            match entered {
                Ok((guard, start)) => replies.push_reply(Reply::Joined { join, guard, start }),
                Err(problem) => refuse_join(&state, &replies, join, &a, problem).await,
            }
            drop(in_flight);
        });
        Flow::Continue
    }

    fn leave(&mut self, fields: &Fields) -> Flow {
        let Some(a) = room_id(fields) else {
            return self.strike("leave needs an auction id a, or a show id show");
        };
        self.leave_room(&a);
        Flow::Continue
    }

    pub(super) fn viewer(&self) -> Viewer {
        match &self.user {
            Some(user) => Viewer::User(presence::viewer_hash(user.id.as_str())),
            None => Viewer::Anonymous(presence::viewer_hash(&self.peer.to_string())),
        }
    }

    /// The slow path for maximum bids and invalid ones, which still get a response under their own id.
    fn slow_bid(&mut self, fields: &Fields) -> Flow {
        let (Some(a), Some(id)) = (id(fields, "a"), id(fields, "id")) else {
            return self.strike("bid needs an auction id a, an id and an amount");
        };
        let amount = match fields
            .get("amount")
            .map(|v| serde_json::from_value::<Amount>(v.clone()))
        {
            Some(Ok(Amount::Valid(amount))) => Ok(amount),
            Some(Ok(Amount::TooBig)) => Err(Problem::reason(Reason::TooBig)),
            Some(Err(error)) => Err(Problem::reason(Reason::Invalid).with_detail(error.to_string())),
            None => Err(Problem::reason(Reason::Invalid).with_detail("amount is missing")),
        };
        let sent = optional_u64(fields, "sent");
        let invalid = || Problem::reason(Reason::Invalid).with_detail("sent must be an unsigned integer");
        let amount = amount.and_then(|amount| sent.map(|_| amount).map_err(|()| invalid()));
        let action = match fields.get("max") {
            None | Some(Value::Bool(false)) => amount.map(|amount| Action::Bid { amount }),
            Some(Value::Bool(true)) => amount.map(max_bid),
            Some(_) => Err(Problem::reason(Reason::Invalid).with_detail("max must be true or false")),
        };
        self.bid(a, id, action, sent.unwrap_or_default().map(ShardTime))
    }

    fn bid(&mut self, a: AuctionId, id: Id, action: Result<Action, Problem>, first_sent: Option<ShardTime>) -> Flow {
        let admitted = action.and_then(|action| Ok((action, self.admit_bid()?)));
        let (action, (actor, in_flight)) = match admitted {
            Ok(admitted) => admitted,
            Err(problem) => {
                self.replies.push_without_wake(verdict(&a, &id, Err(problem)));
                return Flow::Continue;
            }
        };
        let command = Command {
            auction: a,
            actor,
            id: Some(id.clone()),
            first_sent,
            action,
        };
        if let Some(local) = self.state.submitter.local_verdict(&command) {
            let local = verdict(&command.auction, &id, Ok(VerdictBody::from(&local)));
            self.replies.push_without_wake(local);
            return Flow::Continue;
        }
        let replies = self.replies.clone();
        self.state.bids.send(command, SocketBid { id, replies, in_flight });
        Flow::Continue
    }

    /// The authenticated user. Checks expiry, because a frame can arrive before the timer closes the connection.
    fn authenticated_user(&self) -> Result<&User, Problem> {
        let user = self
            .user
            .as_ref()
            .ok_or_else(|| Problem::unauthenticated("send hello with a token first"))?;
        if self.state.tokens.is_expired_or_revoked(user) {
            return Err(Problem::unauthenticated("the token has expired"));
        }
        Ok(user)
    }

    fn admit_bid(&self) -> Result<(Actor, InFlightGuard), Problem> {
        let user = self.authenticated_user()?;
        self.state.limits.check_bid(user)?;
        let max = self.state.options.socket_bids_max;
        let in_flight = InFlightGuard::begin(&self.replies.bids, max).ok_or_else(|| Problem::rate(1_000))?;
        Ok((user.actor(), in_flight))
    }

    /// Counts a reaction if the connection has joined the auction. Needs no authentication.
    fn react(&mut self, fields: &Fields) -> Flow {
        let kind = fields.get("kind").and_then(Value::as_str);
        let kind = REACTIONS.iter().position(|known| Some(*known) == kind);
        let (Some(a), Some(kind)) = (room_id(fields).map(|a| self.chat_room(a)), kind) else {
            return self.strike("react needs an auction id a, and a kind: heart, clap, fire or wow");
        };
        let entry = self.joined.iter().find(|entry| entry.auction == a);
        if let Some(subscription) = entry.and_then(|entry| entry.subscription.as_ref()) {
            subscription.room().add_reaction(kind);
        }
        Flow::Continue
    }

    fn chat(&mut self, fields: &Fields) -> Flow {
        let (Some(a), Some(id), Some(text)) = (
            room_id(fields).map(|a| self.chat_room(a)),
            id(fields, "id"),
            fields.get("text").and_then(Value::as_str),
        ) else {
            return self.strike("chat needs an auction id a, an id and a text");
        };
        let user = match self.authenticated_user() {
            Ok(user) => user,
            Err(problem) => {
                self.refuse(Some(&a), Some(&id), problem);
                return Flow::Continue;
            }
        };
        if text.chars().count() > crate::chat::TEXT_MAX {
            self.refuse(
                Some(&a),
                Some(&id),
                Problem::reason(Reason::Invalid).with_detail("at most 300 characters"),
            );
            return Flow::Continue;
        }
        let message = ChatMessage {
            chat_epoch: 0,
            cseq: 0,
            from: user.id.clone(),
            name: user.name.clone(),
            id: id.clone(),
            text: text.to_owned(),
            event: None,
            is_announcement: false,
            at_ms: 0,
        };
        let (state, replies) = (&self.state, &self.replies);
        let chat_sender = self
            .chat_sender
            .get_or_insert_with(|| spawn_chat_task(state.clone(), replies.clone()));
        if chat_sender.try_send((a.clone(), message)).is_err() {
            self.refuse(Some(&a), Some(&id), Problem::rate(1_000));
        }
        Flow::Continue
    }
}

/// The session's end of a bid in flight.
pub(crate) struct SocketBid {
    id: Id,
    replies: Arc<ReplyQueue>,
    in_flight: InFlightGuard,
}

impl VerdictReceiver for SocketBid {
    fn receive(self, bid: &Command, outcome: Result<Verdict, Problem>) {
        let frame = verdict(&bid.auction, &self.id, outcome.map(|v| VerdictBody::from(&v)));
        // The client may bid again as soon as it has the verdict.
        drop(self.in_flight);
        self.replies.push(frame);
    }
}

/// Spawns the task that posts a session's chat messages one at a time, to keep their order. It ends with the session.
fn spawn_chat_task(state: Arc<SocketState>, replies: Arc<ReplyQueue>) -> mpsc::Sender<(AuctionId, ChatMessage)> {
    let (messages, mut waiting) = mpsc::channel::<(AuctionId, ChatMessage)>(state.options.socket_chats_max.max(1));
    tokio::spawn(async move {
        while let Some((a, message)) = waiting.recv().await {
            let id = message.id.clone();
            if let Err(problem) = state.chat.post(&a, message).await {
                replies.push(encode(&ServerFrame::Problem {
                    problem,
                    a: Some(a.as_str()),
                    id: Some(id.as_str()),
                }));
            }
        }
    });
    messages
}

/// Authorizes the viewer and returns the room and the starting point.
pub(super) async fn enter(
    state: &Arc<SocketState>,
    a: &AuctionId,
    user: Option<(Id, Rights)>,
    from: Option<FeedPosition>,
    mode: Mode,
) -> Result<(RoomGuard, StartPoint), Problem> {
    let guard: RoomGuard = state.rooms.enter(a).await?;
    let check = |view: &AuctionView| authorize_view(view, user.as_ref().map(|(id, rights)| (id, *rights)));
    if guard.room().private_view().is_some_and(|view| check(&view).is_err()) {
        // The room's view may be stale, so confirm at the leader.
        guard
            .room()
            .cache_view(authorize_read(&state.routes, a, Freshness::Linearizable, check).await?);
    }
    let start = guard.room().start(from, mode).await?;
    Ok((guard, start))
}

/// Reports a failed join. A waiting lot is a private draft, so its viewer first learns which show to join instead.
async fn refuse_join(state: &SocketState, replies: &ReplyQueue, join: u64, a: &AuctionId, problem: Problem) {
    if problem.code == Reason::NotOpen.code()
        && let Some(frame) = state.rooms.lot_frame(a).await
    {
        replies.push(frame);
    }
    replies.push(encode(&ServerFrame::Problem {
        problem,
        a: Some(a.as_str()),
        id: None,
    }));
    replies.push_reply(Reply::Refused { join });
}

fn verdict(a: &AuctionId, id: &Id, outcome: Result<VerdictBody, Problem>) -> Utf8Bytes {
    let (verdict, problem) = match outcome {
        Ok(verdict) => (Some(verdict), None),
        Err(problem) => (None, Some(problem)),
    };
    encode(&ServerFrame::Verdict {
        a: a.as_str(),
        id: id.as_str(),
        verdict,
        problem,
    })
}

/// The zero-copy fast path for ordinary bids, which dominate under load. `None` selects the slow path.
fn parse_plain_bid(text: &str) -> Option<(AuctionId, Id, Money, Option<ShardTime>)> {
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
    let valid = frame.t == "bid" && frame.amount <= MONEY_MAX && frame.max.is_none();
    let (a, id) = (Id::parse(frame.a)?, Id::parse(frame.id)?);
    valid.then_some((a, id, frame.amount, frame.sent.map(ShardTime)))
}

fn join_mode(fields: &Fields) -> Option<Mode> {
    match fields.get("mode") {
        None | Some(Value::Null) => Some(Mode::Events),
        Some(mode) if mode == "events" => Some(Mode::Events),
        Some(mode) if mode == "state" => Some(Mode::State),
        Some(_) => None,
    }
}

/// The auction or show that a frame addresses.
fn room_id(fields: &Fields) -> Option<Id> {
    id(fields, "a").or_else(|| id(fields, "show"))
}

fn id(fields: &Fields, key: &str) -> Option<Id> {
    fields.get(key).and_then(Value::as_str).and_then(Id::parse)
}

/// An optional unsigned integer field. `Err` if it has another type.
fn optional_u64(fields: &Fields, key: &str) -> Result<Option<u64>, ()> {
    match fields.get(key) {
        None | Some(Value::Null) => Ok(None),
        Some(value) => value.as_u64().map(Some).ok_or(()),
    }
}
