//! Where uploads and what is made of them lie: a folder, or a bucket.

use crate::sandbox::has_room;
use bytes::{Bytes, BytesMut};
use futures_util::{
    Stream, StreamExt, TryStreamExt,
    stream::{self, BoxStream},
};
use object_store::{
    Attribute, Attributes, GetOptions, GetRange, ObjectStore, ObjectStoreExt, PutOptions, PutPayload, path::Path,
    signer::Signer,
};
use serde::{Deserialize, Serialize};
use std::{
    future, io,
    ops::Range,
    sync::{Arc, OnceLock},
    time::Duration,
};
use tempfile::TempDir;
use tokio::io::AsyncWriteExt;

/// Pieces of an upload as they are kept, bytes: what is lost with a broken connection is less.
const PIECE: usize = 4 << 20;
/// Pieces of an upload that are written at a time: a disk that has one only rests while the next one comes.
const WRITTEN: usize = 2;
/// How long a store may take for a word. (For a file it has as long as its client gives it.)
const PATIENCE: Duration = Duration::from_secs(5);
/// What the store says.
type Result<T> = object_store::Result<T>;

/// An answer in time, or an error: one that hangs must not keep whoever asked.
async fn soon<T>(asked: impl Future<Output = Result<T>>) -> Result<T> {
    let late = |_| object_store::Error::Generic {
        store: "items",
        source: "no answer in time".into(),
    };
    tokio::time::timeout(PATIENCE, asked).await.map_err(late)?
}

/// What comes next of a body, at most `room` bytes: a whole piece, unless it ends before. Nothing: it has ended.
async fn next_piece<E>(
    body: &mut (impl Stream<Item = std::result::Result<Bytes, E>> + Unpin),
    room: u64,
) -> Vec<Bytes> {
    let (mut piece, mut left) = (Vec::new(), usize::try_from(room).unwrap_or(usize::MAX));
    let mut length = 0;
    while left > 0 && length < PIECE {
        let Some(Ok(mut more)) = body.next().await else { break };
        more.truncate(left);
        (length, left) = (length + more.len(), left - more.len());
        if !more.is_empty() {
            piece.push(more);
        }
    }
    piece
}

/// What an upload is to be.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Head {
    /// Of which auction.
    pub auction: String,
    /// Whose.
    pub owner: String,
    /// What its file is called.
    pub name: String,
    /// All that its client said of it, as it was said.
    pub metadata: Option<String>,
    /// All of it, bytes.
    pub bytes: u64,
    /// Unix ms.
    pub since_ms: u64,
}

/// A piece of an upload.
struct Piece {
    path: Path,
    /// What of its file is read: those before it may have its beginning, too.
    part: Range<u64>,
    /// How much of the upload is here with it, bytes.
    end: u64,
}

/// Whether so many bytes more may be put.
type Room = Arc<dyn Fn(u64) -> bool + Send + Sync>;

/// One place for all of it. Cheap to clone.
#[derive(Clone)]
pub struct Store {
    objects: Arc<dyn ObjectStore>,
    prefix: Path,
    signer: Option<Arc<dyn Signer>>,
    /// The origin of what `signer` signs, once it did.
    bucket: Arc<OnceLock<String>>,
    shared: bool,
    room: Option<Room>,
    /// Where films lie while they are made.
    workshop: Arc<std::path::Path>,
}

impl Store {
    /// A store, and the path in it under which all lies. `signer`: browsers may send pieces there themselves. `shared`: all nodes have
    /// this one.
    #[must_use]
    pub fn new(objects: Arc<dyn ObjectStore>, prefix: Path, signer: Option<Arc<dyn Signer>>, shared: bool) -> Store {
        Store {
            objects,
            prefix,
            signer,
            bucket: Arc::default(),
            shared,
            room: None,
            workshop: std::env::temp_dir().into(),
        }
    }

    /// The same, where a disk may be too full for an upload.
    #[must_use]
    pub fn with_room(self, room: impl Fn(u64) -> bool + Send + Sync + 'static) -> Store {
        let room: Option<Room> = Some(Arc::new(room));
        Store { room, ..self }
    }

