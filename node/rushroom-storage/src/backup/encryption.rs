//! Encrypts backup objects in the age format (age-encryption.org/v1) to an operator's X25519 public keys.
//!
//! Nodes hold only public keys, so they cannot read what they have stored. The `age` tool decrypts any object.
#![expect(
    deprecated,
    reason = "`backup.recipients` takes the X25519 keys that `age-keygen` makes by default"
)]

use super::BackupError;
use age::{DecryptError, Decryptor, Encryptor, IdentityFile, x25519};
use bytes::Bytes;
use std::io::{self, Read as _, Write as _};
use std::path::Path;
use std::sync::Arc;

/// Whether the bytes begin as an age file does.
pub(crate) fn is_encrypted(bytes: &[u8]) -> bool {
    bytes.starts_with(b"age-encryption.org/v1\n")
}

/// The public keys to encrypt to. Without any, nothing is encrypted.
#[derive(Clone, Default)]
pub struct Recipients(Arc<[x25519::Recipient]>);

impl Recipients {
    /// Parses keys separated by commas. The error does not quote the text, which may be a secret key.
    pub fn parse(list: &str) -> Result<Recipients, String> {
        let keys = list.split(',').map(str::trim).filter(|key| !key.is_empty());
        let keys = keys.map(str::parse).collect::<Result<_, _>>();
        keys.map(Recipients)
            .map_err(|_| "expected an age public key (age1…), as `age-keygen` prints it".to_owned())
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Identifies this set of keys, in any order, as 8 hex digits.
    pub(crate) fn fingerprint(&self) -> String {
        let keys: std::collections::BTreeSet<String> = self.0.iter().map(ToString::to_string).collect();
        let digest = ring::digest::digest(&ring::digest::SHA256, String::from_iter(keys).as_bytes());
        hex::encode(&digest.as_ref()[..4])
    }

    /// Returns `plain` itself if there are no recipients.
    pub(crate) fn encrypt(&self, plain: Bytes) -> Result<Bytes, BackupError> {
        if self.is_empty() {
            return Ok(plain);
        }
        let encryptor = Encryptor::with_recipients(self.0.iter().map(|key| key as &dyn age::Recipient));
        let encryptor = encryptor.map_err(|error| BackupError::Key(error.to_string()))?;
        let mut writer = encryptor.wrap_output(Vec::with_capacity(plain.len() + plain.len() / 4_096 + 1_024))?;
        writer.write_all(&plain)?;
        Ok(writer.finish()?.into())
    }
}

/// The secret keys to decrypt with.
#[derive(Clone, Default)]
pub struct Identities(Arc<[Box<dyn age::Identity + Send + Sync>]>);

impl Identities {
    /// Reads a file as `age-keygen` writes it. It may hold several keys.
    pub fn load(path: Option<&Path>) -> Result<Identities, BackupError> {
        let Some(path) = path else {
            return Ok(Identities::default());
        };
        if path.to_string_lossy().contains("AGE-SECRET-KEY-") {
            return Err(BackupError::Key(
                "--identity takes the name of a file, not the key itself".into(),
            ));
        }
        let invalid = |error: String| BackupError::Key(format!("cannot read the key file {}: {error}", path.display()));
        let text = std::fs::read_to_string(path).map_err(|error| invalid(error.to_string()))?;
        Identities::parse(&text).map_err(invalid)
    }

    pub fn parse(text: &str) -> Result<Identities, String> {
        let lines: Vec<&str> = text.trim_start_matches('\u{feff}').lines().map(str::trim).collect();
        let file = IdentityFile::from_buffer(lines.join("\n").as_bytes()).map_err(|error| error.to_string())?;
        let keys = file.into_identities().map_err(|error| error.to_string())?;
        if keys.is_empty() {
            return Err("it holds no secret key (AGE-SECRET-KEY-1…)".into());
        }
        Ok(Identities(keys.into()))
    }

    pub(crate) fn decrypt(&self, encrypted: &[u8]) -> Result<Bytes, BackupError> {
        if self.0.is_empty() {
            let message = "the backup is encrypted: pass its secret key with --identity FILE";
            return Err(BackupError::Key(message.into()));
        }
        let corrupt = |error: String| BackupError::Corrupt(format!("decryption failed: {error}"));
        let keys = self.0.iter().map(|key| &**key as &dyn age::Identity);
        let mut reader = match Decryptor::new_buffered(encrypted).and_then(|file| file.decrypt(keys)) {
            Ok(reader) => reader,
            Err(DecryptError::NoMatchingKeys) => {
                let message = "the backup is encrypted to another key than those given with --identity";
                return Err(BackupError::Key(message.into()));
            }
            Err(error) => return Err(corrupt(error.to_string())),
        };
        let mut plain = Vec::with_capacity(encrypted.len());
        let read: io::Result<usize> = reader.read_to_end(&mut plain);
        read.map_err(|error| corrupt(error.to_string()))?;
        Ok(plain.into())
    }
}

/// A new public key and its secret key.
#[cfg(test)]
pub(crate) fn test_keys() -> (Recipients, Identities) {
    use age::secrecy::ExposeSecret as _;
    let key = x25519::Identity::generate();
    let file = format!("\u{feff}# public key\r\n{} \r\n", key.to_string().expose_secret());
    let recipients = Recipients::parse(&key.to_public().to_string());
    (recipients.unwrap(), Identities::parse(&file).unwrap())
}

#[cfg(test)]
mod tests {
    use super::*;
    use age::secrecy::ExposeSecret as _;

    #[test]
    fn only_the_right_key_decrypts_and_tampering_is_detected() {
        let ((recipients, identities), (_, other)) = (test_keys(), test_keys());
        let encrypted = recipients.encrypt(Bytes::from("an address")).unwrap();
        assert!(is_encrypted(&encrypted));
        assert_eq!(identities.decrypt(&encrypted).unwrap(), "an address");
        for wrong in [other, Identities::default()] {
            assert!(matches!(wrong.decrypt(&encrypted), Err(BackupError::Key(_))));
        }
        let mut tampered = encrypted.to_vec();
        *tampered.last_mut().unwrap() ^= 1;
        assert!(matches!(identities.decrypt(&tampered), Err(BackupError::Corrupt(_))));
    }

    #[test]
    fn a_key_of_the_wrong_kind_is_refused_without_being_quoted() {
        let key = x25519::Identity::generate();
        let error = Recipients::parse(key.to_string().expose_secret()).err().unwrap();
        assert!(!error.contains("SECRET"), "{error}");
        let as_path = Identities::load(Some(Path::new(key.to_string().expose_secret())));
        assert!(!as_path.err().unwrap().to_string().contains("SECRET"));
        assert!(Identities::parse(&key.to_public().to_string()).is_err());
        assert!(Identities::parse("# empty\n").is_err());
    }
}
