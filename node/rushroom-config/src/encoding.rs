//! Diagnoses config files that an editor or a copy from a web page has damaged, often invisibly.
//!
//! Messages never quote the file, which may hold secrets.

/// Decodes a config file. A leading UTF-8 byte order mark is kept, and skipped when parsing.
pub fn decode(bytes: Vec<u8>) -> Result<String, String> {
    if bytes.starts_with(&[0xff, 0xfe]) || bytes.starts_with(&[0xfe, 0xff]) {
        return Err("line 1 starts with a UTF-16 byte order mark; save the file as UTF-8".into());
    }
    String::from_utf8(bytes).map_err(|error| {
        let valid = error.as_bytes().iter().take(error.utf8_error().valid_up_to());
        let line = 1 + valid.filter(|byte| **byte == b'\n').count();
        format!("line {line} is not valid UTF-8; save the file as UTF-8")
    })
}

/// The likely cause of a syntax error on `line`, if it is a copy-and-paste artifact outside strings and comments.
pub(super) fn paste_artifact(line: &str) -> Option<String> {
    if ["```", "~~~"].iter().any(|fence| line.trim_start().starts_with(fence)) {
        return Some("found a Markdown code fence; delete this line".into());
    }
    let mut chars = line.chars();
    while let Some(c) = chars.next() {
        let (name, fix) = match c {
            '#' => break,
            '"' | '\'' => match skip_string(&mut chars, c) {
                Some(quote) => return Some(describe(quote, SMART_QUOTE)),
                None => continue,
            },
            '\u{a0}' | '\u{2007}' | '\u{202f}' => ("a no-break space", "replace it with an ordinary space"),
            '\u{feff}' => ("a byte order mark", "delete it"),
            '\u{ad}' | '\u{200b}'..='\u{200f}' | '\u{2060}' => ("an invisible character", "delete it"),
            c if is_smart_quote(c) => SMART_QUOTE,
            c if c.is_whitespace() && !c.is_ascii() => ("a non-ASCII space", "replace it with an ordinary space"),
            _ => continue,
        };
        return Some(describe(c, (name, fix)));
    }
    None
}

const SMART_QUOTE: (&str, &str) = ("a smart quote", "replace it with a straight quote (\")");

fn is_smart_quote(c: char) -> bool {
    matches!(c, '\u{2018}'..='\u{201f}')
}

fn describe(c: char, (name, fix): (&str, &str)) -> String {
    format!("found {name} (U+{:04X}); {fix}", u32::from(c))
}

/// Skips past the closing `quote`. If the string is never closed, returns a smart quote that was meant to close it.
fn skip_string(chars: &mut std::str::Chars<'_>, quote: char) -> Option<char> {
    let mut smart_quote = None;
    while let Some(c) = chars.next() {
        if c == quote {
            return None;
        } else if c == '\\' && quote == '"' {
            chars.next();
        } else if is_smart_quote(c) {
            smart_quote = Some(c);
        }
    }
    smart_quote
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn other_encodings_are_named() {
        let utf16 = decode(b"\xff\xfe[\0".to_vec());
        assert!(utf16.is_err_and(|error| error.contains("UTF-16 byte order mark")));
        let latin1 = decode(b"[node]\n# caf\xe9\n".to_vec());
        assert!(latin1.is_err_and(|error| error.starts_with("line 2 is not valid UTF-8")));
    }

    #[test]
    fn strings_and_comments_are_not_blamed() {
        assert_eq!(paste_artifact("zone == \"a\u{a0}\u{201c}\" # \u{a0}"), None);
    }
}
