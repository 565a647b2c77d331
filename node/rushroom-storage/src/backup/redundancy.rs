//! Stores each object of a backup twice, and reads the second copy if the first is missing or corrupt.
//!
//! The copies have the same bytes and share a directory, so one listing shows both. Callers name only the first.
//!
//! | First copy | Second copy |
//! |---|---|
//! | `TIME-NODE-SESSION.seg` | `NODE` + 2^63 |
//! | `LEVEL-ID`, a block | `LEVEL` xor 128 |
//! | Any other `NAME` | `copy.NAME.2` |
//!
//! The first copy is written first and deleted last. An interrupted step thus never leaves only the second, and a
//! reader that finds only the second has found damage.

use super::{BackupError, BackupStore};
use bytes::Bytes;
use futures_util::TryStreamExt as _;
use futures_util::stream::BoxStream;
use object_store::path::Path;
use object_store::{Error, ObjectMeta, ObjectStoreExt as _, PutMode};
use raft_store::metrics::DamageKind;
use std::collections::BTreeMap;

/// The number of copies of each object.
pub const COPIES: u64 = 2;
/// S3's limit for one request. Only a single large auction makes an object of more than a few dozen megabytes.
pub(super) const MAX_OBJECT_BYTES: u64 = 5 << 30;
/// Set in the node id of a segment's second copy.
pub(super) const SECOND_NODE_BIT: u64 = 1 << 63;
const SECOND_LEVEL_BIT: u8 = 1 << 7;
const BLOCK_ID_DIGITS: usize = 32;

/// The name of an object's other copy.
struct OtherCopy {
    name: String,
    is_first: bool,
}

impl OtherCopy {
    fn of(name: &str) -> OtherCopy {
        let other = OtherCopy::of_segment(name).or_else(|| OtherCopy::of_block(name));
        other.unwrap_or_else(|| {
            let first = name.strip_prefix("copy.").and_then(|name| name.strip_suffix(".2"));
            OtherCopy {
                name: first.map_or_else(|| format!("copy.{name}.2"), str::to_owned),
                is_first: first.is_some(),
            }
        })
    }

    fn of_segment(name: &str) -> Option<OtherCopy> {
        let (time, writer) = name.split_once('-').filter(|_| name.ends_with(".seg"))?;
        let (node, rest) = writer.split_at(writer.find(['-', '.'])?);
        let node = node.parse::<u64>().ok()? ^ SECOND_NODE_BIT;
        Some(OtherCopy {
            name: format!("{time}-{node}{rest}"),
            is_first: node < SECOND_NODE_BIT,
        })
    }

    fn of_block(name: &str) -> Option<OtherCopy> {
        let (level, id) = name.split_once('-').filter(|(_, id)| id.len() == BLOCK_ID_DIGITS)?;
        let level = level.parse::<u8>().ok()? ^ SECOND_LEVEL_BIT;
        Some(OtherCopy {
            name: format!("{level}-{id}"),
            // No tree is high enough to have level 127, which the root's second copy takes.
            is_first: level < SECOND_LEVEL_BIT - 1 || level == raft_store::ROOT_LEVEL,
        })
    }

    fn beside(&self, path: &Path) -> Path {
        path.parent().unwrap_or_default().join(self.name.as_str())
    }
}

/// The path of the second copy of the object at `first`.
pub fn second_copy(first: &Path) -> Path {
    OtherCopy::of(first.filename().unwrap_or_default()).beside(first)
}

/// The path of an object, given that of either copy.
pub fn first_copy(path: Path) -> Path {
    let other = OtherCopy::of(path.filename().unwrap_or_default());
    if other.is_first { other.beside(&path) } else { path }
}

/// What a listing shows of an object's copies.
#[derive(Clone, Copy, Debug)]
pub(super) struct Listed {
    /// The size of the larger.
    pub(super) bytes: u64,
    /// Whether both exist, with the same size.
    pub(super) is_pair: bool,
}

/// Joins the copies in a listing. `parse` receives the path of the first, and returns `None` to skip the object.
pub(super) async fn join_copies<K: Ord>(
    mut listing: BoxStream<'static, object_store::Result<ObjectMeta>>,
    parse: impl Fn(Path) -> Option<K>,
) -> Result<BTreeMap<K, Listed>, BackupError> {
    let mut objects: BTreeMap<K, Listed> = BTreeMap::new();
    while let Some(copy) = listing.try_next().await? {
        let Some(key) = parse(first_copy(copy.location)) else {
            continue;
        };
        let other_bytes = objects.get(&key).map(|other| other.bytes);
        let listed = Listed {
            bytes: copy.size.max(other_bytes.unwrap_or(0)),
            is_pair: other_bytes == Some(copy.size),
        };
        objects.insert(key, listed);
    }
    Ok(objects)
}