    /// The same, with a folder for what is being made, instead of the system's: that may lie in memory. It is emptied of what a crash has left.
    ///
    /// # Errors
    /// What the disk says.
    pub fn with_workshop(self, folder: &std::path::Path) -> io::Result<Store> {
        if let Err(why) = std::fs::remove_dir_all(folder)
            && why.kind() != io::ErrorKind::NotFound
        {
            tracing::warn!(folder = %folder.display(), %why, "what a crash has left there stays");
        }
        std::fs::create_dir_all(folder)?;
        Ok(Store {
            workshop: folder.into(),
            ..self
        })
    }

    /// A new folder to make something in. It goes when it is let go.
    pub(crate) fn workbench(&self) -> io::Result<TempDir> {
        tempfile::tempdir_in(&self.workshop)
    }

    /// Whether there is room for so many bytes more of an upload.
    #[must_use]
    pub fn has_room(&self, bytes: u64) -> bool {
        self.room.as_ref().is_none_or(|room| room(bytes))
    }

    /// Whether any node finds here what another has put.
    #[must_use]
    pub fn is_shared(&self) -> bool {
        self.shared
    }

    /// Asks for nothing.
    ///
    /// # Errors
    /// What the store says when it can't be used.
    pub async fn answers(&self) -> Result<()> {
        self.size("none", "none", "none").await.map(drop)
    }

    fn path(&self, parts: &[&str]) -> Path {
        parts.iter().fold(self.prefix.clone(), |path, part| path.join(*part))
    }

    // ---- uploads

    /// Begins an upload.
    ///
    /// # Errors
    /// What the store says, as of all that follows.
    pub async fn begin(&self, upload: &str, head: &Head) -> Result<()> {
        let text = serde_json::to_vec(head).unwrap_or_default();
        let path = self.path(&["uploads", upload, "head"]);
        soon(self.objects.put(&path, PutPayload::from(text))).await.map(drop)
    }

