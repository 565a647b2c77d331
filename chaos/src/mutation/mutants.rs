//! The injected bugs, and the checkers that must catch each.

use judge::check::Status;

macro_rules! mutants {
    ($($mutant:ident, $status:ident [$($caught:literal)*], $what:literal;)*) => {
        /// A bug in the simulated service or its harness.
        #[derive(Clone, Copy, PartialEq, Eq, Debug)]
        pub(crate) enum Mutant { $(#[doc = $what] $mutant,)* }

        /// Every mutant, with exactly the checkers that must fail on it.
        pub(crate) const MUTANTS: &[MutantSpec] = &[
            $(MutantSpec { mutant: Mutant::$mutant, status: Status::$status, caught: &[$($caught),*], what: $what },)*
        ];
    };
}

/// A mutant and its expected result.
pub(crate) struct MutantSpec {
    pub(crate) mutant: Mutant,
    pub(crate) status: Status,
    pub(crate) caught: &'static [&'static str],
    pub(crate) what: &'static str,
}

mutants! {
    Correct,         Pass    [],          "a correct run";
    NoEnd,           Unknown [],          "the history has no end record";
    LowCoverage,     Unknown [],          "the run exercises too little";
    TwoInFlight,     Fail    ["C1"],      "a process has two operations in flight";
    ProcessReused,   Fail    ["C1"],      "a process is reused after an unknown outcome";
    Orphan,          Fail    ["C1"],      "an operation completes twice";
    Divergence,      Fail    ["C2"],      "one replica has another bidder in one entry";
    ShortReplica,    Fail    ["C2"],      "one replica lacks the newest entry";
    HashMismatch,    Fail    ["C2"],      "a hash covers the wrong timestamp";
    LostAck,         Fail    ["C3"],      "a bid is acknowledged and forgotten";
    WrongAck,        Fail    ["C3"],      "an acknowledgement has the wrong timestamp";
    Phantom,         Fail    ["C4"],      "a bid is applied without a request";
    RejectedApplied, Fail    ["C4"],      "a bid is rejected and applied";
    OtherBody,       Fail    ["C5"],      "an id is reused with another amount, and applied";
    // A bid applied twice also repeats the current price, which breaks the rules too.
    AppliedTwice,    Fail    ["C5" "C6"], "a duplicate is applied again";
    DeadlineRise,    Fail    ["C6"],      "a bid makes the deadline later";
    CutOffByOne,     Fail    ["C6"],      "a cut is one millisecond short";
    LowAccepted,     Fail    ["C6"],      "a bid at the current price is accepted";
    LateAccepted,    Fail    ["C6"],      "a bid after the deadline is accepted";
    TimestampBack,   Fail    ["C6"],      "a timestamp decreases within an auction";
    PauseTooLong,    Fail    ["C6"],      "a pause gives more time than it took";
    StaleRead,       Fail    ["C7"],      "a linearizable read serves an older version";
    StaleRejection,  Fail    ["C7"],      "a rejection is evaluated at an older version";
    WrongContent,    Fail    ["C7"],      "a read returns the wrong price for its version";
    FalseLow,        Fail    ["C7"],      "a valid bid is rejected as too low";
    EarlyClose,      Fail    ["C8"],      "an auction closes before its deadline";
    WrongWinner,     Fail    ["C8"],      "the runner-up wins";
    TwoCloses,       Fail    ["C8"],      "an auction closes twice";
    BidAfterClose,   Fail    ["C8"],      "a bid after the close is accepted";
    FiredEarly,      Fail    ["C8"],      "a close fires early, with the deadline's timestamp";
    LateDelivery,    Fail    ["C8"],      "viewers receive a close seconds late";
    ClockJump,       Fail    ["C9"],      "the clock jumps ahead";
    ClockBack,       Fail    ["C9"],      "the clock loses time without reporting it";
    OutageTooLong,   Fail    ["C9"],      "an outage stops the clock for longer than it lasts";
    StreamGap,       Fail    ["C10"],     "a viewer misses an event";
    DuplicateEvent,  Fail    ["C10"],     "a viewer gets an event twice";
    WrongEvent,      Fail    ["C10"],     "a viewer's event has another hash than the log";
    EarlySnapshot,   Fail    ["C10"],     "a resume within the window gets a snapshot";
    ResumeSkips,     Fail    ["C10"],     "a resume skips an event";
    EndsEarly,       Fail    ["C10"],     "a viewer never gets the last event";
    NeverConnects,   Fail    ["C10"],     "a viewer never connects";
    ChatSwapped,     Fail    ["C11"],     "two messages of one sender are swapped";
    ChatTwoOrders,   Fail    ["C11"],     "two viewers get different messages at one position";
    ChatGap,         Fail    ["C11"],     "a viewer misses a chat message";
    LongSilence,     Fail    ["C12"],     "no client gets a response for seconds";
    BidsHang,        Fail    ["C12"],     "bids hang while reads succeed";
    Frozen,          Fail    ["C12"],     "video freezes";
    FrozenToEnd,     Fail    ["C12"],     "video freezes until the end";
    NoFrames,        Fail    ["C12"],     "a viewer never receives a frame";
    NoisyNeighbour,  Fail    ["C14"],     "bids queue behind those of a hot auction";
    SlowRepublish,   Fail    ["C12"],     "a seller takes seconds to republish";
    NoAdmission,     Fail    ["C27"],     "an overload waits in an unbounded queue";
    RefusedApplied,  Fail    ["C27"],     "a request is refused as busy, and applied";
    SlowRefusals,    Fail    ["C27"],     "a refusal takes seconds";
    CostlyRefusals,  Fail    ["C27"],     "refusals use up the capacity";
    KeepsShedding,   Fail    ["C27"],     "refusals continue after the overload";
    StarvedClock,    Fail    ["C27"],     "an overload stalls a shard clock";
    LateQuietClose,  Fail    ["C27"],     "an overload delays a quiet auction's close";
}
