//! The configurations in which a scenario runs.

use super::{portone::PortOneProcessor, processor::Processor, stripe::StripeProcessor};
use crate::payments::balance::immediate_policy;
use auction::Currency;
use commerce::{balance_policy::CurrencyLimits, options::BankFileOptions};
use router_testkit::harness::{SiteOptions, site_options};
use std::sync::Arc;

const KRW: Currency = Currency(*b"KRW");

#[derive(Clone, Copy)]
enum Provider {
    Stripe,
    PortOne {
        confirms_manually: bool,
        logs_webhooks: bool,
    },
}

#[derive(Clone, Copy)]
pub(super) struct Setup {
    provider: Provider,
    pub(super) saves_cards: bool,
    pub(super) has_bank_files: bool,
    pub(super) limits: CurrencyLimits,
}

impl Setup {
    pub(super) fn stripe() -> Setup {
        Setup {
            provider: Provider::Stripe,
            saves_cards: true,
            has_bank_files: false,
            limits: CurrencyLimits::default_for(KRW),
        }
    }

    pub(super) fn stripe_with_bank_files() -> Setup {
        Setup {
            has_bank_files: true,
            ..Setup::stripe()
        }
    }

    /// Buyers pay only on the page.
    pub(super) fn portone() -> Setup {
        Setup {
            provider: Provider::PortOne {
                confirms_manually: true,
                logs_webhooks: true,
            },
            saves_cards: false,
            ..Setup::stripe_with_bank_files()
        }
    }

    pub(super) fn portone_with_billing_keys() -> Setup {
        Setup {
            saves_cards: true,
            ..Setup::portone()
        }
    }

    /// The money moves without a request of the site, which therefore cannot close a page.
    pub(super) fn portone_without_confirmation() -> Setup {
        Setup {
            provider: Provider::PortOne {
                confirms_manually: false,
                logs_webhooks: true,
            },
            ..Setup::portone()
        }
    }

    /// A refund removes every trace of a payment's disputes.
    pub(super) fn portone_without_webhook_log() -> Setup {
        Setup {
            provider: Provider::PortOne {
                confirms_manually: true,
                logs_webhooks: false,
            },
            ..Setup::portone()
        }
    }

    pub(super) async fn start_processor(self) -> Arc<dyn Processor> {
        match self.provider {
            Provider::Stripe => Arc::new(StripeProcessor::start().await),
            Provider::PortOne {
                confirms_manually,
                logs_webhooks,
            } => Arc::new(PortOneProcessor::start(self.saves_cards, confirms_manually, logs_webhooks).await),
        }
    }

    pub(super) fn options(self) -> SiteOptions {
        let mut policy = immediate_policy();
        *policy.limits_mut(KRW) = self.limits;
        let mut options = site_options();
        options.orders.commission_bps = 1_000;
        options.orders.balance_policy = Some(policy);
        options.orders.bank_files = self.has_bank_files.then(BankFileOptions::default);
        options
    }
}
