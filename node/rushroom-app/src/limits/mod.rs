//! The node's capacity limits. Each is a setting, or is derived from cores, memory and the open-file limit.
//!
//! A derived limit is the tightest of its bounds. WebSockets may fill half of the memory, video viewers and publishers
//! a quarter each, and HTTP connections an eighth, on the assumption that they do not all peak together.

mod resources;

use resources::Resources;
use rushroom_config::Config;
use rushroom_metrics as metrics;
use std::sync::LazyLock;

/// Memory budgets, including kernel buffers.
const SOCKET_BYTES: u64 = 32 << 10;
const CONNECTION_BYTES: u64 = 64 << 10;
const VIEWER_BYTES: u64 = 128 << 10;
const PUBLISHER_BYTES: u64 = 8 << 20;

const SOCKETS_PER_CORE: u64 = 20_000;
const CONNECTIONS_PER_CORE: u64 = 2_000;
const VIEWERS_PER_CORE: u64 = 500;
const PUBLISHERS_PER_CORE: u64 = 32;
/// The size of the range at `media.publisher_port` unless `limits.publishers` is set. Firewall rules depend on it.
const DEFAULT_PUBLISHER_PORTS: u64 = 64;

/// Measured on first use, which must follow the raising of the open-file limit.
static RESOURCES: LazyLock<Resources> = LazyLock::new(Resources::measure);

/// The limits in effect.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Limits {
    pub sockets: u32,
    pub(crate) connections: u32,
    /// WebSockets and HTTP connections together. The other descriptors are kept for the WAL, peers and media.
    pub(crate) client_descriptors: u32,
    pub(crate) viewers: u32,
    pub publishers: u32,
    pub(crate) guests_per_min: u32,
    pub(crate) video_joins_per_min: u32,
}

impl Limits {
    /// The limits of this process.
    pub fn of(config: &Config) -> Limits {
        Limits::derive(config, *RESOURCES)
    }

    fn derive(config: &Config, resources: Resources) -> Limits {
        let Resources {
            cores,
            memory_bytes,
            open_files,
        } = resources;
        let narrow = |value: u64| u32::try_from(value.max(1)).unwrap_or(u32::MAX);
        let setting_or = |setting: u32, derived: u64| if setting == 0 { narrow(derived) } else { setting };
        let reserved = (open_files / 20).clamp(512, 8_192).min(open_files / 2);
        let descriptors = open_files - reserved;
        // A node that is full of WebSockets must still serve HTTP.
        let socket_descriptors = descriptors - descriptors / 40;
        let sockets = (cores * SOCKETS_PER_CORE).min(memory_bytes / 2 / SOCKET_BYTES);
        let sockets = setting_or(config.limits_sockets, sockets).min(narrow(socket_descriptors));
        let connections = (cores.max(2) * CONNECTIONS_PER_CORE).min(memory_bytes / 8 / CONNECTION_BYTES);
        let viewers = (cores.max(4) * VIEWERS_PER_CORE).min(memory_bytes / 4 / VIEWER_BYTES);
        let publishers = match config.media_publisher_port {
            0 => (cores.max(2) * PUBLISHERS_PER_CORE).min(memory_bytes / 4 / PUBLISHER_BYTES),
            _ => DEFAULT_PUBLISHER_PORTS,
        };
        // A carrier's NAT puts a share of the audience behind one address, so these grow with the node.
        let guests_per_min = u64::from(sockets / 32).clamp(60, 3_000);
        Limits {
            sockets,
            connections: setting_or(config.limits_connections, connections).min(narrow(descriptors)),
            client_descriptors: narrow(descriptors),
            viewers: setting_or(config.limits_viewers, viewers),
            publishers: setting_or(config.limits_publishers, publishers.min(reserved / 4)),
            guests_per_min: setting_or(config.limits_guests_per_min, guests_per_min),
            video_joins_per_min: setting_or(config.limits_video_joins_per_min, guests_per_min * 2),
        }
    }
}

/// Logs the limits in effect and exports them as metrics.
pub(crate) fn report(config: &Config) {
    let limits = Limits::of(config);
    let values = [
        ("sockets", config.limits_sockets, limits.sockets),
        ("connections", config.limits_connections, limits.connections),
        ("viewers", config.limits_viewers, limits.viewers),
        ("publishers", config.limits_publishers, limits.publishers),
        ("guests_per_min", config.limits_guests_per_min, limits.guests_per_min),
        (
            "video_joins_per_min",
            config.limits_video_joins_per_min,
            limits.video_joins_per_min,
        ),
    ];
    for (name, setting, value) in values {
        metrics::limit(name, value);
        if value < setting {
            tracing::warn!(
                "limits.{name} is lowered from {setting} to {value}: raise the open-file limit (`ulimit -n`)"
            );
        }
    }
    let listed = values.map(|(name, _, value)| format!("{name}={value}")).join(" ");
    let resources = *RESOURCES;
    tracing::info!(
        cores = resources.cores,
        memory_bytes = resources.memory_bytes,
        open_files = resources.open_files,
        "limits: {listed}"
    );
}

#[cfg(test)]
mod tests {
    use super::*;
    use rushroom_config::{TomlFile, read};

    /// Sockets, connections, viewers, publishers, guests a minute and video joins a minute.
    fn derived(settings: &str, cores: u64, memory_mib: u64, open_files: u64) -> [u32; 6] {
        let config = read(&[&TomlFile::parse("file", settings)]).unwrap();
        let resources = Resources {
            cores,
            memory_bytes: memory_mib << 20,
            open_files,
        };
        let limits = Limits::derive(&config, resources);
        assert!(u64::from(limits.client_descriptors) < open_files);
        assert!(limits.sockets < limits.client_descriptors, "HTTP is left no descriptor");
        [
            limits.sockets,
            limits.connections,
            limits.viewers,
            limits.publishers,
            limits.guests_per_min,
            limits.video_joins_per_min,
        ]
    }

    #[test]
    fn the_scarcest_resource_sets_each_default() {
        assert_eq!(derived("", 1, 4_096, 20_000), [18_525, 4_000, 2_000, 64, 578, 1_156]);
        assert_eq!(derived("", 2, 4_096, 1_024), [500, 512, 2_000, 64, 60, 120]);
        assert_eq!(derived("", 16, 512, 1 << 20), [8_192, 1_024, 1_024, 16, 256, 512]);
        let large = [320_000, 32_000, 8_000, 512, 3_000, 6_000];
        assert_eq!(derived("", 16, 65_536, 1 << 20), large);
        assert_eq!(derived("", 16, 65_536, u64::MAX), large);
    }

    #[test]
    fn settings_override_defaults_but_not_the_open_file_limit() {
        let settings = "[limits]\nsockets = 50000\nconnections = 2\nviewers = 3\npublishers = 4\n\
                        guests_per_min = 5\nvideo_joins_per_min = 6";
        assert_eq!(derived(settings, 1, 512, 1 << 20), [50_000, 2, 3, 4, 5, 6]);
        assert_eq!(derived(settings, 1, 512, 20_000), [18_525, 2, 3, 4, 5, 6]);
    }

    #[test]
    fn a_fixed_port_range_does_not_grow_with_the_machine() {
        assert_eq!(derived("[media]\npublisher_port = 40000", 16, 65_536, 1 << 20)[3], 64);
        let overflowing = "[media]\npublisher_port = 65000\n[limits]\npublishers = 537";
        assert!(read(&[&TomlFile::parse("file", overflowing)]).is_err());
    }
}
