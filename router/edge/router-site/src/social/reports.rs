//! Reports of users, auctions and shows, and the staff's queue of them.
//!
//! All reports of one subject form a case, so a crowd cannot flood the queue with one item. Open and closed cases have
//! a partition each. Closed cases are named by the time of their resolution.

use super::{Social, report_quota, site_partition};
use auction::{Id, Reason, Rights};
use axum::{
    extract::{Path, Query, State, rejection::QueryRejection},
    http::StatusCode,
};
use commerce_core::records::{Erasure, Export, Page, RecordKind, RecordStore, Retention, put_at, write};
use commerce_shows as shows;
use commerce_types::{
    error::Error,
    etag::{Etag, Precondition},
    ids::ShowId,
};
use marketplace::account::AccountOp;
use marketplace::record::Change;
use router_auth::{AuthUser, User, visibility::read_visible};
use router_core::{
    http::{
        IfMatch, Json, Peer,
        problem::{EdgeCode, Problem, Problems},
        query,
        text::{invalid, text_block},
    },
    ports::Freshness,
    sentence,
    util::{ids::is_guest, time::wall_ms},
};
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use utoipa::{IntoParams, ToSchema};

/// The partition of the open cases.
pub const OPEN: &str = "reports-open";
const CLOSED: &str = "reports-closed";
const OPEN_CASES_MAX: usize = 2_000;
/// Anyone can become a guest, so the rest of the queue is kept for reporters who can be banned.
const GUEST_CASES_MAX: usize = 1_000;
const REPORTS_PER_CASE: usize = 20;
const NOTE_MAX: usize = 500;
const PAGE_SIZE: usize = 50;
const CASES_PER_SCAN: usize = 1_000;

/// What is reported.
#[derive(Clone, Copy, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub(crate) enum ReportKind {
    User,
    Auction,
    Show,
}

/// Why it is reported.
#[derive(Clone, Copy, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub(crate) enum ReportReason {
    Spam,
    Fraud,
    Counterfeit,
    Prohibited,
    Harassment,
    Other,
}

/// One user's report.
#[derive(Clone, Serialize, Deserialize, ToSchema)]
pub(crate) struct Report {
    by: String,
    /// The reporter's current name. It is not stored, because the account may be deleted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    name: Option<String>,
    reason: ReportReason,
    note: String,
    /// Unix milliseconds.
    at_ms: u64,
}

impl Report {
    fn is_by(&self, reporters: &[Id]) -> bool {
        reporters.iter().any(|reporter| reporter.as_str() == self.by)
    }
}

/// How a case ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub(crate) enum CaseOutcome {
    Actioned,
    Dismissed,
}

/// A staff member's decision.
#[derive(Clone, Serialize, Deserialize, ToSchema)]
pub(crate) struct Resolution {
    #[schema(inline)]
    outcome: CaseOutcome,
    by: String,
    note: String,
    /// Unix milliseconds.
    at_ms: u64,
}

/// The reports of one subject.
#[derive(Clone, Serialize, Deserialize, ToSchema)]
#[schema(as = ReportCase)]
pub(crate) struct Case {
    id: String,
    kind: ReportKind,
    subject: String,
    /// The title of the auction or show, or the user's current name.
    title: String,
    /// The seller of the auction or show.
    #[serde(skip_serializing_if = "Option::is_none")]
    owner: Option<String>,
    /// The number of reports.
    count: u64,
    first_ms: u64,
    last_ms: u64,
    /// At most 20 reports, newest first. Guests' reports are dropped first.
    reports: Vec<Report>,
    #[serde(skip_serializing_if = "Option::is_none")]
    resolution: Option<Resolution>,
    /// Send it as `If-Match` with the decision, to get 412 instead of closing reports that you have not seen.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    etag: Option<String>,
}

impl RecordKind for Case {
    const KIND: &'static str = "report-case";
    const FORMAT: u32 = 1;
    const EXPORT: Export = Export::Omitted("for staff, and about other users");
    const ERASURE: Erasure = Erasure::Custom("the user's notes are erased; the rest is evidence for moderation");
    const RETENTION: Retention = Retention::Permanent;
}

