//! Auction chat, sequenced by the leader of the auction's shard.
//!
//! A [`ChatRoom`] is one auction's chat. It numbers each message `(chat_epoch, cseq)`, keeps recent history and
//! deduplicates retries. It does no I/O and takes the time as an argument. The [`ChatRegistry`] holds a node's rooms
//! and their subscribers, and `node` serves it to the edges.
//!
//! Messages bypass the Raft log. A leader change starts a new `chat_epoch` and may lose the last second of messages.
//! The new leader loads history from Redis, or starts empty without it.
//!
//! Moderation settings are replicated in the shard and are checked before a message is sequenced. Deletions and changed
//! settings travel in the message stream as [`ChatAct`] events. Edges also report reactions and viewer counts here, and
//! the leader broadcasts the totals.

mod history_cache;
pub(crate) mod moderation;
pub mod word_filter;

use crate::{
    ports::{ChatAct, ChatLine, Felt},
    redis_state::Commons,
    room::presence::{Crowd, Others, Tally},
};
use auction::{AuctionId, Id, house::House};
use futures_util::{StreamExt, stream, stream::BoxStream};
use parking_lot::Mutex;
use std::{
    collections::{HashMap, VecDeque},
    sync::Arc,
    time::Instant,
};
use tokio::sync::broadcast;
use tokio_stream::wrappers::BroadcastStream;

/// Maximum message length in characters.
pub const TEXT_MAX: usize = 300;
/// Maximum display name length in characters.
pub const NAME_MAX: usize = 40;

/// Limits of chat rooms.
#[derive(Clone, Copy, Debug)]
pub struct DeskLimits {
    /// Messages kept for new subscribers and for deduplication.
    pub history: usize,
    /// Messages per sender within `window_ms`.
    pub per_window: usize,
    /// The sliding window of the per-sender limit.
    pub window_ms: u64,
    /// Messages per second in one room. More would be unreadable, and each goes to every viewer.
    pub room_per_s: usize,
    /// Senders tracked per room. If all of them are active, new senders are rate-limited.
    pub senders: usize,
    /// Rooms per node.
    pub desks: usize,
    /// Messages that a subscriber may lag before its stream ends. It then resubscribes and gets the history.
    pub follower_lag: usize,
}

impl Default for DeskLimits {
    fn default() -> DeskLimits {
        DeskLimits {
            history: 200,
            per_window: 10,
            window_ms: 10_000,
            room_per_s: 500,
            senders: 10_000,
            desks: 10_000,
            follower_lag: 256,
        }
    }
}

/// Why a message was rejected. Displays as the API error code.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ChatRefusal {
    /// Empty, too long, or with control characters.
    #[error("invalid")]
    Invalid,
    /// A rate limit was exceeded.
    #[error("rate")]
    Rate,
    /// The id was already used with a different text.
    #[error("dup_body")]
    DupBody,
    /// Slow mode is on and the sender posted too recently.
    #[error("slow")]
    Slow,
    /// The sender is muted.
    #[error("quiet")]
    Quiet,
    /// The message contains a banned word.
    #[error("word")]
    Word,
}

/// One auction's chat.
#[derive(Debug)]
pub struct Desk {
    limits: DeskLimits,
    epoch: u64,
    next: u64,
    lines: VecDeque<ChatLine>,
    /// Each sender's recent message times, oldest first.
    spoke: HashMap<Id, VecDeque<u64>>,
    /// Start of the current one-second window and the messages accepted in it.
    second: (u64, usize),
}

impl Desk {
    /// An empty room. `epoch` must never have been used for this auction, like a Raft term or a start time.
    #[must_use]
    pub fn new(epoch: u64, limits: DeskLimits) -> Desk {
        Desk {
            limits,
            epoch,
            next: 1,
            lines: VecDeque::new(),
            spoke: HashMap::new(),
            second: (0, 0),
        }
    }

    /// A room with history from earlier epochs, oldest first.
    #[must_use]
    pub fn recalling(epoch: u64, limits: DeskLimits, before: Vec<ChatLine>) -> Desk {
        let skip = before.len().saturating_sub(limits.history);
        Desk {
            lines: before.into_iter().skip(skip).collect(),
            ..Desk::new(epoch, limits)
        }
    }

