//! Converts the `auction` crate's verdicts, views and events to the checker's history records.

use auction::{AuctionView, Event, EventKind, Outcome, Phase, Verdict, event_log::chain};
use judge::history::{Completion, Log, ViewerEvent};

pub(crate) fn is_closed(phase: Phase) -> bool {
    matches!(phase, Phase::Closed(_))
}

/// The completion record of a command.
pub(crate) fn verdict_completion(verdict: &Verdict) -> Completion {
    Completion {
        st: if verdict.outcome.is_ok() { "ok" } else { "fail" }.into(),
        seq: Some(verdict.seq).filter(|seq| *seq > 0),
        hi: Some(verdict.price),
        ldr: verdict.leader.as_ref().map(ToString::to_string),
        ph: Some(verdict.phase.as_str().into()),
        ct: Some(verdict.shard_time.0),
        dl: verdict.ends_at.map(|stamp| stamp.0),
        h: (verdict.hash != chain::genesis()).then(|| hex::encode(verdict.hash)),
        dup: verdict.duplicate,
        code: verdict.outcome.err().map(|reason| reason.code().into()),
        ..Completion::default()
    }
}

pub(crate) fn unknown_completion() -> Completion {
    Completion {
        st: "unk".into(),
        ..Completion::default()
    }
}

/// The completion record of a read.
pub(crate) fn read_completion(view: &AuctionView) -> Completion {
    Completion {
        st: "ok".into(),
        seq: Some(view.seq).filter(|seq| *seq > 0),
        hi: Some(view.price),
        ldr: view.leader.as_ref().map(ToString::to_string),
        ph: Some(view.phase.as_str().into()),
        ct: Some(view.shard_time.0),
        dl: view.ends_at.map(|stamp| stamp.0),
        h: Some(hex::encode(view.hash)),
        ..Completion::default()
    }
}

pub(crate) fn snapshot_record(seq: u64, view: &AuctionView) -> ViewerEvent {
    ViewerEvent {
        seq,
        ty: "snap".into(),
        h: hex::encode(view.hash),
        ct: Some(view.shard_time.0),
        dl: view.ends_at.map(|stamp| stamp.0),
        ..ViewerEvent::default()
    }
}

/// The auction's phase after an event, if the event sets it.
pub(crate) fn phase_after(event: &Event) -> Option<Phase> {
    match event.kind {
        EventKind::Close { outcome } => Some(Phase::Closed(outcome)),
        EventKind::Open(_) | EventKind::Resume { .. } => Some(Phase::Live),
        EventKind::Pause { .. } => Some(Phase::Paused),
        _ => None,
    }
}

/// The record of a viewer receiving an event.
pub(crate) fn event(event: &Event) -> ViewerEvent {
    let log = log(event);
    ViewerEvent {
        seq: log.seq,
        ty: log.ty,
        h: log.h,
        amt: log.amt,
        bidder: Some(log.bidder),
        ct: Some(log.ct),
        dl: Some(log.dl),
        dms: log.dms,
        ..ViewerEvent::default()
    }
}

/// The record of an event in a replica's log, with the fields that the hash chain covers.
pub(crate) fn log(event: &Event) -> Log {
    let line = chain::line(event);
    let amt = match line.amt {
        chain::AmountField::Money(amount)
        | chain::AmountField::Outbid(amount, ..)
        | chain::AmountField::Proxy(amount, ..) => Some(amount),
        chain::AmountField::Empty => None,
    };
    let idem = match line.idem {
        chain::IdField::Id(id) => id.to_owned(),
        chain::IdField::Digest(digest) => hex::encode(digest),
        chain::IdField::Empty => String::new(),
    };
    let dms = match event.kind {
        EventKind::Resume { duration_ms: dms }
        | EventKind::Extend { duration_ms: dms }
        | EventKind::Remove { duration_ms: dms }
        | EventKind::ClockStall { duration_ms: dms } => Some(dms),
        _ => None,
    };
    Log {
        seq: line.seq,
        ty: line.ty.into(),
        idem,
        bidder: line.bidder.into(),
        amt,
        ct: line.ct,
        dl: line.dl,
        dms,
        h: hex::encode(event.hash),
        ..Log::default()
    }
}

/// Whether an event cancels the auction.
pub(crate) fn is_cancel(event: &Event) -> bool {
    matches!(
        event.kind,
        EventKind::Close {
            outcome: Outcome::Cancelled
        }
    )
}
