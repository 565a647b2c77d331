//! Validation of the text fields in request bodies. Each error is a 422 that names its field.

use super::problem::Problem;
use auction::Reason;

pub(crate) fn invalid(field: &str, cause: &str) -> Problem {
    Problem::reason(Reason::Invalid).with_detail(format!("{field}: {cause}"))
}

/// Trims and validates text that may have several lines.
pub(crate) fn text_block(field: &str, text: &str, max_chars: usize) -> Result<String, Problem> {
    let text = text.trim().replace("\r\n", "\n");
    if text.chars().count() > max_chars {
        return Err(invalid(field, &format!("at most {max_chars} characters")));
    }
    if text.contains(|c: char| c.is_control() && c != '\n') {
        return Err(invalid(field, "must not contain control characters"));
    }
    Ok(text)
}

/// Trims and validates one line of text.
pub(crate) fn text_line(field: &str, text: &str, max_chars: usize, is_required: bool) -> Result<String, Problem> {
    match text_block(field, text, max_chars)? {
        text if text.is_empty() && is_required => Err(invalid(field, "is required")),
        text if text.contains('\n') => Err(invalid(field, "must be one line")),
        text => Ok(text),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_block_may_have_line_breaks() {
        // input | as a block | as a required line
        for (text, block, line) in [
            (" 달항아리 ", Some("달항아리"), Some("달항아리")),
            ("a\r\nb", Some("a\nb"), None),
            (" ", Some(""), None),
            ("a\tb", None, None),
            ("abcde", None, None),
        ] {
            assert_eq!(text_block("f", text, 4).ok().as_deref(), block, "{text:?}");
            assert_eq!(text_line("f", text, 4, true).ok().as_deref(), line, "{text:?}");
        }
    }
}
