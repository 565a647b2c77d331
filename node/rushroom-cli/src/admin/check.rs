//! `rushroom admin check`: audits the invariants that span shards, by itself and at the end of a restore.

use super::client::NodeClient;
use crate::{print_stderr, print_stdout};
use anyhow::Result;
use proto::cluster::v1 as pb;
use serde::Serialize;
use serde_json::{Value, json};
use std::process::ExitCode;
use std::time::{Duration, Instant};

/// Exit code of a check that finished and left a violation.
const EXIT_VIOLATIONS: u8 = 5;
/// How long one page is retried, so that a failover does not end a long run.
const RETRY_TIME: Duration = Duration::from_secs(20);
/// The same after a restore, when every shard has yet to elect a leader.
const RETRY_TIME_AFTER_RESTORE: Duration = Duration::from_secs(120);
/// How long the shards may take to scan their sales after a restore or an upgrade.
const SCAN_TIME: Duration = Duration::from_secs(3_600);
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// A repair can expose a violation that an earlier pass would have found, so a restore checks until it repairs nothing.
const MAX_ROUNDS: u32 = 3;
/// Violations that the report of a restore lists. All are printed.
const MAX_LISTED: usize = 1_000;

/// The sums over the pages of one run.
#[derive(Default, Serialize)]
struct Summary {
    checked: u64,
    in_flight: u64,
    repaired: u64,
    remaining: u64,
    /// Why the run ended before its last page.
    incomplete: Option<String>,
    /// Sales and ended shows were left out, because all shards are from one moment.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    skips_history: bool,
}

impl Summary {
    fn add(&mut self, page: &pb::ConsistencyReply) {
        let repaired = page.violations.iter().filter(|one| is_repaired(one)).count();
        self.skips_history |= page.skips_history;
        self.checked += page.checked;
        self.in_flight += page.in_flight;
        self.repaired += repaired as u64;
        self.remaining += (page.violations.len() - repaired) as u64;
    }

    fn text(&self) -> String {
        let counts = format!(
            "checked: {}, in flight: {}, repaired: {}, violations remaining: {}",
            self.checked, self.in_flight, self.repaired, self.remaining
        );
        match &self.incomplete {
            Some(why) => format!("the check is incomplete: {why}\n{counts}"),
            None if self.skips_history => {
                format!(
                    "all shards are from one moment, so past sales were skipped; `admin check` reads them\n{counts}"
                )
            }
            None => counts,
        }
    }
}

fn is_repaired(violation: &pb::ConsistencyViolation) -> bool {
    violation.outcome == "repaired"
}

fn to_text(violation: &pb::ConsistencyViolation) -> String {
    let pb::ConsistencyViolation {
        code,
        object,
        description,
        outcome,
        action,
    } = violation;
    format!("[{code}] {object}: {description}\n  {outcome}: {action}")
}

fn to_json(violation: &pb::ConsistencyViolation) -> Value {
    json!({
        "type": "violation", "code": violation.code, "object": violation.object,
        "description": violation.description, "outcome": violation.outcome, "action": violation.action,
    })
}

struct CheckRun<'a> {
    client: &'a NodeClient,
    /// The operator's name, if the run repairs.
    repair_as: Option<&'a str>,
    retry_time: Duration,
    may_skip_history: bool,
}

