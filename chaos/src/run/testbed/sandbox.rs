//! Runs a plan in private network, mount and PID namespaces.
//!
//! The harness starts itself again as process 1 of those namespaces. However it ends, the kernel then removes every
//! process, link, firewall rule, mount and loop device of the run.

use anyhow::{Context as _, Result, ensure};
use judge::check::Status;
use std::{
    ffi::OsStr,
    io::Write as _,
    path::Path,
    process::{Command, Stdio},
};

/// Set for the harness inside the sandbox.
const MARKER: &str = "CHAOS_SANDBOX";

pub(crate) fn is_inside() -> bool {
    std::env::var_os(MARKER).is_some() && std::process::id() == 1
}

fn unshare() -> Command {
    let mut command = Command::new("setpriv");
    command.args(["--pdeathsig", "KILL", "unshare"]);
    if !rustix::process::geteuid().is_root() {
        command.arg("--map-root-user");
    }
    command.args(["--net", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc"]);
    command
}

/// Fails with the reason if this machine cannot provide a sandbox.
pub(crate) fn check_available() -> Result<()> {
    let probe = "mount -t tmpfs chaos /run && ip netns add probe && ip link add probe type bridge";
    run(unshare().args(["sh", "-c", probe]), "").map(drop)
}

/// Runs this process's command line again inside a sandbox, with `binary` as the node, and returns its verdict.
pub(crate) fn run_inside(binary: &Path) -> Result<Status> {
    let mut command = unshare();
    command.arg(std::env::current_exe()?).args(std::env::args_os().skip(1));
    command.env(MARKER, "1").env("RUSHROOM_BIN", binary);
    let exit = command.status().context("starting the sandbox")?;
    let mut verdicts = [Status::Pass, Status::Fail, Status::Unknown].into_iter();
    let verdict = verdicts.find(|verdict| exit.code() == Some(verdict.code().into()));
    verdict.with_context(|| format!("the sandbox ended with {exit}"))
}

/// Runs a tool with `input` on its stdin, and returns its stdout.
pub(crate) fn run(command: &mut Command, input: &str) -> Result<String> {
    let name = command.get_program().display().to_string();
    command
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped());
    let mut child = command.spawn().with_context(|| format!("starting {name}"))?;
    let written = child.stdin.take().map(|mut stdin| stdin.write_all(input.as_bytes()));
    let output = child.wait_with_output()?;
    let stderr = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "{name} failed: {}", stderr.trim());
    written.transpose()?;
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}

/// Fails unless `program` is on the `PATH`.
pub(crate) fn require(program: impl AsRef<OsStr>, package: &str) -> Result<()> {
    let (path, program) = (std::env::var_os("PATH").unwrap_or_default(), program.as_ref());
    let found = std::env::split_paths(&path).any(|dir| dir.join(program).is_file());
    ensure!(found, "{} is missing; install {package}", program.display());
    Ok(())
}
