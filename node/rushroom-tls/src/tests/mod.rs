//! Tests mutual TLS over real sockets: authentication, authorization, error codes and rotation.

use super::error::TlsError;
use super::issue::{Subject, create_ca, issue_certificate, issue_https_certificate, sign_request};
use super::load::{LoadedCerts, TlsFiles};
use super::{AuthzLayer, HttpsCertificate, Identity, Incoming, PairFiles, Tls};
use arc_swap::ArcSwap;
use jiff::SignedDuration;
use placement::NodeId;
use proto::cluster::v1::cluster_client::ClusterClient;
use proto::cluster::v1::cluster_server::ClusterServer;
use proto::cluster::v1::{StatusReply, StatusRequest, StopRequest};
use router_core::ports::PortError;
use rushroom_rpc::grpc::{AdminBackend, ClusterService};
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::{ClientConfig, RootCertStore};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use testkit::timing;
use tokio::net::TcpListener;
use tonic::Status;
use tonic::transport::Endpoint;

const DAYS: SignedDuration = SignedDuration::from_hours(30 * 24);

/// A temporary directory with two CAs, `ca` and `other`, and the certificates that they issue.
struct TestPki {
    dir: tempfile::TempDir,
}

impl TestPki {
    fn new() -> TestPki {
        let pki = TestPki {
            dir: tempfile::tempdir().unwrap(),
        };
        create_ca(&pki.path("ca"), DAYS).unwrap();
        create_ca(&pki.path("other"), DAYS).unwrap();
        pki
    }

    fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    /// Issues a certificate into the subdirectory `out`, and returns the paths of the certificate and key.
    fn issue(&self, ca: &str, subject: &Identity, validity: SignedDuration, out: &str) -> (PathBuf, PathBuf) {
        issue_certificate(&self.path(ca), subject, validity, &self.path(out)).unwrap()
    }

    /// A valid TLS configuration for `subject`, issued by and trusting `ca`.
    fn tls(&self, subject: &Identity) -> Tls {
        let (cert, key) = self.issue("ca", subject, DAYS, &subject.to_string());
        Tls::open(self.path("ca/ca.crt"), cert, key, None).unwrap()
    }

    /// A client that skips the load-time validation, so that it can present an invalid certificate.
    fn forged(&self, ca: &str, subject: &Identity, validity: SignedDuration) -> Tls {
        let (cert, key) = self.issue(ca, subject, validity, "forged");
        let config = ClientConfig::builder_with_provider(Arc::new(rustls::crypto::aws_lc_rs::default_provider()))
            .with_safe_default_protocol_versions()
            .unwrap()
            .with_root_certificates(roots(&self.path("ca/ca.crt")))
            .with_client_auth_cert(
                vec![CertificateDer::from_pem_file(&cert).unwrap()],
                PrivateKeyDer::from_pem_file(&key).unwrap(),
            )
            .unwrap();
        self.with(config)
    }

    /// A client without a certificate.
    fn anonymous(&self) -> Tls {
        let config = ClientConfig::builder_with_provider(Arc::new(rustls::crypto::aws_lc_rs::default_provider()))
            .with_safe_default_protocol_versions()
            .unwrap()
            .with_root_certificates(roots(&self.path("ca/ca.crt")))
            .with_no_client_auth();
        self.with(config)
    }

    fn with(&self, mut config: ClientConfig) -> Tls {
        config.alpn_protocols = vec![b"h2".to_vec()];
        let tls = self.tls(&Identity::Auditor("template".into()));
        let mut loaded = LoadedCerts::read(&tls.files).unwrap();
        loaded.client = Arc::new(config);
        Tls {
            files: tls.files,
            loaded: Arc::new(ArcSwap::from_pointee(loaded)),
        }
    }
}

fn roots(path: &Path) -> RootCertStore {
    let mut roots = RootCertStore::empty();
    roots.add(CertificateDer::from_pem_file(path).unwrap()).unwrap();
    roots
}

