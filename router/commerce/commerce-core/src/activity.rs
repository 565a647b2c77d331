//! The notice: whatever a user is told, in the inbox, by push or by e-mail. These types are stored formats, and store
//! no personal data.

pub use site_types::notices::NoticeTopic;

use auction::{AuctionId, AuctionView, Currency, Id, Money};
use commerce_types::{bill::ParcelSummary, ids::short_hash};
use serde::{Deserialize, Serialize};
use site_types::notices::AuctionNotice;
use strum::VariantArray;

/// What has happened.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, VariantArray)]
#[serde(rename_all = "snake_case")]
pub enum ActivityKind {
    /// The user has lost the lead. Transient.
    Outbid,
    /// The user leads again, because a higher bid was removed. Transient.
    LeadRestored,
    /// One of the user's auctions starts in a few minutes. Transient.
    AuctionSoon,
    /// It has started. Transient.
    AuctionStarted,
    /// It has closed with the user in the lead. Transient; its order follows as `Won` or `PaymentDue`.
    AuctionWon,
    /// A seller whom the user follows has gone live. Transient, so that going live costs no commit for each follower.
    SellerLive,
    /// A seller whom the user follows has scheduled a show.
    ShowScheduled,
    /// A show that the user has saved has started. Its seller's followers get `SellerLive`.
    ShowStarted,
    /// A show that the user has saved has another start, or none.
    ShowRescheduled,
    /// It has ended before it started.
    ShowCanceled,
    /// A dispute waits for the staff.
    DisputeQueued,
    /// Another queue of the staff is no longer empty. See [`Activity::shown_kind`].
    WorkQueued,
    /// The user won a lot, and has nothing to do yet.
    Won,
    /// The user must pay for a lot.
    PaymentDue,
    /// The user has a second-chance offer.
    Offered,
    /// The user's card was declined.
    PaymentDeclined,
    /// The seller did not receive the user's transfer.
    PaymentRejected,
    /// The seller received it.
    PaymentConfirmed,
    /// The receipt of a parcel.
    Receipt,
    /// The user's parcel has shipped.
    Shipped,
    /// It counts as delivered, which starts the wait for the payout.
    Delivered,
    /// The user got money back.
    Refunded,
    /// An edit of a lot discarded the user's pre-bid.
    PreBidDiscarded,
    /// The user's auction sold, outside a show.
    Sold,
    /// A buyer cannot pay until the user has a payout account.
    PayoutAccountNeeded,
    /// A buyer reported a transfer, which the user must confirm.
    PaymentReported,
    /// A buyer paid, so the user must ship.
    PaymentReceived,
    /// A buyer changed the address of a paid parcel.
    AddressChanged,
    /// The user was paid out.
    PaidOut,
    /// A payout to the user has failed, or was reversed.
    PayoutReturned,
    /// The bank account for the user's payouts was entered or changed.
    BankAccountChanged,
    /// A buyer disputed a payment with their bank.
    Chargeback,
    /// A sale's charge waits for an exposure limit.
    PaymentHeld,
    /// A sale was cancelled.
    Canceled,
    /// An order has a new message.
    Message,
    /// A dispute was opened.
    DisputeOpened,
    /// A dispute or a chargeback was decided or withdrawn.
    DisputeResolved,
    /// The seller offers a partial refund to settle a dispute.
    RefundOffered,
    /// The buyer declined it.
    RefundOfferDeclined,
    /// The site has received the user's withdrawal from a sale.
    WithdrawalReceipt,
    /// A buyer cancelled a paid lot, which the user must not ship.
    BuyerCanceled,
    /// A buyer will send a lot back.
    ReturnRequested,
    /// It is on its way.
    ReturnShipped,
    /// It counts as arrived, and is refunded unless the user objects.
    ReturnArrived,
    /// A return has ended, and the sale stands.
    ReturnClosed,
    /// A return has ended the sale. See [`Activity::shown_kind`].
    ReturnAccepted,
    /// The user must give their legal identity to go on selling.
    IdentityRequired,
    /// The grace period has ended, so the user cannot list or start lots.
    IdentityOverdue,
    /// Staff verified the user's identity.
    IdentityVerified,
    /// Staff rejected it, or revoked its verification.
    IdentityRejected,
    /// The user may sell.
    ApplicationApproved,
    /// The user's application was declined, or its approval was revoked.
    ApplicationRejected,
    /// A lot for which the user set a reminder is next, or has started.
    LotDue,
    /// An auction has closed, and the user's maximum or pre-bid did not win it.
    LotLost,
    /// It has closed below its reserve.
    ReserveNotMet,
    /// It was cancelled.
    LotCanceled,
}

