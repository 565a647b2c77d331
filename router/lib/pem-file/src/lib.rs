//! Reads certificates and private keys from PEM files (RFC 7468), as editors and shells save them.
//!
//! The reader of `rustls` needs each marker at the start of a line, and silently skips a block otherwise, which drops a
//! certificate from its chain. This one ignores line structure, so it accepts byte order marks, UTF-16, indentation,
//! joined blocks and escaped newlines. Lines that start with `#` are comments. A damaged block is an error.
//!
//! No error quotes the file, which may hold a key.

use base64::{Engine as _, engine::general_purpose::STANDARD_NO_PAD};
use rustls::pki_types::{CertificateDer, PrivateKeyDer};

// Markers and labels are matched after all whitespace is removed.
const BEGIN: &str = "-----BEGIN";
const END: &str = "-----END";
const DASHES: &str = "-----";
/// The remains of a marker whose dashes or counterpart are missing.
const MARKER_FRAGMENTS: [&str; 4] = ["BEGINCERTIFICATE", "ENDCERTIFICATE", "PRIVATEKEY-", END];

/// Why a PEM file cannot be used. The message follows the file's name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PemError {
    /// The file has no certificate block.
    #[error("contains no certificate")]
    NoCertificate,
    /// The file has no usable key block.
    #[error("contains no unencrypted PEM private key")]
    NoKey,
    /// The key needs a passphrase.
    #[error("contains no unencrypted PEM private key; remove the passphrase with `openssl pkey`")]
    EncryptedKey,
    /// The file is DER or PKCS #12.
    #[error("is binary (DER or PKCS #12); convert it to PEM with `openssl x509`, `openssl pkey` or `openssl pkcs12`")]
    Binary,
    /// A marker is missing or malformed in the block with this number, counted from 1, or where the next one begins.
    #[error("a -----BEGIN or -----END line is missing or damaged near PEM block {0}")]
    Marker(usize),
    /// The block with this number has a malformed body.
    #[error("PEM block {0} is not valid base64")]
    Base64(usize),
    /// The block with this number wraps certificates in another format.
    #[error("PEM block {0} is not a plain certificate; convert it with `openssl pkcs7 -print_certs` or `openssl x509`")]
    Wrapped(usize),
}

/// All certificates in `file`, in order. There is at least one.
pub fn certificates(file: &[u8]) -> Result<Vec<CertificateDer<'static>>, PemError> {
    let mut certificates = Vec::new();
    for block in blocks(file)? {
        match block.label.as_str() {
            "CERTIFICATE" | "X509CERTIFICATE" => certificates.push(block.decode()?.into()),
            "PKCS7" | "TRUSTEDCERTIFICATE" => return Err(PemError::Wrapped(block.number)),
            _ => {}
        }
    }
    if certificates.is_empty() {
        return Err(PemError::NoCertificate);
    }
    Ok(certificates)
}

/// The first private key in `file`: PKCS #8, PKCS #1 or SEC 1.
pub fn private_key(file: &[u8]) -> Result<PrivateKeyDer<'static>, PemError> {
    for block in blocks(file)? {
        if block.label == "ENCRYPTEDPRIVATEKEY" || block.body.starts_with("Proc-Type:4,ENCRYPTED") {
            return Err(PemError::EncryptedKey);
        }
        match block.label.as_str() {
            "PRIVATEKEY" => return Ok(PrivateKeyDer::Pkcs8(block.decode()?.into())),
            "RSAPRIVATEKEY" => return Ok(PrivateKeyDer::Pkcs1(block.decode()?.into())),
            "ECPRIVATEKEY" => return Ok(PrivateKeyDer::Sec1(block.decode()?.into())),
            _ => {}
        }
    }
    Err(PemError::NoKey)
}

struct Block {
    number: usize,
    label: String,
    body: String,
}

impl Block {
    fn decode(&self) -> Result<Vec<u8>, PemError> {
        let der = STANDARD_NO_PAD.decode(self.body.trim_end_matches('=')).ok();
        der.filter(|der| !der.is_empty()).ok_or(PemError::Base64(self.number))
    }
}

fn blocks(file: &[u8]) -> Result<Vec<Block>, PemError> {
    // An ASN.1 SEQUENCE with a long length, which is not the start of any UTF-8 text.
    if matches!(file, [0x30, 0x80..=0x84, ..]) {
        return Err(PemError::Binary);
    }
    let text = significant_text(file);
    let has_marker = |outside: &str| MARKER_FRAGMENTS.iter().any(|fragment| outside.contains(fragment));
    let mut sections = text.split(BEGIN);
    if sections.next().is_some_and(has_marker) {
        return Err(PemError::Marker(1));
    }
    let block = |(section, number): (&str, usize)| {
        let damaged = PemError::Marker(number);
        let (label, rest) = section.split_once(DASHES).ok_or(damaged)?;
        let (body, outside) = rest.split_once(&format!("{END}{label}{DASHES}")).ok_or(damaged)?;
        if has_marker(outside) {
            return Err(PemError::Marker(number + 1));
        }
        let (label, body) = (label.to_owned(), body.to_owned());
        Ok(Block { number, label, body })
    };
    sections.zip(1..).map(block).collect()
}

