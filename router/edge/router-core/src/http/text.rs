//! Validation of the texts and amounts in request bodies. Each error is a 422 that names its field, and the
//! bound that it violates.

use super::problem::Problem;
use crate::dto::Amount;
use crate::util::text::{checked_block, checked_line};
use auction::Reason;
use auction::money::{MONEY_MAX, Money};
use site_types::error::check_range;
use std::ops::RangeInclusive;

pub fn invalid(field: &str, cause: &str) -> Problem {
    Problem::reason(Reason::Invalid).with_field(field, cause)
}

/// Refuses a text, and names the bound if the text is empty or too long.
pub fn invalid_text(field: &str, cause: &str, text: &str, max_chars: usize) -> Problem {
    let problem = invalid(field, cause);
    match text.chars().count() {
        0 => problem.with_minimum(1),
        count if count > max_chars => problem.with_limit(max_chars),
        _ => problem,
    }
}

/// Refuses a number that is out of its range.
pub fn in_range<T: Copy + Into<u64>>(field: &str, value: T, range: RangeInclusive<T>) -> Result<T, Problem> {
    check_range(field, value.into(), (*range.start()).into()..=(*range.end()).into())?;
    Ok(value)
}

/// Refuses a list of more than `max_items` entries.
pub fn check_count(field: &str, count: usize, max_items: usize) -> Result<(), Problem> {
    if count > max_items {
        return Err(invalid(field, &format!("at most {max_items}")).with_limit(max_items));
    }
    Ok(())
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
    fn a_refusal_names_only_the_bound_that_is_violated() {
        let long = text_line("title", "달항아리", 3, true).unwrap_err();
        assert_eq!(
            (long.field.as_deref(), long.limit.as_deref()),
            (Some("title"), Some(&3))
        );
        let bounds = |problem: Problem| (problem.minimum.map(|at| *at), problem.limit.map(|at| *at));
        assert_eq!(bounds(text_line("title", " ", 3, true).unwrap_err()), (Some(1), None));
        assert_eq!(bounds(text_line("title", "a\nb", 3, true).unwrap_err()), (None, None));
        assert_eq!(bounds(in_range("days", 1_u16, 2..=30).unwrap_err()), (Some(2), None));
        assert_eq!(bounds(in_range("days", 31_u16, 2..=30).unwrap_err()), (None, Some(30)));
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