struct StubBackend;

#[erased::boxed]
impl AdminBackend for StubBackend {
    async fn status(&self) -> StatusReply {
        StatusReply::default()
    }
    fn stop(&self) -> Result<(), PortError> {
        Ok(())
    }
}

/// Node 2 serves until the test's runtime ends.
async fn serve(tls: Option<Tls>) -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let cluster = ClusterServer::new(ClusterService {
        me: NodeId(2),
        node: Arc::new(StubBackend),
    });
    let server = tonic::transport::Server::builder()
        .layer(AuthzLayer)
        .add_service(cluster);
    tokio::spawn(server.serve_with_incoming(Incoming::new(listener, tls)));
    address
}

type Client = ClusterClient<tonic::transport::Channel>;

fn client(tls: Option<&Tls>, node: Option<u64>, to: SocketAddr) -> Client {
    let endpoint = Endpoint::from_shared(format!("http://{to}")).unwrap();
    ClusterClient::new(super::channel(tls, node, &endpoint))
}

/// Finds the error code in a status's source chain or message.
fn code(status: &Status) -> String {
    let mut error: Option<&dyn std::error::Error> = std::error::Error::source(status);
    while let Some(inner) = error {
        if let Some(tls_error) = inner.downcast_ref::<TlsError>() {
            return tls_error.code.into();
        }
        if let Some(io) = inner.downcast_ref::<std::io::Error>()
            && let Some(tls_error) = io.get_ref().and_then(|e| e.downcast_ref::<TlsError>())
        {
            return tls_error.code.into();
        }
        error = inner.source();
    }
    match status.message().split_once(']') {
        Some((code, _)) if code.starts_with('[') => code[1..].into(),
        _ => format!("{:?}", status.code()),
    }
}

async fn read_call(client: &mut Client) -> String {
    let result = client.status(StatusRequest::default()).await;
    result.map_or_else(|status| code(&status), |_| "ok".into())
}

async fn write_call(client: &mut Client) -> String {
    let done = client.stop(StopRequest { node: 2 }).await;
    done.map_or_else(|status| code(&status), |_| "ok".into())
}

#[tokio::test]
async fn only_certificates_from_the_ca_are_accepted_and_rejections_have_codes() {
    let pki = TestPki::new();
    let to = serve(Some(pki.tls(&Identity::Node(2)))).await;
    let check = async |what: &str, tls: Option<Tls>, node: Option<u64>, expect: &str| {
        assert_eq!(read_call(&mut client(tls.as_ref(), node, to)).await, expect, "{what}");
    };
    let one = Identity::Node(1);
    check("a node that expects node 2", Some(pki.tls(&one)), Some(2), "ok").await;
    check("a node that joins", Some(pki.tls(&one)), None, "ok").await;
    let operator = pki.tls(&Identity::Operator("alice".into()));
    check("an operator", Some(operator), None, "ok").await;
    check(
        "a node that expects node 3",
        Some(pki.tls(&one)),
        Some(3),
        "tls_wrong_name",
    )
    .await;
    let clear = read_call(&mut client(None, Some(2), to)).await;
    assert!(
        ["Unavailable", "Unknown"].contains(&clear.as_str()),
        "plaintext client: {clear}"
    );
    check("no certificate", Some(pki.anonymous()), Some(2), "tls_no_certificate").await;
    let forged = pki.forged("other", &one, DAYS);
    check("issued by another CA", Some(forged), Some(2), "tls_unknown_ca").await;
    let over = pki.forged("ca", &one, SignedDuration::from_secs(-5));
    check("an expired one", Some(over), Some(2), "tls_expired").await;
    // The client verifies the server's certificate too.
    let (cert, key) = pki.issue("other", &one, DAYS, "stranger");
    let stranger = Tls::open(pki.path("other/ca.crt"), cert, key, None).unwrap();
    check(
        "a client that trusts another CA",
        Some(stranger),
        Some(2),
        "tls_unknown_ca",
    )
    .await;
    let plain = serve(None).await;
    let outcome = read_call(&mut client(Some(&pki.tls(&one)), Some(2), plain)).await;
    assert_eq!(outcome, "tls_plain", "a plaintext server");
}

