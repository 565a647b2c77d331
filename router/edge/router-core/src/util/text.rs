//! Validates and normalizes text that users type or paste.

use icu_normalizer::ComposingNormalizerBorrowed;
use icu_properties::{
    CodePointMapData, CodePointSetData,
    props::{Dash, DefaultIgnorableCodePoint, GeneralCategory},
};

/// What Japanese and Korean keyboards produce instead of a hyphen: the long vowel mark, and the vowel eu.
const DASH_LOOKALIKES: [char; 2] = ['\u{30fc}', '\u{1173}'];

/// Trims and validates text that may have several lines. The error is the cause, to follow a field's name.
pub(crate) fn checked_block(text: &str, max_chars: usize) -> Result<String, String> {
    let text = text.trim().replace("\r\n", "\n");
    if text.chars().count() > max_chars {
        return Err(format!("at most {max_chars} characters"));
    }
    if text.contains(|c: char| c.is_control() && c != '\n') {
        return Err("must not contain control characters".into());
    }
    Ok(text)
}

/// Like [`checked_block`], for one line.
pub fn checked_line(text: &str, max_chars: usize, is_required: bool) -> Result<String, String> {
    match checked_block(text, max_chars)? {
        text if text.is_empty() && is_required => Err("is required".into()),
        text if text.contains('\n') => Err("must be one line".into()),
        text => Ok(text),
    }
}

/// Normalizes a code such as a phone number: NFKC, ASCII digits, spaces and hyphens, and no invisible characters. It is
/// not for names or prose, where those characters have a meaning.
pub fn normalize_code(text: &str) -> String {
    let invisible = CodePointSetData::new::<DefaultIgnorableCodePoint>();
    let dashes = CodePointSetData::new::<Dash>();
    let text = ComposingNormalizerBorrowed::new_nfkc().normalize(text);
    let visible = text.chars().filter(|c| !invisible.contains(*c));
    let to_ascii = |c: char| match c {
        _ if c.is_whitespace() => ' ',
        _ if dashes.contains(c) || DASH_LOOKALIKES.contains(&c) => '-',
        _ => ascii_digit(c).unwrap_or(c),
    };
    visible.map(to_ascii).collect()
}

/// Unicode encodes each script's decimal digits contiguously from zero, so a digit's value is its offset in its run.
fn ascii_digit(digit: char) -> Option<char> {
    let categories = CodePointMapData::<GeneralCategory>::new();
    let run = (0..=u32::from(digit)).rev();
    let run = run.take_while(|code| categories.get32(*code) == GeneralCategory::DecimalNumber);
    char::from_digit((run.count().checked_sub(1)? % 10) as u32, 10)
}
