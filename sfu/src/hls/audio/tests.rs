//! Tests of the converter in paused time. The fake encoder's frames hold one byte per sample, which identifies the
//! packet that the sample came from, so every test checks the time of every sample.

use super::adts::{self, SILENT_FRAME};
use super::frame_queue::{ENCODE_TIMEOUT_MAX, FRAMES_MAX};
use super::opus;
use super::{AacConverter, AacEncoder, AacFrame, AacPipes};
use parking_lot::Mutex;
use std::io;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream, duplex};
use tokio::time::{Instant, sleep};

/// The time of packet 0, which is no multiple of a frame.
const START: u64 = (1 << 32) + 77;
const PACKET_INTERVAL: Duration = Duration::from_millis(20);

#[derive(Clone, Debug)]
enum Behaviour {
    Works,
    /// Keeps this many frames until more input follows, as ffmpeg does.
    HoldsBack(usize),
    FailsToStart,
    StartsAfter(Duration),
    ExitsAfterPackets(usize),
    /// Writes these bytes and then neither reads nor exits.
    Hangs(Vec<u8>),
}

#[derive(Debug)]
struct FakeEncoder {
    /// The behaviour of the first processes. Later ones work.
    script: Vec<Behaviour>,
    starts: Mutex<Vec<Instant>>,
    /// Each running process holds a clone.
    running: Arc<()>,
}

impl AacEncoder for FakeEncoder {
    fn start(&self) -> io::Result<AacPipes> {
        let mut starts = self.starts.lock();
        let behaviour = self.script.get(starts.len()).cloned().unwrap_or(Behaviour::Works);
        starts.push(Instant::now());
        if matches!(behaviour, Behaviour::FailsToStart) {
            return Err(io::Error::other("no more processes"));
        }
        let ((input, stdin), (stdout, output)) = (duplex(256), duplex(4_096));
        let running = self.running.clone();
        let exit = async move {
            let result = fake_process(behaviour, stdin, stdout).await;
            drop(running);
            format!("{result:?}")
        };
        Ok(AacPipes {
            input: Box::new(input),
            output: Box::new(output),
            exit: Box::pin(exit),
        })
    }
}

async fn fake_process(behaviour: Behaviour, mut stdin: DuplexStream, mut stdout: DuplexStream) -> io::Result<()> {
    let (mut packets, mut held_frames) = (usize::MAX, 0);
    match behaviour {
        Behaviour::StartsAfter(delay) => sleep(delay).await,
        Behaviour::ExitsAfterPackets(count) => packets = count,
        Behaviour::HoldsBack(count) => held_frames = count,
        Behaviour::Hangs(bytes) => {
            stdout.write_all(&bytes).await?;
            std::future::pending::<()>().await;
        }
        Behaviour::Works | Behaviour::FailsToStart => {}
    }
    let identification = read_ogg_packet(&mut stdin).await?;
    let mut pre_skip = usize::from(u16::from_le_bytes([identification[10], identification[11]]));
    read_ogg_packet(&mut stdin).await?;
    stdout.write_all(&adts_frame(&[0xee; 1_024])).await?;
    let mut samples: Vec<u8> = Vec::new();
    for _ in 0..packets {
        let packet = read_ogg_packet(&mut stdin).await?;
        let count = opus::packet_samples(&packet).unwrap() as usize;
        let is_silent = packet.ends_with(&[0xff, 0xfe]);
        let value = if is_silent { 0 } else { *packet.last().unwrap() };
        samples.extend(std::iter::repeat_n(value, count.saturating_sub(pre_skip)));
        pre_skip = pre_skip.saturating_sub(count);
        while samples.len() >= (held_frames + 1) * 1_024 {
            stdout.write_all(&adts_frame(&samples[..1_024])).await?;
            samples = samples.split_off(1_024);
        }
    }
    // Lets the last frame be read before the exit is noticed.
    tokio::task::yield_now().await;
    Ok(())
}

async fn read_ogg_packet(stdin: &mut DuplexStream) -> io::Result<Vec<u8>> {
    let mut header = [0_u8; 27];
    stdin.read_exact(&mut header).await?;
    let mut segments = vec![0_u8; usize::from(header[26])];
    stdin.read_exact(&mut segments).await?;
    let bytes: usize = segments.into_iter().map(usize::from).sum();
    let mut packet = vec![0_u8; bytes];
    stdin.read_exact(&mut packet).await?;
    Ok(packet)
}

