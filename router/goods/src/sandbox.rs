//! Where ffmpeg runs: one process that sees the system's programs, one folder, and nothing else.
//!
//! `bwrap` (bubblewrap) gives it namespaces of its own, so there is no network and no other process, and a file system with only what is named
//! here, of which it can write its folder and nothing beside. `prlimit` bounds its memory, its work and its files. Bounds like those are for each
//! process, and it can't make another (`filter`): so they bound all that runs in there. What it leaves in its folder is weighed from outside. It ends
//! with this process.
//!
//! **Whose fault it is** decides what its seller is told. Memory, work and files are as much as a file asks for, on any machine: more than its bounds
//! is `too_large`, for good. Time by the clock is the machine's: who has had too little of it is tried again.

mod seccomp;

use crate::Failed;
use bytes::Bytes;
use std::{
    io::{self, Write},
    os::unix::fs::MetadataExt,
    path::{Path, PathBuf},
    process::{ExitStatus, Stdio},
    sync::atomic::{AtomicBool, Ordering},
    time::Duration,
};
use tokio::{
    io::{AsyncBufReadExt, AsyncRead, AsyncReadExt, BufReader},
    process::Command,
    task, time,
};

/// Largest file that comes out of a cage.
const FILE_MAX: u64 = 64 << 20;
/// Files that it may have open: each takes memory of the kernel's, a pipe up to a megabyte.
const OPEN_MAX: u64 = 64;
/// Longest words of a program that failed, and longest line of one that works.
const WORDS: u64 = 4_096;
/// Between two looks at what lies in its folder, and what each name in there weighs at least.
const WEIGHED: Duration = Duration::from_millis(500);
const NAME: u64 = 4_096;
/// What is left free of a disk, bytes. The log of bids may lie there, too: it takes none while less than half of this is free
/// (`log.low_water_bytes`).
const FREE: u64 = 512 << 20;
/// What it sees of the system, if that is there: programs, their libraries, and where those are found.
const SEEN: [&str; 6] = [
    "/usr",
    "/lib",
    "/lib64",
    "/bin",
    "/etc/alternatives",
    "/etc/ld.so.cache",
];

/// What a program may take, with all its threads.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Bounds {
    /// Seconds of processors.
    pub(crate) work_s: u64,
    /// Until it is done, by the clock.
    pub(crate) longest: Duration,
    /// Without a word. One that fails to get memory may wait for itself, for ever and at rest.
    pub(crate) silent: Duration,
    /// Address space, bytes. Its libraries alone are a quarter of a gigabyte.
    pub(crate) memory: u64,
    /// All that it leaves in its folder, bytes.
    pub(crate) folder: u64,
}

impl Bounds {
    pub(crate) const fn of(work_s: u64) -> Bounds {
        Bounds {
            work_s,
            longest: Duration::from_secs(2 * work_s),
            silent: Duration::from_secs(300),
            memory: 3 << 30,
            folder: 1 << 30,
        }
    }
}

/// What starts a program that sees the folder `dir` as `/work`, and little else.
fn caged(dir: &Path, bounds: Bounds, program: &str, args: &[String]) -> io::Result<Command> {
    // Of what a child is given only its input is sure to get there: a shell puts it where `bwrap` looks for it. The program itself hears nothing.
    let (filter, mut to) = io::pipe()?;
    to.write_all(&seccomp::program())?;
    let mut command = Command::new("sh");
    command
        .args(["-c", "exec \"$@\" 3<&0 </dev/null", "sh", "prlimit"])
        .args([
            format!("--as={}", bounds.memory),
            format!("--fsize={FILE_MAX}"),
            format!("--cpu={}", bounds.work_s),
            format!("--nofile={OPEN_MAX}"),
            "--core=0".into(),
        ])
        .args(["nice", "-n", "10", "bwrap", "--seccomp", "3"])
        .args(["--unshare-all", "--die-with-parent", "--new-session"])
        .args(["--clearenv", "--cap-drop", "ALL"]);
    for path in SEEN {
        command.args(["--ro-bind-try", path, path]);
    }
    command
        .args(["--proc", "/proc", "--dev", "/dev", "--bind"])
        .arg(dir)
        .args(["/work", "--ro-bind-try"])
        .arg(dir.join("in"))
        .arg("/work/in")
        // Both lie in memory, and may grow to half of the machine's.
        .args(["--remount-ro", "/dev", "--remount-ro", "/"])
        .args(["--chdir", "/work", "--setenv", "PATH", "/usr/bin:/bin", "--", program])
        .args(args)
        .stdin(filter)
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .kill_on_drop(true);
    Ok(command)
}

