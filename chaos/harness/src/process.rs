//! Child processes of a benchmark, controlled by a line protocol on stdin and stdout.
//!
//! No child outlives the harness: `Drop` kills it, and the parent-death signal covers a crash. Start children on the
//! main thread, because the kernel ties that signal to the spawning thread.

use anyhow::{Context as _, Result, bail};
use rustix::process::{Resource, getrlimit, setrlimit};
use std::{ffi::OsStr, process::Stdio, time::Duration};
use tokio::{
    io::{AsyncBufReadExt as _, BufReader, Lines},
    process::{Child, ChildStdin, ChildStdout, Command},
};

/// A command whose process is killed on drop and, if `setpriv` (util-linux) is installed, when this process dies.
pub fn supervised_command(program: impl AsRef<OsStr>) -> Command {
    let path = std::env::var_os("PATH").unwrap_or_default();
    let has_setpriv = std::env::split_paths(&path).any(|dir| dir.join("setpriv").is_file());
    let mut command = if has_setpriv {
        let mut command = Command::new("setpriv");
        command.args(["--pdeathsig", "KILL", "--"]).arg(program);
        command
    } else {
        Command::new(program)
    };
    command.stdin(Stdio::null()).kill_on_drop(true);
    command
}

/// Raises this process's limit of open files to the hard limit, and returns it.
pub fn raise_open_file_limit() -> Result<u64> {
    let mut limit = getrlimit(Resource::Nofile);
    limit.current = limit.maximum;
    setrlimit(Resource::Nofile, limit)?;
    Ok(limit.current.unwrap_or(u64::MAX))
}

/// A child process that exchanges one message per line.
pub struct LineProcess {
    /// The process.
    pub child: Child,
    stdin: Option<ChildStdin>,
    lines: Lines<BufReader<ChildStdout>>,
}

impl LineProcess {
    /// Spawns `command`. Its stdin must be piped for `send` to work.
    pub fn start(mut command: Command) -> Result<LineProcess> {
        let name = format!("{:?}", command.as_std().get_program());
        let mut child = command.stdout(Stdio::piped()).spawn().context(name)?;
        let lines = BufReader::new(child.stdout.take().context("the child has no stdout")?).lines();
        let stdin = child.stdin.take();
        Ok(LineProcess { child, stdin, lines })
    }

    /// The process id. Fails once the process has been reaped.
    pub fn pid(&self) -> Result<u32> {
        self.child.id().context("the child process has already exited")
    }

    /// Reads the next line.
    pub async fn line(&mut self, timeout: Duration) -> Result<String> {
        let line = tokio::time::timeout(timeout, self.lines.next_line()).await;
        let line = line.with_context(|| format!("the child process printed nothing for {timeout:?}"))??;
        line.context("the child process exited without output")
    }

    /// Reads the next line and fails unless it equals `expected`.
    pub async fn expect(&mut self, expected: &str, timeout: Duration) -> Result<()> {
        match self
            .line(timeout)
            .await
            .with_context(|| format!("waiting for `{expected}`"))?
        {
            line if line == expected => Ok(()),
            line => bail!("`{expected}` was expected, not `{line}`"),
        }
    }

    /// Writes a line to the child's stdin.
    pub async fn send(&mut self, line: &str) -> Result<()> {
        use tokio::io::AsyncWriteExt as _;
        let stdin = self.stdin.as_mut().context("the child's stdin is not piped")?;
        Ok(stdin.write_all(format!("{line}\n").as_bytes()).await?)
    }
}