fn adts_frame(data: &[u8]) -> Vec<u8> {
    let total = data.len() + adts::HEADER_BYTES;
    let (high, middle, low) = ((total >> 11) as u8, (total >> 3) as u8, (total << 5) as u8);
    let mut frame = vec![0xff, 0xf1, 0x4c, 0x80 | high, middle, low | 0x1f, 0xfc];
    frame.extend_from_slice(data);
    frame
}

/// The value of every sample of the 20 ms packet with this number.
fn sample_value(number: u64) -> u8 {
    (number % 200) as u8 + 1
}

struct Harness {
    encoder: Arc<FakeEncoder>,
    converter: AacConverter,
    frames: Vec<AacFrame>,
}

impl Harness {
    fn new(script: Vec<Behaviour>) -> Harness {
        let encoder = Arc::new(FakeEncoder {
            script,
            starts: Mutex::default(),
            running: Arc::new(()),
        });
        Harness {
            converter: AacConverter::new(encoder.clone(), "lot-1"),
            encoder,
            frames: Vec::new(),
        }
    }

    fn push(&mut self, number: u64) {
        self.converter.push(START + number * 960, &[0xf8, sample_value(number)]);
    }

    async fn wait(&mut self, duration: Duration) {
        sleep(duration).await;
        while let Some(frame) = self.converter.pop() {
            self.frames.push(frame);
        }
    }

    /// Pushes packets in real time, and checks that the output never falls further behind than the timeout.
    async fn play(&mut self, numbers: Range<u64>) {
        let first = numbers.start;
        for number in numbers {
            self.push(number);
            self.wait(PACKET_INTERVAL).await;
            let end = self.frames.last().map_or(START, |frame| frame.ticks + 1_024);
            let overdue = number.saturating_sub(26);
            assert!(overdue <= first || end >= START + overdue * 960, "at packet {number}");
        }
    }

    /// The decoded output. Checks that the frames are contiguous.
    fn samples(&self) -> Vec<u8> {
        let mut samples = Vec::new();
        for frame in &self.frames {
            assert_eq!(frame.ticks, START + samples.len() as u64);
            if frame.data == SILENT_FRAME {
                samples.extend([0_u8; 1_024]);
            } else {
                samples.extend_from_slice(&frame.data);
            }
        }
        samples
    }

    /// The runs of packets that are audible in full. Checks that every sample is silent or exactly at its time.
    fn audible(&self) -> Vec<(u64, u64)> {
        let mut runs: Vec<(u64, u64)> = Vec::new();
        for (number, samples) in (0_u64..).zip(self.samples().chunks(960)) {
            let value = sample_value(number);
            assert!(
                samples.iter().all(|sample| [0, value].contains(sample)),
                "packet {number}"
            );
            if samples.len() == 960 && !samples.contains(&0) {
                match runs.last_mut() {
                    Some(run) if run.1 == number => run.1 += 1,
                    _ => runs.push((number, number + 1)),
                }
            }
        }
        runs
    }

    fn starts(&self) -> usize {
        self.encoder.starts.lock().len()
    }

    fn running(&self) -> usize {
        Arc::strong_count(&self.encoder.running) - 1
    }
}

// Sixteen packets are fifteen frames, so the tests end on multiples of sixteen.

#[tokio::test(start_paused = true)]
async fn lost_malformed_and_repeated_packets_do_not_shift_the_audio() {
    let mut harness = Harness::new(Vec::new());
    harness.play(0..10).await;
    harness.play(13..20).await;
    let oversized = vec![0xf8; 70_000];
    let malformed: [&[u8]; 5] = [&[], &[0xfb], &[0xfb, 0], &[0xfb, 7], &oversized];
    for packet in malformed {
        harness.converter.push(START + 20 * 960, packet);
    }
    harness.play(21..30).await;
    harness.push(29);
    harness.push(11);
    harness.play(30..48).await;
    assert_eq!(harness.audible(), [(0, 10), (13, 20), (21, 48)]);
    assert_eq!(harness.starts(), 1);
}

