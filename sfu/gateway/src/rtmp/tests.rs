//! Tests of whole connections, over in-memory streams and with a simulated clock.

use super::{
    RtmpConnection,
    amf::{self, AmfValue},
    error::ProtocolError,
    message, samples,
};
use crate::{
    flv::{
        Tag,
        TrackKind::{self, Audio, Video},
    },
    source::{SourceEvent, TagSource},
};
use bytes::BytesMut;
use std::{future::poll_fn, io, pin::pin, task::Poll, time::Duration};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt, DuplexStream},
    time::Instant,
};

const PIPE_BYTES: usize = 64 << 10;
const PING: &str = "02 000000 000006 04 00000000 0006 01020304";

fn hex(text: &str) -> Vec<u8> {
    let digits = text.replace(' ', "");
    let byte = |at: usize| u8::from_str_radix(&digits[at..at + 2], 16).unwrap();
    (0..digits.len()).step_by(2).map(byte).collect()
}

fn chunk_size(bytes: u32) -> String {
    format!("02 000000 000004 01 00000000 {bytes:08x}")
}

/// After the first header, each byte is a whole message.
fn empty_messages(count: usize) -> Vec<u8> {
    [hex("03 000000 000000 12 00000000"), vec![0xc3; count - 1]].concat()
}

fn encoded(type_id: u8, body: &[u8]) -> Vec<u8> {
    let mut out = BytesMut::new();
    message::write_message(&mut out, message::MEDIA_STREAM, type_id, body);
    out.into()
}

fn tag(kind: TrackKind, dts_ms: i64, body: &'static str) -> Tag {
    Tag {
        kind,
        dts_ms,
        body: body.into(),
    }
}

fn contains(data: &[u8], part: &[u8]) -> bool {
    data.windows(part.len()).any(|window| window == part)
}

fn violation(error: io::Error) -> ProtocolError {
    assert_eq!(error.kind(), io::ErrorKind::InvalidData, "{error}");
    error.downcast().unwrap()
}

struct Link {
    client: DuplexStream,
    server: RtmpConnection<DuplexStream>,
}

impl Link {
    async fn with_input(input: &[u8]) -> Self {
        let (mut client, server) = tokio::io::duplex(PIPE_BYTES.max(input.len()));
        client.write_all(input).await.unwrap();
        Self {
            client,
            server: RtmpConnection::new(server),
        }
    }

    /// A client that has asked to publish, and has sent `data` without waiting for the response.
    async fn accepted(data: &[u8]) -> Self {
        let input = [&samples::handshake()[..], &samples::publish_request("rr1.a.k"), data].concat();
        let mut link = Self::with_input(&input).await;
        let urls = link.server.accept().await.unwrap();
        assert_eq!(urls, ["live/rr1.a.k", "rtmp://localhost/live/rr1.a.k"]);
        link
    }

    async fn admitted(data: &[u8]) -> Self {
        let mut link = Self::accepted(data).await;
        link.server.admit().await.unwrap();
        link
    }

    /// Receives tags until the connection is idle, and then cancels `receive`.
    async fn drain(&mut self) -> io::Result<Vec<Tag>> {
        let mut tags = Vec::new();
        while let Ok(event) = tokio::time::timeout(Duration::from_secs(600), self.server.receive()).await {
            if let SourceEvent::Tag(tag) = event? {
                tags.push(tag);
            }
        }
        Ok(tags)
    }

    async fn responses(mut self) -> Vec<u8> {
        drop(self.server);
        let mut responses = Vec::new();
        self.client.read_to_end(&mut responses).await.unwrap();
        responses
    }
}

async fn assert_parses(lines: &[&str], expected: &[Tag]) {
    let data = hex(&lines.concat());
    for read_bytes in [1, 7, data.len()] {
        let mut link = Link::admitted(&[]).await;
        let mut tags = Vec::new();
        for part in data.chunks(read_bytes) {
            link.client.write_all(part).await.unwrap();
            tags.extend(link.drain().await.unwrap());
        }
        assert_eq!(tags, expected, "in reads of {read_bytes} bytes");
    }
}

/// The simulated time that an authorized client needs to send `data`.
async fn time_to_receive(data: &[u8]) -> Duration {
    let mut link = Link::admitted(data).await;
    link.client.shutdown().await.unwrap();
    let start = Instant::now();
    assert_eq!(link.drain().await.unwrap_err().kind(), io::ErrorKind::UnexpectedEof);
    start.elapsed()
}

