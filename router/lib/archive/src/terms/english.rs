//! English singulars and plurals, by query expansion. The index holds words as written, so it does not depend on this.
//!
//! Suffix rules propose forms, and the Snowball stemmer (Porter2) keeps those with the word's stem: `canes` finds "cane"
//! but not "can", and `news` does not find "new". Matching by stem alone would also let `painting` find "paint".

use frostem::{Algorithm, Stemmer};

/// Words that a title may omit, or write as `&`.
pub(super) const OPTIONAL_WORDS: [&str; 2] = ["and", "the"];

/// An ending and its replacement. A singular finds its other regular plurals by prefix.
const REGULAR: [(&str, &str); 4] = [("s", ""), ("es", ""), ("ies", "y"), ("y", "ies")];

/// The pairs that the stemmer does not relate. They also apply at the end of a compound, such as "bookshelves".
#[rustfmt::skip]
const IRREGULAR: &[(&str, &str)] = &[
    ("calf", "calves"), ("dwarf", "dwarves"), ("elf", "elves"), ("half", "halves"), ("hoof", "hooves"),
    ("knife", "knives"), ("leaf", "leaves"), ("life", "lives"), ("loaf", "loaves"), ("scarf", "scarves"),
    ("thief", "thieves"), ("wife", "wives"), ("wolf", "wolves"),
    ("child", "children"), ("foot", "feet"), ("goose", "geese"), ("man", "men"), ("mouse", "mice"), ("ox", "oxen"),
    ("penny", "pence"), ("person", "people"), ("tooth", "teeth"),
    ("amphora", "amphorae"), ("antenna", "antennae"), ("automaton", "automata"), ("cactus", "cacti"),
    ("candelabrum", "candelabra"), ("denarius", "denarii"), ("fungus", "fungi"), ("index", "indices"),
    ("octopus", "octopi"), ("stylus", "styli"),
    ("bus", "buses"), ("canvas", "canvases"), ("eau", "eaus"), ("eau", "eaux"), ("gas", "gases"), ("iris", "irises"),
    ("lens", "lenses"), ("menu", "menus"), ("quiz", "quizzes"), ("thermos", "thermoses"), ("tutu", "tutus"),
];

/// The other grammatical number of a folded word. It may include forms that are no words, and so match nothing.
pub(super) fn other_forms(word: &str) -> Vec<String> {
    if !word.bytes().all(|letter| letter.is_ascii_lowercase()) {
        return Vec::new();
    }
    let replace = |(ending, other): (&str, &str)| Some(format!("{}{other}", word.strip_suffix(ending)?));
    let stemmer = Stemmer::new(Algorithm::English);
    let stem = stemmer.stem(word);
    // The stemmer leaves a word without a vowel as it is, such as "dvds".
    let is_abbreviation = !word.contains(['a', 'e', 'i', 'o', 'u', 'y']);
    let regular = REGULAR.into_iter().filter_map(replace);
    let regular = regular.filter(|form| is_abbreviation || stemmer.stem(form) == stem);
    let pairs = IRREGULAR.iter().flat_map(|&(one, many)| [(one, many), (many, one)]);
    let forms = regular.chain(pairs.filter_map(replace));
    forms.filter(|form| form.len() > 1 && !form.starts_with(word)).collect()
}