#[tokio::test(start_paused = true)]
async fn packets_of_any_duration_keep_their_time() {
    let mut harness = Harness::new(Vec::new());
    let two_segments: Vec<u8> = [vec![0xf8], vec![6; 254]].concat();
    // SILK 60 ms, two hybrid frames of 10 ms, two CELT frames of 20 ms, six of them, one of 2.5 ms, and one of 20 ms.
    let packets: [(&[u8], usize); 6] = [
        (&[0x18, 1], 2_880),
        (&[0x61, 2, 2], 960),
        (&[0xfa, 1, 3, 3], 1_920),
        (&[0xfb, 6, 4], 5_760),
        (&[0xe0, 5], 120),
        (&two_segments, 960),
    ];
    let mut expected: Vec<u8> = Vec::new();
    for (packet, samples) in packets {
        harness.converter.push(START + expected.len() as u64, packet);
        expected.extend(std::iter::repeat_n(*packet.last().unwrap(), samples));
    }
    harness.converter.advance(START + 14_000);
    harness.wait(PACKET_INTERVAL).await;
    expected.resize(13 * 1_024, 0);
    assert_eq!(harness.samples(), expected);
}

#[tokio::test(start_paused = true)]
async fn timestamp_jitter_is_not_corrected() {
    let mut harness = Harness::new(Vec::new());
    for number in 0..32 {
        let ticks = START + number * 960 + [200, 0, 500][number as usize % 3] - 200;
        harness.converter.push(ticks, &[0xf8, sample_value(number)]);
    }
    harness.wait(PACKET_INTERVAL).await;
    assert_eq!(harness.audible(), [(0, 32)]);
}

#[tokio::test(start_paused = true)]
async fn advancing_produces_frames_while_no_packets_arrive() {
    let mut harness = Harness::new(Vec::new());
    harness.play(0..16).await;
    // Video frames at 30 fps, the last of which is shortly before the next packet.
    for video_frame in 0..=38 {
        harness.converter.advance(START + 15_800 + video_frame * 1_600);
        harness.wait(Duration::from_millis(33)).await;
    }
    assert_eq!(harness.frames.len(), 74);
    harness.play(80..96).await;
    assert_eq!(harness.audible(), [(0, 16), (80, 96)]);
}

#[tokio::test(start_paused = true)]
async fn silence_before_the_first_packet_needs_no_process() {
    let mut harness = Harness::new(Vec::new());
    harness.converter.advance(START);
    harness.converter.advance(START + 20 * 960);
    harness.wait(PACKET_INTERVAL).await;
    assert_eq!((harness.frames.len(), harness.starts()), (18, 0));
    harness.play(20..32).await;
    // The frame in which packet 20 starts is still silent.
    assert_eq!(harness.audible(), [(21, 32)]);
}

#[tokio::test(start_paused = true)]
async fn a_long_jump_is_skipped() {
    let mut harness = Harness::new(Vec::new());
    harness.play(0..16).await;
    // An hour later, and 960 samples into a frame.
    let jump = 16 * 11_250 + 1;
    harness.play(jump..jump + 15).await;
    assert_eq!(harness.frames.len(), 30);
    let frame = &harness.frames[15];
    assert_eq!(frame.ticks, START + (jump - 1) * 960);
    assert_eq!(frame.data, [vec![0; 960], vec![sample_value(jump); 64]].concat());
    assert_eq!(harness.starts(), 1);
}

#[tokio::test(start_paused = true)]
async fn a_restarted_encoder_continues_in_sync() {
    let mut harness = Harness::new(vec![Behaviour::ExitsAfterPackets(16)]);
    harness.play(0..96).await;
    // The backoff ends during packet 27, and the first whole frame after it starts during packet 28.
    assert_eq!(harness.audible(), [(0, 16), (29, 96)]);
    assert_eq!((harness.starts(), harness.running()), (2, 1));
}

#[tokio::test(start_paused = true)]
async fn late_frames_become_silence_without_a_restart() {
    let mut harness = Harness::new(vec![Behaviour::StartsAfter(Duration::from_millis(1_010))]);
    harness.play(0..640).await;
    // Frames that were complete by packet 25 have timed out.
    assert_eq!(harness.audible(), [(26, 640)]);
    assert_eq!(harness.starts(), 1);
}

#[tokio::test(start_paused = true)]
async fn a_burst_gets_more_time() {
    let mut harness = Harness::new(vec![Behaviour::StartsAfter(Duration::from_millis(610))]);
    for number in 0..224 {
        harness.push(number);
    }
    harness.wait(Duration::from_millis(600)).await;
    assert_eq!(harness.frames.len(), 21);
    harness.wait(PACKET_INTERVAL).await;
    assert_eq!(harness.audible(), [(23, 224)]);
}

