//! `rushroom node init-ca` and `rushroom node cert`: creates the cluster's private CA and issues certificates.
//!
//! ```text
//!   init-ca --out DIR                  ca.crt  ca.key (0600; keep it off the nodes)
//!   cert --ca DIR --node 3 --out DIR   ca.crt  node-3.crt  node-3.key (0600)
//!   cert --ca DIR --operator alice …   ca.crt  operator-alice.crt  operator-alice.key
//! ```
//!
//! Each file is replaced atomically, the key before the certificate. A node that reloads in between finds a mismatched
//! key, keeps its current pair, and retries. An existing CA is never overwritten.

use super::identity::Identity;
use anyhow::{Context as _, Result, bail, ensure};
use clap::{Args, Subcommand};
use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair,
    KeyUsagePurpose, SanType,
};
use std::io::Write as _;
use std::path::{Path, PathBuf};
use time::{Duration, OffsetDateTime};

/// Certificates are backdated by this much, to tolerate clock skew.
const SKEW: Duration = Duration::minutes(10);

/// Certificates of the cluster.
#[derive(Subcommand, Debug, Clone)]
pub(crate) enum CertCommand {
    /// Make the cluster's certificate authority.
    InitCa {
        /// Folder for ca.crt and ca.key.
        #[arg(long, value_name = "DIR")]
        out: PathBuf,
        /// How long it is good for.
        #[arg(long, value_name = "DAYS", default_value_t = 3650, value_parser = clap::value_parser!(u32).range(1..=36500))]
        days: u32,
    },
    /// Issue a certificate to a node, an operator or an auditor.
    Cert(CertArgs),
}

#[derive(Args, Debug, Clone)]
pub(crate) struct CertArgs {
    /// Folder of ca.crt and ca.key.
    #[arg(long, value_name = "DIR")]
    ca: PathBuf,
    #[command(flatten)]
    whom: SubjectArgs,
    /// Folder for the files.
    #[arg(long, value_name = "DIR")]
    out: PathBuf,
    /// How long it is good for.
    #[arg(long, value_name = "DAYS", default_value_t = 90, value_parser = clap::value_parser!(u32).range(1..=3650))]
    days: u32,
}

#[derive(Args, Debug, Clone)]
#[group(required = true, multiple = false)]
struct SubjectArgs {
    /// To the node of this id.
    #[arg(long, value_name = "ID", value_parser = clap::value_parser!(u64).range(1..))]
    node: Option<u64>,
    /// To a person who may change the cluster.
    #[arg(long, value_name = "NAME", value_parser = Identity::validate_name)]
    operator: Option<String>,
    /// To a person who may look.
    #[arg(long, value_name = "NAME", value_parser = Identity::validate_name)]
    auditor: Option<String>,
}

/// Runs the subcommand and returns its output.
pub(crate) fn issue(what: &CertCommand) -> Result<String> {
    match what {
        CertCommand::InitCa { out, days } => {
            create_ca(out, Duration::days(i64::from(*days)))?;
            Ok(format!(
                "{}: the authority, good for {days} days; goes to every node as tls.ca\n\
                 {}: its key; whoever has it can be any node: keep it off the nodes\n",
                out.join("ca.crt").display(),
                out.join("ca.key").display()
            ))
        }
        CertCommand::Cert(cert) => {
            let whom = match (cert.whom.node, &cert.whom.operator, &cert.whom.auditor) {
                (Some(id), _, _) => Identity::Node(id),
                (_, Some(name), _) => Identity::Operator(name.clone()),
                (_, _, Some(name)) => Identity::Auditor(name.clone()),
                _ => bail!("to whom?"),
            };
            let (crt, key) = issue_certificate(&cert.ca, &whom, Duration::days(i64::from(cert.days)), &cert.out)?;
            let days = cert.days;
            Ok(format!(
                "{}: {whom}, good for {days} days\n{}: its key\n",
                crt.display(),
                key.display()
            ))
        }
    }
}