impl Case {
    /// The tag of a stored case, which has no reporters' names.
    fn current_etag(&self) -> Etag {
        Etag::of(&(self.first_ms, self.last_ms, self.count, &self.reports))
    }

    /// Adds a report, or replaces the same user's earlier one. A full case drops the oldest report of a guest, which may
    /// be the new one, before any of an account.
    fn with_report(mut self, report: Report) -> Case {
        let before = self.reports.len();
        self.reports.retain(|earlier| earlier.by != report.by);
        self.count += u64::from(self.reports.len() == before);
        self.last_ms = report.at_ms;
        self.reports.insert(0, report);
        if self.reports.len() > REPORTS_PER_CASE {
            let is_by_guest = |report: &Report| Id::parse(&report.by).is_some_and(|by| is_guest(&by));
            let dropped = self.reports.iter().rposition(is_by_guest);
            self.reports.remove(dropped.unwrap_or(REPORTS_PER_CASE));
        }
        self
    }

    fn has_note_by(&self, reporters: &[Id]) -> bool {
        let mut reports = self.reports.iter();
        reports.any(|report| report.is_by(reporters) && !report.note.is_empty())
    }

    fn without_notes_by(mut self, reporters: &[Id]) -> Case {
        for report in self.reports.iter_mut().filter(|report| report.is_by(reporters)) {
            report.note.clear();
        }
        self
    }
}

/// A new report.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct ReportRequest {
    kind: ReportKind,
    /// The id of the user, auction or show.
    id: String,
    reason: ReportReason,
    #[serde(default)]
    #[schema(max_length = 500, pattern = r"^[^\x00-\x09\x0b-\x1f\x7f-\x9f]*$")]
    note: String,
}

/// Report a user, auction or show to the staff. A repeat replaces the caller's earlier report.
///
/// All reports about one subject are collected in one open case, which keeps 20 reports and drops those of guests
/// first. The queue holds 2,000 cases. An account can have opened 20 of them and a guest 5. Opening another returns 429
/// until staff close one, but adding to an open case is always possible. Closed cases are kept forever, and erasing an
/// account erases its notes in all cases.
#[utoipa::path(post, path = "/api/v1/reports", tag = "reports", request_body = ReportRequest,
    responses((status = 204), Problems<401, 404, 409, 422>))]
pub(crate) async fn create(
    State(state): State<Arc<Social>>,
    Peer(peer): Peer,
    AuthUser(user): AuthUser,
    Json(request): Json<ReportRequest>,
) -> Result<StatusCode, Problem> {
    state.limits.check_report(peer)?;
    state.limits.check_command(&user)?;
    let report = Report {
        by: (&user.id).into(),
        name: None,
        reason: request.reason,
        note: text_block("note", &request.note, NOTE_MAX)?,
        at_ms: wall_ms(),
    };
    let (empty, open) = (empty_case(&state, &request, &user).await?, site_partition(OPEN)?);
    let add = |case: Option<Case>| case.unwrap_or_else(|| empty.clone()).with_report(report.clone());
    if !open_case(&state, &open, &add(None), &user.id).await? {
        state
            .commerce
            .records
            .update(&open, &empty.id, |case| Ok(add(case)))
            .await?;
    }
    Ok(StatusCode::NO_CONTENT)
}

/// Stores a new case, within the limits of the queue and of the reporter. Returns `false` if it is already open.
async fn open_case(state: &Social, open: &Id, case: &Case, reporter: &Id) -> Result<bool, Problem> {
    let records = &state.commerce.records;
    let cases_max = if is_guest(reporter) {
        GUEST_CASES_MAX
    } else {
        OPEN_CASES_MAX
    };
    // A conflict means that the case was opened or that one more of the reporter's slots was taken.
    for _ in 0..=report_quota::ACCOUNT_SLOTS {
        if records.get::<Case>(open, &case.id).await?.is_some() {
            return Ok(false);
        }
        if records.count::<Case>(open).await? >= cases_max as u64 {
            return Err(Problem::edge(EdgeCode::Unavailable).with_detail("the report queue is full"));
        }
        let slot = report_quota::take(records, open, reporter, &case.id).await?;
        let mut writes = vec![put_at(&case.id, case, 0)?, slot];
        writes.extend(commerce_core::inbox::staff::arrival_writes::<Case>(&state.commerce, open).await?);
        if records.commit(open, writes).await? {
            return Ok(true);
        }
    }
    Err(Problem::edge(EdgeCode::Unavailable).with_detail("too many concurrent changes"))
}

