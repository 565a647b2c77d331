//! Controls the external services that the scripts in `.ci/services` run.

use anyhow::{Context as _, Result, ensure};
use rustix::process::{Pid, Signal, kill_process};
use std::{
    fs,
    path::{Path, PathBuf},
    process::{Command, Stdio},
};

/// An external service, identified by its directory of pid files.
#[derive(Clone)]
pub struct Service {
    /// The name of its script.
    pub name: &'static str,
    dir: PathBuf,
}

impl Service {
    /// Refers to the service `name` whose state is in `dir`, without starting it.
    pub fn new(name: &'static str, dir: &Path) -> Service {
        Service { name, dir: dir.into() }
    }

    /// Sends a signal to each of its processes.
    pub fn signal(&self, signal: Signal) -> Result<()> {
        let run = self.dir.join(self.name);
        let files = fs::read_dir(&run).with_context(|| format!("{}: was it started by .ci/full?", run.display()))?;
        let mut sent = 0;
        for file in files {
            let path = file?.path();
            if path.extension().is_some_and(|extension| extension == "pid") {
                let text = fs::read_to_string(&path)?;
                let pid = text.split(' ').next().and_then(|pid| pid.parse().ok());
                kill_process(pid.and_then(Pid::from_raw).context("no process id")?, signal)?;
                sent += 1;
            }
        }
        ensure!(sent > 0, "{} is not running", self.name);
        Ok(())
    }

    /// The command that installs, starts or stops the service.
    pub fn script(&self, verb: &str) -> Command {
        let scripts = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../.ci/services");
        let mut command = Command::new(scripts.join(self.name));
        command.arg(verb).arg(&self.dir);
        command
    }

    /// Restarts the service with its existing state, and waits until it is up.
    pub async fn restart(&self) -> Result<()> {
        let (mut command, name) = (self.script("start"), self.name);
        command.stdout(Stdio::null());
        let status = tokio::task::spawn_blocking(move || command.status()).await??;
        ensure!(status.success(), "{name} failed to restart");
        Ok(())
    }
}