    /// Validates and sequences a message at monotonic time `now_ms`. A retry keeps its original number. The flag is
    /// true if the message is new and must be broadcast.
    pub fn say(&mut self, line: ChatLine, now_ms: u64, rules: &Rules) -> Result<(ChatLine, bool), ChatRefusal> {
        let text = clean(&line.text, TEXT_MAX).ok_or(ChatRefusal::Invalid)?;
        let name = clean(&line.name, NAME_MAX).ok_or(ChatRefusal::Invalid)?;
        if let Some(old) = self.lines.iter().rev().find(|l| l.from == line.from && l.id == line.id) {
            return if old.text == text {
                Ok((old.clone(), false))
            } else {
                Err(ChatRefusal::DupBody)
            };
        }
        if rules.quiet {
            return Err(ChatRefusal::Quiet);
        }
        if rules.word {
            return Err(ChatRefusal::Word);
        }
        self.admit(&line.from, now_ms, rules)?;
        let placed = self.place(ChatLine {
            text,
            name,
            act: None,
            ..line
        });
        self.lines.push_back(placed.clone());
        if self.lines.len() > self.limits.history {
            self.lines.pop_front();
        }
        Ok((placed, true))
    }

    /// Removes a message from the history. Returns it and the deletion event to broadcast, or `None` if it is not
    /// there.
    pub fn take_back(&mut self, place: (u64, u64), by: &Id) -> Option<(ChatLine, ChatLine)> {
        let at = self
            .lines
            .iter()
            .position(|l| (l.chat_epoch, l.cseq) == place && l.act.is_none())?;
        let gone = self.lines.remove(at)?;
        let told = self.place(act(by, ChatAct::Gone((gone.chat_epoch, gone.cseq))));
        // Keep the event for subscribers that have the message and reconnect later.
        self.lines.push_back(told.clone());
        Some((gone, told))
    }

    /// Assigns the next sequence number.
    fn place(&mut self, line: ChatLine) -> ChatLine {
        self.next += 1;
        ChatLine {
            chat_epoch: self.epoch,
            cseq: self.next - 1,
            ..line
        }
    }

    /// The messages after `after`. Returns the whole history if `after` is from a future epoch, which happens after a
    /// restore.
    #[must_use]
    pub fn after(&self, after: Option<(u64, u64)>) -> Vec<ChatLine> {
        let seen = after.filter(|(epoch, _)| *epoch <= self.epoch).unwrap_or_default();
        let later = self.lines.iter().filter(|l| (l.chat_epoch, l.cseq) > seen);
        later.cloned().collect()
    }

    fn admit(&mut self, from: &Id, now_ms: u64, rules: &Rules) -> Result<(), ChatRefusal> {
        if now_ms.saturating_sub(self.second.0) >= 1_000 {
            self.second = (now_ms, 0);
        }
        if self.second.1 >= self.limits.room_per_s && !rules.home {
            return Err(ChatRefusal::Rate);
        }
        let window_ms = self.limits.window_ms;
        let over = |spoke: &u64| now_ms.saturating_sub(*spoke) >= window_ms;
        if !self.spoke.contains_key(from) && self.spoke.len() >= self.limits.senders {
            self.spoke.retain(|_, times| times.back().is_some_and(|t| !over(t)));
            if self.spoke.len() >= self.limits.senders {
                return Err(ChatRefusal::Rate);
            }
        }
        let times = self.spoke.entry(from.clone()).or_default();
        if times
            .back()
            .is_some_and(|last| now_ms.saturating_sub(*last) < rules.slow_ms)
        {
            return Err(ChatRefusal::Slow);
        }
        while times.front().is_some_and(over) {
            times.pop_front();
        }
        if times.len() >= self.limits.per_window {
            return Err(ChatRefusal::Rate);
        }
        times.push_back(now_ms);
        self.second.1 += 1;
        Ok(())
    }
}

/// Trims the text. `None` if it is empty, too long, or contains control or bidirectional override characters.
fn clean(text: &str, max: usize) -> Option<String> {
    let text = text.trim();
    let bidi = |c: char| matches!(c, '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}');
    let fits = !text.is_empty() && text.chars().count() <= max;
    (fits && !text.chars().any(|c| c.is_control() || bidi(c))).then(|| text.to_owned())
}

/// The moderation settings as they apply to one message.
#[derive(Clone, Copy, Debug, Default)]
pub struct Rules {
    /// The sender is muted.
    pub quiet: bool,
    /// The message contains a banned word.
    pub word: bool,
    /// Minimum interval between the sender's messages.
    pub slow_ms: u64,
    /// The sender is the seller or a moderator of this chat, and is exempt from the room's rate limit.
    pub home: bool,
}

