//! The end of a plan with a `[disaster]` section: destroys the cluster in the middle of trade, and restores it twice.
//!
//! ```text
//!   trade and faults --> kill all nodes, delete their disks and the item store --> verify the backup
//!     --> restore the latest moment --> read everything --> trade resumes and settles --> check
//!     --> restore an earlier moment, paused --> read everything
//! ```
//!
//! The S3 server, the payment provider and the webhook receiver survive. C22 judges the records.

mod back_office;
mod state;

pub(super) use back_office::BackOffice;

use super::{
    Plan, Recorder, Services,
    marketplace::{CardSales, read_books},
    plan::DisasterSpec,
    recorder::Inventory,
    testbed::{BACKUP_PREFIX, Options, Testbed},
    trade::{AbortedTrade, Trade},
};
use anyhow::{Context as _, Error, Result};
use client::{ApiOptions, SeededRng};
use harness::{backup_store::BackupStore, clock};
use judge::history::{CommandResult, Destruction, ExternalEffects, FaultEvent, Record, RestoredCluster};
use serde_json::{Value, json};
use std::{sync::Arc, time::Duration};
use tokio::time::sleep;

/// The seed moves the destruction and the earlier restore point by up to one backup interval.
const JITTER_MS: u64 = 2_000;
/// Distinguishes the ids and idempotency keys after the restore from those before it.
const RESUMED_SEED: u64 = 1_000_000;
const COMMAND_TIMEOUT: Duration = Duration::from_secs(180);

/// A run whose cluster is about to be destroyed.
pub(super) struct Disaster<'a> {
    plan: &'a Plan,
    spec: &'a DisasterSpec,
    seed: u64,
    testbed: &'a Testbed,
    services: &'a Services,
    recorder: &'a Arc<Recorder>,
}

/// What the harness knows about the destroyed cluster.
struct DestroyedCluster {
    cluster_id: String,
    inventory: Inventory,
    staff_token: String,
}

