//! What the check reports. No text here quotes personal data.

macro_rules! codes {
    ($($(#[$doc:meta])* $variant:ident => $name:literal,)*) => {
        /// The invariant that is violated.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        pub enum Code {
            $($(#[$doc])* $variant,)*
        }

        impl Code {
            /// Every code.
            pub const ALL: &[Code] = &[$(Code::$variant,)*];

            /// The stable name, which operators' scripts may match.
            #[must_use]
            pub const fn as_str(self) -> &'static str {
                match self {
                    $(Code::$variant => $name,)*
                }
            }
        }
    };
}

codes! {
    /// A sold auction has no order with its closing hash.
    SaleWithoutOrder => "sale_without_order",
    /// A live order line's auction has not sold with that line's closing hash.
    OrderWithoutSale => "order_without_sale",
    /// An undelivered order line's auction does not exist.
    OrderWithoutAuction => "order_without_auction",
    /// A live order line is not its auction's current offer.
    DuplicateOrder => "duplicate_order",
    /// An order or a seller's balance waits for a job that is not scheduled.
    JobMissing => "job_missing",
    /// An order line is missing from its buyer's purchases.
    PurchaseMissing => "purchase_missing",
    /// A buyer's purchases list a line that is not theirs.
    PurchaseWithoutOrder => "purchase_without_order",
    /// A paid order does not count for its buyer.
    PaidOrderMissing => "paid_order_missing",
    /// A buyer has credit for an order that they have not paid.
    PaidOrderUnfounded => "paid_order_unfounded",
    /// An abandoned win does not count against its buyer.
    StrikeMissing => "strike_missing",
    /// A buyer has a strike for an order that was not cancelled.
    StrikeUnfounded => "strike_unfounded",
    /// An open dispute is missing from the staff's queue.
    DisputeNotQueued => "dispute_not_queued",
    /// A thread with unread messages is missing from its reader's list.
    UnreadThreadMissing => "unread_thread_missing",
    /// A seller's ledger balances differ from their orders or the bank files.
    LedgerMismatch => "ledger_mismatch",
    /// A seller's upcoming payouts and reserve differ from their orders.
    UpcomingPayoutsMismatch => "upcoming_payouts_mismatch",
    /// A seller's or a buyer's exposure differs from their orders.
    ExposureMismatch => "exposure_mismatch",
    /// A seller's reputation differs from their orders and ratings.
    ReputationMismatch => "reputation_mismatch",
    /// A show has a lot whose claim does not name it.
    LotNotClaimed => "lot_not_claimed",
    /// A show's status or result of a lot differs from its auction.
    LotStateMismatch => "lot_state_mismatch",
    /// A lot is running although another is, or although its show has ended.
    ExtraLotRunning => "extra_lot_running",
    /// The home page's entry for a show differs from the show.
    ListingMismatch => "listing_mismatch",
    /// A show is missing from its seller's list.
    ShowNotInAccount => "show_not_in_account",
    /// An auction that has not closed is missing from its seller's list.
    AuctionNotInAccount => "auction_not_in_account",
    /// A banned or erased seller has an open auction or show.
    InactiveSellerSelling => "inactive_seller_selling",
    /// An erasure has not reached some of a user's data.
    ErasureIncomplete => "erasure_incomplete",
    /// A guest and an account disagree about a claim.
    GuestClaimMismatch => "guest_claim_mismatch",
    /// A follow or a saved show disagrees with its index.
    FollowMismatch => "follow_mismatch",
    /// A record cannot be decoded.
    UnreadableRecord => "unreadable_record",
}

/// What has become of a violation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// This repair has been made.
    Repaired(&'static str),
    /// A check with repairs would make this one.
    Repairable(&'static str),
    /// An operator must do this.
    Manual(&'static str),
    /// The repair failed for this reason.
    Failed(String),
}

impl Outcome {
    /// The stable name.
    #[must_use]
    pub const fn as_str(&self) -> &'static str {
        match self {
            Outcome::Repaired(_) => "repaired",
            Outcome::Repairable(_) => "repairable",
            Outcome::Manual(_) => "manual",
            Outcome::Failed(_) => "failed",
        }
    }

    /// What the repair does, what the operator must do, or why the repair failed.
    #[must_use]
    pub fn action(&self) -> &str {
        match self {
            Outcome::Repaired(text) | Outcome::Repairable(text) | Outcome::Manual(text) => text,
            Outcome::Failed(why) => why,
        }
    }
}

/// A confirmed violation of an invariant.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Violation {
    /// The invariant.
    pub code: Code,
    /// The object's type and id, such as `auction tea`.
    pub object: String,
    /// What is wrong.
    pub description: String,
    /// What has become of it.
    pub outcome: Outcome,
}
