//! A shard backup on its way between a node, the CLI and an object store. It waits in an unlinked file, and moves in
//! chunks.
//!
//! The contents are a `log.v1.State`, or a zstd stream of one. No valid `State` begins with zstd's magic number.

use crate::storage::{compression, run_blocking, scratch::ScratchDir, snapshot::fields::malformed};
use bytes::Bytes;
use futures_util::{
    StreamExt as _,
    stream::{self, BoxStream},
};
use std::{
    fs::File,
    io::{self, BufReader, BufWriter, Read, Write},
    os::unix::fs::FileExt as _,
    sync::Arc,
};

const ZSTD_MAGIC: [u8; 4] = [0x28, 0xb5, 0x2f, 0xfd];
const BUFFER_BYTES: usize = 256 * 1024;

type BoxReader = Box<dyn Read + Send>;

/// A shard backup. Clones share the file, which is freed with the last one.
#[derive(Clone, Debug)]
pub struct BackupFile {
    file: Arc<File>,
    encoding: Encoding,
    size: u64,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Encoding {
    Plain,
    Zstd,
    /// The file is compressed, but `size` and `chunks` present it uncompressed.
    ZstdAsPlain,
}

impl BackupFile {
    /// Wraps a file that nothing writes to any more.
    ///
    /// # Errors
    /// If it cannot be read.
    pub fn from_file(file: Arc<File>) -> io::Result<BackupFile> {
        let (size, mut magic) = (file.metadata()?.len(), [0; ZSTD_MAGIC.len()]);
        file.read_exact_at(&mut magic[..size.min(ZSTD_MAGIC.len() as u64) as usize], 0)?;
        let encoding = if magic == ZSTD_MAGIC {
            Encoding::Zstd
        } else {
            Encoding::Plain
        };
        Ok(BackupFile { file, encoding, size })
    }

    /// Copies a backup from memory. Blocks.
    ///
    /// # Errors
    /// If the temporary file cannot be written.
    pub fn from_bytes(bytes: &[u8]) -> io::Result<BackupFile> {
        let mut file = ScratchDir::system().create()?;
        file.write_all(bytes)?;
        BackupFile::from_file(Arc::new(file))
    }

    /// Compresses what `body` writes. Blocks.
    pub(crate) fn write(
        scratch: &ScratchDir,
        body: impl FnOnce(&mut dyn Write) -> io::Result<()>,
    ) -> io::Result<BackupFile> {
        let file = scratch.create()?;
        let mut encoder = zstd::Encoder::new(
            BufWriter::with_capacity(BUFFER_BYTES, scratch.guard(&file)),
            compression::LEVEL,
        )?;
        encoder.include_checksum(true)?;
        body(&mut encoder)?;
        encoder.finish()?.flush()?;
        BackupFile::from_file(Arc::new(file))
    }

    /// Like `write`, but falls back to the system's temporary directory, because a full or read-only data disk is a
    /// reason to take a backup.
    pub(crate) fn write_anywhere(
        scratch: &ScratchDir,
        body: impl Fn(&mut dyn Write) -> io::Result<()>,
    ) -> io::Result<BackupFile> {
        match BackupFile::write(scratch, &body) {
            Err(error) if error.kind() != io::ErrorKind::InvalidData => {
                BackupFile::write(&ScratchDir::system(), &body).map_err(|_| error)
            }
            written => written,
        }
    }

    /// The total size of `chunks`.
    #[must_use]
    pub fn size(&self) -> u64 {
        self.size
    }

    /// Whether `chunks` is a zstd stream.
    #[must_use]
    pub fn is_compressed(&self) -> bool {
        self.encoding == Encoding::Zstd
    }