#[tokio::test]
async fn the_certificate_decides_the_role_and_a_person_cannot_serve() {
    let pki = TestPki::new();
    let to = serve(Some(pki.tls(&Identity::Node(2)))).await;
    // (identity, result of a read, result of a write)
    let table = [
        (Identity::Node(1), "ok", "ok"),
        (Identity::Operator("alice".into()), "ok", "ok"),
        (Identity::Auditor("bob".into()), "ok", "not_allowed"),
    ];
    for (who, on_read, on_write) in table {
        let mut client = client(Some(&pki.tls(&who)), Some(2), to);
        assert_eq!(read_call(&mut client).await, on_read, "{who}");
        assert_eq!(write_call(&mut client).await, on_write, "{who}");
    }
    // A person's certificate is not valid for a server.
    let to = serve(Some(pki.tls(&Identity::Operator("alice".into())))).await;
    let outcome = read_call(&mut client(Some(&pki.tls(&Identity::Node(1))), None, to)).await;
    assert!(
        ["tls_wrong_name", "tls_bad_certificate"].contains(&outcome.as_str()),
        "{outcome}"
    );
}

#[tokio::test]
async fn rotation_applies_to_new_handshakes_and_keeps_connections() {
    let pki = TestPki::new();
    let two = Identity::Node(2);
    let tls = pki.tls(&two);
    let to = serve(Some(tls.clone())).await;
    let caller = pki.tls(&Identity::Node(1));
    let mut connected = client(Some(&caller), Some(2), to);
    assert_eq!(read_call(&mut connected).await, "ok");
    let first = tls.current();

    pki.issue("ca", &two, DAYS, &two.to_string());
    assert_eq!(tls.reload(), Ok(()));
    assert!(!Arc::ptr_eq(&first, &tls.current()), "the new files are in use");
    assert_eq!(read_call(&mut connected).await, "ok", "an existing connection");
    assert_eq!(
        read_call(&mut client(Some(&caller), Some(2), to)).await,
        "ok",
        "a new one"
    );
    let second = tls.current();
    assert_eq!(tls.reload(), Ok(()));
    assert!(Arc::ptr_eq(&second, &tls.current()), "unchanged files are not reloaded");
}

/// First the client and then the server has a certificate that expires in seconds, while the other's stays valid.
#[tokio::test]
async fn a_connection_closes_when_either_certificate_expires() {
    let pki = TestPki::new();
    let (one, two) = (Identity::Node(1), Identity::Node(2));
    let short = |subject: &Identity| {
        let lifetime = SignedDuration::from_millis(timing::window_ms(3_000).cast_signed());
        let (cert, key) = pki.issue("ca", subject, lifetime, "short");
        Tls::open(pki.path("ca/ca.crt"), cert, key, None).unwrap()
    };
    for (what, callers) in [("the caller's", true), ("the server's", false)] {
        let (caller, server) = if callers {
            (short(&one), pki.tls(&two))
        } else {
            (pki.tls(&one), short(&two))
        };
        let mut connected = client(Some(&caller), Some(2), serve(Some(server)).await);
        assert_eq!(
            read_call(&mut connected).await,
            "ok",
            "{what} certificate is still valid"
        );
        let ended = async {
            let mut every = tokio::time::interval(std::time::Duration::from_millis(20));
            // The client may reconnect successfully just before the expiry.
            while read_call(&mut connected).await != "tls_expired" {
                every.tick().await;
            }
        };
        let within = timing::limit(std::time::Duration::from_secs(20));
        assert!(
            tokio::time::timeout(within, ended).await.is_ok(),
            "{what} certificate expired, but the connection stayed open"
        );
    }
}