/// What lies in a folder, bytes on its disk; counted up to `most`, or a little more.
fn weigh(folder: PathBuf, most: u64) -> u64 {
    let (mut folders, mut sum) = (vec![folder], 0);
    while let Some(folder) = folders.pop() {
        // One that can't be looked into hides something.
        let Ok(entries) = std::fs::read_dir(folder) else {
            return u64::MAX;
        };
        for entry in entries.flatten() {
            let Ok(is) = entry.metadata() else { continue };
            sum += NAME + is.blocks() * 512;
            if sum > most {
                return sum;
            }
            if is.is_dir() {
                folders.push(entry.path());
            }
        }
    }
    sum
}

async fn weight(dir: &Path, most: u64) -> u64 {
    let dir = dir.to_owned();
    task::spawn_blocking(move || weigh(dir, most)).await.unwrap_or(u64::MAX)
}

/// Fails if a folder's disk can't take so many bytes more.
pub(crate) fn has_room(folder: &Path, more: u64) -> io::Result<()> {
    let disk = rustix::fs::statvfs(folder)?;
    if disk.f_bavail.saturating_mul(disk.f_frsize) < FREE.saturating_add(more) {
        return Err(io::Error::other("the disk is full"));
    }
    Ok(())
}

/// Fails if there is more in a folder than `most` bytes, or no room left around it.
async fn fits(dir: &Path, most: u64) -> Result<(), Failed> {
    if weight(dir, most).await > most {
        return Err(Failed::for_good("too_large"));
    }
    has_room(dir, 0).map_err(Failed::for_now)
}

/// Hears what a program says until it ends, line by line, long ones in parts: files have names and tags of any length, and it may repeat them.
async fn hear(out: impl AsyncRead + Unpin, silent: Duration, mut line: impl FnMut(&str)) -> Result<(), Failed> {
    let (mut out, mut said) = (BufReader::new(out), Vec::new());
    loop {
        let heard = time::timeout(silent, (&mut out).take(WORDS).read_until(b'\n', &mut said)).await;
        match heard {
            Ok(Ok(1..)) => line(String::from_utf8_lossy(&said).trim_end_matches('\n')),
            Ok(_) => return Ok(()),
            Err(_) => return Err(Failed::for_good("damaged")),
        }
        said.clear();
    }
}

/// What it complains of. The first words are worth most; the rest is read so that it needn't wait to be heard.
async fn complaints(mut err: impl AsyncRead + Unpin) -> Result<String, Failed> {
    let mut words = Vec::new();
    let heard = (&mut err).take(WORDS).read_to_end(&mut words).await;
    heard.map_err(Failed::for_now)?;
    let rest = tokio::io::copy(&mut err, &mut tokio::io::sink()).await;
    rest.map_err(Failed::for_now)?;
    Ok(String::from_utf8_lossy(&words).into_owned())
}

