//! The records of a message thread, and its rules. An order has one thread for all of its lots. A second-chance offer
//! is another order, and so has its own.

use crate::records::{LotLink, sortable};
use auction::{AuctionId, Id};
use commerce_core::{
    records::{Erasure, Export, RecordKind, Retention},
    registry::Registry,
};
use commerce_types::error::{Cause, Error, Result};
use order_model::Role;
use serde::{Deserialize, Serialize};

/// The limit is per role, so that one party cannot fill a thread and silence the other.
pub const MAX_MESSAGES_PER_ROLE: u32 = 200;
/// Photos that each role can add to a thread.
const MAX_PHOTOS_PER_ROLE: usize = 12;
/// Request ids that a thread remembers.
pub const REMEMBERED_REQUESTS: usize = 32;
const UNTIL_INACTIVE: Retention = Retention::Until("`orders.address_days` after the thread's last message");

pub(crate) fn register(registry: &mut Registry) {
    registry.kind::<Message>().kind::<Thread>();
}

/// What is wrong with an order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ProblemReason {
    /// The item has not arrived.
    NotReceived,
    /// The item arrived damaged.
    Damaged,
    /// The item differs from its description.
    NotAsDescribed,
    /// The item is not genuine.
    Counterfeit,
    /// A payment is missing or wrong.
    Payment,
    /// The description says what.
    Other,
}

/// One message, named by its order's id and its number.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Message {
    /// Its position in the thread, from 1.
    pub number: u32,
    /// The author's role. The audit log says which operator wrote it.
    pub by: Role,
    /// The lot through which it was sent.
    pub auction: AuctionId,
    /// The text.
    pub text: String,
    /// Set if the text describes a reported problem.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub problem: Option<ProblemReason>,
    /// The further lots that have that problem.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub lots: Vec<AuctionId>,
    /// The numbers of its photos.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub photos: Vec<usize>,
    /// Unix time.
    pub at_ms: u64,
}

impl Message {
    /// The name of a message's record, which sorts by order and then by number.
    pub fn name(order: u64, number: u32) -> String {
        format!("{}.{number:010}", sortable(order))
    }
}

/// `Erasure::Delete` covers the seller, whose partition has the messages. `privacy::erase_buyer` covers the buyer.
impl RecordKind for Message {
    const KIND: &'static str = "order_message";
    const FORMAT: u32 = 1;
    const EXPORT: Export = Export::Section("order_messages");
    const ERASURE: Erasure = Erasure::Delete;
    const RETENTION: Retention = UNTIL_INACTIVE;
}

/// One photo, named by its order's id and its number in the thread.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Photo {
    /// A WebP file in Base64.
    pub webp: String,
}

impl Photo {
    /// The record name of an order's photo.
    pub fn name(order: u64, number: usize) -> String {
        format!("{}.{number}", sortable(order))
    }
}

impl RecordKind for Photo {
    const KIND: &'static str = "order_photo";
    const FORMAT: u32 = 1;
    const EXPORT: Export = Export::Section("order_photos");
    const ERASURE: Erasure = Erasure::Delete;
    const RETENTION: Retention = UNTIL_INACTIVE;
}

/// The buyer or the seller of a thread.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Participant {
    /// The user.
    pub id: Id,
    /// The number of messages that they have sent.
    sent: u32,
    /// The numbers of the messages that they have not read.
    pub unread: Vec<u32>,
}

/// The state of a thread, named by its order's id. It holds no text.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Thread {
    /// The lot of the last message.
    pub lot: LotLink,
    buyer: Participant,
    seller: Participant,
    /// The number of the last message.
    pub count: u32,
    /// The time of the last message.
    pub last_ms: u64,
    /// The ids of the latest requests, each with the number of its message.
    requests: Vec<(String, u32)>,
    /// The buyer's account is erased, and the thread is kept only until the order's disputes end.
    pub is_erasure_pending: bool,
    /// Who sent each photo, from number 1. Since format 2.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub photos: Vec<Role>,
}

impl RecordKind for Thread {
    const KIND: &'static str = "order_thread";
    const FORMAT: u32 = 2;
    const EXPORT: Export = Export::Omitted("only counters");
    const ERASURE: Erasure = Erasure::Delete;
    const RETENTION: Retention = UNTIL_INACTIVE;

    fn format(&self) -> u32 {
        if self.photos.is_empty() { 1 } else { 2 }
    }
}

impl Thread {
    /// A thread without messages.
    pub fn new(lot: LotLink, buyer: Id, seller: Id) -> Thread {
        let participant = |id| Participant {
            id,
            sent: 0,
            unread: Vec::new(),
        };
        Thread {
            lot,
            buyer: participant(buyer),
            seller: participant(seller),
            count: 0,
            last_ms: 0,
            requests: Vec::new(),
            is_erasure_pending: false,
            photos: Vec::new(),
        }
    }

