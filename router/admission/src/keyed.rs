//! One small gate per key, for work that is serialized further on, such as one seller's transactions.

use crate::{Busy, Class, Gate, Permit, work};
use parking_lot::Mutex;
use std::collections::HashMap;

/// A gate for each key that has work running or waiting.
pub struct KeyedGates {
    slots: usize,
    /// Each gate, and the number of its users.
    gates: Mutex<HashMap<String, (Gate, usize)>>,
}

/// A slot of one key's gate. The last one to be dropped removes the gate.
pub struct KeyedPermit<'a> {
    gates: &'a KeyedGates,
    key: &'a str,
    permit: Option<Permit>,
}

impl KeyedGates {
    /// Gates with this many slots each.
    #[must_use]
    pub fn new(slots: usize) -> KeyedGates {
        let gates = Mutex::default();
        KeyedGates { slots, gates }
    }

    /// Whether any key has work waiting.
    #[must_use]
    pub fn has_waiters(&self) -> bool {
        self.gates.lock().values().any(|(_, users)| *users > self.slots)
    }

    /// Waits for a slot of the key's gate, unless the current request already holds one.
    ///
    /// # Errors
    /// If none becomes free in time.
    pub async fn admit<'a>(&'a self, key: &'a str, class: Class) -> Result<Option<KeyedPermit<'a>>, Busy> {
        if work::holds_key(key) {
            return Ok(None);
        }
        let (gate, mut keyed) = self.join(key);
        keyed.permit = Some(gate.admit(class).await?);
        work::set_held_key(Some(key));
        Ok(Some(keyed))
    }

    fn join<'a>(&'a self, key: &'a str) -> (Gate, KeyedPermit<'a>) {
        let mut gates = self.gates.lock();
        let (gate, users) = gates
            .entry(key.to_owned())
            .or_insert_with(|| (Gate::new(self.slots), 0));
        *users += 1;
        let (gates, permit) = (self, None);
        (gate.clone(), KeyedPermit { gates, key, permit })
    }
}

impl Drop for KeyedPermit<'_> {
    fn drop(&mut self) {
        if self.permit.take().is_some() {
            work::set_held_key(None);
        }
        let mut gates = self.gates.gates.lock();
        if let Some((_, users)) = gates.get_mut(self.key) {
            *users -= 1;
            if *users == 0 {
                gates.remove(self.key);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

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
            let _early = gates.admit("hot", Class::Order).await.unwrap();
            assert!(gates.admit("hot", Class::Order).await.is_ok());
        };
        work::Work::new(Class::Order, None).run(request).await;
    }
}
