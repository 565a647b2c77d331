//! Conventions for user ids, and the encoding of generated ids.

use auction::Id;
pub(crate) use commerce::ids::{base32, is_guest, is_registered, system_actor};

/// Like [`is_registered`], for text that a person may have chosen: whether it has the exact form that sign-in derives.
pub(crate) fn is_account_id(id: &Id) -> bool {
    let digest = id.as_str().strip_prefix("m-");
    digest.is_some_and(|digest| digest.len() == 32 && digest.bytes().all(|byte| byte.is_ascii_hexdigit()))
}
