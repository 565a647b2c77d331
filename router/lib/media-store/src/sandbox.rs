//! Runs ffmpeg and vips on one working directory in the [`media_sandbox`], and measures their disk usage from outside.
//!
//! Failures are classified by their cause. Memory, CPU time and output size depend on the file, so exceeding them is a
//! permanent `too_large`. Wall-clock time depends on the machine's load, so a timeout is transient.

pub(crate) mod streaming;

use crate::ProcessError;
use bytes::Bytes;
use media_sandbox::{FILE_MAX, Sandbox, is_setup_failure};
use std::{
    io,
    os::unix::fs::MetadataExt,
    path::{Path, PathBuf},
    process::ExitStatus,
    sync::atomic::{AtomicBool, Ordering},
    time::Duration,
};
use tokio::{
    io::{AsyncBufReadExt, AsyncRead, AsyncReadExt, BufReader},
    process::Command,
    time,
};

/// Most bytes kept of stderr, and of one line of stdout.
const OUTPUT_BYTES_MAX: u64 = 4_096;
/// How often disk usage is measured, and the fixed cost charged for each directory entry.
const USAGE_POLL_INTERVAL: Duration = Duration::from_millis(500);
const ENTRY_COST_BYTES: u64 = 4_096;
/// Free disk space to preserve. The WAL may share the disk, and stops accepting bids below half of this
/// (`log.low_water_bytes`).
const MIN_FREE_BYTES: u64 = 512 << 20;

/// Resource limits of a sandboxed process, shared by all its threads.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Limits {
    /// CPU time.
    pub(crate) cpu_s: u64,
    /// Wall-clock time.
    pub(crate) timeout: Duration,
    /// Longest time without output. A process that fails to allocate can deadlock without using CPU.
    pub(crate) idle_timeout: Duration,
    /// Address space in bytes. ffmpeg's libraries alone map about 250 MB.
    pub(crate) memory: u64,
    /// Bytes that it may add to its working directory.
    pub(crate) disk_bytes: u64,
}

impl Limits {
    pub(crate) const fn with_cpu_s(cpu_s: u64) -> Limits {
        Limits {
            cpu_s,
            timeout: Duration::from_secs(2 * cpu_s),
            idle_timeout: Duration::from_secs(300),
            memory: 3 << 30,
            disk_bytes: 1 << 30,
        }
    }
}

/// Builds the command that runs `program` in the sandbox, as a background job on the files of `dir`.
fn sandbox_command(dir: &Path, limits: Limits, program: &str, args: &[String]) -> io::Result<Command> {
    let sandbox = Sandbox {
        cpu_s: Some(limits.cpu_s),
        niceness: 10,
        ..Sandbox::with_memory(limits.memory)
    };
    sandbox.batch_command(dir, Path::new(program), args)
}

/// Disk usage of a directory tree in bytes. Stops counting once it exceeds `limit`.
fn disk_usage_blocking(root: PathBuf, limit: u64) -> u64 {
    let (mut dirs, mut sum) = (vec![root], 0);
    while let Some(dir) = dirs.pop() {
        // An unreadable directory could hide any amount of data.
        let Ok(entries) = std::fs::read_dir(dir) else {
            return u64::MAX;
        };
        for entry in entries.flatten() {
            let Ok(metadata) = entry.metadata() else { continue };
            sum += ENTRY_COST_BYTES + metadata.blocks() * 512;
            if sum > limit {
                return sum;
            }
            if metadata.is_dir() {
                dirs.push(entry.path());
            }
        }
    }
    sum
}

async fn disk_usage(dir: &Path, limit: u64) -> u64 {
    let dir = dir.to_owned();
    erased::spawn_blocking(move || disk_usage_blocking(dir, limit))
        .await
        .unwrap_or(u64::MAX)
}

/// Fails unless the disk holding `dir` can take `extra_bytes` and still have `MIN_FREE_BYTES` free.
pub(crate) fn check_free_space(dir: &Path, extra_bytes: u64) -> io::Result<()> {
    let disk = rustix::fs::statvfs(dir)?;
    if disk.f_bavail.saturating_mul(disk.f_frsize) < MIN_FREE_BYTES.saturating_add(extra_bytes) {
        return Err(io::Error::other("not enough free disk space"));
    }
    Ok(())
}

