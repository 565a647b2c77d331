//! Words: what a title is found by, and what a search asks for.
//!
//! Where words are written apart, a title is found by how each of them begins: `porc` finds porcelain. Korean puts them together, so there
//! it is found by any two syllables in a row, and by one: `항아리` finds 달항아리.
//!
//! Each term costs a row of each auction. So there are lists for some lengths of a beginning only: what `porce` asks for is looked for among
//! those that begin with `porce`, what `porc` asks for among those with `por`. A single letter has no list: nearly all titles would be in it.

use std::collections::BTreeSet;

/// Words of a title that it is found by, and of a search that are looked for.
const WORDS_MAX: usize = 24;
/// Letters that lists of beginnings have.
const BEGINNINGS: [usize; 4] = [2, 3, 5, 8];

fn is_korean(letter: char) -> bool {
    matches!(letter, '가'..='힣')
}

/// In small letters, each by itself: a word's end changes none, so that what begins a word is found in it.
#[must_use]
pub fn small(text: &str) -> String {
    text.chars().flat_map(char::to_lowercase).collect()
}

/// Runs of letters and digits in small letters, Korean apart from others.
fn runs(text: &str) -> Vec<String> {
    let mut runs: Vec<String> = Vec::new();
    let mut last = None;
    for letter in small(text).chars() {
        let kind = letter.is_alphanumeric().then(|| is_korean(letter));
        if kind.is_some() {
            match runs.last_mut().filter(|_| kind == last) {
                Some(run) => run.push(letter),
                None => runs.push(letter.into()),
            }
        }
        last = kind;
    }
    runs.truncate(WORDS_MAX);
    runs
}

/// All that a title is found by.
pub(crate) fn words(title: &str) -> BTreeSet<String> {
    let mut words = BTreeSet::new();
    for run in runs(title) {
        let letters: Vec<char> = run.chars().collect();
        if run.starts_with(is_korean) {
            words.extend(letters.iter().map(char::to_string));
            words.extend(letters.windows(2).map(|two| two.iter().collect()));
        } else {
            let fit = BEGINNINGS.iter().filter_map(|many| letters.get(..*many));
            words.extend(fit.map(|letters| letters.iter().collect::<String>()));
        }
    }
    words
}

/// What a search asks for.
pub struct Sought(Vec<String>);

impl Sought {
    /// Of what somebody typed.
    #[must_use]
    pub fn of(text: &str) -> Sought {
        Sought(runs(text))
    }

    /// The terms that have lists, the most telling first: auctions that are meant are in the list of each.
    #[must_use]
    pub fn terms(&self) -> Vec<String> {
        let mut terms: Vec<String> = Vec::new();
        for run in &self.0 {
            let letters: Vec<char> = run.chars().collect();
            if run.starts_with(is_korean) && letters.len() > 1 {
                terms.extend(letters.windows(2).map(|two| two.iter().collect()));
            } else if run.starts_with(is_korean) {
                terms.push(run.clone());
            } else {
                let longest = BEGINNINGS.iter().rev().find_map(|many| letters.get(..*many));
                terms.extend(longest.map(|letters| letters.iter().collect::<String>()));
            }
        }
        // Two syllables say as much as some six letters.
        let weight = |term: &String| {
            term.chars()
                .map(|letter| if is_korean(letter) { 3 } else { 1 })
                .sum::<usize>()
        };
        terms.sort_by_key(|term| std::cmp::Reverse(weight(term)));
        terms.dedup();
        terms
    }

    /// Whether it asks for one word at most: then most of that word's list is meant.
    #[must_use]
    pub fn is_simple(&self) -> bool {
        self.0.len() < 2
    }

    /// Whether a text that has a title in it, be it JSON, is worth a closer look: hundreds are looked at for a page, and most aren't meant.
    #[must_use]
    pub fn may_be_in(&self, text: &str) -> bool {
        self.0.iter().all(|run| text.contains(run.as_str()))
    }

    /// Whether a title, in `small` letters, has all that is asked for.
    #[must_use]
    pub fn is_in(&self, title: &str) -> bool {
        if self.0.is_empty() {
            return true;
        }
        let title = runs(title);
        self.0.iter().all(|run| {
            title.iter().any(|word| {
                if run.starts_with(is_korean) {
                    word.contains(run.as_str())
                } else {
                    word.starts_with(run.as_str())
                }
            })
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// title | search | found
    #[track_caller]
    fn check(title: &str, search: &str, found: bool) {
        let sought = Sought::of(search);
        assert_eq!(sought.is_in(&small(title)), found, "{search:?} in {title:?}");
        let told = serde_json::Value::from(small(title)).to_string();
        assert!(sought.may_be_in(&told) || !found, "{search:?} in {told}");
        let words = words(title);
        let by_lists = sought.terms().iter().all(|term| words.contains(term));
        assert!(by_lists || !found, "{search:?} in {title:?}: no list has it");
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
    fn the_most_telling_term_comes_first() {
        assert_eq!(Sought::of("a 항아리 jars").terms(), ["항아", "아리", "jar"]);
        assert!(Sought::of("· - ! x").terms().is_empty());
    }
}