    /// The same backup without compression. It takes one pass over the file, and no disk space.
    ///
    /// # Errors
    /// If the file cannot be read.
    #[erased::boxed]
    pub async fn uncompressed(self) -> io::Result<BackupFile> {
        if !self.is_compressed() {
            return Ok(self);
        }
        run_blocking(move || {
            let size = io::copy(&mut self.contents()?, &mut io::sink())?;
            Ok(BackupFile {
                size,
                encoding: Encoding::ZstdAsPlain,
                ..self
            })
        })
        .await
    }

    /// Streams the backup. Each chunk but the last has `chunk_bytes`.
    pub fn chunks(&self, chunk_bytes: usize) -> BoxStream<'static, io::Result<Bytes>> {
        let reader = self.reader(self.encoding == Encoding::ZstdAsPlain);
        let next = move |(reader, left): (io::Result<BoxReader>, u64)| {
            run_blocking(move || {
                let (mut reader, len) = (reader?, left.min(chunk_bytes as u64));
                let mut chunk = vec![0; len as usize];
                reader.read_exact(&mut chunk)?;
                Ok((len > 0).then(|| (Bytes::from(chunk), (Ok(reader), left - len))))
            })
        };
        stream::try_unfold((reader, self.size), next).boxed()
    }

    /// A blocking reader of the encoded `log.v1.State`. It fails with `InvalidData` if the compression is corrupt.
    ///
    /// # Errors
    /// If the decompressor cannot be allocated.
    pub fn contents(&self) -> io::Result<BufReader<Box<dyn Read + Send>>> {
        Ok(BufReader::with_capacity(
            BUFFER_BYTES,
            self.reader(self.encoding != Encoding::Plain)?,
        ))
    }

    fn reader(&self, decompresses: bool) -> io::Result<BoxReader> {
        let stored = FileReader {
            file: self.file.clone(),
            offset: 0,
        };
        if decompresses {
            Ok(Box::new(Decompressor(zstd::Decoder::new(stored)?)))
        } else {
            Ok(Box::new(stored))
        }
    }
}

/// Has its own offset, because clones of a `BackupFile` may be read at the same time.
struct FileReader {
    file: Arc<File>,
    offset: u64,
}

impl Read for FileReader {
    fn read(&mut self, out: &mut [u8]) -> io::Result<usize> {
        self.file
            .read_at(out, self.offset)
            .inspect(|len| self.offset += *len as u64)
    }
}

/// Distinguishes a corrupt stream from a failure of the local disk.
struct Decompressor<R>(R);

impl<R: Read> Read for Decompressor<R> {
    fn read(&mut self, out: &mut [u8]) -> io::Result<usize> {
        self.0.read(out).map_err(|error| match error.raw_os_error() {
            Some(_) => error,
            None => malformed(format_args!("decompression failed: {error}")),
        })
    }
}

/// A backup that is being received.
#[derive(Debug)]
pub struct IncomingBackup {
    scratch: ScratchDir,
    file: Arc<File>,
    size: u64,
}

impl IncomingBackup {
    /// Starts an empty one. `expected_bytes` is 0 if the size is unknown.
    ///
    /// # Errors
    /// If the directory is not writable, or has too little free space.
    pub fn new(scratch: ScratchDir, expected_bytes: u64) -> io::Result<IncomingBackup> {
        scratch.check_space(expected_bytes)?;
        let file = Arc::new(scratch.create()?);
        Ok(IncomingBackup { scratch, file, size: 0 })
    }

    /// Appends the next chunk.
    ///
    /// # Errors
    /// `StorageFull`, or another failure of the disk.
    #[erased::boxed]
    pub async fn append(&mut self, chunk: Bytes) -> io::Result<()> {
        let (scratch, file) = (self.scratch.clone(), self.file.clone());
        self.size += chunk.len() as u64;
        run_blocking(move || scratch.guard(file).write_all(&chunk)).await
    }

    /// The number of bytes received.
    #[must_use]
    pub fn size(&self) -> u64 {
        self.size
    }

    /// The file, for `BackupFile::from_file`.
    #[must_use]
    pub fn into_file(self) -> Arc<File> {
        self.file
    }
}