/// Fails if `dir` uses more than `limit` bytes or its disk is nearly full.
async fn check_disk_usage(dir: &Path, limit: u64) -> Result<(), ProcessError> {
    if disk_usage(dir, limit).await > limit {
        return Err(ProcessError::permanent("too_large"));
    }
    check_free_space(dir, 0).map_err(ProcessError::transient)
}

/// Reads stdout to its end, line by line. Long lines are split, because the program may echo file metadata of any
/// length.
async fn read_lines(
    out: impl AsyncRead + Unpin,
    idle_timeout: Duration,
    mut on_line: impl FnMut(&str),
) -> Result<(), ProcessError> {
    let (mut out, mut buffer) = (BufReader::new(out), Vec::new());
    loop {
        let read = time::timeout(
            idle_timeout,
            (&mut out).take(OUTPUT_BYTES_MAX).read_until(b'\n', &mut buffer),
        )
        .await;
        match read {
            Ok(Ok(1..)) => on_line(String::from_utf8_lossy(&buffer).trim_end_matches('\n')),
            Ok(_) => return Ok(()),
            Err(_) => return Err(ProcessError::permanent("damaged")),
        }
        buffer.clear();
    }
}

/// Returns the start of stderr. The rest is drained so that the program never blocks on the pipe.
async fn read_stderr(mut err: impl AsyncRead + Unpin) -> Result<String, ProcessError> {
    let mut stderr = Vec::new();
    let read = (&mut err).take(OUTPUT_BYTES_MAX).read_to_end(&mut stderr).await;
    read.map_err(ProcessError::transient)?;
    let rest = tokio::io::copy(&mut err, &mut tokio::io::sink()).await;
    rest.map_err(ProcessError::transient)?;
    Ok(String::from_utf8_lossy(&stderr).into_owned())
}

/// Classifies a failed run as transient or permanent.
fn classify_failure(program: &str, status: ExitStatus, stderr: String) -> ProcessError {
    if is_setup_failure(&stderr) {
        return ProcessError::transient(stderr);
    }
    // Some builds of ffmpeg lack `zscale`, which HDR needs.
    if stderr.contains("No such filter") {
        return ProcessError::transient(format!("{program} lacks a filter that Debian's build has: {stderr}"));
    }
    // The sandbox itself was killed, as happens when the node shuts down.
    if status.code().is_none() {
        return ProcessError::transient(format!("{program} was killed: {status}"));
    }
    tracing::debug!(target: "goods::sandbox", %status, stderr, "{program} rejected the file");
    // `bwrap` exits with 128 + signal. SIGKILL means the CPU limit (or the OOM killer), SIGXFSZ the file size limit.
    let limit_codes = [libc::SIGKILL, libc::SIGXFSZ].map(|signal| Some(128 + signal));
    let is_out_of_memory = stderr.contains("allocate memory") || stderr.contains("out of memory");
    let exceeded_limit = limit_codes.contains(&status.code()) || is_out_of_memory;
    ProcessError::permanent(if exceeded_limit { "too_large" } else { "damaged" })
}