impl From<AuctionNotice> for ActivityKind {
    fn from(notice: AuctionNotice) -> ActivityKind {
        match notice {
            AuctionNotice::Outbid => ActivityKind::Outbid,
            AuctionNotice::LeadRestored => ActivityKind::LeadRestored,
            AuctionNotice::Soon => ActivityKind::AuctionSoon,
            AuctionNotice::Started => ActivityKind::AuctionStarted,
            AuctionNotice::Won => ActivityKind::AuctionWon,
        }
    }
}

impl ActivityKind {
    /// Every kind.
    pub const ALL: &[ActivityKind] = Self::VARIANTS;

    /// Whether it matters only for minutes. It goes to open pages and devices, and is never stored.
    #[must_use]
    pub fn is_transient(self) -> bool {
        use ActivityKind::*;
        let is_bidding = matches!(self, Outbid | LeadRestored | AuctionWon);
        is_bidding || matches!(self, AuctionSoon | AuctionStarted | SellerLive)
    }

    /// Whether a channel can carry it.
    #[must_use]
    pub fn suits(self, channel: Channel) -> bool {
        use ActivityKind::*;
        match channel {
            Channel::Inbox => true,
            // `AuctionWon` has been pushed for these.
            Channel::Push => !matches!(self, Won | PaymentDue | Receipt),
            // Missing one of these costs nothing.
            Channel::Email => !self.is_transient() && !matches!(self, Won | PaymentConfirmed | Sold | PaidOut),
        }
    }

    /// Whether it concerns the user's legal identity as a seller.
    #[must_use]
    pub fn is_about_identity(self) -> bool {
        use ActivityKind::*;
        matches!(
            self,
            IdentityRequired | IdentityOverdue | IdentityVerified | IdentityRejected
        )
    }

    /// Whether the user must act on an order. Reading such an activity does not cancel its e-mail, but acting does.
    #[must_use]
    pub fn is_task(self) -> bool {
        use ActivityKind::*;
        let is_buyers = matches!(self, PaymentDue | Offered | PaymentDeclined | PaymentRejected);
        is_buyers || matches!(self, PayoutAccountNeeded | PaymentReported | PaymentReceived)
    }

    /// Whether its e-mail is a record to keep, which is sent in full even if the user has read the notice.
    #[must_use]
    pub fn is_receipt(self) -> bool {
        matches!(self, ActivityKind::Receipt | ActivityKind::WithdrawalReceipt)
    }

    /// Whether it warns of a possible account takeover. Neither a preference nor reading it stops its e-mail.
    #[must_use]
    pub fn is_security_alert(self) -> bool {
        self == ActivityKind::BankAccountChanged
    }

    /// Whether its e-mail is sent even soon after another, and a full inbox drops it last.
    #[must_use]
    pub fn is_urgent(self) -> bool {
        use ActivityKind::*;
        let is_buyers = matches!(
            self,
            Offered | PaymentDeclined | PaymentRejected | PreBidDiscarded | Receipt
        );
        let is_withdrawal = matches!(self, WithdrawalReceipt | BuyerCanceled | ReturnArrived);
        is_buyers || is_withdrawal || matches!(self, AddressChanged | BankAccountChanged | Chargeback | DisputeOpened)
    }
}

