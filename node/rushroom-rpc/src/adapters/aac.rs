//! The HLS packager's AAC encoder: ffmpeg, in the sandbox that also transcodes item videos.

use media_store::ToolError;
use sfu::hls::{AacEncoder, AacPipes};
use std::io;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

const PROBE_RETRY_DELAY: Duration = Duration::from_secs(30);
/// Arguments that meet the requirements of [`AacEncoder`].
const FFMPEG_ARGS: [&str; 5] = [
    "-v error -nostdin -filter_threads 1",
    // By default, ffmpeg may read seconds of input before it writes anything.
    "-probesize 32 -analyzeduration 0 -threads 1 -f ogg -i pipe:0",
    // Inserts silence for packets that do not decode, so that the number of samples still gives the time.
    "-af aresample=async=1:min_hard_comp=0.002:first_pts=0",
    // The built-in encoder's delay is one frame. `bitexact` keeps ffmpeg's version out of the stream.
    "-c:a aac -aac_coder fast -b:a 128k -flags +bitexact",
    "-flush_packets 1 -f adts pipe:1",
];

#[derive(Debug)]
struct SandboxedFfmpeg {
    is_available: AtomicBool,
}

impl AacEncoder for SandboxedFfmpeg {
    fn start(&self) -> io::Result<AacPipes> {
        let args = FFMPEG_ARGS.into_iter().flat_map(str::split_whitespace);
        let args: Vec<String> = args.map(str::to_owned).collect();
        let process = media_store::spawn_ffmpeg(&args)?;
        Ok(AacPipes {
            input: Box::new(process.input),
            output: Box::new(process.output),
            exit: process.exit,
        })
    }

    fn is_available(&self) -> bool {
        self.is_available.load(Ordering::Relaxed)
    }
}

/// Returns the encoder, unless ffmpeg fails in the sandbox. After a timeout, it is unavailable until a probe in
/// the background succeeds. The probes need `scratch`, an existing writable directory.
#[erased::boxed]
pub async fn detect(scratch: &Path) -> Option<Arc<dyn AacEncoder>> {
    let scratch = scratch.to_owned();
    let probe = move || {
        let scratch = scratch.clone();
        async move { media_store::check_ffmpeg(&scratch).await }
    };
    detect_with(probe).await
}

