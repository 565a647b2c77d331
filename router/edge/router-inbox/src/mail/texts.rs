//! The wording of e-mail, in each language.

use commerce::{
    inbox::{ActivityKind, NoticeTopic},
    ports::mail::Language,
};

/// English and Korean. `{}` stands for a value.
#[derive(Clone, Copy)]
pub(super) struct Text(pub(super) &'static str, pub(super) &'static str);

impl Text {
    pub(super) fn get(self, language: Language) -> &'static str {
        match language {
            Language::En => self.0,
            Language::Ko => self.1,
        }
    }

    pub(super) fn with(self, language: Language, value: impl ToString) -> String {
        self.get(language).replace("{}", &value.to_string())
    }
}

pub(super) const AND_MORE: Text = Text(" and {} more", " 외 {}건");
pub(super) const MORE_NOTICES: Text = Text(" (other updates: {})", " (다른 알림 {}건)");
pub(super) const MORE_UPDATES: Text = Text("More updates: {}", "알림 {}건 더");
pub(super) const VIEW_ALL: Text = Text("View all", "모두 보기");
pub(super) const AMOUNT: Text = Text("Amount: {}", "금액: {}");
pub(super) const DEADLINE: Text = Text("Deadline: {}", "기한: {}");
pub(super) const REASON: Text = Text(
    "You get this email because of your account at {}. Our emails never include a bank account to pay into.",
    "{} 계정의 알림 설정에 따라 보내 드린 메일입니다. 메일로는 계좌번호를 안내하지 않습니다.",
);
pub(super) const SETTINGS: Text = Text("Email settings", "이메일 설정");
pub(super) const CODE_HEADING: Text = Text("Verify your email address", "이메일 주소를 인증해 주세요");
pub(super) const CODE_ADVICE: Text = Text(
    "Enter this code within 30 minutes. Do not share it.",
    "30분 안에 이 코드를 입력해 주세요. 다른 사람에게 알려 주지 마세요.",
);
pub(super) const CODE_REASON: Text = Text(
    "Someone entered this address at {}. If it was not you, ignore this email.",
    "{}에 이 주소가 입력되었습니다. 요청한 적이 없다면 이 메일을 무시해 주세요.",
);

pub(super) const WITHDRAWN_ORDER: Text = Text("Order number: {}", "주문 번호: {}");
pub(super) const WITHDRAWN_AT: Text = Text("Received: {}", "접수 일시: {}");
const WITHDRAWAL_RECEIPT: Text = Text(
    "You have withdrawn from this purchase. If it has shipped, send it back.",
    "이 상품의 청약을 철회했습니다. 발송된 상품은 돌려보낸 뒤 운송장 번호를 입력해 주세요.",
);
const BUYER_CANCELED: Text = Text(
    "Take it out of the parcel. If you were paid directly, refund the buyer.",
    "포장에서 이 상품을 빼 주세요. 직접 입금받았다면 구매자에게 환불해 주세요.",
);
const RETURN_REQUESTED: Text = Text(
    "Check that your return address is correct.",
    "반품 주소가 맞는지 확인해 주세요.",
);
const RETURN_SHIPPED: Text = Text(
    "Report a problem if the tracking number is wrong.",
    "운송장 번호가 맞지 않으면 문제를 신고해 주세요.",
);
const RETURN_ARRIVED: Text = Text(
    "The refund is due unless you report a problem by the deadline.",
    "기한 안에 문제를 신고하지 않으면 환불이 진행됩니다.",
);
const RETURN_CLOSED: Text = Text(
    "The sale stands. The order page has the reason.",
    "거래는 유지됩니다. 사유는 주문 페이지에서 확인할 수 있습니다.",
);