    /// What an upload is to be. None: there is none.
    ///
    /// # Errors
    /// What the store says.
    pub async fn head(&self, upload: &str) -> Result<Option<Head>> {
        match soon(self.objects.get(&self.path(&["uploads", upload, "head"]))).await {
            Ok(found) => Ok(serde_json::from_slice(&found.bytes().await?).ok()),
            Err(object_store::Error::NotFound { .. }) => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// A name for a piece that begins there, and for no other: who waits for a connection that is long dead writes what came of it
    /// when the same bytes have come again, and must not write over them.
    fn piece(&self, upload: &str, from: u64) -> Path {
        let name = format!("{from:016x}-{:08x}", rand::random::<u32>());
        self.path(&["uploads", upload, &name])
    }

    /// Pieces that are here, from the beginning on without a gap: of those that lie over each other the ones that reach farthest.
    async fn pieces(&self, upload: &str) -> Result<Vec<Piece>> {
        let folder = self.path(&["uploads", upload]);
        let found: Vec<_> = soon(self.objects.list(Some(&folder)).try_collect()).await?;
        let place = |meta: object_store::ObjectMeta| {
            let (from, _) = meta.location.filename()?.split_once('-')?;
            let from = u64::from_str_radix(from, 16).ok()?;
            Some((from..from + meta.size, meta.location))
        };
        let mut found: Vec<(Range<u64>, Path)> = found.into_iter().filter_map(place).collect();
        found.sort_unstable_by_key(|(place, _)| place.start);
        let (mut found, mut pieces, mut end) = (found.into_iter().peekable(), Vec::new(), 0);
        loop {
            let reached = std::iter::from_fn(|| found.next_if(|(place, _)| place.start <= end));
            match reached.max_by_key(|(place, _)| place.end) {
                Some((place, path)) if place.end > end => {
                    let part = end - place.start..place.end - place.start;
                    end = place.end;
                    pieces.push(Piece { path, part, end });
                }
                _ => return Ok(pieces),
            }
        }
    }

    /// How much of an upload is here, bytes.
    ///
    /// # Errors
    /// What the store says.
    pub async fn offset(&self, upload: &str) -> Result<u64> {
        Ok(self.pieces(upload).await?.last().map_or(0, |piece| piece.end))
    }

    /// Takes more of an upload from `offset` on, at most `room` bytes; how much is here then. What came before a connection broke is kept.
    ///
    /// # Errors
    /// What the store says.
    pub async fn take<E>(
        &self,
        upload: &str,
        offset: u64,
        room: u64,
        body: impl Stream<Item = std::result::Result<Bytes, E>> + Unpin,
    ) -> Result<u64> {
        let put = |(place, piece): (Range<u64>, Vec<Bytes>)| {
            let path = self.piece(upload, place.start);
            let objects = self.objects.clone();
            async move {
                let put = objects.put(&path, PutPayload::from_iter(piece)).await;
                put.map(|_| place.end)
            }
        };
        let pieces = stream::unfold((body.fuse(), offset), move |(mut body, from)| async move {
            let piece = next_piece(&mut body, offset + room - from).await;
            let end = from + piece.iter().map(|bytes| bytes.len() as u64).sum::<u64>();
            (end > from).then_some(((from..end, piece), (body, end)))
        });
        // While some are written the next one comes, and the disk doesn't wait for it.
        let written = pieces.map(put).buffered(WRITTEN);
        written.try_fold(offset, |_, end| future::ready(Ok(end))).await
    }

    /// Where a browser may put a piece itself, for an hour. None: only through a node.
    ///
    /// # Errors
    /// What the store says.
    pub async fn door(&self, upload: &str, offset: u64) -> Result<Option<String>> {
        let Some(signer) = &self.signer else { return Ok(None) };
        let path = self.piece(upload, offset);
        let url = signer
            .signed_url("PUT".parse().unwrap_or_default(), &path, Duration::from_secs(3_600))
            .await?;
        self.bucket.get_or_init(|| url.origin().ascii_serialization());
        Ok(Some(url.into()))
    }

    /// The origin that such doors are at, as far as it is known: a page must be let speak to it. Known after the first door.
    #[must_use]
    pub fn bucket(&self) -> Option<&str> {
        self.bucket.get().map(String::as_str)
    }

    /// Its first bytes, as many as `sniff` wants to see.
    ///
    /// # Errors
    /// What the store says.
    pub async fn first(&self, upload: &str) -> Result<Bytes> {
        self.whole(upload, crate::SNIFF as u64).await
    }

    /// An upload as one, or its first `max` bytes.
    pub(crate) async fn whole(&self, upload: &str, max: u64) -> Result<Bytes> {
        let pieces = self.pieces(upload).await?;
        let size = pieces.last().map_or(0, |piece| piece.end).min(max);
        let mut all = BytesMut::with_capacity(usize::try_from(size).unwrap_or_default());
        for Piece { path, part, .. } in pieces {
            let left = size - all.len() as u64;
            if left == 0 {
                break;
            }
            let part = part.start..part.end.min(part.start + left);
            all.extend_from_slice(&self.objects.get_range(&path, part).await?);
        }
        Ok(all.freeze())
    }

    /// Writes an upload into a file.
    pub(crate) async fn copy(&self, upload: &str, to: &std::path::Path) -> std::result::Result<(), String> {
        let mut file = tokio::fs::File::create(to).await.map_err(|error| error.to_string())?;
        let pieces = self.pieces(upload).await.map_err(|error| error.to_string())?;
        has_room(to, pieces.last().map_or(0, |piece| piece.end)).map_err(|error| error.to_string())?;
        for Piece { path, part, .. } in pieces {
            let options = GetOptions {
                range: Some(GetRange::Bounded(part)),
                ..GetOptions::default()
            };
            let found = self.objects.get_opts(&path, options).await;
            let mut bytes = found.map_err(|error| error.to_string())?.into_stream();
            while let Some(some) = bytes.try_next().await.map_err(|error| error.to_string())? {
                file.write_all(&some).await.map_err(|error| error.to_string())?;
            }
        }
        file.flush().await.map_err(|error| error.to_string())
    }

    /// Forgets what came of an upload, but not that it came: whoever missed the last answer asks for it. Goes with the next sweep.
    ///
    /// # Errors
    /// What the store says.
    pub async fn spent(&self, upload: &str) -> Result<()> {
        for piece in self.pieces(upload).await? {
            self.objects.delete(&piece.path).await?;
        }
        Ok(())
    }

    /// Forgets an upload.
    ///
    /// # Errors
    /// What the store says.
    pub async fn end(&self, upload: &str) -> Result<()> {
        self.clear(&["uploads", upload]).await
    }

    /// Uploads that nobody has gone on with since a moment (unix ms).
    ///
    /// # Errors
    /// What the store says.
    pub async fn stale(&self, before_ms: u64) -> Result<Vec<String>> {
        let all = self.objects.list_with_delimiter(Some(&self.path(&["uploads"]))).await?;
        let mut stale = Vec::new();
        for folder in all.common_prefixes {
            let Some(upload) = folder.filename().map(str::to_owned) else {
                continue;
            };
            let pieces: Vec<_> = self.objects.list(Some(&folder)).try_collect().await?;
            let newest = pieces.iter().map(|piece| piece.last_modified.timestamp_millis()).max();
            if newest.is_some_and(|at| at.cast_unsigned() < before_ms) {
                stale.push(upload);
            }
        }
        Ok(stale)
    }

    async fn clear(&self, parts: &[&str]) -> Result<()> {
        let found: Vec<_> = self.objects.list(Some(&self.path(parts))).try_collect().await?;
        for meta in found {
            match self.objects.delete(&meta.location).await {
                Ok(()) | Err(object_store::Error::NotFound { .. }) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }

    // ---- what is shown

    /// Puts a file of a picture or film.
    ///
    /// # Errors
    /// What the store says.
    pub async fn put(&self, auction: &str, good: &str, name: &str, bytes: Bytes) -> Result<()> {
        let attributes: Attributes = [(Attribute::ContentType, kind(name))].into_iter().collect();
        let options = PutOptions::from(attributes);
        let path = self.path(&["items", auction, good, name]);
        // A folder keeps no attributes.
        match self
            .objects
            .put_opts(&path, PutPayload::from_bytes(bytes.clone()), options)
            .await
        {
            Err(object_store::Error::NotImplemented { .. } | object_store::Error::NotSupported { .. }) => {
                self.objects.put(&path, PutPayload::from_bytes(bytes)).await.map(drop)
            }
            put => put.map(drop),
        }
    }

    /// Size of a file. None: there is none.
    ///
    /// # Errors
    /// What the store says.
    pub async fn size(&self, auction: &str, good: &str, name: &str) -> Result<Option<u64>> {
        match soon(self.objects.head(&self.path(&["items", auction, good, name]))).await {
            Ok(meta) => Ok(Some(meta.size)),
            Err(object_store::Error::NotFound { .. }) => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// A part of a file.
    ///
    /// # Errors
    /// What the store says.
    pub async fn read(
        &self,
        auction: &str,
        good: &str,
        name: &str,
        part: Range<u64>,
    ) -> Result<BoxStream<'static, io::Result<Bytes>>> {
        let options = GetOptions {
            range: Some(GetRange::Bounded(part)),
            ..GetOptions::default()
        };
        let path = self.path(&["items", auction, good, name]);
        let found = soon(self.objects.get_opts(&path, options)).await?;
        Ok(found.into_stream().map_err(io::Error::other).boxed())
    }

    /// Deletes all files of a picture or film.
    ///
    /// # Errors
    /// What the store says.
    pub async fn drop(&self, auction: &str, good: &str) -> Result<()> {
        self.clear(&["items", auction, good]).await
    }
}

/// A file's media type.
#[must_use]
pub fn kind(name: &str) -> &'static str {
    match name.rsplit('.').next() {
        Some("webp") => "image/webp",
        Some("avif") => "image/avif",
        Some("m3u8") => "application/vnd.apple.mpegurl",
        Some("ts") => "video/mp2t",
        Some("json") => "application/json",
        _ => "application/octet-stream",
    }
}
