//! Numbers in titles and queries. A number matches only whole, because `1`, `13` and `1.3` name different models.
//!
//! The index has digits without their punctuation, and so returns all three. This module only narrows its results.
//! `router/web/src/core/lotsearch.ts` has the same rule for the lists that the web app filters itself.

use std::ops::Range;

/// This many digits in a row are a code, such as an ISBN, which may be written with or without hyphens.
const CODE_DIGITS_MIN: usize = 6;
/// Korean and Japanese counters, which must follow their number directly: `1권` does not find "13권 1쇄".
const COUNTERS: &str = "개 권 기 년 단 인치 세대 원 장 점 종 집 탄 편 호 화 個 冊 円 号 巻 年 弾 期 枚 世代 点 話";

/// A number in a text without spaces and punctuation.
#[derive(Clone)]
pub(super) struct Number {
    /// The byte offsets of its digits.
    digits: Range<usize>,
    /// Without grouping, and without zeros at the end of its fraction.
    value: String,
}

impl Number {
    /// `written` is one of the results of [`find`], and `start` the offset of its first digit in the stripped text.
    pub(super) fn new(written: &str, start: usize) -> Number {
        let ungrouped = written.replace(',', "");
        let value = if ungrouped.contains('.') {
            ungrouped.trim_end_matches('0').trim_end_matches('.')
        } else {
            &ungrouped
        };
        Number {
            digits: start..start + written.bytes().filter(u8::is_ascii_digit).count(),
            value: value.to_owned(),
        }
    }

    fn is_integer(&self) -> bool {
        self.value.len() == self.digits.len() && !self.value.contains('.')
    }

    /// Whether a title has this number of a query, given that it has the query's text at `offset`.
    pub(super) fn is_among(&self, title: &[Number], offset: usize) -> bool {
        let Some(first) = title.iter().find(|own| own.digits.start == offset + self.digits.start) else {
            return false;
        };
        let is_code = self.is_integer() && first.is_integer() && self.digits.len() >= CODE_DIGITS_MIN;
        first.value == self.value || is_code && title.iter().any(|own| own.digits.end == offset + self.digits.end)
    }
}

/// Joins the groups of each code into one number.
pub(super) fn join_codes(numbers: &[Number]) -> Vec<Number> {
    let is_same_code = |left: &Number, right: &Number| {
        left.is_integer() && right.is_integer() && left.digits.end == right.digits.start
    };
    let mut joined = Vec::new();
    for groups in numbers.chunk_by(is_same_code) {
        let code: String = groups.iter().map(|group| group.value.as_str()).collect();
        if groups.len() > 1 && code.len() >= CODE_DIGITS_MIN {
            joined.push(Number::new(&code, groups[0].digits.start));
        } else {
            joined.extend_from_slice(groups);
        }
    }
    joined
}

/// Whether digits and separators are one number, like `1,000.5`. The date `2023.05` and the list `1,2` are not.
fn is_one_number(written: &str) -> bool {
    let (integer, fraction) = written.split_once('.').unwrap_or((written, ""));
    let mut groups = integer.split(',');
    groups.next().is_some_and(|first| first.len() <= 3)
        && groups.all(|group| group.len() == 3)
        && !fraction.contains(['.', ','])
}

fn split_run(run: &str) -> Vec<&str> {
    if is_one_number(run) {
        vec![run]
    } else if run.contains(',') {
        run.split(',').flat_map(split_run).collect()
    } else {
        run.split('.').collect()
    }
}

/// The byte ranges of the numbers in a folded text, in order.
pub(super) fn find(text: &str) -> Vec<Range<usize>> {
    let bytes = text.as_bytes();
    let is_digit = |at: usize| bytes.get(at).is_some_and(u8::is_ascii_digit);
    let is_separator = |at: usize| matches!(bytes.get(at), Some(b'.' | b',')) && is_digit(at + 1);
    let mut found = Vec::new();
    let mut end = 0;
    while let Some(mut start) = (end..bytes.len()).find(|at| is_digit(*at)) {
        end = start;
        while is_digit(end) || is_separator(end) {
            end += 1;
        }
        for number in split_run(&text[start..end]) {
            found.push(start..start + number.len());
            start += number.len() + 1;
        }
    }
    found
}

/// The rest of a word that starts with a counter.
pub(super) fn strip_counter(word: &str) -> Option<&str> {
    COUNTERS.split(' ').find_map(|counter| word.strip_prefix(counter))
}
