//! `rushroom cluster renew --online`: renews the certificates of running nodes when they are near expiry.
//!
//! Each node generates its own key (`tls::renewal`). This side takes only the public key from the signing request: the
//! names come from the inventory, and the node has proved its id with its current certificate. An expired certificate
//! proves nothing, because expiry is the only form of revocation, so such a node needs new files by hand.

use super::files;
use super::inventory::{Host, Https, Inventory};
use crate::{admin::format_time_to_second, print_stderr, print_stdout, write_stdout};
use anyhow::{Context as _, Result, anyhow, bail, ensure};
use placement::{NodeId, NodeState};
use proto::cluster::v1::{
    self as pb, CertificateUse, admin_client::AdminClient, certificates_client::CertificatesClient,
};
use rushroom_admin::convert::{ClusterOverview, decode_overview};
use rushroom_storage::wall_clock::unix_time;
use rushroom_tls as tls;
use rushroom_tls::issue::{Subject, certificate_paths, issue_certificate, sign_request};
use rushroom_tls::{Identity, Tls};
use rustls::pki_types::CertificateDer;
use std::path::{Path, PathBuf};
use std::time::Duration;
use tokio::time::timeout;
use tonic::transport::{Channel, Endpoint};

const DAY: Duration = Duration::from_secs(86_400);
/// Replacing the CA is manual work on every host, so the warning starts early.
const CA_WARNING: Duration = Duration::from_secs(180 * 86_400);
const OVERVIEW_TIMEOUT: Duration = Duration::from_secs(10);
const HOST_TIMEOUT: Duration = Duration::from_secs(30);
const OVERVIEW_BYTES_MAX: usize = 32 << 20;

/// Renews what expires within `within`, by default a third of the validity period. Continues after a host has failed.
pub(super) async fn run(dir: &Path, within: Option<Duration>) -> Result<()> {
    let (inventory, _lock) = files::open(dir)?;
    let renewal = Renewal {
        ca: dir.join("ca"),
        within: within.unwrap_or(DAY * inventory.days / 3),
        inventory,
    };
    let (_, ca_not_after) = tls::read_expiry(&renewal.ca.join("ca.crt"))?;
    if expires_within(ca_not_after, CA_WARNING) {
        print_stderr(&format!(
            "warning: the CA is valid only until {}; replace it as docs/operations/security.md describes",
            format_time(ca_not_after)
        ));
    }
    let operator = renewal.operator_certificate(&dir.join("operator"))?;
    let hosts = renewal.current_hosts(&operator).await?;
    let mut failed = Vec::new();
    for host in hosts {
        let renewed = timeout(HOST_TIMEOUT, Box::pin(renewal.renew_host(&operator, host))).await;
        if let Err(error) = renewed.unwrap_or_else(|_| Err(anyhow!("no response within {HOST_TIMEOUT:?}"))) {
            print_stderr(&format!("node {} at {}: {error:#}", host.id, host.grpc()));
            failed.push(host.name.as_str());
        }
    }
    ensure!(
        failed.is_empty(),
        "could not check or renew the certificates of {}. Fix the cause and run this command again. If a certificate \
         has expired, run it without --online, and install that host's new files from {}. Delete hosts that are gone \
         for good from cluster.toml",
        failed.join(", "),
        dir.join("hosts").display()
    );
    Ok(())
}

struct Renewal {
    ca: PathBuf,
    inventory: Inventory,
    within: Duration,
}

impl Renewal {
    /// Also replaces files that cannot be used, such as an expired pair or one that an interrupted run left mismatched.
    fn operator_certificate(&self, out: &Path) -> Result<Tls> {
        let identity = Identity::Operator(self.inventory.operator.clone());
        let (cert, key) = certificate_paths(&identity, out);
        let open = || Tls::open(self.ca.join("ca.crt"), cert.clone(), key.clone(), None);
        let is_due = open().is_err() || expires_within(tls::read_expiry(&cert)?.0, self.within);
        if is_due {
            issue_certificate(&self.ca, &identity, self.inventory.validity(), out)?;
        }
        report(&identity.to_string(), is_due, tls::read_expiry(&cert)?.0)?;
        open().context("reading the operator's certificate")
    }

    /// The inventory's hosts, without decommissioned ones. Warns about running nodes that it does not list.
    async fn current_hosts(&self, operator: &Tls) -> Result<Vec<&Host>> {
        let hosts = &self.inventory.hosts;
        for seed in hosts.iter().filter(|host| host.has_role("shard")) {
            // Renewing this host reports the failure.
            let Ok(Ok(cluster)) = timeout(OVERVIEW_TIMEOUT, Box::pin(overview(operator, seed))).await else {
                continue;
            };
            let is_gone = |id: NodeId| cluster.map.node_state(id) == NodeState::Decommissioned;
            for member in cluster.roster.members.values() {
                let id = member.id.0;
                if !is_gone(member.id) && hosts.iter().all(|host| host.id != id) {
                    print_stderr(&format!(
                        "warning: node {id} is not in cluster.toml, so it is not renewed"
                    ));
                }
            }
            let (gone, current): (Vec<&Host>, Vec<&Host>) = hosts.iter().partition(|host| is_gone(NodeId(host.id)));
            for host in gone {
                write_stdout(&format!("node {}: decommissioned\n", host.id))?;
            }
            return Ok(current);
        }
        Ok(hosts.iter().collect())
    }

