//! The shipping list: a workbook with one row for each parcel that is ready to ship. A seller uploads it to a carrier,
//! or fills in the carrier and the tracking number and imports it.

use super::parse_show;
use crate::orders::{
    OrdersState,
    spreadsheet::{Cell, SheetWriter, sales::shown_number, xlsx::XlsxWriter},
};
use axum::{
    extract::{Query, State, rejection::QueryRejection},
    http::header,
    response::{IntoResponse, Response},
};
use commerce::orders::{
    model::Order,
    parcels::{self, LotGroup, ParcelScope},
};
use router_auth::AuthUser;
use router_core::{
    http::{
        problem::{Problem, Problems},
        query,
    },
    sentence,
};
use serde::Deserialize;
use std::{io, sync::Arc};
use utoipa::IntoParams;

/// The workbook is built in memory.
const MAX_PARCELS: usize = 5_000;

/// Sellers save these positions in their carriers' upload templates, so add new columns at the end.
const HEADER: [&str; 14] = [
    "reference",
    "recipient",
    "phone",
    "country",
    "postal_code",
    "region",
    "city",
    "address_line1",
    "address_line2",
    "delivery_note",
    "items",
    "carrier",
    "tracking_number",
    "lots",
];

type Row = [Cell; HEADER.len()];

/// Selects the parcels of a shipping list.
#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct ShippingListQuery {
    /// Only the parcels of one of the caller's shows.
    show: Option<String>,
}

/// `None` unless the parcel is ready to ship. The empty cells are text, so a typed tracking number keeps its digits.
fn row(group: LotGroup<'_>) -> Option<Row> {
    let lines = group.lines_to_ship();
    if lines.is_empty() {
        return None;
    }
    let titles: Vec<&str> = lines.iter().map(|line| line.title.as_str()).collect();
    let numbers: Vec<String> = lines
        .iter()
        .map(|line| shown_number(line.lot_label.as_deref(), line.lot_number))
        .collect();
    let to = group.address().cloned().unwrap_or_default();
    let texts = [
        group.reference(),
        to.name,
        to.phone,
        to.country,
        to.postal_code,
        to.region,
        to.city,
        to.line1,
        to.line2,
        to.note,
        titles.join("; "),
        String::new(),
        String::new(),
        numbers.join("; "),
    ];
    Some(texts.map(Cell::Text))
}

fn rows_of(orders: &[Order]) -> Vec<Row> {
    orders.iter().flat_map(LotGroup::all_of).filter_map(row).collect()
}

fn workbook(rows: &[Row]) -> io::Result<Vec<u8>> {
    let mut writer = XlsxWriter::new(&HEADER)?;
    for cells in rows {
        writer.write_row(cells)?;
    }
    writer.finish()
}

/// Export the caller's parcels that are ready to ship as an Excel workbook, with empty columns for the carrier and the
/// tracking number. More than 5,000 parcels are refused. The export is recorded in the audit log.
#[utoipa::path(get, path = "/api/v1/me/parcels.xlsx", tag = "orders", params(ShippingListQuery),
    responses((status = 200, body = Vec<u8>,
            content_type = "application/vnd.openxmlformats-officedocument.spreadsheetml.sheet"),
        Problems<400, 401, 403, 404, 409, 503>))]
pub(crate) async fn shipping_list(
    State(state): State<Arc<OrdersState>>,
    AuthUser(user): AuthUser,
    params: Result<Query<ShippingListQuery>, QueryRejection>,
) -> Result<Response, Problem> {
    let params = query(params)?;
    state.limits.check_command(&user)?;
    let scope = match params.show.as_deref() {
        Some(show) => ParcelScope::Show(parse_show(show)?),
        None => ParcelScope::ToShip,
    };
    let (mut rows, mut start) = (Vec::new(), None);
    loop {
        let batch = Box::pin(parcels::list(&state.commerce, &user.id, &scope, start)).await?;
        rows.extend(rows_of(&batch.orders));
        if rows.len() > MAX_PARCELS {
            let cause = format!("a shipping list has at most {MAX_PARCELS} parcels; export one show at a time");
            return Err(commerce::Error::Limit(cause).into());
        }
        start = batch.next;
        if start.is_none() {
            break;
        }
    }
    if !rows.is_empty() {
        let what = sentence!("Read the addresses in the export parcels.xlsx");
        state.audit.record_bulk_read(&user, &what).await?;
    }
    let Ok(Ok(bytes)) = erased::spawn_blocking(move || workbook(&rows)).await else {
        return Err(commerce::Error::Unavailable("cannot write the workbook".into()).into());
    };
    let headers = [
        (header::CONTENT_TYPE, XlsxWriter::MEDIA_TYPE),
        (
            header::CONTENT_DISPOSITION,
            "attachment; filename=\"shipping-list.xlsx\"",
        ),
    ];
    Ok((headers, bytes).into_response())
}
