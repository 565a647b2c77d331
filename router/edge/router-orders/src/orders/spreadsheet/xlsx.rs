//! XLSX with one worksheet, whose text cells stay text. Rows are compressed and passed on as they are written.

use super::{Cell, SheetWriter};
use rust_xlsxwriter::{ColNum, ExcelDateTime, Format, RowNum, Workbook, XlsxError};
use std::{
    io::{self, Write},
    sync::mpsc,
};

/// Wide enough for a time, which would otherwise show as `####`.
const COLUMN_WIDTH: u8 = 24;
/// Indexed by a currency's exponent.
const AMOUNT_FORMATS: [&str; 5] = ["0", "0.0", "0.00", "0.000", "0.0000"];

/// Passes the file's bytes out of the [`Workbook`], which owns its sink.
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
    workbook: Box<Workbook>,
    output: mpsc::Receiver<Vec<u8>>,
    last_row: RowNum,
    text: Format,
    time: Format,
    amounts: [Format; AMOUNT_FORMATS.len()],
}

impl XlsxWriter {
    fn start(header: &[&str]) -> Result<XlsxWriter, XlsxError> {
        let number_format = |code: &str| Format::new().set_num_format(code);
        let (sender, output) = mpsc::channel();
        let mut workbook = Box::new(Workbook::new());
        workbook.save_to_writer_start(ChunkSender(sender))?;
        workbook
            .add_worksheet_with_streaming()?
            .set_freeze_panes(1, 0)?
            .set_column_range_width(0, header.len().saturating_sub(1) as ColNum, COLUMN_WIDTH)?
            .write_row_with_format(0, 0, header.iter().copied(), &number_format("@").set_bold())?;
        Ok(XlsxWriter {
            workbook,
            output,
            last_row: 0,
            text: number_format("@"),
            time: number_format(r#"yyyy\-mm\-dd\ hh:mm:ss\ "UTC""#),
            amounts: AMOUNT_FORMATS.map(number_format),
        })
    }

    fn append(&mut self, cells: &[Cell]) -> Result<(), XlsxError> {
        self.last_row += 1;
        let (sheet, row) = (self.workbook.worksheet_from_index(0)?, self.last_row);
        for (column, cell) in (0..).zip(cells) {
            match cell {
                Cell::Text(text) | Cell::Literal(text) => sheet.write_string_with_format(row, column, text, &self.text),
                Cell::Time { unix_ms } => {
                    let time = ExcelDateTime::from_timestamp((unix_ms / 1_000).cast_signed())?;
                    sheet.write_datetime_with_format(row, column, time, &self.time)
                }
                Cell::Amount(amount) => {
                    let format = &self.amounts[amount.exponent as usize];
                    sheet.write_number_with_format(row, column, amount.major_units(), format)
                }
            }?;
        }
        Ok(())
    }
}

impl SheetWriter for XlsxWriter {
    const MEDIA_TYPE: &'static str = "application/vnd.openxmlformats-officedocument.spreadsheetml.sheet";
    const EXTENSION: &'static str = "xlsx";

    fn new(header: &[&str]) -> io::Result<XlsxWriter> {
        XlsxWriter::start(header).map_err(io::Error::other)
    }

    fn write_row(&mut self, cells: &[Cell]) -> io::Result<()> {
        self.append(cells).map_err(io::Error::other)
    }

    fn take_output(&mut self) -> io::Result<Vec<u8>> {
        Ok(self.output.try_iter().flatten().collect())
    }

    fn finish(mut self) -> io::Result<Vec<u8>> {
        self.workbook.save_to_writer_finish().map_err(io::Error::other)?;
        self.take_output()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn worksheet(file: Vec<u8>) -> String {
        let mut archive = zip::ZipArchive::new(io::Cursor::new(file)).unwrap();
        io::read_to_string(archive.by_name("xl/worksheets/sheet1.xml").unwrap()).unwrap()
    }

    #[test]
    fn cells_keep_their_types() {
        let mut writer = XlsxWriter::new(&["a", "b", "c", "d"]).unwrap();
        let cells = [
            Cell::text("=1<2&\u{7}_x0041_"),
            Cell::Time { unix_ms: 43_200_000 },
            Cell::amount(12_005, "KWD"),
            Cell::text(""),
        ];
        writer.write_row(&cells).unwrap();
        let sheet = worksheet(writer.finish().unwrap());
        let row = concat!(
            r#"<c r="A2" s="2" t="inlineStr"><is><t>=1&lt;2&amp;_x0007__x005F_x0041_</t></is></c>"#,
            r#"<c r="B2" s="3"><v>25569.5</v></c><c r="C2" s="4"><v>12.005</v></c><c r="D2" s="2"/></row>"#,
        );
        assert!(sheet.contains(row), "{sheet}");
    }

    #[test]
    fn rows_leave_the_writer_before_the_file_ends() {
        let (mut writer, mut file) = (XlsxWriter::new(&["id"]).unwrap(), Vec::new());
        for _ in 0..10_000 {
            let id = hex::encode(rand::random::<[u8; 32]>());
            writer.write_row(&[Cell::Text(id)]).unwrap();
            file.extend(writer.take_output().unwrap());
        }
        let rest = writer.finish().unwrap();
        assert!(rest.len() < file.len() / 2, "{} of {} bytes", rest.len(), file.len());
        assert_eq!(worksheet([file, rest].concat()).matches("</row>").count(), 10_001);
    }

    #[test]
    fn a_full_worksheet_refuses_more_rows() {
        let mut writer = XlsxWriter::new(&["id"]).unwrap();
        writer.last_row = (1 << 20) - 2;
        let results = [(); 2].map(|()| writer.write_row(&[Cell::text("a")]).is_ok());
        assert_eq!(results, [true, false]);
    }
}