    async fn renew_host(&self, operator: &Tls, host: &Host) -> Result<()> {
        let address = host.grpc();
        let mut presented = tls::presented_certificate(operator, host.id, &address).await?;
        ensure!(
            presented.identity == host.identity(),
            "it has the certificate of {}, but cluster.toml describes {}",
            presented.identity,
            host.identity()
        );
        let mut client = CertificatesClient::new(channel(operator, host)?);
        let is_due = expires_within(presented.not_after, self.within);
        if is_due {
            let issued = self.replace(&mut client, Subject::Cluster(host.identity())).await?;
            presented = tls::presented_certificate(operator, host.id, &address).await?;
            ensure!(
                presented.der == issued,
                "it accepted the new certificate, but presents another one"
            );
        }
        report(&presented.identity.to_string(), is_due, presented.not_after)?;
        if self.inventory.https == Https::Off {
            return Ok(());
        }
        self.renew_https(&mut client, host).await.context("HTTPS")
    }

    async fn renew_https(&self, client: &mut CertificatesClient<Channel>, host: &Host) -> Result<()> {
        let name = format!("HTTPS on {}", host.name);
        let current = client.get_https(pb::GetHttpsCertificateRequest {}).await;
        let current = current.map_err(describe)?.into_inner();
        if current.certificate.is_empty() {
            return Ok(());
        }
        let not_after = tls::expiry(&CertificateDer::from(&current.certificate[..]))?;
        if !expires_within(not_after, self.within) {
            return report(&name, false, not_after);
        }
        if !current.from_cluster_ca {
            let until = format_time(not_after);
            print_stderr(&format!(
                "warning: {name} is valid only until {until}; renew it with the CA that issued it"
            ));
            return Ok(());
        }
        let subject = Subject::Https(self.inventory.https_names(host));
        let issued = self.replace(client, subject).await?;
        let in_use = client.get_https(pb::GetHttpsCertificateRequest {}).await;
        if in_use.map_err(describe)?.into_inner().certificate[..] != issued[..] {
            bail!("it accepted the new certificate, but uses another one");
        }
        report(&name, true, tls::expiry(&issued)?)
    }

    /// Has the node generate a key, and installs a certificate for it.
    async fn replace(
        &self,
        client: &mut CertificatesClient<Channel>,
        subject: Subject,
    ) -> Result<CertificateDer<'static>> {
        let used_for = i32::from(match subject {
            Subject::Cluster(_) => CertificateUse::Cluster,
            Subject::Https(_) => CertificateUse::Https,
        });
        let reply = client.create_signing_request(pb::CreateSigningRequestRequest { used_for });
        let request = reply.await.map_err(describe)?.into_inner().signing_request;
        let issued = sign_request(&self.ca, &subject, self.inventory.validity(), &request)?;
        let install = pb::InstallCertificateRequest {
            used_for,
            certificate_pem: issued.pem(),
        };
        client.install(install).await.map_err(describe)?;
        Ok(issued.der().clone())
    }
}

fn channel(operator: &Tls, host: &Host) -> Result<Channel> {
    let endpoint = Endpoint::from_shared(format!("http://{}", host.grpc()))?;
    Ok(tls::channel(Some(operator), Some(host.id), &endpoint))
}

async fn overview(operator: &Tls, host: &Host) -> Result<ClusterOverview> {
    let mut client = AdminClient::new(channel(operator, host)?).max_decoding_message_size(OVERVIEW_BYTES_MAX);
    let request = pb::OverviewRequest { local_only: true };
    Ok(decode_overview(client.overview(request).await?.into_inner())?)
}

fn describe(status: tonic::Status) -> anyhow::Error {
    anyhow!("{}", status.message())
}

fn expires_within(not_after: i64, period: Duration) -> bool {
    Duration::from_secs(not_after.max(0).cast_unsigned()).saturating_sub(unix_time()) <= period
}

fn format_time(unix_s: i64) -> String {
    format_time_to_second(unix_s.max(0).cast_unsigned() * 1_000)
}

fn report(holder: &str, is_renewed: bool, not_after: i64) -> Result<()> {
    let renewed = if is_renewed { "renewed, " } else { "" };
    print_stdout(&format!("{holder}: {renewed}valid until {}\n", format_time(not_after))).map(drop)
}
