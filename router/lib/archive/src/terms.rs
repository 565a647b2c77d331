//! Text search: the terms under which a title is indexed, and the matching of queries.
//!
//! Both sides are folded (NFKC, case, accents), and spaces and punctuation are removed, so `gshock` finds "G-Shock".
//! Words match by prefix, so `porc` finds "porcelain". Korean, Chinese, Japanese and Thai do not separate all words, so
//! they are indexed by unigrams and bigrams and match any substring: `항아리` finds 달항아리. A Korean query word loses
//! its particle, and an English one also matches its singular or plural. A Korean compound also matches its parts, so
//! `샤넬가방` finds "샤넬 빈티지 가방", and so do two Japanese words that の joins. A number matches only whole.
//!
//! `grams` has the terms of the tantivy index. This file has those of the word lists, which are a stored format.
//! Each term costs one row per auction, so only some prefix lengths are indexed (edge n-grams). A query uses the
//! longest that fits and filters the results: `porce` scans the list `porce`, and `porc` scans `por`. Single letters
//! are not indexed, since they would match nearly every title.

mod english;
mod grams;
mod kana;
mod keyboard;
mod numbers;
mod tolerant;

pub(crate) use grams::{Condition, title_grams};
pub use tolerant::{SearchText, Spelling};

use icu_normalizer::{ComposingNormalizer, DecomposingNormalizer};
use icu_properties::{
    CodePointSetData,
    props::{DefaultIgnorableCodePoint, ExtendedPictographic},
};
use numbers::Number;
use std::{collections::BTreeSet, ops::Range};

/// The version of the index terms. Incrementing it reindexes existing archives.
pub const INDEX_VERSION: u8 = 1;

/// Only this many words of a title or query are used.
const WORDS_MAX: usize = 24;
/// The indexed prefix lengths, in characters.
const PREFIX_LENGTHS: [usize; 4] = [2, 3, 5, 8];
/// Korean particles, each before any shorter one that it ends with.
const PARTICLES: [&str; 20] = [
    "에서", "에게", "으로", "이랑", "부터", "까지", "은", "는", "이", "가", "을", "를", "의", "에", "와", "과", "도",
    "만", "로", "랑",
];

/// How a character is indexed.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Class {
    /// A letter or digit of a script that separates its words.
    Spaced,
    /// A letter of a script that does not.
    Unspaced,
    Emoji,
}

/// `None` for spaces and punctuation.
fn class(c: char) -> Option<Class> {
    match c {
        '가'..='힣' => Some(Class::Unspaced),
        '\0'..='\u{ff}' => c.is_alphanumeric().then_some(Class::Spaced),
        '\u{e00}'..='\u{eff}' | '\u{1100}'..='\u{11ff}' | '\u{3000}'..='\u{9fff}' | '\u{20000}'..='\u{3ffff}' => {
            c.is_alphanumeric().then_some(Class::Unspaced)
        }
        _ if c.is_alphanumeric() => Some(Class::Spaced),
        _ => CodePointSetData::new::<ExtendedPictographic>()
            .contains(c)
            .then_some(Class::Emoji),
    }
}

fn is_spaced(c: char) -> bool {
    class(c) == Some(Class::Spaced)
}

fn is_unspaced(c: char) -> bool {
    class(c) == Some(Class::Unspaced)
}

/// Whether a word is Korean, and long enough for two parts of two syllables.
fn is_compound(word: &str) -> bool {
    word.chars().all(|c| ('가'..='힣').contains(&c)) && word.chars().count() >= 4
}

/// Lowercases each character independently. Unlike `str::to_lowercase` it has no word-final forms, so a lowercased
/// prefix is still a prefix.
#[must_use]
pub fn lowercase(text: &str) -> String {
    text.chars().flat_map(char::to_lowercase).collect()
}

