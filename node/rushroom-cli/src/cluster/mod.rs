//! `rushroom cluster`: generates everything that the hosts of a cluster need. Only `renew --online` contacts them.
//!
//! ```text
//!   DIR/cluster.toml                  the inventory, for `add-host` and `renew`
//!   DIR/ca/                           the CA and the cluster secret, which stay on the operator's machine
//!   DIR/operator/                     the first operator's certificate, and admin.env for `rushroom admin`
//!   DIR/hosts/NAME/                   the content of /etc/rushroom on that host
//! ```

mod files;
mod instructions;
mod inventory;
mod renew;

use self::inventory::{HostSpec, Https, Inventory};
use anyhow::{Context as _, Result, ensure};
use clap::{Args, Subcommand};
use placement::roster::Roles;
use rushroom_tls::{HttpsCertificate, Identity, PairFiles};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

#[derive(Subcommand)]
pub(super) enum SetupCommand {
    /// Write the files of a new cluster, and print the next steps and the ports to open.
    Init(Box<InitArgs>),
    /// Write the files of one more host, which joins the running cluster when it starts.
    AddHost(AddHostArgs),
    /// Reissue the certificates of all hosts and of the first operator.
    ///
    /// Without --online, this only writes new files, which you then install on each host.
    Renew(RenewArgs),
}

#[derive(Args)]
pub(super) struct RenewArgs {
    /// Renew only the certificates that are near expiry, directly on the running nodes. Safe to run unattended. The exit
    /// code is 1 if a host could not be checked or renewed.
    #[arg(long)]
    online: bool,
    /// With --online: how near to expiry a certificate must be, such as 30d. The default is a third of its validity.
    #[arg(long, value_name = "DURATION", requires = "online", value_parser = crate::admin::parse_duration)]
    within: Option<Duration>,
    #[command(flatten)]
    dir: DirArg,
}

#[derive(Args)]
pub(super) struct DirArg {
    /// The directory with the cluster's files.
    #[arg(long, value_name = "DIR", default_value = "rushroom-cluster")]
    dir: PathBuf,
}

#[derive(Args)]
pub(super) struct InitArgs {
    /// Comma-separated hosts: IP addresses, DNS names that resolve here and on every host, or NAME=IP. With NAME=IP,
    /// nodes reach each other at the IP address, and only browsers use the name.
    #[arg(long, value_name = "HOSTS", value_delimiter = ',', required = true)]
    hosts: Vec<HostSpec>,
    /// The failure domain of each host, comma-separated. By default each host is its own.
    #[arg(long, value_name = "ZONES", value_delimiter = ',')]
    zones: Vec<String>,
    /// The region of all these hosts.
    #[arg(long, value_name = "NAME", default_value = "local")]
    region: String,
    /// The region of each host, comma-separated, for a cluster that spans regions.
    #[arg(long, value_name = "REGIONS", value_delimiter = ',', conflicts_with = "region")]
    regions: Vec<String>,
    /// The number of auction shards, which cannot change later. Each live shard costs CPU, and a node needs a few.
    #[arg(long, value_name = "N", default_value_t = 16)]
    shards: u32,
    /// The public URL, if a load balancer or one DNS name leads to all hosts. Sign-in needs it.
    #[arg(long, value_name = "URL")]
    url: Option<String>,
    /// PEM certificate chain for HTTPS, valid for all hosts. By default the cluster's own CA issues one to each host.
    #[arg(long, value_name = "FILE", requires = "https_key")]
    https_cert: Option<String>,
    /// The private key of --https-cert.
    #[arg(long, value_name = "FILE", requires = "https_cert")]
    https_key: Option<String>,
    /// Serve plain HTTP, for a load balancer that terminates TLS.
    #[arg(long, conflicts_with = "https_cert")]
    plain_http: bool,
    /// The port for browsers. The default is 443, 8443 for loopback hosts, and 8080 with --plain-http.
    #[arg(long, value_name = "PORT", value_parser = clap::value_parser!(u16).range(1..))]
    port: Option<u16>,
    /// The name of the first operator, who gets a certificate for `rushroom admin`.
    #[arg(long, value_name = "NAME", default_value = "admin", value_parser = Identity::validate_name)]
    operator: String,
    /// Validity period of the certificates, in days.
    #[arg(long, value_name = "DAYS", default_value_t = 90, value_parser = clap::value_parser!(u32).range(1..=3650))]
    days: u32,
    /// Where a host keeps its files; {host} stands for its name. The default is /etc/rushroom, and hosts/{host} in --dir
    /// for loopback hosts.
    #[arg(long, value_name = "DIR")]
    config_dir: Option<String>,
    /// Where a host keeps its data. The default is /var/lib/rushroom, and data/{host} in --dir for loopback hosts.
    #[arg(long, value_name = "DIR")]
    data_dir: Option<String>,
    /// The store for item images and videos that all hosts share: s3://BUCKET/PREFIX or file:///DIRECTORY. Without it,
    /// each file is on one host only.
    #[arg(long, value_name = "URL")]
    item_store: Option<String>,
    /// Back up continuously to this location, which all hosts share: s3://BUCKET/PREFIX or file:///DIRECTORY.
    #[arg(long, value_name = "URL")]
    backup_url: Option<String>,
    /// Encrypt the backup to this age public key (`age1…`). Repeatable: any one of the keys can decrypt it.
    #[arg(long, value_name = "KEY", requires = "backup_url")]
    backup_recipient: Vec<String>,
    /// A setting for all hosts, as in `--set redis.url=redis://cache:6379`. Repeatable.
    #[arg(long = "set", value_name = "KEY=VALUE")]
    sets: Vec<String>,
    #[command(flatten)]
    dir: DirArg,
}

