//! CPU limits for nodes, as a container has them: one cgroup with a CFS bandwidth quota per node, in cgroup v1 or v2.

use anyhow::{Context as _, Result, ensure};
use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
};

const MOUNT: &str = "/sys/fs/cgroup";
/// With the default of 100 ms, the quota itself would pause a node for longer than a heartbeat interval.
const PERIOD_US: u32 = 10_000;
/// The kernel's minimum.
const QUOTA_MIN_US: u32 = 1_000;

#[derive(Clone, Copy, PartialEq, Debug)]
enum Version {
    V1,
    V2,
}

/// A cgroup of this process's own. Dropping it removes the cgroup, so its processes must have exited by then.
pub struct CpuQuota {
    dir: PathBuf,
    version: Version,
}

impl CpuQuota {
    /// Creates a cgroup that may use `cores` of CPU time, such as 0.25.
    pub fn create(cores: f64) -> Result<CpuQuota> {
        CpuQuota::create_under(Path::new(MOUNT), cores)
    }

    fn create_under(mount: &Path, cores: f64) -> Result<CpuQuota> {
        let (parent, version) = cpu_hierarchy(mount)?;
        // Not the process id, which is 1 in every sandbox.
        let dir = parent.join(format!("rushroom-chaos-{:016x}", rand::random::<u64>()));
        fs::create_dir(&dir).with_context(|| {
            let dir = dir.display();
            format!("cannot create the cgroup {dir}; a CPU quota needs root and a writable cgroup file system")
        })?;
        let quota = CpuQuota { dir, version };
        quota.set(Some(cores))?;
        Ok(quota)
    }

    /// Changes the limit. `None` lifts it.
    pub fn set(&self, cores: Option<f64>) -> Result<()> {
        let quota_us = cores.map(|cores| (cores * f64::from(PERIOD_US)).round() as u32);
        ensure!(
            quota_us.is_none_or(|quota_us| quota_us >= QUOTA_MIN_US),
            "a CPU quota must be at least 0.1 cores"
        );
        let quota_or = |unlimited: &str| quota_us.map_or(unlimited.into(), |quota_us| quota_us.to_string());
        match self.version {
            Version::V1 => {
                self.write("cpu.cfs_period_us", &PERIOD_US.to_string())?;
                self.write("cpu.cfs_quota_us", &quota_or("-1"))
            }
            Version::V2 => self.write("cpu.max", &format!("{} {PERIOD_US}", quota_or("max"))),
        }
    }

    /// A command that starts `program` inside the cgroup, so that it sizes its thread pools for the quota.
    pub fn command(&self, program: &Path) -> Command {
        let mut command = Command::new("sh");
        command.args(["-ec", r#"echo $$ > "$0"; exec "$@""#]);
        command.arg(self.dir.join("cgroup.procs")).arg(program);
        command
    }

    fn write(&self, file: &str, value: &str) -> Result<()> {
        let path = self.dir.join(file);
        fs::write(&path, value).with_context(|| format!("writing {value} to {}", path.display()))
    }
}

impl Drop for CpuQuota {
    fn drop(&mut self) {
        if let Err(error) = fs::remove_dir(&self.dir) {
            tracing::warn!(%error, "cannot remove the cgroup {}; remove it with rmdir", self.dir.display());
        }
    }
}

/// The root of the hierarchy that has the CPU controller.
fn cpu_hierarchy(mount: &Path) -> Result<(PathBuf, Version)> {
    if mount.join("cpu/cpu.cfs_quota_us").exists() {
        return Ok((mount.join("cpu"), Version::V1));
    }
    let control = mount.join("cgroup.subtree_control");
    let controllers = fs::read_to_string(&control).unwrap_or_default();
    ensure!(
        controllers.split_whitespace().any(|name| name == "cpu"),
        "a CPU quota needs the cgroup CPU controller: mount it at {}/cpu (v1), or write +cpu to {} (v2)",
        mount.display(),
        control.display()
    );
    Ok((mount.into(), Version::V2))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(quota: &CpuQuota, file: &str) -> String {
        fs::read_to_string(quota.dir.join(file)).unwrap()
    }

    #[test]
    fn each_cgroup_version_gets_its_own_files() {
        let mount = tempfile::tempdir().unwrap();
        let error = CpuQuota::create_under(mount.path(), 0.25).err().unwrap();
        assert!(error.to_string().contains("CPU controller"), "{error}");

        fs::write(mount.path().join("cgroup.subtree_control"), "cpuset cpu io\n").unwrap();
        let v2 = CpuQuota::create_under(mount.path(), 0.25).unwrap();
        assert_eq!(read(&v2, "cpu.max"), "2500 10000");
        v2.set(None).unwrap();
        assert_eq!(read(&v2, "cpu.max"), "max 10000");
        assert!(v2.set(Some(0.05)).is_err());

        fs::create_dir(mount.path().join("cpu")).unwrap();
        fs::write(mount.path().join("cpu/cpu.cfs_quota_us"), "-1").unwrap();
        let v1 = CpuQuota::create_under(mount.path(), 0.5).unwrap();
        assert_eq!(read(&v1, "cpu.cfs_quota_us"), "5000");
        assert_eq!(read(&v1, "cpu.cfs_period_us"), "10000");
        v1.set(None).unwrap();
        assert_eq!(read(&v1, "cpu.cfs_quota_us"), "-1");
    }
}
