//! Handles client frames. A malformed frame counts as a strike, and too many strikes close the connection.

use super::{
    Close, Flow, Joined, Session, SocketState,
    command::{self, BidCommand, ClientCommand, JoinCommand},
    reply_queue::{InFlightGuard, Reply, ReplyQueue},
    shows::{self, JoinRole},
};
use admission::Class;
use auction::{Action, Actor, AuctionId, AuctionView, Command, FeedPosition, Id, Reason, Verdict};
use axum::extract::ws::Utf8Bytes;
use router_auth::{
    VerifiedToken,
    text::{CleanText, generated_name::visible_or_substitute},
    visibility::{authorize_read, authorize_view},
};
use router_core::{
    dto::{VerdictBody, verdict_body},
    frames::{ServerFrame, encode},
    http::problem::{EdgeCode, Problem},
    ports::{ChatMessage, Freshness},
    presence,
};
use router_live::{
    auctions::{dispatch::VerdictReceiver, submit::max_bid},
    chat::names::{self, RoomRole},
    room::{Mode, Room, RoomGuard, StartPoint, audience::Viewer},
};
use site_types::ids::RoomId;
use std::{sync::Arc, time::Duration};
use tokio::sync::mpsc;

/// Chat messages that one socket may have waiting.
const QUEUED_CHATS_MAX: usize = 8;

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
        match command::parse(text) {
            Ok(ClientCommand::Ping(c)) => self.ping(&c),
            Ok(ClientCommand::Hello { token }) => self.hello(&token),
            Ok(ClientCommand::Join(join)) => self.join(join),
            Ok(ClientCommand::Leave(a)) => {
                self.leave_room(&a);
                Flow::Continue
            }
            Ok(ClientCommand::Watch { target, is_wanted }) => self.set_watch(target, is_wanted),
            Ok(ClientCommand::Bid(bid)) => self.bid(bid),
            Ok(ClientCommand::Chat { room, id, text }) => self.chat(room, id, text),
            Ok(ClientCommand::Capture { media }) => self.capture(&media),
            Ok(ClientCommand::Latency { legs }) => self.record_latency(&legs),
            Ok(ClientCommand::React { room, kind }) => self.react(room, kind),
            Err(detail) => self.strike(&detail),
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

    fn ping(&mut self, c: &serde_json::Number) -> Flow {
        let s = self.state.uptime.fractional_ms();
        let reservation = self.user.as_ref().and_then(|user| {
            let mut auctions = self.joined.iter().map(|joined| &joined.auction);
            let bidder = self.state.tokens.bidder(user);
            self.state.submitter.reservation_time(&bidder, &mut auctions)
        });
        self.send(&ServerFrame::Pong {
            c,
            s,
            reserve_ms: reservation.map(|time| time.as_millis() as u32),
        });
        Flow::Continue
    }

    fn hello(&mut self, token: &str) -> Flow {
        match self.state.tokens.verify(token) {
            Ok(user) => {
                let is_other_user = self.user.as_ref().is_some_and(|old| old.id != user.id);
                let is_first_user = self.user.is_none();
                self.user = Some(user);
                let viewer = self.viewer();
                for subscription in self.joined.iter_mut().filter_map(|joined| joined.subscription.as_mut()) {
                    subscription.identify(viewer);
                }
                self.greet();
                if is_other_user {
                    self.rebind_watches();
                }
                self.push_viewer_state(|_| is_first_user || is_other_user);
                self.follow_notices(|_| is_first_user || is_other_user);
                Flow::Continue
            }
            Err(why) => {
                tracing::debug!(%why, "rejected a token");
                self.refuse(None, None, Problem::unauthenticated(&why.to_string()));
                Flow::Close(Close::Token)
            }
        }
    }

    fn join(&mut self, request: JoinCommand) -> Flow {
        let JoinCommand {
            room: a,
            wants_show,
            accepts_deltas,
            lot,
            from,
            options,
        } = request;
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
            options,
            subscription: None,
            viewer_state: None,
            notices: None,
            role: JoinRole::Direct,
        });
        let (state, replies, join) = (self.state.clone(), self.replies.clone(), self.joins);
        let user = self.user.clone();
        let resume = lot.zip(from);
        let upgrade_slot = self.upgrade_slot.take();
        tokio::spawn(async move {
            let _slot = match upgrade_slot {
                Some(slot) => slot,
                None => match state.admission.admit(Class::Read).await {
                    Ok(slot) => Arc::new(slot),
                    Err(busy) => return refuse_join(&state, &replies, join, &a, busy.into()).await,
                },
            };
            let entered = if wants_show {
                Box::pin(shows::enter_show(&state, &replies, join, &a, resume, accepts_deltas)).await
            } else {
                enter(&state, &a, user, from, options.mode).await
            };
            match entered {
                Ok((guard, start)) => replies.push_reply(Reply::Joined { join, guard, start }),
                Err(problem) => refuse_join(&state, &replies, join, &a, problem).await,
            }
            drop(in_flight);
        });
        Flow::Continue
    }

    pub(super) fn viewer(&self) -> Viewer {
        match &self.user {
            Some(user) => Viewer::User(presence::viewer_hash(user.id.as_str())),
            None => Viewer::Anonymous(presence::viewer_hash(&self.peer.to_string())),
        }
    }

    fn bid(&mut self, bid: BidCommand) -> Flow {
        let BidCommand {
            auction: a,
            id,
            amount,
            is_max,
            first_sent,
        } = bid;
        let action = amount.map(|amount| {
            if is_max {
                max_bid(amount)
            } else {
                Action::Bid { amount }
            }
        });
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
        let destination = self.user.as_ref().and_then(|user| user.ships_to.clone());
        if let Some(local) = self.state.submitter.local_verdict(&command, destination.as_ref()) {
            let local = verdict(&command.auction, &id, Ok(verdict_body(&local)));
            self.replies.push_without_wake(local);
            return Flow::Continue;
        }
        let replies = self.replies.clone();
        self.state
            .bids
            .send(command, destination.as_ref(), SocketBid { id, replies, in_flight });
        Flow::Continue
    }

    /// The authenticated user. Checks expiry, because a frame can arrive before the timer closes the connection.
    fn authenticated_user(&self) -> Result<&VerifiedToken, Problem> {
        let user = self
            .user
            .as_ref()
            .ok_or_else(|| Problem::unauthenticated("send hello with a token first"))?;
        if self.state.tokens.is_expired_or_revoked(&user.id, user.expires_at_ms) {
            return Err(Problem::unauthenticated("the token has expired"));
        }
        Ok(user)
    }

    fn admit_bid(&self) -> Result<(Actor, InFlightGuard), Problem> {
        let user = self.authenticated_user()?;
        self.state.limits.check_bid(&user.id)?;
        let max = self.state.options.socket_bids_max;
        let in_flight = InFlightGuard::begin(&self.replies.bids, max).ok_or_else(|| Problem::rate(1_000))?;
        Ok((self.state.tokens.bidder(user), in_flight))
    }

    /// Counts a reaction if the connection has joined the auction. Needs no authentication.
    fn react(&mut self, room: Id, kind: usize) -> Flow {
        let a = self.chat_room(room);
        let entry = self.joined.iter().find(|entry| entry.auction == a);
        if let Some(subscription) = entry.and_then(|entry| entry.subscription.as_ref()) {
            subscription.room().add_reaction(kind);
        }
        Flow::Continue
    }

    fn chat(&mut self, room: Id, id: Id, text: String) -> Flow {
        let a = self.chat_room(room);
        let user = match self.authenticated_user() {
            Ok(user) => user,
            Err(problem) => {
                self.refuse(Some(&a), Some(&id), problem);
                return Flow::Continue;
            }
        };
        let text = CleanText::new(&text).into_string();
        if text.chars().count() > router_ephemeral::chat::TEXT_MAX {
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
            text,
            event: None,
            is_announcement: false,
            at_ms: 0,
        };
        let queued = QueuedChat {
            room: a.clone(),
            sender: user.clone(),
            message,
        };
        let (state, replies) = (&self.state, &self.replies);
        let chat_sender = self
            .chat_sender
            .get_or_insert_with(|| spawn_chat_task(state.clone(), replies.clone()));
        if chat_sender.try_send(queued).is_err() {
            self.refuse(Some(&a), Some(&id), Problem::rate(1_000));
        }
        Flow::Continue
    }
}

