//! One node's commerce service: all features, put together.

use crate::{accounts, check, lifecycle, processor, reconcile, statements};
use bytes::Bytes;
use commerce_core::{
    bidders,
    context::{Context, ForwardedOperation, PartitionHead, Restore, unreadable},
    follows,
    jobs::JobRunner,
    options::Options,
    payout_accounts,
    ports::Ports,
    records::{Erasure, Export},
    registry::Registry,
    seller_status, site, upload_quota, wallet, webhooks,
};
use commerce_orders as orders;
use commerce_shows as shows;
use commerce_shows::announcements;
use commerce_types::error::Result;
use futures_util::future::BoxFuture;
use serde_json::value::RawValue;
use std::{collections::BTreeMap, ops::Deref, sync::Arc};

fn registry() -> Registry {
    let mut registry = Registry::default();
    registry.kind::<PartitionHead>().kind::<Restore>();
    lifecycle::register(&mut registry);
    seller_status::register(&mut registry);
    commerce_core::seller_moderation::register(&mut registry);
    site::register(&mut registry);
    commerce_identity::register(&mut registry);
    bidders::register(&mut registry);
    upload_quota::register(&mut registry);
    wallet::register(&mut registry);
    payout_accounts::register(&mut registry);
    follows::register(&mut registry);
    commerce_core::inbox::register(&mut registry);
    crate::mail::register(&mut registry);
    crate::push::register(&mut registry);
    announcements::register(&mut registry);
    shows::register(&mut registry);
    orders::register(&mut registry);
    commerce_core::order_keys::register(&mut registry);
    processor::register(&mut registry);
    reconcile::register(&mut registry);
    statements::register(&mut registry);
    accounts::register(&mut registry);
    webhooks::register(&mut registry);
    check::register(&mut registry);
    registry
}

/// Serves the operations that other nodes forward, and runs the jobs of the shards that this node leads.
pub struct Commerce {
    cx: Arc<Context>,
    registry: Registry,
    runner: Arc<JobRunner>,
}

impl Commerce {
    /// `register` adds the host's own kinds of records. Jobs wait until [`Commerce::run_jobs`] is polled.
    #[must_use]
    pub fn new(options: Options, ports: Ports, register: impl FnOnce(&mut Registry)) -> Commerce {
        let mut registry = registry();
        register(&mut registry);
        let erased = registry
            .kinds
            .iter()
            .filter(|(_, kind)| kind.erasure == Erasure::Delete);
        let erased = erased.map(|(name, _)| *name).collect();
        let exported = registry
            .kinds
            .iter()
            .filter(|(_, kind)| kind.export == Export::Verbatim);
        let exported = exported.map(|(name, _)| *name).collect();
        let cx = Arc::new(Context::new(options, ports, erased, exported, registry.erasure_hook));
        orders::migration::install(&cx);
        Commerce {
            runner: JobRunner::new(cx.clone(), registry.jobs.clone()),
            cx,
            registry,
        }
    }

    /// What the features' functions take.
    #[must_use]
    pub fn context(&self) -> &Arc<Context> {
        &self.cx
    }

    /// The operations, job types and record kinds of this build.
    #[must_use]
    pub fn registry(&self) -> &Registry {
        &self.registry
    }

    /// Runs jobs until the future is dropped.
    pub fn run_jobs(&self, admission: admission::Controller) -> BoxFuture<'static, ()> {
        let (runner, cx) = (self.runner.clone(), self.cx.clone());
        Box::pin(async {
            tokio::join!(runner.run(admission), orders::migration::start_jobs(cx));
        })
    }

    /// The number of jobs that keep failing on this node, by queue.
    #[must_use]
    pub fn failing_jobs(&self) -> BTreeMap<String, usize> {
        self.runner.failing()
    }

    /// Runs an operation that another node passed to `Cluster::forward`, and returns the encoded result.
    #[erased::boxed]
    pub async fn serve(&self, request: &[u8]) -> Bytes {
        let result = self.dispatch(request).await;
        serde_json::to_vec(&result).unwrap_or_default().into()
    }

    async fn dispatch(&self, request: &[u8]) -> Result<Box<RawValue>> {
        let operation: ForwardedOperation = serde_json::from_slice(request).map_err(|_| unreadable("?"))?;
        let handler = *self
            .registry
            .operations
            .get(operation.name.as_str())
            .ok_or_else(|| unreadable(&operation.name))?;
        handler(&self.cx, operation.input.get()).await
    }
}

impl Deref for Commerce {
    type Target = Context;

    fn deref(&self) -> &Context {
        &self.cx
    }
}