impl CheckRun<'_> {
    /// The inner error says why the cluster could not serve the page in time.
    async fn read_page(&self, cursor: Option<String>) -> Result<Result<pb::ConsistencyReply, String>> {
        let (started, who) = (Instant::now(), self.repair_as.unwrap_or_default().to_owned());
        let request = pb::ConsistencyRequest {
            cursor,
            who,
            may_skip_history: self.may_skip_history,
        };
        let mut last_reason = String::new();
        for attempt in 0_u32.. {
            let mut service = self.client.consistency();
            let response = match self.repair_as {
                Some(_) => service.repair(request.clone()).await,
                None => service.check(request.clone()).await,
            };
            let status = match response {
                Ok(reply) => return Ok(Ok(reply.into_inner())),
                Err(status) => status,
            };
            if !matches!(status.code(), tonic::Code::Unavailable | tonic::Code::Cancelled) {
                return Err(self.client.service_error(&status).into());
            }
            if last_reason != status.message() {
                status.message().clone_into(&mut last_reason);
                print_stderr(&format!("{last_reason}; retrying"));
            }
            // One attempt can take the whole time.
            if attempt > 0 && started.elapsed() >= self.retry_time {
                break;
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        Ok(Err(last_reason))
    }

    /// Passes on each violation as it arrives, so that memory does not grow with their number.
    async fn all_pages(&self, mut report: impl FnMut(&pb::ConsistencyViolation) -> Result<()>) -> Result<Summary> {
        let (mut summary, mut cursor, mut waiting_since) = (Summary::default(), None, None);
        loop {
            let page = match self.read_page(cursor).await? {
                Ok(page) => page,
                Err(why) => {
                    summary.incomplete = Some(why);
                    return Ok(summary);
                }
            };
            page.violations.iter().try_for_each(&mut report)?;
            summary.add(&page);
            if page.is_waiting {
                let since = waiting_since.get_or_insert_with(|| {
                    print_stderr("waiting for the shards to scan their sales");
                    Instant::now()
                });
                if since.elapsed() >= SCAN_TIME {
                    summary.incomplete = Some("the shards are still scanning their sales".into());
                    return Ok(summary);
                }
                tokio::time::sleep(POLL_INTERVAL).await;
            }
            cursor = page.next;
            if cursor.is_none() {
                return Ok(summary);
            }
        }
    }
}

pub(super) async fn run(client: &NodeClient, repair: bool, who: &str, as_json: bool) -> Result<ExitCode> {
    let check = CheckRun {
        client,
        repair_as: repair.then_some(who),
        retry_time: RETRY_TIME,
        may_skip_history: false,
    };
    let print = |violation: &pb::ConsistencyViolation| {
        let line = if as_json {
            to_json(violation).to_string()
        } else {
            to_text(violation)
        };
        print_stdout(&format!("{line}\n")).map(drop)
    };
    let summary = check.all_pages(print).await?;
    let mut object = json!(summary);
    object["type"] = json!("summary");
    let line = if as_json { object.to_string() } else { summary.text() };
    let success = print_stdout(&format!("{line}\n"))?;
    Ok(match summary.remaining {
        _ if summary.incomplete.is_some() => ExitCode::FAILURE,
        0 => success,
        _ => ExitCode::from(EXIT_VIOLATIONS),
    })
}

/// Waits until the shards serve and have scanned their sales, and then repairs and verifies. Returns whether nothing is
/// left unrepaired, and the report. Prints only on stderr.
pub(super) async fn after_restore(client: &NodeClient, who: &str, may_skip_history: bool) -> Result<(bool, Value)> {
    print_stderr("checking consistency");
    let check = CheckRun {
        client,
        repair_as: Some(who),
        retry_time: RETRY_TIME_AFTER_RESTORE,
        may_skip_history,
    };
    let (mut summary, mut repairs, mut unrepaired) = (Summary::default(), Vec::new(), Vec::new());
    for round in 1..=MAX_ROUNDS {
        let mut has_tried_repair = false;
        unrepaired.clear();
        let note = |violation: &pb::ConsistencyViolation| {
            print_stderr(&to_text(violation));
            has_tried_repair |= violation.outcome != "manual";
            let list = if is_repaired(violation) {
                &mut repairs
            } else {
                &mut unrepaired
            };
            list.extend((list.len() < MAX_LISTED).then(|| to_json(violation)));
            Ok(())
        };
        let earlier_repairs = summary.repaired;
        summary = check.all_pages(note).await?;
        summary.repaired += earlier_repairs;
        // The restored jobs may have hidden a violation. A cluster that serves always has some work in flight.
        let is_unsettled = has_tried_repair || (round == 1 && summary.in_flight > 0);
        if summary.incomplete.is_some() || !is_unsettled || round == MAX_ROUNDS {
            break;
        }
        print_stderr("checking again");
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    print_stderr(&summary.text());
    let mut report = json!(summary);
    report["violations"] = unrepaired.into_iter().chain(repairs).collect();
    Ok((summary.incomplete.is_none() && summary.remaining == 0, report))
}