/// The session's end of a bid in flight.
pub struct SocketBid {
    id: Id,
    replies: Arc<ReplyQueue>,
    in_flight: InFlightGuard,
}

impl VerdictReceiver for SocketBid {
    fn receive(self, bid: &Command, outcome: Result<Verdict, Problem>) {
        let frame = verdict(&bid.auction, &self.id, outcome.map(|v| verdict_body(&v)));
        // The client may bid again as soon as it has the verdict.
        drop(self.in_flight);
        self.replies.push(frame);
    }
}

/// A chat message that waits for the session's earlier ones.
pub(super) struct QueuedChat {
    room: AuctionId,
    sender: VerifiedToken,
    message: ChatMessage,
}

/// Spawns the task that posts a session's chat messages one at a time, to keep their order. It ends with the session.
fn spawn_chat_task(state: Arc<SocketState>, replies: Arc<ReplyQueue>) -> mpsc::Sender<QueuedChat> {
    let (messages, mut waiting) = mpsc::channel::<QueuedChat>(QUEUED_CHATS_MAX);
    tokio::spawn(async move {
        while let Some(QueuedChat { room, sender, message }) = waiting.recv().await {
            let id = message.id.clone();
            let post = async {
                let _slot = state.admission.admit(Class::Read).await?;
                state
                    .chat
                    .post(&room, message, authorize_chat(&state, &room, sender))
                    .await
            };
            let received = state.rooms.get(&room).and_then(|room| room.chat_position());
            let posted = post.await;
            let (a, id) = (room.as_str(), id.as_str());
            match posted {
                // The leader does not broadcast a repeat, and its sender has evidently missed the original.
                Ok(posted) if Some((posted.chat_epoch, posted.cseq)) <= received => {
                    replies.push(encode(&ServerFrame::Posted { a, id }));
                }
                // The broadcast is the confirmation, because a leader that fails now may have sent it to nobody.
                Ok(_) => {}
                Err(problem) => {
                    let (a, id) = (Some(a), Some(id));
                    replies.push(encode(&ServerFrame::Problem { problem, a, id }));
                }
            }
        }
    });
    messages
}

