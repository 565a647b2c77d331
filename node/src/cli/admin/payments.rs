//! `rushroom admin payments`: compares the orders with the card processor.

use super::client::{NodeClient, RequestError};
use crate::cli::{print_stderr, print_stdout};
use crate::wall_clock::wall_ms;
use anyhow::Result;
use clap::Subcommand;
use proto::cluster::v1 as pb;
use serde_json::json;
use std::process::ExitCode;
use std::time::{Duration, UNIX_EPOCH};

/// Exit code of a reconciliation that finished and found a difference.
const EXIT_DIFFERENCES: u8 = 5;
/// The pauses before the retries of one page, so that a failover does not end a long run.
const RETRY_DELAYS_S: [u64; 4] = [1, 2, 4, 8];

#[derive(Subcommand, Debug)]
pub(crate) enum PaymentsCommand {
    /// Compare the orders and ledgers with the card processor, and explain each difference. Exits with 5 if there is one.
    Reconcile {
        /// Leave out older charges: an age such as `30d`, a date such as `2026-01-31`, or an RFC 3339 time in UTC.
        #[arg(long, value_name = "WHEN", value_parser = |text: &str| parse_since(text, wall_ms()))]
        since: Option<u64>,
    },
}

/// Converts an age, a date or a time to Unix milliseconds.
fn parse_since(text: &str, now_ms: u64) -> Result<u64, String> {
    let millis = |duration: Duration| u64::try_from(duration.as_millis()).unwrap_or(u64::MAX);
    if let Ok(age) = humantime::parse_duration(text) {
        return Ok(now_ms.saturating_sub(millis(age)));
    }
    let time = humantime::parse_rfc3339(text).or_else(|_| humantime::parse_rfc3339(&format!("{text}T00:00:00Z")));
    let time = time.map_err(|_| "expected an age (30d), a date (2026-01-31) or a time (2026-01-31T09:00:00Z)")?;
    match millis(time.duration_since(UNIX_EPOCH).unwrap_or_default()) {
        since_ms if since_ms > now_ms => Err("this is in the future, so no charge would be compared".into()),
        since_ms => Ok(since_ms),
    }
}

/// The sums over all pages.
#[derive(Default)]
struct Totals {
    charges: u64,
    payments: u64,
    ledgers: u64,
    differences: usize,
    in_flight: usize,
}

impl Totals {
    fn add(&mut self, page: &pb::ReconcileReply) {
        self.charges += page.charges;
        self.payments += page.payments;
        self.ledgers += page.ledgers;
        self.differences += page.differences.len();
        self.in_flight += page.in_flight.len();
    }

    fn line(&self, as_json: bool) -> String {
        let Totals {
            charges,
            payments,
            ledgers,
            differences,
            in_flight,
        } = self;
        if as_json {
            let totals = json!({
                "type": "summary", "charges": charges, "payments": payments, "ledgers": ledgers,
                "differences": differences, "in_flight": in_flight,
            });
            return format!("{totals}\n");
        }
        format!(
            "charges: {charges}, payments: {payments}, ledgers: {ledgers}, in flight: {in_flight}, \
             differences: {differences}\n"
        )
    }
}

/// One line for each finding of a page.
fn finding_lines(page: &pb::ReconcileReply, as_json: bool) -> String {
    let differences = page.differences.iter().map(|finding| ("difference", finding));
    let in_flight = page.in_flight.iter().map(|finding| ("in_flight", finding));
    let line = |(label, finding): (&str, &pb::ReconcileFinding)| {
        if !as_json {
            return format!("{}: {}\n", label.replace('_', " "), finding.explanation);
        }
        let finding = json!({
            "type": label, "kind": finding.kind, "seller": finding.seller, "order": finding.order,
            "charge": finding.charge, "explanation": finding.explanation,
        });
        format!("{finding}\n")
    };
    differences.chain(in_flight).map(line).collect()
}

async fn read_page(client: &NodeClient, request: &pb::ReconcileRequest) -> Result<pb::ReconcileReply, RequestError> {
    let mut delays = RETRY_DELAYS_S.into_iter();
    loop {
        let status = match client.payments().reconcile(request.clone()).await {
            Ok(reply) => return Ok(reply.into_inner()),
            Err(status) => status,
        };
        let is_transient = matches!(status.code(), tonic::Code::Unavailable | tonic::Code::Cancelled);
        let Some(delay_s) = delays.next().filter(|_| is_transient) else {
            return Err(client.payments_error(&status));
        };
        print_stderr(&format!("{}; retrying in {delay_s} s", status.message()));
        tokio::time::sleep(Duration::from_secs(delay_s)).await;
    }
}

/// Prints each page as it arrives, so that memory does not grow with the findings.
pub(super) async fn run(client: &NodeClient, command: &PaymentsCommand, as_json: bool) -> Result<ExitCode> {
    let PaymentsCommand::Reconcile { since } = command;
    let (since_ms, mut totals) = (since.unwrap_or(0), Totals::default());
    let mut request = pb::ReconcileRequest { since_ms, cursor: None };
    loop {
        let page = read_page(client, &request).await?;
        print_stdout(&finding_lines(&page, as_json))?;
        totals.add(&page);
        request.cursor = page.next;
        if request.cursor.is_none() {
            break;
        }
    }
    let success = print_stdout(&totals.line(as_json))?;
    Ok(match totals.differences {
        0 => success,
        _ => ExitCode::from(EXIT_DIFFERENCES),
    })
}

#[cfg(test)]
mod tests {
    use super::parse_since;

    #[test]
    fn since_is_an_age_a_date_or_a_time_in_the_past() {
        const DAY_MS: u64 = 86_400_000;
        for (text, expected) in [
            ("3d", Some(7 * DAY_MS)),
            ("30d", Some(0)),
            ("1970-01-03", Some(2 * DAY_MS)),
            ("1970-01-03T00:00:01Z", Some(2 * DAY_MS + 1_000)),
            ("1970-02-01", None),
            ("yesterday", None),
            ("7", None),
        ] {
            assert_eq!(parse_since(text, 10 * DAY_MS).ok(), expected, "{text}");
        }
    }
}
