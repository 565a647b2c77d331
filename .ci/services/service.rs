//! Runs an external service for a test, using the script of the same name in this directory.
//!
//! Several crates include this file in their tests with `#[path]`.

#![allow(
    dead_code,
    unreachable_pub,
    clippy::unwrap_used,
    reason = "shared by tests that each use only part of it"
)]

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
    process::Command,
};

/// A running service. Dropping it stops the service.
pub struct Service {
    script: PathBuf,
    dir: PathBuf,
    exports: BTreeMap<String, String>,
}

impl Service {
    /// Starts the service `name` with its state in `dir` and `settings` as environment variables.
    pub fn start(name: &str, dir: &Path, settings: &[(&str, &str)]) -> Service {
        let above = Path::new(env!("CARGO_MANIFEST_DIR")).ancestors();
        let mut scripts = above.map(|dir| dir.join(".ci/services").join(name));
        let script = scripts.find(|script| script.exists()).unwrap();
        let started = Command::new(&script)
            .arg("start")
            .arg(dir)
            .envs(settings.iter().copied())
            .output()
            .unwrap();
        assert!(started.status.success(), "{}", String::from_utf8_lossy(&started.stderr));
        let text = String::from_utf8(started.stdout).unwrap();
        let line = |line: &str| {
            let (name, value) = line.strip_prefix("export RUSHROOM_TEST_")?.split_once('=')?;
            Some((name.to_owned(), value.trim_matches(['\'', '"']).to_owned()))
        };
        Service {
            script,
            dir: dir.to_owned(),
            exports: text.lines().filter_map(line).collect(),
        }
    }

    /// A variable that the start script exported. `REDIS` reads `RUSHROOM_TEST_REDIS`.
    pub fn variable(&self, name: &str) -> &str {
        &self.exports[name]
    }

    /// The ids of the service's processes, by name.
    pub(crate) fn pids(&self) -> BTreeMap<String, i32> {
        let run = self.dir.join(self.script.file_name().unwrap());
        let files = std::fs::read_dir(run)
            .into_iter()
            .flatten()
            .flatten()
            .map(|entry| entry.path());
        let pid = |path: PathBuf| {
            let text = std::fs::read_to_string(&path).ok()?;
            let name = path.file_name()?.to_str()?.strip_suffix(".pid")?.to_owned();
            Some((name, text.split(' ').next()?.parse().ok()?))
        };
        files.filter_map(pid).collect()
    }

    /// Sends a signal to all of the service's processes.
    pub(crate) fn signal(&self, signal: &str) {
        let pids = self.pids().into_values().map(|pid| pid.to_string());
        let sent = Command::new("kill")
            .arg(format!("-{signal}"))
            .args(pids)
            .status()
            .unwrap();
        assert!(sent.success(), "kill -{signal}");
    }

    /// Restarts killed processes with the same state and ports.
    pub(crate) fn restart(&self) {
        let started = Command::new(&self.script).arg("start").arg(&self.dir).output().unwrap();
        assert!(started.status.success(), "{}", String::from_utf8_lossy(&started.stderr));
    }
}

impl Drop for Service {
    fn drop(&mut self) {
        // A process suspended with `STOP` would not react to the stop script.
        let _ = Command::new("kill")
            .arg("-CONT")
            .args(self.pids().values().map(i32::to_string))
            .status();
        let _ = Command::new(&self.script).arg("stop").arg(&self.dir).output();
    }
}
