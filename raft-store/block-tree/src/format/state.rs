//! The state that the caller persists in its head: roots, packs and dead extents.

use super::{
    block::{BlockRef, BlockSummary, MAX_KEY_BYTES, decode_level},
    codec::{Decoder, put_bytes, put_number},
    extents::Extents,
};
use crate::error::corrupt;
use bytes::Bytes;
use std::{collections::BTreeMap, io};

pub(crate) const FORMAT_VERSION: u8 = 1;

/// The roots of the non-empty trees, by name.
pub(crate) type Roots = BTreeMap<String, BlockRef>;

#[derive(Clone, Copy, Default)]
pub(crate) struct PackUsage {
    pub(crate) len: u64,
    /// The size of the blocks that a root reaches.
    pub(crate) live_bytes: u64,
}

#[derive(Clone, Default)]
pub(crate) struct PackLayout {
    pub(crate) packs: BTreeMap<u32, PackUsage>,
    /// The greatest pack number that was ever used. The first is 1.
    pub(crate) last_number: u32,
    /// The pack that takes new blocks.
    pub(crate) appendable: Option<u32>,
}

#[derive(Default)]
pub(crate) struct StoredState {
    pub(crate) roots: Roots,
    pub(crate) layout: PackLayout,
    /// Replaced blocks that may not be zeroed yet. Only those in the layout's packs are stored.
    pub(crate) dead: Extents,
}

/// The roots in a store's persisted state, by the name of their tree.
pub fn roots_of_state(state: &[u8]) -> io::Result<BTreeMap<String, BlockSummary>> {
    Ok(summaries(&StoredState::decode(state)?.roots))
}

pub(crate) fn summaries(roots: &Roots) -> BTreeMap<String, BlockSummary> {
    roots
        .iter()
        .map(|(name, root)| (name.clone(), root.summary.clone()))
        .collect()
}

impl StoredState {
    pub(crate) fn encode(&self) -> Bytes {
        let mut out = vec![FORMAT_VERSION];
        put_number(&mut out, self.roots.len() as u64);
        for (name, root) in &self.roots {
            put_bytes(&mut out, name.as_bytes());
            out.push(root.summary.level);
            root.encode(&mut out);
        }
        put_number(&mut out, self.layout.last_number.into());
        put_number(&mut out, self.layout.appendable.unwrap_or(0).into());
        for (&pack, usage) in &self.layout.packs {
            put_number(&mut out, pack.into());
            put_number(&mut out, usage.len);
            put_number(&mut out, usage.live_bytes);
            put_number(&mut out, self.dead.of_pack(pack).count() as u64);
            let mut previous_end = 0;
            for extent in self.dead.of_pack(pack) {
                put_number(&mut out, extent.start - previous_end);
                put_number(&mut out, extent.end - extent.start);
                previous_end = extent.end;
            }
        }
        out.extend(crc32c::crc32c(&out).to_le_bytes());
        out.into()
    }

    /// No bytes at all stand for an empty store.
    pub(crate) fn decode(encoded: &[u8]) -> io::Result<StoredState> {
        if encoded.is_empty() {
            return Ok(StoredState::default());
        }
        let checked = encoded
            .split_last_chunk()
            .filter(|(body, crc)| crc32c::crc32c(body) == u32::from_le_bytes(**crc));
        let Some(([version, fields @ ..], _)) = checked else {
            return Err(corrupt("the state of the block store fails its checksum"));
        };
        if *version != FORMAT_VERSION {
            let message = format!("the block store has format {version}, which needs a newer release");
            return Err(io::Error::new(io::ErrorKind::Unsupported, message));
        }
        StoredState::decode_fields(&Bytes::copy_from_slice(fields))
            .map_err(|error| corrupt(format_args!("the state of the block store is corrupt: {error}")))
    }

    fn decode_fields(fields: &Bytes) -> io::Result<StoredState> {
        let mut decoder = Decoder::new(fields);
        let mut state = StoredState::default();
        for _ in 0..decoder.number::<u64>()? {
            let name = String::from_utf8(decoder.bytes(MAX_KEY_BYTES)?.to_vec()).map_err(corrupt)?;
            let level = decode_level(&mut decoder)?;
            state.roots.insert(name, BlockRef::decode(level, &mut decoder)?);
        }
        state.layout.last_number = decoder.number()?;
        state.layout.appendable = Some(decoder.number::<u32>()?).filter(|pack| *pack != 0);
        while !decoder.is_done() {
            state.decode_pack(&mut decoder)?;
        }
        Ok(state)
    }

    fn decode_pack(&mut self, decoder: &mut Decoder<'_>) -> io::Result<()> {
        let pack: u32 = decoder.number()?;
        let usage = PackUsage {
            len: decoder.number()?,
            live_bytes: decoder.number()?,
        };
        let mut end: u64 = 0;
        for _ in 0..decoder.number::<u64>()? {
            let start = end.saturating_add(decoder.number()?);
            end = start.saturating_add(decoder.number()?);
            self.dead.insert(pack, start..end);
        }
        let is_repeated = self.layout.packs.insert(pack, usage).is_some();
        if is_repeated || pack > self.layout.last_number || end.max(usage.live_bytes) > usage.len {
            return Err(corrupt(format_args!("the entry of pack {pack} is inconsistent")));
        }
        Ok(())
    }
}
