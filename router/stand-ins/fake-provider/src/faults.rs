//! The standing faults of a stand-in, and the seeded choice among them.

use rand_xoshiro::SplitMix64;
use rand_xoshiro::rand_core::{Rng as _, SeedableRng as _};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Standing faults. A rate is a probability from 0 to 1. The default has none.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Faults {
    /// The rate of declines among charges and confirmations.
    pub decline: f64,
    /// The rate of confirmations that require 3-D Secure. Only Stripe has this fault.
    pub require_authentication: f64,
    /// The rate of requests whose connection breaks after their effect.
    pub lose_response: f64,
    /// The rate of requests that get a 500 and have no effect.
    pub error_without_effect: f64,
    /// The rate of writes that take effect and get a 500.
    pub error_after_effect: f64,
    /// The rate of requests that hold their idempotency key and take effect late.
    pub slow: f64,
    /// The longest delay of a slow request.
    pub slow_ms: u64,
    /// Every API request gets a 503, and has no effect.
    pub outage: bool,
    /// How long an idempotency key is kept, in place of the provider's period.
    pub key_ttl_ms: Option<u64>,
    /// The rate of webhooks that are never sent.
    pub webhook_drop: f64,
    /// The types of webhooks that are exempt from `webhook_drop`.
    pub webhook_never_drop: Vec<String>,
    /// The rate of webhooks that are sent twice.
    pub webhook_repeat: f64,
    /// The longest delay of a webhook. Each has its own delay, which reorders them.
    pub webhook_delay_ms: u64,
}

/// The faults that one provider's API requests can have.
pub trait RequestFault: Copy + DeserializeOwned + Send + 'static {
    /// Whether [`Faults::require_authentication`] applies to this provider.
    const HAS_AUTHENTICATION: bool;

    /// Its key in [`Injector::counts`].
    fn name(self) -> &'static str;

    /// Chooses the fault of a request at random.
    fn draw(rates: &Faults, rng: &mut FaultRng, is_write: bool, path: &str) -> Option<Self>;
}

/// The random numbers of faults. Ids do not use them, so a fault's rate does not change an id.
pub struct FaultRng(SplitMix64);

impl FaultRng {
    /// True with the probability `rate`.
    pub fn chance(&mut self, rate: f64) -> bool {
        f64::from(self.0.next_u32()) < rate * 2f64.powi(32)
    }

    /// A number from 0 to `max`.
    pub fn up_to(&mut self, max: u64) -> u64 {
        self.0.next_u64() % max.saturating_add(1)
    }
}

/// Chooses faults, and counts those that happened.
pub struct Injector<F> {
    /// The standing faults.
    pub faults: Faults,
    /// How often each fault has happened.
    pub counts: BTreeMap<String, u64>,
    scripted: Vec<(F, String)>,
    rng: FaultRng,
}

impl<F: RequestFault> Injector<F> {
    /// An injector without faults.
    pub fn new(seed: u64) -> Injector<F> {
        Injector {
            faults: Faults::default(),
            counts: BTreeMap::new(),
            scripted: Vec::new(),
            rng: FaultRng(SplitMix64::seed_from_u64(seed)),
        }
    }

    /// Applies a fault once, to the next write whose path ends with `path_end`.
    pub fn script(&mut self, fault: F, path_end: &str) {
        self.scripted.push((fault, path_end.to_owned()));
    }

    /// The fault of a request that is about to run.
    pub fn choose(&mut self, is_write: bool, path: &str) -> Option<F> {
        let scripted = self
            .scripted
            .iter()
            .position(|(_, end)| is_write && path.ends_with(end));
        let fault = match scripted {
            Some(index) => self.scripted.remove(index).0,
            None => F::draw(&self.faults, &mut self.rng, is_write, path)?,
        };
        self.count(fault.name());
        Some(fault)
    }

    /// The delay of each copy of a webhook: none if it is dropped, and two if it is repeated.
    pub fn webhook_delays_ms(&mut self, event_type: &str) -> Vec<u64> {
        let is_exempt = self.faults.webhook_never_drop.iter().any(|name| name == event_type);
        let copies = if !is_exempt && self.rng.chance(self.faults.webhook_drop) {
            self.count("webhook_drop");
            0
        } else if self.rng.chance(self.faults.webhook_repeat) {
            self.count("webhook_repeat");
            2
        } else {
            1
        };
        (0..copies)
            .map(|_| self.rng.up_to(self.faults.webhook_delay_ms))
            .collect()
    }

    /// Counts one occurrence of a fault.
    pub fn count(&mut self, name: &str) {
        *self.counts.entry(name.to_owned()).or_default() += 1;
    }
}
