//! Detects a file's encoding, and names the formats that are not delimited text.

use crate::error::{Cause, FileError};
use encoding_rs::{EUC_KR, Encoding, UTF_8, UTF_16BE, UTF_16LE};
use icu_normalizer::ComposingNormalizerBorrowed;

/// The largest file that is read.
pub const MAX_FILE_BYTES: usize = 1 << 20;

const SAVE_AS_CSV: &str = "open it in a spreadsheet and save it as \"CSV UTF-8\"";

/// Returns the text in NFC, with `\n` as its only line ending.
pub(crate) fn decode(bytes: &[u8]) -> Result<String, FileError> {
    if bytes.len() > MAX_FILE_BYTES {
        return Err(Cause::TooLarge.error("the file is larger than 1 MiB; download only this batch from the bank"));
    }
    if bytes.starts_with(b"PK\x03\x04") || bytes.starts_with(b"\xd0\xcf\x11\xe0") {
        return Err(Cause::Workbook.error(format!("the file is a workbook (.xls, .xlsx or .ods); {SAVE_AS_CSV}")));
    }
    if bytes.starts_with(b"%PDF") {
        return Err(Cause::NotATable.error("the file is a PDF; download the results from the bank as CSV"));
    }
    let Some(text) = to_text(bytes) else {
        return Err(Cause::Encoding.error(format!("the file is not text in UTF-8, UTF-16 or CP949; {SAVE_AS_CSV}")));
    };
    if text.trim().is_empty() {
        return Err(Cause::Empty.error("the file is empty"));
    }
    if is_markup(&text) {
        let message = format!("the file is HTML or XML, which some banks name .xls; {SAVE_AS_CSV}");
        return Err(Cause::NotATable.error(message));
    }
    // macOS stores Hangul decomposed.
    Ok(ComposingNormalizerBorrowed::new_nfc()
        .normalize(&text)
        .trim_start_matches('\u{feff}')
        .replace("\r\n", "\n")
        .replace('\r', "\n"))
}

fn to_text(bytes: &[u8]) -> Option<String> {
    let candidates = match Encoding::for_bom(bytes) {
        Some((marked, _)) => vec![marked],
        None if bytes.contains(&0) => vec![utf16_byte_order(bytes)],
        // The Encoding Standard's EUC-KR is CP949.
        None => vec![UTF_8, EUC_KR],
    };
    let text = candidates
        .into_iter()
        .find_map(|encoding| encoding.decode_without_bom_handling_and_without_replacement(bytes))?;
    (!text.contains('\0')).then(|| text.into_owned())
}

/// Most characters of a table are ASCII, whose high byte is zero.
fn utf16_byte_order(bytes: &[u8]) -> &'static Encoding {
    let zeros_at = |index: usize| bytes.as_chunks::<2>().0.iter().filter(|unit| unit[index] == 0).count();
    if zeros_at(0) > zeros_at(1) { UTF_16BE } else { UTF_16LE }
}

/// A title in angle brackets, such as `<이체 결과>`, is not markup.
fn is_markup(text: &str) -> bool {
    let start = text.trim_start_matches('\u{feff}').trim_start();
    (start.starts_with('<') || start.starts_with("MIME-Version")) && text.contains("</")
}
