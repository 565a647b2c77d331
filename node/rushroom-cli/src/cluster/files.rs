//! Reads and writes the directory of `rushroom cluster`. It holds secrets, so only its owner can enter it.

use super::inventory::{Host, Https, Inventory};
use anyhow::{Context as _, Result, ensure};
use jiff::SignedDuration;
use rushroom_config as config;
use rushroom_tls::Identity;
use rushroom_tls::issue::{certificate_paths, create_ca, issue_certificate, issue_https_certificate};
use rushroom_tls::write_atomically;
use std::fs::{self, File, Permissions};
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

const INVENTORY: &str = "cluster.toml";
const SECRET: &str = "cluster.secret";
const HTTPS_FILES: [&str; 2] = ["https.crt", "https.key"];
const CA_VALIDITY: SignedDuration = SignedDuration::from_hours(24 * 3650);

pub(super) fn host_dir(dir: &Path, host: &Host) -> PathBuf {
    dir.join("hosts").join(&host.name)
}

/// Quotes a word for a POSIX shell, if it needs that.
pub(super) fn shell_word(path: &Path) -> String {
    let text = path.to_string_lossy();
    if text.chars().all(|c| c.is_ascii_alphanumeric() || "/._-".contains(c)) {
        return text.into_owned();
    }
    format!("'{}'", text.replace('\'', "'\\''"))
}

/// Writes all files of a new cluster. `https` is the operator's own certificate and key.
pub(super) fn create(dir: &Path, inventory: &Inventory, https: Option<(&str, &str)>) -> Result<()> {
    ensure!(
        !fs::read_dir(dir).is_ok_and(|entries| entries.flatten().any(|entry| entry.file_name() != "lost+found")),
        "{} is not empty. To extend that cluster, run `rushroom cluster add-host`; for a new one, pass another --dir",
        dir.display()
    );
    fs::create_dir_all(dir)
        .and_then(|()| fs::set_permissions(dir, Permissions::from_mode(0o700)))
        .with_context(|| format!("creating {}", dir.display()))?;
    let ca = dir.join("ca");
    create_ca(&ca, CA_VALIDITY)?;
    let secret = hex::encode(rand::random::<[u8; 32]>()) + "\n";
    write_atomically(&ca.join(SECRET), secret.as_bytes(), 0o600)?;
    if let Some((cert, key)) = https {
        for (from, name) in [cert, key].into_iter().zip(HTTPS_FILES) {
            copy_private(Path::new(from), &ca.join(name))?;
        }
    }
    for host in &inventory.hosts {
        write_host(dir, inventory, host)?;
    }
    issue_operator_certificate(dir, inventory)?;
    write_inventory(dir, inventory)
}

/// Reads the inventory. The returned lock keeps a concurrent command from assigning the same node id.
pub(super) fn open(dir: &Path) -> Result<(Inventory, File)> {
    let path = dir.join(INVENTORY);
    let read = || -> Result<(Inventory, File)> {
        let lock = File::open(dir)?;
        lock.lock()?;
        // The parser's full message quotes the file, which may hold secrets.
        let inventory = toml::from_str::<Inventory>(&fs::read_to_string(&path)?);
        Ok((inventory.map_err(|error| anyhow::anyhow!("{}", error.message()))?, lock))
    };
    read().with_context(|| {
        format!(
            "reading {}, which `rushroom cluster init` writes (see --dir)",
            path.display()
        )
    })
}

pub(super) fn write_inventory(dir: &Path, inventory: &Inventory) -> Result<()> {
    let header = "# Read by `rushroom cluster add-host` and `renew`. Hosts added later get the [settings] below.\n";
    let text = format!("{header}{}", toml::to_string(inventory)?);
    write_atomically(&dir.join(INVENTORY), text.as_bytes(), 0o600)
}

pub(super) fn write_host(dir: &Path, inventory: &Inventory, host: &Host) -> Result<()> {
    let out = host_dir(dir, host);
    issue_host_certificates(dir, inventory, host)?;
    copy_private(&dir.join("ca").join(SECRET), &out.join(SECRET))?;
    let header = format!(
        "# Node {} on {}. `rushroom config default` lists all settings.\n",
        host.id, host.name
    );
    let text = format!("{header}\n{}", config::settings_file(&inventory.settings_of(host)));
    write_atomically(&out.join("rushroom.toml"), text.as_bytes(), 0o600)
}

pub(super) fn issue_host_certificates(dir: &Path, inventory: &Inventory, host: &Host) -> Result<()> {
    let (ca, out, validity) = (dir.join("ca"), host_dir(dir, host), inventory.validity());
    issue_certificate(&ca, &host.identity(), validity, &out)?;
    match inventory.https {
        Https::Off => Ok(()),
        Https::Provided => HTTPS_FILES
            .into_iter()
            .try_for_each(|name| copy_private(&ca.join(name), &out.join(name))),
        Https::ClusterCa => issue_https_certificate(&ca, inventory.https_names(host), validity, &out),
    }
}

/// Also writes `admin.env`.
pub(super) fn issue_operator_certificate(dir: &Path, inventory: &Inventory) -> Result<()> {
    let identity = Identity::Operator(inventory.operator.clone());
    issue_certificate(&dir.join("ca"), &identity, inventory.validity(), &dir.join("operator"))?;
    write_admin_env(dir, inventory)
}

/// Writes `admin.env`, which points `rushroom admin` at the operator's certificate and at all hosts.
pub(super) fn write_admin_env(dir: &Path, inventory: &Inventory) -> Result<()> {
    let out = std::path::absolute(dir.join("operator"))?;
    let (cert, key) = certificate_paths(&Identity::Operator(inventory.operator.clone()), &out);
    let addresses: Vec<String> = inventory.hosts.iter().map(Host::grpc).collect();
    let mut script = format!("export RUSHROOM_ADMIN='{}'\n", addresses.join(","));
    for (name, path) in [("CA", out.join("ca.crt")), ("CERT", cert), ("KEY", key)] {
        script += &format!("export RUSHROOM_ADMIN_{name}={}\n", shell_word(&path));
    }
    write_atomically(&out.join("admin.env"), script.as_bytes(), 0o600)
}

fn copy_private(from: &Path, to: &Path) -> Result<()> {
    let bytes = fs::read(from).with_context(|| format!("reading {}", from.display()))?;
    write_atomically(to, &bytes, 0o600)
}
