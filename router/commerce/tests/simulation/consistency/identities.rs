//! Sellers' identities after a restore, and after an erasure that has missed them.

use super::{SELLER, SETTLE_MS, assert_clean, codes, invariants::put, on_edge, repair};
use crate::{
    checkers::decode,
    clients,
    world::{Config, World, id, shard_of, simulate, sleep_ms},
};
use commerce::{
    Commerce, Error,
    check::Code,
    identity::{
        self, IdentityRules, IdentitySettings, SellerIdentity,
        changes::{self, Decision},
        queue,
    },
    site::{self, SiteEdit},
};
use std::sync::Arc;

fn config() -> Config {
    Config::scripted(0)
}

/// Turns identities on, without a retention period, and returns the new revision.
async fn submit(world: &World, name: &'static str) -> u64 {
    let task = |cx: Arc<Commerce>| async move {
        let settings = IdentitySettings {
            sellers: Some(IdentityRules::default()),
            ..IdentitySettings::default()
        };
        site::edit(&cx, SiteEdit::Identity(Box::new(settings))).await.unwrap();
        let details = SellerIdentity {
            legal_name: name.into(),
            country: "KR".into(),
            ..SellerIdentity::default()
        };
        changes::submit(&cx, &id(SELLER), details).await.unwrap();
        identity::status_of(&cx, &id(SELLER)).await.unwrap()
    };
    let status = on_edge(world, task).await;
    sleep_ms(SETTLE_MS).await;
    status.latest.unwrap().revision
}

#[test]
fn a_decision_on_a_revision_that_a_restore_lost_verifies_no_other() {
    simulate(config(), async |world| {
        world.register_seller(&id(SELLER)).await;
        submit(world, "Sue").await;
        let shard = shard_of(&id(SELLER));
        let backup = world.state().shards[shard].replica.clone();
        let lost = submit(world, "Sue Park").await;
        world.restore(shard, backup);
        sleep_ms(SETTLE_MS).await;
        assert!(submit(world, "Somebody Else").await > lost);
        let decide = |cx: Arc<Commerce>| async move {
            let decision = Decision {
                revision: lost,
                is_verified: true,
                note: String::new(),
            };
            let result = changes::decide(&cx, &id(SELLER), decision).await;
            assert!(matches!(result, Err(Error::Stale(_))), "{result:?}");
            assert_eq!(queue::list(&cx, None).await.unwrap().items.len(), 1);
            assert_eq!(queue::length(&cx).await.unwrap(), 1);
        };
        on_edge(world, decide).await;
        assert_clean(world).await;
    });
}

#[test]
fn an_identity_that_outlives_its_erasure_is_reported_and_deleted() {
    simulate(config(), async |world| {
        world.register_seller(&id(SELLER)).await;
        submit(world, "Sue Park").await;
        assert_clean(world).await;
        let mut earlier: Vec<_> = world.state().records().cloned().collect();
        earlier.retain(|record| ["seller_identity", "identity_status"].contains(&record.kind.as_str()));
        clients::erase(world, &id(SELLER)).await;
        sleep_ms(600_000).await;
        for record in &earlier {
            put(world, &record.kind, &record.partition, &record.name, decode(record));
        }
        assert_eq!(codes(&repair(world).await), [Code::ErasureIncomplete].into());
        assert_eq!(world.state().of_kind("seller_identity").count(), 0);
        assert_clean(world).await;
    });
}
