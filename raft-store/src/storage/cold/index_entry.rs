//! The format of an entry in the index file, which locates one record and lets a reader verify it.

use super::{
    lookup::sellers::{self, SellerTag},
    record,
};
use auction::{AuctionId, FinalizedAuction};

/// Size of an index entry, and of the index file's header.
pub(super) const INDEX_ENTRY_LEN: usize = 128;

/// An index entry: a record's location, digest and auction id.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct IndexEntry {
    pub(crate) id: AuctionId,
    pub(crate) digest: [u8; 32],
    pub(super) offset: u64,
    pub(crate) len: u64,
    pub(super) header_len: u32,
    pub(super) header_crc32c: u32,
    pub(super) seller: SellerTag,
}

impl IndexEntry {
    /// The entry for `record`, which encodes `finalized` and is stored at `offset`.
    pub(super) fn of(finalized: &FinalizedAuction, offset: u64, record: &[u8], header_len: u32) -> IndexEntry {
        IndexEntry {
            id: finalized.id().clone(),
            digest: *finalized.digest(),
            offset,
            len: record.len() as u64,
            header_len,
            seller: sellers::tag_of(finalized.seller()),
            header_crc32c: crc32c::crc32c(&record[..header_len as usize]),
        }
    }

    pub(super) fn to_bytes(&self) -> [u8; INDEX_ENTRY_LEN] {
        let mut out = [0; INDEX_ENTRY_LEN];
        out[..8].copy_from_slice(&self.offset.to_le_bytes());
        out[8..16].copy_from_slice(&self.len.to_le_bytes());
        out[16..20].copy_from_slice(&self.header_len.to_le_bytes());
        out[20..24].copy_from_slice(&self.header_crc32c.to_le_bytes());
        out[24..56].copy_from_slice(&self.digest);
        let id = self.id.as_str().as_bytes();
        // An id is at most 64 bytes long.
        out[56] = id.len() as u8;
        out[57..60].copy_from_slice(&self.seller);
        out[60..60 + id.len()].copy_from_slice(id);
        let crc = crc32c::crc32c(&out[..124]);
        out[124..].copy_from_slice(&crc.to_le_bytes());
        out
    }

    /// Decodes `record` and verifies it against this index entry.
    pub(super) fn decode_verified(&self, number: u64, record: &[u8]) -> Result<FinalizedAuction, record::VerifyError> {
        let (finalized, header) = record::decode(record)?;
        if header != self.header_len || crc32c::crc32c(&record[..header as usize]) != self.header_crc32c {
            return Err(record::VerifyError::HeaderChecksum);
        }
        if finalized.number() != number || *finalized.digest() != self.digest {
            return Err(record::VerifyError::Digest);
        }
        Ok(finalized)
    }

    pub(super) fn from_bytes(bytes: &[u8]) -> Option<IndexEntry> {
        let word = |at: usize| Some(u32::from_le_bytes(*bytes.get(at..)?.first_chunk()?));
        let long = |at: usize| Some(u64::from_le_bytes(*bytes.get(at..)?.first_chunk()?));
        if word(124)? != crc32c::crc32c(bytes.get(..124)?) {
            return None;
        }
        let id = bytes.get(60..60 + usize::from(bytes[56]))?;
        Some(IndexEntry {
            id: AuctionId::parse(std::str::from_utf8(id).ok()?)?,
            digest: *bytes.get(24..)?.first_chunk()?,
            offset: long(0)?,
            len: long(8)?,
            header_len: word(16)?,
            header_crc32c: word(20)?,
            seller: *bytes.get(57..)?.first_chunk()?,
        })
    }
}
