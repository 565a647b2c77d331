//! The banned-word filter. Moderators and the configuration supply the words, which may be phrases, URLs or numbers.
//!
//! Matching ignores case, Unicode compatibility forms (NFKC), invisible characters, punctuation and look-alike digits
//! or symbols (`sp4m`). Accents count, because they distinguish words in languages such as Vietnamese. An ASCII word
//! must start and end at word boundaries, so `ass` does not match `class`. Any other word may also match inside a
//! longer one, because Korean attaches endings without a space. Words that merely touch across a space do not match.

use icu_normalizer::ComposingNormalizer;
use icu_properties::{
    CodePointMapData, CodePointSetData,
    props::{DefaultIgnorableCodePoint, GeneralCategory, GeneralCategoryGroup},
};
use quick_cache::sync::Cache;
use std::{collections::BTreeSet, sync::Arc};

/// The most chats whose compiled words are kept.
const CACHED_CHATS: usize = 1_024;

/// The stored form of a banned word or phrase. `None` if fewer than two characters remain.
///
/// A stored word must map to itself, or it could not be unbanned. Unicode normalization therefore waits until matching.
#[must_use]
pub fn normalize_word(text: &str) -> Option<String> {
    let text = fold_case_and_width(text);
    let parts = text.split(separates_words).map(|part| {
        let kept: String = part.chars().filter(|c| is_word_char(*c)).collect();
        if is_number(&kept) {
            kept
        } else {
            kept.chars().map(replace_lookalike).collect()
        }
    });
    let parts: Vec<String> = parts.filter(|part| !part.is_empty()).collect();
    let word = parts.join(" ");
    (word.chars().count() >= 2).then_some(word)
}

/// The banned words of the cluster and of its chats, compiled for matching.
pub struct WordFilter {
    everywhere: WordList,
    /// The chats' own lists, keyed by their stored words, so that an entry cannot be stale.
    chats: Cache<BTreeSet<String>, Arc<WordList>>,
}

impl WordFilter {
    /// `everywhere` are the normalized words that are banned in all chats.
    pub fn new(everywhere: impl IntoIterator<Item = String>) -> WordFilter {
        WordFilter {
            everywhere: WordList::compile(everywhere),
            chats: Cache::new(CACHED_CHATS),
        }
    }

    /// Whether a message contains a word that is banned everywhere, or one of its chat's `words`.
    #[must_use]
    pub fn refuses(&self, words: &BTreeSet<String>, line: &str) -> bool {
        if words.is_empty() && self.everywhere.0.is_empty() {
            return false;
        }
        let line = letters(line);
        self.everywhere.matches(&line) || (!words.is_empty() && self.compiled(words).matches(&line))
    }

    /// A chat's words, which are compiled again only when they have changed.
    fn compiled(&self, words: &BTreeSet<String>) -> Arc<WordList> {
        if let Some(cached) = self.chats.get(words) {
            return cached;
        }
        let compiled = Arc::new(WordList::compile(words));
        self.chats.insert(words.clone(), compiled.clone());
        compiled
    }
}

/// The letters of each word. None is empty.
struct WordList(Vec<Vec<Letter>>);

impl WordList {
    fn compile(words: impl IntoIterator<Item = impl AsRef<str>>) -> WordList {
        let words = words.into_iter().map(|word| letters(word.as_ref()));
        WordList(words.filter(|word| !word.is_empty()).collect())
    }

    fn matches(&self, line: &[Letter]) -> bool {
        self.0
            .iter()
            .any(|word| (0..line.len()).any(|start| matches_at(line, start, word)))
    }
}

/// What separates a letter from the previous one, weakest first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Gap {
    None,
    /// A change of script, as in `spam이에요`.
    Script,
    Punctuation,
    Space,
}

struct Letter {
    value: char,
    gap: Gap,
}

/// The normalized letters and digits of a text.
fn letters(text: &str) -> Vec<Letter> {
    let invisible = CodePointSetData::new::<DefaultIgnorableCodePoint>();
    let categories = CodePointMapData::<GeneralCategory>::new();
    let visible = text.chars().filter(|c| !invisible.contains(*c));
    let normalizer = ComposingNormalizer::new_nfkc();
    let mut letters: Vec<Letter> = Vec::new();
    let mut gap = Gap::Space;
    for value in normalizer.normalize_iter(visible).flat_map(char::to_lowercase) {
        if is_word_char(value) {
            if letters
                .last()
                .is_some_and(|last| is_asian(last.value) != is_asian(value))
            {
                gap = gap.max(Gap::Script);
            }
            letters.push(Letter { value, gap });
            gap = Gap::None;
        } else if separates_words(value) {
            gap = Gap::Space;
        } else if !GeneralCategoryGroup::Mark.contains(categories.get(value)) {
            gap = gap.max(Gap::Punctuation);
        }
    }
    letters
}

