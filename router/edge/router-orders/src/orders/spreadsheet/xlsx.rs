//! XLSX (SpreadsheetML, ECMA-376 part 1, section 18) with one worksheet, whose text cells stay text.
//!
//! Strings are inline rather than in a shared table, and the ZIP archive uses data descriptors, so the file is produced
//! from start to end. Workbook libraries need either the whole table in memory or a temporary file.

use super::{Cell, SheetWriter};
use quick_xml::escape::escape;
use std::{
    io::{self, Write},
    sync::mpsc,
};
use zip::{
    CompressionMethod, ZipWriter,
    write::{SimpleFileOptions, StreamWriter},
};

/// The most rows that Excel opens.
const ROWS_MAX: u32 = 1 << 20;
/// The Unix epoch in the 1900 date system, whose unit is a day.
const UNIX_EPOCH_DAYS: f64 = 25_569.0;

/// Indexes into `cellXfs` in [`STYLES`]. An amount's style is `AMOUNT_STYLE` plus its number of decimals.
const TEXT_STYLE: u32 = 1;
const HEADER_STYLE: u32 = 2;
const TIME_STYLE: u32 = 3;
const AMOUNT_STYLE: u32 = 4;

const DECLARATION: &str = r#"<?xml version="1.0" encoding="UTF-8" standalone="yes"?>"#;

const CONTENT_TYPES: &str = r#"
<Types xmlns="http://schemas.openxmlformats.org/package/2006/content-types">
<Default Extension="rels" ContentType="application/vnd.openxmlformats-package.relationships+xml"/>
<Default Extension="xml" ContentType="application/xml"/>
<Override PartName="/xl/workbook.xml"
 ContentType="application/vnd.openxmlformats-officedocument.spreadsheetml.sheet.main+xml"/>
<Override PartName="/xl/worksheets/sheet1.xml"
 ContentType="application/vnd.openxmlformats-officedocument.spreadsheetml.worksheet+xml"/>
<Override PartName="/xl/styles.xml"
 ContentType="application/vnd.openxmlformats-officedocument.spreadsheetml.styles+xml"/>
</Types>"#;

const PACKAGE_RELATIONSHIPS: &str = r#"
<Relationships xmlns="http://schemas.openxmlformats.org/package/2006/relationships">
<Relationship Id="rId1" Target="xl/workbook.xml"
 Type="http://schemas.openxmlformats.org/officeDocument/2006/relationships/officeDocument"/>
</Relationships>"#;

const WORKBOOK: &str = r#"
<workbook xmlns="http://schemas.openxmlformats.org/spreadsheetml/2006/main"
 xmlns:r="http://schemas.openxmlformats.org/officeDocument/2006/relationships">
<bookViews><workbookView/></bookViews>
<sheets><sheet name="Sheet1" sheetId="1" r:id="rId1"/></sheets>
</workbook>"#;

const WORKBOOK_RELATIONSHIPS: &str = r#"
<Relationships xmlns="http://schemas.openxmlformats.org/package/2006/relationships">
<Relationship Id="rId1" Target="worksheets/sheet1.xml"
 Type="http://schemas.openxmlformats.org/officeDocument/2006/relationships/worksheet"/>
<Relationship Id="rId2" Target="styles.xml"
 Type="http://schemas.openxmlformats.org/officeDocument/2006/relationships/styles"/>
</Relationships>"#;

/// The built-in number formats are 49 for text, 1 for `0` and 2 for `0.00`. Excel reserves the first two fills.
const STYLES: &str = r#"
<styleSheet xmlns="http://schemas.openxmlformats.org/spreadsheetml/2006/main">
<numFmts count="4">
<numFmt numFmtId="164" formatCode="yyyy\-mm\-dd\ hh:mm:ss\ &quot;UTC&quot;"/>
<numFmt numFmtId="165" formatCode="0.0"/>
<numFmt numFmtId="166" formatCode="0.000"/>
<numFmt numFmtId="167" formatCode="0.0000"/>
</numFmts>
<fonts count="2">
<font><sz val="11"/><name val="Calibri"/></font>
<font><b/><sz val="11"/><name val="Calibri"/></font>
</fonts>
<fills count="2"><fill><patternFill patternType="none"/></fill><fill><patternFill patternType="gray125"/></fill></fills>
<borders count="1"><border><left/><right/><top/><bottom/><diagonal/></border></borders>
<cellStyleXfs count="1"><xf numFmtId="0" fontId="0" fillId="0" borderId="0"/></cellStyleXfs>
<cellXfs count="9">
<xf numFmtId="0" fontId="0" fillId="0" borderId="0" xfId="0"/>
<xf numFmtId="49" fontId="0" fillId="0" borderId="0" xfId="0" applyNumberFormat="1"/>
<xf numFmtId="49" fontId="1" fillId="0" borderId="0" xfId="0" applyNumberFormat="1" applyFont="1"/>
<xf numFmtId="164" fontId="0" fillId="0" borderId="0" xfId="0" applyNumberFormat="1"/>
<xf numFmtId="1" fontId="0" fillId="0" borderId="0" xfId="0" applyNumberFormat="1"/>
<xf numFmtId="165" fontId="0" fillId="0" borderId="0" xfId="0" applyNumberFormat="1"/>
<xf numFmtId="2" fontId="0" fillId="0" borderId="0" xfId="0" applyNumberFormat="1"/>
<xf numFmtId="166" fontId="0" fillId="0" borderId="0" xfId="0" applyNumberFormat="1"/>
<xf numFmtId="167" fontId="0" fillId="0" borderId="0" xfId="0" applyNumberFormat="1"/>
</cellXfs>
<cellStyles count="1"><cellStyle name="Normal" xfId="0" builtinId="0"/></cellStyles>
</styleSheet>"#;

