//! Serializes WebSocket frames (RFC 6455). A server does not mask its frames, so the same bytes suit every client.

use tokio_tungstenite::tungstenite::protocol::frame::{
    FrameHeader,
    coding::{Control, Data, OpCode},
};

/// Complete frames, ready to be written to a socket.
#[derive(Default)]
pub struct FrameBuffer {
    pub bytes: Vec<u8>,
    pub frames: u64,
}

impl FrameBuffer {
    pub fn push_text(&mut self, text: &str) {
        self.push(OpCode::Data(Data::Text), text.as_bytes());
    }

    pub fn push_ping(&mut self) {
        self.push(OpCode::Control(Control::Ping), &[]);
    }

    pub fn push_close(&mut self, code: u16, reason: &str) {
        let payload = [code.to_be_bytes().as_slice(), reason.as_bytes()].concat();
        self.push(OpCode::Control(Control::Close), &payload);
    }

    fn push(&mut self, opcode: OpCode, payload: &[u8]) {
        let header = FrameHeader {
            opcode,
            ..FrameHeader::default()
        };
        let length = payload.len() as u64;
        self.bytes.reserve(header.len(length) + payload.len());
        // Writing to a `Vec` cannot fail.
        let _ = header.format(length, &mut self.bytes);
        self.bytes.extend_from_slice(payload);
        self.frames += 1;
    }
}