/// The printable ASCII outside comments. PEM needs nothing else, so this also decodes UTF-16 of either byte order, even
/// where it was appended to a UTF-8 file.
fn significant_text(file: &[u8]) -> String {
    let lines = file.split(|byte| matches!(byte, b'\n' | b'\r')).map(|line| {
        let printable = line.iter().filter(|byte| byte.is_ascii_graphic());
        printable.copied().map(char::from).collect::<String>()
    });
    let text: String = lines.filter(|line| !line.starts_with('#')).collect();
    text.replace("\\n", "").replace("\\r", "")
}

#[cfg(test)]
mod tests {
    use super::*;
    use base64::engine::general_purpose::STANDARD;

    fn pem(label: &str, byte: u8) -> String {
        let body = STANDARD.encode([byte; 70]);
        let (first, second) = body.split_at(64);
        format!("-----BEGIN {label}-----\n{first}\n{second}\n-----END {label}-----\n")
    }

    fn utf16(text: &str, bytes: fn(u16) -> [u8; 2]) -> Vec<u8> {
        format!("\u{feff}{text}").encode_utf16().flat_map(bytes).collect()
    }

    #[test]
    fn every_block_is_read_however_its_file_was_saved() {
        let forms: &[(&str, fn(&str) -> Vec<u8>)] = &[
            ("plain", |pem| pem.into()),
            ("byte order mark", |pem| format!("\u{feff}{pem}").into()),
            ("no final newline", |pem| pem.trim_end().into()),
            ("CRLF", |pem| pem.replace('\n', "\r\n").into()),
            ("CR", |pem| pem.replace('\n', "\r").into()),
            ("one line", |pem| pem.replace('\n', " ").into()),
            ("no separators", |pem| pem.replace('\n', "").into()),
            ("JSON string", |pem| format!("{pem:?}").into()),
            ("indented", |pem| format!("  {}", pem.replace('\n', " \n\t")).into()),
            ("no-break spaces", |pem| pem.replace(' ', "\u{a0}").into()),
            ("code fence", |pem| format!("```\n{pem}```\n").into()),
            ("attributes", |pem| format!("subject=CN = 경매\n{pem}\x1a").into()),
            ("UTF-16LE", |pem| utf16(pem, u16::to_le_bytes)),
            ("UTF-16BE", |pem| utf16(pem, u16::to_be_bytes)),
        ];
        let expected = [[1; 70], [2; 70]].map(|der| CertificateDer::from(der.to_vec()));
        for (first, save_first) in forms {
            for (second, save_second) in forms {
                let file = [
                    save_first(&pem("CERTIFICATE", 1)),
                    save_second(&pem("CERTIFICATE", 2)),
                    save_first(&pem("PRIVATE KEY", 3)),
                ]
                .concat();
                assert_eq!(certificates(&file), Ok(expected.to_vec()), "{first}, {second}");
                assert_eq!(private_key(&file).unwrap().secret_der(), [3; 70], "{first}, {second}");
            }
        }
    }

    #[test]
    fn a_certificate_that_is_commented_out_is_not_read() {
        let disabled: Vec<String> = pem("CERTIFICATE", 1)
            .lines()
            .map(|line| format!("# {line}\n"))
            .collect();
        let file = disabled.concat() + &pem("CERTIFICATE", 2);
        assert_eq!(certificates(file.as_bytes()), Ok(vec![vec![2; 70].into()]));
    }

    #[test]
    fn a_damaged_block_is_an_error_instead_of_being_skipped() {
        let valid = pem("CERTIFICATE", 1);
        for (damaged, error) in [
            (valid[..60].to_owned(), PemError::Marker(2)),
            (valid[..60].to_owned() + &valid, PemError::Marker(2)),
            // Without line structure, either of two adjacent markers may lack the dashes.
            (valid[1..].to_owned(), PemError::Marker(1)),
            (valid.replace("-----", "\u{2014}\u{2013}"), PemError::Marker(1)),
            (valid[40..].to_owned(), PemError::Marker(2)),
            (valid.replace("END CERTIFICATE", "END KEY"), PemError::Marker(2)),
            (valid.replacen("AQEB", "A*EB", 1), PemError::Base64(2)),
            (pem("PKCS7", 1), PemError::Wrapped(2)),
            (pem("TRUSTED CERTIFICATE", 1), PemError::Wrapped(2)),
        ] {
            let file = format!("{valid}{damaged}");
            assert_eq!(certificates(file.as_bytes()), Err(error), "{damaged}");
        }
        assert_eq!(certificates(&[0x30, 0x82, 1, 2]), Err(PemError::Binary));
        assert_eq!(certificates(b"words"), Err(PemError::NoCertificate));
    }

    #[test]
    fn keys_are_recognized_by_their_label() {
        let read = |file: String| private_key(file.as_bytes());
        assert!(matches!(read(pem("RSA PRIVATE KEY", 1)), Ok(PrivateKeyDer::Pkcs1(_))));
        let with_parameters = pem("EC PARAMETERS", 1) + &pem("EC PRIVATE KEY", 2);
        assert!(matches!(read(with_parameters), Ok(PrivateKeyDer::Sec1(_))));
        let legacy =
            pem("RSA PRIVATE KEY", 1).replacen('\n', "\nProc-Type: 4,ENCRYPTED\nDEK-Info: AES-128-CBC,00\n\n", 1);
        assert_eq!(read(legacy), Err(PemError::EncryptedKey));
        assert_eq!(read(pem("ENCRYPTED PRIVATE KEY", 1)), Err(PemError::EncryptedKey));
        assert_eq!(read(pem("PUBLIC KEY", 1)), Err(PemError::NoKey));
    }
}
