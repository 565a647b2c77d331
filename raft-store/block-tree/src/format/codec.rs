//! LEB128 integers and length-prefixed byte strings.

use crate::error::corrupt;
use bytes::Bytes;
use prost::encoding::{decode_varint, encode_varint};
use std::{io, ops::Range};

pub(super) fn put_number(out: &mut Vec<u8>, number: u64) {
    encode_varint(number, out);
}

pub(super) fn put_bytes(out: &mut Vec<u8>, bytes: &[u8]) {
    put_number(out, bytes.len() as u64);
    out.extend_from_slice(bytes);
}

/// Reads fields from untrusted bytes.
pub(super) struct Decoder<'a> {
    input: &'a Bytes,
    rest: &'a [u8],
}

impl<'a> Decoder<'a> {
    pub(super) fn new(input: &'a Bytes) -> Decoder<'a> {
        Decoder { input, rest: input }
    }

    pub(super) fn is_done(&self) -> bool {
        self.rest.is_empty()
    }

    pub(super) fn finish(self) -> io::Result<()> {
        if self.is_done() {
            Ok(())
        } else {
            Err(corrupt("unexpected bytes follow the last field"))
        }
    }

    pub(super) fn number<T: TryFrom<u64>>(&mut self) -> io::Result<T> {
        let number = decode_varint(&mut self.rest).map_err(corrupt)?;
        T::try_from(number).map_err(|_| corrupt("a number is out of range"))
    }

    pub(super) fn array<const N: usize>(&mut self) -> io::Result<[u8; N]> {
        let (array, rest) = self.rest.split_first_chunk().ok_or_else(truncated)?;
        self.rest = rest;
        Ok(*array)
    }

    /// Skips a byte string, and returns its place in the input.
    pub(super) fn span(&mut self, max_len: usize) -> io::Result<Range<usize>> {
        let len: usize = self.number()?;
        if len > max_len {
            return Err(corrupt(format_args!("a field is longer than {max_len} bytes")));
        }
        let start = self.input.len() - self.rest.len();
        self.rest = self.rest.get(len..).ok_or_else(truncated)?;
        Ok(start..start + len)
    }

    pub(super) fn bytes(&mut self, max_len: usize) -> io::Result<Bytes> {
        let span = self.span(max_len)?;
        Ok(self.input.slice(span))
    }
}

fn truncated() -> io::Error {
    corrupt("a field is truncated")
}
