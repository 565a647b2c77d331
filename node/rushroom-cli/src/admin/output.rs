//! The output formats that the admin commands share: tables, JSON, rejections and progress bars.

use crate::print_stdout;
use anyhow::Result;
use comfy_table::{CellAlignment, Table, presets};
use router::ports::admin_api as api;
use rushroom_admin::rejection::Rejection;
use serde::Serialize;
use std::process::ExitCode;

/// Renders a table with a header row. Columns fit their content, and numeric columns are right-aligned.
pub(crate) fn table(head: &[&str], rows: &[Vec<String>]) -> String {
    let mut table = Table::new();
    table
        .load_style(presets::NOTHING)
        .set_header(head.iter().map(|word| word.to_uppercase()))
        .add_rows(rows);
    for (i, column) in table.column_iter_mut().enumerate() {
        column.set_padding((0, 2));
        if !rows.is_empty() && rows.iter().all(|row| row.get(i).is_some_and(|cell| is_numeric(cell))) {
            column.set_cell_alignment(CellAlignment::Right);
        }
    }
    table.trim_fmt() + "\n"
}

fn is_numeric(cell: &str) -> bool {
    cell == "-" || !cell.is_empty() && cell.chars().all(|c| c.is_ascii_digit() || matches!(c, '.' | '/'))
}

/// Prints indented JSON with sorted keys.
pub(crate) fn print_json(value: &impl Serialize) -> Result<ExitCode> {
    print_stdout(&format!("{:#}\n", serde_json::to_value(value)?))
}

pub(super) fn print_rejection_json(refused: Rejection) -> Result<()> {
    print_json(&api::RejectedRequest { refused }).map(drop)
}

/// Formats a rejection for the terminal.
pub(crate) fn refusal_line(refused: &Rejection) -> String {
    let hint = if refused.may_be_forced {
        " (--force REASON overrides this)"
    } else {
        ""
    };
    format!("refused [{}]: {}{hint}", refused.code, refused.reason)
}

/// Renders a progress bar.
pub(crate) fn progress_bar(done: usize, of: usize) -> String {
    const WIDTH: usize = 24;
    let full = done.min(of) * WIDTH / of.max(1);
    format!("[{}{}]", "#".repeat(full), ".".repeat(WIDTH - full))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn columns_fit_their_content_and_numbers_align_right() {
        let rows = [vec!["7".into(), "seoul".into()], vec!["128".into(), "b".into()]];
        assert_eq!(
            table(&["shard", "zone"], &rows),
            "SHARD  ZONE\n    7  seoul\n  128  b\n"
        );
    }

    #[test]
    fn hangul_takes_two_columns_of_the_terminal() {
        let rows = [vec!["김민지".into(), "a".into()], vec!["Ann".into(), "b".into()]];
        assert_eq!(table(&["name", "zone"], &rows), "NAME    ZONE\n김민지  a\nAnn     b\n");
    }
}
