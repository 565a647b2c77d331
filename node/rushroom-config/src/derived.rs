//! Values that follow from the keys: the node's certificate files, stores and membership entries.

use crate::Config;
use anyhow::Context as _;
use placement::{Node, NodeId, roster::Member};
use rushroom_storage::backup::{BackupError, BackupLocation};
use rushroom_storage::s3::S3Settings;
use rushroom_tls::{PairFiles, Tls, TlsError};

/// Where a node stores item media or recordings.
pub struct StoreLocation {
    pub url: String,
    /// Whether all nodes use this store.
    pub is_shared: bool,
}

impl StoreLocation {
    fn shared(url: &str) -> StoreLocation {
        let url = url.to_owned();
        StoreLocation { url, is_shared: true }
    }
}

impl Config {
    /// Loads the node's certificates for mutual TLS, if it has any.
    pub fn open_tls(&self) -> Result<Option<Tls>, TlsError> {
        if self.tls_cert.is_empty() {
            return Ok(None);
        }
        let tls = Tls::open_pair(self.tls_ca.clone().into(), self.tls_files(), Some(self.node_id))?;
        tls.check_roles(self.node_roles.shard)?;
        Ok(Some(tls))
    }

    /// The certificates of `mail.smtp_ca` in DER, if it is set.
    pub fn smtp_ca_certificates(&self) -> anyhow::Result<Vec<Vec<u8>>> {
        let path = &self.mail_smtp_ca;
        if path.is_empty() {
            return Ok(Vec::new());
        }
        let file = std::fs::read(path).with_context(|| path.clone())?;
        let certificates = pem_file::certificates(&file).with_context(|| path.clone())?;
        Ok(certificates.iter().map(|der| der.to_vec()).collect())
    }

    pub fn tls_files(&self) -> PairFiles {
        PairFiles::new(&self.tls_cert, &self.tls_key).renewed_in(self.renewed_pair("cluster.pem"))
    }

    pub fn https_files(&self) -> PairFiles {
        PairFiles::new(&self.http_tls_cert, &self.http_tls_key).renewed_in(self.renewed_pair("https.pem"))
    }

    /// `None` for a stateless node that works in a temporary directory.
    fn renewed_pair(&self, name: &str) -> Option<std::path::PathBuf> {
        let is_persistent = self.node_roles.shard || self.is_set("node.dir");
        is_persistent.then(|| self.node_dir.join("tls").join(name))
    }

    /// This node's store of item media. A stateless node has none of its own, because the files would be lost with it.
    pub fn item_media_location(&self) -> std::io::Result<Option<StoreLocation>> {
        let roles = self.node_roles;
        Ok(match self.items_store.as_str() {
            "" if roles.shard => Some(self.own_location("items")?),
            url if !url.is_empty() && (roles.shard || roles.edge) => Some(StoreLocation::shared(url)),
            _ => None,
        })
    }

    /// This node's store of recordings.
    pub fn recordings_location(&self) -> std::io::Result<Option<StoreLocation>> {
        Ok(match self.media_record_to.as_str() {
            "" if self.media_record => Some(self.own_location("recordings")?),
            "" => None,
            url => Some(StoreLocation::shared(url)),
        })
    }

    /// `None` if continuous backup is off. A node calls this once, so that a reload reaches all users of the location.
    pub fn backup_location(&self) -> Result<Option<BackupLocation>, BackupError> {
        let open = || BackupLocation::new(&self.backup_url, &self.backup_s3());
        (!self.backup_url.is_empty()).then(open).transpose()
    }

    pub fn backup_s3(&self) -> S3Settings {
        S3Settings {
            endpoint: self.backup_endpoint.clone(),
            region: self.backup_region.clone(),
            access_key_id: self.backup_access_key_id.clone(),
            secret_access_key: self.backup_secret_access_key.clone(),
        }
    }

    fn own_location(&self, name: &str) -> std::io::Result<StoreLocation> {
        let url = format!("file://{}", std::path::absolute(self.node_dir.join(name))?.display());
        Ok(StoreLocation { url, is_shared: false })
    }

    /// Whether the Stripe key is a test key or a live one. `None` if it is neither.
    pub(crate) fn stripe_mode(&self) -> Option<stripe_client::Mode> {
        stripe_client::Mode::of_key(&self.payments_stripe_secret_key)
    }

    /// This node's entry among the initial members: its zone, region and advertised addresses.
    pub fn own_member(&self) -> Option<Node> {
        self.initial_members()
            .into_iter()
            .find(|node| node.id.0 == self.node_id)
    }

    /// This node's roster entry, without any load.
    pub fn roster_entry(&self) -> Member {
        Member {
            id: NodeId(self.node_id),
            roles: self.node_roles,
            ..self.own_member().as_ref().map(Member::from).unwrap_or_default()
        }
    }

    /// The initial members of the cluster, or only this node if `cluster.initial_members` is empty.
    pub fn initial_members(&self) -> Vec<Node> {
        if !self.cluster_initial_members.0.is_empty() {
            return self.cluster_initial_members.0.clone();
        }
        vec![Node {
            id: NodeId(self.node_id),
            zone: self.node_zone.clone(),
            region: self.node_region.clone(),
            weight: 1,
            grpc: if self.grpc_advertise.is_empty() {
                self.grpc_listen.to_string()
            } else {
                self.grpc_advertise.clone()
            },
            http: if self.http_url.is_empty() {
                let scheme = if self.http_tls_cert.is_empty() { "http" } else { "https" };
                format!("{scheme}://{}", self.http_listen)
            } else {
                self.http_url.clone()
            },
            trunk: std::net::SocketAddr::new(self.media_ip, self.media_trunk_port).to_string(),
        }]
    }
}