/// Why a program failed.
fn why(program: &str, status: ExitStatus, words: String) -> Failed {
    // Who builds the cage speaks first, and says who it is.
    let builders = ["sh:", "prlimit:", "nice:", "bwrap:"];
    if builders.iter().any(|name| words.starts_with(name)) {
        return Failed::for_now(words);
    }
    // Who stops a node stops all that it runs.
    if status.code().is_none() {
        return Failed::for_now(format!("{program} was stopped: {status}"));
    }
    tracing::debug!(%status, words, "{program} can't read a file");
    // By a signal, as `bwrap` tells it: too much work (or a machine without memory), too large a file.
    let past = [libc::SIGKILL, libc::SIGXFSZ].map(|signal| Some(128 + signal));
    let is_past = past.contains(&status.code()) || words.contains("allocate memory");
    Failed::for_good(if is_past { "too_large" } else { "damaged" })
}

/// Runs a program in the folder `dir`, which it sees as `/work`; its file `in` can only be read. `line` hears what it says, line by line.
pub(crate) async fn run(
    dir: &Path,
    bounds: Bounds,
    program: &str,
    args: &[String],
    line: impl FnMut(&str),
) -> Result<(), Failed> {
    let most = weight(dir, u64::MAX).await.saturating_add(bounds.folder);
    let child = caged(dir, bounds, program, args).and_then(|mut command| command.spawn());
    let mut child = child.map_err(|error| Failed::for_now(format!("no cage: {error}")))?;
    let (Some(out), Some(err)) = (child.stdout.take(), child.stderr.take()) else {
        return Err(Failed::for_now("a cage without a sound"));
    };
    let ended = async {
        let status = async { child.wait().await.map_err(Failed::for_now) };
        tokio::try_join!(hear(out, bounds.silent, line), complaints(err), status)
    };
    let overfull = async {
        loop {
            if let Err(failed) = fits(dir, most).await {
                return failed;
            }
            time::sleep(WEIGHED).await;
        }
    };
    let ended = tokio::select! {
        ended = ended => ended,
        failed = overfull => Err(failed),
        () = time::sleep(bounds.longest) => Err(Failed::for_now(format!("{program} has had {:?}", bounds.longest))),
    };
    let ((), words, status) = match ended {
        Ok(ended) => ended,
        Err(failed) => {
            // Its folder is about to be deleted.
            let _ = child.kill().await;
            return Err(failed);
        }
    };
    // Where a disk is full ffmpeg leaves files that are cut off, and may call that a success.
    fits(dir, most).await?;
    if !status.success() {
        return Err(why(program, status, words));
    }
    Ok(())
}

/// A file that was made in there. Whoever took over its maker may have left something else: a link to a file of ours, or what never ends.
pub(crate) async fn brought(file: &Path) -> Result<Bytes, Failed> {
    let damaged = |_| Failed::for_good("damaged");
    let is = tokio::fs::symlink_metadata(file).await.map_err(damaged)?;
    if !is.is_file() || is.len() > FILE_MAX {
        return Err(Failed::for_good("damaged"));
    }
    tokio::fs::read(file).await.map(Bytes::from).map_err(Failed::for_now)
}

/// Fails if this machine has no ffmpeg, or no cage for it. Where it has, that is looked at once.
pub(crate) async fn ready() -> Result<(), String> {
    static READY: AtomicBool = AtomicBool::new(false);
    if READY.load(Ordering::Relaxed) {
        return Ok(());
    }
    let bounds = Bounds::of(10);
    let tried = async {
        let dir = tempfile::tempdir()?;
        let version = ["-version".to_owned()];
        caged(dir.path(), bounds, "ffmpeg", &version)?.output().await
    };
    let ran = match time::timeout(bounds.longest, tried).await {
        Ok(ran) => ran.map_err(|error| format!("no cage: {error}"))?,
        Err(late) => return Err(format!("no cage: {late}")),
    };
    if !ran.status.success() {
        return Err(format!("no ffmpeg in a cage: {}", String::from_utf8_lossy(&ran.stderr)));
    }
    READY.store(true, Ordering::Relaxed);
    Ok(())
}

#[cfg(test)]
mod tests;
