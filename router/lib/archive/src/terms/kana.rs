//! Makes hiragana and katakana match each other, and reads the particle の as a space.

/// The distance from a hiragana letter to its katakana.
const OFFSET: u32 = 0x60;
const PARTICLE: char = 'の';
/// Each の doubles the readings of a query.
const PARTICLES_MAX: usize = 3;

pub(super) fn is_katakana(letter: char) -> bool {
    ('ァ'..='ヶ').contains(&letter)
}

/// Replaces hiragana with katakana, which keeps all byte offsets.
pub(super) fn fold(text: &str) -> String {
    let katakana = |letter: char| char::from_u32(u32::from(letter) + OFFSET).filter(|other| is_katakana(*other));
    text.chars().map(|letter| katakana(letter).unwrap_or(letter)).collect()
}

/// Every spelling that folds to `term`. Each kana doubles their number.
pub(super) fn spellings(term: &str) -> Vec<String> {
    let mut all = vec![String::new()];
    for letter in term.chars() {
        let mut forms = vec![letter];
        if is_katakana(letter) {
            forms.extend(char::from_u32(u32::from(letter) - OFFSET));
        }
        let longer = all
            .iter()
            .flat_map(|start| forms.iter().map(move |form| format!("{start}{form}")));
        all = longer.collect();
    }
    all
}

/// The text with each non-empty subset of its の replaced by spaces. Only a dictionary could tell the particle in
/// きものの帯 from the syllable before it. A の at one end of a word, as in のれん, joins nothing.
pub(super) fn particle_readings(text: &str) -> Vec<String> {
    let letters: Vec<char> = text.trim().chars().collect();
    let joins_words =
        |at: &usize| letters[*at] == PARTICLE && letters[at - 1].is_whitespace() == letters[at + 1].is_whitespace();
    let mut readings = vec![letters.clone()];
    for at in (1..letters.len().saturating_sub(1))
        .filter(joins_words)
        .take(PARTICLES_MAX)
    {
        for mut reading in readings.clone() {
            reading[at] = ' ';
            readings.push(reading);
        }
    }
    readings.into_iter().skip(1).map(String::from_iter).collect()
}
