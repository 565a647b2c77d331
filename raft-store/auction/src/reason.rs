//! Rejection reasons: one table of codes, each with a message for users (English, Korean) and one for operators.
//!
//! The numbers match `common/v1/reason.proto` (checked by `tests/reasons.rs`) and are stored in Raft logs. Never
//! renumber or reuse one.

macro_rules! reasons {
    ($($name:ident = $number:literal, $code:literal, $en:literal, $ko:literal, $operator:literal;)*) => {
        /// Why a command was rejected.
        #[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
        #[repr(u16)]
        pub enum Reason { $(#[doc = $operator] $name = $number,)* }

        impl Reason {
            /// Every reason, in order of number.
            pub const ALL: &'static [Reason] = &[$(Reason::$name,)*];
            /// The code in APIs and histories.
            #[must_use]
            pub const fn code(self) -> &'static str { match self { $(Reason::$name => $code,)* } }
            /// The number on wire and disk.
            #[must_use]
            pub const fn number(self) -> u16 { self as u16 }
            /// The inverse of `number`.
            #[must_use]
            pub const fn from_number(n: u16) -> Option<Reason> { match n { $($number => Some(Reason::$name),)* _ => None } }
            /// For the user, in English.
            #[must_use]
            pub const fn english(self) -> &'static str { match self { $(Reason::$name => $en,)* } }
            /// For the user, in Korean.
            #[must_use]
            pub const fn korean(self) -> &'static str { match self { $(Reason::$name => $ko,)* } }
            /// For the operator.
            #[must_use]
            pub const fn operator(self) -> &'static str { match self { $(Reason::$name => $operator,)* } }
        }
    };
}

reasons! {
    Low = 1, "low", "Someone is ahead of you. Bid higher.", "더 높은 금액을 입력해 주세요.", "The amount is below the minimum next bid.";
    Closed = 2, "closed", "This auction has ended.", "이미 종료된 경매입니다.", "Arrived at or after the deadline, or after a cancel.";
    NotOpen = 3, "not_open", "This auction has not started yet.", "아직 시작하지 않은 경매입니다.", "The auction is a draft or scheduled: it can't be joined or bid on.";
    Paused = 4, "paused", "The auction is paused.", "경매가 일시 중지되었습니다.", "The auction is paused.";
    Own = 5, "own", "You can't bid on your own item.", "본인 상품에는 입찰할 수 없습니다.", "The seller bid on their own auction.";
    Leading = 6, "leading", "You are already leading.", "이미 최고 입찰자입니다.", "The bidder already leads, and this bid does not raise their maximum.";
    Auth = 7, "auth", "Please sign in to do this.", "로그인이 필요합니다.", "The actor lacks the right (guest where guests may not bid, not the seller, not an operator).";
    Rate = 8, "rate", "Too many requests. Please slow down.", "요청이 너무 많습니다. 잠시 후 다시 시도해 주세요.", "The actor has reached a rate limit or the limit on logged rejections.";
    DupBody = 9, "dup_body", "This request was already used for something else.", "이미 다른 요청에 사용된 번호입니다.", "The command id was already used with a different body.";
    NotFound = 10, "not_found", "There is no such auction.", "존재하지 않는 경매입니다.", "Unknown auction id.";
    Taken = 11, "taken", "This id is already in use.", "이미 사용 중인 ID입니다.", "An auction with this id already exists.";
    Invalid = 12, "invalid", "Some of the values are not allowed.", "허용되지 않는 값이 있습니다.", "A field is out of range.";
    WrongPhase = 13, "wrong_phase", "This can't be done now.", "지금은 할 수 없는 작업입니다.", "The command is not allowed in the auction's current phase.";
    Stale = 14, "stale", "Someone changed it meanwhile. Reload and try again.", "다른 변경이 있었습니다. 새로고침 후 다시 시도해 주세요.", "The version that the sender saw is not the newest.";
    TooBig = 15, "too_big", "This amount is too large.", "금액이 너무 큽니다.", "The amount exceeds the largest supported value.";
    Expired = 16, "expired", "This request is too old. Please send a new one.", "너무 오래된 요청입니다. 새로 요청해 주세요.", "The first attempt is older than the retention of rejections, and no verdict is stored for the id.";
    Lost = 17, "lost", "The record of this auction was lost. Please contact us.", "이 경매의 기록이 유실되었습니다. 고객센터에 문의해 주세요.", "The auction was finalized, and its record could not be recovered when the shard was restored.";
    Approval = 18, "approval", "The seller lets bidders in. Ask to take part first.", "판매자의 승인이 필요한 경매입니다. 먼저 참여를 요청해 주세요.", "The terms require approval, and the seller has not approved this bidder.";
    Limit = 19, "limit", "This is more than the seller has agreed with you.", "판매자가 허용한 한도를 넘는 금액입니다.", "The amount exceeds the limit that the seller approved for this bidder.";
    Barred = 20, "barred", "You can't take part in this auction.", "이 경매에 참여할 수 없습니다.", "The seller, a moderator or an operator has banned this bidder.";
    Frozen = 21, "frozen", "Our staff has stopped this auction for now.", "운영자가 경매를 잠시 멈췄습니다.", "Paused by an operator: only operators resume it.";
    NeedsAddress = 22, "needs_address", "Add a shipping address to bid.", "입찰하려면 배송지를 등록해 주세요.", "The lot requires a saved address, and the bidder's token has none. Save one, then refresh the token.";
    NeedsCard = 23, "needs_card", "Add a card to bid.", "입찰하려면 카드를 등록해 주세요.", "The lot requires a saved card, and the bidder's token has none. Save one, then refresh the token.";
    NewBidderLimit = 24, "new_bidder_limit", "This is over the limit for new bidders.", "신규 입찰자 한도를 넘는 금액입니다.", "The amount exceeds the lot's `new_bidder_limit`, and the bidder is neither established nor approved by the seller.";
    Suspended = 25, "suspended", "Your bidding is suspended because of unpaid orders.", "미결제 주문 때문에 입찰이 제한되었습니다.", "The bidder has too many strikes for unpaid wins. They expire, and staff can clear them.";
}
