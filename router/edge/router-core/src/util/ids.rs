//! Conventions for user ids, and the encoding of generated ids.

use auction::Id;
pub use site_types::ids::{base32, is_guest, is_registered, is_rehearsal, system_actor};

/// Like [`is_registered`], for text that a person may have chosen: whether it has the exact form that sign-in derives.
pub fn is_account_id(id: &Id) -> bool {
    let digest = id.as_str().strip_prefix("m-");
    digest.is_some_and(|digest| digest.len() == 32 && digest.bytes().all(|byte| byte.is_ascii_hexdigit()))
}

/// Starts a packed name. Hex has no such character.
const PACKED_MARK: char = 'Z';
const PACKED_DIGITS: &str = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz";
/// The UTF-16 code units that fit into a guest's id.
const PACKED_UNITS_MAX: usize = 14;

/// Encodes a name for a guest's id, with three letters for each UTF-16 code unit. A longer name ends in an ellipsis.
pub fn pack_name(name: &str) -> String {
    let (mut kept, mut shown) = (name.to_owned(), name.to_owned());
    while shown.encode_utf16().count() > PACKED_UNITS_MAX {
        kept.pop();
        shown = format!("{}…", kept.trim_end());
    }
    let (base, units) = (PACKED_DIGITS.len(), shown.encode_utf16().map(usize::from));
    let digits = units.flat_map(|unit| [unit / base / base, unit / base % base, unit % base]);
    let letters = digits.map(|digit| char::from(PACKED_DIGITS.as_bytes()[digit]));
    std::iter::once(PACKED_MARK).chain(letters).collect()
}

fn unpack_name(packed: &str) -> Option<String> {
    let mut units = Vec::new();
    for letters in packed.strip_prefix(PACKED_MARK)?.as_bytes().chunks(3) {
        let mut unit = 0;
        for letter in letters {
            unit = unit * PACKED_DIGITS.len() + PACKED_DIGITS.find(char::from(*letter))?;
        }
        units.push(u16::try_from(unit).ok()?);
    }
    String::from_utf16(&units).ok()
}

/// The name in a guest's id: the packed or hex-encoded name if it has one, or else the name's ASCII letters and digits.
/// The placeholder `anon` is no name.
pub fn name_in_guest_id(id: &str) -> Option<String> {
    const RANDOM_LEN: usize = 8;
    let (plain, tail) = id.strip_prefix("guest-")?.rsplit_once('-')?;
    let encoded = tail.get(..tail.len().checked_sub(RANDOM_LEN)?)?;
    let full = unpack_name(encoded).or_else(|| String::from_utf8(hex::decode(encoded).ok()?).ok());
    full.filter(|name| !name.is_empty())
        .or_else(|| (plain != "anon").then(|| plain.to_owned()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_guests_id_contains_the_name() {
        for (id, name) in [
            ("guest-ann-0a1b2c3d", Some("ann")),
            ("guest-anon-ebafbceca780x7k2m9qa", Some("민지")),
            ("guest-anon-x7k2m9qa", None),
            ("guest-anon-ZQOoQlUx7k2m9qa", Some("가나")),
            ("guest-ann-x", None),
            ("m-ann", None),
        ] {
            assert_eq!(name_in_guest_id(id).as_deref(), name, "{id}");
        }
    }
}