/// Whether `word`, which is not empty, occurs in `line` at index `start`.
fn matches_at(line: &[Letter], start: usize, word: &[Letter]) -> bool {
    let end = start + word.len();
    let Some(span) = line.get(start..end) else { return false };
    let pairs = || span.iter().zip(word);
    if !pairs().all(|(found, banned)| found.value == banned.value || replace_lookalike(found.value) == banned.value) {
        return false;
    }
    let text: String = span.iter().map(|letter| letter.value).collect();
    if is_number(&text) && pairs().any(|(found, banned)| found.value != banned.value) {
        return false;
    }
    let starts_word = span[0].gap != Gap::None || line[..start].last().is_some_and(|last| is_symbol(last.value));
    let ends_word = line
        .get(end)
        .is_none_or(|next| next.gap != Gap::None || is_symbol(next.value));
    // The widest gap that the banned phrase does not have itself.
    let extra_gaps = pairs().skip(1).filter(|(_, banned)| banned.gap != Gap::Space);
    let widest = extra_gaps.map(|(found, _)| found.gap).max().unwrap_or(Gap::None);
    if word.iter().all(|letter| letter.value.is_ascii()) {
        let is_spelled_out = span.iter().skip(1).all(|letter| letter.gap != Gap::None);
        return starts_word && ends_word && (widest != Gap::Space || is_spelled_out || is_number(&text));
    }
    match widest {
        Gap::None | Gap::Script => true,
        Gap::Punctuation => starts_word || ends_word,
        // Two syllables often meet by chance (`주문 시 발송`), and longer words rarely do.
        Gap::Space => starts_word && (ends_word || word.len() > 2),
    }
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
    c.is_alphanumeric() || is_symbol(c)
}

/// A symbol that may stand for a letter or delimit a word.
fn is_symbol(c: char) -> bool {
    matches!(c, '@' | '$')
}

/// An apostrophe counts as a space, so that `he'll` is not `hell`.
fn separates_words(c: char) -> bool {
    c.is_whitespace() || matches!(c, '\'' | '\u{2019}')
}

/// Whether a letter is from a South East or East Asian script, which attach to Latin words without a space.
fn is_asian(c: char) -> bool {
    matches!(c, '\u{e00}'..='\u{11ff}' | '\u{1780}'..='\u{17ff}' | '\u{2e80}'..)
}

/// Whether a text is a number, possibly with a short unit (`45s`), rather than a disguised word.
fn is_number(text: &str) -> bool {
    let unit = text.trim_start_matches(|c: char| c.is_ascii_digit());
    let digits = text.len() - unit.len();
    unit.is_empty() || (digits >= 2 && unit.len() <= 2 && unit.bytes().all(|byte| byte.is_ascii_alphabetic()))
}

fn replace_lookalike(c: char) -> char {
    match c {
        '0' => 'o',
        '1' => 'i',
        '3' => 'e',
        '4' | '@' => 'a',
        '5' | '$' => 's',
        '7' => 't',
        c => c,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[track_caller]
    fn check(line: &str, banned: &[&str], found: bool) {
        let words: BTreeSet<String> = banned.iter().filter_map(|text| normalize_word(text)).collect();
        let in_chat = WordFilter::new([]).refuses(&words, line);
        let everywhere = WordFilter::new(words.clone()).refuses(&BTreeSet::new(), line);
        assert_eq!(
            [in_chat, everywhere],
            [found; 2],
            "{line:?} with {banned:?} as {words:?}"
        );
    }

    #[test]
    fn words_are_compiled_once_per_change() {
        let filter = WordFilter::new([]);
        let [spam, scam] = ["spam", "scam"].map(|word| BTreeSet::from([word.to_owned()]));
        let first = filter.compiled(&spam);
        assert!(filter.refuses(&spam, "spam"));
        assert!(Arc::ptr_eq(&first, &filter.compiled(&spam)));
        assert!(filter.refuses(&scam, "scam") && !filter.refuses(&scam, "spam"));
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

    #[test]
    fn phrases_urls_numbers_and_evasions_are_found() {
        for (banned, line) in [
            ("wire transfer", "pay by wire transfer"),
            ("wire transfer", "WIRE-TRANSFER only"),
            ("bit.ly", "see bit.ly/abc"),
            ("bit.ly/123", "https://bit.ly/123"),
            ("010-0000-0000", "call 010-0000-0000"),
            ("010-0000-0000", "010 0000 0000으로"),
            ("spam", "s.p.a.m"),
            ("spam", "s p a m"),
            ("spam", "sp\u{200b}am"),
            ("spam", "spam@example.com"),
            ("사기", "사\u{3164}기"),
            ("spam", "spam이에요"),
            ("카톡", "\u{110f}\u{1161}\u{1110}\u{1169}\u{11a8} 주세요"),
            ("\u{110f}\u{1161}\u{1110}\u{1169}\u{11a8}", "카톡 주세요"),
            ("계좌이체", "계좌 이체로 주세요"),
            ("ㅅㅂ", "아ㅅㅂ"),
            ("18놈", "이 18놈아"),
        ] {
            check(line, &[banned], true);
        }
    }

    #[test]
    fn innocent_neighbours_are_not_blocked() {
        for (banned, line) in [
            ("시발", "다시 발송해 주세요"),
            ("시발", "주문 시 발송"),
            ("사기", "검사 기록 있나요"),
            ("ass", "my 45s records"),
            ("hell", "he'll bid"),
            ("\u{3164}\u{3164}", "anything"),
        ] {
            check(line, &[banned], false);
        }
    }

    #[test]
    fn a_stored_word_normalizes_to_itself() {
        for word in ["wire transfer", "wiretransfer", "ㅅㅂ", "i8놈", "01000000000"] {
            assert_eq!(normalize_word(word).as_deref(), Some(word));
        }
    }
}
