//! Resumable uploads. Each is stored as chunks that are named by their offset, so any node can continue it.

use super::{MediaStore, Result, UploadMeta, with_timeout};
use crate::sandbox::check_free_space;
use bytes::{Bytes, BytesMut};
use futures_util::{Stream, StreamExt, TryStreamExt, stream};
use object_store::{GetOptions, GetRange, ObjectStoreExt, PutPayload, path::Path};
use std::{
    collections::HashMap,
    future,
    ops::Range,
    sync::{MutexGuard, PoisonError},
};
use tokio::io::AsyncWriteExt;

/// Size of a stored upload chunk. A broken connection loses less than one chunk.
const CHUNK_BYTES: usize = 4 << 20;
/// Chunks written concurrently, so that the disk stays busy while the next chunk arrives.
const CONCURRENT_WRITES: usize = 2;
/// Most unfinished uploads whose offsets a node remembers.
const KNOWN_OFFSETS_MAX: usize = 4_096;

/// A stored chunk of an upload.
struct Chunk {
    path: Path,
    /// The byte range of the object to read. Earlier chunks may already cover its start.
    part: Range<u64>,
    /// The upload's offset after this chunk.
    end: u64,
}

/// Reads the next chunk of a request body, up to `max_bytes`. It is short if the body ends or fails, and empty after
/// that.
async fn next_chunk<E>(
    body: &mut (impl Stream<Item = std::result::Result<Bytes, E>> + Unpin),
    max_bytes: u64,
) -> Vec<Bytes> {
    let (mut chunk, mut left) = (Vec::new(), usize::try_from(max_bytes).unwrap_or(usize::MAX));
    let mut length = 0;
    while left > 0 && length < CHUNK_BYTES {
        let Some(Ok(mut data)) = body.next().await else { break };
        data.truncate(left);
        (length, left) = (length + data.len(), left - data.len());
        if !data.is_empty() {
            chunk.push(data);
        }
    }
    chunk
}

impl MediaStore {
    /// Creates an upload.
    ///
    /// # Errors
    /// Fails if the store does.
    #[erased::boxed]
    pub async fn create_upload(&self, upload: &str, head: &UploadMeta) -> Result<()> {
        let text = serde_json::to_vec(head).unwrap_or_default();
        let path = self.path(&["uploads", upload, "head"]);
        with_timeout(self.objects.put(&path, PutPayload::from(text)))
            .await
            .map(drop)
    }

