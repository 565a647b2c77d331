//! CSV (RFC 4180) for spreadsheets, with protection against formula injection (CWE-1236) and automatic conversions.

use super::{Cell, SheetWriter};
use csv::{Terminator, Writer, WriterBuilder};
use regex::Regex;
use router_core::util::time::rfc3339;
use std::{io, mem, sync::LazyLock};

/// Characters that start a formula, with their full-width and small variants.
const FORMULA_PREFIXES: &str = "=+-@＝＋－＠﹦﹢﹣﹫−";

/// Text that a spreadsheet converts to another type in common locales. It leaves out numbers that cannot be dates, such
/// as `010-1234-5678` and `100-0001`, because some programs show the apostrophe and would print it on a label.
#[expect(clippy::expect_used, reason = "the pattern is constant")]
static CONVERTIBLE: LazyLock<Regex> = LazyLock::new(|| {
    let (day, year, mark) = (r"0*(?:[12]?[0-9]|3[01])", r"(?:[0-9]{2}|[0-9]{4})", r"\s*[-/.]\s*");
    let month = "(?:jan(?:uary)?|feb(?:ruary)?|mar(?:ch)?|apr(?:il)?|may|june?|july?|aug(?:ust)?|sep(?:t|tember)?\
        |oct(?:ober)?|nov(?:ember)?|dec(?:ember)?)";
    let date = format!("(?:{day}{mark}(?:{day}{mark})?(?:{day}|{year})|{year}{mark}{day}(?:{mark}{day})?)");
    let time = r"\d+:\d+(?::\d+)?(?:\s*[ap]m?)?";
    let number = r"(?:\d+(?:[, ]\d{3})*(?:\.\d*)?|\d+(?:[. ]\d{3})*(?:,\d*)?|[.,]\d+)(?:e[+-]?\d+)?";
    let forms = [
        format!(r"\(?\p{{Sc}}?\s*{number}\s*[%\p{{Sc}}]?\)?"),
        r"\d+\s+\d+/\d+".to_owned(),
        format!(r"{date}\.?(?:[\sT]+{time})?"),
        format!(r"\d{{1,2}}[-/.\s]*{month}(?:[-/.,\s]*\d{{1,4}})?"),
        format!(r"{month}[-/.\s]*\d{{1,4}}(?:[-/.,\s]+\d{{2,4}})?"),
        r"\d+[년年]\s*\d+[월月](?:\s*\d+[일日])?|\d+[월月]\s*\d+[일日]".to_owned(),
        format!(r"{time}|\d{{1,2}}(?:\s+[ap]|\s*[ap]m)"),
        "true|false".to_owned(),
    ];
    Regex::new(&format!("(?i)^(?:{})$", forms.join("|"))).expect("a valid pattern")
});

pub struct CsvWriter(Writer<Vec<u8>>);

impl CsvWriter {
    fn appending_to(output: Vec<u8>) -> CsvWriter {
        let writer = WriterBuilder::new()
            .terminator(Terminator::CRLF)
            .flexible(true)
            // This quotes a field with a semicolon, at which LibreOffice would otherwise start a new cell.
            .comment(Some(b';'))
            .from_writer(output);
        CsvWriter(writer)
    }
}

impl SheetWriter for CsvWriter {
    const MEDIA_TYPE: &'static str = "text/csv; charset=utf-8";
    const EXTENSION: &'static str = "csv";

    fn new(header: &[&str]) -> io::Result<CsvWriter> {
        // Excel reads the file as UTF-8 only if it starts with a byte order mark.
        let mut writer = CsvWriter::appending_to("\u{feff}".into());
        writer.0.write_record(header)?;
        Ok(writer)
    }

    fn write_row(&mut self, cells: &[Cell]) -> io::Result<()> {
        let fields = cells.iter().map(|cell| match cell {
            Cell::Text(value) => text(value),
            Cell::Literal(value) => value.clone(),
            Cell::Time { unix_ms } => rfc3339(*unix_ms),
            Cell::Amount(amount) => amount.to_string(),
        });
        Ok(self.0.write_record(fields)?)
    }

