//! Finds the first program's tracks in the program association table (PAT) and program map table (PMT).
//!
//! Version numbers are ignored, because a restarted multiplexer reuses them for different contents.

use super::codec::Codec;
use super::packet::{TsPacket, field};
use crc::{CRC_32_MPEG_2, Crc};

const PAT_PID: u16 = 0;
const PAT_TABLE: u8 = 0;
const PMT_TABLE: u8 = 2;
const STUFFING: u8 = 0xFF;
const HEADER_BYTES: usize = 8;
const CRC_BYTES: usize = 4;
pub(super) static SECTION_CRC: Crc<u32> = Crc::<u32>::new(&CRC_32_MPEG_2);

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct TrackEntry {
    pub(super) pid: u16,
    pub(super) codec: Codec,
}

#[derive(Default)]
pub(super) struct ProgramTables {
    pat: SectionReader,
    pmt: SectionReader,
    pmt_pid: Option<u16>,
}

impl ProgramTables {
    /// If the packet completes an intact PMT, returns its first track of each kind.
    pub(super) fn push(&mut self, packet: &TsPacket<'_>) -> Option<Vec<TrackEntry>> {
        if packet.pid == PAT_PID {
            let body = self.pat.push(packet, PAT_TABLE)?;
            // Program 0 is the network information table.
            let program = body.as_chunks::<4>().0.iter().find(|program| program[..2] != [0, 0])?;
            self.pmt_pid = field(program, 2, 13);
        } else if Some(packet.pid) == self.pmt_pid {
            return track_entries(&self.pmt.push(packet, PMT_TABLE)?);
        }
        None
    }
}

fn track_entries(pmt: &[u8]) -> Option<Vec<TrackEntry>> {
    let mut entries: Vec<TrackEntry> = Vec::new();
    let mut rest = pmt.get(4 + usize::from(field(pmt, 2, 12)?)..)?;
    while !rest.is_empty() {
        let (entry, after) = rest.split_at_checked(5 + usize::from(field(rest, 3, 12)?))?;
        if let Some(codec) = Codec::identify(entry[0], &entry[5..])
            && entries.iter().all(|known| known.codec.kind() != codec.kind())
        {
            let pid = field(entry, 1, 13)?;
            entries.push(TrackEntry { pid, codec });
        }
        rest = after;
    }
    Some(entries)
}

#[derive(Default)]
struct SectionReader {
    /// An incomplete section, which its 12-bit length bounds.
    partial: Vec<u8>,
}

impl SectionReader {
    /// Returns the body of the last intact section of `table` that ends in this packet.
    fn push(&mut self, packet: &TsPacket<'_>, table: u8) -> Option<Vec<u8>> {
        let payload = packet.payload?;
        if !packet.starts_unit {
            return self.resume(payload, table);
        }
        let (&pointer, rest) = payload.split_first()?;
        let (tail, head) = rest.split_at_checked(pointer.into())?;
        let previous = self.resume(tail, table);
        self.partial.clear();
        self.append(head, table).or(previous)
    }

    fn resume(&mut self, data: &[u8], table: u8) -> Option<Vec<u8>> {
        if self.partial.is_empty() {
            return None;
        }
        self.append(data, table)
    }

    fn append(&mut self, data: &[u8], table: u8) -> Option<Vec<u8>> {
        self.partial.extend_from_slice(data);
        let mut body = None;
        while let Some(length) = field(&self.partial, 1, 12)
            && let Some(section) = self.partial.get(..3 + usize::from(length))
        {
            let end = section.len();
            let is_current = end >= HEADER_BYTES + CRC_BYTES && section[5] & 1 != 0;
            if is_current && section[0] == table && SECTION_CRC.checksum(section) == 0 {
                body = Some(section[HEADER_BYTES..end - CRC_BYTES].to_vec());
            }
            self.partial.drain(..end);
        }
        if self.partial.first() == Some(&STUFFING) {
            self.partial.clear();
        }
        body
    }
}
