//! Title search: the terms under which a title is indexed, and the matching of queries.
//!
//! Words match by prefix, so `porc` finds "porcelain". Korean compounds are written without spaces, so Korean is
//! indexed by syllable unigrams and bigrams and matches any substring: `항아리` finds 달항아리.
//!
//! Each term costs one row per auction, so only some prefix lengths are indexed (edge n-grams). A query uses the
//! longest that fits and filters the results: `porce` scans the list `porce`, and `porc` scans `por`. Single letters
//! are not indexed, since they would match nearly every title.

use std::collections::BTreeSet;

/// Only this many words of a title or query are used.
const WORDS_MAX: usize = 24;
/// The indexed prefix lengths, in characters.
const PREFIX_LENGTHS: [usize; 4] = [2, 3, 5, 8];

fn is_korean(letter: char) -> bool {
    matches!(letter, '가'..='힣')
}

/// Lowercases each character independently. Unlike `str::to_lowercase` it has no word-final forms, so a lowercased
/// prefix is still a prefix.
#[must_use]
pub fn lowercase(text: &str) -> String {
    text.chars().flat_map(char::to_lowercase).collect()
}

/// Splits text into lowercase alphanumeric tokens, also breaking between Korean and other scripts.
fn tokenize(text: &str) -> Vec<String> {
    let mut tokens: Vec<String> = Vec::new();
    let mut last = None;
    for letter in lowercase(text).chars() {
        let kind = letter.is_alphanumeric().then(|| is_korean(letter));
        if kind.is_some() {
            match tokens.last_mut().filter(|_| kind == last) {
                Some(token) => token.push(letter),
                None => tokens.push(letter.into()),
            }
        }
        last = kind;
    }
    tokens.truncate(WORDS_MAX);
    tokens
}

/// The terms under which a title is indexed.
pub(crate) fn index_terms(title: &str) -> BTreeSet<String> {
    let mut indexed = BTreeSet::new();
    for token in tokenize(title) {
        let letters: Vec<char> = token.chars().collect();
        if token.starts_with(is_korean) {
            indexed.extend(letters.iter().map(char::to_string));
            indexed.extend(letters.windows(2).map(|bigram| bigram.iter().collect()));
        } else {
            let prefixes = PREFIX_LENGTHS.iter().filter_map(|length| letters.get(..*length));
            indexed.extend(prefixes.map(|letters| letters.iter().collect::<String>()));
        }
    }
    indexed
}

/// A tokenised search query.
pub struct TextQuery(Vec<String>);

impl TextQuery {
    /// Parses the text that a user typed.
    #[must_use]
    pub fn parse(text: &str) -> TextQuery {
        TextQuery(tokenize(text))
    }

    /// The index terms to look up, most selective first. A matching auction is in the list of every term.
    #[must_use]
    pub fn terms(&self) -> Vec<String> {
        let mut terms: Vec<String> = Vec::new();
        for token in &self.0 {
            let letters: Vec<char> = token.chars().collect();
            if token.starts_with(is_korean) && letters.len() > 1 {
                terms.extend(letters.windows(2).map(|bigram| bigram.iter().collect()));
            } else if token.starts_with(is_korean) {
                terms.push(token.clone());
            } else {
                let longest = PREFIX_LENGTHS.iter().rev().find_map(|length| letters.get(..*length));
                terms.extend(longest.map(|letters| letters.iter().collect::<String>()));
            }
        }
        // Two Korean syllables are about as selective as six letters.
        let weight = |term: &String| {
            term.chars()
                .map(|letter| if is_korean(letter) { 3 } else { 1 })
                .sum::<usize>()
        };
        terms.sort_by_key(|term| std::cmp::Reverse(weight(term)));
        terms.dedup();
        terms
    }

    /// Whether the query has at most one token, so that most of its term's list matches.
    #[must_use]
    pub fn is_simple(&self) -> bool {
        self.0.len() < 2
    }

    /// A cheap prefilter on any text that contains the title, such as its JSON row. A page scans hundreds of rows, and
    /// most do not match.
    #[must_use]
    pub fn may_match(&self, text: &str) -> bool {
        self.0.iter().all(|token| text.contains(token.as_str()))
    }

    /// Whether a title, lowercased by [`lowercase`], matches every token.
    #[must_use]
    pub fn matches(&self, title: &str) -> bool {
        if self.0.is_empty() {
            return true;
        }
        let title = tokenize(title);
        self.0.iter().all(|token| {
            title.iter().any(|word| {
                if token.starts_with(is_korean) {
                    word.contains(token.as_str())
                } else {
                    word.starts_with(token.as_str())
                }
            })
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Checks that matching, the prefilter and the index terms agree.
    #[track_caller]
    fn check(title: &str, search: &str, found: bool) {
        let query = TextQuery::parse(search);
        assert_eq!(query.matches(&lowercase(title)), found, "{search:?} in {title:?}");
        let json = serde_json::Value::from(lowercase(title)).to_string();
        assert!(query.may_match(&json) || !found, "{search:?} in {json}");
        let indexed = index_terms(title);
        let in_index = query.terms().iter().all(|term| indexed.contains(term));
        assert!(in_index || !found, "{search:?} in {title:?}: a term is not indexed");
    }

    #[test]
    fn titles_are_found() {
        const JAR: &str = "달항아리 · Moon jar, white porcelain (18c)";
        for (search, found) in [
            ("porcelain", true),
            ("PORC", true),
            ("moon white", true),
            ("white, moon!", true),
            ("elain", false),
            ("항아리", true),
            ("달항아리 moon", true),
            ("달아리", false),
            ("리", true),
            ("1", true),
            ("18", true),
            ("jar blue", false),
            ("", true),
        ] {
            check(JAR, search, found);
        }
        check("Extraordinarily long words", "extraordinarily", true);
        check("가나다 123abc", "123a", true);
        check("ΟΔΟΣ", "οδοσ", true);
    }

    #[test]
    fn the_most_selective_term_comes_first() {
        assert_eq!(TextQuery::parse("a 항아리 jars").terms(), ["항아", "아리", "jar"]);
        assert!(TextQuery::parse("· - ! x").terms().is_empty());
    }
}
