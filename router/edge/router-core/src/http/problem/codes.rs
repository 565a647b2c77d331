//! The edge's own error codes, and the retry advice for every code, including the shards' rejection reasons.
//!
//! A problem's `type` links to a page that shows these texts. They are declared with the codes, so that no code can
//! lack them.

use super::Problem;
use auction::Reason;
use axum::http::StatusCode;
use serde::Serialize;
use utoipa::ToSchema;

macro_rules! codes {
    ($($name:ident = $status:ident, $code:literal, $en:literal, $ko:literal, $means:literal, $retry_advice:ident;)*) => {
        /// Error codes that do not come from a shard.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum EdgeCode { $(#[doc = $means] $name,)* }

        impl EdgeCode {
            const ALL: &'static [EdgeCode] = &[$(EdgeCode::$name,)*];
            pub(super) const fn status(self) -> StatusCode { match self { $(EdgeCode::$name => StatusCode::$status,)* } }
            /// The code and its English and Korean titles.
            pub(super) const fn row(self) -> (&'static str, &'static str, &'static str) { match self { $(EdgeCode::$name => ($code, $en, $ko),)* } }
            /// The description for developers and the retry advice.
            const fn meaning(self) -> (&'static str, RetryAdvice) { match self { $(EdgeCode::$name => ($means, RetryAdvice::$retry_advice),)* } }
        }
    };
}

codes! {
    BadRequest = BAD_REQUEST, "bad_request", "The request was not understood.", "요청을 이해할 수 없습니다.", "The body, the URL or a header is malformed.", FixRequest;
    TooLarge = PAYLOAD_TOO_LARGE, "too_large", "The request is too large.", "요청이 너무 큽니다.", "The body exceeds the size limit.", FixRequest;
    Unsupported = UNSUPPORTED_MEDIA_TYPE, "unsupported", "This content type is not supported.", "지원하지 않는 형식입니다.", "The body's content type is not accepted.", FixRequest;
    Timeout = GATEWAY_TIMEOUT, "timeout", "No response yet. Retry with the same idempotency key.", "아직 응답이 없습니다. 같은 요청을 다시 보내 주세요.", "The request timed out and may or may not have been applied.", Retry;
    Unavailable = SERVICE_UNAVAILABLE, "unavailable", "This is not available right now. Please try again.", "지금은 사용할 수 없습니다. 잠시 후 다시 시도해 주세요.", "No node could serve the request, and it was not applied.", Retry;
    DiskFull = SERVICE_UNAVAILABLE, "disk_full", "The server is out of disk space. Please try again later.", "저장 공간이 부족합니다. 잠시 후 다시 시도해 주세요.", "The responsible node's disk is full, and the request was not applied.", Retry;
    AwaitingRestore = SERVICE_UNAVAILABLE, "awaiting_restore", "The site is down for maintenance. Please try again later.", "사이트 점검 중입니다. 잠시 후 다시 시도해 주세요.", "The cluster waits for an operator to restore the site or to start afresh, or is migrating the data of an older release. The request was not applied.", Retry;
    Busy = SERVICE_UNAVAILABLE, "busy", "The site is very busy. Your request was not processed: send it again shortly.", "지금 접속이 몰리고 있습니다. 아직 처리되지 않았으니 잠시 후 다시 보내 주세요.", "The request was shed under load and had no effect. Retry after `retry_after_ms`.", Retry;
    NoSuchPath = NOT_FOUND, "no_such_path", "This path does not exist.", "요청한 주소가 없습니다.", "No operation has this path.", FixRequest;
    Method = METHOD_NOT_ALLOWED, "method", "This method is not allowed.", "허용되지 않는 방식입니다.", "The path exists but does not support this method.", FixRequest;
    NoRecording = NOT_FOUND, "no_recording", "There is no such recording here.", "해당 녹화 영상이 없습니다.", "This node has no such recording. Without a shared store, another node may have it.", CheckState;
    UnsupportedCodec = CONFLICT, "unsupported_codec", "This stream can't be played over HLS.", "이 방송은 HLS로 재생할 수 없습니다.", "HLS needs H.264 video. Watch this stream with WHEP.", CheckState;
    NotSold = NOT_FOUND, "not_sold", "This auction wasn't sold, or not to you.", "낙찰되지 않았거나 볼 수 없는 거래입니다.", "The auction did not sell, or the caller is not a party to the sale.", CheckState;
    NoSuchRange = RANGE_NOT_SATISFIABLE, "no_such_range", "The requested range is outside the file.", "파일에 해당 범위가 없습니다.", "`Range` starts beyond the end of the file.", FixRequest;
    SessionEnded = UNAUTHORIZED, "session_ended", "You were signed out. Please sign in again.", "로그아웃되었습니다. 다시 로그인해 주세요.", "The refresh token is invalid, was already used, or its session has ended.", SignIn;
    Blocked = FORBIDDEN, "blocked", "This account has been blocked.", "이용이 제한된 계정입니다.", "An operator has banned this account.", Stop;
    NoAccount = NOT_FOUND, "no_account", "There is no such account.", "존재하지 않는 계정입니다.", "No account has this id, or it was deleted.", FixRequest;
    SlowMode = TOO_MANY_REQUESTS, "slow", "Slow mode is on. Please wait a moment before you write again.", "슬로우 모드입니다. 잠시 후 다시 입력해 주세요.", "A moderator has set a minimum interval between a user's messages.", Retry;
    Muted = FORBIDDEN, "quiet", "You are temporarily muted in this chat.", "당분간 이 채팅에 글을 쓸 수 없습니다.", "A moderator has temporarily muted this user.", CheckState;
    MessageNotFound = NOT_FOUND, "no_line", "That message no longer exists.", "이미 사라진 메시지입니다.", "The message was deleted, does not exist, or is too old to find without `at_ms`.", Stop;
    Declined = PAYMENT_REQUIRED, "declined", "The payment was declined. Please try another way to pay.", "결제가 거절되었습니다. 다른 결제 수단을 이용해 주세요.", "The payment provider declined the payment. The order stays open.", FixRequest;
    BannedWord = FORBIDDEN, "word", "This message contains a banned word.", "이 채팅에서 쓸 수 없는 단어가 있습니다.", "The message contains a word that is banned in this chat or site-wide.", FixRequest;
    BannedName = UNPROCESSABLE_ENTITY, "banned_name", "Your name contains a blocked word. Choose another name.", "이름에 금칙어가 포함되어 있습니다. 다른 이름을 사용해 주세요.", "The display name or handle contains a word that is banned in this chat or site-wide.", FixRequest;
    SellerName = FORBIDDEN, "seller_name", "Your name could be mistaken for the seller's. Change it to chat here.", "판매자로 오해받을 수 있는 이름입니다. 채팅하려면 이름을 바꿔 주세요.", "Only the seller can post in a room under a name that looks like the seller's.", FixRequest;
    StaffName = FORBIDDEN, "staff_name", "Your name could be mistaken for the site's staff. Change it to chat.", "운영진으로 오해받을 수 있는 이름입니다. 채팅하려면 이름을 바꿔 주세요.", "Only staff can post under the site's name, or under a title such as Admin.", FixRequest;
    NoShipping = CONFLICT, "no_shipping", "The seller does not ship to your address.", "판매자가 배송하지 않는 지역입니다.", "The lot does not ship to the bidder's saved address. Save another, refresh the token, and bid with a new key.", FixRequest;
    IdentityTaken = CONFLICT, "identity_taken", "That sign-in already belongs to another active account.", "이미 이용 내역이 있는 다른 계정의 로그인입니다.", "The identity is linked to another account, or its own account has auctions, bids or roles.", Stop;
    HandleLimit = CONFLICT, "handle_limit", "You can use up to five usernames in 180 days.", "아이디는 180일 동안 5개까지 사용할 수 있습니다.", "The account has used five handles in 180 days. It can still return to one of them.", FixRequest;
    HandleTaken = CONFLICT, "handle_taken", "That handle is already taken.", "다른 분이 쓰고 있는 아이디입니다.", "Handles are unique, and this one is in use or reserved.", FixRequest;
    InShow = CONFLICT, "in_show", "This item is part of a show.", "방송에 등록된 상품입니다.", "The auction is a lot of a show, which alone can start it. Remove it from the show first.", CheckState;
    MediaInUse = CONFLICT, "media_in_use", "Another lot uses these photos. Delete that lot or the photos first.", "다른 상품이 이 사진을 사용하고 있습니다. 그 상품이나 사진을 먼저 삭제해 주세요.", "A copy of the draft shows its media. The detail names the copy.", CheckState;
    LotRunning = CONFLICT, "lot_running", "The current lot is still running.", "아직 진행 중인 경매가 있습니다.", "The show's current lot must close or be cancelled first.", CheckState;
    QueueEmpty = CONFLICT, "queue_empty", "There are no more lots in the queue.", "대기 중인 상품이 없습니다.", "The show has no queued lot.", CheckState;
    ShowEnded = CONFLICT, "show_ended", "This show has ended.", "이미 종료된 방송입니다.", "An ended show cannot be changed.", Stop;
    ShowFull = CONFLICT, "show_full", "This show can't hold any more lots.", "방송에 상품을 더 추가할 수 없습니다.", "The show has reached its limit of lots or of text.", FixRequest;
    LabelTaken = CONFLICT, "label_taken", "Another lot in this show has that number.", "같은 번호의 상품이 이미 있습니다.", "Another item of the show has this label or number, ignoring case.", FixRequest;
    LabelsUnavailable = CONFLICT, "labels_unavailable", "You can set lot numbers once this site's upgrade is finished.", "사이트 업그레이드가 끝나야 상품 번호를 지정할 수 있습니다.", "Only release 0.5.0 returns it, during its upgrade. Send the lots without labels.", FixRequest;
    TooManyShows = CONFLICT, "too_many_shows", "You have too many shows. End one first.", "방송이 너무 많습니다. 먼저 하나를 종료해 주세요.", "The seller has reached the quota of shows that have not ended.", CheckState;
    UploadQuota = CONFLICT, "upload_quota", "This file exceeds your upload limit for the last 30 days.", "최근 30일 업로드 한도를 넘는 파일입니다.", "The seller has too little left of `items.quota_bytes`. Each upload counts for 30 days.", CheckState;
    SellerNotApproved = FORBIDDEN, "seller_not_approved", "You need approval to sell on this site.", "판매자 승인을 받아야 판매할 수 있습니다.", "The site approves each seller. Apply with `PUT /api/v1/me/seller-application`.", CheckState;
    IdentityRequired = FORBIDDEN, "identity_required", "You can sell once your seller details are accepted. Find them under Sales.", "판매자 정보가 승인되어야 판매할 수 있습니다. 판매자 정보 탭을 확인해 주세요.", "The site requires the seller's legal identity, and the grace period has ended. See `GET /api/v1/me/seller-identity`.", CheckState;
    ConsentRequired = FORBIDDEN, "consent_required", "Reload the page and accept the current terms first.", "페이지를 새로고침한 뒤 최신 약관에 동의해 주세요.", "The seller must accept the site's documents with `POST /api/v1/me/consents`.", CheckState;
    JobNotFound = NOT_FOUND, "no_work", "There is no such job.", "해당 작업이 없습니다.", "No image or video with this id is being processed.", CheckState;
    JobNotFailed = CONFLICT, "not_given_up", "This job has finished or was rejected, so it cannot be retried.", "이미 끝난 작업이라 다시 시도할 것이 없습니다.", "Only a job that has exhausted its attempts can be retried.", Stop;
    Replaced = CONFLICT, "replaced", "This broadcast was replaced or stopped.", "다른 방송으로 교체되었거나 중지된 방송입니다.", "Another publisher has taken over the stream, or the seller has stopped it.", Stop;
}

/// What a client should do after an error.
#[derive(Clone, Copy)]
enum RetryAdvice {
    Retry,
    FixRequest,
    CheckState,
    SignIn,
    Stop,
}

impl RetryAdvice {
    /// The advice in English and Korean.
    const fn row(self) -> (&'static str, &'static str) {
        match self {
            RetryAdvice::Retry => (
                "Retry with the same `Idempotency-Key`, after `Retry-After` if the response has one. The request is applied at most once.",
                "같은 Idempotency-Key로 다시 보내세요. 응답에 Retry-After가 있으면 그만큼 기다린 뒤에 보냅니다. 여러 번 보내도 한 번만 처리됩니다.",
            ),
            RetryAdvice::FixRequest => (
                "Fix the request, because repeating it gives the same error. `detail` may describe the cause.",
                "요청을 고쳐서 보내세요. 그대로 다시 보내면 같은 응답을 받습니다. 무엇이 잘못되었는지는 detail에 있을 수 있습니다.",
            ),
            RetryAdvice::CheckState => (
                "The request conflicts with the current state. Read the state, and retry once it allows the request.",
                "요청이 현재 상태와 맞지 않습니다. 상태를 다시 조회하고, 가능해진 뒤에 보내세요.",
            ),
            RetryAdvice::SignIn => (
                "Use an access token with the required role. Refresh the session or ask the user to sign in.",
                "권한이 있는 사람의 토큰이 필요합니다. 세션 키로 다음 토큰을 받거나 다시 로그인하게 하세요.",
            ),
            RetryAdvice::Stop => (
                "The result is final. Inform the user and do not retry.",
                "결과가 바뀌지 않습니다. 이용자에게 알리고 다시 보내지 마세요.",
            ),
        }
    }
}

/// The advice for a shard's rejection reason.
const fn retry_advice(reason: Reason) -> RetryAdvice {
    match reason {
        Reason::Rate => RetryAdvice::Retry,
        Reason::DupBody
        | Reason::NotFound
        | Reason::Taken
        | Reason::Invalid
        | Reason::TooBig
        | Reason::Limit
        | Reason::NewBidderLimit => RetryAdvice::FixRequest,
        Reason::Low
        | Reason::NotOpen
        | Reason::Paused
        | Reason::Leading
        | Reason::WrongPhase
        | Reason::Stale
        | Reason::Expired
        | Reason::Approval
        | Reason::NeedsAddress
        | Reason::NeedsCard
        | Reason::Suspended
        | Reason::Frozen => RetryAdvice::CheckState,
        Reason::Auth => RetryAdvice::SignIn,
        Reason::Closed | Reason::Own | Reason::Lost | Reason::Barred => RetryAdvice::Stop,
    }
}

/// An error code and its documentation.
#[derive(Serialize, ToSchema)]
pub struct ProblemCode {
    /// The `{code}` in `/problems/{code}`.
    code: &'static str,
    /// The usual HTTP status.
    status: u16,
    /// The message for users, in English.
    title: &'static str,
    /// The message for users, in Korean.
    ko: &'static str,
    /// The description for developers.
    means: &'static str,
    /// What a client should do next, in English.
    advice: &'static str,
    /// What a client should do next, in Korean.
    advice_ko: &'static str,
}

impl ProblemCode {
    fn of(problem: &Problem, means: &'static str, retry_advice: RetryAdvice) -> ProblemCode {
        let (advice, advice_ko) = retry_advice.row();
        ProblemCode {
            code: problem.code,
            status: problem.status,
            title: problem.title,
            ko: problem.ko,
            means,
            advice,
            advice_ko,
        }
    }

    pub fn all() -> Vec<ProblemCode> {
        let reasons = Reason::ALL.iter().map(|reason| {
            let problem = Problem::reason(*reason);
            ProblemCode::of(&problem, reason.operator(), retry_advice(*reason))
        });
        let codes = EdgeCode::ALL.iter().map(|code| {
            let (means, retry_advice) = code.meaning();
            ProblemCode::of(&Problem::edge(*code), means, retry_advice)
        });
        reasons.chain(codes).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::ProblemCode;
    use std::collections::BTreeSet;

    #[test]
    fn codes_are_unique_and_fully_documented() {
        let all = ProblemCode::all();
        let codes: BTreeSet<&str> = all.iter().map(|one| one.code).collect();
        assert_eq!(codes.len(), all.len(), "{codes:?}");
        for one in all {
            let texts = [one.title, one.ko, one.means, one.advice, one.advice_ko];
            assert!(texts.iter().all(|text| !text.trim().is_empty()), "{}", one.code);
        }
    }
}
