//! Measures the cores, memory and file descriptors that this process may use.

use rustix::process::{Resource, getrlimit};
use std::path::{Path, PathBuf};

/// Assumed where neither `/proc/meminfo` nor a cgroup gives the memory size.
const FALLBACK_MEMORY_BYTES: u64 = 4 << 30;

/// The resources from which default limits are derived.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Resources {
    /// Respects the CPU affinity and the cgroup's quota.
    pub(super) cores: u64,
    pub(super) memory_bytes: u64,
    pub(super) open_files: u64,
}

impl Resources {
    pub(super) fn measure() -> Resources {
        Resources {
            cores: std::thread::available_parallelism().map_or(1, |cores| cores.get() as u64),
            memory_bytes: memory_bytes(|path| std::fs::read_to_string(path).ok()).unwrap_or(FALLBACK_MEMORY_BYTES),
            open_files: getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX),
        }
    }
}

/// The smallest of the machine's memory and the limits of this process's cgroup and its ancestors.
fn memory_bytes(read: impl Fn(&Path) -> Option<String>) -> Option<u64> {
    let meminfo = read(Path::new("/proc/meminfo")).unwrap_or_default();
    let total = meminfo.lines().find_map(|line| line.strip_prefix("MemTotal:"));
    let total_kib = total.and_then(|text| text.split_whitespace().next()?.parse::<u64>().ok());
    let cgroups = read(Path::new("/proc/self/cgroup")).unwrap_or_default();
    // An unlimited cgroup reads `max` (v2) or a huge number (v1).
    let limits = cgroups
        .lines()
        .flat_map(limit_files)
        .filter_map(|file| read(&file)?.trim().parse::<u64>().ok());
    limits.chain(total_kib.map(|kib| kib.saturating_mul(1024))).min()
}

/// The memory limit files for one line of `/proc/self/cgroup`, up to the root. A container may see its own cgroup as
/// the root, whatever the path says.
fn limit_files(line: &str) -> Vec<PathBuf> {
    let Some((controllers, path)) = line.split_once(':').and_then(|(_, rest)| rest.split_once(':')) else {
        return Vec::new();
    };
    let (mount, file) = match controllers {
        "" => ("/sys/fs/cgroup", "memory.max"),
        v1 if v1.split(',').any(|name| name == "memory") => ("/sys/fs/cgroup/memory", "memory.limit_in_bytes"),
        _ => return Vec::new(),
    };
    let groups = Path::new(path.trim_start_matches('/')).ancestors();
    groups.map(|group| Path::new(mount).join(group).join(file)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    const MEMINFO: (&str, &str) = ("/proc/meminfo", "MemTotal:        8000 kB\nMemFree:  10 kB\n");

    fn memory_with(files: &[(&str, &str)]) -> Option<u64> {
        memory_bytes(|path| {
            let found = files.iter().find(|(name, _)| Path::new(name) == path);
            found.map(|(_, text)| (*text).to_owned())
        })
    }

    #[test]
    fn memory_is_the_tightest_of_the_machine_and_its_cgroups() {
        assert_eq!(memory_with(&[]), None);
        assert_eq!(memory_with(&[MEMINFO]), Some(8_192_000));
        let v2 = ("/proc/self/cgroup", "0::/pods/one\n");
        let unlimited = ("/sys/fs/cgroup/pods/one/memory.max", "max\n");
        assert_eq!(memory_with(&[MEMINFO, v2, unlimited]), Some(8_192_000));
        let parent = ("/sys/fs/cgroup/pods/memory.max", "5000\n");
        assert_eq!(memory_with(&[MEMINFO, v2, unlimited, parent]), Some(5_000));
        let v1 = ("/proc/self/cgroup", "5:cpu,cpuacct:/x\n4:memory:/docker/abc\n");
        let root = "/sys/fs/cgroup/memory/memory.limit_in_bytes";
        assert_eq!(memory_with(&[MEMINFO, v1, (root, "7000\n")]), Some(7_000));
        let huge = (root, "9223372036854771712\n");
        assert_eq!(memory_with(&[MEMINFO, v1, huge]), Some(8_192_000));
    }
}