/// Erases the notes that these reporters wrote. It scans all cases, because they are not indexed by reporter.
pub(super) async fn erase_notes(records: &RecordStore, reporters: &[Id]) -> Result<(), Problem> {
    // Open cases come first, so that one that is closed meanwhile is found among the closed ones.
    for partition in [site_partition(OPEN)?, site_partition(CLOSED)?] {
        let mut after = None;
        loop {
            let page = Page {
                after: after.as_deref(),
                ..Page::first(CASES_PER_SCAN)
            };
            let cases = records.list::<Case>(&partition, page).await?;
            for case in cases.iter().filter(|case| case.value.has_note_by(reporters)) {
                erase_notes_in(records, &partition, &case.name, reporters).await?;
            }
            if cases.len() < CASES_PER_SCAN {
                break;
            }
            after = cases.last().map(|case| case.name.clone());
        }
    }
    Ok(())
}

/// Erases the reporters' notes in one case, unless it is gone.
async fn erase_notes_in(records: &RecordStore, partition: &Id, name: &str, reporters: &[Id]) -> Result<(), Problem> {
    let erase = |case: Option<Case>| match case {
        Some(case) => Ok(case.without_notes_by(reporters)),
        None => Err(Problem::reason(Reason::NotFound)),
    };
    match records.try_update(partition, name, erase).await {
        Err(problem) if problem.code != Reason::NotFound.code() => Err(problem),
        _ => Ok(()),
    }
}

/// A case without reports. Fails if the subject does not exist.
async fn empty_case(state: &Social, request: &ReportRequest, user: &User) -> Result<Case, Problem> {
    let subject = Id::parse(&request.id).ok_or_else(|| Problem::reason(Reason::NotFound))?;
    let (prefix, title, owner) = match request.kind {
        ReportKind::User => {
            if !is_guest(&subject) {
                state.accounts.command(&subject, AccountOp::Read).await?;
            }
            ("user", String::new(), None)
        }
        ReportKind::Show => {
            let id = ShowId::parse(&subject).ok_or_else(shows::no_such_show)?;
            let show = shows::get(&state.commerce, &id).await?.value;
            ("show", show.details.title, Some(show.seller))
        }
        ReportKind::Auction => {
            let view = read_visible(&state.routes, &subject, Freshness::AtLeast(0), Some(user)).await?;
            ("auction", view.definition.title, Some(view.definition.seller))
        }
    };
    Ok(Case {
        id: format!("{prefix}-{subject}"),
        kind: request.kind,
        subject: (&subject).into(),
        title,
        owner: owner.as_ref().map(String::from),
        count: 0,
        first_ms: wall_ms(),
        last_ms: 0,
        reports: Vec::new(),
        resolution: None,
        etag: None,
    })
}

#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct CaseQuery {
    /// `open` (the default; oldest first) or `closed` (most recently closed first).
    #[param(pattern = "^(open|closed)$")]
    status: Option<String>,
    /// The previous page's `next`.
    cursor: Option<String>,
}

/// A page of cases.
#[derive(Serialize, ToSchema)]
#[schema(as = ReportCasePage)]
pub(crate) struct CasePage {
    items: Vec<Case>,
    /// Cursor of the next page, or `null` on the last page.
    next: Option<String>,
}

/// List reported users, auctions and shows. For moderators, auditors and operators.
#[utoipa::path(get, path = "/api/v1/admin/reports", tag = "reports", params(CaseQuery),
    responses((status = 200, body = CasePage), Problems<400, 401, 403, 422>))]
