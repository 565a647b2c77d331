//! Decides whether a display name can be mistaken for another one, or claims a role.
//!
//! Names are compared by their confusable skeletons (Unicode Technical Standard #39, section 4). That standard keeps
//! case, accents, spacing and punctuation apart. A reader of a fast chat does not, so they are ignored here too.

use router_core::util::text::normalize_code;
use std::sync::LazyLock;
use unicode_security::skeleton;

/// The skeletons of the small capitals from a to z, most of which the standard keeps apart from plain letters.
const SMALL_CAPITALS: &str = "ᴀʙᴄᴅᴇꜰɢʜɪᴊĸʟʍɴᴏᴘꞯʀꜱᴛᴜᴠᴡxʏᴢ";
/// The first of 26 letters in black circles, in black squares, and as regional indicators. NFKC keeps them.
const ENCLOSED_ALPHABETS: [u32; 3] = [0x1f150, 0x1f170, 0x1f1e6];
/// Words that do not make a name someone else's, as in "The real Sodam".
const QUALIFIERS: &str = "the real official verified team shop store live site customer service help payment payments \
    billing security notice bot host owner manager assistant 공식 진짜 본인 팀 샵 스토어 라이브 공지 결제 사장 대표 님";

/// A role that a name can claim.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Title {
    Seller,
    Moderator,
    Staff,
}

impl Title {
    const ALL: [Title; 3] = [Title::Seller, Title::Moderator, Title::Staff];

    fn words(self) -> &'static str {
        match self {
            Title::Seller => "seller 판매자",
            Title::Moderator => "moderator 매니저 모더레이터 진행자",
            Title::Staff => {
                "admin administrator staff support operator system helpdesk customerservice \
                 관리자 운영자 운영진 운영팀 스태프 고객센터 고객지원 상담원"
            }
        }
    }
}

struct Keyword {
    key: String,
    /// `None` for a qualifier.
    title: Option<Title>,
    /// Korean joins a title to a name without a space.
    matches_inside_words: bool,
}

static KEYWORDS: LazyLock<Vec<Keyword>> = LazyLock::new(|| {
    let lists = Title::ALL.map(|title| (title.words(), Some(title)));
    let keywords = |(words, title): (&'static str, Option<Title>)| {
        words.split(' ').map(move |word| Keyword {
            key: key(word),
            title,
            matches_inside_words: !word.is_ascii(),
        })
    };
    lists
        .into_iter()
        .chain([(QUALIFIERS, None)])
        .flat_map(keywords)
        .collect()
});

fn plain_letter(letter: char) -> char {
    let mut offsets = ENCLOSED_ALPHABETS
        .iter()
        .map(|first| u32::from(letter).wrapping_sub(*first) as usize);
    let small = || SMALL_CAPITALS.chars().position(|capital| capital == letter);
    let index = offsets.find(|offset| *offset < 26).or_else(small);
    index.and_then(|index| ('a'..='z').nth(index)).unwrap_or(letter)
}

/// A skeleton without case and decoration. A name of only symbols keeps those.
fn key(text: &str) -> String {
    let lowered: String = skeleton(text).map(plain_letter).flat_map(char::to_lowercase).collect();
    let has_letters = lowered.contains(char::is_alphanumeric);
    let kept = skeleton(&lowered).filter(|c| if has_letters { c.is_alphanumeric() } else { *c != ' ' });
    // The skeleton of "I" is "l", so without case "i" must be too.
    kept.map(|c| if c == 'i' { 'l' } else { c }).collect()
}

/// Whether a key is empty or consists of keywords.
fn is_only_keywords(key: &str) -> bool {
    let mut rests = KEYWORDS.iter().filter_map(|word| key.strip_prefix(&word.key));
    key.is_empty() || rests.any(is_only_keywords)
}

/// Whether `key` is `core`, with nothing but keywords around it.
fn is_built_on(key: &str, core: &str) -> bool {
    let is_bare = |(at, _): (usize, &str)| is_only_keywords(&key[..at]) && is_only_keywords(&key[at + core.len()..]);
    !core.is_empty() && key.match_indices(core).any(is_bare)
}

