//! External fault injection: a small disk, slow fsync and a one-way partition.
//!
//! None of it needs support in the node, so scenarios run the production binary. Unlike the disk and network
//! faults of `run::nemesis`, these need no sandbox, loop device or firewall.

use anyhow::{Context as _, Result, ensure};
use std::{
    io::Write as _,
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
};
use tokio::{
    net::{TcpListener, TcpStream},
    sync::watch,
    task::JoinSet,
};

const DISK_BYTES: u64 = 192 << 20;

/// A tmpfs mounted on a node's data directory. Needs root, preferably in a private mount namespace.
pub(super) struct SmallDisk {
    at: PathBuf,
}

impl SmallDisk {
    pub(super) fn mount(at: &Path) -> Result<SmallDisk> {
        std::fs::create_dir_all(at)?;
        let done = Command::new("mount")
            .args(["-t", "tmpfs", "-o", &format!("size={DISK_BYTES}"), "rushroom-alerts"])
            .arg(at)
            .status()
            .context("running mount")?;
        ensure!(
            done.success(),
            "mounting a tmpfs at {} failed: {done} (root is required)",
            at.display()
        );
        Ok(SmallDisk { at: at.into() })
    }

    /// Fills the disk until only `free` bytes remain.
    pub(super) fn fill_until(&self, free: u64) -> Result<()> {
        let mut now = self.free()?;
        let mut filler = std::fs::OpenOptions::new()
            .create(true)
            .append(true)
            .open(self.filler())?;
        let block = vec![0x5a_u8; 64 << 10];
        while now > free {
            let n = block.len().min(usize::try_from(now - free).unwrap_or(usize::MAX));
            match filler.write_all(&block[..n]) {
                Ok(()) => now -= n as u64,
                Err(error) if error.kind() == std::io::ErrorKind::StorageFull => break,
                Err(error) => return Err(error.into()),
            }
        }
        Ok(())
    }

    pub(super) fn free(&self) -> Result<u64> {
        let stat = rustix::fs::statvfs(&self.at)?;
        Ok(stat.f_bavail * stat.f_frsize)
    }

    pub(super) fn clear(&self) -> Result<()> {
        Ok(std::fs::remove_file(self.filler())?)
    }

    fn filler(&self) -> PathBuf {
        self.at.join("filler")
    }
}

impl Drop for SmallDisk {
    fn drop(&mut self) {
        let _ = Command::new("umount").arg("-l").arg(&self.at).status();
    }
}

/// Delays every fdatasync of a process with `strace`, until dropped.
pub(super) struct SlowDisk(Child);

impl SlowDisk {
    pub(super) fn of(pid: u32, delay_ms: u64) -> Result<SlowDisk> {
        let child = Command::new("strace")
            .args(["-f", "-qq", "-o", "/dev/null", "-e", "trace=fdatasync", "-e"])
            .arg(format!("inject=fdatasync:delay_enter={}", delay_ms * 1_000))
            .args(["-p", &pid.to_string()])
            .stdin(Stdio::null())
            .stderr(Stdio::null())
            .spawn()
            .context("starting strace (Debian's package has it)")?;
        Ok(SlowDisk(child))
    }
}

impl Drop for SlowDisk {
    fn drop(&mut self) {
        // SIGTERM lets strace detach cleanly.
        if let Some(pid) = i32::try_from(self.0.id()).ok().and_then(rustix::process::Pid::from_raw) {
            let _ = rustix::process::kill_process(pid, rustix::process::Signal::TERM);
        }
        let _ = self.0.wait();
    }
}

/// A TCP proxy in front of a node. Closing it blocks inbound connections, while the node's outbound ones still work.
pub(super) struct PartitionProxy {
    open: watch::Sender<bool>,
    _tasks: JoinSet<()>,
}

impl PartitionProxy {
    pub(super) async fn open(port: u16, to: String) -> Result<PartitionProxy> {
        let listener = TcpListener::bind(("127.0.0.1", port)).await?;
        let open = watch::channel(true).0;
        let mut tasks = JoinSet::new();
        let state = open.subscribe();
        tasks.spawn(async move {
            let mut connections = JoinSet::new();
            while let Ok((from, _)) = listener.accept().await {
                connections.spawn(forward(from, to.clone(), state.clone()));
                while connections.try_join_next().is_some() {}
            }
        });
        Ok(PartitionProxy { open, _tasks: tasks })
    }

    pub(super) fn set(&self, open: bool) {
        self.open.send_replace(open);
    }
}

async fn forward(mut from: TcpStream, to: String, mut open: watch::Receiver<bool>) {
    if !*open.borrow_and_update() {
        return;
    }
    let Ok(mut upstream) = TcpStream::connect(to).await else {
        return;
    };
    let _ = (from.set_nodelay(true), upstream.set_nodelay(true));
    tokio::select! {
        _ = tokio::io::copy_bidirectional(&mut from, &mut upstream) => {}
        _ = open.wait_for(|open| !open) => {}
    }
}
