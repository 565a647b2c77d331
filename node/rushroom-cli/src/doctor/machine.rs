//! Checks this machine: the data disk, the kernel's limits and the media sandbox.

use super::Finding;
use rushroom_app::limits::Limits;
use rushroom_app::raise_open_file_limit;
use rushroom_config::Config;
use rustix::process::{Resource, geteuid, getrlimit};
use std::fs::File;
use std::io;
use std::os::unix::fs::{FileExt as _, MetadataExt as _};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

const FSYNC_SAMPLES: u64 = 200;
const FSYNC_TIME_MAX: Duration = Duration::from_secs(2);
const BLOCK_BYTES: usize = 4_096;
/// Every bid waits for an fsync. etcd recommends the same bound for the 99th percentile.
const FSYNC_P99_MAX: Duration = Duration::from_millis(10);
const OPEN_FILES_MIN: u64 = 65_536;
const BACKLOG_MIN: u64 = 4_096;
/// Enabled by default in Ubuntu 24.04.
const APPARMOR_RESTRICTION: &str = "kernel.apparmor_restrict_unprivileged_userns";
/// `TMPFS_MAGIC` and `RAMFS_MAGIC`.
const MEMORY_FILE_SYSTEMS: [i128; 2] = [0x0102_1994, 0x8584_58f6];

pub(super) fn check(config: &Config) -> Vec<Finding> {
    let mut findings = Vec::new();
    if config.node_roles.shard || config.is_set("node.dir") {
        let dir = config.node_dir.display();
        let fix = "give the node's user a writable node.dir, and run this command as that user";
        let failed = |error: io::Error| vec![Finding::failed("disk", format!("cannot write to {dir}: {error}"), fix)];
        findings.extend(disk(config).unwrap_or_else(failed));
    }
    findings.push(open_files(config));
    let backlog = u64::from(config.listen_backlog).min(BACKLOG_MIN);
    findings.extend(sysctl(
        "net.core.somaxconn",
        backlog,
        "clients of a failed node reconnect slowly",
    ));
    if config.node_roles.sfu {
        let buffer = sfu::Options::default().socket_buffer as u64;
        for name in ["net.core.rmem_max", "net.core.wmem_max"] {
            findings.extend(sysctl(name, buffer, "bursts of video packets are dropped"));
        }
    }
    findings
}

/// The directory itself, or else its nearest parent. Creating it here could give it the wrong owner.
pub(super) fn nearest_existing(dir: &Path) -> io::Result<PathBuf> {
    let dir = std::path::absolute(dir)?;
    let existing = dir.ancestors().find(|path| path.exists());
    Ok(existing.unwrap_or(Path::new("/")).to_owned())
}

fn disk(config: &Config) -> io::Result<Vec<Finding>> {
    let dir = nearest_existing(&config.node_dir)?;
    let file = tempfile::tempfile_in(&dir)?;
    let space = rustix::fs::statvfs(&dir)?;
    let free = space.f_bavail.saturating_mul(space.f_frsize);
    let message = format!("{} is writable, with {} MiB free", dir.display(), free >> 20);
    let mut findings = vec![
        Finding::ok("disk", message)
            .warn_if(
                free < config.items_free_bytes,
                "add space: uploads are refused below items.free_bytes",
            )
            .fail_if(
                free < config.log_low_water_bytes,
                "add space: the disk counts as full below log.low_water_bytes",
            ),
    ];
    if geteuid().is_root() && config.node_dir.metadata().is_ok_and(|metadata| metadata.uid() != 0) {
        let message = "node.dir belongs to another user, and checks as root miss permission errors";
        findings.push(Finding::warning(
            "user",
            message,
            "run `sudo -u rushroom rushroom doctor`",
        ));
    }
    if !config.node_roles.shard {
        return Ok(findings);
    }
    if MEMORY_FILE_SYSTEMS.contains(&i128::from(rustix::fs::statfs(&dir)?.f_type)) {
        let message = "node.dir is in memory, so a reboot loses acknowledged bids";
        findings.push(Finding::warning(
            "disk",
            message,
            "set node.dir to a directory on a disk",
        ));
    }
    findings.push(judge_fsync(
        measure_fsync(&file)?,
        Duration::from_millis(config.log_stall_ms),
    ));
    Ok(findings)
}

/// Times small sequential writes with `fdatasync` into an allocated file, as the WAL makes them.
fn measure_fsync(file: &File) -> io::Result<Vec<Duration>> {
    file.write_all_at(&vec![0; BLOCK_BYTES * FSYNC_SAMPLES as usize], 0)?;
    file.sync_all()?;
    let (started, mut samples) = (Instant::now(), Vec::new());
    for index in 0..FSYNC_SAMPLES {
        let before = Instant::now();
        file.write_all_at(&[1; BLOCK_BYTES], index * BLOCK_BYTES as u64)?;
        file.sync_data()?;
        samples.push(before.elapsed());
        if started.elapsed() > FSYNC_TIME_MAX {
            break;
        }
    }
    Ok(samples)
}

fn judge_fsync(mut samples: Vec<Duration>, stall: Duration) -> Finding {
    samples.sort();
    let percentile = |p: usize| samples.get(samples.len() * p / 100).copied().unwrap_or_default();
    let (p50, p99) = (percentile(50), percentile(99));
    let fix = "every bid waits for an fsync: put node.dir on a local SSD that nothing else keeps busy";
    Finding::ok(
        "fsync",
        format!("p50 {p50:.1?}, p99 {p99:.1?} over {} writes", samples.len()),
    )
    .warn_if(p99 > FSYNC_P99_MAX, fix)
    .fail_if(p50 >= stall, fix)
}

