//! Checks the expiry and names of certificates, and the permissions of secret files. `config::preflight` has already
//! reported the files that the node cannot use at all.

use super::Finding;
use rushroom_config as config;
use rushroom_config::Config;
use rushroom_storage::wall_clock::unix_time;
use rushroom_tls::{is_valid_for_host, read_expiry};
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

const CHECK: &str = "certificates";
const RENEW_WITHIN_DAYS: i64 = 14;
const RENEW: &str = "before it expires, run `rushroom cluster renew --online`; afterwards, install new files from \
                     `rushroom cluster renew` or `rushroom node cert`. Neither needs a restart";

pub(super) fn check(config: &Config) -> Vec<Finding> {
    // A file that cannot be read has no path here, and so no finding.
    let [cluster, https] =
        [config.tls_files(), config.https_files()].map(|files| files.cert_in_effect().unwrap_or_default());
    let mut findings = Vec::new();
    for (key, path, fix) in [
        ("tls.cert", cluster.as_path(), RENEW),
        (
            "tls.ca",
            Path::new(&config.tls_ca),
            "replace the CA, as docs/operations/security.md describes",
        ),
        (
            "http.tls_cert",
            https.as_path(),
            "install a renewed certificate and key",
        ),
    ] {
        let Ok((earliest, latest)) = read_expiry(path) else {
            continue;
        };
        // A chain ends with its first certificate. Of several CAs, the older ones are being rotated out.
        let left_s = if key == "tls.ca" { latest } else { earliest } - unix_time().as_secs() as i64;
        let days = left_s / 86_400;
        findings.push(if left_s < 0 {
            Finding::failed(CHECK, format!("{key} has expired"), fix)
        } else {
            Finding::ok(CHECK, format!("{key} is valid for {days} more days")).warn_if(days < RENEW_WITHIN_DAYS, fix)
        });
    }
    findings.extend(https_name(config, &https));
    let keys = [&config.tls_key, &config.http_tls_key].map(PathBuf::from);
    for path in keys.iter().chain(&config.secret_files) {
        if path
            .metadata()
            .is_ok_and(|metadata| metadata.permissions().mode() & 0o004 != 0)
        {
            let path = path.display();
            findings.push(Finding::warning(
                "secrets",
                format!("{path} is world-readable"),
                format!("chmod o= {path}"),
            ));
        }
    }
    findings
}

/// The HTTPS certificate must name the host that browsers are sent to.
fn https_name(config: &Config, cert: &Path) -> Option<Finding> {
    let url = match config.auth_url.as_str() {
        "" => config.own_member()?.http,
        url => url.to_owned(),
    };
    let host = config::host(&url).filter(|_| config.node_roles.edge)?;
    let is_valid = is_valid_for_host(cert, &host).ok()?;
    Some(if is_valid {
        Finding::ok(CHECK, format!("http.tls_cert names {host}"))
    } else {
        let fix = "install a certificate for that name, unless a load balancer presents its own";
        Finding::warning(
            CHECK,
            format!("http.tls_cert does not name {host}, so browsers reject it"),
            fix,
        )
    })
}
