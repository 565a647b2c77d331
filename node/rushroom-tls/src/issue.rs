//! Creates the cluster's private CA, and issues certificates from it.
//!
//! Each file is replaced atomically, the key before the certificate. A node that reloads in between finds a mismatched
//! key, keeps its current pair, and retries. An existing CA is never overwritten.

use super::files::{bytes, certificates, private_key, write_atomically};
use super::identity::Identity;
use anyhow::{Context as _, Result, ensure};
use jiff::{SignedDuration, Timestamp};
use rcgen::{
    BasicConstraints, Certificate, CertificateParams, CertificateSigningRequestParams, DistinguishedName, DnType,
    ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair, KeyUsagePurpose, PublicKeyData, SanType,
};
use std::path::{Path, PathBuf};
use std::time::SystemTime;

/// Certificates are backdated by this much, to tolerate clock skew.
const SKEW: SignedDuration = SignedDuration::from_mins(10);

/// Creates a CA in `out`. Fails if one exists there.
pub fn create_ca(out: &Path, validity: SignedDuration) -> Result<()> {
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

/// What a certificate is issued for.
pub enum Subject {
    /// Mutual TLS on the gRPC port.
    Cluster(Identity),
    /// HTTPS under these DNS names and IP addresses. They identify no node.
    Https(Vec<String>),
}

impl Subject {
    fn params(&self, validity: SignedDuration) -> Result<CertificateParams> {
        use ExtendedKeyUsagePurpose::{ClientAuth, ServerAuth};
        let mut params = params_valid_for(validity)?;
        params.use_authority_key_identifier_extension = true;
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        match self {
            Subject::Cluster(identity) => {
                params.distinguished_name = common_name(&identity.to_string());
                params.extended_key_usages = match identity.node_id() {
                    Some(_) => vec![ServerAuth, ClientAuth],
                    None => vec![ClientAuth],
                };
                let ((dns, uris), names) = (identity.subject_alt_names(), &mut params.subject_alt_names);
                for name in dns {
                    names.push(SanType::DnsName(name.as_str().try_into()?));
                }
                for uri in uris {
                    names.push(SanType::URI(uri.as_str().try_into()?));
                }
            }
            Subject::Https(hosts) => {
                params.distinguished_name = common_name("Rushroom HTTPS");
                params.extended_key_usages = vec![ServerAuth];
                params.subject_alt_names = CertificateParams::new(hosts.clone())?.subject_alt_names;
            }
        }
        Ok(params)
    }
}

/// The files in `out` that `issue_certificate` writes the certificate and the key to.
pub fn certificate_paths(subject: &Identity, out: &Path) -> (PathBuf, PathBuf) {
    let stem = match subject.node_id() {
        Some(id) => format!("node-{id}"),
        None => subject.to_string().replace(' ', "-"),
    };
    (out.join(format!("{stem}.crt")), out.join(format!("{stem}.key")))
}

/// Issues a certificate for `subject` from the CA in `ca`. Returns the paths of the certificate and its key.
pub fn issue_certificate(
    ca: &Path,
    subject: &Identity,
    validity: SignedDuration,
    out: &Path,
) -> Result<(PathBuf, PathBuf)> {
    let paths = certificate_paths(subject, out);
    write_new_pair(ca, &Subject::Cluster(subject.clone()).params(validity)?, out, &paths)?;
    Ok(paths)
}

/// Issues `https.crt` and `https.key` for these DNS names and IP addresses.
pub fn issue_https_certificate(ca: &Path, hosts: Vec<String>, validity: SignedDuration, out: &Path) -> Result<()> {
    let paths = (out.join("https.crt"), out.join("https.key"));
    write_new_pair(ca, &Subject::Https(hosts).params(validity)?, out, &paths)
}

/// Issues a certificate for the public key in a PKCS #10 request. Ignores the names and extensions that it asks for.
pub fn sign_request(ca: &Path, subject: &Subject, validity: SignedDuration, request: &[u8]) -> Result<Certificate> {
    let request = CertificateSigningRequestParams::from_der(&request.into()).context("reading the signing request")?;
    sign(ca, &subject.params(validity)?, &request.public_key)
}

/// Generates a key and signs its certificate. Also copies `ca.crt` to `out`.
fn write_new_pair(ca: &Path, params: &CertificateParams, out: &Path, (crt, key): &(PathBuf, PathBuf)) -> Result<()> {
    let pair = KeyPair::generate().context("generating a key")?;
    let signed = sign(ca, params, &pair)?;
    std::fs::create_dir_all(out).with_context(|| format!("creating {}", out.display()))?;
    write_atomically(&out.join("ca.crt"), &bytes(&ca.join("ca.crt"))?, 0o644)?;
    write_atomically(key, pair.serialize_pem().as_bytes(), 0o600)?;
    write_atomically(crt, signed.pem().as_bytes(), 0o644)
}

/// The issuer is the first certificate in `ca.crt`.
fn sign(ca: &Path, params: &CertificateParams, key: &impl PublicKeyData) -> Result<Certificate> {
    let (ca_crt_path, ca_key_path) = (ca.join("ca.crt"), ca.join("ca.key"));
    let ca_crt = bytes(&ca_crt_path)?;
    let ca_key = private_key(&ca_key_path, &bytes(&ca_key_path)?)?;
    let signer = KeyPair::try_from(&ca_key).context("reading ca.key")?;
    let authorities = certificates(&ca_crt_path, &ca_crt)?;
    let issuer = Issuer::from_ca_cert_der(&authorities[0], signer).context("reading ca.crt")?;
    params.signed_by(key, &issuer).context("signing")
}

fn params_valid_for(validity: SignedDuration) -> Result<CertificateParams> {
    let mut params = CertificateParams::new(Vec::<String>::new())?;
    let now = Timestamp::now();
    let not_after = now.checked_add(validity).context("the validity period is too long")?;
    // `not_before` is earlier than `not_after` also when `validity` is negative, as in tests of expired certificates.
    params.not_before = SystemTime::try_from(now.min(not_after) - SKEW)?.into();
    params.not_after = SystemTime::try_from(not_after)?.into();
    Ok(params)
}

fn common_name(name: &str) -> DistinguishedName {
    let mut common_name = DistinguishedName::new();
    common_name.push(DnType::CommonName, name);
    common_name
}