/// The part of the site whose badge counts an activity.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Area {
    /// The user is the buyer or a bidder.
    Purchases,
    /// The user is the seller.
    Sales,
    /// Neither.
    Account,
}

/// How a notice reaches a user.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Channel {
    /// The badges and the banners of an open page. Without it, a notice is still listed, as read.
    Inbox,
    /// Web Push.
    Push,
    /// E-mail.
    Email,
}

/// The line of an order that an activity links to.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OrderLink {
    /// The order's partition.
    pub seller: Id,
    /// The order's id.
    pub id: u64,
    /// The lot.
    pub auction: AuctionId,
    /// The offer's number.
    pub offer: u32,
    /// The number of further lots that the activity is about.
    pub more_lots: usize,
}

/// The show that a notice announces.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ShowLink {
    /// Its seller.
    pub seller: Id,
    /// Its scheduled start, as a Unix time.
    pub starts_ms: Option<u64>,
    /// Read when the notice is sent, because it is personal data. Empty for a guest.
    #[serde(skip)]
    pub seller_name: String,
}

/// Something that a user should know of.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Activity {
    /// An inbox has one entry for each id. See [`Activity::is_running`].
    pub id: String,
    /// What has happened.
    pub kind: ActivityKind,
    /// The badge that counts it.
    pub area: Area,
    /// Unix time.
    pub at_ms: u64,
    /// The lot's title, or empty.
    pub title: String,
    /// The order that it is about.
    pub order: Option<OrderLink>,
    /// Otherwise the show, or the auction outside a show.
    pub room: Option<Id>,
    /// Set if it is about that show as a whole.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub show: Option<ShowLink>,
    /// For a message, the number of the one that began its run. A run is pushed once.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub run: Option<u32>,
    /// The lot within that show.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lot: Option<AuctionId>,
    /// For a cancellation, whether a return ended the sale.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_return: bool,
    /// The amount due, paid or refunded.
    pub amount: Option<(Money, Currency)>,
    /// The deadline of a task. It is not stored, because it can move.
    #[serde(skip)]
    pub due_ms: Option<u64>,
    /// The parcel of a receipt or a shipment, in an e-mail.
    #[serde(skip)]
    pub parcel: Option<Box<ParcelSummary>>,
}

impl Activity {
    /// An activity among the user's purchases. Its kind and key must identify the occasion.
    #[must_use]
    pub fn new(kind: ActivityKind, key: impl Into<String>, at_ms: u64) -> Activity {
        Activity {
            id: short_hash(&format!("{} {}", serde_json::json!(kind), key.into()), 10),
            kind,
            area: Area::Purchases,
            at_ms,
            title: String::new(),
            order: None,
            room: None,
            show: None,
            run: None,
            lot: None,
            is_return: false,
            amount: None,
            due_ms: None,
            parcel: None,
        }
    }

    /// A notice about a whole show. A user gets one of each kind for a show and a scheduled start.
    #[must_use]
    pub fn of_show(kind: ActivityKind, show: &Id, seller: &Id, starts_ms: Option<u64>, at_ms: u64) -> Activity {
        Activity {
            area: Area::Account,
            room: Some(show.clone()),
            show: Some(ShowLink {
                seller: seller.clone(),
                starts_ms,
                seller_name: String::new(),
            }),
            ..Activity::new(kind, show.as_str(), at_ms)
        }
    }

    /// Tells an operator that the queue in this partition is no longer empty.
    #[must_use]
    pub fn of_staff_queue(queue: &Id, at_ms: u64) -> Activity {
        Activity {
            area: Area::Account,
            room: Some(queue.clone()),
            ..Activity::new(ActivityKind::DisputeQueued, queue.as_str(), at_ms)
        }
    }

