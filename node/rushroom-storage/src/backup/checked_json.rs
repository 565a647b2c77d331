//! Small JSON objects with a checksum, without which a reader could not tell which of two copies is intact.
//!
//! The field `crc32c` covers the other fields, as compact JSON in key order. Releases up to 0.5.0 neither write nor
//! read it.

use super::BackupError;
use bytes::Bytes;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use std::collections::BTreeMap;

const CHECKSUM: &str = "crc32c";
pub(super) const MAX_JSON_BYTES: u64 = 4_096;

type Fields = BTreeMap<String, Value>;

fn corrupt(error: serde_json::Error) -> BackupError {
    BackupError::Corrupt(error.to_string())
}

fn checksum(fields: &Fields) -> Result<Value, BackupError> {
    Ok(crc32c::crc32c(&serde_json::to_vec(fields).map_err(corrupt)?).into())
}

pub(super) fn encode(object: &impl Serialize) -> Result<Bytes, BackupError> {
    let fields = serde_json::to_value(object).and_then(serde_json::from_value);
    let mut fields: Fields = fields.map_err(corrupt)?;
    fields.insert(CHECKSUM.into(), checksum(&fields)?);
    Ok(serde_json::to_vec_pretty(&fields).map_err(corrupt)?.into())
}

pub(super) fn decode<T: DeserializeOwned>(bytes: Bytes) -> Result<T, BackupError> {
    let mut fields: Fields = serde_json::from_slice(&bytes).map_err(corrupt)?;
    match fields.remove(CHECKSUM) {
        Some(stored) if stored != checksum(&fields)? => Err(BackupError::Corrupt("checksum mismatch".into())),
        _ => serde_json::from_slice(&bytes).map_err(corrupt),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::backup::ClusterManifest;

    #[test]
    fn no_flipped_bit_gives_other_contents_and_the_checksum_is_optional() {
        let manifest = ClusterManifest {
            format: "f".into(),
            shards: 8,
            taken_ms: 1_234,
            consistent: true,
        };
        let unchecked = serde_json::to_vec(&manifest).unwrap();
        assert_eq!(decode::<ClusterManifest>(unchecked.into()).unwrap(), manifest);
        let stored = encode(&manifest).unwrap();
        assert_eq!(decode::<ClusterManifest>(stored.clone()).unwrap(), manifest);
        for bit in 0..stored.len() * 8 {
            let mut flipped = stored.to_vec();
            flipped[bit / 8] ^= 1 << (bit % 8);
            let decoded = decode::<ClusterManifest>(flipped.into()).ok();
            assert!(decoded.is_none_or(|decoded| decoded == manifest), "bit {bit}");
        }
    }
}
