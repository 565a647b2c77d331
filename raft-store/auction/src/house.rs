//! Chat moderation settings (`House`) for each auction room: slow mode, mutes, hosts, a pinned message, banned words.
//!
//! Chat messages are high-volume and not critical, so they bypass the Raft log. These settings are replicated, so that
//! a mute survives a change of leader. They last at least until the auction closes. `router::chat` checks them before
//! it accepts a message.
//!
//! The seller, hosts, moderators and operators can change the settings. Hosts cannot appoint or remove other hosts.

use crate::{
    Actor, AuctionId, Id, Reason, Rights,
    kept::{Hash, Hashed, Kept},
};
use alloc::{
    collections::{BTreeMap, BTreeSet},
    string::String,
    sync::Arc,
    vec::Vec,
};

/// Maximum number of users muted at once.
pub const QUIET_MAX: usize = 1_000;
/// Maximum number of hosts, not counting the seller.
pub const HOSTS_MAX: usize = 20;
/// Maximum slow mode interval.
pub const SLOW_MAX_S: u32 = 600;
/// Maximum mute duration: one week.
pub const FOR_MAX_MS: u64 = 7 * 86_400_000;
/// At this many rooms, the settings of closed auctions are dropped.
pub const HOUSES_MAX: usize = 1_000;
/// Maximum number of banned words.
pub const WORDS_MAX: usize = 200;
/// Maximum length of a banned word, in bytes.
pub const WORD_MAX: usize = 120;
/// Maximum length of the pinned message, in bytes.
pub const PIN_MAX: usize = 1_200;

/// The chat moderation settings of one room.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct House {
    /// The auction's seller.
    pub seller: Id,
    /// Slow mode: the minimum interval between one user's messages. 0 disables it.
    pub slow_s: u32,
    /// Muted users, each with the Unix time in ms at which the mute ends.
    pub quiet: BTreeMap<Id, u64>,
    /// Users who moderate this room in addition to the seller.
    pub hosts: BTreeSet<Id>,
    /// The message pinned above the chat. Empty if there is none.
    pub pinned: String,
    /// Banned words. A message that contains one is rejected.
    pub words: BTreeSet<String>,
}

/// A moderation command.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Ask {
    /// The auction whose chat is moderated.
    pub auction: AuctionId,
    /// The sender.
    pub actor: Actor,
    /// The leader's wall time.
    pub now_ms: u64,
    /// The action.
    pub order: Order,
}

/// A moderation action.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Order {
    /// Sets slow mode.
    Slow {
        /// Minimum seconds between one user's messages. 0 disables slow mode.
        s: u32,
    },
    /// Mutes or unmutes a user.
    Quiet {
        /// The user.
        who: Id,
        /// The duration. 0 unmutes.
        for_ms: u64,
    },
    /// Appoints or removes a host.
    Host {
        /// The user.
        who: Id,
        /// Whether the user is a host from now on.
        is: bool,
    },
    /// Pins a message above the chat.
    Pin {
        /// The message. Empty unpins.
        text: String,
    },
    /// Bans or unbans a word.
    Word {
        /// The word, in the normalized form used for matching.
        word: String,
        /// Whether it is banned.
        is: bool,
    },
}

impl Order {
    /// Whether the first version of chat moderation already supported this action.
    #[must_use]
    pub fn is_first(&self) -> bool {
        !matches!(self, Order::Word { .. })
    }
}

/// The updated settings, or the rejection reason.
pub type Ruled = Result<Arc<House>, Reason>;

impl House {
    fn of(seller: &Id) -> House {
        House {
            seller: seller.clone(),
            slow_s: 0,
            quiet: BTreeMap::new(),
            hosts: BTreeSet::new(),
            pinned: String::new(),
            words: BTreeSet::new(),
        }
    }

    /// Whether `who` is the seller or a host.
    #[must_use]
    pub fn is_home_of(&self, who: &Id) -> bool {
        *who == self.seller || self.hosts.contains(who)
    }

    /// Whether `actor` may moderate this room.
    #[must_use]
    pub fn is_kept_by(&self, actor: &Actor) -> bool {
        self.is_home_of(&actor.id) || self.is_owned_by(actor)
    }

    fn is_owned_by(&self, actor: &Actor) -> bool {
        let staff = actor.rights.has(Rights::MODERATOR) || actor.rights.has(Rights::OPERATOR);
        actor.id == self.seller || staff
    }

