//! Checks a caller's passphrase before its key is sent to the cluster. libsrt checks it again, and decrypts the media.

use aes_kw::{KeyInit as _, KwAes128, KwAes192, KwAes256};
use ring::pbkdf2;
use std::num::NonZeroU32;

const ITERATIONS: NonZeroU32 = NonZeroU32::new(2_048).unwrap();

/// Whether `passphrase` unwraps the keys in a key material message (draft-sharabayko-srt, section 3.2.2).
pub(super) fn unwraps_keys(passphrase: &str, key_material: &[u8]) -> bool {
    unwrap_keys(passphrase, key_material).is_some()
}

fn unwrap_keys(passphrase: &str, key_material: &[u8]) -> Option<Vec<u8>> {
    let (&[.., salt_words, key_words], rest) = key_material.split_first_chunk::<16>()?;
    let (salt, wrapped) = rest.split_at_checked(4 * usize::from(salt_words))?;
    let key_bytes = 4 * usize::from(key_words);
    let mut keys = vec![0; wrapped.len().checked_sub(aes_kw::IV_LEN)?];
    // Without a key to unwrap, the integrity check would not depend on the passphrase.
    if ![16, 24, 32].contains(&key_bytes) || keys.len() < key_bytes {
        return None;
    }
    let mut kek = vec![0; key_bytes];
    pbkdf2::derive(
        pbkdf2::PBKDF2_HMAC_SHA1,
        ITERATIONS,
        salt.last_chunk::<8>()?,
        passphrase.as_bytes(),
        &mut kek,
    );
    let unwrapped = match key_bytes {
        16 => KwAes128::new_from_slice(&kek).ok()?.unwrap_key(wrapped, &mut keys),
        24 => KwAes192::new_from_slice(&kek).ok()?.unwrap_key(wrapped, &mut keys),
        _ => KwAes256::new_from_slice(&kek).ok()?.unwrap_key(wrapped, &mut keys),
    };
    unwrapped.is_ok().then_some(keys)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_bare_integrity_value_proves_nothing() {
        let message = [&[0; 14][..], &[4, 4], &[0; 16], &[0xA6; 24]].concat();
        assert!((0..=message.len()).all(|length| !unwraps_keys("a passphrase", &message[..length])));
    }
}