/// Freezes the header row, and makes the columns wide enough for a time, which would otherwise show as `####`.
const SHEET_START: &str = r#"
<worksheet xmlns="http://schemas.openxmlformats.org/spreadsheetml/2006/main">
<sheetViews><sheetView workbookViewId="0">
<pane ySplit="1" topLeftCell="A2" activePane="bottomLeft" state="frozen"/>
</sheetView></sheetViews>
<sheetFormatPr defaultColWidth="24" defaultRowHeight="15"/>
<sheetData>"#;
const SHEET_END: &str = "</sheetData></worksheet>";

/// The files of the archive. The worksheet is last, and stays open for rows.
const PARTS: [(&str, &str); 6] = [
    ("[Content_Types].xml", CONTENT_TYPES),
    ("_rels/.rels", PACKAGE_RELATIONSHIPS),
    ("xl/workbook.xml", WORKBOOK),
    ("xl/_rels/workbook.xml.rels", WORKBOOK_RELATIONSHIPS),
    ("xl/styles.xml", STYLES),
    ("xl/worksheets/sheet1.xml", SHEET_START),
];

/// Passes the archive's bytes out of the [`ZipWriter`], which owns its sink until the end.
struct ChunkSender(mpsc::Sender<Vec<u8>>);

impl Write for ChunkSender {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.send(bytes.to_vec()).map_err(io::Error::other)?;
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

pub struct XlsxWriter {
    /// Declared before `output`, because it still writes when it is dropped.
    archive: ZipWriter<StreamWriter<ChunkSender>>,
    output: mpsc::Receiver<Vec<u8>>,
    rows: u32,
}

impl XlsxWriter {
    /// Writes a row of cells, each given as its XML after the `r` attribute.
    fn write_cells(&mut self, cells: impl Iterator<Item = String>) -> io::Result<()> {
        if self.rows == ROWS_MAX {
            return Err(io::Error::other(format!("a worksheet has at most {ROWS_MAX} rows")));
        }
        self.rows += 1;
        let row = self.rows;
        let cell = |(index, rest)| format!(r#"<c r="{}{row}" {rest}</c>"#, column_name(index));
        let cells: String = cells.enumerate().map(cell).collect();
        write!(self.archive, r#"<row r="{row}">{cells}</row>"#)
    }
}

impl SheetWriter for XlsxWriter {
    const MEDIA_TYPE: &'static str = "application/vnd.openxmlformats-officedocument.spreadsheetml.sheet";
    const EXTENSION: &'static str = "xlsx";

    fn new(header: &[&str]) -> io::Result<XlsxWriter> {
        let (sender, output) = mpsc::channel();
        let mut archive = ZipWriter::new_stream(ChunkSender(sender));
        let options = SimpleFileOptions::default().compression_method(CompressionMethod::Deflated);
        for (name, xml) in PARTS {
            archive.start_file(name, options)?;
            write!(archive, "{DECLARATION}{xml}")?;
        }
        let mut writer = XlsxWriter {
            archive,
            output,
            rows: 0,
        };
        writer.write_cells(header.iter().map(|name| text_cell(name, HEADER_STYLE)))?;
        Ok(writer)
    }

    fn write_row(&mut self, cells: &[Cell]) -> io::Result<()> {
        self.write_cells(cells.iter().map(|cell| match cell {
            Cell::Text(text) | Cell::Literal(text) => text_cell(text, TEXT_STYLE),
            Cell::Time { unix_ms } => {
                let days = UNIX_EPOCH_DAYS + (unix_ms / 1_000) as f64 / 86_400.0;
                format!(r#"s="{TIME_STYLE}"><v>{days}</v>"#)
            }
            Cell::Amount(amount) => format!(r#"s="{}"><v>{amount}</v>"#, AMOUNT_STYLE + amount.exponent),
        }))
    }

    fn take_output(&mut self) -> Vec<u8> {
        self.output.try_iter().flatten().collect()
    }

    fn finish(mut self) -> io::Result<Vec<u8>> {
        self.archive.write_all(SHEET_END.as_bytes())?;
        self.archive.finish()?;
        Ok(self.output.try_iter().flatten().collect())
    }
}

/// `A` to `Z`, then `AA` and so on.
fn column_name(index: usize) -> String {
    let prefix = (index / 26).checked_sub(1).map(column_name).unwrap_or_default();
    format!("{prefix}{}", char::from(b'A' + (index % 26) as u8))
}

fn text_cell(text: &str, style: u32) -> String {
    if text.is_empty() {
        return format!(r#"s="{style}">"#);
    }
    let text = escape(escape_xstring(text));
    format!(r#"s="{style}" t="inlineStr"><is><t xml:space="preserve">{text}</t></is>"#)
}

/// Writes characters that XML cannot hold as `_xHHHH_`, and protects text that already has that form (`ST_Xstring`).
fn escape_xstring(text: &str) -> String {
    let is_escape = |rest: &str| match rest.as_bytes().get(..7) {
        Some([b'_', b'x', digits @ .., b'_']) => digits.iter().all(u8::is_ascii_hexdigit),
        _ => false,
    };
    let mut escaped = String::with_capacity(text.len());
    for (at, c) in text.char_indices() {
        if matches!(c, '\0'..='\x08' | '\x0b'..='\x1f' | '\u{fffe}' | '\u{ffff}') || is_escape(&text[at..]) {
            escaped += &format!("_x{:04X}_", u32::from(c));
        } else {
            escaped.push(c);
        }
    }
    escaped
}

#[cfg(test)]
mod tests {
    use super::{super::Amount, *};

    fn worksheet(file: Vec<u8>) -> String {
        let mut archive = zip::ZipArchive::new(io::Cursor::new(file)).unwrap();
        io::read_to_string(archive.by_name("xl/worksheets/sheet1.xml").unwrap()).unwrap()
    }

    #[test]
    fn cells_keep_their_types() {
        let mut writer = XlsxWriter::new(&["a", "b", "c", "d"]).unwrap();
        let cells = [
            Cell::Text("=1<2&\u{7}_x0041_".into()),
            Cell::Time { unix_ms: 43_200_000 },
            Cell::Amount(Amount::new(12_005, "KWD")),
            Cell::Text(String::new()),
        ];
        writer.write_row(&cells).unwrap();
        let sheet = worksheet(writer.finish().unwrap());
        let row = concat!(
            r#"<row r="2"><c r="A2" s="1" t="inlineStr">"#,
            r#"<is><t xml:space="preserve">=1&lt;2&amp;_x0007__x005F_x0041_</t></is></c>"#,
            r#"<c r="B2" s="3"><v>25569.5</v></c><c r="C2" s="7"><v>12.005</v></c><c r="D2" s="1"></c></row>"#,
        );
        assert!(sheet.ends_with(&format!("{row}{SHEET_END}")), "{sheet}");
    }

    #[test]
    fn rows_leave_the_writer_before_the_file_ends() {
        let (mut writer, mut file) = (XlsxWriter::new(&["id"]).unwrap(), Vec::new());
        for _ in 0..10_000 {
            let id = hex::encode(rand::random::<[u8; 32]>());
            writer.write_row(&[Cell::Text(id)]).unwrap();
            file.extend(writer.take_output());
        }
        let rest = writer.finish().unwrap();
        assert!(rest.len() < file.len() / 2, "{} of {} bytes", rest.len(), file.len());
        assert_eq!(worksheet([file, rest].concat()).matches("</row>").count(), 10_001);
    }

    #[test]
    fn a_full_worksheet_refuses_more_rows() {
        let mut writer = XlsxWriter::new(&[]).unwrap();
        writer.rows = ROWS_MAX - 1;
        assert_eq!([(); 2].map(|()| writer.write_row(&[]).is_ok()), [true, false]);
    }

    #[test]
    fn columns_are_named_by_letters() {
        assert_eq!([0, 25, 26, 702].map(column_name), ["A", "Z", "AA", "AAA"]);
    }
}