impl BackupStore {
    /// Returns the number of bytes written.
    pub(super) async fn put_copies(&self, path: &Path, bytes: Bytes, mode: PutMode) -> Result<u64, BackupError> {
        let written = bytes.len() as u64 * COPIES;
        self.store.put_opts(path, bytes.clone().into(), mode.into()).await?;
        match self.store.put(&second_copy(path), bytes.into()).await {
            // The patrol has been faster, and the bucket refuses overwrites.
            Ok(_) | Err(Error::AlreadyExists { .. }) => Ok(written),
            Err(error) => Err(error.into()),
        }
    }

    pub(super) async fn delete_copies(&self, paths: Vec<Path>) -> Result<(), BackupError> {
        self.delete_all(paths.iter().map(second_copy).collect()).await?;
        self.delete_all(paths).await
    }

    /// Whether either copy exists.
    pub(super) async fn exists(&self, path: &Path) -> Result<bool, BackupError> {
        Ok(self.has_copy(path).await? || self.has_copy(&second_copy(path)).await?)
    }

    pub(super) async fn has_both_copies(&self, path: &Path) -> Result<bool, BackupError> {
        Ok(self.has_copy(path).await? && self.has_copy(&second_copy(path)).await?)
    }

    async fn has_copy(&self, copy: &Path) -> Result<bool, BackupError> {
        match self.store.head(copy).await {
            Ok(_) => Ok(true),
            Err(Error::NotFound { .. }) => Ok(false),
            Err(error) => Err(error.into()),
        }
    }

    /// Decodes the first copy that is intact. The error is `Missing` or `Corrupt` only if the store has responded
    /// for both.
    pub(super) async fn read_intact<T>(
        &self,
        path: &Path,
        max_bytes: u64,
        decode: impl Fn(Bytes) -> Result<T, BackupError>,
    ) -> Result<T, BackupError> {
        let first_error = match self.read_copy(path, max_bytes).await.and_then(&decode) {
            Ok(decoded) => return Ok(decoded),
            Err(error) => error,
        };
        let second = self.read_copy(&second_copy(path), max_bytes).await.and_then(&decode);
        match (first_error, second) {
            (BackupError::Store(_), Ok(decoded)) => Ok(decoded),
            (_, Ok(decoded)) => {
                DamageKind::Backup.count_found();
                Ok(decoded)
            }
            (error @ BackupError::Store(_), _) | (error, Err(BackupError::Missing(_))) => Err(error),
            (_, Err(error)) => Err(error),
        }
    }

    pub(super) async fn read_copy(&self, path: &Path, max_bytes: u64) -> Result<Bytes, BackupError> {
        let got = self.store.get(path).await.map_err(|error| match error {
            Error::NotFound { .. } => BackupError::Missing(path.to_string()),
            other => BackupError::Store(other),
        })?;
        if got.meta.size > max_bytes {
            let size = got.meta.size;
            return Err(BackupError::Corrupt(format!(
                "{path}: has {size} bytes, expected at most {max_bytes}"
            )));
        }
        Ok(got.bytes().await?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_copy_leads_to_the_other() {
        for (first, second) in [
            ("log/1/0012-3-00ab.seg", "log/1/0012-9223372036854775811-00ab.seg"),
            ("log/1/0012-3.seg", "log/1/0012-9223372036854775811.seg"),
            ("7/0-ID", "7/128-ID"),
            ("7/48-ID", "7/176-ID"),
            ("7/255-ID", "7/127-ID"),
            ("1-2/part-00000", "1-2/copy.part-00000.2"),
            ("sessions/09-07-10-10", "sessions/copy.09-07-10-10.2"),
            ("origin.json", "copy.origin.json.2"),
        ] {
            let [first, second] = [first, second].map(|path| Path::from(path.replace("ID", &"0f".repeat(16))));
            assert_eq!(second_copy(&first), second);
            assert_eq!(first_copy(second), first);
            assert_eq!(first_copy(first.clone()), first);
        }
    }
}