#[derive(Args)]
pub(super) struct AddHostArgs {
    /// An IP address, a DNS name that resolves here and on every host, or NAME=IP.
    #[arg(value_name = "HOST")]
    host: HostSpec,
    /// Its failure domain. By default it is its own.
    #[arg(long, value_name = "NAME")]
    zone: Option<String>,
    /// Its region. The default is that of the first host.
    #[arg(long, value_name = "NAME")]
    region: Option<String>,
    /// What it runs, comma-separated. Without `shard` it is stateless.
    #[arg(long, value_name = "ROLES", default_value = "shard,edge,sfu")]
    roles: Roles,
    /// Its node id. The default follows the highest one in the inventory.
    #[arg(long, value_name = "ID", value_parser = clap::value_parser!(u64).range(1..1 << 53))]
    id: Option<u64>,
    #[command(flatten)]
    dir: DirArg,
}

/// Runs the subcommand and returns its output.
pub(super) fn run(command: SetupCommand) -> Result<String> {
    match command {
        SetupCommand::Init(args) => init(&args),
        SetupCommand::AddHost(args) => add_host(&args),
        SetupCommand::Renew(args) if args.online => {
            let runtime = super::runtime()?;
            let renewed = runtime.block_on(renew::run(&args.dir.dir, args.within));
            // A DNS lookup that timed out may still be blocking a thread.
            runtime.shutdown_background();
            renewed.map(|()| String::new())
        }
        SetupCommand::Renew(args) => reissue_files(&args.dir.dir),
    }
}

fn init(args: &InitArgs) -> Result<String> {
    let dir = &args.dir.dir;
    for (name, count) in [("zones", args.zones.len()), ("regions", args.regions.len())] {
        ensure!(
            count == 0 || count == args.hosts.len(),
            "--{name} lists {count} {name} for {} hosts; give one for each host",
            args.hosts.len()
        );
    }
    let own_certificate = args.https_cert.as_deref().zip(args.https_key.as_deref());
    if let Some((cert, key)) = own_certificate {
        let opened = HttpsCertificate::open(PairFiles::new(cert, key)).and_then(|pair| pair.check_expiry());
        opened.context("reading --https-cert and --https-key")?;
    }
    let mut hosts = Vec::new();
    for (index, spec) in args.hosts.iter().enumerate() {
        let region = args.regions.get(index).unwrap_or(&args.region);
        hosts.push(spec.resolve(index as u64 + 1, args.zones.get(index).cloned(), region)?);
    }
    // Loopback hosts are a trial on this machine, which should need neither root nor copying.
    let is_local = hosts.iter().all(|host| host.ip.is_loopback());
    let (config_dir, data_dir, https_port) = if is_local {
        let dir = std::path::absolute(dir)?.components().collect::<PathBuf>();
        let dir = dir.display();
        (format!("{dir}/hosts/{{host}}"), format!("{dir}/data/{{host}}"), 8443)
    } else {
        (inventory::CONFIG_DIR.to_owned(), "/var/lib/rushroom".to_owned(), 443)
    };
    let (https, default_port) = match own_certificate {
        Some(_) => (Https::Provided, https_port),
        None if args.plain_http => (Https::Off, 8080),
        None => (Https::ClusterCa, https_port),
    };
    let mut inventory = Inventory {
        operator: args.operator.clone(),
        days: args.days,
        https,
        port: args.port.unwrap_or(default_port),
        config_dir: args.config_dir.clone().unwrap_or(config_dir),
        data_dir: args.data_dir.clone().unwrap_or(data_dir),
        settings: shared_settings(args)?,
        hosts: Vec::new(),
    };
    for mut host in hosts {
        host.is_initial_member = true;
        inventory.add(host)?;
    }
    let warnings = inventory.validate(&inventory.hosts)?;
    files::create(dir, &inventory, own_certificate)?;
    Ok(instructions::after_init(dir, &inventory, &warnings))
}

