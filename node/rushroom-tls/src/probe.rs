//! Finds out which certificate a node presents on its gRPC port, with a handshake and no request.

use super::{Identity, Tls, error, identity};
use parking_lot::Mutex;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::aws_lc_rs::default_provider;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::{CertificateError, ClientConfig, DigitallySignedStruct, Error, SignatureScheme};
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;

/// A certificate that a node has proved to hold.
pub struct PresentedCertificate {
    pub der: CertificateDer<'static>,
    pub identity: Identity,
    /// In Unix seconds.
    pub not_after: i64,
}

/// Fails unless the server at `address` has a valid certificate for `node`.
#[erased::boxed]
pub async fn presented_certificate(tls: &Tls, node: u64, address: &str) -> io::Result<PresentedCertificate> {
    let stream = TcpStream::connect(address).await?;
    let name = ServerName::try_from(identity::dns_name(Some(node))).map_err(io::Error::other)?;
    let connector = TlsConnector::from(tls.current().client.clone());
    let session = connector.connect(name, stream).await.map_err(error::with_code)?;
    let der = session.get_ref().1.peer_certificates().and_then(|chain| chain.first());
    let der = der.ok_or_else(|| io::Error::other("the node presented no certificate"))?;
    let (identity, not_after) = Identity::from_certificate(der).map_err(io::Error::other)?;
    Ok(PresentedCertificate {
        der: der.clone().into_owned(),
        identity,
        not_after,
    })
}

/// The node id that the server at `address` claims, even with an expired certificate. It is not authenticated, so use
/// it only for diagnostics.
#[erased::boxed]
pub async fn claimed_node_id(address: SocketAddr) -> Option<u64> {
    let recorder = Arc::new(IdentityRecorder::default());
    let config = ClientConfig::builder_with_provider(Arc::new(default_provider()))
        .with_protocol_versions(&[&rustls::version::TLS13])
        .ok()?
        .dangerous()
        .with_custom_certificate_verifier(recorder.clone())
        .with_no_client_auth();
    let name = ServerName::try_from(identity::dns_name(None)).ok()?;
    let stream = TcpStream::connect(address).await.ok()?;
    let _rejected = TlsConnector::from(Arc::new(config)).connect(name, stream).await;
    recorder.0.lock().take()?.node_id()
}

/// Records the identity in the server's certificate, and rejects every server.
#[derive(Debug, Default)]
struct IdentityRecorder(Mutex<Option<Identity>>);

const REJECTED: Error = Error::InvalidCertificate(CertificateError::ApplicationVerificationFailure);

impl ServerCertVerifier for IdentityRecorder {
    fn verify_server_cert(
        &self,
        leaf: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        _: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        *self.0.lock() = Identity::from_certificate(leaf).ok().map(|(identity, _)| identity);
        Err(REJECTED)
    }

    fn verify_tls12_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        Err(REJECTED)
    }

    fn verify_tls13_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        Err(REJECTED)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        default_provider().signature_verification_algorithms.supported_schemes()
    }
}