/// What has happened.
#[rustfmt::skip]
pub(super) fn heading(kind: ActivityKind) -> Text {
    use ActivityKind::*;
    match kind {
        // The web app words the transient kinds.
        Outbid | LeadRestored | AuctionSoon | AuctionStarted | AuctionWon | SellerLive => Text("", ""),
        ShowScheduled => Text("A seller you follow scheduled a show", "팔로우한 판매자의 라이브가 예정되었습니다"),
        ShowRescheduled => Text("A show you saved was rescheduled", "저장한 라이브의 일정이 변경되었습니다"),
        ShowCanceled => Text("A show you saved was canceled", "저장한 라이브가 취소되었습니다"),
        ShowStarted => Text("A show you saved has started", "저장한 라이브가 시작되었습니다"),
        WorkQueued => Text("Work is waiting for the staff", "운영자가 처리할 일이 있습니다"),
        DisputeQueued => Text("A dispute needs a decision", "처리할 분쟁이 있습니다"),
        Won => Text("You won", "낙찰되었습니다"),
        PaymentDue => Text("You won. Payment is due", "낙찰 상품을 결제해 주세요"),
        Offered => Text("You have a second-chance offer", "차순위 구매 제안이 왔습니다"),
        PaymentDeclined => Text("Your card was declined", "카드 결제가 거절되었습니다"),
        PaymentRejected => Text("The seller has not received your payment", "입금이 확인되지 않았습니다"),
        PaymentConfirmed => Text("Your payment was confirmed", "입금이 확인되었습니다"),
        Receipt => Text("Your receipt", "결제 영수증"),
        Shipped => Text("Your order has shipped", "상품이 발송되었습니다"),
        Delivered => Text("Your order was marked as delivered", "배송 완료로 처리되었습니다"),
        Refunded => Text("A refund was issued", "환불이 처리되었습니다"),
        PreBidDiscarded => Text("Your pre-bid was discarded", "사전 입찰이 취소되었습니다"),
        Sold => Text("Your lot sold", "상품이 판매되었습니다"),
        PayoutAccountNeeded => Text("Set up payouts to get paid", "정산 계좌를 등록해 주세요"),
        PaymentReported => Text("A buyer reported a transfer", "구매자가 입금을 알렸습니다"),
        PaymentReceived => Text("Paid and ready to ship", "결제된 상품을 발송해 주세요"),
        AddressChanged => Text("A shipping address changed", "배송지가 변경되었습니다"),
        BankAccountChanged => Text("Your payouts have a new bank account", "새 정산 계좌가 등록되었습니다"),
        PayoutReturned => Text("A payout failed or was reversed", "정산이 실패했거나 취소되었습니다"),
        PaidOut => Text("You were paid out", "정산이 완료되었습니다"),
        Chargeback => Text("A buyer disputed a charge with their bank", "구매자가 카드사에 이의를 제기했습니다"),
        PaymentHeld => Text("A payment is waiting for review", "결제가 검토를 기다리고 있습니다"),
        Canceled => Text("An order was canceled", "주문이 취소되었습니다"),
        Message => Text("You have a new message", "새 메시지가 왔습니다"),
        DisputeOpened => Text("A dispute was opened", "분쟁이 접수되었습니다"),
        RefundOffered => Text("The seller offers a partial refund", "판매자가 부분 환불을 제안했습니다"),
        RefundOfferDeclined => Text("The buyer declined your refund offer", "구매자가 환불 제안을 거절했습니다"),
        WithdrawalReceipt => Text("We received your withdrawal", "청약철회가 접수되었습니다"),
        BuyerCanceled => Text("Do not ship: the buyer canceled", "취소된 주문이니 발송하지 마세요"),
        ReturnRequested => Text("A buyer is returning an item", "반품이 접수되었습니다"),
        ReturnShipped => Text("A return is on its way", "반품 상품이 발송되었습니다"),
        ReturnArrived => Text("Check a returned item", "반품 상품을 확인해 주세요"),
        ReturnClosed => Text("A return was closed", "반품이 종료되었습니다"),
        ReturnAccepted => Text("A return was accepted", "반품이 승인되었습니다"),
        DisputeResolved => Text("A dispute was closed", "분쟁이 종료되었습니다"),
        ApplicationApproved => Text("You can now sell", "판매 신청이 승인되었습니다"),
        IdentityRequired => Text("Add your seller details", "판매자 정보를 등록해 주세요"),
        IdentityOverdue => Text("Your selling is paused", "판매가 일시 중지되었습니다"),
        IdentityVerified => Text("Your seller details are verified", "판매자 정보가 확인되었습니다"),
        IdentityRejected => Text("Your seller details were not accepted", "판매자 정보가 반려되었습니다"),
        ApplicationRejected => Text("You are not approved to sell", "판매가 승인되지 않았습니다"),
        LotDue => Text("Reminder: a lot is coming up", "알림 신청한 상품의 차례가 되었습니다"),
        LotLost => Text("Your bid did not win", "낙찰되지 않았습니다"),
        ReserveNotMet => Text("Not sold: the reserve was not met", "최저 낙찰가에 미치지 못해 유찰되었습니다"),
        LotCanceled => Text("A lot you bid on was canceled", "입찰한 경매가 취소되었습니다"),
    }
}

