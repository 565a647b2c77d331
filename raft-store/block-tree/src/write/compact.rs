//! Moves the live blocks out of packs that are mostly dead, so that the packs can be deleted.

use super::blocks::BlockWriter;
use crate::format::{block::BlockRef, state::Roots};
use std::{collections::BTreeSet, io};

/// A pack with less garbage is not worth a new file.
const MIN_GARBAGE_BYTES: u64 = 256 << 10;

/// Evacuates the packs that are less than half live, and those in `faulty_packs`.
pub(crate) fn compact(writer: &mut BlockWriter, roots: &mut Roots, faulty_packs: &BTreeSet<u32>) -> io::Result<()> {
    let victims = choose_victims(writer, faulty_packs);
    if victims.is_empty() {
        return Ok(());
    }
    if writer.layout.appendable.is_some_and(|pack| victims.contains(&pack)) {
        writer.seal()?;
    }
    for root in roots.values_mut() {
        *root = evacuate(writer, root, &victims)?;
    }
    Ok(())
}

/// Limits the copying to about one pack, or to what the transaction wrote, so that it keeps up with large merges.
fn choose_victims(writer: &BlockWriter, faulty_packs: &BTreeSet<u32>) -> BTreeSet<u32> {
    let pack_bytes = writer.files.config.pack_bytes;
    let budget_bytes = pack_bytes.max(writer.bytes_written);
    let mut victims = BTreeSet::new();
    let mut copied_bytes = 0;
    for (&pack, usage) in &writer.layout.packs {
        let garbage_bytes = usage.len - usage.live_bytes;
        let is_sparse = garbage_bytes > usage.live_bytes && garbage_bytes >= MIN_GARBAGE_BYTES.min(pack_bytes / 2);
        let is_wanted = usage.live_bytes > 0 && (is_sparse || faulty_packs.contains(&pack));
        // The factor leaves space for the index blocks above the moved ones.
        if is_wanted
            && copied_bytes < budget_bytes
            && writer.files.has_free_space(2 * (copied_bytes + usage.live_bytes))
        {
            victims.insert(pack);
            copied_bytes += usage.live_bytes;
        }
    }
    victims
}

fn evacuate(writer: &mut BlockWriter, block: &BlockRef, victims: &BTreeSet<u32>) -> io::Result<BlockRef> {
    // A block is appended after its children, so none of them is in a later pack.
    if victims.first().is_none_or(|oldest| block.location.pack < *oldest) {
        return Ok(block.clone());
    }
    let mut must_move = victims.contains(&block.location.pack);
    let mut children = Vec::new();
    if block.summary.level > 0 {
        for child in &writer.load(block)?.children {
            let moved = evacuate(writer, child, victims)?;
            must_move |= moved.location != child.location;
            children.push(moved);
        }
    }
    if !must_move {
        return Ok(block.clone());
    }
    writer.release(block.location)?;
    if block.summary.level > 0 {
        return writer.write_index(block.summary.level, &children);
    }
    let frame = writer.read_frame(block)?;
    Ok(BlockRef {
        location: writer.append(&frame)?,
        ..block.clone()
    })
}