/// Removes differences of case, width, accents and normalization form, and invisible characters.
fn fold(text: &str) -> String {
    if text.chars().all(|c| matches!(c, '\0'..='\x7f' | '가'..='힣')) {
        return text.to_ascii_lowercase();
    }
    let invisible = CodePointSetData::new::<DefaultIgnorableCodePoint>();
    let decomposed = DecomposingNormalizer::new_nfkd().normalize(text);
    let mut folded = String::with_capacity(decomposed.len());
    for c in decomposed.chars().flat_map(char::to_lowercase) {
        match c {
            '\u{300}'..='\u{36f}' => {}
            // These letters have no decomposition.
            'ß' => folded.push_str("ss"),
            'æ' => folded.push_str("ae"),
            'œ' => folded.push_str("oe"),
            'ø' => folded.push('o'),
            'đ' => folded.push('d'),
            'ł' => folded.push('l'),
            'ı' => folded.push('i'),
            'ς' => folded.push('σ'),
            _ if invisible.contains(c) => {}
            _ => folded.push(c),
        }
    }
    ComposingNormalizer::new_nfc().normalize(&folded).into_owned()
}

/// The byte ranges of a folded text's tokens, which have one class each. Every emoji is a token of its own.
fn tokenize(folded: &str) -> Vec<Range<usize>> {
    let mut tokens: Vec<Range<usize>> = Vec::new();
    let mut last = None;
    for (start, letter) in folded.char_indices() {
        let kind = class(letter);
        let end = start + letter.len_utf8();
        if kind.is_some() {
            match tokens.last_mut().filter(|_| kind == last && kind != Some(Class::Emoji)) {
                Some(token) => token.end = end,
                None => tokens.push(start..end),
            }
        }
        last = kind;
    }
    tokens
}

/// Splits a folded word of a query into its tokens, but keeps each number whole and with its counter.
fn split_query_word(word: &str) -> Vec<&str> {
    let numbers = numbers::find(word);
    let is_particle = |text: &str| text.is_empty() || PARTICLES.contains(&text);
    let mut parts: Vec<Range<usize>> = Vec::new();
    for token in tokenize(word) {
        let is_counter = numbers::strip_counter(&word[token.clone()]).is_some_and(is_particle);
        let continues = |number: &Range<usize>| {
            number.start < token.start && (token.start < number.end || is_counter && token.start == number.end)
        };
        match parts.last_mut() {
            Some(part) if numbers.iter().any(continues) => part.end = token.end,
            _ => parts.push(token),
        }
    }
    let mut parts: Vec<&str> = parts.into_iter().map(|part| &word[part]).collect();
    // A particle on a foreign word, as in `iphone을`.
    if parts.len() > 1 && parts.last().is_some_and(|last| is_particle(last)) {
        parts.pop();
    }
    parts
}

/// A part of a query without its spaces and punctuation, which a title must have in one piece.
struct Phrase {
    text: String,
    numbers: Vec<Number>,
}

impl Phrase {
    fn of(text: &str) -> Phrase {
        let words = Words::of_first(text, usize::MAX);
        Phrase {
            text: words.text,
            numbers: numbers::join_codes(&words.numbers),
        }
    }
}

/// A title without its spaces and punctuation.
struct Words {
    text: String,
    /// The byte offsets at which a word of a spaced script starts, including each change between letters and digits.
    starts: Vec<usize>,
    numbers: Vec<Number>,
}

impl Words {
    fn of(title: &str) -> Words {
        Words::of_first(title, WORDS_MAX)
    }

    fn of_first(title: &str, words: usize) -> Words {
        let mut folded = Words::with_kana_as_written(title, words);
        folded.text = kana::fold(&folded.text);
        folded
    }

    fn with_kana_as_written(title: &str, words: usize) -> Words {
        let folded = fold(title);
        let mut written_numbers = numbers::find(&folded).into_iter().peekable();
        let mut text = String::new();
        let mut starts = Vec::new();
        let mut numbers = Vec::new();
        for token in tokenize(&folded).into_iter().take(words) {
            let mut was_digit = None;
            for (offset, letter) in folded[token.clone()].char_indices() {
                let is_digit = Some(letter.is_ascii_digit());
                if is_digit != was_digit && is_spaced(letter) {
                    starts.push(text.len());
                }
                if let Some(written) = written_numbers.next_if(|written| written.start == token.start + offset) {
                    numbers.push(Number::new(&folded[written], text.len()));
                }
                was_digit = is_digit;
                text.push(letter);
            }
        }
        Words { text, starts, numbers }
    }

    fn contains(&self, phrase: &Phrase) -> bool {
        let is_at = |start: usize| {
            self.text[start..].starts_with(&phrase.text)
                && phrase
                    .numbers
                    .iter()
                    .all(|number| number.is_among(&self.numbers, start))
        };
        if phrase.text.starts_with(is_spaced) {
            self.starts.iter().copied().any(is_at)
        } else {
            self.text.contains(&phrase.text) && self.text.char_indices().any(|(start, _)| is_at(start))
        }
    }

