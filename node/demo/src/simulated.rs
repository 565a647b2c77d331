//! The simulated payment processor, sign-in provider and mailbox, which run on loopback inside the demo's process.
//!
//! The nodes store the ids of their objects, so a kept directory also keeps their ports and the processor's state.

use crate::cluster::write_atomically;
use crate::processor::{ProcessorKind, SimulatedProcessor};
use crate::{mailbox::Mailbox, ports};
use anyhow::{Context as _, Result, bail};
use fake_login::{FakeLogin, Persona};
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};

/// The directory of their state, inside the demo's.
const DIR: &str = "simulated";

const OPERATORS_VARIABLE: &str = "RUSHROOM_AUTH_OPERATORS";
const STAFF_SUBJECT: &str = "staff";

/// Starts the sign-in provider. It offers a staff account, unless the environment names its own operators.
async fn start_login(port: u16) -> Result<FakeLogin> {
    let login = FakeLogin::start(port).await?;
    if std::env::var_os(OPERATORS_VARIABLE).is_none() {
        login.add_persona(Persona {
            hint: "staff",
            subject: STAFF_SUBJECT.to_owned(),
            name: "Staff",
        });
    }
    Ok(login)
}

fn snapshot_file(dir: &Path, kind: ProcessorKind) -> PathBuf {
    dir.join(format!("{}.json", kind.name()))
}

pub(crate) struct SimulatedServices {
    pub(crate) processor: SimulatedProcessor,
    /// `None` if the environment names another provider, as `make demo-full` does.
    pub(crate) login: Option<FakeLogin>,
    pub(crate) mailbox: Mailbox,
    snapshot_file: PathBuf,
}

impl SimulatedServices {
    /// The processor that an earlier demo in `dir` has simulated.
    pub(crate) fn used_in(dir: &Path) -> Option<ProcessorKind> {
        let dir = dir.join(DIR);
        if snapshot_file(&dir, ProcessorKind::PortOne).exists() {
            return Some(ProcessorKind::PortOne);
        }
        dir.exists().then_some(ProcessorKind::Stripe)
    }

    /// `nodes` are the base URLs that receive webhooks.
    pub(crate) async fn start(kind: ProcessorKind, dir: &Path, nodes: &[String]) -> Result<SimulatedServices> {
        if let Some(earlier) = SimulatedServices::used_in(dir).filter(|earlier| *earlier != kind) {
            bail!(
                "the demo in {} has used --payments {}; use another directory",
                dir.display(),
                earlier.name()
            );
        }
        let dir = dir.join(DIR);
        std::fs::create_dir_all(&dir).with_context(|| format!("creating {}", dir.display()))?;
        let [processor_port, login_port] = ports::load_or_allocate_pair(&dir)?;
        let snapshot_file = snapshot_file(&dir, kind);
        let snapshot = std::fs::read_to_string(&snapshot_file).ok();
        let listen = (Ipv4Addr::LOCALHOST, processor_port).into();
        let login = match std::env::var_os("RUSHROOM_AUTH_OIDC_ISSUER") {
            Some(_) => None,
            None => Some(start_login(login_port).await?),
        };
        let services = SimulatedServices {
            processor: SimulatedProcessor::start(kind, listen, nodes, snapshot).await?,
            login,
            mailbox: Mailbox::start(&dir.join("mail")).await?,
            snapshot_file,
        };
        // The snapshot tells the next demo which processor this one has used.
        services.save()?;
        Ok(services)
    }

    /// The nodes' environment variables. Hosted pages return to `site_url`.
    pub(crate) fn node_variables(&self, site_url: &str) -> Vec<(&'static str, String)> {
        const UNLIMITED: &str = "KRW=1000000000000";
        let defaults = [
            ("RUSHROOM_AUTH_URL", site_url),
            // A seller's WHIP client keeps one token for a whole show.
            ("RUSHROOM_AUTH_TOKEN_S", "86400"),
            ("RUSHROOM_ORDERS_COMMISSION_BPS", "500"),
            // Every seller of a demo is new, and a visitor should see a payout.
            ("RUSHROOM_PAYMENTS_NEW_SELLER_DELAY_DAYS", "0"),
            ("RUSHROOM_PAYMENTS_AVAILABILITY_DAYS", "0"),
            ("RUSHROOM_PAYMENTS_RESERVE_BPS", "0"),
            ("RUSHROOM_PAYMENTS_BATCH_HOURS", "0"),
            // The simulated users trade in won all day, and nobody reviews their limits.
            ("RUSHROOM_PAYMENTS_SELLER_LIMITS", UNLIMITED),
            ("RUSHROOM_PAYMENTS_SELLER_MAX_LIMITS", UNLIMITED),
            ("RUSHROOM_PAYMENTS_BUYER_LIMITS", UNLIMITED),
            ("RUSHROOM_PAYMENTS_BUYER_MAX_LIMITS", UNLIMITED),
        ];
        let staff = self.login.as_ref().map(|login| login.account_id(STAFF_SUBJECT));
        let defaults = defaults
            .into_iter()
            .chain(staff.as_deref().map(|id| (OPERATORS_VARIABLE, id)))
            .filter(|(name, _)| std::env::var_os(name).is_none());
        let login = self.login.iter().flat_map(FakeLogin::node_variables);
        defaults
            .map(|(name, value)| (name, value.to_owned()))
            .chain(self.processor.node_variables())
            .chain(login)
            .chain(self.mailbox.node_variables())
            .collect()
    }

    pub(crate) fn save(&self) -> Result<()> {
        write_atomically(&self.snapshot_file, &self.processor.snapshot()?)
    }
}
