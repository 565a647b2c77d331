//! Certificates with a short validity. The CLI counts only in days.

use jiff::{SignedDuration, Timestamp};
use std::{path::Path, time::SystemTime};
use x509_parser::extensions::GeneralName;

/// Replaces the certificate `cert` with one for the same key and DNS names that expires after `validity`, which may be
/// negative. `ca` is the directory of the issuer.
pub(crate) fn shorten(ca: &Path, cert: &Path, validity: SignedDuration) {
    let read = |path: &Path| std::fs::read_to_string(path).unwrap();
    let (_, pem) = x509_parser::pem::parse_x509_pem(read(cert).as_bytes()).unwrap();
    let current = pem.parse_x509().unwrap();
    let names = &current.subject_alternative_name().unwrap().unwrap().value.general_names;
    let copy_name = |name: &GeneralName<'_>| match *name {
        GeneralName::DNSName(name) => Some(rcgen::SanType::DnsName(name.try_into().unwrap())),
        GeneralName::URI(uri) => Some(rcgen::SanType::URI(uri.try_into().unwrap())),
        _ => None,
    };
    let mut params = rcgen::CertificateParams::default();
    params.subject_alt_names = names.iter().filter_map(copy_name).collect();
    params.not_after = SystemTime::try_from(Timestamp::now() + validity).unwrap().into();
    let ca_key = rcgen::KeyPair::from_pem(&read(&ca.join("ca.key"))).unwrap();
    let issuer = rcgen::Issuer::from_ca_cert_pem(&read(&ca.join("ca.crt")), ca_key).unwrap();
    let key = rcgen::KeyPair::from_pem(&read(&cert.with_extension("key"))).unwrap();
    let temporary = cert.with_extension("new");
    std::fs::write(&temporary, params.signed_by(&key, &issuer).unwrap().pem()).unwrap();
    std::fs::rename(temporary, cert).unwrap();
}