    /// Whether a Korean compound splits into parts of two or more syllables that the title all has.
    fn contains_parts(&self, word: &str) -> bool {
        const SYLLABLE_BYTES: usize = '가'.len_utf8();
        if !is_compound(word) {
            return false;
        }
        let mut splits = vec![0];
        for end in (0..=word.len()).step_by(SYLLABLE_BYTES) {
            // A longer part consists of parts of two and three.
            let mut starts = [2, 3]
                .into_iter()
                .filter_map(|length: usize| end.checked_sub(length * SYLLABLE_BYTES));
            if starts.any(|start| splits.contains(&start) && self.text.contains(&word[start..end])) {
                splits.push(end);
            }
        }
        splits.contains(&word.len())
    }

    fn is_boundary(&self, at: usize) -> bool {
        self.starts.contains(&at) || !self.text[at..].starts_with(is_spaced)
    }

    /// Whether the title has the token, or another of its forms as a whole word: `cars` must not find "card".
    fn matches(&self, token: &QueryToken) -> bool {
        let has_word = |word: &String| {
            let mut starts = self.starts.iter();
            starts.any(|start| self.text[*start..].starts_with(word.as_str()) && self.is_boundary(start + word.len()))
        };
        self.contains(&token.stem)
            || token.other_forms.iter().any(has_word)
            || self.contains_parts(&token.stem.text)
            || self.contains_parts(&token.typed)
    }
}

/// The indexed prefixes of a text, shortest first.
fn prefixes(text: &str) -> Vec<String> {
    let letters: Vec<char> = text.chars().collect();
    let fitting = PREFIX_LENGTHS.iter().filter_map(|length| letters.get(..*length));
    fitting.map(|letters| letters.iter().collect()).collect()
}

/// The pairs of adjacent letters of unspaced scripts.
fn bigrams(text: &str) -> impl Iterator<Item = String> {
    let pairs = text.chars().zip(text.chars().skip(1));
    let pairs = pairs.filter(|(first, second)| is_unspaced(*first) && is_unspaced(*second));
    pairs.map(|(first, second)| String::from_iter([first, second]))
}

/// The terms under which a title is indexed.
pub(crate) fn index_terms(title: &str) -> BTreeSet<String> {
    let Words { text, starts, .. } = Words::with_kana_as_written(title, WORDS_MAX);
    let unigrams = text.chars().filter(|c| !is_spaced(*c)).map(String::from);
    let words = starts.iter().flat_map(|start| prefixes(&text[*start..]));
    unigrams.chain(bigrams(&text)).chain(words).collect()
}

/// Terms under which every title that contains the token is indexed.
fn token_terms(token: &str) -> Vec<String> {
    if token.starts_with(is_spaced) {
        // Each kana would double the lists to read.
        let before_kana = token.split(kana::is_katakana).next().unwrap_or(token);
        return prefixes(before_kana).pop().into_iter().collect();
    }
    let pairs: Vec<String> = bigrams(token).collect();
    if pairs.is_empty() {
        token.chars().take(1).map(String::from).collect()
    } else {
        pairs
    }
}

/// Removes a Korean particle, unless a single syllable would remain: 가을 is not 가 with a particle.
fn stem(token: &str) -> &str {
    let mut stems = PARTICLES.iter().filter_map(|particle| token.strip_suffix(*particle));
    stems.find(|stem| stem.chars().count() >= 2).unwrap_or(token)
}

/// A word that a title must have.
struct QueryToken {
    stem: Phrase,
    /// With its last syllables, even if they look like a particle.
    typed: String,
    other_forms: Vec<String>,
}

impl QueryToken {
    fn new(word: &str) -> QueryToken {
        QueryToken {
            stem: Phrase::of(stem(word)),
            typed: Phrase::of(word).text,
            other_forms: english::other_forms(word),
        }
    }
}

/// A tokenised search query.
pub struct TextQuery {
    tokens: Vec<QueryToken>,
    /// The query without its spaces, so that `air pods` finds "AirPods".
    joined: Phrase,
    /// The user typed nothing, which matches every title. A query of only punctuation matches none.
    is_blank: bool,
    /// The same keys in the Korean layout, if they spell Korean.
    korean: Vec<TextQuery>,
    /// The readings in which の separates words.
    japanese: Vec<TextQuery>,
}

