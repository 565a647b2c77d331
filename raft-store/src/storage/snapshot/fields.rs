//! Reads a protobuf message from a stream, one field at a time.

use bytes::Bytes;
use prost::encoding::{WireType, decode_varint};
use std::{
    fmt,
    io::{self, BufRead, Read},
};

/// A length is not trusted beyond this size until the data has arrived.
const MAX_PREALLOCATED_BYTES: u64 = 128 * 1024;

pub(crate) fn malformed(reason: impl fmt::Display) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, reason.to_string())
}

/// A field whose value has not been read yet, unless that is a varint.
pub(crate) struct FieldHead {
    pub(crate) number: u32,
    /// The number of unread bytes.
    pub(crate) len: u64,
    encoded: Vec<u8>,
}

pub(crate) struct Field {
    pub(crate) encoded: Bytes,
    /// The end of `encoded`, without the key and the length.
    pub(crate) value: Bytes,
}

impl FieldHead {
    /// Returns `None` at the end of the input.
    pub(crate) fn read(input: &mut impl BufRead) -> io::Result<Option<FieldHead>> {
        if input.fill_buf()?.is_empty() {
            return Ok(None);
        }
        let mut encoded = Vec::new();
        let key = read_varint(input, &mut encoded)?;
        let len = match WireType::try_from(key & 7).map_err(malformed)? {
            WireType::Varint => read_varint(input, &mut encoded).map(|_| 0)?,
            WireType::LengthDelimited => read_varint(input, &mut encoded)?,
            WireType::SixtyFourBit => 8,
            WireType::ThirtyTwoBit => 4,
            WireType::StartGroup | WireType::EndGroup => return Err(malformed("the data has a protobuf group")),
        };
        let number = u32::try_from(key >> 3).map_err(malformed)?;
        Ok(Some(FieldHead { number, len, encoded }))
    }

    pub(crate) fn read_value(mut self, input: &mut impl BufRead) -> io::Result<Field> {
        let (value_start, mut unread) = (self.encoded.len(), self.len);
        self.encoded.reserve(unread.min(MAX_PREALLOCATED_BYTES) as usize);
        while unread > 0 {
            let buffered = input.fill_buf()?;
            let len = unread.min(buffered.len() as u64) as usize;
            if len == 0 {
                return Err(malformed("the data ends inside a field"));
            }
            self.encoded.extend_from_slice(&buffered[..len]);
            input.consume(len);
            unread -= len as u64;
        }
        let encoded = Bytes::from(self.encoded);
        Ok(Field {
            value: encoded.slice(value_start..),
            encoded,
        })
    }
}

/// Reads a varint, and appends its encoding to `field`.
fn read_varint(input: &mut impl BufRead, field: &mut Vec<u8>) -> io::Result<u64> {
    let start = field.len();
    for byte in input.bytes().take(10) {
        let byte = byte?;
        field.push(byte);
        if byte < 0x80 {
            break;
        }
    }
    decode_varint(&mut &field[start..]).map_err(malformed)
}
