//! The block trees in a checkpoint. Its root block lists the name and the `BlockSummary` of each, both with a
//! big-endian `u32` length.

use super::{CheckpointBlock, DamageReporter, SharedBlock, TableCheck};
use crate::{state::snapshot::TABLES, storage::snapshot::fields::malformed};
use block_tree::{BlockRef, BlockSummary, Table, Transaction, Tree, View};
use bytes::{Buf as _, BufMut as _, Bytes};
use std::{io, sync::Arc};

struct PinnedTable {
    name: String,
    tree: Tree,
    report_damage: DamageReporter,
}

struct TableBlock {
    table: Arc<PinnedTable>,
    block: BlockRef,
}

impl CheckpointBlock for TableBlock {
    fn level(&self) -> u8 {
        self.block.summary.level
    }

    // Two tables can have equal blocks.
    fn identity(&self) -> Vec<u8> {
        [
            b"table ".as_slice(),
            self.table.name.as_bytes(),
            &self.block.summary.hash,
        ]
        .concat()
    }

    fn children(&self) -> io::Result<Vec<SharedBlock>> {
        let children = self.table.tree.children(&self.block);
        let children = children.inspect_err(&*self.table.report_damage)?;
        let share = |block| -> SharedBlock {
            let table = self.table.clone();
            Arc::new(TableBlock { table, block })
        };
        Ok(children.into_iter().map(share).collect())
    }

    fn read(&self) -> io::Result<Bytes> {
        let frame = self.table.tree.export(&self.block);
        frame.inspect_err(&*self.table.report_damage)
    }
}

/// Returns the contents of the checkpoint's root, and the root of each table that is not empty.
pub(super) fn export(trees: &View, report_damage: &DamageReporter) -> (Bytes, Vec<SharedBlock>) {
    let mut contents = Vec::new();
    let mut roots: Vec<SharedBlock> = Vec::new();
    for name in trees.names() {
        let tree = trees.tree(&name);
        let Some(block) = tree.root().cloned() else { continue };
        put_field(&mut contents, name.as_bytes());
        put_field(&mut contents, &block.summary.to_bytes());
        let table = Arc::new(PinnedTable {
            name,
            tree,
            report_damage: report_damage.clone(),
        });
        roots.push(Arc::new(TableBlock { table, block }));
    }
    (contents.into(), roots)
}

/// Takes the checkpoint's root and all tables from `blocks`. The store must be empty, so that no block is skipped.
pub(super) fn import(
    transaction: &mut Transaction,
    blocks: &mut dyn Iterator<Item = Bytes>,
    check: TableCheck,
) -> io::Result<()> {
    let mut next = || blocks.next().ok_or_else(|| malformed("the checkpoint is truncated"));
    let mut roots = next()?;
    while !roots.is_empty() {
        let (table, root) = take_root(&mut roots)?;
        let digest = table.digest.filter(|_| check == TableCheck::Digests);
        let imported = transaction.import(table.name, Some(&root), digest, |_| next());
        imported.map_err(|error| match error.kind() {
            io::ErrorKind::InvalidInput => malformed(error),
            _ => error,
        })?;
    }
    Ok(())
}

/// Takes the next table off the contents of the checkpoint's root.
pub(super) fn take_root(roots: &mut Bytes) -> io::Result<(Table, BlockSummary)> {
    let name = take_field(roots)?;
    let root = BlockSummary::from_bytes(&take_field(roots)?).map_err(malformed)?;
    let table = TABLES.into_iter().find(|table| name == table.name);
    let table = table.ok_or_else(|| malformed(format_args!("the checkpoint has an unknown table {name:?}")))?;
    Ok((table, root))
}

fn put_field(out: &mut Vec<u8>, field: &[u8]) {
    out.put_u32(field.len() as u32);
    out.put_slice(field);
}

fn take_field(input: &mut Bytes) -> io::Result<Bytes> {
    match input.try_get_u32() {
        Ok(len) if len as usize <= input.len() => Ok(input.split_to(len as usize)),
        _ => Err(malformed("the checkpoint's root is truncated")),
    }
}
