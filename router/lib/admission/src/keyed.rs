//! One small gate per key, for work that is serialized further on, such as one seller's transactions.

use crate::{Busy, Class, Gate, Permit, work};
use parking_lot::Mutex;
use std::{collections::HashMap, sync::Arc, time::Duration};

/// The part of a request's wait that a reservation leaves for the node's gate. Without it, a long queue would give each
/// turn to a request that is about to expire.
const NODE_WAIT_MIN: Duration = Duration::from_millis(250);
/// A key's work holds the node's slots while it waits for its commit. With all of its own slots, one key could hold all
/// of an overloaded node's, and the steps of admitted pages and sales would be refused.
const CROWDED_DIVISOR: usize = 4;

/// Each key's gate, and the number of its users.
type Gates = Arc<Mutex<HashMap<String, (Gate, usize)>>>;

/// A gate for each key that has work running or waiting.
pub struct KeyedGates {
    slots: usize,
    gates: Gates,
}

/// A slot of one key's gate. The last one to be dropped removes the gate.
pub struct KeyedPermit {
    gates: Gates,
    key: String,
    permit: Option<Permit>,
}

impl KeyedGates {
    /// Gates with this many slots each.
    #[must_use]
    pub fn new(slots: usize) -> KeyedGates {
        let gates = Gates::default();
        KeyedGates { slots, gates }
    }

    /// Whether some key has no free slot.
    #[must_use]
    pub fn is_any_full(&self) -> bool {
        self.gates.lock().values().any(|(_, users)| *users >= self.slots)
    }

    /// Waits for a slot of the key's gate, unless the current request has reserved one.
    ///
    /// # Errors
    /// If none becomes free in time.
    #[erased::boxed]
    pub async fn admit(&self, key: &str, class: Class) -> Result<KeyedPermit, Busy> {
        let reserved = work::take_reserved().and_then(|reserved| reserved.downcast::<KeyedPermit>().ok());
        if let Some(reserved) = reserved.filter(|reserved| reserved.key == key) {
            return Ok(*reserved);
        }
        let (gate, mut keyed) = self.join(key, self.slots);
        keyed.permit = Some(gate.admit(class).await?);
        Ok(keyed)
    }

    /// Waits for a slot now, which the current request's next [`KeyedGates::admit`] then returns. While the node
    /// `has_crowd`, the key gets only a quarter of its slots.
    ///
    /// # Errors
    /// If none becomes free in time.
    #[erased::boxed]
    pub async fn reserve(&self, key: &str, class: Class, has_crowd: bool) -> Result<(), Busy> {
        let divisor = if has_crowd { CROWDED_DIVISOR } else { 1 };
        let (gate, mut keyed) = self.join(key, self.slots.div_ceil(divisor));
        keyed.permit = Some(gate.admit_leaving(class, NODE_WAIT_MIN, crate::Retry::Booked).await?);
        work::reserve(Box::new(keyed));
        Ok(())
    }

    /// Every arrival sets the gate's slots, so a reduction cannot outlast its crowd.
    fn join(&self, key: &str, slots: usize) -> (Gate, KeyedPermit) {
        let gate = {
            let mut gates = self.gates.lock();
            let (gate, users) = gates.entry(key.to_owned()).or_insert_with(|| (Gate::new(slots), 0));
            *users += 1;
            gate.clone()
        };
        gate.update(|scheduler| scheduler.slots = slots);
        let (gates, key, permit) = (self.gates.clone(), key.to_owned(), None);
        (gate, KeyedPermit { gates, key, permit })
    }
}

impl Drop for KeyedPermit {
    fn drop(&mut self) {
        self.permit = None;
        let mut gates = self.gates.lock();
        if let Some((_, users)) = gates.get_mut(&self.key) {
            *users -= 1;
            if *users == 0 {
                gates.remove(&self.key);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::time::{Instant, sleep};

    #[tokio::test(start_paused = true)]
    async fn a_hot_key_refuses_only_its_own_work_and_leaves_nothing_behind() {
        let gates = KeyedGates::new(1);
        let held = gates.admit("hot", Class::Order).await.unwrap();
        assert!(gates.admit("hot", Class::Order).await.is_err());
        assert!(gates.admit("quiet", Class::Order).await.is_ok());
        drop(held);
        assert!(gates.gates.lock().is_empty());
    }

    #[tokio::test(start_paused = true)]
    async fn a_request_does_not_wait_for_its_own_slot() {
        let gates = KeyedGates::new(1);
        let request = async {
            gates.reserve("hot", Class::Order, false).await.unwrap();
            assert!(gates.is_any_full());
            drop(gates.admit("hot", Class::Order).await.unwrap());
            assert!(!gates.is_any_full());
            gates.reserve("unused", Class::Order, false).await.unwrap();
        };
        work::Work::new(Class::Order, None).run(request).await;
        assert!(gates.gates.lock().is_empty());
    }

    #[tokio::test(start_paused = true)]
    async fn a_key_has_a_quarter_of_its_slots_only_during_a_crowd() {
        let gates = KeyedGates::new(4);
        let _held = gates.admit("hot", Class::Order).await.unwrap();
        let reserve = async |has_crowd| {
            let request = work::Work::new(Class::Order, None).run(gates.reserve("hot", Class::Order, has_crowd));
            request.await.0
        };
        assert!(reserve(true).await.is_err());
        assert!(reserve(false).await.is_ok());
        assert!(reserve(true).await.is_err());
        assert!(gates.admit("hot", Class::Order).await.is_ok());
    }

    #[tokio::test(start_paused = true)]
    async fn the_waits_for_a_key_and_for_the_node_share_one_limit() {
        let gates = KeyedGates::new(1);
        let node = Gate::new(0);
        let held = gates.admit("hot", Class::Order).await.unwrap();
        let began = Instant::now();
        let request = async {
            gates.reserve("hot", Class::Order, false).await.unwrap();
            assert!(node.admit(Class::Order).await.is_err());
        };
        let release = async {
            sleep(Duration::from_secs(1)).await;
            drop(held);
        };
        tokio::join!(work::Work::new(Class::Order, None).run(request), release);
        assert_eq!(began.elapsed(), Duration::from_millis(1_500));
        assert!(gates.gates.lock().is_empty());
        let next_wait = node.update(|scheduler| scheduler.wait_max(Class::Order, Instant::now()));
        assert_eq!(
            next_wait,
            Some(Duration::from_millis(1_500)),
            "the key's queue does not congest the node"
        );
    }
}
