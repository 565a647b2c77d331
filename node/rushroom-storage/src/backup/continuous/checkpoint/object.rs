//! The name and the format of a stored block. This module does no I/O.
//!
//! ```text
//!   "RUSHBLK1" | number of children: u32 | their names | body | CRC32C of the object's own name and all of these
//! ```
//!
//! Only the body is encrypted, so a node can walk a stored tree without the secret key. Integers are big-endian.

use super::parse_id;
use crate::backup::{ClusterId, Recipients};
use bytes::{Buf as _, BufMut as _, Bytes};
use object_store::path::Path;
use placement::ShardId;
use raft_store::{CheckpointBlock, ROOT_LEVEL};
use ring::hmac;
use std::fmt;

const MAGIC: &[u8] = b"RUSHBLK1";
const ID_BYTES: usize = 16;

pub(super) type BlockId = [u8; ID_BYTES];

/// Derives ids from the blocks' hashes, so that a name cannot confirm a guess of the contents.
#[derive(Clone)]
pub(super) struct NamingKey(hmac::Key);

impl NamingKey {
    pub(super) fn new(secret: &[u8; 32], recipients: &Recipients, cluster: ClusterId, shard: ShardId) -> NamingKey {
        let context = format!(
            "rushroom block names 1 {cluster} {} {}",
            shard.0,
            recipients.fingerprint()
        );
        let derived = hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, secret), context.as_bytes());
        NamingKey(hmac::Key::new(hmac::HMAC_SHA256, derived.as_ref()))
    }

    /// Changes with the secret and with the recipients.
    pub(super) fn fingerprint(&self) -> String {
        hex::encode(&hmac::sign(&self.0, b"fingerprint").as_ref()[..8])
    }

    pub(super) fn id_of(&self, block: &dyn CheckpointBlock) -> BlockId {
        let mut id = BlockId::default();
        id.copy_from_slice(&hmac::sign(&self.0, &block.identity()).as_ref()[..ID_BYTES]);
        id
    }
}

/// An object in a shard's directory of blocks.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) struct ObjectName {
    /// The upload that stored it.
    pub(super) upload: u64,
    /// 0 for a leaf. A child's level is lower than its parent's.
    pub(super) level: u8,
    pub(super) id: BlockId,
}

impl ObjectName {
    /// The last object of an upload, which reaches all blocks of its checkpoint.
    pub(super) fn root(upload: u64) -> ObjectName {
        ObjectName {
            upload,
            level: ROOT_LEVEL,
            id: BlockId::default(),
        }
    }

    pub(super) fn parse(path: &Path) -> Option<ObjectName> {
        let mut parts = path.as_ref().rsplit('/');
        let (level, id) = parts.next()?.split_once('-')?;
        Some(ObjectName {
            upload: parse_id(parts.next()?)?,
            level: level.parse().ok()?,
            id: hex::decode(id).ok()?.try_into().ok()?,
        })
    }

    fn encode(&self, out: &mut Vec<u8>) {
        out.put_u64(self.upload);
        out.put_u8(self.level);
        out.put_slice(&self.id);
    }

    fn decode(input: &mut Bytes) -> Option<ObjectName> {
        Some(ObjectName {
            upload: input.try_get_u64().ok()?,
            level: input.try_get_u8().ok()?,
            id: input.try_get_u128().ok()?.to_be_bytes(),
        })
    }

    fn checksum(&self, contents: &[u8]) -> [u8; 4] {
        let mut name = Vec::new();
        self.encode(&mut name);
        crc32c::crc32c_append(crc32c::crc32c(&name), contents).to_be_bytes()
    }
}

impl fmt::Display for ObjectName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}/{}-{}", self.upload, self.level, hex::encode(self.id))
    }
}

#[derive(PartialEq, Eq, Debug)]
pub(super) struct BlockObject {
    pub(super) children: Vec<ObjectName>,
    pub(super) body: Bytes,
}

impl BlockObject {
    pub(super) fn encode(&self, name: ObjectName) -> Bytes {
        let mut out = MAGIC.to_vec();
        out.put_u32(self.children.len() as u32);
        self.children.iter().for_each(|child| child.encode(&mut out));
        out.put_slice(&self.body);
        let checksum = name.checksum(&out);
        out.put_slice(&checksum);
        out.into()
    }

    /// `None` if it is corrupt, or was written under another name.
    pub(super) fn decode(name: ObjectName, stored: &Bytes) -> Option<BlockObject> {
        let (contents, checksum) = stored.split_last_chunk::<4>()?;
        if name.checksum(contents) != *checksum {
            return None;
        }
        let mut body = stored.slice_ref(contents.strip_prefix(MAGIC)?);
        let mut children = Vec::new();
        for _ in 0..body.try_get_u32().ok()? {
            children.push(ObjectName::decode(&mut body).filter(|child| child.level < name.level)?);
        }
        Some(BlockObject { children, body })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_flipped_truncated_or_renamed_object_is_refused() {
        let name = ObjectName::root(7);
        let object = BlockObject {
            children: vec![ObjectName { level: 2, ..name }],
            body: Bytes::from("body"),
        };
        let stored = object.encode(name);
        assert!(stored.starts_with(b"RUSHBLK1\0\0\0\x01\0\0\0\0\0\0\0\x07\x02"));
        assert_eq!(BlockObject::decode(name, &stored), Some(object));
        assert_eq!(BlockObject::decode(ObjectName::root(8), &stored), None);
        for at in 0..stored.len() {
            let mut flipped = stored.to_vec();
            flipped[at] ^= 1;
            assert_eq!(BlockObject::decode(name, &flipped.into()), None);
            assert_eq!(BlockObject::decode(name, &stored.slice(..at)), None);
        }
    }
}
