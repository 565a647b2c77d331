//! The network between regions: one thread that delays and drops IP packets, because many kernels lack netem.
//!
//! ```text
//!   node A --route to another region--> TUN --> emulated link A to B --> TUN --> node B
//!          --any other route----------> the bridge: its own region, and the clients
//! ```
//!
//! Each ordered pair of nodes has its own `emulator::Link`, which keeps packets in order. A TUN device has no offloads,
//! so the kernel segments TCP first and each wire-sized packet is lost on its own.

use super::network;
use anyhow::{Context as _, Result};
use emulator::{Delivery, Link, LinkProfile};
use judge::history::RegionSetup;
use rustix::event::{PollFd, PollFlags, Timespec};
use std::{
    collections::{BTreeMap, VecDeque},
    fmt::Write as _,
    fs::File,
    io::{Read as _, Write as _},
    net::Ipv4Addr,
    os::unix::fs::OpenOptionsExt as _,
    time::{Duration, Instant},
};

/// Packets in flight on one link. Further ones are dropped.
const IN_FLIGHT_MAX: usize = 16_384;
const MTU: usize = 1_500;

/// The TUN devices of a run. The forwarding thread lasts as long as the sandbox.
pub(super) struct Wan {
    setup: RegionSetup,
}

impl Wan {
    pub(super) fn start(setup: RegionSetup, seed: u64) -> Result<Wan> {
        let mut devices = BTreeMap::new();
        for id in setup.nodes.values().flatten() {
            let device = create_tun(&format!("wan{id}")).context("creating a TUN device with /dev/net/tun")?;
            devices.insert(network::address(*id), device);
        }
        let links = Links::new(&setup, seed);
        let thread = std::thread::Builder::new().name("wan".into());
        thread.spawn(move || forward(&devices, links))?;
        Ok(Wan { setup })
    }

    /// Moves a node's device into its namespace, and routes the other regions through it.
    pub(super) fn attach(&self, id: u64) -> Result<()> {
        network::ip(&format!("link set wan{id} netns node{id}\n"))?;
        let mut batch = format!("link set wan{id} mtu {MTU} txqueuelen {IN_FLIGHT_MAX} up\n");
        for peer in self.setup.nodes.values().filter(|ids| !ids.contains(&id)).flatten() {
            let (to, from) = (network::address(*peer), network::address(id));
            writeln!(batch, "route add {to} dev wan{id} src {from}")?;
        }
        super::sandbox::run(network::command_in(id, "ip").args(["-batch", "-"]), &batch).map(drop)
    }
}

#[allow(unsafe_code)] // No dependency wraps this ioctl.
fn create_tun(name: &str) -> std::io::Result<File> {
    use rustix::ioctl::{Opcode, Updater, ioctl, opcode};
    const TUNSETIFF: Opcode = opcode::write::<std::ffi::c_int>(b'T', 202);
    const IFF_TUN_NO_PI: u16 = 0x1001;
    let mut options = File::options();
    options.custom_flags(rustix::fs::OFlags::NONBLOCK.bits().cast_signed());
    let device = options.read(true).write(true).open("/dev/net/tun")?;
    // A `struct ifreq`: 16 bytes of name, then the flags.
    let mut request = [0; 40];
    request[..name.len()].copy_from_slice(name.as_bytes());
    request[16..18].copy_from_slice(&IFF_TUN_NO_PI.to_ne_bytes());
    // SAFETY: TUNSETIFF reads and writes one `struct ifreq`, which has at most 40 bytes.
    unsafe { ioctl(&device, Updater::<TUNSETIFF, [u8; 40]>::new(&mut request))? };
    Ok(device)
}

fn forward(devices: &BTreeMap<Ipv4Addr, File>, mut links: Links) {
    // On a busy machine, waiting for the CPU would add to the configured delay. Only root may raise a priority.
    let _ = rustix::process::setpriority_process(None, -15);
    let (began, mut buffer) = (Instant::now(), [0; MTU]);
    let mut polled: Vec<_> = devices.values().map(|it| PollFd::new(it, PollFlags::IN)).collect();
    loop {
        let wait = links.next_due().map(|due| due.saturating_sub(began.elapsed()));
        let wait = wait.and_then(|wait| Timespec::try_from(wait).ok());
        if rustix::event::poll(&mut polled, wait.as_ref()).is_err() {
            continue;
        }
        for (mut device, _) in devices.values().zip(&polled).filter(|(_, it)| !it.revents().is_empty()) {
            while let Ok(length) = device.read(&mut buffer) {
                links.send(began.elapsed(), &buffer[..length]);
            }
        }
        links.deliver(began.elapsed(), |to, packet| {
            // The write fails until the node has a namespace.
            let _ = devices.get(&to).map(|mut device| device.write(packet));
        });
    }
}

