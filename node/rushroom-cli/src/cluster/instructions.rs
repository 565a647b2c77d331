//! What `rushroom cluster` prints: the hosts, the ports to open and the next steps.

use super::files::{host_dir, shell_word};
use super::inventory::{CONFIG_DIR, Host, Https, Inventory};
use rushroom_app::limits::Limits;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::path::Path;

pub(super) fn after_init(dir: &Path, inventory: &Inventory, warnings: &[String]) -> String {
    let mut out = format!("Wrote a new cluster to {}:\n\n", dir.display());
    let Some(first) = inventory.hosts.first() else {
        return out;
    };
    out += &host_steps(dir, inventory, &inventory.hosts);
    let _ = write!(
        out,
        "\n3. The cluster starts once all its hosts are running. Check it from here, as the operator {}:\n\n    \
         . {}\n    rushroom admin status\n\n",
        inventory.operator,
        shell_word(&dir.join("operator/admin.env")),
    );
    let url = inventory
        .settings
        .get("auth.url")
        .cloned()
        .unwrap_or_else(|| inventory.url(first));
    let _ = writeln!(
        out,
        "4. Open {url}. To sign in to the operator console at {url}/cluster, create a token:\n\n    \
         rushroom admin token create console --scope cluster:write,audit:read --expires-in 12h\n"
    );
    out += &region_step(inventory);
    if inventory.https == Https::ClusterCa {
        let _ = writeln!(
            out,
            "Browsers accept the HTTPS certificates only if they trust {}. For a public site, pass --https-cert.",
            dir.join("ca/ca.crt").display()
        );
    }
    let _ = writeln!(
        out,
        "The certificates expire in {} days: run `rushroom cluster renew --online` daily, or enable its timer.\n\
         Back up {} and keep it off the hosts: it holds the CA's key.",
        inventory.days,
        dir.display()
    );
    if inventory.settings.values().any(|value| value.starts_with("s3://")) {
        out += "Give each host the S3 credentials as AWS_* variables, in /etc/rushroom/environment for the package.\n";
    }
    out + &warning_lines(warnings) + &warning_lines(&durability_warnings(inventory))
}

/// For hosts in several regions: a command for each survival goal that they can meet.
fn region_step(inventory: &Inventory) -> String {
    let mut zones: BTreeMap<&str, BTreeSet<&str>> = BTreeMap::new();
    for host in &inventory.hosts {
        zones.entry(&host.region).or_default().insert(&host.zone);
    }
    if zones.len() < 2 {
        return String::new();
    }
    let command = |regions: Vec<&str>, goal: &str| {
        let flag = if regions.len() == 1 { "leader-region" } else { "markets" };
        let regions = regions.join(",");
        format!("    rushroom admin regions set --{flag} {regions} --survive {goal} --wait\n\n")
    };
    let mut choices = String::new();
    let with_three_zones: Vec<&str> = zones
        .keys()
        .copied()
        .filter(|region| zones[region].len() >= 3)
        .collect();
    if !with_three_zones.is_empty() {
        choices += "   To commit bids inside one region, and survive the loss of a zone:\n\n";
        choices += &command(with_three_zones, "zone");
    }
    if zones.len() >= 3 {
        choices += "   To survive the loss of a region, at the cost of a round trip to another one for each bid:\n\n";
        choices += &command(zones.keys().copied().collect(), "region");
    }
    if choices.is_empty() {
        choices += "   No region policy fits these hosts: it needs three zones in one region, or three regions.\n\n";
    }
    format!("5. Placement ignores regions until you set a region policy.\n{choices}")
}

/// Warns about data that would have a single copy, and about an unencrypted backup.
fn durability_warnings(inventory: &Inventory) -> Vec<String> {
    let lacks = |key: &str| inventory.settings.get(key).is_none_or(String::is_empty);
    let warnings = [
        (
            inventory.hosts.len() > 1 && lacks("items.store"),
            "each item image and video is on one host only: unavailable while that host is down, and lost with its \
             disk. Use a shared store: --item-store, or items.store on each host",
        ),
        (
            lacks("backup.url"),
            "this cluster has no continuous backup. Use --backup-url, or backup.url on each host",
        ),
        (
            !lacks("backup.url") && lacks("backup.recipients"),
            "the backup will hold personal data unencrypted. Use --backup-recipient, or backup.recipients on each host",
        ),
    ];
    let applying = warnings.into_iter().filter(|(applies, _)| *applies);
    applying.map(|(_, text)| text.to_owned()).collect()
}

pub(super) fn after_add_host(dir: &Path, inventory: &Inventory, host: &Host, warnings: &[String]) -> String {
    let steps = host_steps(dir, inventory, std::slice::from_ref(host));
    let effect = if host.has_role("shard") {
        "It joins the cluster when it starts, and replicas then move to it"
    } else {
        "It serves clients as soon as it starts"
    };
    let warnings = warning_lines(warnings) + &warning_lines(&durability_warnings(inventory));
    let (dir, note) = (dir.display(), first_host_note(inventory).unwrap_or_default());
    format!("Added a host to {dir}:\n\n{steps}\n{effect}; see `rushroom admin status`.\n{note}{warnings}")
}

