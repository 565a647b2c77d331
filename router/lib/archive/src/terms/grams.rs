//! The n-grams under which the search index stores a title, and the condition on them that a query implies.
//!
//! Every matching title meets the condition, and few others do. The matching rules then decide, so results do not depend
//! on the index. A change to [`title_grams`] needs a new `FORMAT` in `embedded/segments.rs`.

use super::tolerant::{TYPO_MIN_JAMO, TYPO_MIN_LETTERS, allows_typo, has_initials, initial_of, is_initial};
use super::{QueryToken, Spelling, TextQuery, Words, bigrams, is_compound, is_spaced, is_unspaced};
use icu_normalizer::DecomposingNormalizer;
use std::collections::BTreeSet;

/// The longest indexed prefix, in letters or jamo.
const PREFIX_MAX: usize = 8;
/// The longest indexed run of initial consonants.
const INITIALS_MAX: usize = 4;
/// The letters of an unspaced word that select candidates with a typo. The condition grows with their square.
const TYPO_LETTERS_MAX: usize = 6;

/// A condition on a document of the index.
#[derive(Debug)]
pub(crate) enum Condition {
    Term(String),
    /// A term within one edit of this one.
    Near(String),
    /// Always true if empty.
    All(Vec<Condition>),
    /// Never true if empty.
    Any(Vec<Condition>),
}

fn head(text: &str, letters: usize) -> String {
    text.chars().take(letters).collect()
}

fn prefixes(text: &str, max_letters: usize) -> impl Iterator<Item = &str> {
    let letters = text.char_indices().take(max_letters);
    letters.map(move |(at, letter)| &text[..at + letter.len_utf8()])
}

fn whole_word(word: &str) -> String {
    format!("{word}$")
}

fn initials(text: &str) -> String {
    text.chars()
        .map(|letter| initial_of(letter).unwrap_or(letter))
        .collect()
}

/// The grams that a text shares with every text that contains it.
fn inner_grams(text: &str) -> Vec<String> {
    let letters: Vec<char> = text.chars().collect();
    let unigrams = text.chars().filter(|letter| !is_spaced(*letter)).map(String::from);
    let triples = letters
        .windows(3)
        .filter(|triple| triple.iter().copied().any(is_spaced));
    // Two marks keep a trigram more than one edit away from any word.
    let trigrams = triples.map(|triple| format!("~~{}", String::from_iter(triple)));
    unigrams.chain(bigrams(text)).chain(trigrams).collect()
}

pub(crate) fn title_grams(title: &str) -> BTreeSet<String> {
    let words = Words::of_first(title, usize::MAX);
    let mut grams = BTreeSet::from_iter(inner_grams(&words.text));
    for start in &words.starts {
        for prefix in prefixes(&words.text[*start..], PREFIX_MAX) {
            grams.insert(prefix.to_owned());
            if words.is_boundary(start + prefix.len()) {
                grams.insert(whole_word(prefix));
            }
        }
    }
    let abbreviated = initials(&words.text);
    for (start, _) in abbreviated.match_indices(is_initial) {
        grams.extend(prefixes(&abbreviated[start..], INITIALS_MAX).map(String::from));
    }
    let jamo = DecomposingNormalizer::new_nfd().normalize(&words.text).into_owned();
    for (start, _) in jamo.match_indices(is_initial) {
        // The shortest is one jamo shorter than the shortest word with a typo.
        grams.extend(
            prefixes(&jamo[start..], PREFIX_MAX)
                .skip(TYPO_MIN_JAMO - 2)
                .map(String::from),
        );
    }
    // A typo may replace the letter before a word: `xpro` finds 폰pro.
    for (start, letter) in words.text.match_indices(is_unspaced) {
        if words.starts.contains(&(start + letter.len())) {
            grams.extend(prefixes(&words.text[start..], PREFIX_MAX).map(String::from));
        }
    }
    grams
}

fn all_terms(terms: impl IntoIterator<Item = String>) -> Condition {
    Condition::All(terms.into_iter().map(Condition::Term).collect())
}