    fn take_output(&mut self) -> io::Result<Vec<u8>> {
        mem::replace(self, CsvWriter::appending_to(Vec::new())).finish()
    }

    fn finish(self) -> io::Result<Vec<u8>> {
        self.0.into_inner().map_err(|error| error.into_error())
    }
}

/// User text on one line, with an apostrophe wherever a spreadsheet would otherwise evaluate or change it.
pub fn text(value: &str) -> String {
    let value = value.replace(char::is_control, " ");
    if is_changed_on_import(value.trim()) {
        return format!("'{value}");
    }
    // Where the list separator is a semicolon, Excel starts a new cell after each one, even inside quotes.
    let guard = |part: &str| format!("{}{part}", if is_formula(part) { "'" } else { "" });
    value.split(';').map(guard).collect::<Vec<_>>().join(";")
}

/// Whether a formula prefix comes first, ignoring the characters that an importer may strip.
fn is_formula(text: &str) -> bool {
    let is_ignored =
        |c: char| c.is_whitespace() || matches!(c, '"' | '\u{200b}'..='\u{200f}' | '\u{2060}' | '\u{feff}');
    let visible = text.trim_start_matches(is_ignored);
    visible.starts_with(|c: char| FORMULA_PREFIXES.contains(c))
}

fn is_changed_on_import(text: &str) -> bool {
    if text.bytes().all(|byte| byte.is_ascii_digit()) {
        // As a number, a postal code loses its leading zero, and a tracking number is shown in scientific notation.
        return (text.len() > 1 && text.starts_with('0')) || text.len() > 11;
    }
    CONVERTIBLE.is_match(text)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_field_is_quoted_if_any_spreadsheet_would_split_it() {
        let mut writer = CsvWriter::new(&["a", "b", "c", "d"]).unwrap();
        let header = writer.take_output().unwrap();
        assert_eq!(header, "\u{feff}a,b,c,d\r\n".as_bytes());
        let cells = [
            Cell::text("달항아리, \"백자\""),
            Cell::text("a;=1"),
            Cell::Time { unix_ms: 1_999 },
            Cell::amount(-5, "USD"),
        ];
        writer.write_row(&cells).unwrap();
        assert_eq!(
            String::from_utf8(writer.finish().unwrap()).unwrap(),
            "\"달항아리, \"\"백자\"\"\",\"a;'=1\",1970-01-01T00:00:01Z,-0.05\r\n"
        );
    }

    #[test]
    fn user_text_never_becomes_a_formula() {
        for (value, expected) in [
            ("=1+1", "'=1+1"),
            ("+82 10", "'+82 10"),
            ("-2", "'-2"),
            ("@SUM(A1)", "'@SUM(A1)"),
            ("  =1", "'  =1"),
            ("\t=1", "' =1"),
            ("\r\n=1", "'  =1"),
            ("\u{3000}＝1", "'\u{3000}＝1"),
            ("\u{200b}＠a", "'\u{200b}＠a"),
            ("a;=1", "a;'=1"),
            ("a=1", "a=1"),
            ("06236", "'06236"),
            ("123456789012", "'123456789012"),
            ("94103", "94103"),
        ] {
            assert_eq!(text(value), expected, "{value:?}");
        }
    }

    #[test]
    fn text_that_looks_like_a_date_or_a_number_is_guarded() {
        let converted = "2/14|3-12|1/2|3.12.2026|2026-03-12|2026. 3. 12.|12/2026|Mar 3|3-mar|SEPT2|3월 1일|12:30|5 PM|\
            12E3|1E5|1e-5|1.50|1,000|.5|50%|$5|(5)|1 1/2|１２３|TRUE| 007";
        for value in converted.split('|') {
            assert_eq!(text(value), format!("'{value}"));
        }
        let kept = "010-1234-5678|02-1234-5678|415.555.0142|100-0001|94103-1234|101-1203|12B|Unit 2/14|Mary 2|0|";
        for value in kept.split('|') {
            assert_eq!(text(value), value);
        }
    }
}