/// What to do about it.
#[rustfmt::skip]
pub(super) fn advice(kind: ActivityKind) -> Text {
    use ActivityKind::*;
    match kind {
        Outbid | LeadRestored | AuctionSoon | AuctionStarted | AuctionWon | SellerLive => Text("", ""),
        ShowScheduled => Text("Save it to be told when it starts.", "라이브를 저장하면 시작할 때 알려 드립니다."),
        ShowRescheduled => Text("If it is in your calendar, update it there.", "캘린더에 추가했다면 일정을 수정해 주세요."),
        ShowCanceled => Text("Follow the seller to hear of the next one.", "판매자를 팔로우하면 다음 라이브를 알려 드립니다."),
        ShowStarted => Text("Join now to bid.", "지금 입장해 입찰해 보세요."),
        WorkQueued => Text("You get no further notice until this list is empty again.", "목록을 모두 처리할 때까지는 다시 알려 드리지 않습니다."),
        DisputeQueued => Text("Read both sides before you decide.", "양측의 의견을 확인한 뒤 결정해 주세요."),
        Won | PaymentConfirmed | Sold | PaidOut => Text("", ""),
        PaymentDue => Text("An order that is not paid in time can be canceled.", "기한 안에 결제하지 않으면 주문이 취소될 수 있습니다."),
        Offered => Text("The lot is available again. You do not have to accept.", "이 상품을 구매할 기회가 생겼습니다. 수락하지 않아도 됩니다."),
        PaymentDeclined => Text("You were not charged. Try again, or use another card, to keep your order.",
            "청구된 금액은 없습니다. 주문을 유지하려면 다시 시도하거나 다른 카드로 결제해 주세요."),
        PaymentRejected => Text("Check your transfer against the details on the order page.",
            "주문 페이지의 계좌 정보와 송금 내역을 확인해 주세요."),
        Receipt => Text("If you do not recognize a payment, report a problem on the order page.",
            "모르는 결제가 있다면 주문 페이지에서 문제를 신고해 주세요."),
        Shipped => Text("Track it on the order page, and report a problem there if it does not arrive.",
            "주문 페이지에서 배송을 조회하고, 도착하지 않으면 문제를 신고해 주세요."),
        Delivered => Text("If it has not arrived, or something is wrong, report a problem now.",
            "상품을 받지 못했거나 문제가 있다면 지금 신고해 주세요."),
        Refunded => Text("It can take several days to reach you.", "환불 금액이 들어오기까지 며칠이 걸릴 수 있습니다."),
        PreBidDiscarded => Text("The lot was changed or has left the show, or unpaid orders keep you from bidding.",
            "상품이 변경되었거나 방송에서 빠졌거나, 미결제 주문으로 입찰이 제한되었습니다."),
        PayoutAccountNeeded => Text("The buyer cannot pay until you do, and the sale is canceled at the deadline.",
            "등록 전에는 구매자가 결제할 수 없으며, 기한이 지나면 판매가 취소됩니다."),
        BankAccountChanged => Text("If you did not enter it, contact the staff at once.",
            "직접 등록하지 않았다면 즉시 운영자에게 문의해 주세요."),
        PayoutReturned => Text("Check your balance and your payout account. If money is held, contact the staff.",
            "잔액과 정산 계좌를 확인해 주세요. 보류된 금액이 있다면 운영자에게 문의해 주세요."),
        PaymentReported => Text("Check your bank account before you confirm it.", "계좌의 입금 내역을 먼저 확인한 뒤 승인해 주세요."),
        PaymentReceived => Text("The buyer can cancel an order that is not shipped in time.",
            "기한 안에 발송하지 않으면 구매자가 주문을 취소할 수 있습니다."),
        AddressChanged => Text("Use the new address, and print the packing slip again.",
            "새 주소를 확인하고 포장 명세서를 다시 인쇄해 주세요."),
        Chargeback => Text("Check the order before you ship, and add your statement for the bank by its deadline.",
            "발송 전에 주문을 확인하고, 기한 안에 카드사에 보낼 소명을 작성해 주세요."),
        PaymentHeld => Text("Nothing was charged. The sale resumes if the staff approve it before its deadline.",
            "청구된 금액은 없습니다. 기한 안에 운영자가 승인하면 거래가 다시 진행됩니다."),
        Canceled => Text("The order page has the reason, and any refund.", "취소 사유와 환불 내역은 주문 페이지에서 확인할 수 있습니다."),
        Message => Text("Read it and reply on the order page.", "주문 페이지에서 확인하고 답장해 주세요."),
        DisputeOpened => Text("Give your side on the order page before it is decided.",
            "결정이 내려지기 전에 주문 페이지에서 의견을 남겨 주세요."),
        RefundOffered => Text("Accept it on the order page to close the dispute, or decline it.",
            "주문 페이지에서 수락하면 분쟁이 종료됩니다. 거절할 수도 있습니다."),
        RefundOfferDeclined => Text("Make another offer, refund in full, or wait for the staff's decision.",
            "다시 제안하거나 전액 환불하거나, 운영자의 결정을 기다려 주세요."),
        WithdrawalReceipt => WITHDRAWAL_RECEIPT,
        BuyerCanceled => BUYER_CANCELED,
        ReturnRequested => RETURN_REQUESTED,
        ReturnShipped => RETURN_SHIPPED,
        ReturnArrived => RETURN_ARRIVED,
        ReturnClosed => RETURN_CLOSED,
        ReturnAccepted => Text("The order page has the refund.", "환불 내역은 주문 페이지에서 확인할 수 있습니다."),
        DisputeResolved => Text("The order page has the outcome.", "결과는 주문 페이지에서 확인할 수 있습니다."),
        ApplicationApproved => Text("Add your lots, and start your first show.", "상품을 등록하고 첫 방송을 시작해 보세요."),
        IdentityRequired => Text("We need your legal details so that you can keep selling. Check your deadline.",
            "계속 판매하려면 판매자 정보가 필요합니다. 등록 기한을 확인해 주세요."),
        IdentityOverdue => Text("You can list and start lots again once your seller details are accepted.",
            "판매자 정보가 승인되면 다시 상품을 등록하고 경매를 시작할 수 있습니다."),
        IdentityVerified => Text("They apply to the lots that you start from now on.", "지금부터 시작하는 경매에 적용됩니다."),
        IdentityRejected => Text("You can read the decision, and correct your details.", "반려 사유를 확인하고 정보를 수정해 주세요."),
        ApplicationRejected => Text("You can read the decision, and apply again.", "결과를 확인하고 다시 신청할 수 있습니다."),
        LotDue => Text("Join now to bid.", "지금 입장해 입찰해 보세요."),
        LotLost | ReserveNotMet | LotCanceled => Text("You owe nothing for this lot.", "이 상품에 대해 결제할 금액은 없습니다."),
    }
}

