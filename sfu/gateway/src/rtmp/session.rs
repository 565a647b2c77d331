//! The state of one RTMP connection, without I/O. It advances in small steps, and charges each to the client's budget.

use super::{
    chunk::{ChunkParser, ChunkStep},
    command::{self, CommandHandler},
    error::ProtocolError,
    limits::{WorkBudget, WorkCounts},
    message::{self, RtmpMessage, write_control},
};
use crate::flv::{self, Tag, TagHeader, TrackKind};
use bytes::{Buf, BufMut, BytesMut};
use std::time::Instant;

pub(super) const VERSION: u8 = 3;
pub(super) const HANDSHAKE_BYTES: usize = 1536;
const PING_REQUEST: [u8; 2] = [0, 6];
const PING_RESPONSE: [u8; 2] = [0, 7];

pub(crate) enum SessionStep {
    /// The caller must send `output`, and then append to `input`.
    NeedInput,
    /// The client is over its rate.
    PauseUntil(Instant),
    Continue,
    /// The client asks to publish to one of these URLs. Occurs only before `admit`.
    Publish(Vec<String>),
    /// Occurs only after `admit`.
    Media(Tag),
}

enum SessionPhase {
    /// Waiting for C0 and C1.
    Hello,
    /// Waiting for C2.
    Echo,
    Commands(CommandHandler),
    Publishing,
}

/// The unread tags of an aggregate message (RTMP 1.0, section 7.1.6).
struct AggregateMessage {
    tags: BytesMut,
    /// Moves the first tag to the timestamp of the message.
    offset_ms: u32,
}

pub(crate) struct ServerSession {
    pub(crate) input: BytesMut,
    pub(crate) output: BytesMut,
    phase: SessionPhase,
    parser: ChunkParser,
    aggregate: Option<AggregateMessage>,
    budget: WorkBudget,
    received_bytes: u64,
    acknowledged_bytes: u64,
    window_bytes: u32,
}

impl ServerSession {
    pub(crate) fn new() -> Self {
        Self {
            input: BytesMut::new(),
            output: BytesMut::new(),
            phase: SessionPhase::Hello,
            parser: ChunkParser::new(),
            aggregate: None,
            budget: WorkBudget::Setup {
                used: WorkCounts::default(),
            },
            received_bytes: 1 + 2 * HANDSHAKE_BYTES as u64,
            acknowledged_bytes: 0,
            window_bytes: command::WINDOW_BYTES,
        }
    }

    pub(crate) fn admit(&mut self, now: Instant) {
        self.phase = SessionPhase::Publishing;
        self.budget = WorkBudget::Publishing { paid_at: now };
        command::write_admission(&mut self.output);
    }

    pub(crate) fn refuse(&mut self, reason: &str) {
        command::write_refusal(&mut self.output, reason);
    }

    /// Handles at most one chunk or message. An error ends the session.
    pub(crate) fn step(&mut self, now: Instant) -> Result<SessionStep, ProtocolError> {
        if matches!(self.phase, SessionPhase::Hello | SessionPhase::Echo) {
            return self.handshake();
        }
        if let Some(deadline) = self.budget.paused_until(now) {
            return Ok(SessionStep::PauseUntil(deadline));
        }
        if let Some(aggregate) = self.aggregate.take() {
            return self.next_aggregated_tag(aggregate, now);
        }
        let available_bytes = self.input.len();
        let step = self.parser.step(&mut self.input, self.budget.max_pending_bytes())?;
        let work = WorkCounts {
            bytes: available_bytes - self.input.len(),
            chunks: matches!(step, ChunkStep::Header).into(),
            reads: matches!(step, ChunkStep::NeedInput).into(),
            messages: matches!(step, ChunkStep::Message(_)).into(),
        };
        self.received_bytes += work.bytes as u64;
        self.budget.charge(work, now)?;
        match step {
            ChunkStep::NeedInput => {
                self.acknowledge();
                Ok(SessionStep::NeedInput)
            }
            ChunkStep::Header | ChunkStep::Payload => Ok(SessionStep::Continue),
            ChunkStep::Message(message) => self.on_message(message),
        }
    }