pub(crate) async fn list(
    State(state): State<Arc<Social>>,
    AuthUser(user): AuthUser,
    params: Result<Query<CaseQuery>, QueryRejection>,
) -> Result<axum::Json<CasePage>, Problem> {
    state.limits.check_command(&user)?;
    if !user.can_audit() && !user.rights.has(Rights::MODERATOR) {
        return Err(Problem::reason(Reason::Auth).with_detail("requires the moderator, auditor or operator role"));
    }
    let CaseQuery { status, cursor } = query(params)?;
    let mut cases = match status.as_deref() {
        None | Some("open") => open_cases(&state, cursor.as_deref()).await?,
        Some("closed") => closed_cases(&state, cursor.as_deref()).await?,
        Some(_) => return Err(Problem::reason(Reason::Invalid).with_field("status", "open or closed")),
    };
    let next = (cases.len() > PAGE_SIZE).then(|| cases[PAGE_SIZE - 1].0.clone());
    cases.truncate(PAGE_SIZE);
    let tagged = cases.into_iter().map(|(_, case)| Case {
        etag: Some(case.current_etag().into()),
        ..case
    });
    let mut items: Vec<Case> = tagged.collect();
    add_names(&state, &mut items).await;
    Ok(axum::Json(CasePage { items, next }))
}

/// The number of open cases.
#[erased::boxed]
pub async fn open_count(cx: &commerce_core::context::Context) -> Result<u64, Problem> {
    Ok(cx.records.count::<Case>(&site_partition(OPEN)?).await?)
}

/// A key that sorts by time.
fn sort_key(at_ms: u64, case: &str) -> String {
    format!("{at_ms:016}-{case}")
}

/// The open cases after the cursor, each with its own cursor.
async fn open_cases(state: &Social, after: Option<&str>) -> Result<Vec<(String, Case)>, Problem> {
    let (open, all) = (site_partition(OPEN)?, Page::first(2 * OPEN_CASES_MAX));
    let stored = state.commerce.records.list::<Case>(&open, all).await?.into_iter();
    let mut cases: Vec<_> = stored
        .map(|case| (sort_key(case.value.first_ms, &case.name), case.value))
        .collect();
    cases.retain(|(key, _)| Some(key.as_str()) > after);
    cases.sort_by(|a, b| a.0.cmp(&b.0));
    Ok(cases)
}

async fn closed_cases(state: &Social, after: Option<&str>) -> Result<Vec<(String, Case)>, Problem> {
    let page = Page {
        after,
        ..Page::last(PAGE_SIZE + 1)
    };
    let stored = state
        .commerce
        .records
        .list::<Case>(&site_partition(CLOSED)?, page)
        .await?;
    Ok(stored.into_iter().map(|case| (case.name, case.value)).collect())
}

async fn add_names(state: &Social, cases: &mut [Case]) {
    let mut users = Vec::new();
    for case in cases.iter() {
        users.extend(case.reports.iter().filter_map(|report| Id::parse(&report.by)));
        users.extend(Id::parse(&case.subject).filter(|_| matches!(case.kind, ReportKind::User)));
    }
    let names = state.accounts.names_of(users).await;
    let name = |id: &String| names.get(id).unwrap_or(id).clone();
    for case in cases {
        if matches!(case.kind, ReportKind::User) {
            case.title = name(&case.subject);
        }
        for report in &mut case.reports {
            report.name = Some(name(&report.by));
        }
    }
}

/// A decision on a case.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct ResolveRequest {
    #[schema(inline)]
    outcome: CaseOutcome,
    #[serde(default)]
    #[schema(max_length = 500, pattern = r"^[^\x00-\x09\x0b-\x1f\x7f-\x9f]*$")]
    note: String,
    /// Also end the reported show, which stops its stream and cancels its running lot. It needs the outcome `actioned`.
    #[serde(default)]
    end_show: bool,
}

/// Ends a case's show. The case is closed afterwards, so a request that fails in between can be repeated.
async fn end_show(state: &Social, user: &User, case: &Case, outcome: CaseOutcome, note: &str) -> Result<(), Problem> {
    if !matches!((case.kind, outcome), (ReportKind::Show, CaseOutcome::Actioned)) {
        return Err(invalid("end_show", "needs a reported show and the outcome actioned"));
    }
    let id = Id::parse(&case.subject).and_then(|id| ShowId::parse(&id));
    let show = shows::get(&state.commerce, &id.ok_or_else(shows::no_such_show)?)
        .await?
        .value;
    let (what, why) = (
        sentence!("Ended show {}", show.id),
        Some(note).filter(|note| !note.is_empty()),
    );
    let entry = state.audit.begin(user, what, why).await?;
    let result = Box::pin(shows::end(&state.commerce, show, true)).await;
    entry.finish(result).await?;
    Ok(())
}

