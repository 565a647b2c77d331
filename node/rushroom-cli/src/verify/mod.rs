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

pub(crate) use read::{FORMATS, read};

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
#[error("{code}: {message}")]
pub(crate) struct VerifyError {
    /// The part of the export and the failed check, such as `event.hash`.
    pub(crate) code: String,
    /// The human-readable message.
    pub(crate) message: String,
}

/// Verifies the hash chain, the auction rules, the outcome and the header.
pub(crate) fn verify(export: &Export) -> Result<VerifiedSummary, VerifyError> {
    auction::verify::verify(&export.head, export.events.iter().cloned()).map_err(verify_error)
}

fn verify_error(
    FailedCheck {
        seq,
        code,
        detail: message,
    }: FailedCheck,
) -> VerifyError {
    match seq {
        Some(seq) => VerifyError {
            code: format!("event.{code}"),
            message: format!("event {seq} is invalid: {message}"),
        },
        None => VerifyError {
            code: format!("head.{code}"),
            message,
        },
    }
}

/// Formats the result, including what the file cannot prove and, on the last line, what was checked.
pub(crate) fn report(export: &Export, summary: &VerifiedSummary) -> String {
    let outcome = match (summary.outcome.as_deref(), summary.winner.as_deref()) {
        (None, _) => "not closed".to_string(),
        (Some(outcome), None) => outcome.to_string(),
        (Some(outcome), Some(winner)) => format!("{outcome} to {winner}"),
    };
    let head = &export.head;
    format!(
        "{}: {} events, {} bids, price {} {}, {outcome}\nhash {}\nnot verifiable: {}\n{}\n",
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
    let mut all = ["rejected or withheld bids", "the person behind each id"]
        .map(str::to_owned)
        .to_vec();
    if !summary.exact {
        all.insert(0, "hidden maximum bids".into());
    }
    if summary.pre_bids > 0 {
        all.push("the order in which the pre-bids were placed".into());
    }
    if summary.reserve == ReserveDisclosure::Committed {
        all.insert(0, "the hidden reserve and whether it is met".into());
    }
    // Truncations are self-reported. The file alone cannot expose a server that hides a restore.
    for (epoch, after) in &export.truncations {
        all.push(format!(
            "any events after version {after} that a restore discarded (epoch {epoch})"
        ));
    }
    all.join(", ")
}

/// Describes what was verified.
fn checked(export: &Export, summary: &VerifiedSummary) -> String {
    let (seq, phase) = (summary.events, export.head.claimed.phase.as_str());
    if seq == 0 {
        return format!(
            "checked: only the format; the auction is {phase}, and no event commits to its terms or seller yet"
        );
    }
    let terms = if summary.terms_committed {
        "the terms and seller match the opening event"
    } else {
        "the auction never went live, so no event commits to its terms or seller"
    };
    let reserve = match summary.reserve {
        ReserveDisclosure::Revealed(amount) => {
            format!("; the outcome is consistent with the revealed reserve of {amount}")
        }
        ReserveDisclosure::Committed | ReserveDisclosure::None => String::new(),
    };
    let maxima = match summary.proxy_bids {
        0 => String::new(),
        many => format!("; {many} maximum bids were revealed, and every price follows from them"),
    };
    let pre_bids = match summary.pre_bids {
        0 => String::new(),
        count => format!("; pre-bids that took effect at the opening and left the deadline unchanged: {count}"),
    };
    let bound = format!(
        "checked: all {seq} events form a valid hash chain and follow the published rules; {terms}; \
         the header matches the events{reserve}{maxima}{pre_bids}"
    );
    if summary.outcome.is_some() {
        format!("{bound}; closed at version {seq}, so the history is complete")
    } else {
        format!("{bound}; {phase} at version {seq}: later events are not covered and may have been omitted")
    }
}