    /// Whether `who` is muted at `now_ms`.
    #[must_use]
    pub fn silences(&self, who: &Id, now_ms: u64) -> bool {
        self.quiet.get(who).is_some_and(|until| *until > now_ms)
    }

    fn take(&mut self, actor: &Actor, now_ms: u64, order: &Order) -> Result<(), Reason> {
        if !self.is_kept_by(actor) {
            return Err(Reason::Auth);
        }
        self.quiet.retain(|_, until| *until > now_ms);
        match order {
            Order::Slow { s } if *s > SLOW_MAX_S => return Err(Reason::Invalid),
            Order::Slow { s } => self.slow_s = *s,
            Order::Quiet { for_ms, .. } if *for_ms > FOR_MAX_MS => return Err(Reason::Invalid),
            Order::Quiet { who, for_ms: 0 } => drop(self.quiet.remove(who)),
            // The seller cannot be muted, and a host must be removed as host first.
            Order::Quiet { who, .. } if self.is_home_of(who) => return Err(Reason::Auth),
            Order::Quiet { .. } if self.quiet.len() >= QUIET_MAX => return Err(Reason::Rate),
            Order::Quiet { who, for_ms } => drop(self.quiet.insert(who.clone(), now_ms.saturating_add(*for_ms))),
            Order::Host { .. } if !self.is_owned_by(actor) => return Err(Reason::Auth),
            Order::Host { who, is: false } => drop(self.hosts.remove(who)),
            Order::Host { .. } if self.hosts.len() >= HOSTS_MAX => return Err(Reason::Rate),
            Order::Host { who, is: true } => {
                self.quiet.remove(who);
                self.hosts.insert(who.clone());
            }
            Order::Pin { text } if text.len() > PIN_MAX => return Err(Reason::Invalid),
            Order::Pin { text } => self.pinned.clone_from(text),
            Order::Word { word, is: false } => drop(self.words.remove(word)),
            Order::Word { word, .. } if word.is_empty() || word.len() > WORD_MAX => return Err(Reason::Invalid),
            Order::Word { .. } if self.words.len() >= WORDS_MAX => return Err(Reason::Rate),
            Order::Word { word, is: true } => drop(self.words.insert(word.clone())),
        }
        Ok(())
    }
}

impl Hashed for House {
    fn hashed(&self, auction: &AuctionId) -> [u8; 32] {
        let mut hash = Hash::default();
        let mut part = |text: &str, word: u64| hash.part(text, word);
        part(auction.as_str(), u64::from(self.slow_s));
        part(self.seller.as_str(), self.quiet.len() as u64);
        part(&self.pinned, self.hosts.len() as u64);
        self.quiet.iter().for_each(|(who, until)| part(who.as_str(), *until));
        self.hosts.iter().for_each(|who| part(who.as_str(), 0));
        self.words.iter().for_each(|word| part(word, 1));
        hash.done()
    }
}

/// The moderation settings of a shard's rooms. Rooms that were never configured have no entry.
#[derive(Clone, Debug, Default)]
pub struct Houses(Kept<House>);

impl Houses {
    /// Restores the settings from a snapshot.
    #[must_use]
    pub fn of(houses: Vec<(AuctionId, House)>) -> Houses {
        Houses(Kept::of(houses))
    }

    /// A room's settings, or the defaults if none are stored.
    #[must_use]
    pub fn get(&self, auction: &AuctionId, seller: &Id) -> Arc<House> {
        let said = self.0.get(auction).cloned();
        said.unwrap_or_else(|| Arc::new(House::of(seller)))
    }

    /// All stored settings, by auction id.
    pub fn iter(&self) -> impl Iterator<Item = (&AuctionId, &House)> {
        self.0.iter().map(|(auction, house)| (auction, &**house))
    }