#[tokio::test(start_paused = true)]
async fn the_end_of_a_burst_waits_for_the_next_one() {
    let mut harness = Harness::new(vec![Behaviour::HoldsBack(3)]);
    for burst in 0..4 {
        for number in burst * 32..(burst + 1) * 32 {
            harness.push(number);
        }
        harness.frames.extend(harness.converter.pop());
        harness.wait(Duration::from_millis(700)).await;
    }
    assert_eq!(harness.audible(), [(0, 124)]);
    harness.wait(ENCODE_TIMEOUT_MAX).await;
    assert_eq!(harness.frames.len(), 120, "silence replaces them if no burst follows");
}

#[tokio::test(start_paused = true)]
async fn a_stuck_encoder_is_replaced() {
    let mut harness = Harness::new(vec![Behaviour::Hangs(Vec::new())]);
    harness.play(0..640).await;
    // The second check, after 10 s, finds the input of the first one still not encoded.
    assert_eq!(harness.audible(), [(514, 640)]);
    assert_eq!((harness.starts(), harness.running()), (2, 1));
}

#[tokio::test(start_paused = true)]
async fn invalid_output_is_discarded_and_restarts_the_encoder() {
    let with_byte = |index: usize, byte: u8| {
        let mut frame = adts_frame(&[0xee; 8]);
        frame[index] = byte;
        frame
    };
    for (what, output) in [
        ("text", b"Segmentation fault".to_vec()),
        ("44.1 kHz", with_byte(2, 0x50)),
        ("mono", with_byte(3, 0x40)),
        ("shorter than its header", with_byte(4, 0)),
        ("two frames in one", with_byte(6, 0xfd)),
        ("oversized", adts_frame(&[0xee; 1_537])),
        ("more than the input", adts_frame(&[0xee; 8]).repeat(1_000)),
    ] {
        let mut harness = Harness::new(vec![Behaviour::Hangs(output)]);
        harness.play(0..64).await;
        assert_eq!(harness.audible(), [(14, 64)], "{what}");
        assert_eq!((harness.starts(), harness.running()), (2, 1), "{what}");
    }
}

#[tokio::test(start_paused = true)]
async fn restarts_back_off_until_a_process_is_stable() {
    let mut script = vec![Behaviour::FailsToStart; 7];
    script.push(Behaviour::ExitsAfterPackets(1_501));
    let mut harness = Harness::new(script);
    harness.play(0..2_800).await;
    let starts = harness.encoder.starts.lock().clone();
    let quarter_seconds = starts.windows(2).map(|pair| (pair[1] - pair[0]).as_millis() / 250);
    // The last interval is 30 s of work and the shortest backoff.
    assert_eq!(quarter_seconds.collect::<Vec<_>>(), [1, 2, 4, 8, 16, 32, 32, 121]);
}

#[tokio::test(start_paused = true)]
async fn a_flood_is_bounded_and_the_audio_recovers() {
    let mut harness = Harness::new(Vec::new());
    for number in 0..3_200 {
        harness.push(number);
    }
    harness.wait(ENCODE_TIMEOUT_MAX).await;
    assert_eq!(harness.frames.len(), FRAMES_MAX);
    harness.play(3_200..3_264).await;
    let last = harness.frames.last().unwrap();
    assert_eq!(last.ticks + 1_024, START + 3_264 * 960);
    assert_eq!(last.data[64..], [sample_value(3_263); 960]);
    assert_eq!(harness.starts(), 2);
}

#[tokio::test(start_paused = true)]
async fn racing_timestamps_stop_the_encoder() {
    let mut harness = Harness::new(Vec::new());
    for (seconds, running) in [(0, 1), (9, 1), (18, 1), (27, 1), (36, 0)] {
        harness.push(seconds * 50);
        harness.wait(PACKET_INTERVAL).await;
        assert_eq!(harness.running(), running, "after {seconds} s of audio");
    }
}

#[tokio::test(start_paused = true)]
async fn the_process_runs_from_the_first_packet_until_the_converter_is_dropped() {
    let mut harness = Harness::new(Vec::new());
    harness.wait(PACKET_INTERVAL).await;
    assert_eq!(harness.running(), 0);
    harness.play(0..16).await;
    // A pause in the input is not a stall.
    harness.wait(Duration::from_secs(60)).await;
    assert_eq!((harness.starts(), harness.running()), (1, 1));
    drop(harness.converter);
    sleep(PACKET_INTERVAL).await;
    assert_eq!(Arc::strong_count(&harness.encoder.running), 1);
}