/// Removes the controls that make text display in another order than it is compared in.
#[must_use]
pub fn without_bidi_controls(name: &str) -> String {
    name.replace(
        |c| matches!(c, '\u{061c}' | '\u{200e}' | '\u{200f}' | '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}'),
        "",
    )
}

/// The ways in which a display name can be read.
pub struct NameReadings {
    whole: [String; 3],
    /// Without its digits, so that "Sodam2" resembles "Sodam", though "Sodam" does not resemble "Sodam2".
    unnumbered: String,
    words: Vec<String>,
}

impl NameReadings {
    #[must_use]
    pub fn of(name: &str) -> NameReadings {
        let text = normalize_code(name);
        // No one order of steps will do. NFKC and case folding change the look of some letters, and a skeleton turns
        // some decoration into letters.
        let folded = text
            .to_uppercase()
            .to_lowercase()
            .replace(|c: char| !c.is_alphanumeric(), "");
        let words = text.split(|c: char| !c.is_alphanumeric());
        NameReadings {
            whole: [key(name), key(&text), key(&folded)],
            unnumbered: key(&text.replace(|c: char| !c.is_alphabetic(), "")),
            words: words.map(key).collect(),
        }
    }

    fn keys(&self) -> impl Iterator<Item = &String> {
        self.whole.iter().chain([&self.unnumbered])
    }

    /// Whether this name can be taken for `original`.
    #[must_use]
    pub fn resembles(&self, original: &str) -> bool {
        let cores = NameReadings::of(original).whole;
        self.keys().any(|key| cores.iter().any(|core| is_built_on(key, core)))
    }

    /// Whether this name says that its holder has a role.
    #[must_use]
    pub fn claims(&self, title: Title) -> bool {
        KEYWORDS.iter().filter(|word| word.title == Some(title)).any(|word| {
            let is_in =
                |key: &String| is_built_on(key, &word.key) || (word.matches_inside_words && key.contains(&word.key));
            self.keys().chain(&self.words).any(is_in)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lookalikes_resemble_the_original_and_other_names_do_not() {
        // original | lookalikes | other names
        #[rustfmt::skip]
        let table = [
            ("Sodam", "SODAM,S0dam,Sodarn,Ѕоdаm,SΟDΑΜ,Sódam,𝐒𝐨𝐝𝐚𝐦,ꜱᴏᴅᴀᴍ,🆂🅾🅳🅰🅼,|Sodam|,Sodam 🇰🇷,So\u{200b}dam", "Soda,Sodam fan"),
            ("Sodam", "Sodam2,Sodam_official,TheRealSodam,Sodam (공식)", "Official,Kim Sodam"),
            ("Kiln Club", "KILN CLUB,KiIn C1ub,Ki|n-club,Kiln Ϲlub", "Kiln,Club"),
            ("Вера", "вера,Bepa", "Vera"),
            ("소담공방", "소담 공방,소담공방\u{3164},소담공방 사장님,ㅅㅗ담공방", "소담,소달공방"),
            ("Shop 24", "shop24", "Shop 25,Shop"),
            ("🌸🌸", "🌸 🌸", "🌸,🌙🌙"),
        ];
        for (original, lookalikes, others) in table {
            for (names, expected) in [(lookalikes, true), (others, false)] {
                for name in names.split(',') {
                    assert_eq!(NameReadings::of(name).resembles(original), expected, "{name}");
                }
            }
        }
    }

    #[test]
    fn a_title_counts_as_a_word_but_not_as_part_of_one() {
        for (names, expected) in [
            (
                "ADMIN,Аdmіn,adm1n,admin7,a d m i n,Kim (staff),SupportTeam,Customer Service,운영자김민수",
                Some(Title::Staff),
            ),
            ("Kim · Seller,[판매자] 민지", Some(Title::Seller)),
            ("M0derator", Some(Title::Moderator)),
            ("Badminton,Stafford,Peter Sellers,Supporter,김운영,Minji Shop", None),
        ] {
            for name in names.split(',') {
                let claimed = Title::ALL
                    .into_iter()
                    .find(|title| NameReadings::of(name).claims(*title));
                assert_eq!(claimed, expected, "{name}");
            }
        }
    }
}
