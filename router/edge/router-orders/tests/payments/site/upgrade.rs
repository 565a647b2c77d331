//! A site whose first lots have the terms of release 0.4.0, which paid each lot out by itself and had no limits.

use super::{CardSite, Gate, Site, connect_to_stripe};
use commerce::balance_policy::BalancePolicy;
use fake_stripe::FakeStripe;
use router_testkit::{
    fake::Fake,
    harness::{SiteOptions, TestEdge, site_options},
    killable::KillableNode,
};
use std::{ops::Deref, sync::Arc};

/// A [`CardSite`] without a balance policy, whose seller is established.
pub(in crate::payments) struct OldSite {
    site: CardSite,
    node: KillableNode,
    stripe_url: String,
}

impl Deref for OldSite {
    type Target = CardSite;

    fn deref(&self) -> &CardSite {
        &self.site
    }
}

fn options_with(policy: Option<BalancePolicy>) -> SiteOptions {
    let mut options = site_options();
    options.orders.commission_bps = 1_000;
    options.orders.balance_policy = policy;
    options
}

impl OldSite {
    pub(in crate::payments) async fn new() -> OldSite {
        let stripe = FakeStripe::start(fake_stripe::Options::default()).await.unwrap();
        let (gate, stripe_url) = Gate::before(stripe.url()).await;
        let payments = Arc::new(connect_to_stripe(stripe_url.clone()));
        let fake = Fake::new();
        fake.run_jobs();
        let (edge, node) = KillableNode::start(fake, options_with(None), payments).await;
        let site = CardSite {
            site: Site::open(edge).await,
            stripe,
            gate,
            own_funds: 0,
        };
        site.onboard_seller().await;
        site.decide("end_delay").await;
        OldSite { site, node, stripe_url }
    }

    /// See [`CardSite::funded`].
    pub(in crate::payments) fn funded(self) -> OldSite {
        let site = self.site.funded();
        OldSite { site, ..self }
    }

    /// Stops the node, starts one with `policy`, and migrates the data.
    pub(in crate::payments) async fn upgrade(self, policy: BalancePolicy) -> CardSite {
        let mut site = self.site;
        let fake = site.edge.fake.clone();
        fake.finish_jobs().await;
        self.node.kill().await;
        // Release 0.4.0 kept no running sums.
        fake.remove_records(&["payout_outlook", "counted_order", "stuck_lot", "outlook_backfill"]);
        let payments = Arc::new(connect_to_stripe(self.stripe_url));
        site.edge = TestEdge::with_payments(fake, options_with(Some(policy)), payments).await;
        site.edge.migrate().await;
        site
    }
}