    /// The buyer and the seller.
    pub fn participants(&self) -> [(Role, &Participant); 2] {
        [(Role::Buyer, &self.buyer), (Role::Seller, &self.seller)]
    }

    fn participants_mut(&mut self) -> [(Role, &mut Participant); 2] {
        [(Role::Buyer, &mut self.buyer), (Role::Seller, &mut self.seller)]
    }

    /// `None` for staff.
    pub fn participant(&self, role: Role) -> Option<&Participant> {
        let mut participants = self.participants().into_iter();
        participants.find_map(|(own, participant)| (own == role).then_some(participant))
    }

    /// The number of the message that a request has already added.
    pub fn added_by(&self, request_id: &str) -> Option<u32> {
        let mut requests = self.requests.iter();
        requests.find_map(|(id, number)| (id == request_id).then_some(*number))
    }

    /// Counts a new message, and returns its number.
    pub fn add(&mut self, by: Role, request_id: &str, now_ms: u64) -> Result<u32> {
        let sent_by_staff = self.count - self.buyer.sent - self.seller.sent;
        if self.participant(by).map_or(sent_by_staff, |author| author.sent) >= MAX_MESSAGES_PER_ROLE {
            return Err(Error::Limit(format!(
                "each party can send at most {MAX_MESSAGES_PER_ROLE} messages about an order"
            )));
        }
        let number = self.count + 1;
        (self.count, self.last_ms) = (number, now_ms);
        for (role, participant) in self.participants_mut() {
            if role == by {
                participant.sent += 1;
            } else {
                participant.unread.push(number);
            }
        }
        self.requests.push((request_id.into(), number));
        let forgotten = self.requests.len().saturating_sub(REMEMBERED_REQUESTS);
        self.requests.drain(..forgotten);
        Ok(number)
    }

    /// Counts a new photo, and returns its number.
    pub fn add_photo(&mut self, by: Role) -> Result<usize> {
        if self.photos.iter().filter(|sender| **sender == by).count() >= MAX_PHOTOS_PER_ROLE {
            let why = format!("each party can send at most {MAX_PHOTOS_PER_ROLE} photos about an order");
            return Err(Error::Limit(why).exceeding(Cause::TooManyPhotos, MAX_PHOTOS_PER_ROLE as u64));
        }
        self.photos.push(by);
        Ok(self.photos.len())
    }

    /// Marks the messages up to a number as read. Returns whether that leaves none unread where there were some.
    pub fn mark_read(&mut self, reader: Role, up_to: u32) -> bool {
        let mut participants = self.participants_mut().into_iter();
        let Some((_, participant)) = participants.find(|(role, own)| *role == reader && !own.unread.is_empty()) else {
            return false;
        };
        participant.unread.retain(|number| *number > up_to);
        participant.unread.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use commerce_types::ids::fixed_id;

    fn thread() -> Thread {
        let lot = LotLink {
            auction: fixed_id("jar"),
            offer: 1,
            title: String::new(),
        };
        Thread::new(lot, fixed_id("ann"), fixed_id("sue"))
    }

    fn unread(thread: &Thread, role: Role) -> &[u32] {
        &thread.participant(role).unwrap().unread
    }

    #[test]
    fn no_role_can_use_up_the_messages_of_another() {
        let mut thread = thread();
        for role in [Role::Seller, Role::Operator, Role::Buyer] {
            for _ in 0..MAX_MESSAGES_PER_ROLE {
                thread.add(role, "k", 0).unwrap();
            }
            assert!(matches!(thread.add(role, "k", 0), Err(Error::Limit(_))), "{role:?}");
        }
        let stored = serde_json::to_value(&thread).unwrap();
        assert_eq!(stored["requests"].as_array().unwrap().len(), REMEMBERED_REQUESTS);
    }

    #[test]
    fn a_message_that_crosses_a_reply_stays_unread() {
        let mut thread = thread();
        for (role, key) in [(Role::Seller, "a"), (Role::Seller, "b"), (Role::Buyer, "c")] {
            thread.add(role, key, 0).unwrap();
        }
        assert!(!thread.mark_read(Role::Buyer, 1));
        assert!(!thread.mark_read(Role::Operator, 3));
        assert_eq!(unread(&thread, Role::Buyer), [2]);
        assert_eq!(unread(&thread, Role::Seller), [3]);
        assert!(thread.mark_read(Role::Buyer, u32::MAX));
        thread.add(Role::Seller, "d", 0).unwrap();
        assert_eq!(unread(&thread, Role::Buyer), [4]);
    }
}