impl Rules {
    /// Evaluates the settings at wall time `now_ms`. `banned` is the cluster-wide list of banned words.
    #[must_use]
    pub fn of(house: &House, line: &ChatLine, banned: &[String], now_ms: u64) -> Rules {
        let (who, home) = (&line.from, house.is_home_of(&line.from));
        Rules {
            home,
            word: !home && word_filter::has(&line.text, house.words.iter().chain(banned)),
            quiet: house.silences(who, now_ms),
            slow_ms: if home { 0 } else { u64::from(house.slow_s) * 1_000 },
        }
    }
}

/// Builds a control event.
fn act(by: &Id, act: ChatAct) -> ChatLine {
    ChatLine {
        chat_epoch: 0,
        cseq: 0,
        from: by.clone(),
        name: String::new(),
        id: by.clone(),
        text: String::new(),
        act: Some(act),
        loud: false,
        at_ms: 0,
    }
}

struct Open {
    desk: Desk,
    felt: Felt,
    watched: Tally,
    lines: broadcast::Sender<ChatLine>,
}

/// The chat rooms of the auctions that this node leads, with their subscribers. Cheap to clone.
#[derive(Clone)]
pub struct Hall {
    limits: DeskLimits,
    /// Saves history for the next leader.
    commons: Commons,
    started: Instant,
    open: Arc<Mutex<HashMap<AuctionId, Open>>>,
}

impl Hall {
    /// Creates an empty registry.
    #[must_use]
    pub fn new(limits: DeskLimits, commons: Commons) -> Hall {
        let open = Arc::default();
        if let Some(returns) = commons.returns() {
            tokio::spawn(history_cache::renew(Arc::downgrade(&open), commons.clone(), returns));
        }
        Hall {
            limits,
            commons,
            started: Instant::now(),
            open,
        }
    }

    /// Posts a message. `epoch` is the leader's current epoch, and a different one resets the room.
    pub fn say(&self, auction: &AuctionId, epoch: u64, line: ChatLine, rules: &Rules) -> Result<ChatLine, ChatRefusal> {
        let now_ms = self.started.elapsed().as_millis() as u64;
        let mut open = self.open.lock();
        let desk = self.desk(&mut open, auction, epoch).ok_or(ChatRefusal::Rate)?;
        let (placed, new) = desk.desk.say(line, now_ms, rules)?;
        if new {
            // Sending fails without subscribers, which is fine because the history has the message.
            let _ = desk.lines.send(placed.clone());
            self.commons.said(auction, &placed);
        }
        Ok(placed)
    }

    /// Deletes a message and returns it, if it is in the history.
    pub fn take_back(&self, auction: &AuctionId, epoch: u64, place: (u64, u64), by: &Id) -> Option<ChatLine> {
        let mut open = self.open.lock();
        let desk = self.desk(&mut open, auction, epoch)?;
        let (gone, told) = desk.desk.take_back(place, by)?;
        self.commons.said(auction, &told);
        let _ = desk.lines.send(told);
        Some(gone)
    }

    /// Records an edge's presence report, broadcasts new reaction totals, and returns the other edges' counts. It does
    /// not open a room: that would skip loading the history, and there would be no subscriber anyway.
    pub fn react(&self, auction: &AuctionId, epoch: u64, crowd: &Crowd) -> Others {
        let now_ms = self.started.elapsed().as_millis() as u64;
        let mut open = self.open.lock();
        let Some(desk) = open.get_mut(auction).filter(|open| open.desk.epoch == epoch) else {
            return Others::default();
        };
        if crowd.felt != Felt::default() {
            desk.felt
                .iter_mut()
                .zip(crowd.felt)
                .for_each(|(sum, more)| *sum = sum.saturating_add(more));
            let _ = desk.lines.send(act(auction, ChatAct::Felt(desk.felt)));
        }
        desk.watched.hear(crowd, now_ms)
    }

    /// Broadcasts changed moderation settings.
    pub fn ruled(&self, auction: &AuctionId, epoch: u64, house: Arc<House>) {
        let mut open = self.open.lock();
        if let Some(desk) = self.desk(&mut open, auction, epoch) {
            let told = desk.desk.place(act(&house.seller, ChatAct::House(house.clone())));
            let _ = desk.lines.send(told);
        }
    }