/// Creates a CA in `out`. Fails if one exists there.
pub(crate) fn create_ca(out: &Path, validity: Duration) -> Result<()> {
    let (crt, key) = (out.join("ca.crt"), out.join("ca.key"));
    for path in [&crt, &key] {
        ensure!(
            !path.exists(),
            "{} already exists; replacing the CA would invalidate every certificate that it signed",
            path.display()
        );
    }
    std::fs::create_dir_all(out).with_context(|| format!("creating {}", out.display()))?;
    let pair = KeyPair::generate().context("generating a key")?;
    let mut params = params_valid_for(validity)?;
    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    params.distinguished_name = common_name(&format!("Rushroom cluster {}", hex::encode(rand::random::<[u8; 4]>())));
    let signed = params.self_signed(&pair).context("signing")?;
    write_atomically(&key, pair.serialize_pem().as_bytes(), 0o600)?;
    write_atomically(&crt, signed.pem().as_bytes(), 0o644)
}

/// Issues a certificate for `whom` from the CA in `ca`. Returns the paths of the certificate and its key.
pub(crate) fn issue_certificate(
    ca: &Path,
    whom: &Identity,
    validity: Duration,
    out: &Path,
) -> Result<(PathBuf, PathBuf)> {
    let (dns, uris) = whom.subject_alt_names();
    let read = |name: &str| {
        let path = ca.join(name);
        std::fs::read_to_string(&path).with_context(|| format!("reading {}", path.display()))
    };
    let (ca_crt, ca_key) = (read("ca.crt")?, read("ca.key")?);
    let signer = KeyPair::from_pem(&ca_key).context("reading ca.key")?;
    let issuer = Issuer::from_ca_cert_pem(&ca_crt, signer).context("reading ca.crt")?;
    let pair = KeyPair::generate().context("generating a key")?;
    let mut params = params_valid_for(validity)?;
    params.distinguished_name = common_name(&whom.to_string());
    params.use_authority_key_identifier_extension = true;
    params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
    params.extended_key_usages = match whom {
        Identity::Node(_) => vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth],
        _ => vec![ExtendedKeyUsagePurpose::ClientAuth],
    };
    for name in dns {
        params
            .subject_alt_names
            .push(SanType::DnsName(name.as_str().try_into()?));
    }
    for uri in uris {
        params.subject_alt_names.push(SanType::URI(uri.as_str().try_into()?));
    }
    let signed = params.signed_by(&pair, &issuer).context("signing")?;
    std::fs::create_dir_all(out).with_context(|| format!("creating {}", out.display()))?;
    let stem = whom.to_string().replace(' ', "-");
    let (crt, key) = (out.join(format!("{stem}.crt")), out.join(format!("{stem}.key")));
    write_atomically(&out.join("ca.crt"), ca_crt.as_bytes(), 0o644)?;
    write_atomically(&key, pair.serialize_pem().as_bytes(), 0o600)?;
    write_atomically(&crt, signed.pem().as_bytes(), 0o644)?;
    Ok((crt, key))
}

fn params_valid_for(validity: Duration) -> Result<CertificateParams> {
    let mut params = CertificateParams::new(Vec::<String>::new())?;
    let now = OffsetDateTime::now_utc();
    (params.not_before, params.not_after) = (now - SKEW, now + validity);
    // Keep `not_before` earlier than `not_after` when `lasts` is negative, as in tests of expired certificates.
    params.not_before = params.not_before.min(params.not_after - SKEW);
    Ok(params)
}

fn common_name(name: &str) -> DistinguishedName {
    let mut common_name = DistinguishedName::new();
    common_name.push(DnType::CommonName, name);
    common_name
}

/// Writes a file atomically, through a temporary file and a rename.
fn write_atomically(path: &Path, bytes: &[u8], mode: u32) -> Result<()> {
    use std::os::unix::fs::OpenOptionsExt as _;
    let temporary = path.with_extension(format!("{}.new", std::process::id()));
    let put = || -> std::io::Result<()> {
        let mut file = std::fs::OpenOptions::new()
            .write(true)
            .create(true)
            .truncate(true)
            .mode(mode)
            .open(&temporary)?;
        file.write_all(bytes)?;
        file.sync_all()?;
        std::fs::rename(&temporary, path)
    };
    put().with_context(|| format!("writing {}", path.display()))
}