/// The label of its link.
#[rustfmt::skip]
pub(super) fn button(kind: ActivityKind) -> Text {
    use ActivityKind::*;
    match kind {
        ShowScheduled | ShowStarted | ShowRescheduled | ShowCanceled => Text("View show", "라이브 보기"),
        WorkQueued => Text("View the list", "목록 보기"),
        DisputeQueued => Text("View disputes", "분쟁 보기"),
        PaymentDue => Text("Pay now", "결제하기"),
        Offered => Text("View offer", "제안 보기"),
        PaymentDeclined => Text("Pay now", "결제하기"),
        PreBidDiscarded | LotDue | LotLost | ReserveNotMet | LotCanceled => Text("View lot", "상품 보기"),
        PayoutAccountNeeded => Text("Set up payouts", "정산 계좌 등록"),
        BankAccountChanged => Text("View bank account", "정산 계좌 보기"),
        PayoutReturned => Text("View balance", "잔액 보기"),
        Message => Text("Read message", "메시지 보기"),
        ApplicationApproved => Text("Open the studio", "스튜디오 열기"),
        IdentityRequired | IdentityOverdue | IdentityVerified | IdentityRejected => {
            Text("View seller details", "판매자 정보 보기")
        }
        ApplicationRejected => Text("View decision", "결과 보기"),
        Receipt => Text("View or print", "영수증 보기"),
        _ => Text("View order", "주문 보기"),
    }
}

pub(super) fn unsubscribe(topic: NoticeTopic) -> Text {
    match topic {
        NoticeTopic::Payments => Text("Unsubscribe from payment notices", "결제 알림 수신 거부"),
        NoticeTopic::Purchases => Text("Unsubscribe from purchase updates", "구매 알림 수신 거부"),
        NoticeTopic::Sales => Text("Unsubscribe from sales updates", "판매 알림 수신 거부"),
        NoticeTopic::Messages => Text("Unsubscribe from messages", "메시지 알림 수신 거부"),
        NoticeTopic::Disputes => Text("Unsubscribe from dispute updates", "분쟁 알림 수신 거부"),
        NoticeTopic::Bids => Text("Unsubscribe from bid updates", "입찰 알림 수신 거부"),
        NoticeTopic::Reminders => Text("Unsubscribe from reminders", "시작 알림 수신 거부"),
        NoticeTopic::Following => Text("Unsubscribe from sellers you follow", "팔로우한 판매자 소식 수신 거부"),
        NoticeTopic::Staff => Text("Unsubscribe from staff work", "운영 업무 알림 수신 거부"),
    }
}
