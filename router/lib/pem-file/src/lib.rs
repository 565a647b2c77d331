//! Reads certificates and private keys from PEM files (RFC 7468), as editors and shells save them.
//!
//! It uses the `pem` crate. The reader of `rustls` silently skips a block that follows a byte order mark or does not
//! start its line, which drops a certificate from its chain.
//!
//! No error quotes the file, which may hold a key.

use pem::Pem;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};

/// A block has each of these at most once, so a surplus is left from a block that the parser did not find.
const MARKERS: [&str; 3] = ["-----BEGIN", "-----END", "BEGIN CERTIFICATE"];

/// Why a PEM file cannot be used. The message follows the file's name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PemError {
    /// The file has no certificate block.
    #[error("contains no certificate in PEM format; convert DER or PKCS #12 with `openssl x509` or `openssl pkcs12`")]
    NoCertificate,
    /// The file has no key block that can be read without a passphrase.
    #[error("contains no unencrypted PEM private key; convert it or remove its passphrase with `openssl pkey`")]
    NoKey,
    /// A block is incomplete or malformed.
    #[error("has a damaged PEM block; each needs a -----BEGIN line, lines of base64 and an -----END line")]
    Damaged,
    /// A block wraps certificates in another format.
    #[error(
        "has a block that is not a plain certificate; convert it with `openssl pkcs7 -print_certs` or `openssl x509`"
    )]
    Wrapped,
}

/// All certificates in `file`, in order. There is at least one.
pub fn certificates(file: &[u8]) -> Result<Vec<CertificateDer<'static>>, PemError> {
    let mut certificates = Vec::new();
    for block in blocks(file)? {
        match block.tag() {
            "CERTIFICATE" | "X509 CERTIFICATE" => certificates.push(block.into_contents().into()),
            "PKCS7" | "TRUSTED CERTIFICATE" => return Err(PemError::Wrapped),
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
    let key = blocks(file)?.into_iter().find_map(|block| match block.tag() {
        // Encrypted as in RFC 1421.
        _ if block.headers().get("DEK-Info").is_some() => None,
        "PRIVATE KEY" => Some(PrivateKeyDer::Pkcs8(block.into_contents().into())),
        "RSA PRIVATE KEY" => Some(PrivateKeyDer::Pkcs1(block.into_contents().into())),
        "EC PRIVATE KEY" => Some(PrivateKeyDer::Sec1(block.into_contents().into())),
        _ => None,
    });
    key.ok_or(PemError::NoKey)
}

fn blocks(file: &[u8]) -> Result<Vec<Pem>, PemError> {
    let text = significant_text(file);
    let blocks = pem::parse_many(&text).map_err(|_| PemError::Damaged)?;
    if MARKERS.iter().any(|marker| text.matches(marker).count() > blocks.len()) {
        return Err(PemError::Damaged);
    }
    Ok(blocks)
}

/// The file's printable ASCII, without comments and blank lines. PEM needs nothing else, so this also drops byte order
/// marks and the zero bytes of the UTF-16 that PowerShell writes or appends.
fn significant_text(file: &[u8]) -> String {
    let mut text = String::new();
    for line in file.split(|byte| matches!(byte, b'\n' | b'\r')) {
        let printable = line.iter().filter(|byte| matches!(byte, b' '..=b'~'));
        let line: String = printable.copied().map(char::from).collect();
        let line = line.trim();
        if !line.is_empty() && !line.starts_with('#') {
            text += line;
            // A blank line must end the headers of an encrypted key.
            text += if line.starts_with("DEK-Info:") { "\n\n" } else { "\n" };
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pem(label: &str, byte: u8) -> String {
        pem::encode(&Pem::new(label, [byte; 70])).replace('\r', "")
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
            ("double-spaced", |pem| pem.replace('\n', "\n\n").into()),
            ("zero-width spaces", |pem| pem.replace('\n', "\u{200b}\n").into()),
            ("one line", |pem| pem.replace('\n', " ").into()),
            ("no separators", |pem| pem.replace('\n', "").into()),
            ("indented", |pem| format!("  {}", pem.replace('\n', " \n\t")).into()),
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
        let text = disabled.concat() + &pem("CERTIFICATE", 2);
        let files = [
            text.clone().into_bytes(),
            format!("\u{feff}{text}").into_bytes(),
            text.replace('#', "  #").into_bytes(),
            text.replace('\n', "\r").into_bytes(),
            utf16(&text, u16::to_le_bytes),
        ];
        for file in files {
            assert_eq!(certificates(&file), Ok(vec![vec![2; 70].into()]));
        }
    }

    #[test]
    fn a_damaged_block_is_an_error_instead_of_being_skipped() {
        let valid = pem("CERTIFICATE", 1);
        for (damaged, error) in [
            (valid[..60].to_owned(), PemError::Damaged),
            (valid[..60].to_owned() + &valid, PemError::Damaged),
            (valid[1..].to_owned(), PemError::Damaged),
            (valid.replace("-----", "\u{2014}\u{2013}"), PemError::Damaged),
            (valid[40..].to_owned(), PemError::Damaged),
            (valid.replace("END CERTIFICATE", "END KEY"), PemError::Damaged),
            (valid.replacen("AQEB", "A*EB", 1), PemError::Damaged),
            (format!("{valid:?}"), PemError::Damaged),
            (valid.replace(' ', "\u{a0}"), PemError::Damaged),
            (pem("PKCS7", 1), PemError::Wrapped),
            (pem("TRUSTED CERTIFICATE", 1), PemError::Wrapped),
        ] {
            let file = format!("{valid}{damaged}");
            assert_eq!(certificates(file.as_bytes()), Err(error), "{damaged}");
        }
        assert_eq!(certificates(&[0x30, 0x82, 1, 2]), Err(PemError::NoCertificate));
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
        assert_eq!(read(legacy), Err(PemError::NoKey));
        assert_eq!(read(pem("ENCRYPTED PRIVATE KEY", 1)), Err(PemError::NoKey));
        assert_eq!(read(pem("PUBLIC KEY", 1)), Err(PemError::NoKey));
    }
}
