//! The commands that start publishing, and their responses (RTMP 1.0, section 7.2).

use super::{
    amf::{self, AmfValue},
    error::ProtocolError,
    message::{self, CONTROL_STREAM, MEDIA_STREAM, write_control, write_message},
};
use bytes::BytesMut;

/// The most bytes that the client is told to leave unacknowledged.
pub(super) const WINDOW_BYTES: u32 = 2_500_000;
const DYNAMIC_BANDWIDTH_LIMIT: u8 = 2;
const STREAM_BEGIN: [u8; 6] = [0, 0, 0, 0, 0, MEDIA_STREAM];

#[derive(Default)]
pub(super) struct CommandHandler {
    /// The `app` and `tcUrl` of `connect`. Encoders split a URL differently, so either may hold the room or the key.
    url_prefixes: Vec<String>,
}

impl CommandHandler {
    /// Appends the response to `out`. For `publish`, returns the candidate URLs instead.
    pub(super) fn handle(&mut self, body: &[u8], out: &mut BytesMut) -> Result<Option<Vec<String>>, ProtocolError> {
        match decode(body)?.as_slice() {
            [
                AmfValue::String(b"connect"),
                AmfValue::Number(transaction),
                AmfValue::Object(fields),
                ..,
            ] => {
                let field = |wanted: &[u8]| {
                    let found = fields.iter().find(|(name, _)| *name == wanted);
                    found.map(|(_, value)| text_or_empty(value)).unwrap_or_default()
                };
                self.url_prefixes = vec![field(b"app"), field(b"tcUrl")];
                write_connected(out, *transaction);
            }
            [AmfValue::String(b"createStream"), AmfValue::Number(transaction), ..] => {
                write_result(out, *transaction, AmfValue::Null, AmfValue::Number(MEDIA_STREAM.into()));
            }
            [AmfValue::String(b"publish"), _, _, name, ..] => {
                let name = text_or_empty(name);
                let urls = self.url_prefixes.iter().map(|prefix| format!("{prefix}/{name}"));
                return Ok(Some(urls.collect()));
            }
            [AmfValue::String(b"play"), ..] => return Err(ProtocolError::Playback),
            values => respond_to_other(values, out),
        }
        Ok(None)
    }
}

/// Handles a command of a client that is already publishing, whose stream no command ends.
pub(super) fn handle_while_publishing(body: &[u8], out: &mut BytesMut) {
    respond_to_other(&decode(body).unwrap_or_default(), out);
}

fn decode(body: &[u8]) -> Result<Vec<AmfValue<'_>>, ProtocolError> {
    // An AMF3 command is AMF0 after a zero byte.
    amf::decode(body.strip_prefix(&[0]).unwrap_or(body))
}

/// Responds to a command that has no effect here, because some encoders wait for that.
fn respond_to_other(values: &[AmfValue<'_>], out: &mut BytesMut) {
    let [AmfValue::String(name), AmfValue::Number(transaction), ..] = values else {
        return;
    };
    match *name {
        b"_result" | b"_error" => return,
        b"FCPublish" => write_event(
            out,
            CONTROL_STREAM,
            "onFCPublish",
            status_fields("status", "NetStream.Publish.Start", "Ready"),
        ),
        b"FCUnpublish" => write_event(
            out,
            CONTROL_STREAM,
            "onFCUnpublish",
            status_fields("status", "NetStream.Unpublish.Success", "Stopped"),
        ),
        _ => {}
    }
    if *transaction > 0.0 {
        write_result(out, *transaction, AmfValue::Null, AmfValue::Null);
    }
}

pub(super) fn write_admission(out: &mut BytesMut) {
    write_control(out, message::USER_CONTROL, &STREAM_BEGIN);
    write_status(out, "status", "NetStream.Publish.Start", "Live");
}

pub(super) fn write_refusal(out: &mut BytesMut, reason: &str) {
    write_status(out, "error", "NetStream.Publish.BadName", reason);
}

fn write_connected(out: &mut BytesMut, transaction: f64) {
    let window = WINDOW_BYTES.to_be_bytes();
    let bandwidth = [&window[..], &[DYNAMIC_BANDWIDTH_LIMIT]].concat();
    write_control(out, message::WINDOW_SIZE, &window);
    write_control(out, message::PEER_BANDWIDTH, &bandwidth);
    write_control(out, message::SET_CHUNK_SIZE, &message::SEND_CHUNK_BYTES.to_be_bytes());
    let server = AmfValue::Object(vec![
        (b"fmsVer", AmfValue::String(b"FMS/3,0,1,123")),
        (b"capabilities", AmfValue::Number(31.0)),
    ]);
    let mut status = status_fields("status", "NetConnection.Connect.Success", "Connected");
    status.push((b"objectEncoding", AmfValue::Number(0.0)));
    write_result(out, transaction, server, AmfValue::Object(status));
}

fn write_result(out: &mut BytesMut, transaction: f64, properties: AmfValue<'_>, result: AmfValue<'_>) {
    let values = [
        AmfValue::String(b"_result"),
        AmfValue::Number(transaction),
        properties,
        result,
    ];
    write_message(out, CONTROL_STREAM, message::COMMAND, &amf::encode(&values));
}

fn write_status(out: &mut BytesMut, level: &str, code: &str, description: &str) {
    write_event(out, MEDIA_STREAM, "onStatus", status_fields(level, code, description));
}

fn write_event<'a>(out: &mut BytesMut, stream_id: u8, name: &'a str, status: Vec<(&'a [u8], AmfValue<'a>)>) {
    let values = [
        AmfValue::String(name.as_bytes()),
        AmfValue::Number(0.0),
        AmfValue::Null,
        AmfValue::Object(status),
    ];
    write_message(out, stream_id, message::COMMAND, &amf::encode(&values));
}

fn status_fields<'a>(level: &'a str, code: &'a str, description: &'a str) -> Vec<(&'a [u8], AmfValue<'a>)> {
    vec![
        (b"level", AmfValue::String(level.as_bytes())),
        (b"code", AmfValue::String(code.as_bytes())),
        (b"description", AmfValue::String(description.as_bytes())),
    ]
}

fn text_or_empty(value: &AmfValue<'_>) -> String {
    match value {
        AmfValue::String(text) => String::from_utf8_lossy(text).into_owned(),
        _ => String::new(),
    }
}