    fn handshake(&mut self) -> Result<SessionStep, ProtocolError> {
        match self.phase {
            SessionPhase::Hello if self.input.first().is_some_and(|&version| version != VERSION) => {
                return Err(ProtocolError::NotRtmp);
            }
            SessionPhase::Hello if self.input.len() > HANDSHAKE_BYTES => {
                self.output.put_u8(self.input.get_u8());
                // A server version of zero selects the plain handshake. The rest of S1 is arbitrary.
                self.output.put_bytes(0, HANDSHAKE_BYTES);
                self.output.put_slice(&self.input[..HANDSHAKE_BYTES]);
                self.phase = SessionPhase::Echo;
            }
            SessionPhase::Echo if self.input.len() >= HANDSHAKE_BYTES => {
                self.phase = SessionPhase::Commands(CommandHandler::default());
            }
            _ => return Ok(SessionStep::NeedInput),
        }
        self.input.advance(HANDSHAKE_BYTES);
        Ok(SessionStep::Continue)
    }

    /// A client that obeys its window stops before that is full, so the acknowledgement is due at half of it.
    fn acknowledge(&mut self) {
        let window_bytes = self.window_bytes.min(command::WINDOW_BYTES);
        if self.received_bytes - self.acknowledged_bytes > u64::from(window_bytes / 2) {
            self.acknowledged_bytes = self.received_bytes;
            let sequence_number = (self.received_bytes as u32).to_be_bytes();
            write_control(&mut self.output, message::ACKNOWLEDGEMENT, &sequence_number);
        }
    }

    fn on_message(&mut self, message: RtmpMessage) -> Result<SessionStep, ProtocolError> {
        let RtmpMessage {
            type_id,
            timestamp_ms,
            mut body,
        } = message;
        match (type_id, &mut self.phase) {
            (message::WINDOW_SIZE, _) => self.window_bytes = body.try_get_u32()?.max(1),
            (message::USER_CONTROL, _) => {
                if let Some(sent_at) = body.strip_prefix(&PING_REQUEST).and_then(|data| data.get(..4)) {
                    write_control(&mut self.output, type_id, &[&PING_RESPONSE[..], sent_at].concat());
                }
            }
            (message::COMMAND | message::AMF3_COMMAND, SessionPhase::Commands(handler)) => {
                let urls = handler.handle(&body, &mut self.output)?;
                return Ok(urls.map_or(SessionStep::Continue, SessionStep::Publish));
            }
            (message::COMMAND | message::AMF3_COMMAND, SessionPhase::Publishing) => {
                command::handle_while_publishing(&body, &mut self.output);
            }
            (message::AGGREGATE, SessionPhase::Publishing) => {
                self.aggregate = TagHeader::peek(&body).map(|first| AggregateMessage {
                    tags: body.into(),
                    offset_ms: timestamp_ms.wrapping_sub(first.timestamp_ms),
                });
            }
            (_, SessionPhase::Publishing) => {
                let dts_ms = timestamp_ms.into();
                let tag = TrackKind::from_type_id(type_id).map(|kind| Tag { kind, dts_ms, body });
                return Ok(media_step(tag));
            }
            _ => {}
        }
        Ok(SessionStep::Continue)
    }

    fn next_aggregated_tag(
        &mut self,
        mut aggregate: AggregateMessage,
        now: Instant,
    ) -> Result<SessionStep, ProtocolError> {
        let Some(mut header) = TagHeader::peek(&aggregate.tags) else {
            return Ok(SessionStep::Continue);
        };
        let work = WorkCounts {
            messages: 1,
            ..WorkCounts::default()
        };
        self.budget.charge(work, now)?;
        header.timestamp_ms = header.timestamp_ms.wrapping_add(aggregate.offset_ms);
        let tag = header.take_tag(&mut aggregate.tags);
        self.aggregate = Some(aggregate);
        Ok(media_step(tag))
    }
}

fn media_step(tag: Option<Tag>) -> SessionStep {
    tag.and_then(flv::default_track)
        .map_or(SessionStep::Continue, SessionStep::Media)
}