#[tokio::test]
async fn invalid_files_are_reported_and_the_old_ones_stay_in_use() {
    let pki = TestPki::new();
    let two = Identity::Node(2);
    let (cert, key) = pki.issue("ca", &two, DAYS, "two");
    let tls = Tls::open(pki.path("ca/ca.crt"), cert.clone(), key.clone(), Some(2)).unwrap();
    let first = tls.current();
    let good = [std::fs::read(&cert).unwrap(), std::fs::read(&key).unwrap()];
    let put = |from: &(PathBuf, PathBuf)| {
        std::fs::copy(&from.0, &cert).unwrap();
        std::fs::copy(&from.1, &key).unwrap();
    };
    let code = || tls.reload().unwrap_err().code;

    std::fs::copy(pki.issue("ca", &two, DAYS, "newer").1, &key).unwrap();
    assert_eq!(code(), "tls_key_mismatch", "only the key was replaced so far");
    put(&pki.issue("ca", &Identity::Node(3), DAYS, "three"));
    assert_eq!(code(), "tls_wrong_name", "another node's");
    put(&pki.issue("ca", &two, SignedDuration::from_secs(-5), "over"));
    assert_eq!(code(), "tls_expired");
    put(&pki.issue("other", &two, DAYS, "foreign"));
    assert_eq!(code(), "tls_unknown_ca");
    std::fs::write(&cert, "nothing").unwrap();
    assert_eq!(code(), "tls_file");
    std::fs::remove_file(&cert).unwrap();
    assert_eq!(code(), "tls_file");

    assert!(Arc::ptr_eq(&first, &tls.current()), "none of them came into use");
    std::fs::write(&cert, &good[0]).unwrap();
    std::fs::write(&key, &good[1]).unwrap();
    assert_eq!(tls.reload(), Ok(()));
}

/// A new key, and a certificate for it that was issued through a signing request. Both are in PEM.
fn renewed_pair(pki: &TestPki, ca: &str, subject: &Subject, validity: SignedDuration) -> (String, String) {
    let key = rcgen::KeyPair::generate().unwrap();
    // The signer must ignore the requested name.
    let params = rcgen::CertificateParams::new(["node-9.rushroom.internal".to_owned()]).unwrap();
    let request = params.serialize_request(&key).unwrap();
    let certificate = sign_request(&pki.path(ca), subject, validity, request.der()).unwrap();
    (key.serialize_pem(), certificate.pem())
}

#[test]
fn only_a_valid_renewed_pair_is_stored_and_it_applies_until_the_configured_one_changes() {
    use std::os::unix::fs::PermissionsExt as _;
    let (pki, two) = (TestPki::new(), Identity::Node(2));
    let (cert, key) = pki.issue("ca", &two, DAYS, "two");
    let renewed = pki.path("data/tls/cluster.pem");
    let files = PairFiles::new(&cert, key).renewed_in(Some(renewed.clone()));
    let open = || Tls::open_pair(pki.path("ca/ca.crt"), files.clone(), Some(2)).unwrap();
    let tls = open();
    let issue = |ca, identity, validity| renewed_pair(&pki, ca, &Subject::Cluster(identity), validity);
    let (good_key, good_cert) = issue("ca", two.clone(), DAYS * 2);
    for ((key, cert), code) in [
        (issue("ca", Identity::Node(3), DAYS), "tls_wrong_name"),
        (issue("ca", Identity::StatelessNode(2), DAYS), "tls_wrong_name"),
        (issue("other", two.clone(), DAYS), "tls_unknown_ca"),
        (issue("ca", two.clone(), SignedDuration::from_secs(-5)), "tls_expired"),
        (
            (issue("ca", two.clone(), DAYS).0, good_cert.clone()),
            "tls_key_mismatch",
        ),
        ((good_key.clone(), "nothing".to_owned()), "tls_file"),
    ] {
        assert_eq!(tls.install(&key, &cert).unwrap_err().code, code);
        assert!(!renewed.exists(), "{code}");
    }
    let without_directory = pki.tls(&two).install(&good_key, &good_cert).unwrap_err();
    assert!(without_directory.message.contains("node.dir"), "{without_directory}");

    let first_expiry = tls.current().not_after;
    tls.install(&good_key, &good_cert).unwrap();
    assert!(tls.current().not_after > first_expiry);
    assert_eq!(open().current().not_after, tls.current().not_after, "after a restart");
    assert_eq!(renewed.metadata().unwrap().permissions().mode() & 0o777, 0o600);

    pki.issue("ca", &two, SignedDuration::from_hours(24), "two");
    tls.reload().unwrap();
    assert!(tls.current().not_after < first_expiry);
    assert_eq!(files.cert_in_effect(), Ok(cert));
}