/// For a cluster that began as one host, whose config therefore names no peer.
fn first_host_note(inventory: &Inventory) -> Option<String> {
    let shard_hosts = inventory.hosts.iter().filter(|host| host.has_role("shard"));
    let (initial, joined): (Vec<&Host>, Vec<&Host>) = shard_hosts.partition(|host| host.is_initial_member);
    let ([first], [_, ..]) = (&initial[..], &joined[..]) else {
        return None;
    };
    let peers: Vec<String> = joined.iter().map(|host| host.grpc()).collect();
    Some(format!(
        "If {} loses its disk, it starts as an empty cluster until the others reach it, and then rejoins them. To rule \
         out that interval, replace cluster.initial_members in its config by these settings once this host has joined:\n\n    \
         cluster.join = \"{}\"\n    grpc.advertise = \"{}\"\n\n",
        first.name,
        peers.join(","),
        first.grpc()
    ))
}

pub(super) fn after_renew(dir: &Path, inventory: &Inventory) -> String {
    format!(
        "Reissued the certificates of {} hosts and the operator {}, for {} days.\n\
         Install the *.crt and *.key files in {} on each host. Nodes load them without a restart.\n",
        inventory.hosts.len(),
        inventory.operator,
        inventory.days,
        dir.join("hosts/NAME").display()
    )
}

fn warning_lines(warnings: &[String]) -> String {
    warnings
        .iter()
        .flat_map(|warning| ["warning: ", warning.as_str(), "\n"])
        .collect()
}

/// Lists `hosts`, and says how to open their ports and start them.
fn host_steps(dir: &Path, inventory: &Inventory, hosts: &[Host]) -> String {
    let mut out = String::new();
    for host in hosts {
        let Host { id, ip, zone, .. } = host;
        let _ = writeln!(
            out,
            "    node {id}  {ip}  zone {zone}  {}",
            host_dir(dir, host).display()
        );
    }
    let Some(first) = hosts.first() else { return out };
    let _ = write!(out, "\n1. Open these ports:\n\n{}\n", ports(inventory, first));
    if inventory.config_dir != CONFIG_DIR {
        out += "2. With each host's files in its configuration directory, check and start it:\n\n";
        for host in hosts {
            let config = shell_word(&Path::new(&inventory.config_dir(host)).join("rushroom.toml"));
            let _ = writeln!(
                out,
                "    rushroom doctor --config {config}\n    rushroom node --config {config}"
            );
        }
        return out;
    }
    let _ = writeln!(
        out,
        "2. Install the rushroom package on each host, copy the host's directory there, and run inside it:\n\n    \
         sudo install -g rushroom -m 640 * {CONFIG_DIR}/\n    \
         sudo -u rushroom rushroom doctor\n    \
         sudo systemctl enable --now rushroom\n\n   \
         Behind NAT, first set media.announce in rushroom.toml to the host's public address."
    );
    out
}

fn ports(inventory: &Inventory, host: &Host) -> String {
    let Ok(config) = inventory.config_of(host) else {
        return String::new();
    };
    let (roles, first) = (config.node_roles, u32::from(config.media_publisher_port));
    let last = first + Limits::of(&config).publishers - 1;
    let metrics = config.http_metrics_listen.map(|address| address.port());
    let rows = [
        (
            roles.edge,
            format!("{}/tcp", config.http_listen.port()),
            "everyone",
            "web app, API and WebSocket",
        ),
        (
            roles.sfu,
            format!("{}/udp", config.media_udp_port),
            "everyone",
            "video to viewers",
        ),
        (
            roles.sfu && config.media_tcp,
            format!("{}/tcp", config.media_tcp_port),
            "everyone",
            "video where UDP is blocked",
        ),
        (
            roles.sfu,
            format!("{first}-{last}/udp"),
            "everyone",
            "video from sellers",
        ),
        (
            true,
            format!("{}/tcp", config.grpc_listen.port()),
            "nodes, operators",
            "Raft and admin, with mutual TLS",
        ),
        (
            roles.sfu,
            format!("{}/udp", config.media_trunk_port),
            "nodes",
            "video relays",
        ),
        (
            metrics.is_some(),
            format!("{}/tcp", metrics.unwrap_or_default()),
            "monitoring",
            "/metrics, /healthz and /readyz",
        ),
    ];
    let mut out = String::new();
    for (_, port, from, purpose) in rows.iter().filter(|(is_used, ..)| *is_used) {
        let _ = writeln!(out, "    {port:<14} from {from:<17} {purpose}");
    }
    out
}
