//! Decodes a file, and names the formats that are not delimited text.

use crate::error::{Cause, FileError};
use chardetng::{EncodingDetector, Iso2022JpDetection, Utf8Detection};
use encoding_rs::{EUC_KR, Encoding, UTF_8, UTF_16BE, UTF_16LE};
use icu_normalizer::ComposingNormalizerBorrowed;

/// The largest file that is read.
pub const MAX_FILE_BYTES: usize = 1 << 20;

/// The Encoding Standard's EUC-KR is CP949. Any other guess is refused, because it may be a damaged Korean file, whose
/// reasons for failure would be misread.
const ENCODINGS: [&Encoding; 4] = [UTF_8, UTF_16LE, UTF_16BE, EUC_KR];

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
        let message = format!("the file is not text in UTF-8, CP949 or UTF-16 with a byte order mark; {SAVE_AS_CSV}");
        return Err(Cause::Encoding.error(message));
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
    let mut detector = EncodingDetector::new(Iso2022JpDetection::Deny);
    detector.feed(bytes, true);
    // A byte order mark overrides the guess.
    let (text, encoding, is_malformed) = detector.guess(Some(b"kr"), Utf8Detection::Allow).decode(bytes);
    (ENCODINGS.contains(&encoding) && !is_malformed && !text.contains('\0')).then(|| text.into_owned())
}

/// A title in angle brackets, such as `<이체 결과>`, is not markup.
fn is_markup(text: &str) -> bool {
    let start = text.trim_start_matches('\u{feff}').trim_start();
    (start.starts_with('<') || start.starts_with("MIME-Version")) && text.contains("</")
}
