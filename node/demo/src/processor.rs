//! The demo's simulated payment processor, Stripe or PortOne, and the settings that point the nodes at it.

use anyhow::Result;
use fake_portone::FakePortOne;
use fake_stripe::FakeStripe;
use std::net::SocketAddr;

/// Constant, so that a kept directory's payments still verify.
const PORTONE_SIGNING_SECRET: &str = "simulated-signing-secret-of-the-demo";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ProcessorKind {
    Stripe,
    PortOne,
}

impl ProcessorKind {
    /// Its value of `payments.provider`.
    pub(crate) fn name(self) -> &'static str {
        match self {
            ProcessorKind::Stripe => "stripe",
            ProcessorKind::PortOne => "portone",
        }
    }
}

pub(crate) enum SimulatedProcessor {
    Stripe(FakeStripe),
    PortOne(FakePortOne),
}

impl SimulatedProcessor {
    /// `nodes` are the base URLs that receive webhooks.
    pub(crate) async fn start(
        kind: ProcessorKind,
        listen: SocketAddr,
        nodes: &[String],
        snapshot: Option<String>,
    ) -> Result<SimulatedProcessor> {
        let webhook_url = |node: &String| format!("{node}/api/v1/payments/{}/webhook", kind.name());
        let webhook_urls: Vec<String> = nodes.iter().map(webhook_url).collect();
        // After a crash the snapshot is out of date, and the same seed would issue used ids again.
        let seed: u64 = rand::random();
        Ok(match kind {
            ProcessorKind::Stripe => {
                let options = fake_stripe::Options {
                    listen,
                    seed,
                    webhook_urls,
                    snapshot,
                    ..fake_stripe::Options::default()
                };
                SimulatedProcessor::Stripe(FakeStripe::start(options).await?)
            }
            ProcessorKind::PortOne => {
                let options = fake_portone::Options {
                    listen,
                    seed,
                    webhook_urls,
                    snapshot,
                    ..fake_portone::Options::default()
                };
                SimulatedProcessor::PortOne(FakePortOne::start(options).await?)
            }
        })
    }

    pub(crate) fn node_variables(&self) -> Vec<(&'static str, String)> {
        match self {
            SimulatedProcessor::Stripe(stripe) => stripe_variables(stripe),
            SimulatedProcessor::PortOne(portone) => portone_variables(portone),
        }
    }

    pub(crate) fn snapshot(&self) -> Result<String> {
        match self {
            SimulatedProcessor::Stripe(stripe) => stripe.snapshot(),
            SimulatedProcessor::PortOne(portone) => portone.snapshot(),
        }
    }
}

fn stripe_variables(stripe: &FakeStripe) -> Vec<(&'static str, String)> {
    let variables = [
        ("RUSHROOM_PAYMENTS_PROVIDER", "stripe"),
        ("RUSHROOM_PAYMENTS_STRIPE_URL", stripe.url()),
        ("RUSHROOM_PAYMENTS_STRIPE_SECRET_KEY", fake_stripe::SECRET_KEY),
        ("RUSHROOM_PAYMENTS_STRIPE_WEBHOOK_SECRET", fake_stripe::WEBHOOK_SECRET),
    ];
    variables.map(|(name, value)| (name, value.to_owned())).into()
}

fn portone_variables(portone: &FakePortOne) -> Vec<(&'static str, String)> {
    let browser_sdk_url = portone.browser_sdk_url();
    let variables = [
        ("RUSHROOM_PAYMENTS_PROVIDER", "portone"),
        ("RUSHROOM_PAYMENTS_PORTONE_MODE", "test"),
        ("RUSHROOM_PAYMENTS_PORTONE_URL", portone.url()),
        ("RUSHROOM_PAYMENTS_PORTONE_BROWSER_SDK_URL", browser_sdk_url.as_str()),
        ("RUSHROOM_PAYMENTS_PORTONE_STORE_ID", fake_portone::STORE_ID),
        ("RUSHROOM_PAYMENTS_PORTONE_API_SECRET", fake_portone::API_SECRET),
        ("RUSHROOM_PAYMENTS_PORTONE_WEBHOOK_SECRET", fake_portone::WEBHOOK_SECRET),
        ("RUSHROOM_PAYMENTS_PORTONE_SIGNING_SECRET", PORTONE_SIGNING_SECRET),
        ("RUSHROOM_PAYMENTS_PORTONE_CARD_CHANNEL_KEY", fake_portone::CHANNEL_KEY),
        (
            "RUSHROOM_PAYMENTS_PORTONE_KAKAO_PAY_CHANNEL_KEY",
            fake_portone::KAKAO_PAY_CHANNEL_KEY,
        ),
        (
            "RUSHROOM_PAYMENTS_PORTONE_NAVER_PAY_CHANNEL_KEY",
            fake_portone::NAVER_PAY_CHANNEL_KEY,
        ),
    ];
    variables.map(|(name, value)| (name, value.to_owned())).into()
}
