//! A sale that writes the stored formats of shipping by destination.

use crate::{
    market::{KRW, shipping_settings},
    scripts::{BUYER, SELLER, sell},
    world::{Config, NODES, World, id, simulate},
};
use commerce::{
    Commerce,
    address::Address,
    orders::terms::CapFees,
    processor::wallets::set_address,
    shipping::{ShippingSettings, Zone},
    site::{self, SiteEdit},
};
use std::sync::Arc;

fn jeju(fee: u64) -> Vec<Zone> {
    vec![Zone {
        currency: KRW,
        countries: vec!["KR".into()],
        postal_prefixes: vec!["63".into()],
        fee,
        additional_fee: 0,
        is_excluded: false,
    }]
}

async fn enable(commerce: Arc<Commerce>) -> commerce::Result<()> {
    let settings = ShippingSettings {
        is_enabled: true,
        home_countries: vec!["KR".into()],
        excluded_countries: vec!["AQ".into()],
        surcharges: jeju(3_000),
    };
    site::edit(&commerce, SiteEdit::Shipping(settings)).await.map(drop)
}

async fn change_zones_and_address(commerce: Arc<Commerce>) -> commerce::Result<()> {
    for (fee, postal_code) in [(5_000, "06236"), (6_000, "63122")] {
        let mut settings = shipping_settings(&id(SELLER), 3_000);
        settings.zones = Some(jeju(fee));
        commerce.call(&settings).await?;
        let address = Address {
            country: "KR".into(),
            postal_code: postal_code.into(),
            ..Address::default()
        };
        set_address(&commerce, &id(BUYER), Some(address)).await?;
    }
    let cap = CapFees {
        seller: id(SELLER),
        auction: id("queued"),
        currency: KRW,
    };
    commerce.call(&cap).await
}

pub(super) fn run() -> Arc<World> {
    let config = Config::scripted(0);
    simulate(config, async |world| {
        // Each node's edit also updates its copy of the settings.
        for node in 0..NODES {
            world.spawn_on(node, None, enable).await.unwrap().unwrap();
        }
        sell(world, 1).await;
        world
            .spawn_on(0, None, change_zones_and_address)
            .await
            .unwrap()
            .unwrap();
    })
}
