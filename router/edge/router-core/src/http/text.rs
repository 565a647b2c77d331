//! Validation of the texts and amounts in request bodies. Each error is a 422 that names its field.

use super::problem::Problem;
use crate::dto::Amount;
use crate::util::text::{checked_block, checked_line};
use auction::Reason;
use auction::money::{MONEY_MAX, Money};

pub fn invalid(field: &str, cause: &str) -> Problem {
    Problem::reason(Reason::Invalid).with_field(field, cause)
}

/// Refuses a text, and names the limit if the text exceeds it.
pub fn invalid_text(field: &str, cause: &str, text: &str, max_chars: usize) -> Problem {
    let problem = invalid(field, cause);
    if text.chars().count() > max_chars {
        return problem.with_limit(max_chars);
    }
    problem
}

/// Trims and validates text that may have several lines.
pub fn text_block(field: &str, text: &str, max_chars: usize) -> Result<String, Problem> {
    checked_block(text, max_chars).map_err(|cause| invalid_text(field, &cause, text.trim(), max_chars))
}

/// Trims and validates one line of text.
pub fn text_line(field: &str, text: &str, max_chars: usize, is_required: bool) -> Result<String, Problem> {
    checked_line(text, max_chars, is_required).map_err(|cause| invalid_text(field, &cause, text.trim(), max_chars))
}

/// Refuses an amount above the supported maximum.
pub fn money(field: &str, amount: Amount) -> Result<Money, Problem> {
    match amount {
        Amount::Valid(amount) => Ok(amount),
        Amount::TooBig => Err(Problem {
            limit: Some(Box::new(MONEY_MAX)),
            ..Problem::reason(Reason::TooBig).with_field(field, "at most 10^15")
        }),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_text_that_is_too_long_names_the_limit() {
        let long = text_line("title", "달항아리", 3, true).unwrap_err();
        assert_eq!(
            (long.field.as_deref(), long.limit.as_deref()),
            (Some("title"), Some(&3))
        );
        assert_eq!(text_line("title", " ", 3, true).unwrap_err().limit, None);
    }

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
