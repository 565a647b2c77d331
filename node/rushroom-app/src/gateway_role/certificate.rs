//! The certificate of the RTMPS listener. It is reloaded, because a restart would interrupt every stream.

use gateway::RtmpsSettings;
use rushroom_tls::{HttpsCertificate, PairFiles, TlsError};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

const RELOAD_INTERVAL: Duration = Duration::from_secs(60);

/// Loads the PEM files, and starts a task on the current runtime that reloads them.
pub fn rtmps_settings(addresses: Vec<SocketAddr>, cert: &str, key: &str) -> Result<RtmpsSettings, TlsError> {
    let certificate = HttpsCertificate::open(PairFiles::new(cert, key))?;
    let mut tls = Arc::unwrap_or_clone(certificate.clone().server_config()?);
    tls.alpn_protocols.clear();
    erased::spawn(keep_reloading(certificate));
    Ok(RtmpsSettings {
        addresses,
        tls: Arc::new(tls),
    })
}

async fn keep_reloading(certificate: Arc<HttpsCertificate>) {
    loop {
        tokio::time::sleep(RELOAD_INTERVAL).await;
        let reloaded = certificate.clone();
        if let Ok(Err(error)) = erased::spawn_blocking(move || reloaded.reload()).await {
            tracing::warn!(%error, "cannot reload the RTMPS certificate; the current one stays in use");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use rustls::crypto::aws_lc_rs::default_provider;
    use rustls::pki_types::CertificateDer;
    use rustls::{ClientConfig, ClientConnection, RootCertStore, server::Acceptor};

    fn write_pair(cert: &str, key: &str) -> CertificateDer<'static> {
        let private_key = rcgen::KeyPair::generate().unwrap();
        let params = rcgen::CertificateParams::new(vec!["localhost".to_owned()]).unwrap();
        let certificate = params.self_signed(&private_key).unwrap();
        std::fs::write(cert, certificate.pem()).unwrap();
        std::fs::write(key, private_key.serialize_pem()).unwrap();
        certificate.der().clone()
    }

    fn presented(settings: &RtmpsSettings) -> CertificateDer<'static> {
        let config = ClientConfig::builder_with_provider(Arc::new(default_provider()))
            .with_safe_default_protocol_versions()
            .unwrap()
            .with_root_certificates(RootCertStore::empty())
            .with_no_client_auth();
        let mut client = ClientConnection::new(Arc::new(config), "localhost".try_into().unwrap()).unwrap();
        let mut hello: Vec<u8> = Vec::new();
        client.write_tls(&mut hello).unwrap();
        let mut acceptor = Acceptor::default();
        acceptor.read_tls(&mut hello.as_slice()).unwrap();
        let accepted = acceptor.accept().unwrap().unwrap();
        let pair = settings.tls.cert_resolver.resolve(accepted.client_hello()).unwrap();
        pair.cert[0].clone()
    }

    /// The paused clock does not advance while a reload runs on its blocking thread.
    #[tokio::test(start_paused = true)]
    async fn a_broken_certificate_is_ignored_and_a_renewed_one_is_presented() {
        let dir = tempfile::tempdir().unwrap();
        let cert = dir.path().join("ingest.crt").display().to_string();
        let key = dir.path().join("ingest.key").display().to_string();
        let first = write_pair(&cert, &key);
        let settings = rtmps_settings(Vec::new(), &cert, &key).unwrap();
        std::fs::write(&cert, "truncated").unwrap();
        tokio::time::sleep(RELOAD_INTERVAL * 3 / 2).await;
        assert_eq!(presented(&settings), first);
        let renewed = write_pair(&cert, &key);
        tokio::time::sleep(RELOAD_INTERVAL).await;
        assert_eq!(presented(&settings), renewed);
    }
}
