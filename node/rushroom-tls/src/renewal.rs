//! The node's side of online certificate renewal: the `Certificates` gRPC service.
//!
//! ```text
//!   operator (has the CA's key)                node
//!       CreateSigningRequest  ------------->   generates a key, in memory
//!       signs the public key  <-------------   PKCS #10 request
//!       Install  -------------------------->   validates, stores one file (`pair`), reloads
//! ```
//!
//! No private key crosses the network. Nothing changes before the last step, so the exchange may stop at any point.

use super::{Certificates, HttpsCertificate, Tls, TlsError};
use parking_lot::Mutex;
use placement::ClusterMap;
use proto::cluster::v1::{self as pb, CertificateUse, certificates_server};
use rcgen::{CertificateParams, KeyPair};
use std::collections::HashMap;
use std::sync::Arc;
use tokio::sync::watch;
use tonic::{Request, Response, Status};

const CERTIFICATE_BYTES_MAX: usize = 64 << 10;

pub struct RenewalService {
    certificates: Certificates,
    map: watch::Receiver<Arc<ClusterMap>>,
    /// The keys of the latest signing requests, in PEM. Also held during an installation, to serialize the writes.
    pending: Arc<Mutex<HashMap<CertificateUse, String>>>,
}

/// The certificate that a request is about.
enum Target {
    Cluster(Tls),
    /// With the cluster's certificates, whose CA must be the issuer.
    Https(Arc<HttpsCertificate>, Tls),
}

fn refusal(code: &str, why: impl std::fmt::Display) -> Status {
    Status::failed_precondition(format!("[{code}] {why}"))
}

impl RenewalService {
    pub fn new(certificates: Certificates, map: watch::Receiver<Arc<ClusterMap>>) -> RenewalService {
        RenewalService {
            certificates,
            map,
            pending: Arc::default(),
        }
    }

    fn tls(&self) -> Result<Tls, Status> {
        let tls = self.certificates.cluster.clone();
        tls.ok_or_else(|| refusal("tls_plain", "this node has no tls.* settings"))
    }

    fn target(&self, used_for: CertificateUse) -> Result<Target, Status> {
        let tls = self.tls()?;
        // A node can still return to a release that ignores a renewed pair, and would start with an expired certificate.
        if raft_store::migration::is_waiting(&self.map.borrow()) {
            let why =
                "this node has no cluster map yet, or its cluster waits for an upgrade; see `rushroom admin status`";
            return Err(refusal("too_old", why));
        }
        match (used_for, &self.certificates.https) {
            (CertificateUse::Cluster, _) => Ok(Target::Cluster(tls)),
            (CertificateUse::Https, Some(https)) if tls.current().trusts_server(&https.leaf()) => {
                Ok(Target::Https(https.clone(), tls))
            }
            (CertificateUse::Https, _) => Err(refusal(
                "tls_unknown_ca",
                "this node has no HTTPS certificate from the cluster's CA",
            )),
            (CertificateUse::Unspecified, _) => Err(Status::invalid_argument("used_for is not set")),
        }
    }
}

impl Target {
    fn install(&self, key_pem: &str, cert_pem: &str) -> Result<(), TlsError> {
        match self {
            Target::Cluster(tls) => tls.install(key_pem, cert_pem),
            Target::Https(https, tls) => https.install(key_pem, cert_pem, &tls.current()),
        }
    }
}

#[erased::boxed]
impl certificates_server::Certificates for RenewalService {
    async fn get_https(
        &self,
        _: Request<pb::GetHttpsCertificateRequest>,
    ) -> Result<Response<pb::GetHttpsCertificateReply>, Status> {
        let cluster = self.tls()?.current();
        let leaf = self.certificates.https.as_ref().map(|https| https.leaf());
        Ok(Response::new(pb::GetHttpsCertificateReply {
            from_cluster_ca: leaf.as_ref().is_some_and(|leaf| cluster.trusts_server(leaf)),
            certificate: leaf.map(|leaf| leaf.to_vec()).unwrap_or_default().into(),
        }))
    }

    async fn create_signing_request(
        &self,
        request: Request<pb::CreateSigningRequestRequest>,
    ) -> Result<Response<pb::CreateSigningRequestReply>, Status> {
        let used_for = request.get_ref().used_for();
        self.target(used_for)?;
        let pending = self.pending.clone();
        let generate = move || -> Result<Vec<u8>, rcgen::Error> {
            let key = KeyPair::generate()?;
            let signing_request = CertificateParams::default().serialize_request(&key)?;
            pending.lock().insert(used_for, key.serialize_pem());
            Ok(signing_request.der().to_vec())
        };
        let generated = run_blocking(generate).await?;
        let der = generated.map_err(|error| Status::internal(format!("cannot generate a key: {error}")))?;
        Ok(Response::new(pb::CreateSigningRequestReply {
            signing_request: der.into(),
        }))
    }

    async fn install(
        &self,
        request: Request<pb::InstallCertificateRequest>,
    ) -> Result<Response<pb::InstallCertificateReply>, Status> {
        let caller = request.extensions().get::<super::Caller>();
        let who = caller.and_then(|caller| caller.identity.as_ref().map(ToString::to_string));
        let request = request.into_inner();
        if request.certificate_pem.len() > CERTIFICATE_BYTES_MAX {
            return Err(refusal("tls_bad_certificate", "the certificate is too large"));
        }
        let used_for = request.used_for();
        let (target, pending) = (self.target(used_for)?, self.pending.clone());
        let install = move || -> Result<(), TlsError> {
            let mut pending = pending.lock();
            let no_key = || TlsError::new("tls_key_mismatch", "no signing request is pending; renew again");
            target.install(pending.get(&used_for).ok_or_else(no_key)?, &request.certificate_pem)?;
            pending.remove(&used_for);
            tracing::info!(target: "rushroom::audit", who, ?used_for, "installed a renewed certificate");
            Ok(())
        };
        let installed = run_blocking(install).await?;
        installed.map_err(|error| refusal(error.code, error.message))?;
        Ok(Response::new(pb::InstallCertificateReply {}))
    }
}

async fn run_blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> Result<T, Status> {
    let result = erased::spawn_blocking(work).await;
    result.map_err(|error| Status::internal(error.to_string()))
}