    /// Streams the moderation settings (if given), the history after `after`, and then new messages. The stream ends on
    /// a new epoch, when the room is closed, or when the subscriber lags too far. The subscriber then resumes from its
    /// last message.
    #[must_use]
    pub fn follow(
        &self,
        auction: &AuctionId,
        epoch: u64,
        after: Option<(u64, u64)>,
        house: Option<Arc<House>>,
    ) -> BoxStream<'static, ChatLine> {
        let mut open = self.open.lock();
        let Some(desk) = self.desk(&mut open, auction, epoch) else {
            return stream::empty().boxed();
        };
        // Do both under the lock, so that no message falls between the history and the subscription.
        let history = desk.desk.after(after);
        let next = BroadcastStream::new(desk.lines.subscribe());
        let rules = house.map(|house| act(&house.seller, ChatAct::House(house.clone())));
        let felt = (desk.felt != Felt::default()).then(|| act(auction, ChatAct::Felt(desk.felt)));
        stream::iter(rules.into_iter().chain(felt).chain(history))
            .chain(
                next.take_while(|l| std::future::ready(l.is_ok()))
                    .filter_map(|l| std::future::ready(l.ok())),
            )
            .boxed()
    }

    /// The latest messages of an auction's chat.
    #[must_use]
    pub fn recent(&self, auction: &AuctionId, limit: usize) -> Vec<ChatLine> {
        let open = self.open.lock();
        let mut lines = open.get(auction).map(|o| o.desk.after(None)).unwrap_or_default();
        lines.split_off(lines.len().saturating_sub(limit))
    }

    /// Closes the rooms for which `keep` returns false, such as those of shards that this node no longer leads.
    pub fn retain(&self, mut keep: impl FnMut(&AuctionId) -> bool) {
        self.open.lock().retain(|auction, _| keep(auction));
    }

    fn desk<'a>(
        &self,
        open: &'a mut HashMap<AuctionId, Open>,
        auction: &AuctionId,
        epoch: u64,
    ) -> Option<&'a mut Open> {
        if open.get(auction).is_some_and(|o| o.desk.epoch != epoch) {
            open.remove(auction);
        }
        if open.len() >= self.limits.desks && !open.contains_key(auction) {
            open.retain(|_, o| o.lines.receiver_count() > 0);
            if open.len() >= self.limits.desks {
                return None;
            }
        }
        let limits = self.limits;
        Some(open.entry(auction.clone()).or_insert_with(|| Open {
            desk: Desk::new(epoch, limits),
            felt: Felt::default(),
            watched: Tally::default(),
            lines: broadcast::channel(limits.follower_lag).0,
        }))
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, clippy::expect_used)]
    use super::*;

    const FREE: Rules = Rules {
        quiet: false,
        word: false,
        slow_ms: 0,
        home: false,
    };

    fn line(from: &str, id: &str, text: &str) -> ChatLine {
        let id_of = |text: &str| Id::parse(text).unwrap();
        ChatLine {
            chat_epoch: 0,
            cseq: 0,
            from: id_of(from),
            name: from.to_owned(),
            id: id_of(id),
            text: text.to_owned(),
            act: None,
            loud: false,
            at_ms: 0,
        }
    }

    #[tokio::test]
    async fn what_is_felt_is_summed_and_told_to_those_who_come() {
        let hall = Hall::new(DeskLimits::default(), Commons::default());
        let tea = Id::parse("tea").unwrap();
        let there = hall.follow(&tea, 1, None, None);
        let feel = |auction: &AuctionId, felt| {
            let crowd = Crowd {
                felt,
                ..Crowd::default()
            };
            hall.react(auction, 1, &crowd)
        };
        feel(&Id::parse("cup").unwrap(), [1; 4]);
        assert_eq!(hall.open.lock().len(), 1, "no desk is opened by what is felt");
        feel(&tea, [1, 0, 2, 0]);
        feel(&tea, [0; 4]);
        feel(&tea, [0, 5, 0, 0]);
        let felt = |line: ChatLine| line.act;
        let heard: Vec<_> = there.take(2).map(felt).collect().await;
        let sums = [1, 5, 2, 0];
        assert_eq!(heard, [Some(ChatAct::Felt([1, 0, 2, 0])), Some(ChatAct::Felt(sums))]);
        let come: Vec<_> = hall.follow(&tea, 1, None, None).take(1).map(felt).collect().await;
        assert_eq!(come, [Some(ChatAct::Felt(sums))]);
    }

    #[test]
    fn lines_get_their_place_once() {
        let limits = DeskLimits {
            history: 3,
            per_window: 3,
            window_ms: 100,
            ..DeskLimits::default()
        };
        let mut desk = Desk::new(5, limits);
        // at_ms | from | id | text | expected: cseq and whether it is new
        let table = [
            (0, "ann", "1", "hi", Ok((1, true))),
            (0, "bob", "1", "hi", Ok((2, true))),
            (1, "ann", "1", "hi", Ok((1, false))),
            (1, "ann", "1", " hi ", Ok((1, false))),
            (1, "ann", "1", "ho", Err(ChatRefusal::DupBody)),
            (2, "ann", "2", "", Err(ChatRefusal::Invalid)),
            (2, "ann", "2", "a\u{7}b", Err(ChatRefusal::Invalid)),
            (3, "ann", "2", "two", Ok((3, true))),
            (4, "ann", "3", "three", Ok((4, true))),
            (5, "ann", "4", "four", Err(ChatRefusal::Rate)),
            (5, "bob", "2", "mine", Ok((5, true))),
            (100, "ann", "4", "four", Ok((6, true))),
        ];
        for (n, (at, from, id, text, expected)) in table.into_iter().enumerate() {
            let got = desk.say(line(from, id, text), at, &FREE).map(|(l, new)| (l.cseq, new));
            assert_eq!(got, expected, "row {n}");
        }
        let after = |after| desk.after(after).iter().map(|l| l.cseq).collect::<Vec<_>>();
        assert_eq!(after(None), [4, 5, 6], "only so many are remembered");
        assert_eq!(after(Some((5, 5))), [6]);
        assert_eq!(after(Some((4, 5))), [4, 5, 6], "of the epoch before: all");
        assert_eq!(after(Some((6, 1))), [4, 5, 6], "of one that isn't there yet: all");
        assert!(desk.after(None).iter().all(|l| l.chat_epoch == 5));
    }

    #[test]
    fn a_desk_goes_on_where_the_one_before_ended() {
        let old = |cseq: u64, text: &str| ChatLine {
            chat_epoch: 3,
            cseq,
            ..line("ann", &format!("{cseq}"), text)
        };
        let mut desk = Desk::recalling(5, DeskLimits::default(), vec![old(1, "one"), old(4, "four")]);
        // A retry, because the response was lost with the old leader.
        assert_eq!(
            desk.say(line("ann", "4", "four"), 0, &FREE)
                .map(|(l, new)| (l.cseq, new)),
            Ok((4, false))
        );
        assert!(desk.say(line("bob", "1", "five"), 0, &FREE).is_ok());
        let after = |after| desk.after(after).into_iter().map(|l| l.text).collect::<Vec<_>>();
        assert_eq!(after(None), ["one", "four", "five"]);
        assert_eq!(after(Some((3, 1))), ["four", "five"]);
        assert_eq!(after(Some((4, 9))), ["five"]);
        let (gone, told) = desk.take_back((3, 4), &Id::parse("ann").unwrap()).unwrap();
        assert_eq!((gone.text.as_str(), told.act), ("four", Some(ChatAct::Gone((3, 4)))));
    }

    #[test]
    fn senders_beyond_the_bound_wait_until_others_fell_silent() {
        let limits = DeskLimits {
            senders: 2,
            window_ms: 100,
            ..DeskLimits::default()
        };
        let mut desk = Desk::new(1, limits);
        assert!(desk.say(line("a", "1", "x"), 0, &FREE).is_ok());
        assert!(desk.say(line("b", "1", "x"), 50, &FREE).is_ok());
        assert_eq!(desk.say(line("c", "1", "x"), 60, &FREE), Err(ChatRefusal::Rate));
        assert!(desk.say(line("c", "1", "x"), 101, &FREE).is_ok());
    }

    #[test]
    fn a_room_takes_so_many_lines_a_second_and_its_house_is_heard() {
        let limits = DeskLimits {
            room_per_s: 2,
            ..DeskLimits::default()
        };
        let mut desk = Desk::new(1, limits);
        let home = Rules { home: true, ..FREE };
        // at_ms | from | rules | expected
        for (at, from, rules, told) in [
            (500, "a", &FREE, Ok(true)),
            (900, "b", &FREE, Ok(true)),
            (999, "c", &FREE, Err(ChatRefusal::Rate)),
            (999, "sue", &home, Ok(true)),
            (1_000, "c", &FREE, Ok(true)),
        ] {
            let got = desk.say(line(from, "1", "x"), at, rules).map(|told| told.1);
            assert_eq!(got, told, "{from} at {at}");
        }
    }

    #[tokio::test]
    async fn a_follower_gets_history_then_what_follows_and_ends_with_the_epoch() {
        let hall = Hall::new(DeskLimits::default(), Commons::default());
        let tea = Id::parse("tea").unwrap();
        hall.say(&tea, 1, line("ann", "1", "before"), &FREE).unwrap();
        let mut follower = hall.follow(&tea, 1, None, None);
        hall.say(&tea, 1, line("ann", "2", "after"), &FREE).unwrap();
        hall.say(&tea, 1, line("ann", "2", "after"), &FREE).unwrap();
        hall.say(&tea, 2, line("ann", "3", "new leader"), &FREE).unwrap();
        let mut texts = Vec::new();
        while let Some(line) = follower.next().await {
            texts.push(line.text);
        }
        assert_eq!(texts, ["before", "after"]);
        assert_eq!(
            hall.recent(&tea, 5)
                .iter()
                .map(|l| (l.chat_epoch, l.cseq))
                .collect::<Vec<_>>(),
            [(2, 1)]
        );
    }

    #[tokio::test]
    async fn a_follower_too_far_behind_ends_and_comes_back_for_the_rest() {
        let hall = Hall::new(
            DeskLimits {
                follower_lag: 4,
                per_window: 1_000,
                ..DeskLimits::default()
            },
            Commons::default(),
        );
        let tea = Id::parse("tea").unwrap();
        let mut follower = hall.follow(&tea, 1, None, None);
        for n in 1..=20 {
            hall.say(&tea, 1, line("ann", &format!("{n}"), "x"), &FREE).unwrap();
        }
        assert!(follower.next().await.is_none(), "never a gap");
        let mut again = hall.follow(&tea, 1, Some((1, 0)), None);
        assert_eq!(again.next().await.unwrap().cseq, 1);
    }

    #[test]
    fn a_room_s_rules_hold_before_a_line_has_its_place() {
        let mut desk = Desk::new(1, DeskLimits::default());
        let slow = Rules {
            slow_ms: 30_000,
            ..FREE
        };
        let quiet = Rules { quiet: true, ..FREE };
        // at_ms | from | id | rules | expected
        for (at, from, id, rules, told) in [
            (0, "ann", "1", &slow, Ok(true)),
            (29_999, "ann", "2", &slow, Err(ChatRefusal::Slow)),
            (29_999, "bob", "1", &slow, Ok(true)),
            (30_000, "ann", "2", &slow, Ok(true)),
            (30_001, "ann", "2", &slow, Ok(false)),
            (30_002, "ann", "3", &quiet, Err(ChatRefusal::Quiet)),
            (30_003, "ann", "3", &FREE, Ok(true)),
        ] {
            assert_eq!(
                desk.say(line(from, id, "x"), at, rules).map(|told| told.1),
                told,
                "{from} at {at}"
            );
        }
    }

    #[tokio::test]
    async fn a_line_that_is_taken_back_is_gone_for_those_who_have_it_and_those_who_come() {
        let hall = Hall::new(DeskLimits::default(), Commons::default());
        let (tea, ann) = (Id::parse("tea").unwrap(), Id::parse("ann").unwrap());
        for n in ["1", "2"] {
            hall.say(&tea, 1, line("bob", n, n), &FREE).unwrap();
        }
        let follower = hall.follow(&tea, 1, Some((1, 2)), None);
        assert!(hall.take_back(&tea, 1, (1, 1), &ann).is_some());
        assert_eq!(hall.take_back(&tea, 1, (1, 1), &ann), None, "once");
        let heard: Vec<ChatLine> = follower.take(1).collect().await;
        assert_eq!((heard[0].cseq, &heard[0].act), (3, &Some(ChatAct::Gone((1, 1)))));
        let come: Vec<ChatLine> = hall.follow(&tea, 1, None, None).take(2).collect().await;
        assert_eq!([come[0].text.as_str(), come[1].text.as_str()], ["2", ""]);
    }
}
