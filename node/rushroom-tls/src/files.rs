//! Reads and writes PEM files.

use super::error::TlsError;
use anyhow::Context as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use std::io::Write as _;
use std::path::Path;

/// Maximum size of a PEM file.
const FILE_MAX: u64 = 1 << 20;

pub(super) fn bytes(path: &Path) -> Result<Vec<u8>, TlsError> {
    let size = std::fs::metadata(path).map_err(|error| file_error(path, error))?.len();
    if size > FILE_MAX {
        return Err(file_error(path, format!("the file is too large ({size} bytes)")));
    }
    std::fs::read(path).map_err(|error| file_error(path, error))
}

pub(super) fn certificates(path: &Path, pem: &[u8]) -> Result<Vec<CertificateDer<'static>>, TlsError> {
    pem_file::certificates(pem).map_err(|error| file_error(path, error))
}

pub(super) fn private_key(path: &Path, pem: &[u8]) -> Result<PrivateKeyDer<'static>, TlsError> {
    pem_file::private_key(pem).map_err(|error| file_error(path, error))
}

pub(super) fn file_error(path: &Path, cause: impl std::fmt::Display) -> TlsError {
    TlsError::new("tls_file", format!("{}: {cause}", path.display()))
}

/// Writes a file atomically, through a temporary file and a rename.
pub fn write_atomically(path: &Path, bytes: &[u8], mode: u32) -> anyhow::Result<()> {
    use std::os::unix::fs::OpenOptionsExt as _;
    let temporary = path.with_extension(format!("{}.new", std::process::id()));
    let put = || -> std::io::Result<()> {
        let mut file = std::fs::OpenOptions::new()
            .write(true)
            .create(true)
            .truncate(true)
            .mode(mode)
            .open(&temporary)?;
        file.write_all(bytes)?;
        file.sync_all()?;
        std::fs::rename(&temporary, path)
    };
    put().with_context(|| format!("writing {}", path.display()))
}
