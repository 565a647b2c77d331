//! Deletes the rows of earlier epochs with one paged scan of each table.
//!
//! The deletes have the database's time as their timestamp, which is later than the versions that rows are written with.

use super::{Connection, run_all};
use crate::epochs::{EpochTable, is_projected};
use crate::{ArchiveError, failed};
use scylla::{
    response::PagingState,
    statement::unprepared::Statement,
    value::{CqlValue, Row},
};
use std::ops::ControlFlow;

const PAGE_ROWS: i32 = 500;

/// Each table, with the columns that a delete names. The row key is first.
const TABLES: [(&str, &[&str]); 4] = [
    ("lists", &["auction", "list", "span", "part", "age"]),
    ("notes", &["id", "list", "span", "age"]),
    ("events", &["auction", "part"]),
    ("auctions", &["id"]),
];

pub(super) async fn delete_obsolete(conn: &Connection, epochs: &EpochTable) -> Result<(), ArchiveError> {
    for (table, columns) in TABLES {
        let delete = format!("DELETE FROM {table} WHERE {} = ?", columns.join(" = ? AND "));
        let delete = conn.session.prepare(delete).await.map_err(failed)?;
        let scan = Statement::new(format!("SELECT {} FROM {table}", columns.join(", "))).with_page_size(PAGE_ROWS);
        let mut position = PagingState::start();
        loop {
            let response = conn.session.query_single_page(scan.clone(), (), position).await;
            let (page, paging) = response.map_err(failed)?;
            let page = page.into_rows_result().map_err(failed)?;
            let mut deletes = Vec::new();
            for row in page.rows::<Row>().map_err(failed)? {
                let values = row.map_err(failed)?.columns;
                if is_obsolete(epochs, table, &values) {
                    deletes.push(conn.execute(&delete, values));
                }
            }
            run_all(deletes).await?;
            match paging.into_paging_control_flow() {
                ControlFlow::Continue(next) => position = next,
                ControlFlow::Break(()) => break,
            }
        }
    }
    Ok(())
}

fn is_obsolete(epochs: &EpochTable, table: &str, values: &[Option<CqlValue>]) -> bool {
    match values {
        [_, Some(CqlValue::Text(list)), ..] if table == "notes" && !is_projected(list) => false,
        [Some(CqlValue::Text(key)), ..] => epochs.is_obsolete(key),
        _ => false,
    }
}