/// Answers a decision on a version of a case that is not open. It succeeds if the caller has just closed that version
/// in the same way, which only a request with a tag can tell.
async fn check_repeat(
    state: &Social,
    id: &str,
    decision: &Resolution,
    precondition: &Precondition,
) -> Result<(), Problem> {
    if !precondition.is_set() {
        return Err(Problem::reason(Reason::NotFound).with_detail("no open case has this id"));
    }
    let is_same = |earlier: &Resolution| {
        earlier.by == decision.by && earlier.outcome == decision.outcome && earlier.note == decision.note
    };
    let recent = closed_cases(state, None).await?;
    let own = recent
        .iter()
        .find(|(_, case)| case.id == id && case.resolution.as_ref().is_some_and(is_same));
    let (_, case) = own.ok_or(Error::PreconditionFailed)?;
    Ok(precondition.check(&case.current_etag())?)
}

/// Close a case. It bans nobody, and changes its subject only with `end_show`. For moderators and operators. Recorded
/// in the audit log.
#[utoipa::path(post, path = "/api/v1/admin/reports/{case}/resolve", tag = "reports",
    params(("case" = String, Path), ("If-Match" = Option<String>, Header)), request_body = ResolveRequest,
    responses((status = 204), Problems<401, 403, 404, 412, 422>))]
pub(crate) async fn resolve(
    State(state): State<Arc<Social>>,
    Path(id): Path<String>,
    AuthUser(user): AuthUser,
    IfMatch(precondition): IfMatch,
    Json(request): Json<ResolveRequest>,
) -> Result<StatusCode, Problem> {
    state.limits.check_command(&user)?;
    if !user.rights.has(Rights::OPERATOR) && !user.rights.has(Rights::MODERATOR) {
        return Err(Problem::reason(Reason::Auth).with_detail("requires the moderator or operator role"));
    }
    let note = text_block("note", &request.note, NOTE_MAX)?;
    let (open, closed) = (site_partition(OPEN)?, site_partition(CLOSED)?);
    let stored = state.commerce.records.get::<Case>(&open, &id).await?;
    let (outcome, at_ms) = (request.outcome, wall_ms());
    let resolution = Resolution {
        outcome,
        by: (&user.id).into(),
        note: note.clone(),
        at_ms,
    };
    let Some(stored) = stored.filter(|stored| precondition.check(&stored.value.current_etag()).is_ok()) else {
        check_repeat(&state, &id, &resolution, &precondition).await?;
        return Ok(StatusCode::NO_CONTENT);
    };
    if request.end_show {
        end_show(&state, &user, &stored.value, outcome, &note).await?;
    }
    let what = match outcome {
        CaseOutcome::Actioned => sentence!("Acted on report {}", id),
        CaseOutcome::Dismissed => sentence!("Dismissed report {}", id),
    };
    let why = Some(note.as_str()).filter(|note| !note.is_empty());
    let entry = state.audit.begin(&user, what, why).await?;
    let case = Case {
        resolution: Some(resolution),
        ..stored.value
    };
    let name = sort_key(at_ms, &id);
    entry
        .finish(state.commerce.records.put(&closed, &name, &case).await)
        .await?;
    // A report that arrived meanwhile keeps the case open, so that it is not lost.
    let mut writes = vec![write(Case::KIND, &id, Some(stored.version), Change::Delete)];
    writes.extend(report_quota::free(&state.commerce.records, &open, &id).await?);
    if !state.commerce.records.commit(&open, writes).await?
        && let Some(current) = state.commerce.records.get::<Case>(&open, &id).await?
    {
        // The change may have been an erasure, whose scan can have missed the closed copy.
        let without_note = current.value.reports.iter().filter(|report| report.note.is_empty());
        let reporters: Vec<Id> = without_note.filter_map(|report| Id::parse(&report.by)).collect();
        erase_notes_in(&state.commerce.records, &closed, &name, &reporters).await?;
    }
    Ok(StatusCode::NO_CONTENT)
}