/// A link with its packets in flight, and their delivery times.
type Queue = (Link, VecDeque<(Duration, Vec<u8>)>);

/// The links by source and destination address.
struct Links(BTreeMap<(Ipv4Addr, Ipv4Addr), Queue>);

impl Links {
    fn new(setup: &RegionSetup, seed: u64) -> Links {
        let nodes = || {
            setup
                .nodes
                .iter()
                .flat_map(|(region, ids)| ids.iter().map(move |id| (region, *id)))
        };
        let mut links = BTreeMap::new();
        for (from_region, from) in nodes() {
            for (to_region, to) in nodes().filter(|(region, _)| *region != from_region) {
                let profile = LinkProfile {
                    delay: Duration::from_millis(setup.rtt_ms(from_region, to_region)) / 2,
                    jitter: Duration::from_millis(setup.jitter_ms),
                    loss_ppm: (setup.loss_percent * 1e4) as u32,
                    ..LinkProfile::default()
                };
                let link = Link::new(profile, seed ^ (from << 48) ^ (to << 32));
                links.insert((network::address(from), network::address(to)), (link, VecDeque::new()));
            }
        }
        Links(links)
    }

    /// Queues an IPv4 packet. Others, such as IPv6 router solicitations, are dropped.
    fn send(&mut self, now: Duration, packet: &[u8]) {
        let Some(header) = packet.first_chunk::<20>().filter(|header| header[0] >> 4 == 4) else {
            return;
        };
        let address = |at: usize| Ipv4Addr::new(header[at], header[at + 1], header[at + 2], header[at + 3]);
        if let Some((link, queue)) = self.0.get_mut(&(address(12), address(16)))
            && let Delivery::Delivered { at, .. } = link.offer(now, packet.len())
            && queue.len() < IN_FLIGHT_MAX
        {
            queue.push_back((at, packet.into()));
        }
    }

    fn next_due(&self) -> Option<Duration> {
        self.0.values().filter_map(|(_, queue)| Some(queue.front()?.0)).min()
    }

    fn deliver(&mut self, now: Duration, mut write: impl FnMut(Ipv4Addr, &[u8])) {
        for ((_, to), (_, queue)) in &mut self.0 {
            let due = queue.partition_point(|(at, _)| *at <= now);
            queue.drain(..due).for_each(|(_, packet)| write(*to, &packet));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn links(loss_percent: f64) -> Links {
        let setup = json!({
            "nodes": {"a": [1, 2], "b": [3]}, "links": [{"between": ["b", "a"], "rtt_ms": 130}],
            "jitter_ms": 4, "loss_percent": loss_percent,
        });
        Links::new(&serde_json::from_value(setup).unwrap(), 1)
    }

    fn packet(from: u64, to: u64, payload: u16) -> Vec<u8> {
        let [from, to] = [from, to].map(|id| network::address(id).octets());
        [&[0x45; 12][..], &from, &to, &payload.to_be_bytes()].concat()
    }

    fn delivered(links: &mut Links, ms: u64) -> Vec<Vec<u8>> {
        let mut packets = Vec::new();
        links.deliver(Duration::from_millis(ms), |_, packet| packets.push(packet.to_vec()));
        packets
    }

    #[test]
    fn packets_cross_regions_in_order_after_half_a_round_trip() {
        let (mut links, sent) = (links(0.0), (0..50).map(|n| packet(1, 3, n)).collect::<Vec<_>>());
        for packet in sent.iter().chain(&[packet(1, 2, 0), vec![0x60; 48], vec![0x45]]) {
            links.send(Duration::ZERO, packet);
        }
        assert!(delivered(&mut links, 64).is_empty());
        assert_eq!((delivered(&mut links, 69), links.next_due()), (sent, None));
    }

    #[test]
    fn the_configured_share_is_lost() {
        let mut links = links(1.0);
        (0..10_000).for_each(|n| links.send(Duration::ZERO, &packet(3, 2, n)));
        assert!((9_860..9_940).contains(&delivered(&mut links, 69).len()));
    }
}