fn open_files(config: &Config) -> Finding {
    raise_open_file_limit();
    let limit = getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX);
    let sockets = Limits::of(config).sockets;
    let fix = format!("raise the hard limit (`ulimit -Hn`) to {OPEN_FILES_MIN} or more; the systemd unit sets its own");
    Finding::ok(
        "open files",
        format!("the limit is {limit}, and the node accepts {sockets} WebSockets"),
    )
    .warn_if(limit < OPEN_FILES_MIN || sockets < config.limits_sockets, fix)
}

/// `None` if the kernel lacks the setting, or hides it, as some do inside a network namespace.
fn read_sysctl(name: &str) -> Option<u64> {
    let text = std::fs::read_to_string(format!("/proc/sys/{}", name.replace('.', "/"))).ok()?;
    text.trim().parse().ok()
}

fn sysctl(name: &str, wanted: u64, effect: &str) -> Option<Finding> {
    let value = read_sysctl(name)?;
    let fix = format!("set {name}={wanted} in /etc/sysctl.d, or {effect}");
    Some(Finding::ok("kernel", format!("{name} is {value}")).warn_if(value < wanted, fix))
}

pub(super) async fn check_sandbox(config: &Config) -> Vec<Finding> {
    let has_item_media = config.node_roles.shard || config.node_roles.edge;
    let finding = |(tool, result): (&str, Result<(), String>)| match result {
        Ok(()) => Finding::ok("sandbox", format!("{tool} runs in the sandbox")),
        Err(why) => {
            let apparmor_label = std::fs::read_to_string("/proc/self/attr/current").unwrap_or_default();
            let fix = sandbox_fix(&why, read_sysctl, apparmor_label.trim());
            let effects = [
                has_item_media.then_some("item videos and HEIC photos fail"),
                (config.node_roles.sfu && tool == "ffmpeg")
                    .then_some("HLS audio stays Opus, which Safari may not play"),
            ];
            let effects: Vec<&str> = effects.into_iter().flatten().collect();
            Finding::warning("sandbox", why, format!("{fix}, or {}", effects.join(" and ")))
        }
    };
    let scratch = nearest_existing(&config.node_dir).ok();
    // A stateless node without `node.dir` works in a temporary directory.
    let scratch = scratch.filter(|_| config.node_roles.shard || config.is_set("node.dir"));
    let scratch = scratch.unwrap_or_else(std::env::temp_dir);
    let tools = Box::pin(media_store::check_tools(&scratch)).await.into_iter();
    let needed = tools.filter(|(tool, _)| has_item_media || *tool == "ffmpeg");
    needed.map(finding).collect()
}

/// The remedy for the sandbox error `why`. It names the kernel setting that forbids user namespaces, if one does.
fn sandbox_fix(why: &str, sysctl: impl Fn(&str) -> Option<u64>, apparmor_label: &str) -> String {
    let is_namespace_error = why.contains("bwrap: ") && !why.contains("bwrap: execvp");
    if !is_namespace_error {
        return "install the packages".to_owned();
    }
    for name in ["user.max_user_namespaces", "kernel.unprivileged_userns_clone"] {
        if sysctl(name) == Some(0) {
            return format!("{name}=0 forbids user namespaces: raise it in /etc/sysctl.d");
        }
    }
    if sysctl(APPARMOR_RESTRICTION) == Some(1) && apparmor_label == "unconfined" {
        return format!(
            "AppArmor restricts user namespaces ({APPARMOR_RESTRICTION}=1), and no profile covers this program: \
             load the one in share/rushroom/apparmor as docs/operations/deploy.md describes"
        );
    }
    "allow unprivileged user namespaces and, in a container, an unmasked /proc".to_owned()
}

#[cfg(test)]
mod tests {
    use super::super::Status;
    use super::*;

    #[test]
    fn a_sandbox_failure_names_the_setting_that_causes_it() {
        let denied = "bwrap: loopback: Failed RTM_NEWADDR: Operation not permitted";
        let (restricted, allowed) = ((APPARMOR_RESTRICTION, 1), (APPARMOR_RESTRICTION, 0));
        for (why, (setting, value), label, expected) in [
            (denied, restricted, "unconfined", "AppArmor restricts"),
            (denied, restricted, "rushroom (unconfined)", "allow unprivileged"),
            (denied, allowed, "unconfined", "allow unprivileged"),
            (
                denied,
                ("user.max_user_namespaces", 0),
                "",
                "user.max_user_namespaces=0",
            ),
            ("bwrap: execvp vips: No such file", restricted, "unconfined", "install"),
            ("nice: 'bwrap': No such file", restricted, "unconfined", "install"),
        ] {
            let fix = sandbox_fix(why, |name| (name == setting).then_some(value), label);
            assert!(fix.starts_with(expected), "{why} with {setting}={value}: {fix}");
        }
    }

    #[test]
    fn a_slow_tail_warns_and_a_stalled_disk_fails() {
        let status = |usual_ms: u64, slowest_ms: u64| {
            let mut samples = vec![Duration::from_millis(usual_ms); 99];
            samples.insert(0, Duration::from_millis(slowest_ms));
            judge_fsync(samples, Duration::from_secs(1)).status
        };
        assert_eq!(status(1, 9), Status::Ok);
        assert_eq!(status(1, 2_000), Status::Warning);
        assert_eq!(status(1_000, 1_000), Status::Failed);
    }
}