async fn detect_with<F>(mut probe: impl FnMut() -> F + Send + 'static) -> Option<Arc<dyn AacEncoder>>
where
    F: Future<Output = Result<(), ToolError>> + Send + 'static,
{
    let mut outcome = probe().await.inspect_err(log_failure);
    if matches!(outcome, Err(ToolError::Failed(_))) {
        return None;
    }
    let is_available = AtomicBool::new(outcome.is_ok());
    let encoder = Arc::new(SandboxedFfmpeg { is_available });
    let weak = Arc::downgrade(&encoder);
    erased::spawn(async move {
        while matches!(outcome, Err(ToolError::TimedOut)) {
            tokio::time::sleep(PROBE_RETRY_DELAY).await;
            let Some(encoder) = weak.upgrade() else { return };
            outcome = probe().await.inspect_err(log_failure);
            if outcome.is_ok() {
                tracing::info!("ffmpeg runs in the sandbox; new HLS streams have AAC audio");
                encoder.is_available.store(true, Ordering::Relaxed);
            }
        }
    });
    Some(encoder)
}

fn log_failure(error: &ToolError) {
    match error {
        ToolError::TimedOut => {
            tracing::warn!("the ffmpeg probe timed out; HLS audio stays Opus until a retry succeeds");
        }
        // Not a warning: a healthy node may have no sandbox, as in the Helm chart. `rushroom doctor` reports it.
        ToolError::Failed(reason) => tracing::info!(%reason, "HLS audio stays Opus, which Apple devices may not play"),
    }
}

#[cfg(test)]
mod tests {
    use super::{PROBE_RETRY_DELAY, ToolError, detect, detect_with};
    use sfu::hls::{AacConverter, AacFrame};
    use std::future::ready;
    use std::path::Path;
    use std::process::Command;
    use std::time::{Duration, Instant};

    /// Four seconds of Opus in packets of 20 ms and 160 bytes, with a click in the middle of each second.
    const ENCODE_CLICKS: &str = "-f lavfi -i aevalsrc='0.8*exp(-pow((mod(n,48000)-24000)/8,2))':s=48000:d=4 \
        -map 0 -c:a libopus -application lowdelay -vbr off -b:a 64k -f data -";
    /// The click's position in each second of that Opus stream, which includes 120 samples of libopus's delay.
    const CLICK_SAMPLE: usize = 24_120;

    fn ffmpeg(dir: &Path, args: &str) -> Vec<u8> {
        let mut command = Command::new("ffmpeg");
        command.current_dir(dir).args(["-v", "error", "-nostdin"]);
        let output = command.args(args.split_whitespace()).output().unwrap();
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        output.stdout
    }

    /// Decodes frames and returns the position of the highest sample in each of the first three seconds.
    fn click_positions(dir: &Path, frames: &[AacFrame]) -> Vec<usize> {
        let mut adts: Vec<u8> = Vec::new();
        for frame in frames {
            let total = frame.data.len() + 7;
            adts.extend([
                0xff,
                0xf1,
                0x4c,
                0x80,
                (total >> 3) as u8,
                (total << 5) as u8 | 0x1f,
                0xfc,
            ]);
            adts.extend_from_slice(&frame.data);
        }
        std::fs::write(dir.join("out.aac"), adts).unwrap();
        let pcm = ffmpeg(dir, "-f aac -i out.aac -ac 1 -f s16le -");
        let loudest = |second: &[u8]| {
            let level = |index: &usize| i16::from_le_bytes([second[*index * 2], second[*index * 2 + 1]]);
            (0..48_000).max_by_key(level).unwrap()
        };
        pcm.chunks(96_000).take(3).map(loudest).collect()
    }

    #[tokio::test]
    async fn a_missing_sandbox_is_logged_but_is_no_warning() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let logs = tracing_subscriber::fmt().with_writer(file.reopen().unwrap()).finish();
        let _logging = tracing::subscriber::set_default(logs);
        let encoder = detect_with(|| ready(Err(ToolError::Failed("no bwrap".into())))).await;
        assert!(encoder.is_none());
        let logged = std::fs::read_to_string(file.path()).unwrap();
        assert!(logged.contains("INFO") && logged.contains("no bwrap"), "{logged}");
    }

    #[tokio::test(start_paused = true)]
    async fn a_probe_that_times_out_warns_and_is_retried() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let logs = tracing_subscriber::fmt().with_writer(file.reopen().unwrap()).finish();
        let _logging = tracing::subscriber::set_default(logs);
        let mut outcomes = [Err(ToolError::TimedOut), Err(ToolError::TimedOut), Ok(())].into_iter();
        let encoder = detect_with(move || ready(outcomes.next().unwrap())).await.unwrap();
        for is_available in [false, false, true] {
            assert_eq!(encoder.is_available(), is_available);
            tokio::time::sleep(PROBE_RETRY_DELAY + Duration::from_secs(1)).await;
        }
        let logged = std::fs::read_to_string(file.path()).unwrap();
        assert_eq!(logged.matches("WARN").count(), 2, "{logged}");
    }

    #[tokio::test]
    async fn clicks_keep_their_time_through_the_sandboxed_ffmpeg() {
        let dir = tempfile::tempdir().unwrap();
        let encoder = detect(dir.path()).await.unwrap();
        let opus = ffmpeg(dir.path(), ENCODE_CLICKS);
        // With the clock paused, no frame times out on a busy machine.
        tokio::time::pause();
        let mut converter = AacConverter::new(encoder, "lot-1");
        for (number, packet) in (0_u64..160).zip(opus.chunks(160)) {
            match number {
                // Lost packets.
                40..50 => {}
                // A valid duration, but padding that exceeds the packet, so only the decoder rejects it.
                90 => converter.push(number * 960, &[0xfb, 0x41, 0xff, 0xff]),
                _ => converter.push(number * 960, packet),
            }
        }
        // The input is 150 frames and stays open, so this also shows that ffmpeg holds back at most three.
        let mut frames: Vec<AacFrame> = Vec::new();
        let started = Instant::now();
        while frames.len() < 147 {
            assert!(started.elapsed() < Duration::from_secs(60), "{} frames", frames.len());
            // Tokio does not advance a paused clock while a blocking task runs.
            let pause = tokio::task::spawn_blocking(|| std::thread::sleep(Duration::from_millis(10)));
            pause.await.unwrap();
            frames.extend(std::iter::from_fn(|| converter.pop()));
        }
        assert_eq!((frames[0].ticks, frames[146].ticks), (0, 146 * 1_024));
        let clicks = click_positions(dir.path(), &frames);
        let errors: Vec<usize> = clicks.iter().map(|click| click.abs_diff(CLICK_SAMPLE)).collect();
        assert!(matches!(errors[..], [0..=2, 0..=2, 0..=2]), "{clicks:?}");
    }
}
