//! The banned-word filter. Moderators and the configuration supply the words.
//!
//! Matching ignores case, character width and look-alike digits or symbols (`sp4m`). An ASCII word must match a whole
//! token, so `ass` does not match `class`. Any other word matches as a substring, ignoring separators, because Korean
//! attaches endings without a space.

/// Normalizes a banned word. `None` if fewer than two characters remain.
#[must_use]
pub fn normalize_word(text: &str) -> Option<String> {
    let word = normalize(text);
    (word.chars().count() >= 2).then_some(word)
}

/// Whether a message contains one of the normalized words.
#[must_use]
pub fn contains_any<'a>(line: &str, words: impl IntoIterator<Item = &'a String>) -> bool {
    let mut words = words.into_iter().peekable();
    if words.peek().is_none() {
        return false;
    }
    let joined = normalize(line);
    let tokens: Vec<String> = fold_case_and_width(line)
        .split(|c: char| !is_word_char(c))
        .filter(|part| !part.is_empty())
        .map(replace_lookalikes)
        .collect();
    words.any(|word| {
        if word.is_ascii() {
            tokens.iter().any(|part| part == word)
        } else {
            joined.contains(word.as_str())
        }
    })
}

/// Converts to lowercase and replaces full-width forms with ASCII.
fn fold_case_and_width(text: &str) -> String {
    let narrow = |c: char| match c {
        '\u{ff01}'..='\u{ff5e}' => char::from_u32(c as u32 - 0xfee0).unwrap_or(c),
        c => c,
    };
    text.chars().map(narrow).flat_map(char::to_lowercase).collect()
}

fn is_word_char(c: char) -> bool {
    c.is_alphanumeric() || matches!(c, '@' | '$')
}

fn replace_lookalikes(part: &str) -> String {
    let replace = |c: char| match c {
        '0' => 'o',
        '1' => 'i',
        '3' => 'e',
        '4' | '@' => 'a',
        '5' | '$' => 's',
        '7' => 't',
        c => c,
    };
    // A token of only digits is a number, not a disguised word.
    if part.chars().all(|c| c.is_ascii_digit()) {
        return part.to_owned();
    }
    part.chars().map(replace).collect()
}

fn normalize(text: &str) -> String {
    let kept: String = fold_case_and_width(text).chars().filter(|c| is_word_char(*c)).collect();
    replace_lookalikes(&kept)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[track_caller]
    fn check(line: &str, banned: &[&str], found: bool) {
        let words: Vec<String> = banned.iter().filter_map(|text| normalize_word(text)).collect();
        assert_eq!(
            contains_any(line, &words),
            found,
            "{line:?} with {banned:?} as {words:?}"
        );
    }

    #[test]
    fn disguised_words_are_found() {
        for line in ["spam", "SPAM!", "no ｓｐａｍ here", "sp4m", "$pam", "a spam."] {
            check(line, &["spam"], true);
        }
        for line in ["", "spa", "spammer's", "s pam", "classy"] {
            check(line, &["spam", "ass"], false);
        }
        for line in ["광고입니다", "광 고", "무료광고!", "광.고"] {
            check(line, &["광고"], true);
        }
        check("광장에서 고백", &["광고"], false);
        check("call 5555", &["5555"], true);
        check("anything", &["", "a", "!"], false);
    }
}