    /// `WorkQueued` and `ReturnAccepted` are each stored as another kind, with a field that tells them apart.
    #[must_use]
    pub fn shown_kind(&self) -> ActivityKind {
        match self.kind {
            ActivityKind::DisputeQueued if self.room.is_some() => ActivityKind::WorkQueued,
            ActivityKind::Canceled if self.is_return => ActivityKind::ReturnAccepted,
            kind => kind,
        }
    }

    /// Whether it stands for something that is still going on: an order's wins, tasks, messages or charges, a show's
    /// start, or the staff's work. A later one with its id takes its place, as a new entry. Any other activity reports
    /// one occasion, and never changes.
    #[must_use]
    pub fn is_running(&self) -> bool {
        use ActivityKind::*;
        self.kind.is_task() || matches!(self.kind, Won | Message | Receipt | DisputeQueued) || self.show.is_some()
    }

    /// Names the lot or the show.
    #[must_use]
    pub fn titled(mut self, title: &str) -> Activity {
        title.clone_into(&mut self.title);
        self
    }

    /// Names an auction and a price in its currency.
    #[must_use]
    pub fn in_auction(mut self, view: &AuctionView, price: Money) -> Activity {
        self.room = Some(view.id.clone());
        self.amount = Some((price, view.definition.terms.currency));
        self.titled(&view.definition.title)
    }

    /// Links to a lot in a show.
    #[must_use]
    pub fn in_show(mut self, show: &Id, lot: &AuctionId) -> Activity {
        self.room = Some(show.clone());
        self.lot = Some(lot.clone());
        self
    }

    /// The row of the user's preferences that decides on its channels.
    #[must_use]
    pub fn topic(&self) -> NoticeTopic {
        use ActivityKind::*;
        match self.kind {
            Outbid | LeadRestored | AuctionWon | LotLost | ReserveNotMet | LotCanceled => NoticeTopic::Bids,
            AuctionSoon | AuctionStarted | LotDue | ShowStarted => NoticeTopic::Reminders,
            ShowRescheduled | ShowCanceled => NoticeTopic::Reminders,
            SellerLive | ShowScheduled => NoticeTopic::Following,
            DisputeQueued | WorkQueued => NoticeTopic::Staff,
            Won | PaymentConfirmed | Receipt => NoticeTopic::Purchases,
            Sold | PaidOut => NoticeTopic::Sales,
            PaymentDue | Offered | PaymentDeclined | PaymentRejected | PreBidDiscarded => NoticeTopic::Payments,
            Canceled | PaymentHeld if self.area == Area::Sales => NoticeTopic::Sales,
            Shipped | Delivered | Refunded | Canceled | PaymentHeld => NoticeTopic::Purchases,
            PayoutAccountNeeded | PaymentReported | PaymentReceived | AddressChanged => NoticeTopic::Sales,
            IdentityRequired | IdentityOverdue | IdentityVerified | IdentityRejected => NoticeTopic::Sales,
            ApplicationApproved | ApplicationRejected | PayoutReturned | BankAccountChanged => NoticeTopic::Sales,
            ReturnClosed | ReturnAccepted if self.area == Area::Sales => NoticeTopic::Sales,
            WithdrawalReceipt | ReturnClosed | ReturnAccepted => NoticeTopic::Purchases,
            BuyerCanceled | ReturnRequested | ReturnShipped | ReturnArrived => NoticeTopic::Sales,
            Message => NoticeTopic::Messages,
            Chargeback | DisputeOpened | DisputeResolved | RefundOffered | RefundOfferDeclined => NoticeTopic::Disputes,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_auction_notice_has_the_id_and_the_topic_of_its_activity() {
        for &notice in AuctionNotice::VARIANTS {
            let activity = Activity::new(notice.into(), "tea.7", 0);
            assert_eq!(notice.id("tea.7"), activity.id, "{notice:?}");
            assert_eq!(notice.topic(), activity.topic(), "{notice:?}");
        }
    }
}
