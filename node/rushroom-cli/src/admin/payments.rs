//! `rushroom admin payments`: compares the orders with the card processor.

use super::client::{NodeClient, RequestError};
use super::timestamps::{format_time_to_second, parse_duration, parse_time};
use crate::{print_stderr, print_stdout, write_stdout};
use anyhow::Result;
use clap::Subcommand;
use proto::cluster::v1 as pb;
use rushroom_admin::rejection::RejectionCode;
use rushroom_storage::wall_clock::wall_ms;
use serde_json::{Value, json};
use std::process::ExitCode;
use std::time::Duration;

/// Exit code of a reconciliation that finished and found a difference.
const EXIT_DIFFERENCES: u8 = 5;
/// The pauses before the retries of one page, so that a failover does not end a long run.
const RETRY_DELAYS_S: &[u64] = &[1, 2, 4, 8];
/// After a restore, a page also waits for the cluster to look up the charges that it has lost.
const RESTORE_RETRY_DELAYS_S: &[u64] = &[1, 1, 2, 2, 4, 4, 8, 8, 15, 15, 30, 30];
/// A charge that succeeded after a restore point can have been prepared this long before it.
const RESTORE_LOOKBACK_MS: u64 = 900_000;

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
    if let Ok(age) = parse_duration(text) {
        return Ok(now_ms.saturating_sub(u64::try_from(age.as_millis()).unwrap_or(u64::MAX)));
    }
    let time = parse_time(text).or_else(|_| parse_time(&format!("{text}T00:00:00Z")));
    match time.map_err(|_| "expected an age (30d), a date (2026-01-31) or a time (2026-01-31T09:00:00Z)")? {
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
    adopted: u64,
    differences: usize,
    in_flight: usize,
}

impl Totals {
    fn add(&mut self, page: &pb::ReconcileReply) {
        self.charges += page.charges;
        self.payments += page.payments;
        self.ledgers += page.ledgers;
        self.adopted += page.adopted;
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
            ..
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

/// The findings of a page, each with its type.
fn findings(page: &pb::ReconcileReply) -> impl Iterator<Item = (&'static str, &pb::ReconcileFinding)> {
    let differences = page.differences.iter().map(|finding| ("difference", finding));
    differences.chain(page.in_flight.iter().map(|finding| ("in_flight", finding)))
}

fn finding_text((label, finding): (&str, &pb::ReconcileFinding)) -> String {
    format!("{}: {}", label.replace('_', " "), finding.explanation)
}

fn finding_json((label, finding): (&str, &pb::ReconcileFinding)) -> Value {
    json!({
        "type": label, "kind": finding.kind, "seller": finding.seller, "order": finding.order,
        "charge": finding.charge, "explanation": finding.explanation,
    })
}

async fn read_page(
    client: &NodeClient,
    request: &pb::ReconcileRequest,
    retry_delays_s: &[u64],
) -> Result<pb::ReconcileReply, RequestError> {
    let mut delays = retry_delays_s.iter();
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
        tokio::time::sleep(Duration::from_secs(*delay_s)).await;
    }
}

/// Prints each page as it arrives, so that memory does not grow with the findings.
pub(super) async fn run(client: &NodeClient, command: &PaymentsCommand, as_json: bool) -> Result<ExitCode> {
    let PaymentsCommand::Reconcile { since } = command;
    let client = &client.for_reconciliation().await?;
    let (since_ms, mut totals) = (since.unwrap_or(0), Totals::default());
    let mut request = pb::ReconcileRequest { since_ms, cursor: None };
    loop {
        let page = read_page(client, &request, RETRY_DELAYS_S).await?;
        let line = |finding| match as_json {
            true => format!("{}\n", finding_json(finding)),
            false => format!("{}\n", finding_text(finding)),
        };
        write_stdout(&findings(&page).map(line).collect::<String>())?;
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

/// Reconciles the charges since shortly before the restore point, and reports on stderr. The cluster's jobs adopt the
/// charges that match an order, with or without this command, which only waits for them.
pub(crate) async fn after_restore(client: &NodeClient, restored_to_ms: u64) -> Result<Value> {
    let map = client.overview().await?.map;
    if map.run_state != placement::RunState::default() {
        print_stderr("payments: not reconciled, because this cluster's payments are on hold");
        return Ok(json!({"status": "skipped"}));
    }
    let client = &client.for_reconciliation().await?;
    let since_ms = restored_to_ms.saturating_sub(RESTORE_LOOKBACK_MS);
    let (mut request, mut totals, mut listed) = (
        pb::ReconcileRequest { since_ms, cursor: None },
        Totals::default(),
        Vec::new(),
    );
    loop {
        let page = match read_page(client, &request, RESTORE_RETRY_DELAYS_S).await {
            Err(RequestError::Rejected(why)) if RejectionCode::NoCardProcessor.matches(&why) => {
                print_stderr(&format!(
                    "payments: there is no card processor; direct payments reported after {} must be confirmed again",
                    format_time_to_second(restored_to_ms)
                ));
                return Ok(json!({"status": "no_card_processor"}));
            }
            page => page?,
        };
        for finding in findings(&page) {
            print_stderr(&format!("payments: {}", finding_text(finding)));
            listed.push(finding_json(finding));
        }
        totals.add(&page);
        request.cursor = page.next;
        if request.cursor.is_none() {
            break;
        }
    }
    let (since, charges, adopted, differences) = (
        format_time_to_second(since_ms),
        totals.charges,
        totals.adopted,
        totals.differences,
    );
    print_stderr(&format!(
        "payments: {charges} charges since {since}, {adopted} adopted by their orders, {differences} differences"
    ));
    print_stderr("payments: to find the lost refunds and payouts of older charges, run `admin payments reconcile`");
    Ok(json!({
        "status": "reconciled", "since_ms": since_ms, "charges": charges, "adopted": adopted,
        "differences": differences, "in_flight": totals.in_flight, "findings": listed,
    }))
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
