//! Conventions for user and show ids, and the encoding of generated ids.

use auction::{Actor, AuctionId, AuctionView, Id, Rights};
use serde::{Deserialize, Serialize};

const SHOW_PREFIX: &str = "show-";
const SHOW_NAME_LEN: usize = 10;
const SHOW_CHECKSUM_LEN: u32 = 4;
/// Reserved for rehearsals and their lots. Its second word keeps it apart from the ids that sellers have chosen.
const REHEARSAL_PREFIX: &str = "rehearsal-zq7x-";

/// Whether an id is that of a rehearsal or of one of its lots, which are never listed, announced or sold.
///
/// The id alone says so, because a restore can lose or rewind any record. It is also the secret in the link.
#[must_use]
pub fn is_rehearsal(id: &Id) -> bool {
    id.as_str().starts_with(REHEARSAL_PREFIX)
}

/// A cursor that skips the ids of all rehearsals and their lots, and no others.
#[must_use]
pub fn after_rehearsals() -> Option<Id> {
    Id::parse(&format!("{REHEARSAL_PREFIX}z"))
}

/// Whether an id belongs to a registered account.
#[must_use]
pub fn is_registered(id: &Id) -> bool {
    id.as_str().starts_with("m-")
}

/// Whether an id belongs to a guest.
#[must_use]
pub fn is_guest(id: &Id) -> bool {
    id.as_str().starts_with("guest-")
}

/// The id of a show, and of the draft auction that is its stage.
///
/// Shows and auctions share one namespace, in which sellers may choose ids. A checksum keeps an auction that is called
/// `show-…` from being taken for a show.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct ShowId(Id);

impl ShowId {
    /// The id for a name of ten generated characters.
    #[must_use]
    pub fn from_name(name: &str) -> Option<ShowId> {
        let checksum = base32(stable_hash(name), SHOW_CHECKSUM_LEN);
        Id::parse(&format!("{SHOW_PREFIX}{name}{checksum}")).map(ShowId)
    }

    /// `None` if the id is an auction's.
    #[must_use]
    pub fn parse(id: &Id) -> Option<ShowId> {
        if let Some(rest) = id.as_str().strip_prefix(REHEARSAL_PREFIX) {
            return rest.starts_with('s').then(|| ShowId(id.clone()));
        }
        let name = id.as_str().strip_prefix(SHOW_PREFIX)?.get(..SHOW_NAME_LEN)?;
        ShowId::from_name(name).filter(|show| show.0 == *id)
    }

    /// The id of a rehearsal. `secret` must be random.
    #[must_use]
    pub fn for_rehearsal(secret: u128) -> Option<ShowId> {
        Id::parse(&format!("{REHEARSAL_PREFIX}s{secret:032x}")).map(ShowId)
    }

    /// The id of a lot of this rehearsal. It is as hard to guess as the rehearsal's, whatever the key.
    #[must_use]
    pub fn rehearsal_lot(&self, key: &str) -> Option<AuctionId> {
        let secret = short_hash(&format!("{self} {key}"), 16);
        Id::parse(&format!("{REHEARSAL_PREFIX}l{secret}"))
    }

    /// See [`is_rehearsal`].
    #[must_use]
    pub fn is_rehearsal(&self) -> bool {
        is_rehearsal(&self.0)
    }

    /// The show's partition, which is also the id of its stage.
    #[must_use]
    pub fn as_id(&self) -> &Id {
        &self.0
    }
}

impl From<&ShowId> for String {
    fn from(id: &ShowId) -> String {
        id.as_id().into()
    }
}

impl std::fmt::Display for ShowId {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.0.fmt(f)
    }
}

/// Something that has a stream, a chat and viewers.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum RoomId {
    /// An auction, which may be a lot of a show.
    Auction(AuctionId),
    /// A show.
    Show(ShowId),
}

impl RoomId {
    /// Classifies an id from the namespace that auctions and shows share.
    #[must_use]
    pub fn of(id: &Id) -> RoomId {
        ShowId::parse(id).map_or_else(|| RoomId::Auction(id.clone()), RoomId::Show)
    }

    /// `None` for a show.
    #[must_use]
    pub fn auction(self) -> Option<AuctionId> {
        match self {
            RoomId::Auction(id) => Some(id),
            RoomId::Show(_) => None,
        }
    }

    /// Whether the room is open to everyone. A show's is, although its stage is a draft.
    #[must_use]
    pub fn is_public(view: &AuctionView) -> bool {
        !view.is_private() || ShowId::parse(&view.id).is_some()
    }

    /// The id of the auction or stage in the shards.
    #[must_use]
    pub fn as_id(&self) -> &Id {
        match self {
            RoomId::Auction(id) => id,
            RoomId::Show(show) => show.as_id(),
        }
    }
}

/// The id for a constant, such as a site-wide partition.
///
/// # Panics
/// If `text` is not a valid id.
#[must_use]
pub fn fixed_id(text: &'static str) -> Id {
    Id::parse(text).unwrap_or_else(|| panic!("{text:?} is not a valid id"))
}

/// The actor for commands that a node issues itself.
#[must_use]
pub fn system_actor() -> Actor {
    Actor {
        id: fixed_id("system"),
        rights: Rights::SYSTEM,
    }
}

/// The first `bytes` bytes of the SHA-256 hash of `text`, in hex.
#[must_use]
pub fn short_hash(text: &str, bytes: usize) -> String {
    hex::encode(&ring::digest::digest(&ring::digest::SHA256, text.as_bytes()).as_ref()[..bytes])
}

/// A hash of `text` that is the same on every node and in every release.
#[must_use]
pub fn stable_hash(text: &str) -> u64 {
    let digest = ring::digest::digest(&ring::digest::SHA256, text.as_bytes());
    digest
        .as_ref()
        .first_chunk()
        .map_or(0, |first| u64::from_le_bytes(*first))
}

/// Encodes the low bits of `n` as `digits` characters of Crockford's base 32.
#[must_use]
pub fn base32(n: u64, digits: u32) -> String {
    const ALPHABET: &[u8; 32] = b"0123456789abcdefghjkmnpqrstvwxyz";
    (0..digits)
        .map(|i| char::from(ALPHABET[(n >> (5 * i)) as usize & 31]))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rehearsal_and_its_lots_are_known_by_their_ids() {
        let show = ShowId::for_rehearsal(u128::MAX).unwrap();
        let lot = show.rehearsal_lot("tea").unwrap();
        assert_eq!(show.to_string(), format!("rehearsal-zq7x-s{}", "f".repeat(32)));
        assert_eq!(ShowId::parse(show.as_id()).as_ref(), Some(&show));
        assert_eq!(ShowId::parse(&lot), None);
        for id in [show.as_id(), &lot] {
            assert!(is_rehearsal(id) && *id < after_rehearsals().unwrap());
        }
        assert!(!is_rehearsal(&fixed_id("rehearsal-1")));
    }

    #[test]
    fn only_an_id_with_the_checksum_is_a_show() {
        let show = ShowId::from_name("0123456789").unwrap();
        assert_eq!(show.as_id().as_str(), "show-012345678944ph");
        assert_eq!(RoomId::of(show.as_id()), RoomId::Show(show));
        for auction in ["tea", "show-1", "show-01234567890000"].map(fixed_id) {
            assert_eq!(RoomId::of(&auction), RoomId::Auction(auction));
        }
    }
}