/// Only a user who may join a room may post in it. A show and an open public room need no request to the shard.
async fn authorize_chat(state: &SocketState, a: &AuctionId, sender: VerifiedToken) -> Result<CleanText, Problem> {
    let is_public = state.rooms.get(a).is_some_and(|room| room.is_public());
    if !is_public && !matches!(RoomId::of(a), RoomId::Show(_)) {
        Box::pin(visible_room(state, a, Some(sender.clone()))).await?;
    }
    Box::pin(check_name(state, a, sender)).await
}

/// Returns the name to post under. Refuses a sender who could pass for the seller or for staff.
async fn check_name(state: &SocketState, a: &AuctionId, sender: VerifiedToken) -> Result<CleanText, Problem> {
    let (joined, entered);
    let room: &Room = match state.rooms.get(a).filter(|room| room.seller().is_some()) {
        Some(room) => {
            joined = room;
            &joined
        }
        None => {
            entered = state.rooms.enter(a).await?;
            entered.room()
        }
    };
    let seller = room.seller().ok_or_else(|| Problem::edge(EdgeCode::Unavailable))?;
    let (mut role, mut seller_names) = (RoomRole::Seller, Vec::from_iter(room.seller_chat_name()));
    if sender.id != seller {
        let timeout = Duration::from_millis(state.options.node_timeout_ms);
        seller_names.extend(names::of_seller(&*state.rooms.users, &seller, timeout).await?);
        role = if room.is_chat_moderator(&sender.id) {
            RoomRole::Moderator
        } else {
            RoomRole::Viewer
        };
    }
    let site_name = state.chat.policy.site_name();
    let name = visible_or_substitute(&sender.id, &sender.name);
    let vetted = names::for_chat(&sender.id, &name, role, &seller_names, &site_name);
    if vetted == Err(EdgeCode::StaffName) && state.authorizer.confirm_staff(sender).await?.is_staff() {
        return Ok(name);
    }
    vetted.map_err(Problem::edge)
}

/// Authorizes the viewer and returns the room and the starting point.
pub(super) async fn enter(
    state: &Arc<SocketState>,
    a: &AuctionId,
    token: Option<VerifiedToken>,
    from: Option<FeedPosition>,
    mode: Mode,
) -> Result<(RoomGuard, StartPoint), Problem> {
    let guard = visible_room(state, a, token).await?;
    let start = guard.room().start(from, mode).await?;
    Ok((guard, start))
}

/// Enters the auction's room if the user may see the auction.
async fn visible_room(state: &SocketState, a: &AuctionId, token: Option<VerifiedToken>) -> Result<RoomGuard, Problem> {
    let guard: RoomGuard = state.rooms.enter(a).await?;
    if let Some(view) = guard.room().private_view() {
        let user = match token {
            Some(token) => Some(state.authorizer.confirm_staff(token).await?),
            None => None,
        };
        let check = |view: &AuctionView| authorize_view(view, user.as_ref().map(|user| (&user.id, user.rights)));
        if check(&view).is_err() {
            // The room's view may be stale, so confirm at the leader.
            let current = authorize_read(&state.routes, a, Freshness::Linearizable, check).await?;
            guard.room().cache_view(current);
        }
    }
    Ok(guard)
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
