//! Matching beyond word lists: words spread over several fields, Korean initial consonants (choseong search),
//! and one typo in a word (Damerau-Levenshtein distance 1).

use super::{QueryToken, TextQuery, Words, is_spaced, is_unspaced};
use icu_normalizer::DecomposingNormalizer;

/// A shorter word is within one edit of too many others.
pub(super) const TYPO_MIN_LETTERS: usize = 4;
/// The same for a Korean word, counted in jamo: 모자 has four, and 가방 five.
pub(super) const TYPO_MIN_JAMO: usize = 5;
/// A Hangul syllable's code point encodes its initial consonant, then one of 21 vowels, then one of 28 finals.
const SYLLABLES_PER_INITIAL: u32 = 21 * 28;
const FIRST_INITIAL: char = '\u{1100}';
const LAST_INITIAL: char = '\u{1112}';

/// How closely a word of a query must match.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Spelling {
    /// Letter for letter. An initial consonant stands for any syllable that starts with it.
    Exact,
    /// As `Exact`, or with one letter wrong, missing, added or swapped with the next, or as Korean in the Latin layout.
    OneTypo,
}

/// A title, name or description, prepared once for many queries.
pub struct SearchText(Words);

impl SearchText {
    /// Prepares the whole text, so the caller must limit its length.
    #[must_use]
    pub fn new(text: &str) -> SearchText {
        SearchText(Words::of_first(text, usize::MAX))
    }
}

/// Korean input methods join some consecutive consonants, so typing ㅂ and ㅅ gives ㅄ.
pub(super) fn split_clusters(text: &str) -> String {
    let mut split = String::with_capacity(text.len());
    for letter in text.chars() {
        match letter {
            'ㄳ' => split.push_str("ㄱㅅ"),
            'ㄵ' => split.push_str("ㄴㅈ"),
            'ㄶ' => split.push_str("ㄴㅎ"),
            'ㄺ' => split.push_str("ㄹㄱ"),
            'ㄻ' => split.push_str("ㄹㅁ"),
            'ㄼ' => split.push_str("ㄹㅂ"),
            'ㄽ' => split.push_str("ㄹㅅ"),
            'ㄾ' => split.push_str("ㄹㅌ"),
            'ㄿ' => split.push_str("ㄹㅍ"),
            'ㅀ' => split.push_str("ㄹㅎ"),
            'ㅄ' => split.push_str("ㅂㅅ"),
            _ => split.push(letter),
        }
    }
    split
}

pub(super) fn initial_of(syllable: char) -> Option<char> {
    let offset = ('가'..='힣')
        .contains(&syllable)
        .then(|| u32::from(syllable) - u32::from('가'))?;
    char::from_u32(u32::from(FIRST_INITIAL) + offset / SYLLABLES_PER_INITIAL)
}

pub(super) fn is_initial(letter: char) -> bool {
    (FIRST_INITIAL..=LAST_INITIAL).contains(&letter)
}

/// Folding has turned the keyboard's consonants into conjoining initials. A single one would match too much.
pub(super) fn has_initials(token: &str) -> bool {
    token.chars().count() >= 2 && token.contains(is_initial)
}

fn starts_with_initials(text: &str, token: &str) -> bool {
    let mut letters = text.chars();
    token.chars().all(|typed| {
        let letter = letters.next();
        letter == Some(typed) || letter.and_then(initial_of) == Some(typed)
    })
}

/// Whether `text` starts with a string that is at most one edit away from `token`.
fn starts_within_one_edit(text: &str, token: &str) -> bool {
    let equal = text.chars().zip(token.chars()).take_while(|(one, other)| one == other);
    let common: usize = equal.map(|(letter, _)| letter.len_utf8()).sum();
    let (text, token) = (&text[common..], &token[common..]);
    let (mut text_letters, mut token_letters) = (text.chars(), token.chars());
    let differing = text_letters.next().zip(token_letters.next());
    let (text_rest, token_rest) = (text_letters.as_str(), token_letters.as_str());
    let after_swap =
        differing.and_then(|(right, typed)| text_rest.strip_prefix(typed).zip(token_rest.strip_prefix(right)));
    text_rest.starts_with(token_rest)
        || text_rest.starts_with(token)
        || text.starts_with(token_rest)
        || after_swap.is_some_and(|(text, token)| text.starts_with(token))
}

/// The rest of the text from each position at which a word may start.
fn suffixes(words: &Words) -> impl Iterator<Item = &str> {
    let unspaced = words.text.char_indices().filter(|(_, letter)| is_unspaced(*letter));
    let starts = words.starts.iter().copied().chain(unspaced.map(|(start, _)| start));
    starts.map(move |start| &words.text[start..])
}

/// A different digit means a different model, size or year.
pub(super) fn allows_typo(token: &str) -> bool {
    !token.contains(char::is_numeric) && !has_initials(token)
}