impl TextQuery {
    /// Parses the text that a user typed.
    #[must_use]
    pub fn parse(text: &str) -> TextQuery {
        TextQuery {
            korean: keyboard::readings(text)
                .iter()
                .map(|korean| TextQuery::parse_literal(korean))
                .collect(),
            japanese: kana::particle_readings(text)
                .iter()
                .map(|reading| TextQuery::parse_literal(reading))
                .filter(TextQuery::is_selective)
                .collect(),
            ..TextQuery::parse_literal(text)
        }
    }

    /// Whether word lists can serve the query, and no word is a single kana: きのこ is not き and こ.
    fn is_selective(&self) -> bool {
        let is_one_kana = |token: &QueryToken| token.typed.parse::<char>().is_ok_and(kana::is_katakana);
        !self.terms().is_empty() && !self.tokens.iter().any(is_one_kana)
    }

    fn other_layout(&self, spelling: Spelling) -> impl Iterator<Item = &TextQuery> {
        self.korean.iter().filter(move |_| spelling == Spelling::OneTypo)
    }

    fn parse_literal(text: &str) -> TextQuery {
        let folded = fold(&tolerant::split_clusters(text));
        let words = folded.split_whitespace().flat_map(split_query_word);
        let mut tokens: Vec<&str> = words.take(WORDS_MAX).collect();
        let joined = Phrase::of(&tokens.join(" "));
        let is_required = |token: &&str| !english::OPTIONAL_WORDS.contains(token);
        if tokens.iter().any(is_required) {
            tokens.retain(is_required);
        }
        TextQuery {
            joined,
            tokens: tokens.into_iter().map(QueryToken::new).collect(),
            is_blank: text.trim().is_empty(),
            korean: Vec::new(),
            japanese: Vec::new(),
        }
    }

    /// The index terms of the tokens, most selective first.
    fn terms(&self) -> Vec<String> {
        let mut terms: Vec<String> = self
            .tokens
            .iter()
            .flat_map(|token| token_terms(&token.stem.text))
            .collect();
        // Two Korean syllables are about as selective as six letters.
        let weight = |term: &String| term.chars().map(|c| if is_spaced(c) { 1 } else { 3 }).sum::<usize>();
        terms.sort_by_key(|term| std::cmp::Reverse(weight(term)));
        terms.dedup();
        terms
    }

    /// The index terms to look up. A matching auction is in the list of at least one, unless the query
    /// [is unindexed](Self::is_unindexed).
    #[must_use]
    pub fn lookups(&self) -> Vec<String> {
        let Some(best) = self.terms().into_iter().next() else {
            return Vec::new();
        };
        // A later token may be in the middle of a word of the title, where no term starts.
        let may_be_inside = best.starts_with(is_spaced) && !self.joined.text.starts_with(best.as_str());
        let joined = token_terms(&self.joined.text)
            .into_iter()
            .next()
            .filter(|_| may_be_inside);
        let token = self
            .tokens
            .iter()
            .find(|token| token_terms(&token.stem.text).contains(&best));
        let forms = token.into_iter().flat_map(|token| &token.other_forms);
        let mut terms: Vec<String> = forms
            .flat_map(|form| token_terms(form))
            .chain([best])
            .chain(joined)
            .flat_map(|term| kana::spellings(&term))
            .chain(self.japanese.iter().flat_map(TextQuery::lookups))
            .collect();
        // The list of a prefix includes those of the longer ones.
        terms.sort_unstable();
        terms.dedup_by(|longer, prefix| longer.starts_with(prefix.as_str()));
        terms
    }

    /// Whether the query is blank or has only single letters, so that no word list can serve it.
    #[must_use]
    pub fn is_unindexed(&self) -> bool {
        self.is_blank || (!self.tokens.is_empty() && self.terms().is_empty())
    }

    /// Whether the query has at most one token, so that most of its term's list matches.
    #[must_use]
    pub fn is_simple(&self) -> bool {
        self.tokens.len() < 2 && self.japanese.is_empty()
    }

    /// Whether a title matches every token, or the query without its spaces.
    #[must_use]
    pub fn matches(&self, title: &str) -> bool {
        if self.tokens.is_empty() {
            return self.is_blank;
        }
        self.matches_words(&Words::of(title))
    }