impl<'a> Disaster<'a> {
    pub(super) fn new(
        plan: &'a Plan,
        seed: u64,
        testbed: &'a Testbed,
        services: &'a Services,
        recorder: &'a Arc<Recorder>,
    ) -> Result<Disaster<'a>> {
        let spec = plan.disaster.as_ref().context("the plan has no disaster")?;
        Ok(Disaster {
            plan,
            spec,
            seed,
            testbed,
            services,
            recorder,
        })
    }

    pub(super) async fn strike(
        &self,
        trade: Trade,
        cards: CardSales,
        back_office: BackOffice,
        errors: &mut Vec<Error>,
    ) -> Result<()> {
        let delay_ms = SeededRng::new(self.seed).fork(0xdead).below(JITTER_MS);
        sleep(Duration::from_millis(delay_ms)).await;
        let destruction = self.destroy()?;
        let (earlier_ms, staff_token) = (back_office.earlier_ms, back_office.staff_token.clone());
        back_office.abort(errors).await;
        let cards = cards.interrupt(errors).await;
        let trade = trade.abort(errors).await;
        let destroyed = DestroyedCluster {
            cluster_id: self.verify_backup().await?,
            inventory: self.recorder.take_inventory(),
            staff_token,
        };

        let (testbed, restored) = self.restore("latest", &destroyed, None).await?;
        self.record_fault("stop");
        let api = testbed.api(&testbed.member_ids(), ApiOptions::default())?;
        let point = destruction.time_of(restored.at_ms);
        let cards = cards.resume(api.nodes(), point, self.spec.resume_seconds)?;
        let resumed = self.resume_trade(&testbed, &trade, &destroyed, &restored, cards, errors);
        let result = resumed.await;
        errors.extend(result.err());
        self.run_command("check", &testbed, &["check"]).await;
        retire(&testbed, errors)?;

        match self.restore("earlier", &destroyed, Some(earlier_ms)).await {
            Ok((testbed, _)) => {
                self.run_command("check", &testbed, &["check"]).await;
                retire(&testbed, errors)?;
            }
            Err(error) => errors.push(error),
        }
        self.record_effects()
    }

    fn store(&self) -> Result<&BackupStore> {
        self.testbed.environment.backup_store()
    }

    fn record_fault(&self, ev: &str) {
        self.recorder.write(&Record::FaultEvent(FaultEvent {
            t: clock::now(),
            id: u64::from(u32::MAX),
            ev: ev.into(),
            f: "destroy".into(),
            tgt: self.testbed.member_ids(),
            d: json!({ "outage": true, "evidence": "every disk was deleted, and a new cluster was restored" }),
            eff: "installed".into(),
        }));
    }

    fn destroy(&self) -> Result<Destruction> {
        self.record_fault("start");
        self.testbed.shut_down();
        let (t, wall_ms) = (clock::now(), clock::wall_ms());
        self.recorder.write(&Record::Destruction(Destruction { t, wall_ms }));
        for id in self.testbed.node_ids() {
            std::fs::remove_dir_all(self.testbed.home(id).join("data"))?;
        }
        self.testbed.environment.wipe_item_store()?;
        tracing::info!("all nodes and disks are destroyed");
        Ok(Destruction { t, wall_ms })
    }

    /// Returns the id of the destroyed cluster.
    async fn verify_backup(&self) -> Result<String> {
        let store = self.store()?;
        let (url, identity) = (store.url(BACKUP_PREFIX), store.identity.display().to_string());
        let verify = ["backup", "verify", &url, "--identity", &identity];
        self.run_command("verify", self.testbed, &verify).await;
        self.record_command("decrypt", store.decrypt_a_snapshot_part());
        let window = store.restorable_until_ms(&self.testbed.options.binary, BACKUP_PREFIX);
        Ok(window.await?.1)
    }

    async fn run_command(&self, name: &str, testbed: &Testbed, args: &[&str]) {
        self.record_command(name, testbed.admin_within(COMMAND_TIMEOUT, args).await.map(drop));
    }

    fn record_command(&self, name: &str, result: Result<()>) {
        self.recorder.write(&Record::CommandResult(CommandResult {
            name: name.into(),
            error: result.err().map(|error| format!("{error:#}")),
        }));
    }

    /// Starts a new cluster with the same settings, restores `requested_ms` or the latest moment, and records its state.
    async fn restore(
        &self,
        name: &str,
        destroyed: &DestroyedCluster,
        requested_ms: Option<u64>,
    ) -> Result<(Testbed, RestoredCluster)> {
        tracing::info!("restoring the {name} moment");
        let options = Options {
            dir: self.testbed.options.dir.join("restores").join(name),
            ..self.testbed.options.clone()
        };
        let testbed = Testbed::start(options, &self.plan.nodes, self.testbed.environment.successor()).await?;
        let store = self.store()?;
        let (url, identity) = (store.url(BACKUP_PREFIX), store.identity.display().to_string());
        let at = requested_ms.map(|ms| jiff::Timestamp::from_millisecond(ms.cast_signed()));
        let at = at.transpose()?.map(|at| at.to_string());
        let mut args = vec!["--json", "restore", "--all", "--from", &url, "--identity", &identity];
        if let Some(at) = &at {
            // The first restored cluster has backed up to the same location since.
            args.extend(["--at", at, "--pause", "--cluster", &destroyed.cluster_id]);
        }
        let output = testbed.admin_within(COMMAND_TIMEOUT, &args).await?;
        std::fs::write(testbed.options.dir.join("restore.json"), &output.stdout)?;
        std::fs::write(testbed.options.dir.join("restore.log"), &output.stderr)?;
        let report: Value = serde_json::from_slice(&output.stdout)?;
        let api = testbed.api(&testbed.member_ids(), ApiOptions::default())?;
        let state = state::read(&api, &destroyed.inventory, &destroyed.staff_token).await;
        let restored = RestoredCluster {
            requested_ms,
            at_ms: report["at_ms"].as_u64().context("the restore reports no `at_ms`")?,
            violations: serde_json::from_value(report["check"]["violations"].clone())
                .context("the restore reports no result of `admin check`")?,
            ..state.with_context(|| format!("reading the {name} restored state"))?
        };
        self.recorder.write(&Record::RestoredCluster(restored.clone()));
        Ok((testbed, restored))
    }

    /// Lets new clients trade beside the restored auctions, and records the final logs and books of both periods.
    async fn resume_trade(
        &self,
        testbed: &Testbed,
        aborted: &AbortedTrade,
        destroyed: &DestroyedCluster,
        restored: &RestoredCluster,
        cards: CardSales,
        errors: &mut Vec<Error>,
    ) -> Result<()> {
        let api = testbed.api(&testbed.member_ids(), ApiOptions::default())?;
        let has_opened = |a: &&String| restored.facts.contains(&format!("opened {a}"));
        let mut inherited = Vec::new();
        for a in aborted.auctions.iter().filter(has_opened) {
            inherited.push(api.auction(a).await?);
        }
        let trade = Trade::start(
            self.plan,
            self.seed + RESUMED_SEED,
            testbed,
            self.recorder,
            &inherited,
            None,
        )
        .await?;
        sleep(Duration::from_secs(self.spec.resume_seconds)).await;
        let trade = trade.finish(self.plan, testbed, errors).await?;
        errors.extend(cards.finish().await.err());
        let webhooks = &self.services.webhooks;
        trade.record_orders(webhooks, self.recorder).await?;
        errors.extend(testbed.wait_for_equal_digests().await.err());
        for token in &aborted.seller_tokens {
            let lots = destroyed
                .inventory
                .sellers
                .iter()
                .filter(|(_, seller)| *seller == token);
            let lots: Vec<_> = lots.map(|(a, _)| a).filter(has_opened).cloned().collect();
            let books = read_books(&api, token, &lots).await;
            let books = books.context("reading the books of a seller from before the disaster")?;
            self.recorder.write(&Record::SellerBooks(books));
        }
        Ok(())
    }

    fn record_effects(&self) -> Result<()> {
        let cards = self.services.cards.as_ref();
        let books = cards.context("the plan has no card payments")?.provider_books();
        self.recorder.write(&Record::ExternalEffects(ExternalEffects {
            charges: books.charges.iter().map(|charge| charge.amount).collect(),
            reused_keys: books.errors.get("idempotency_error").copied().unwrap_or(0),
            webhooks: self.services.webhooks.events(),
        }));
        Ok(())
    }
}

/// Ends a restored cluster. The next one gets its photos from the backup alone.
fn retire(testbed: &Testbed, errors: &mut Vec<Error>) -> Result<()> {
    testbed.shut_down();
    errors.extend(testbed.panics().into_iter().map(Error::msg));
    testbed.environment.wipe_item_store()
}