/// Follows from `Words::contains`.
fn contains(text: &str) -> Condition {
    if !text.starts_with(is_spaced) {
        return all_terms(inner_grams(text));
    }
    let rest: String = text.chars().skip(PREFIX_MAX - 2).collect();
    all_terms(inner_grams(&rest).into_iter().chain([head(text, PREFIX_MAX)]))
}

/// Follows from `Words::contains_parts`: each syllable is beside one of its neighbours.
fn contains_parts(word: &str) -> Condition {
    let pairs: Vec<String> = bigrams(word).collect();
    let either = |pairs: &[String]| Condition::Any(pairs.iter().cloned().map(Condition::Term).collect());
    let ends = all_terms(pairs.first().into_iter().chain(pairs.last()).cloned());
    Condition::All(pairs.windows(2).map(either).chain([ends]).collect())
}

fn contains_initials(token: &str) -> Condition {
    let abbreviated = initials(token);
    let runs = abbreviated
        .match_indices(is_initial)
        .map(|(start, _)| head(&abbreviated[start..], INITIALS_MAX));
    let written = token.chars().filter(|letter| !is_initial(*letter)).map(String::from);
    all_terms(runs.chain(written))
}

/// The alternatives for a word with one typo. The title's prefix may be one letter longer than the typed one.
fn typo_alternatives(token: &str) -> Vec<Condition> {
    let near = |text: &str| Condition::Near(head(text, PREFIX_MAX - 1));
    let letters: Vec<char> = token.chars().take(TYPO_LETTERS_MAX).collect();
    let is_long = letters.len() >= TYPO_MIN_LETTERS;
    if token.starts_with(is_spaced) {
        return Vec::from_iter(is_long.then(|| near(token)));
    }
    let mut alternatives = Vec::new();
    let exactly = |letters: &[char]| contains(&String::from_iter(letters));
    for at in (0..letters.len()).filter(|_| is_long) {
        alternatives.push(Condition::All(vec![
            exactly(&letters[..at]),
            exactly(&letters[at + 1..]),
        ]));
        if at > 0 {
            let mut swapped = letters.clone();
            swapped.swap(at - 1, at);
            alternatives.push(exactly(&swapped));
        }
    }
    let jamo = DecomposingNormalizer::new_nfd().normalize(token).into_owned();
    if jamo.chars().count() >= TYPO_MIN_JAMO {
        alternatives.push(near(&jamo));
    }
    alternatives
}

fn token_condition(token: &QueryToken, spelling: Spelling) -> Condition {
    let mut alternatives = vec![contains(&token.stem.text)];
    for form in &token.other_forms {
        let is_short = form.len() <= PREFIX_MAX;
        alternatives.push(if is_short {
            Condition::Term(whole_word(form))
        } else {
            contains(form)
        });
    }
    for word in BTreeSet::from([&token.stem.text, &token.typed]) {
        alternatives.extend(is_compound(word).then(|| contains_parts(word)));
    }
    if has_initials(&token.stem.text) {
        alternatives.push(contains_initials(&token.stem.text));
    }
    if spelling == Spelling::OneTypo && allows_typo(&token.stem.text) {
        alternatives.extend(typo_alternatives(&token.stem.text));
    }
    Condition::Any(alternatives)
}

impl TextQuery {
    /// A condition that the grams of every matching title meet.
    pub(crate) fn condition(&self, spelling: Spelling) -> Condition {
        if self.is_blank {
            return Condition::All(Vec::new());
        }
        let Some(first) = self.tokens.first() else {
            return Condition::Any(Vec::new());
        };
        let each = self.tokens.iter().map(|token| token_condition(token, spelling));
        let mut alternatives = vec![Condition::All(each.collect())];
        if self.joined.text != first.typed {
            alternatives.push(contains(&self.joined.text));
        }
        alternatives.extend(
            self.other_layout(spelling)
                .map(|korean| korean.condition(Spelling::Exact)),
        );
        alternatives.extend(self.japanese.iter().map(|reading| reading.condition(spelling)));
        Condition::Any(alternatives)
    }
}
