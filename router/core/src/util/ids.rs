//! Conventions for user ids, and the encoding of generated ids.

use auction::Id;
pub use commerce_types::ids::{base32, is_guest, is_registered, system_actor};

/// Like [`is_registered`], for text that a person may have chosen: whether it has the exact form that sign-in derives.
pub fn is_account_id(id: &Id) -> bool {
    let digest = id.as_str().strip_prefix("m-");
    digest.is_some_and(|digest| digest.len() == 32 && digest.bytes().all(|byte| byte.is_ascii_hexdigit()))
}

/// The name in a guest's id: the hex-encoded full name if it has one, or else the name's ASCII letters and digits.
/// A long name without any leaves only the placeholder `anon`, which is no name.
pub fn name_in_guest_id(id: &str) -> Option<String> {
    const RANDOM_LEN: usize = 8;
    let (plain, tail) = id.strip_prefix("guest-")?.rsplit_once('-')?;
    let encoded = tail.get(..tail.len().checked_sub(RANDOM_LEN)?)?;
    let full = hex::decode(encoded)
        .ok()
        .and_then(|bytes| String::from_utf8(bytes).ok());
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
            ("guest-ann-x", None),
            ("m-ann", None),
        ] {
            assert_eq!(name_in_guest_id(id).as_deref(), name, "{id}");
        }
    }
}
