//! The money guarantees, as one set of scenarios that runs with each processor's real client against its stand-in.
//!
//! A lot costs 4,000 with shipping, and earns its seller 3,900. Each scenario ends with `Market::expect_books`.
//! `chaos/README.md` maps the guarantees to the scenarios.
//!
//! Webhooks are lost, or arrive twice and out of order. An *interrupted* call takes effect and its idempotency key
//! expires, and then its connection breaks or its node is killed. The shards are in memory, so a kill drops the node's
//! runtime and a restore rewinds the records. The chaos plans kill real processes.

/// Makes a test of each scenario for each listed setup, or for all of them.
macro_rules! scenarios {
    ($($name:ident),+ $(,)?) => {
        scenarios!([stripe, stripe_with_bank_files, portone, portone_with_billing_keys]: $($name),+);
    };
    (@tests $name:ident [$($setup:ident),+]) => {
        mod $name {
            $(
                #[tokio::test]
                async fn $setup() {
                    Box::pin(super::$name(super::Setup::$setup())).await;
                }
            )+
        }
    };
    ($setups:tt: $($name:ident),+ $(,)?) => {
        $(scenarios!(@tests $name $setups);)+
    };
}

mod bank;
mod books;
mod charges;
mod disputes;
mod market;
mod payouts;
mod portone;
mod presets;
mod processor;
mod refunds;
mod restores;
mod setup;
mod stripe;
