//! Words that a chat doesn't take, and how a line is held against them.
//!
//! A line is compared without regard to case, width and what stands between letters. A word of Latin letters or digits must stand alone (`ass`
//! isn't in `class`), however it is spelt with digits and signs that look alike; any other is found anywhere, also with spaces
//! in it, since Korean writes endings without a gap.
//!
//! Deliberately absent: lists of words. Whoever keeps order names them.

/// A word as lines are compared with it; `None`: nothing is left of it, or it is one letter.
#[must_use]
pub fn word(text: &str) -> Option<String> {
    let word = squeezed(text);
    (word.chars().count() >= 2).then_some(word)
}

/// Whether a line has one of these words (each as `word` gave it).
#[must_use]
pub fn has<'a>(line: &str, words: impl IntoIterator<Item = &'a String>) -> bool {
    let mut words = words.into_iter().peekable();
    if words.peek().is_none() {
        return false;
    }
    let whole = squeezed(line);
    let alone: Vec<String> = folded(line)
        .split(|c: char| !is_kept(c))
        .filter(|part| !part.is_empty())
        .map(plain)
        .collect();
    words.any(|word| {
        if word.is_ascii() {
            alone.iter().any(|part| part == word)
        } else {
            whole.contains(word.as_str())
        }
    })
}

/// Small letters of the usual width, and letters in the place of what looks like them.
fn folded(text: &str) -> String {
    let usual = |c: char| match c {
        '\u{ff01}'..='\u{ff5e}' => char::from_u32(c as u32 - 0xfee0).unwrap_or(c),
        c => c,
    };
    text.chars().map(usual).flat_map(char::to_lowercase).collect()
}

fn is_kept(c: char) -> bool {
    c.is_alphanumeric() || matches!(c, '@' | '$')
}

fn plain(part: &str) -> String {
    let alike = |c: char| match c {
        '0' => 'o',
        '1' => 'i',
        '3' => 'e',
        '4' | '@' => 'a',
        '5' | '$' => 's',
        '7' => 't',
        c => c,
    };
    // Digits alone are a number, not a disguise.
    if part.chars().all(|c| c.is_ascii_digit()) {
        return part.to_owned();
    }
    part.chars().map(alike).collect()
}

fn squeezed(text: &str) -> String {
    let kept: String = folded(text).chars().filter(|c| is_kept(*c)).collect();
    plain(&kept)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[track_caller]
    fn check(line: &str, banned: &[&str], found: bool) {
        let words: Vec<String> = banned.iter().filter_map(|text| word(text)).collect();
        assert_eq!(has(line, &words), found, "{line:?} with {banned:?} as {words:?}");
    }

    #[test]
    fn a_line_has_a_word_however_it_is_written() {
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