/// Runs `program` in the sandbox with `dir` mounted at `/work`, where the file `in` is read-only. `on_line` receives
/// each line of stdout.
pub(crate) async fn run(
    dir: &Path,
    limits: Limits,
    program: &str,
    args: &[String],
    on_line: impl FnMut(&str),
) -> Result<(), ProcessError> {
    let limit = disk_usage(dir, u64::MAX).await.saturating_add(limits.disk_bytes);
    let child = sandbox_command(dir, limits, program, args).and_then(|mut command| command.spawn());
    let mut child = child.map_err(|error| ProcessError::transient(format!("cannot start the sandbox: {error}")))?;
    let (Some(out), Some(err)) = (child.stdout.take(), child.stderr.take()) else {
        return Err(ProcessError::transient("the sandbox has no stdout or stderr pipe"));
    };
    let finished = async {
        let status = async { child.wait().await.map_err(ProcessError::transient) };
        tokio::try_join!(read_lines(out, limits.idle_timeout, on_line), read_stderr(err), status)
    };
    let disk_watchdog = async {
        loop {
            if let Err(failed) = check_disk_usage(dir, limit).await {
                return failed;
            }
            time::sleep(USAGE_POLL_INTERVAL).await;
        }
    };
    let finished = tokio::select! {
        finished = finished => finished,
        failed = disk_watchdog => Err(failed),
        () = time::sleep(limits.timeout) => Err(ProcessError::transient(format!("{program} timed out after {:?}", limits.timeout))),
    };
    let ((), stderr, status) = match finished {
        Ok(finished) => finished,
        Err(failed) => {
            // Wait for it to exit, because the caller deletes its directory next.
            let _ = child.kill().await;
            return Err(failed);
        }
    };
    // On a full disk ffmpeg may truncate its output and still exit with 0.
    check_disk_usage(dir, limit).await?;
    if !status.success() {
        return Err(classify_failure(program, status, stderr));
    }
    Ok(())
}

/// Reads a file written by the sandbox. Accepts only regular files of bounded size, because a compromised process could
/// have left a symlink to a host file or an endless device.
pub(crate) async fn read_output(file: &Path) -> Result<Bytes, ProcessError> {
    let damaged = |_| ProcessError::permanent("damaged");
    let metadata = tokio::fs::symlink_metadata(file).await.map_err(damaged)?;
    if !metadata.is_file() || metadata.len() > FILE_MAX {
        return Err(ProcessError::permanent("damaged"));
    }
    tokio::fs::read(file)
        .await
        .map(Bytes::from)
        .map_err(ProcessError::transient)
}

/// Why a program did not run in the sandbox.
#[derive(Debug, thiserror::Error)]
pub enum ToolError {
    /// The machine may only be busy, so another attempt can succeed.
    #[error("cannot start the sandbox: timed out")]
    TimedOut,
    /// The sandbox or the program failed, for this reason.
    #[error("{0}")]
    Failed(String),
}

/// A program that the host provides.
pub(crate) struct Tool {
    program: &'static str,
    version_flag: &'static str,
    debian_package: &'static str,
    is_ready: AtomicBool,
}

pub(crate) static FFMPEG: Tool = Tool::new("ffmpeg", "-version", "ffmpeg");
pub(crate) static VIPS: Tool = Tool::new("vips", "--version", "libvips-tools");

impl Tool {
    const fn new(program: &'static str, version_flag: &'static str, debian_package: &'static str) -> Tool {
        Tool {
            program,
            version_flag,
            debian_package,
            is_ready: AtomicBool::new(false),
        }
    }

    /// Like [`Tool::probe`], with the error as a message.
    pub(crate) async fn ready(&self, scratch: &Path) -> Result<(), String> {
        self.probe(scratch).await.map_err(|error| error.to_string())
    }

    /// Checks that the program runs in the sandbox, in a new directory under `scratch`. Success is cached.
    pub(crate) async fn probe(&self, scratch: &Path) -> Result<(), ToolError> {
        if self.is_ready.load(Ordering::Relaxed) {
            return Ok(());
        }
        let limits = Limits::with_cpu_s(10);
        let probe = async {
            let dir = tempfile::tempdir_in(scratch)?;
            let version = [self.version_flag.to_owned()];
            sandbox_command(dir.path(), limits, self.program, &version)?
                .output()
                .await
        };
        let output = match time::timeout(limits.timeout, probe).await {
            Ok(output) => output.map_err(|error| ToolError::Failed(format!("cannot start the sandbox: {error}")))?,
            Err(_) => return Err(ToolError::TimedOut),
        };
        if !output.status.success() {
            return Err(ToolError::Failed(format!(
                "cannot run {} in the sandbox (it needs the Debian packages {} and bubblewrap): {}",
                self.program,
                self.debian_package,
                String::from_utf8_lossy(&output.stderr).trim_end()
            )));
        }
        self.is_ready.store(true, Ordering::Relaxed);
        Ok(())
    }
}

#[cfg(test)]
mod tests;