fn shared_settings(args: &InitArgs) -> Result<BTreeMap<String, String>> {
    let mut settings = BTreeMap::from([("cluster.shards".to_owned(), args.shards.to_string())]);
    if let Some(url) = &args.url {
        settings.insert("auth.url".to_owned(), url.trim_end_matches('/').to_owned());
    }
    if let Some(url) = &args.item_store {
        rushroom_storage::location::validate_url(url).context("items.store")?;
    }
    let recipients = Some(args.backup_recipient.join(",")).filter(|keys| !keys.is_empty());
    for (key, value) in [
        ("items.store", &args.item_store),
        ("backup.url", &args.backup_url),
        ("backup.recipients", &recipients),
    ] {
        settings.extend(value.clone().map(|value| (key.to_owned(), value)));
    }
    for pair in &args.sets {
        // The argument is not quoted, because it may contain a secret.
        let (key, value) = pair.split_once('=').context("--set takes KEY=VALUE")?;
        inventory::ensure_shared(key.trim())?;
        settings.insert(key.trim().to_owned(), value.trim().to_owned());
    }
    Ok(settings)
}

fn add_host(args: &AddHostArgs) -> Result<String> {
    let dir = &args.dir.dir;
    let (mut inventory, _lock) = files::open(dir)?;
    let first = inventory.hosts.first().context("the inventory lists no host")?;
    let region = args.region.clone().unwrap_or_else(|| first.region.clone());
    let next_id = inventory.hosts.iter().map(|host| host.id + 1).max().unwrap_or(1);
    let mut host = args
        .host
        .resolve(args.id.unwrap_or(next_id), args.zone.clone(), &region)?;
    host.roles = args.roles.names().map(String::from).collect();
    inventory.add(host.clone())?;
    let warnings = inventory.validate(std::slice::from_ref(&host))?;
    files::write_host(dir, &inventory, &host)?;
    files::write_inventory(dir, &inventory)?;
    // The operator may have moved these files to another machine.
    if dir.join("operator").is_dir() {
        files::write_admin_env(dir, &inventory)?;
    }
    Ok(instructions::after_add_host(dir, &inventory, &host, &warnings))
}

fn reissue_files(dir: &Path) -> Result<String> {
    let (inventory, _lock) = files::open(dir)?;
    for host in &inventory.hosts {
        files::issue_host_certificates(dir, &inventory, host)?;
    }
    files::issue_operator_certificate(dir, &inventory)?;
    Ok(instructions::after_renew(dir, &inventory))
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::Parser;

    #[derive(Parser)]
    struct Cli {
        #[command(flatten)]
        args: InitArgs,
    }

    /// Runs `cluster init` for `count` hosts. Returns its output and the last host's configuration.
    fn init_hosts(count: u8, flags: &str) -> Result<(String, String)> {
        let dir = tempfile::tempdir()?;
        let hosts: Vec<String> = (1..=count).map(|host| format!("192.0.2.{host}")).collect();
        let line = format!("init --hosts {} {flags}", hosts.join(","));
        let mut args = Cli::try_parse_from(line.split(' '))?.args;
        args.dir.dir = dir.path().to_owned();
        let output = init(&args)?;
        let config = dir.path().join(format!("hosts/192.0.2.{count}/rushroom.toml"));
        Ok((output, std::fs::read_to_string(config)?))
    }

    #[test]
    fn init_takes_a_region_per_host_and_prints_the_policies_that_fit() {
        let (output, config) = init_hosts(5, "--regions eu,eu,eu,us,ap").unwrap();
        assert!(
            config.contains("id=4 zone=z4 region=us") && config.contains("region = \"ap\""),
            "{config}"
        );
        for flags in [
            "--leader-region eu --survive zone",
            "--markets ap,eu,us --survive region",
        ] {
            assert!(
                output.contains(&format!("admin regions set {flags} --wait")),
                "{output}"
            );
        }
        let (output, _) = init_hosts(3, "--regions eu,eu,us").unwrap();
        assert!(output.contains("No region policy fits"), "{output}");
        let (output, config) = init_hosts(3, "--region eu").unwrap();
        assert!(
            !output.contains("policy") && config.contains("region = \"eu\""),
            "{output}"
        );
    }

    #[test]
    fn add_host_tells_how_to_give_a_lone_first_host_its_peers() {
        #[derive(Parser)]
        struct Setup {
            #[command(subcommand)]
            command: SetupCommand,
        }
        for (hosts, has_note) in [("192.0.2.1", true), ("192.0.2.1,192.0.2.2", false)] {
            let dir = tempfile::tempdir().unwrap();
            let setup = |line: &str| {
                let line = format!("cluster {line} --dir {}", dir.path().display());
                run(Setup::parse_from(line.split(' ')).command).unwrap()
            };
            setup(&format!("init --hosts {hosts}"));
            let output = setup("add-host 192.0.2.9");
            assert_eq!(
                output.contains("cluster.join = \"192.0.2.9:8081\""),
                has_note,
                "{output}"
            );
        }
    }

    #[test]
    fn init_refuses_regions_that_do_not_match_the_hosts() {
        for (flags, cause) in [
            ("--regions eu,us", "--regions lists 2 regions for 3 hosts"),
            ("--regions eu,,us", "is not a zone or region"),
            ("--regions eu,us,ap --region eu", "cannot be used with"),
        ] {
            let error = init_hosts(3, flags).unwrap_err().to_string();
            assert!(error.contains(cause), "{flags}: {error}");
        }
    }
}
