//! Where a certificate and its key are read from: the configured files, or the renewed pair that supersedes them.
//!
//! The configured files are often read-only, and two files cannot be replaced atomically. A node therefore stores a
//! renewed pair as one file in its data directory, as the kubelet does. The file's first line names the configured
//! certificate that it supersedes, so installing any other certificate by hand always takes effect.

use super::TlsError;
use super::files::{bytes, certificates, file_error, write_atomically};
use std::fs::{DirBuilder, File};
use std::io::ErrorKind;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};

/// The paths of a certificate chain and its key.
#[derive(Clone, Debug)]
pub struct PairFiles {
    cert: PathBuf,
    key: PathBuf,
    renewed: Option<PathBuf>,
}

/// The contents of a pair, with the paths for error messages.
#[derive(Clone, PartialEq, Eq)]
pub struct PairPem {
    pub(super) cert_path: PathBuf,
    pub cert: Vec<u8>,
    pub(super) key_path: PathBuf,
    pub key: Vec<u8>,
}

impl PairFiles {
    pub fn new(cert: impl Into<PathBuf>, key: impl Into<PathBuf>) -> PairFiles {
        PairFiles {
            cert: cert.into(),
            key: key.into(),
            renewed: None,
        }
    }

    /// Sets the file for renewed pairs. Without one, the pair cannot be renewed online.
    pub fn renewed_in(self, renewed: Option<PathBuf>) -> PairFiles {
        PairFiles { renewed, ..self }
    }

    /// The file with the certificate that a node uses, or would use if it started now.
    pub fn cert_in_effect(&self) -> Result<PathBuf, TlsError> {
        Ok(self.read()?.cert_path)
    }

    pub fn read(&self) -> Result<PairPem, TlsError> {
        let cert = bytes(&self.cert)?;
        if let Some(path) = self.renewed.as_deref().filter(|path| may_exist(path)) {
            let renewed = bytes(path)?;
            if renewed.starts_with(self.header(&cert)?.as_bytes()) {
                return Ok(PairPem::combined(path, renewed));
            }
        }
        Ok(PairPem {
            cert_path: self.cert.clone(),
            cert,
            key_path: self.key.clone(),
            key: bytes(&self.key)?,
        })
    }

    /// What `read` would return once this key and certificate are stored. Writes nothing.
    pub(super) fn prepare_renewed(&self, key_pem: &str, cert_pem: &str) -> Result<PairPem, TlsError> {
        let no_directory = || {
            TlsError::new(
                "tls_file",
                "set node.dir, so that the node can store a renewed certificate",
            )
        };
        let path = self.renewed.as_deref().ok_or_else(no_directory)?;
        let header = self.header(&bytes(&self.cert)?)?;
        Ok(PairPem::combined(path, [&header, key_pem, cert_pem].concat().into()))
    }

    fn header(&self, configured: &[u8]) -> Result<String, TlsError> {
        let chain = certificates(&self.cert, configured)?;
        let fingerprint = hex::encode(ring::digest::digest(&ring::digest::SHA256, &chain[0]));
        Ok(format!(
            "# Supersedes the certificate with SHA-256 fingerprint {fingerprint}\n"
        ))
    }
}

/// A file that this user may not see is reported, rather than silently replaced by an older certificate.
fn may_exist(path: &Path) -> bool {
    path.try_exists()
        .unwrap_or_else(|error| error.kind() != ErrorKind::NotADirectory)
}

impl PairPem {
    fn combined(path: &Path, pem: Vec<u8>) -> PairPem {
        PairPem {
            cert_path: path.to_owned(),
            cert: pem.clone(),
            key_path: path.to_owned(),
            key: pem,
        }
    }

    /// Atomically and durably stores the result of `PairFiles::prepare_renewed`.
    pub(super) fn store_renewed(&self) -> Result<(), TlsError> {
        let path = &self.cert_path;
        let dir = path.parent().unwrap_or(Path::new("."));
        let created = DirBuilder::new().recursive(true).mode(0o700).create(dir);
        created.map_err(|error| file_error(dir, error))?;
        write_atomically(path, &self.cert, 0o600).map_err(|error| file_error(path, error.root_cause()))?;
        // The directory may be new too.
        for dir in [dir.to_owned(), dir.join("..")] {
            let synced = File::open(&dir).and_then(|dir| dir.sync_all());
            synced.map_err(|error| file_error(&dir, error))?;
        }
        Ok(())
    }
}
