//! An edit that writes the stored format of an applied preset.

use crate::world::{Config, World, simulate};
use commerce::{
    Commerce,
    site::{self, AppliedPreset, MarketRules, SiteEdit},
};
use std::sync::Arc;

async fn apply(commerce: Arc<Commerce>) -> commerce::Result<()> {
    let current = site::current(&commerce).await?;
    let mut rules = Box::new(MarketRules::of(&current));
    rules.preset = Some(AppliedPreset {
        id: "kr".into(),
        country: "KR".into(),
    });
    rules.returns.ship_days = Some(3);
    let if_revision = current.revision;
    site::edit(&commerce, SiteEdit::Preset { rules, if_revision })
        .await
        .map(drop)
}

pub(super) fn run() -> Arc<World> {
    let config = Config::scripted(0);
    simulate(config, async |world| {
        world.spawn_on(0, None, apply).await.unwrap().unwrap();
    })
}
