//! A long-lived sandboxed process that converts stdin to stdout. It can write no file, and has the node's CPU priority.
//!
//! It has no timeouts, because only the caller knows when output is due.

use super::{FFMPEG, Limits, Mode, read_stderr, sandbox_command};
use futures_util::future::BoxFuture;
use std::{io, os::fd::OwnedFd};
use tokio::net::{
    UnixStream,
    unix::{OwnedReadHalf, OwnedWriteHalf},
};

/// Only the limits on CPU time and memory apply. An hour of CPU time converts about a day of audio.
const LIMITS: Limits = Limits {
    memory: 1 << 30,
    ..Limits::with_cpu_s(3_600)
};

/// A running sandboxed process.
pub struct StreamingProcess {
    /// Its stdin.
    pub input: OwnedWriteHalf,
    /// Its stdout.
    pub output: OwnedReadHalf,
    /// Completes with the exit status and the start of stderr. It must be polled, because it drains stderr. Dropping it
    /// kills the process.
    pub exit: BoxFuture<'static, String>,
}

/// Starts ffmpeg in the sandbox, to read from `pipe:0` and write to `pipe:1`.
///
/// # Errors
/// If no process can be created. A failure to set up the sandbox is reported by [`StreamingProcess::exit`].
pub fn spawn_ffmpeg(args: &[String]) -> io::Result<StreamingProcess> {
    spawn(FFMPEG.program, args)
}

pub(super) fn spawn(program: &str, args: &[String]) -> io::Result<StreamingProcess> {
    let (ours, theirs) = std::os::unix::net::UnixStream::pair()?;
    ours.set_nonblocking(true)?;
    let (output, input) = UnixStream::from_std(ours)?.into_split();
    let mut child = sandbox_command(Mode::Streaming, LIMITS, program, args)?
        .stdout(OwnedFd::from(theirs))
        .spawn()?;
    let stderr = child.stderr.take();
    let stderr = stderr.ok_or_else(|| io::Error::other("the sandbox has no stderr pipe"))?;
    let exit = Box::pin(async move {
        let (status, stderr) = tokio::join!(child.wait(), read_stderr(stderr));
        let status = status.map_or_else(|error| error.to_string(), |status| status.to_string());
        // Debug formatting escapes the control characters of untrusted text.
        format!("{status}, stderr {:?}", stderr.unwrap_or_default().trim_end())
    });
    Ok(StreamingProcess { input, output, exit })
}