fn contains_with_typo(words: &Words, token: &str) -> bool {
    if !allows_typo(token) {
        return false;
    }
    let is_long = token.chars().count() >= TYPO_MIN_LETTERS;
    if is_long && suffixes(words).any(|text| starts_within_one_edit(text, token)) {
        return true;
    }
    if token.starts_with(is_spaced) {
        return false;
    }
    // One wrong key changes one jamo, so Korean is also compared in its decomposed form.
    let nfd = DecomposingNormalizer::new_nfd();
    let (text, token) = (nfd.normalize(&words.text), nfd.normalize(token));
    let mut syllables = text.match_indices(is_initial);
    token.chars().count() >= TYPO_MIN_JAMO && syllables.any(|(start, _)| starts_within_one_edit(&text[start..], &token))
}

fn name_contains(name: &Words, word: &QueryToken, spelling: Spelling) -> bool {
    let token = word.stem.text.as_str();
    name.matches(word)
        || (has_initials(token) && suffixes(name).any(|text| starts_with_initials(text, token)))
        || (spelling == Spelling::OneTypo && contains_with_typo(name, token))
}

impl TextQuery {
    /// Whether a word is abbreviated to Korean initial consonants, as `ㄷㅎㅇㄹ` is for 달항아리.
    #[must_use]
    pub fn has_initials(&self) -> bool {
        self.tokens.iter().any(|token| has_initials(&token.stem.text))
    }

    /// Whether each word is in one of the `names`, such as a title and a seller's name, or in the description. Only
    /// names are matched by initials or with a typo, because a long text would match too much.
    #[must_use]
    pub fn matches_fields(&self, names: &[&SearchText], description: Option<&SearchText>, spelling: Spelling) -> bool {
        if self.tokens.is_empty() {
            return self.is_blank;
        }
        let is_found = |token: &QueryToken| {
            names.iter().any(|name| name_contains(&name.0, token, spelling))
                || description.is_some_and(|description| description.0.matches(token))
        };
        self.tokens.iter().all(is_found)
            || names.iter().any(|name| name.0.contains(&self.joined))
            || self
                .japanese
                .iter()
                .any(|reading| reading.matches_fields(names, description, spelling))
            || self
                .other_layout(spelling)
                .any(|korean| korean.matches_fields(names, description, Spelling::Exact))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn finds(title: &str, search: &str, spelling: Spelling) -> bool {
        TextQuery::parse(search).matches_fields(&[&SearchText::new(title)], None, spelling)
    }

    #[test]
    fn initial_consonants_stand_for_syllables() {
        for (search, is_found) in [
            ("ㄷㅎㅇㄹ", true),
            ("ㅎㅇㄹ", true),
            ("달ㅎㅇㄹ", true),
            ("ㅂㅈ ㄷㅎ", true),
            ("ㄷㅎㅇㄹ moon", true),
            ("ㅂㅅㅎ", true),
            ("ㅄㅎ", true),
            ("ㄷㅇㄹ", false),
            ("돌ㅎㅇㄹ", false),
            ("ㅅㅎㄱ", false),
            ("ㄷ", false),
        ] {
            for spelling in [Spelling::Exact, Spelling::OneTypo] {
                let found = finds("Moon 백자 달항아리 보석함", search, spelling);
                assert_eq!(found, is_found, "{search} {spelling:?}");
            }
        }
        assert!(TextQuery::parse("moon ㄷㅎ").has_initials());
        assert!(!TextQuery::parse("달항아리 ㄷ").has_initials());
    }

    #[test]
    fn each_word_may_have_one_typo() {
        const TITLE: &str = "White porcelain jar 1920 달항아리 모자";
        for typo in [
            "porcelian",
            "porcelan",
            "porcellain",
            "porselain",
            "borcelain",
            "orcelain",
            "whtie porcelan",
            "달향아리",
            "달항이리",
            "달하아리",
        ] {
            assert!(!finds(TITLE, typo, Spelling::Exact), "{typo}");
            assert!(finds(TITLE, typo, Spelling::OneTypo), "{typo}");
        }
        // Two typos, a short word, a number, a short Korean word and a word that is absent.
        for other in ["porselian", "jor", "1921", "모차", "porcelan bowl"] {
            assert!(!finds(TITLE, other, Spelling::OneTypo), "{other}");
        }
    }

    #[test]
    fn words_may_be_in_different_fields() {
        let long = format!("{} glazed in Icheon 이천", "word ".repeat(40));
        let [title, seller, description] = ["Moon jar", "Sora Pottery", long.as_str()].map(SearchText::new);
        for (search, is_found) in [
            ("sora jar", true),
            ("jar icheon pottery", true),
            ("moonjar", true),
            ("", true),
            ("sora bowl", false),
            ("ichoen", false),
            ("ㅇㅊ", false),
            ("?!", false),
        ] {
            let found =
                TextQuery::parse(search).matches_fields(&[&title, &seller], Some(&description), Spelling::OneTypo);
            assert_eq!(found, is_found, "{search}");
        }
    }
}
