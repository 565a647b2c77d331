//! When a show takes place: its time zone and repetition, its calendar file, and the show that follows it.

mod icalendar;
pub(super) mod next;

use super::{ShowPath, ShowsState};
use auction::Reason;
use axum::{
    extract::State,
    http::header,
    response::{IntoResponse, Response},
};
use commerce_shows::{self as shows, Show};
use commerce_types::ids::ShowId;
use router_core::{
    http::problem::{Problem, Problems},
    util::time::wall_ms,
};
use serde::Serialize;
use std::sync::Arc;
use utoipa::ToSchema;

/// A show's time zone and repetition.
#[derive(Serialize, ToSchema)]
pub(crate) struct ShowSchedule {
    /// An IANA name.
    #[serde(skip_serializing_if = "Option::is_none")]
    time_zone: Option<String>,
    /// It becomes false when next week's show is created, which then has it.
    repeats_weekly: bool,
}

async fn public_show(state: &ShowsState, id: &ShowId) -> Result<Show, Problem> {
    let show = shows::get(&state.commerce, id).await?.value;
    if id.is_rehearsal() {
        return Err(shows::no_such_show().into());
    }
    Ok(show)
}

/// Get a show's time zone, and whether it repeats.
///
/// A weekly show creates the next one when it goes live, or when it is missed: not live 12 hours after its start.
/// Followers are told of the new show a day before it starts. Changing the upcoming show's start moves the series.
///
/// The local time stays the same across daylight saving changes. If the clocks skip 02:30, that week's show is at
/// 03:30, and if they repeat it, at the first 02:30. The time zone database is part of the binary.
///
/// A series stops when the seller clears `repeats_weekly` or the start, or ends the upcoming show. It also stops after
/// two consecutive missed shows, if the seller is banned, erased or no longer approved, or if they stay at the limit of
/// open shows for a week.
#[utoipa::path(get, path = "/api/v1/shows/{id}/schedule", tag = "shows", params(("id" = String, Path)),
    responses((status = 200, body = ShowSchedule), Problems<404>))]
pub(crate) async fn get(
    State(state): State<Arc<ShowsState>>,
    ShowPath(id): ShowPath,
) -> Result<axum::Json<ShowSchedule>, Problem> {
    let show = public_show(&state, &id).await?;
    Ok(axum::Json(ShowSchedule {
        time_zone: show.details.time_zone,
        repeats_weekly: show.details.repeats_weekly && show.ended_at_ms.is_none(),
    }))
}

/// Get a show as an iCalendar event of one hour (RFC 5545). The response is 422 for an upcoming show without a start.
///
/// Its `UID` never changes and its `SEQUENCE` grows with each edit, so a calendar can recognize a second download as an
/// update. A cancelled show has `STATUS:CANCELLED`.
#[utoipa::path(get, path = "/api/v1/shows/{id}/calendar.ics", tag = "shows", params(("id" = String, Path)),
    responses((status = 200, body = String, content_type = "text/calendar"), Problems<404, 422>))]
pub(crate) async fn calendar(
    State(state): State<Arc<ShowsState>>,
    ShowPath(id): ShowPath,
) -> Result<Response, Problem> {
    let directory = &state.show_directory;
    let show = directory.summarize(&public_show(&state, &id).await?).await;
    let base_url = directory.routes.public_url(&directory.options.public_url);
    let unscheduled = || Problem::reason(Reason::Invalid).with_detail("the show has no start time");
    let file = icalendar::file(&show, &base_url, wall_ms()).ok_or_else(unscheduled)?;
    let headers = [
        (header::CONTENT_TYPE, "text/calendar; charset=utf-8".to_owned()),
        (
            header::CONTENT_DISPOSITION,
            format!("attachment; filename=\"{id}.ics\""),
        ),
        (header::CACHE_CONTROL, "no-store".to_owned()),
    ];
    Ok((headers, file).into_response())
}