#[tokio::test(start_paused = true)]
async fn short_headers_inherit_from_their_own_chunk_stream() {
    let lines = [
        "03 0003e8 000001 08 01000000 61  83 000014 62",
        "00 05 000001 000001 09 01000000 76",
        "c3 63  43 000005 000002 09 6464",
        "c1 0500 77",
    ];
    let expected = [
        tag(Audio, 1000, "a"),
        tag(Audio, 1020, "b"),
        tag(Video, 1, "v"),
        tag(Audio, 1040, "c"),
        tag(Video, 1045, "dd"),
        tag(Video, 2, "w"),
    ];
    assert_parses(&lines, &expected).await;
}

#[tokio::test(start_paused = true)]
async fn a_continuation_may_or_may_not_repeat_the_extended_timestamp() {
    for repeated in ["ffffffff", ""] {
        let first = "04 ffffff 000003 09 01000000 ffffffff 7878";
        let lines = [&chunk_size(2), first, "c4", repeated, "78  44 000002 000001 09 79"];
        assert_parses(&lines, &[tag(Video, 0xffff_ffff, "xxx"), tag(Video, 1, "y")]).await;
    }
}

#[tokio::test(start_paused = true)]
async fn messages_may_be_interleaved_and_aborted() {
    let aborted = "06 000000 380000 09 01000000 7a7a7a7a  02 000000 000004 02 00000000 00000006";
    let video = "04 000001 000005 09 01000000 76767676";
    let audio = "05 000002 000001 08 01000000 61";
    let lines = [&chunk_size(4), video, aborted, audio, aborted, "c4 76"];
    assert_parses(&lines, &[tag(Audio, 2, "a"), tag(Video, 1, "vvvvv")]).await;
}

#[tokio::test(start_paused = true)]
async fn an_aggregate_is_split_and_moved_to_its_own_timestamp() {
    let lines = [
        "04 0003e8 000030 16 01000000",
        "08 000001 00000500 000000 61 0000000c",
        "12 000001 00000500 000000 05 0000000c",
        "09 000001 00001900 000000 76 0000000c",
    ];
    assert_parses(&lines, &[tag(Audio, 1000, "a"), tag(Video, 1020, "v")]).await;
}

#[tokio::test(start_paused = true)]
async fn a_client_without_a_key_has_a_small_allowance() {
    let tiny_chunks = chunk_size(1) + "03 000000 001000 12 00000000" + &"00 c3".repeat(2_000);
    let large_messages = [hex(&chunk_size(4096)), encoded(9, &[0; 9_000]).repeat(2)].concat();
    for (data, expected) in [
        (empty_messages(49), ProtocolError::SetupLimit("messages")),
        (empty_messages(64_000), ProtocolError::SetupLimit("messages")),
        (hex(&tiny_chunks), ProtocolError::SetupLimit("chunks")),
        (large_messages, ProtocolError::SetupLimit("bytes")),
        (hex("03 000000 004001 14 00000000"), ProtocolError::TooLarge(16 << 10)),
        (encoded(message::COMMAND, b"\x02\0\x04play"), ProtocolError::Playback),
        (
            encoded(message::AMF3_COMMAND, b"\0\x02\0\x04play"),
            ProtocolError::Playback,
        ),
    ] {
        let mut link = Link::with_input(&[samples::handshake(), data].concat()).await;
        link.client.shutdown().await.unwrap();
        assert_eq!(violation(link.server.accept().await.unwrap_err()), expected);
    }
    let mut link = Link::with_input(b"G").await;
    assert_eq!(
        violation(link.server.accept().await.unwrap_err()),
        ProtocolError::NotRtmp
    );
}

#[tokio::test(start_paused = true)]
async fn a_client_with_a_key_cannot_fill_the_memory() {
    let large = |stream: u8| format!("{stream:02x} 000000 280000 09 01000000 00");
    let streams: Vec<_> = (0..65)
        .map(|id| format!("00 {id:02x} 000000 000000 00 00000000"))
        .collect();
    for (data, expected) in [
        (chunk_size(0), ProtocolError::ZeroChunkSize),
        ("04 000000 ffffff 09 01000000".into(), ProtocolError::TooLarge(4 << 20)),
        (
            [chunk_size(1), large(4), large(5)].concat(),
            ProtocolError::TooLarge(4 << 20),
        ),
        (
            [chunk_size(1), large(4), large(4)].concat(),
            ProtocolError::OverlappingMessages,
        ),
        (streams.concat(), ProtocolError::TooManyChunkStreams),
    ] {
        let mut link = Link::admitted(&hex(&data)).await;
        assert_eq!(violation(link.drain().await.unwrap_err()), expected);
    }
}

