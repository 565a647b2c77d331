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
    ($($name:ident = $status:ident, $code:literal, $en:literal, $ko:literal, $means:literal, $then:ident;)*) => {
        /// Error codes that do not come from a shard.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub(crate) enum EdgeCode { $(#[doc = $means] $name,)* }

        impl EdgeCode {
            const ALL: &'static [EdgeCode] = &[$(EdgeCode::$name,)*];
            pub(super) const fn status(self) -> StatusCode { match self { $(EdgeCode::$name => StatusCode::$status,)* } }
            /// The code and its English and Korean titles.
            pub(super) const fn row(self) -> (&'static str, &'static str, &'static str) { match self { $(EdgeCode::$name => ($code, $en, $ko),)* } }
            /// The description for developers and the retry advice.
            const fn meaning(self) -> (&'static str, Then) { match self { $(EdgeCode::$name => ($means, Then::$then),)* } }
        }
    };
}

codes! {
    BadRequest = BAD_REQUEST, "bad_request", "The request was not understood.", "요청을 이해할 수 없습니다.", "The body, the address or a header is malformed.", Change;
    TooLarge = PAYLOAD_TOO_LARGE, "too_large", "The request is too large.", "요청이 너무 큽니다.", "The body is longer than is taken here.", Change;
    Unsupported = UNSUPPORTED_MEDIA_TYPE, "unsupported", "This content type is not supported.", "지원하지 않는 형식입니다.", "The body is of a type that isn't taken here.", Change;
    Timeout = GATEWAY_TIMEOUT, "timeout", "No answer yet. Send it again with the same key.", "아직 응답이 없습니다. 같은 요청을 다시 보내 주세요.", "Nobody answered in time: it may or may not have been done.", Again;
    Unavailable = SERVICE_UNAVAILABLE, "unavailable", "This is not available right now. Please try again.", "지금은 사용할 수 없습니다. 잠시 후 다시 시도해 주세요.", "Nobody who could do it is in reach, and it was not done.", Again;
    DiskFull = SERVICE_UNAVAILABLE, "disk_full", "There is no room for this right now. Please try again later.", "저장 공간이 부족합니다. 잠시 후 다시 시도해 주세요.", "The disk of whoever would do it is full, and it was not done.", Again;
    Busy = SERVICE_UNAVAILABLE, "busy", "Too many bids at this moment. Yours was not judged: send it again shortly.", "지금 입찰이 몰리고 있습니다. 아직 처리되지 않았으니 잠시 후 다시 보내 주세요.", "The bid found no room in a crowd, and was not judged. `retry_after_ms` says when to send it again.", Again;
    NoSuchPath = NOT_FOUND, "no_such_path", "There is nothing here.", "요청한 주소가 없습니다.", "No operation has this address.", Change;
    Method = METHOD_NOT_ALLOWED, "method", "This can't be done with that method.", "허용되지 않는 방식입니다.", "The address is there, for other methods.", Change;
    NoRecording = NOT_FOUND, "no_recording", "There is no such recording here.", "해당 녹화 영상이 없습니다.", "This node has no such recording. Where recordings aren't shared another may have it.", Look;
    NotSold = NOT_FOUND, "not_sold", "This auction wasn't sold, or not to you.", "낙찰되지 않았거나 볼 수 없는 거래입니다.", "There is no sale, or none that concerns the caller.", Look;
    NoSuchRange = RANGE_NOT_SATISFIABLE, "no_such_range", "The file is shorter than that.", "파일에 해당 범위가 없습니다.", "`Range` begins behind the file's end.", Change;
    SessionEnded = UNAUTHORIZED, "session_ended", "You were signed out. Please sign in again.", "로그아웃되었습니다. 다시 로그인해 주세요.", "The key opens nothing (any more): its session has ended, or it was used before.", SignIn;
    Blocked = FORBIDDEN, "blocked", "This account has been blocked.", "이용이 제한된 계정입니다.", "An operator has shut this account out.", Stop;
    NoAccount = NOT_FOUND, "no_account", "There is no such account.", "존재하지 않는 계정입니다.", "Nobody has this id, or they have closed their account.", Change;
    Slow = TOO_MANY_REQUESTS, "slow", "This chat is slow. Please wait a moment before you write again.", "슬로우 모드입니다. 잠시 후 다시 입력해 주세요.", "Whoever keeps order in this chat wants some seconds between two lines of one person.", Again;
    Quiet = FORBIDDEN, "quiet", "You can't write in this chat for a while.", "당분간 이 채팅에 글을 쓸 수 없습니다.", "Whoever keeps order in this chat has silenced this person for a time.", Look;
    NoLine = NOT_FOUND, "no_line", "That line isn't there any more.", "이미 사라진 메시지입니다.", "The line was taken back, or is older than what the chat's leader has.", Stop;
    Declined = PAYMENT_REQUIRED, "declined", "The payment was declined. Please try another way to pay.", "결제가 거절되었습니다. 다른 결제 수단을 이용해 주세요.", "The payment provider said no. The order stays open.", Change;
    Word = FORBIDDEN, "word", "This message has a word that isn't allowed here.", "이 채팅에서 쓸 수 없는 단어가 있습니다.", "The line has a word that is banned in this chat, or in all.", Change;
    IdentityTaken = CONFLICT, "identity_taken", "That sign-in already belongs to an account that was used.", "이미 이용 내역이 있는 다른 계정의 로그인입니다.", "The identity leads to another account, or has auctions, bids or rights of its own.", Stop;
    HandleTaken = CONFLICT, "handle_taken", "Somebody else has that handle.", "다른 분이 쓰고 있는 아이디입니다.", "A handle is one person's.", Change;
    NoWork = NOT_FOUND, "no_work", "There is no such work.", "해당 작업이 없습니다.", "No picture or film of that name is being made.", Look;
    NotGivenUp = CONFLICT, "not_given_up", "This is done, or refused for what it is: there is nothing to try again.", "이미 끝난 작업이라 다시 시도할 것이 없습니다.", "Only what was given up can be tried anew.", Stop;
}

impl EdgeCode {
    /// Parses a chat rejection code.
    pub(crate) fn of_chat(code: &str) -> Option<EdgeCode> {
        let known = [EdgeCode::Slow, EdgeCode::Quiet, EdgeCode::Word];
        known.into_iter().find(|known| known.row().0 == code)
    }

    /// Parses an SFU error code. `None` if the SFU cannot return it.
    pub(crate) fn of_media(code: &str) -> Option<EdgeCode> {
        let known = [
            EdgeCode::TooLarge,
            EdgeCode::Unsupported,
            EdgeCode::Unavailable,
            EdgeCode::Busy,
        ];
        known.into_iter().find(|known| known.row().0 == code)
    }
}

/// What a client should do after an error.
#[derive(Clone, Copy)]
enum Then {
    Again,
    Change,
    Look,
    SignIn,
    Stop,
}

impl Then {
    /// The advice in English and Korean.
    const fn row(self) -> (&'static str, &'static str) {
        match self {
            Then::Again => (
                "Send it again with the same `Idempotency-Key`, after `Retry-After` if the answer has one: it is done once, whatever became of the first.",
                "같은 Idempotency-Key로 다시 보내세요. 응답에 Retry-After가 있으면 그만큼 기다린 뒤에 보냅니다. 여러 번 보내도 한 번만 처리됩니다.",
            ),
            Then::Change => (
                "Change the request: as it is, it gets the same answer again. `detail` may say what is wrong with it.",
                "요청을 고쳐서 보내세요. 그대로 다시 보내면 같은 응답을 받습니다. 무엇이 잘못되었는지는 detail에 있을 수 있습니다.",
            ),
            Then::Look => (
                "Things are otherwise than the request takes them to be. Look how they stand, and send it once it fits.",
                "요청이 현재 상태와 맞지 않습니다. 상태를 다시 조회하고, 가능해진 뒤에 보내세요.",
            ),
            Then::SignIn => (
                "Come with a token of somebody who may do this: get the next one with the session's key, or have them sign in.",
                "권한이 있는 사람의 토큰이 필요합니다. 세션 키로 다음 토큰을 받거나 다시 로그인하게 하세요.",
            ),
            Then::Stop => (
                "This stays as it is: say so, and don't send it again.",
                "결과가 바뀌지 않습니다. 이용자에게 알리고 다시 보내지 마세요.",
            ),
        }
    }
}

/// The advice for a shard's rejection reason.
const fn then(reason: Reason) -> Then {
    match reason {
        Reason::Rate => Then::Again,
        Reason::DupBody | Reason::NotFound | Reason::Taken | Reason::Invalid | Reason::TooBig | Reason::Limit => {
            Then::Change
        }
        Reason::Low
        | Reason::NotOpen
        | Reason::Paused
        | Reason::Leading
        | Reason::WrongPhase
        | Reason::Stale
        | Reason::Expired
        | Reason::Approval
        | Reason::Frozen => Then::Look,
        Reason::Auth => Then::SignIn,
        Reason::Closed | Reason::Own | Reason::Lost | Reason::Barred => Then::Stop,
    }
}

/// An error code and its documentation.
#[derive(Serialize, ToSchema)]
pub(crate) struct ProblemCode {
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
    fn of(problem: &Problem, means: &'static str, then: Then) -> ProblemCode {
        let (advice, advice_ko) = then.row();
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

    pub(crate) fn all() -> Vec<ProblemCode> {
        let reasons = Reason::ALL.iter().map(|reason| {
            let problem = Problem::reason(*reason);
            ProblemCode::of(&problem, reason.operator(), then(*reason))
        });
        let codes = EdgeCode::ALL.iter().map(|code| {
            let (means, then) = code.meaning();
            ProblemCode::of(&Problem::edge(*code), means, then)
        });
        reasons.chain(codes).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::ProblemCode;
    use std::collections::BTreeSet;

    #[test]
    fn each_code_is_told_once_and_has_its_words() {
        let all = ProblemCode::all();
        let codes: BTreeSet<&str> = all.iter().map(|one| one.code).collect();
        assert_eq!(codes.len(), all.len(), "{codes:?}");
        for one in all {
            let words = [one.title, one.ko, one.means, one.advice, one.advice_ko];
            assert!(words.iter().all(|text| !text.trim().is_empty()), "{}", one.code);
        }
    }
}