    /// Applies a moderation command. `seller_of` returns the seller of an auction that is not closed.
    pub fn apply<'s>(&mut self, ask: &Ask, seller_of: impl Fn(&AuctionId) -> Option<&'s Id>) -> Ruled {
        // Evict lazily, because chat continues for a while after the close.
        if self.0.len() >= HOUSES_MAX {
            self.0.retain(|auction, _| seller_of(auction).is_some());
        }
        let seller = seller_of(&ask.auction).ok_or(Reason::NotFound)?;
        let mut house = (*self.get(&ask.auction, seller)).clone();
        house.take(&ask.actor, ask.now_ms, &ask.order)?;
        let house = Arc::new(house);
        self.0.put(ask.auction.clone(), house.clone());
        Ok(house)
    }

    /// The checksum of all settings. Zero if there are none.
    #[must_use]
    pub fn digest(&self) -> [u8; 32] {
        self.0.digest()
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    fn id(text: &str) -> Id {
        Id::parse(text).unwrap()
    }

    fn quiet(who: &str, for_ms: u64) -> Order {
        Order::Quiet { who: id(who), for_ms }
    }

    fn host(who: &str, is: bool) -> Order {
        Order::Host { who: id(who), is }
    }

    /// Applies (actor, is staff, action, expected rejection) in order at time 1,000 ms, and returns the settings.
    fn said(orders: &[(&str, bool, Order, Option<Reason>)]) -> Houses {
        let (mut houses, seller) = (Houses::default(), id("sel"));
        for (n, (who, staff, order, expect)) in orders.iter().enumerate() {
            let rights = if *staff { Rights::MODERATOR } else { Rights::MEMBER };
            let ask = Ask {
                auction: id("lot"),
                actor: Actor { id: id(who), rights },
                now_ms: 1_000,
                order: order.clone(),
            };
            let told = houses.apply(&ask, |auction| (auction.as_str() == "lot").then_some(&seller));
            assert_eq!(told.err(), *expect, "order {n}: {order:?} by {who}");
        }
        houses
    }

    #[test]
    fn who_keeps_order_says_so_and_nobody_else() {
        let slow = |s| Order::Slow { s };
        let word = |word: &str, is| Order::Word { word: word.into(), is };
        let houses = said(&[
            ("ann", false, slow(5), Some(Reason::Auth)),
            ("sel", false, slow(5), None),
            ("sel", false, slow(601), Some(Reason::Invalid)),
            ("mod", true, quiet("bob", 60_000), None),
            ("mod", true, quiet("sel", 60_000), Some(Reason::Auth)),
            ("sel", false, host("ann", true), None),
            ("ann", false, quiet("eve", 60_000), None),
            ("ann", false, quiet("eve", 0), None),
            ("ann", false, host("bob", true), Some(Reason::Auth)),
            ("sel", false, quiet("ann", 1), Some(Reason::Auth)),
            ("sel", false, host("bob", true), None),
            ("sel", false, host("ann", false), None),
            ("ann", false, slow(0), Some(Reason::Auth)),
            ("ann", false, word("spam", true), Some(Reason::Auth)),
            ("sel", false, word("", true), Some(Reason::Invalid)),
            ("sel", false, word("spam", true), None),
            ("mod", true, word("scam", true), None),
            ("sel", false, word("spam", false), None),
        ]);
        let house = houses.get(&id("lot"), &id("sel"));
        assert_eq!(
            (house.slow_s, house.quiet.len(), house.hosts.len()),
            (5, 0, 1),
            "becoming a moderator ends a mute"
        );
        assert_eq!(house.words.iter().collect::<Vec<_>>(), ["scam"]);
    }

    #[test]
    fn a_silence_ends_and_rules_go_with_their_auction() {
        let mut houses = said(&[("sel", false, quiet("bob", 500), None)]);
        let house = houses.get(&id("lot"), &id("sel"));
        let silent = [1_000, 1_499, 1_500].map(|now| house.silences(&id("bob"), now));
        assert_eq!(silent, [true, true, false]);
        assert_ne!(houses.digest(), [0; 32]);
        let (seller, rights) = (id("sel"), Rights::MEMBER);
        let ask = Ask {
            auction: id("next"),
            actor: Actor {
                id: seller.clone(),
                rights,
            },
            now_ms: 2_000,
            order: Order::Slow { s: 1 },
        };
        let next = |auction: &AuctionId| (auction.as_str() == "next").then_some(&seller);
        houses.apply(&ask, next).unwrap();
        assert_eq!(houses.0.len(), 2, "settings outlive their auction until eviction");
        assert_eq!(houses.apply(&ask, |_| None), Err(Reason::NotFound));
        let others = (0..HOUSES_MAX).map(|n| (id(&std::format!("over{n}")), House::of(&seller)));
        others.for_each(|(auction, house)| houses.0.put(auction, Arc::new(house)));
        houses.apply(&ask, next).unwrap();
        assert_eq!(houses.iter().map(|(a, _)| a.as_str()).collect::<Vec<_>>(), ["next"]);
        assert_eq!(houses.apply(&ask, |_| None), Err(Reason::NotFound));
    }
}