#[tokio::test(start_paused = true)]
async fn floods_with_a_key_are_throttled() {
    let tiny_chunks = [
        hex(&(chunk_size(1) + "04 000000 380000 09 01000000")),
        vec![0xc4; 600_000],
    ];
    // Each is three seconds of budget, of which two are the burst.
    for (name, data) in [
        ("messages", empty_messages(6_000)),
        ("aggregated tags", encoded(message::AGGREGATE, &vec![0; 6_000 * 15])),
        ("chunks", tiny_chunks.concat()),
        ("bytes", encoded(18, &vec![0; 1_250_000]).repeat(30)),
    ] {
        assert_eq!(time_to_receive(&data).await.as_secs(), 1, "{name}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_backlog_of_ten_seconds_at_6_mbit_is_not_throttled() {
    let frame = [encoded(9, &[0x27; 12_500]), encoded(8, &[0xaf; 400])].concat();
    assert_eq!(time_to_receive(&frame.repeat(600)).await, Duration::ZERO);
}

#[tokio::test(start_paused = true)]
async fn a_burst_within_one_read_yields_to_other_tasks() {
    let mut link = Link::admitted(&[empty_messages(500), encoded(8, b"a")].concat()).await;
    let first_poll = poll_fn(|context| Poll::Ready(pin!(link.server.receive()).poll(context))).await;
    assert!(first_poll.is_pending());
    assert_eq!(link.drain().await.unwrap(), [tag(Audio, 0, "a")]);
}

#[tokio::test(start_paused = true)]
async fn reading_stops_while_the_client_ignores_responses() {
    let pings = hex(&(PING.to_owned() + &"c2 0006 01020304".repeat(20_000)));
    let mut link = Link::admitted(&[pings, encoded(8, b"a")].concat()).await;
    assert_eq!(link.drain().await.unwrap(), []);
}

#[tokio::test(start_paused = true)]
async fn pings_and_full_windows_are_answered() {
    let data = hex(&format!("{PING} 02 000000 000004 05 00000000 00000010"));
    let sent_bytes = samples::handshake().len() + samples::publish_request("rr1.a.k").len() + data.len();
    let mut link = Link::admitted(&data).await;
    link.drain().await.unwrap();
    let responses = link.responses().await;
    assert!(contains(&responses, b"NetStream.Publish.Start"));
    assert!(contains(&responses, &hex("000006 04 00000000 0007 01020304")));
    assert!(responses.ends_with(&hex(&format!("000004 03 00000000 {sent_bytes:08x}"))));
}

#[tokio::test(start_paused = true)]
async fn a_client_that_obeys_its_window_is_acknowledged_before_it_is_full() {
    let mut link = Link::admitted(&encoded(9, &[0; 100_000]).repeat(24)).await;
    link.drain().await.unwrap();
    assert!(contains(&link.responses().await, &hex("000004 03 00000000")));
}

#[tokio::test(start_paused = true)]
async fn every_call_gets_a_response_before_and_after_publishing() {
    let call = |name: &str, transaction: f64| {
        let values = [AmfValue::String(name.as_bytes()), AmfValue::Number(transaction)];
        amf::encode(&values)
    };
    let calls = [("releaseStream", 7.0), ("FCPublish", 8.0), ("_result", 9.0)];
    let calls = calls.map(|(name, transaction)| encoded(message::COMMAND, &call(name, transaction)));
    let mut early = Link::with_input(&[samples::handshake(), calls.concat()].concat()).await;
    early.client.shutdown().await.unwrap();
    early.server.accept().await.unwrap_err();
    let mut late = Link::admitted(&calls.concat()).await;
    late.drain().await.unwrap();
    for link in [early, late] {
        let responses = link.responses().await;
        let is_answered = [7.0, 8.0, 9.0].map(|transaction| contains(&responses, &call("_result", transaction)));
        assert_eq!(is_answered, [true, true, false]);
        assert!(contains(&responses, b"onFCPublish"));
    }
}

#[tokio::test(start_paused = true)]
async fn a_refusal_carries_its_reason() {
    let mut link = Link::accepted(&[]).await;
    link.server.refuse("wrong key").await;
    let responses = link.responses().await;
    assert!(contains(&responses, b"NetStream.Publish.BadName") && contains(&responses, b"wrong key"));
    assert!(!contains(&responses, b"NetStream.Publish.Start"));
}
