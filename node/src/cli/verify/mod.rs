//! `rushroom verify FILE`: recomputes an exported auction without trusting the server that exported it.
//!
//! The file comes from `GET /api/v1/auctions/{id}/export`: a header, one event per line, and optionally a trailer about
//! the replica. `read` parses it strictly, `auction::verify` checks it, and this module formats the result. An error
//! starts with its code, such as `head.price`, `event.hash` or `file.unknown`.
//!
//! The demo's smoke test uses the same verifier.

mod read;
#[cfg(test)]
mod tests;

pub(crate) use read::read;

use auction::verify::{ExportHeader, ExportedEvent, FailedCheck, ReserveDisclosure, VerifiedSummary};

/// A parsed export.
#[derive(Clone, Debug)]
pub(crate) struct Export {
    /// The header: the server's claims about the auction.
    pub(crate) head: ExportHeader,
    /// Where the server reports that a restore truncated the history: (new epoch, version that it continued from).
    pub(crate) truncations: Vec<(u64, u64)>,
    /// The auction's events.
    pub(crate) events: Vec<ExportedEvent>,
}

/// A verification failure.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{code}: {what}")]
pub(crate) struct VerifyError {
    /// The part of the export and the failed check, such as `event.hash`.
    pub(crate) code: String,
    /// The human-readable message.
    pub(crate) what: String,
}

/// Verifies the hash chain, the auction rules, the outcome and the header.
pub(crate) fn verify(export: &Export) -> Result<VerifiedSummary, VerifyError> {
    auction::verify::verify(&export.head, export.events.iter().cloned()).map_err(verify_error)
}

fn verify_error(
    FailedCheck {
        seq,
        code,
        detail: what,
    }: FailedCheck,
) -> VerifyError {
    match seq {
        Some(seq) => VerifyError {
            code: format!("event.{code}"),
            what: format!("event {seq} does not hold: {what}"),
        },
        None => VerifyError {
            code: format!("head.{code}"),
            what,
        },
    }
}

/// Formats the result, including what the file cannot prove and, on the last line, what was checked.
pub(crate) fn report(export: &Export, summary: &VerifiedSummary) -> String {
    let outcome = match (summary.outcome.as_deref(), summary.winner.as_deref()) {
        (None, _) => "not over".to_string(),
        (Some(outcome), None) => outcome.to_string(),
        (Some(outcome), Some(winner)) => format!("{outcome} to {winner}"),
    };
    let head = &export.head;
    format!(
        "{}: {} events, {} bids, price {} {}, {outcome}\nhash {}\nunknown: {}\n{}\n",
        head.auction,
        summary.events,
        summary.bids,
        summary.price,
        head.terms.currency.as_str(),
        hex::encode(summary.hash),
        unverifiable(export, summary),
        checked(export, summary),
    )
}

/// Lists what cannot be verified from the file.
fn unverifiable(export: &Export, summary: &VerifiedSummary) -> String {
    let mut all = ["bids that were refused or kept back", "who stands behind an id"]
        .map(str::to_owned)
        .to_vec();
    if !summary.exact {
        all.insert(0, "hidden maxima".into());
    }
    if summary.reserve == ReserveDisclosure::Committed {
        all.insert(0, "the sealed reserve (and with it whether it is met)".into());
    }
    // Truncations are self-reported. The file alone cannot expose a server that hides a restore.
    for (epoch, after) in &export.truncations {
        all.push(format!(
            "what came after version {after} before the history was cut there (epoch {epoch})"
        ));
    }
    all.join(", ")
}

/// Describes what was verified.
fn checked(export: &Export, summary: &VerifiedSummary) -> String {
    let (seq, phase) = (summary.events, export.head.claimed.phase.as_str());
    if seq == 0 {
        return format!("checked: nothing but the form; it is {phase}, no event binds terms or seller yet");
    }
    let terms = if summary.terms_committed {
        "terms and seller are those that it was opened with"
    } else {
        "it never was live, so nothing binds terms and seller"
    };
    let reserve = match summary.reserve {
        ReserveDisclosure::Revealed(amount) => format!("; the outcome fits the opened reserve of {amount}"),
        ReserveDisclosure::Committed | ReserveDisclosure::None => String::new(),
    };
    let maxima = match summary.proxy_bids {
        0 => String::new(),
        many => format!("; {many} hidden maxima were opened, and every price follows from them"),
    };
    let bound = format!(
        "checked: all {seq} events are bound to each other and follow the published rules; {terms}; \
         every field of the head is what the events make it{reserve}{maxima}"
    );
    if summary.outcome.is_some() {
        format!("{bound}; closed at version {seq}, which is the end")
    } else {
        format!(
            "{bound}; {phase} at version {seq}: nothing after it is proved, and later events may have been left out"
        )
    }
}