#[test]
fn an_https_certificate_is_renewed_only_from_the_clusters_ca_even_after_it_has_expired() {
    let (pki, hosts) = (TestPki::new(), vec!["a.example.com".to_owned()]);
    let cluster = pki.tls(&Identity::Node(2)).current();
    issue_https_certificate(
        &pki.path("ca"),
        hosts.clone(),
        SignedDuration::from_secs(-5),
        &pki.path("web"),
    )
    .unwrap();
    let files = PairFiles::new(pki.path("web/https.crt"), pki.path("web/https.key"));
    let https = HttpsCertificate::open(files.renewed_in(Some(pki.path("data/tls/https.pem")))).unwrap();
    assert!(cluster.trusts_server(&https.leaf()));
    let install = |ca| {
        let (key, cert) = renewed_pair(&pki, ca, &Subject::Https(hosts.clone()), DAYS);
        https.install(&key, &cert, &cluster).map_err(|error| error.code)
    };
    assert_eq!(install("other"), Err("tls_unknown_ca"));
    assert!(https.check_expiry().is_err());
    assert_eq!(install("ca"), Ok(()));
    assert_eq!(https.check_expiry(), Ok(()));
}

#[tokio::test]
async fn a_ca_is_rotated_through_a_bundle_of_both() {
    let pki = TestPki::new();
    let (one, two) = (Identity::Node(1), Identity::Node(2));
    let both = pki.path("both.crt");
    let joined = [pki.path("ca/ca.crt"), pki.path("other/ca.crt")].map(|path| std::fs::read_to_string(path).unwrap());
    std::fs::write(&both, joined.concat()).unwrap();
    let open = |ca: &str, subject: &Identity, out: &str| {
        let (cert, key) = pki.issue(ca, subject, DAYS, out);
        Tls::open(both.clone(), cert, key, None).unwrap()
    };
    let old = open("ca", &two, "old");
    let new = open("other", &one, "new");
    let to = serve(Some(old)).await;
    assert_eq!(read_call(&mut client(Some(&new), Some(2), to)).await, "ok");
}

#[test]
fn a_ca_is_never_overwritten_and_keys_are_private() {
    use std::os::unix::fs::PermissionsExt as _;
    let pki = TestPki::new();
    let outcome = create_ca(&pki.path("ca"), DAYS).unwrap_err().to_string();
    assert!(outcome.contains("already exists"), "{outcome}");
    let (_, key) = pki.issue("ca", &Identity::Node(1), DAYS, "one");
    for key in [key, pki.path("ca/ca.key")] {
        assert_eq!(
            std::fs::metadata(&key).unwrap().permissions().mode() & 0o777,
            0o600,
            "{key:?}"
        );
    }
    let files = TlsFiles {
        ca: pki.path("ca/ca.crt"),
        pair: PairFiles::new(pki.path("ca/ca.crt"), pki.path("ca/ca.key")),
        node: None,
    };
    assert_eq!(
        LoadedCerts::read(&files).err().map(|tls_error| tls_error.code),
        Some("tls_nobody"),
        "a CA certificate has no identity"
    );
    assert_eq!(pki.tls(&Identity::Node(7)).identity(), Identity::Node(7));
}