    /// Reads an upload's metadata. `None` if there is no such upload.
    ///
    /// # Errors
    /// Fails if the store does.
    #[erased::boxed]
    pub async fn upload_meta(&self, upload: &str) -> Result<Option<UploadMeta>> {
        match with_timeout(self.objects.get(&self.path(&["uploads", upload, "head"]))).await {
            Ok(found) => Ok(serde_json::from_slice(&found.bytes().await?).ok()),
            Err(object_store::Error::NotFound { .. }) => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// A unique path for a chunk that starts at `from`. The random suffix matters because the handler of a dead
    /// connection may write its partial chunk after the client has resent those bytes, and must not overwrite them.
    fn new_chunk_path(&self, upload: &str, from: u64) -> Path {
        let name = format!("{from:016x}-{:08x}", rand::random::<u32>());
        self.path(&["uploads", upload, &name])
    }

    /// The chunks that form a contiguous prefix of the upload.
    async fn contiguous_chunks(&self, upload: &str) -> Result<Vec<Chunk>> {
        self.contiguous_chunks_from(upload, 0).await
    }

    /// The chunks that continue the upload from `start` without a gap. Among overlapping chunks, picks the one that
    /// reaches furthest.
    async fn contiguous_chunks_from(&self, upload: &str, start: u64) -> Result<Vec<Chunk>> {
        let dir = self.path(&["uploads", upload]);
        let listing = match start {
            0 => self.objects.list(Some(&dir)),
            _ => {
                let after = self.path(&["uploads", upload, &format!("{start:016x}")]);
                self.objects.list_with_offset(Some(&dir), &after)
            }
        };
        let found: Vec<_> = with_timeout(listing.try_collect()).await?;
        let locate = |meta: object_store::ObjectMeta| {
            let (from, _) = meta.location.filename()?.split_once('-')?;
            let from = u64::from_str_radix(from, 16).ok()?;
            Some((from..from + meta.size, meta.location))
        };
        let mut found: Vec<(Range<u64>, Path)> = found.into_iter().filter_map(locate).collect();
        found.sort_unstable_by_key(|(span, _)| span.start);
        let (mut found, mut chunks, mut end) = (found.into_iter().peekable(), Vec::new(), start);
        loop {
            let reachable = std::iter::from_fn(|| found.next_if(|(span, _)| span.start <= end));
            match reachable.max_by_key(|(span, _)| span.end) {
                Some((span, path)) if span.end > end => {
                    let part = end - span.start..span.end - span.start;
                    end = span.end;
                    chunks.push(Chunk { path, part, end });
                }
                _ => return Ok(chunks),
            }
        }
    }

    /// Number of contiguous bytes received, which is where the upload resumes.
    ///
    /// # Errors
    /// Fails if the store does.
    #[erased::boxed]
    pub async fn offset(&self, upload: &str) -> Result<u64> {
        Ok(self
            .contiguous_chunks(upload)
            .await?
            .last()
            .map_or(0, |chunk| chunk.end))
    }

    /// Like [`MediaStore::offset`], for a client that is about to append at `expected`. If it is right, the chunks that
    /// this node has already seen are not listed again.
    ///
    /// # Errors
    /// Fails if the store does.
    #[erased::boxed]
    pub async fn offset_for_append(&self, upload: &str, expected: u64) -> Result<u64> {
        // The entry is removed because an append that is cancelled stores chunks without recording its end.
        let known = self.known_offsets().remove(upload);
        if let Some(mut end) = known {
            // Other nodes and presigned URLs can add chunks too.
            if self.shared || self.signer.is_some() {
                let newer = self.contiguous_chunks_from(upload, end).await?;
                end = newer.last().map_or(end, |chunk| chunk.end);
            }
            if end == expected {
                return Ok(end);
            }
        }
        self.offset(upload).await
    }

    fn known_offsets(&self) -> MutexGuard<'_, HashMap<String, u64>> {
        self.known_offsets.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Stores up to `max_bytes` of `body` at `offset`, which must be the upload's offset, and returns the new one. If
    /// the connection breaks, the bytes received so far are kept.
    ///
    /// # Errors
    /// Fails if the store does.
    pub async fn append<E>(
        &self,
        upload: &str,
        offset: u64,
        max_bytes: u64,
        body: impl Stream<Item = std::result::Result<Bytes, E>> + Unpin,
    ) -> Result<u64> {
        let put = |(span, chunk): (Range<u64>, Vec<Bytes>)| {
            let path = self.new_chunk_path(upload, span.start);
            let objects = self.objects.clone();
            async move {
                let put = objects.put(&path, PutPayload::from_iter(chunk)).await;
                put.map(|_| span.end)
            }
        };
        let chunks = stream::unfold((body.fuse(), offset), move |(mut body, from)| async move {
            let chunk = next_chunk(&mut body, offset + max_bytes - from).await;
            let end = from + chunk.iter().map(|bytes| bytes.len() as u64).sum::<u64>();
            (end > from).then_some(((from..end, chunk), (body, end)))
        });
        // Receive the next chunk while earlier ones are being written.
        let written = chunks.map(put).buffered(CONCURRENT_WRITES);
        let end = written.try_fold(offset, |_, end| future::ready(Ok(end))).await?;
        if end < offset + max_bytes {
            let mut known = self.known_offsets();
            // Abandoned uploads leave their entries behind. Losing an entry costs one full listing.
            if known.len() >= KNOWN_OFFSETS_MAX {
                known.clear();
            }
            known.insert(upload.to_owned(), end);
        }
        Ok(end)
    }

    /// The upload's first bytes, as many as [`crate::sniff`] needs.
    ///
    /// # Errors
    /// Fails if the store does.
    #[erased::boxed]
    pub async fn magic_bytes(&self, upload: &str) -> Result<Bytes> {
        self.read_upload(upload, crate::SNIFF_BYTES as u64).await
    }

    /// Reads an upload into memory, up to `max` bytes.
    pub(crate) async fn read_upload(&self, upload: &str, max: u64) -> Result<Bytes> {
        let chunks = self.contiguous_chunks(upload).await?;
        let size = chunks.last().map_or(0, |chunk| chunk.end).min(max);
        let mut all = BytesMut::with_capacity(usize::try_from(size).unwrap_or_default());
        for Chunk { path, part, .. } in chunks {
            let left = size - all.len() as u64;
            if left == 0 {
                break;
            }
            let part = part.start..part.end.min(part.start + left);
            all.extend_from_slice(&self.objects.get_range(&path, part).await?);
        }
        Ok(all.freeze())
    }

    /// Copies an upload to a local file.
    pub(crate) async fn download(&self, upload: &str, to: &std::path::Path) -> std::result::Result<(), String> {
        let mut file = tokio::fs::File::create(to).await.map_err(|error| error.to_string())?;
        let chunks = self
            .contiguous_chunks(upload)
            .await
            .map_err(|error| error.to_string())?;
        check_free_space(to, chunks.last().map_or(0, |chunk| chunk.end)).map_err(|error| error.to_string())?;
        for Chunk { path, part, .. } in chunks {
            let options = GetOptions {
                range: Some(GetRange::Bounded(part)),
                ..GetOptions::default()
            };
            let found = self.objects.get_opts(&path, options).await;
            let mut bytes = found.map_err(|error| error.to_string())?.into_stream();
            while let Some(data) = bytes.try_next().await.map_err(|error| error.to_string())? {
                file.write_all(&data).await.map_err(|error| error.to_string())?;
            }
        }
        file.flush().await.map_err(|error| error.to_string())
    }

    /// Deletes an upload's chunks but keeps its metadata, for a client that missed the last response. The sweep of
    /// stale uploads removes the rest.
    ///
    /// # Errors
    /// Fails if the store does.
    #[erased::boxed]
    pub async fn delete_chunks(&self, upload: &str) -> Result<()> {
        for chunk in self.contiguous_chunks(upload).await? {
            self.objects.delete(&chunk.path).await?;
        }
        Ok(())
    }

    /// Deletes an upload entirely.
    ///
    /// # Errors
    /// Fails if the store does.
    #[erased::boxed]
    pub async fn delete_upload(&self, upload: &str) -> Result<()> {
        self.delete_prefix(&["uploads", upload]).await
    }

    /// Lists the uploads that were last written before `before_ms` (Unix time). One that cannot be read is skipped.
    ///
    /// # Errors
    /// Fails if the store does.
    #[erased::boxed]
    pub async fn stale_uploads(&self, before_ms: u64) -> Result<Vec<String>> {
        let all = self.objects.list_with_delimiter(Some(&self.path(&["uploads"]))).await?;
        let mut stale = Vec::new();
        for dir in all.common_prefixes {
            let Some(upload) = dir.filename().map(str::to_owned) else {
                continue;
            };
            let chunks: Vec<_> = match self.objects.list(Some(&dir)).try_collect().await {
                Ok(chunks) => chunks,
                Err(error) => {
                    tracing::warn!(target: "goods::store", %dir, %error, "cannot list an upload; it will not expire");
                    continue;
                }
            };
            let newest = chunks.iter().map(|chunk| chunk.last_modified.timestamp_millis()).max();
            if newest.is_some_and(|at| at.cast_unsigned() < before_ms) {
                stale.push(upload);
            }
        }
        Ok(stale)
    }
}