    fn matches_words(&self, title: &Words) -> bool {
        self.tokens.iter().all(|token| title.matches(token))
            || title.contains(&self.joined)
            || self.japanese.iter().any(|reading| reading.matches_words(title))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Checks that matching and the index terms agree.
    #[track_caller]
    fn check(title: &str, search: &str, found: bool) {
        let query = TextQuery::parse(search);
        assert_eq!(query.matches(&lowercase(title)), found, "{search:?} in {title:?}");
        let is_in_field = query.matches_fields(&[&SearchText::new(title)], None, Spelling::Exact);
        assert_eq!(is_in_field, found, "{search:?} in the field {title:?}");
        let indexed = index_terms(title);
        let in_index = query.lookups().iter().any(|term| indexed.contains(term)) || query.is_unindexed();
        assert!(in_index || !found, "{search:?} in {title:?}: a term is not indexed");
        let is_split = query.tokens.iter().any(|token| !Words::of(title).contains(&token.stem));
        let is_indexed = |term: &String| kana::spellings(term).iter().any(|written| indexed.contains(written));
        assert!(
            is_split || query.terms().iter().all(is_indexed),
            "{search:?} in {title:?}"
        );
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
            ("1", false),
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

    #[test]
    fn spelling_variants_are_found() {
        let nfd = |text: &str| DecomposingNormalizer::new_nfd().normalize(text).into_owned();
        check(&nfd("나전칠기 보석함"), "보석함", true);
        check("분청사기 찻잔", &nfd("찻잔"), true);
        for (title, search) in [
            ("에어팟 프로 2세대", "에어팟프로"),
            ("에어팟프로", "에어팟 프로"),
            ("iPhone15 Pro", "iphone 15"),
            ("iPhone 15 Pro", "iphone15"),
            ("iPhone 15 Pro", "iphone을"),
            ("G-Shock watch", "gshock"),
            ("GShock watch", "g-shock"),
            ("AirPods", "air pods"),
            ("고려 청자", "청자를"),
            ("Pokémon card", "pokemon"),
            ("Hermes scarf", "hermès"),
            ("Straße", "STRASSE"),
            ("ＳＯＮＹ 워크맨", "sony"),
            ("朝鮮白磁 壺", "白磁"),
        ] {
            check(title, search, true);
        }
        check("가방", "가을", false);
    }

    #[test]
    fn a_number_matches_only_whole() {
        for (search, found, other) in [
            ("jordan 1 retro", "Jordan 1 retro", "Jordan 13 retro"),
            ("\"jordan 1\"", "Jordan1", "Jordan 11"),
            ("jordan1", "Jordan 1 1985", "Jordan 13"),
            ("jordan 13", "Jordan 13", "Jordan 1 3"),
            ("ring 1.5", "Ring 1.5 ct", "Ring 15 ct"),
            ("ring 15", "Ring 15ct", "Ring 1.5 ct"),
            ("1.5ct", "Ring, 1.5 ct.", "Ring 1, 5 ct"),
            ("1.5", "Ring 1.50 ct", "Ring 1.55 ct"),
            ("psa 9", "PSA 9.0", "PSA 9.5"),
            ("5", "Vol.5", "Ring 1.5"),
            ("2", "Sizes 1,2,3", "Sizes 12,3"),
            ("2.5", "Sizes 1.5,2.5", "Sizes 2,5"),
            ("2023", "2023.05 구매", "20230 km"),
            ("17", "88.9.17 서울", "9.17 kg"),
            ("1,000", "1000 pieces", "1,000,000 pieces"),
            ("1000", "1,000 pieces", "10,000 pieces"),
            ("1", "1/1000", "1,000 pieces"),
            ("１．５", "1.5 L", "15 L"),
            ("1000", "１，０００円", "１００００円"),
            ("a7", "Sony A7III", "Sony A7000"),
            ("a7", "Sony A-7 4K", "Sony A74"),
            ("조던1", "에어 조던 1 레트로", "에어 조던 13"),
            ("dz5485612", "DZ5485-612", "DZ5485-6120"),
            ("DZ5485-612", "DZ5485612", "DZ54856120"),
            ("100000", "100,000 won", "1,000,000 won"),
        ] {
            check(found, search, true);
            check(other, search, false);
        }
    }

    #[test]
    fn a_counter_belongs_to_its_number() {
        for (search, found, other) in [
            ("원피스 1권", "원피스 1 권", "원피스 11권"),
            ("1권을", "원피스1권 초판", "원피스 13권 1쇄"),
            ("에어팟2세대", "에어팟 프로 2세대", "에어팟 3세대 2개"),
            ("아이폰15케이스", "아이폰 15 프로 케이스", "아이폰 150 케이스"),
            ("ワンピース １巻", "ワンピース 第1巻", "ワンピース 10巻 1冊"),
            ("1巻の表紙", "1巻 限定 表紙", "21巻の表紙"),
        ] {
            check(found, search, true);
            check(other, search, false);
        }
    }

    #[test]
    fn the_particle_no_joins_two_words() {
        for (title, search, is_found) in [
            ("ポケモン 旧裏 カード", "ポケモンのカード", true),
            ("ポケモンカード", "ポケモン の カード", true),
            ("猫の置物", "猫の置物", true),
            ("置物 招き猫", "猫の置物", true),
            ("うさぎ 白 ぬいぐるみ", "うさぎのぬいぐるみ", true),
            ("Sony 中古 カメラ", "sonyのカメラ", true),
            ("きもの 正絹 帯", "きものの帯", true),
            ("江戸 古伊万里 伊万里 皿", "江戸の伊万里の皿", true),
            ("もののけ姫 ポスター", "もののけ姫のポスター", true),
            ("ポケモン ぬいぐるみ", "ポケモンのカード", false),
            ("きれいなこけし", "きのこ", false),
            ("かれん", "のれん", false),
            ("ポケモン カード", "ポケモンノカード", false),
        ] {
            check(title, search, is_found);
        }
    }

    #[test]
    fn the_stored_terms_do_not_change() {
        const TITLE: &str = "A7 1.5 1,000円の";
        let terms = Vec::from_iter(index_terms(TITLE)).join(" ");
        assert_eq!(
            terms,
            "00 000 000円の 10 100 1000円 15 151 15100 151000円の 51 510 51000 71 715 71510 7151000円 a7 a71 a7151 \
             a7151000 の 円 円の"
        );
        let grams = Vec::from_iter(title_grams("1.5 円")).join(" ");
        assert_eq!(grams, "1 1$ 15 15$ 15円 15円$ 5 5$ 5円 5円$ ~~15円 円");
    }

    #[test]
    fn singulars_and_plurals_find_each_other() {
        let pairs = "watch:watches dress:dresses battery:batteries knife:knives vase:vases toy:toys box:boxes \
            glass:glasses lens:lenses bus:buses atlas:atlases scarf:scarves bookshelf:bookshelves woman:women \
            child:children mouse:mice foot:feet cactus:cacti cactus:cactuses domino:dominoes shoe:shoes tie:ties \
            hoodie:hoodies earring:earrings painting:paintings ski:skis lp:lps dvd:dvds fly:flies glove:gloves axe:axes";
        for (one, many) in pairs.split(' ').filter_map(|pair| pair.split_once(':')) {
            for (written, typed) in [(one, many), (many, one)] {
                check(&format!("Old {written}, 1920"), typed, true);
                check(&format!("Vintage {written}"), &format!("vintage {typed}"), true);
                check(&format!("{written}세트"), typed, true);
            }
        }
    }

    #[test]
    fn a_plural_finds_no_other_word() {
        for (title, search) in [
            ("Trading card", "cars"),
            ("Tin can", "canes"),
            ("New bowl", "news"),
            ("Oil paint", "paintings"),
            ("Oak dresser", "dresses"),
            ("Mantel clock", "men"),
            ("Bras", "brass"),
            ("Plan", "planes"),
        ] {
            check(title, search, false);
        }
    }

    #[test]
    fn and_and_the_are_optional() {
        check("Black & Decker drill", "black and decker", true);
        check("Black and Decker drill", "black & decker", true);
        check("Beatles record", "the beatles", true);
        check("TheBeatles record", "the beatles", true);
        check("The Doors record", "the beatles", false);
        check("Theatre poster", "the", true);
        check("Beatles record", "the", false);
    }

    #[test]
    fn emoji_and_punctuation_do_not_match_everything() {
        check("Tea 🍵 bowl", "🍵", true);
        for search in ["🍵", "🇰🇷", "?!"] {
            check("Tea bowl", search, false);
            assert!(!TextQuery::parse(search).is_unindexed(), "{search}");
        }
    }
}
