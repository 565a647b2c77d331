//! Allocates loopback ports for the demo cluster: random free ones, or consecutive ones from a base port.
//!
//! The ports become part of the replicated cluster map at bootstrap. They are therefore saved in the cluster's
//! directory and reused at later starts.

use anyhow::{Context as _, Result, bail};
use local_cluster::Ports;
use std::path::Path;

/// Below the ephemeral port range, so that the kernel does not assign a port before the child binds it.
const RANGE: std::ops::Range<u16> = 20_000..32_000;

/// The file that stores the ports, one line per node: HTTP, gRPC, media, trunk.
const FILE: &str = "ports";

/// Loads the ports of the cluster in `dir`, or allocates and saves new ones.
pub(crate) fn load_or_allocate(dir: &Path, nodes: u16, base: Option<u16>) -> Result<Vec<Ports>> {
    let file = dir.join(FILE);
    if let Ok(text) = std::fs::read_to_string(&file) {
        let ports = parse(&text).with_context(|| format!("{} is corrupt", file.display()))?;
        let Some(first) = ports.first().filter(|_| ports.len() == usize::from(nodes)) else {
            bail!("{} belongs to a cluster of another size", file.display());
        };
        if base.is_some_and(|base| base != first.http) {
            bail!(
                "the cluster in {} was created with port {}; omit --port, or use another directory",
                dir.display(),
                first.http
            );
        }
        return Ok(ports);
    }
    let ports = pick(nodes, base)?;
    let text: String = ports
        .iter()
        .map(|p| format!("{} {} {} {}\n", p.http, p.grpc, p.media, p.trunk))
        .collect();
    std::fs::write(&file, text).with_context(|| format!("writing {}", file.display()))?;
    Ok(ports)
}

/// Loads two ports from `dir`, or allocates and saves them.
pub(crate) fn load_or_allocate_pair(dir: &Path) -> Result<[u16; 2]> {
    let ports = load_or_allocate(dir, 1, None)?[0];
    Ok([ports.http, ports.grpc])
}

fn parse(text: &str) -> Option<Vec<Ports>> {
    let line = |line: &str| {
        let mut numbers = line.split(' ').map(|n| n.parse().ok());
        let mut next = || numbers.next().flatten();
        Some(Ports {
            http: next()?,
            grpc: next()?,
            media: next()?,
            trunk: next()?,
        })
    };
    text.lines().map(line).collect()
}

/// Ports for `nodes` nodes: from `base` upwards (HTTP first), or free ones.
fn pick(nodes: u16, base: Option<u16>) -> Result<Vec<Ports>> {
    if let Some(base) = base {
        let at = |kind: u16, node: u16| {
            base.checked_add(kind * nodes + node)
                .with_context(|| format!("--port {base} is too high for twelve consecutive ports"))
        };
        let ports = (0..nodes).map(|n| {
            Ok(Ports {
                http: at(0, n)?,
                grpc: at(1, n)?,
                media: at(2, n)?,
                trunk: at(3, n)?,
            })
        });
        return ports.collect();
    }
    Ports::random(nodes.into(), RANGE)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_base_port_gives_consecutive_ports() {
        let ports = pick(3, Some(8080)).unwrap();
        assert_eq!(ports.iter().map(|p| p.http).collect::<Vec<_>>(), [8080, 8081, 8082]);
        assert_eq!(
            ports[0],
            Ports {
                http: 8080,
                grpc: 8083,
                media: 8086,
                trunk: 8089
            }
        );
        assert!(pick(3, Some(65_530)).is_err());
    }

    #[test]
    fn a_directory_keeps_its_ports() {
        let dir = tempfile::tempdir().unwrap();
        let first_ports = load_or_allocate(dir.path(), 3, None).unwrap();
        assert_eq!(load_or_allocate(dir.path(), 3, None).unwrap(), first_ports);
        assert_eq!(
            load_or_allocate(dir.path(), 3, Some(first_ports[0].http)).unwrap(),
            first_ports
        );
        assert!(load_or_allocate(dir.path(), 3, Some(first_ports[0].http + 1)).is_err());
        assert!(load_or_allocate(dir.path(), 4, None).is_err());
        std::fs::write(dir.path().join(FILE), "1 2 3\n").unwrap();
        assert!(load_or_allocate(dir.path(), 3, None).is_err());
    }

    #[test]
    fn free_ports_are_all_different() {
        let ports = pick(3, None).unwrap();
        let mut all: Vec<u16> = ports.iter().flat_map(|p| [p.http, p.grpc, p.media, p.trunk]).collect();
        all.sort_unstable();
        all.dedup();
        assert_eq!(all.len(), 12);
    }
}
