//! Splits a file into rows. The delimiter is the one with which a row near the top is the expected header.
//!
//! The `csv` crate needs to be told the delimiter, and a statistical sniffer could be misled by the title rows and by
//! amounts such as `1,250,000`.

use crate::{
    columns::Column,
    decode::decode,
    error::{Cause, FileError, excerpt},
};

const DELIMITERS: [u8; 4] = *b",\t;|";
const MAX_TITLE_ROWS: usize = 30;
const MAX_ROWS: usize = 2_000;
const MAX_COLUMNS: usize = 100;

pub(crate) struct Row {
    /// The line on which the row starts, from 1.
    pub(crate) line: u32,
    /// Without the empty cells at the end.
    pub(crate) cells: Vec<String>,
}

pub(crate) struct Table {
    delimiter: u8,
    columns: Vec<Option<Column>>,
    /// The rows below the header, except blank ones and repetitions of the header.
    pub(crate) rows: Vec<Row>,
}

impl Table {
    /// `expected` describes the `required` columns, for the error if no row has them.
    pub(crate) fn read(bytes: &[u8], required: &[Column], expected: &str) -> Result<Table, FileError> {
        let text = decode(bytes)?;
        let delimiters = match text.as_bytes() {
            [b's', b'e', b'p', b'=', declared, b'\n', ..] => vec![*declared],
            _ => DELIMITERS.to_vec(),
        };
        let is_header = |row: &Row| {
            let columns = columns_of(row);
            required.iter().all(|column| columns.contains(&Some(*column)))
        };
        for delimiter in delimiters {
            let mut rows = split_rows(&text, delimiter);
            let header = rows.by_ref().take(MAX_TITLE_ROWS + 1).find(is_header);
            if let Some(header) = header {
                return Table::new(delimiter, &header, rows.take(MAX_ROWS + 1).collect());
            }
        }
        Err(Cause::NoHeader.error(format!("no row near the top has {expected}")))
    }

    fn new(delimiter: u8, header: &Row, mut rows: Vec<Row>) -> Result<Table, FileError> {
        if rows.len() > MAX_ROWS || header.cells.len() > MAX_COLUMNS {
            let message = format!("the file has more than {MAX_ROWS} rows or {MAX_COLUMNS} columns");
            return Err(Cause::TooLarge.error(message));
        }
        let columns = columns_of(header);
        for (index, column) in columns.iter().enumerate() {
            let must_be_unique = column.is_some_and(|column| !column.may_repeat());
            let earlier = columns[..index].iter().position(|other| other == column);
            if let Some(earlier) = earlier.filter(|_| must_be_unique) {
                let first = excerpt(&header.cells[earlier]);
                let second = excerpt(&header.cells[index]);
                let message = format!("the columns {first} and {second} could mean the same; delete the wrong one");
                return Err(Cause::AmbiguousColumn.error(message).at(header.line));
            }
        }
        rows.retain(|row| row.cells != header.cells);
        Ok(Table {
            delimiter,
            columns,
            rows,
        })
    }

    /// The row's cells in every column of this kind.
    pub(crate) fn cells<'a>(&self, row: &'a Row, wanted: Column) -> Vec<&'a str> {
        let pairs = self.columns.iter().zip(&row.cells);
        pairs
            .filter(|(column, _)| **column == Some(wanted))
            .map(|(_, cell)| cell.as_str())
            .collect()
    }

    /// The row's cell in this column, or an empty string.
    pub(crate) fn cell<'a>(&self, row: &'a Row, wanted: Column) -> &'a str {
        self.cells(row, wanted).first().copied().unwrap_or_default()
    }

    /// Refuses a row whose cells have shifted, or in which a stray quote has swallowed the following rows.
    pub(crate) fn check_shape(&self, row: &Row) -> Result<(), FileError> {
        let width = self.columns.len();
        if row.cells.len() > width {
            let message = "it has more cells than the header; put quotes around a value that contains the delimiter";
            return Err(Cause::MalformedRow.error(message));
        }
        let delimiter = char::from(self.delimiter);
        let holds_a_row = |cell: &String| cell.contains('\n') && cell.split(delimiter).count() >= width;
        if row.cells.iter().any(holds_a_row) {
            return Err(Cause::MalformedRow.error("a quote is not closed, which hides the next rows; remove it"));
        }
        Ok(())
    }
}

fn columns_of(header: &Row) -> Vec<Option<Column>> {
    header
        .cells
        .iter()
        .take(MAX_COLUMNS)
        .map(|cell| Column::named(cell))
        .collect()
}

fn split_rows(text: &str, delimiter: u8) -> impl Iterator<Item = Row> {
    let reader = csv::ReaderBuilder::new()
        .delimiter(delimiter)
        .has_headers(false)
        .flexible(true)
        .from_reader(text.as_bytes());
    // A flexible reader of valid UTF-8 in memory cannot fail.
    reader.into_records().map_while(Result::ok).filter_map(move |record| {
        let mut cells: Vec<String> = record.iter().map(unwrap_text).collect();
        let last = cells.iter().rposition(|cell| !cell.is_empty())?;
        cells.truncate(last + 1);
        let line = record.position().map_or(1, |position| first_line(text, position));
        Some(Row { line, cells })
    })
}

/// The reader's position is before the blank lines that it skipped.
fn first_line(text: &str, position: &csv::Position) -> u32 {
    let rest = text.bytes().skip(position.byte() as usize);
    position.line() as u32 + rest.take_while(|byte| *byte == b'\n').count() as u32
}

/// Removes the two notations that make a spreadsheet keep digits as text: `="0123"` and `'0123`.
fn unwrap_text(cell: &str) -> String {
    let cell = cell.trim();
    let formula = cell.strip_prefix("=\"").and_then(|rest| rest.strip_suffix('"'));
    formula.or_else(|| cell.strip_prefix('\'')).unwrap_or(cell).to_owned()
}
