//! Finds the program and the cores that the settings name on this machine.

use super::StartError;
use crate::tracks::ToolOptions;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

/// The program that decodes and encodes, and its budget.
#[derive(Clone, Debug)]
pub struct ToolSettings {
    /// A path, or a name on the `PATH`.
    pub ffmpeg: PathBuf,
    /// The cores that all transcoders share. The default is half of them, and 0 turns transcoding off.
    pub transcode_cores: Option<usize>,
    /// The streams that are transcoded at once. The default is one for each of those cores.
    pub transcode_streams: Option<usize>,
    /// Whether streams get a low simulcast layer while the budget allows it.
    pub low_layer: bool,
}

impl ToolSettings {
    pub(crate) fn resolve(&self) -> Result<ToolOptions, StartError> {
        let path = std::env::var_os("PATH").unwrap_or_else(|| "/usr/local/bin:/usr/bin:/bin".into());
        let directories: Vec<PathBuf> = std::env::split_paths(&path).collect();
        let ffmpeg = find_program(&self.ffmpeg, &directories)?;
        // Unlike the affinity mask, this respects a container's CPU quota.
        let usable_cores = std::thread::available_parallelism().map_or(1, usize::from);
        let cores = self.transcode_cores.unwrap_or((usable_cores / 2).max(1));
        let cpus = allowed_cpus().unwrap_or_else(|| (0..usable_cores).collect());
        Ok(ToolOptions {
            ffmpeg,
            transcode_cpus: highest_cpus(&cpus, cores)?,
            transcode_streams: self.transcode_streams.unwrap_or(cores),
            low_layer: self.low_layer,
        })
    }
}

/// Looks a program up as a shell does, and returns its absolute path.
fn find_program(name: &Path, directories: &[PathBuf]) -> Result<PathBuf, StartError> {
    let candidates = if name.components().count() > 1 {
        vec![name.to_path_buf()]
    } else {
        directories.iter().map(|directory| directory.join(name)).collect()
    };
    let is_executable = |file: std::fs::Metadata| file.is_file() && file.permissions().mode() & 0o111 != 0;
    let found = candidates.iter().find(|path| path.metadata().is_ok_and(is_executable));
    let missing = || {
        StartError::Invalid(format!(
            "{} was not found: install ffmpeg, or set WHIP_FFMPEG (in a node, gateway.ffmpeg)",
            name.display()
        ))
    };
    found
        .and_then(|path| std::path::absolute(path).ok())
        .ok_or_else(missing)
}

fn highest_cpus(cpus: &[usize], cores: usize) -> Result<Vec<usize>, StartError> {
    if cores > cpus.len() {
        return Err(StartError::Invalid(format!(
            "GATEWAY_TRANSCODE_CORES (in a node, gateway.transcode_cores) is {cores}, but only {} are available",
            cpus.len()
        )));
    }
    Ok(cpus.iter().rev().take(cores).copied().collect())
}

/// The CPUs that this process may run on, in ascending order.
fn allowed_cpus() -> Option<Vec<usize>> {
    let status = std::fs::read_to_string("/proc/self/status").ok()?;
    let mut cpus = parse_cpu_list(
        status
            .lines()
            .find_map(|line| line.strip_prefix("Cpus_allowed_list:"))?,
    )?;
    // The mask can include CPUs that a virtual machine has not plugged in.
    let online = std::fs::read_to_string("/sys/devices/system/cpu/online").unwrap_or_default();
    if let Some(online) = parse_cpu_list(&online) {
        cpus.retain(|cpu| online.contains(cpu));
    }
    (!cpus.is_empty()).then_some(cpus)
}

/// Parses the list format of cpuset(7), such as `0-3,8`.
fn parse_cpu_list(list: &str) -> Option<Vec<usize>> {
    let mut cpus = Vec::new();
    for range in list.trim().split(',') {
        let (first, last) = range.split_once('-').unwrap_or((range, range));
        cpus.extend(first.parse::<usize>().ok()?..=last.parse::<usize>().ok()?);
    }
    Some(cpus)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn transcoders_get_the_highest_allowed_cpus() {
        let cpus = parse_cpu_list("\t1-3,8\n").unwrap();
        assert_eq!(highest_cpus(&cpus, 2).unwrap(), [8, 3]);
        assert!(highest_cpus(&cpus, 0).unwrap().is_empty());
        assert!(matches!(highest_cpus(&cpus, 5), Err(StartError::Invalid(_))));
    }

    #[test]
    fn only_an_executable_file_is_a_program() {
        let directories = [env!("CARGO_MANIFEST_DIR"), "/bin"].map(PathBuf::from);
        let find = |name: &str| find_program(Path::new(name), &directories).ok();
        for name in ["sh", "/bin/sh"] {
            assert_eq!(find(name), Some(PathBuf::from("/bin/sh")));
        }
        for name in ["Cargo.toml", "fixtures", "./sh", ""] {
            assert_eq!(find(name), None, "{name}");
        }
    }
}
