//! Values that the concurrent users of a key share, such as a lock. A value exists only while it has a user.

use parking_lot::Mutex;
use std::{collections::BTreeMap, ops::Deref, sync::Arc};

/// Each key's value and its number of users.
#[derive(Default)]
pub struct KeyedValues<V>(Mutex<BTreeMap<String, (Arc<V>, usize)>>);

/// One user's reference to a value.
pub struct SharedValue<'a, V> {
    values: &'a KeyedValues<V>,
    key: &'a str,
    value: Arc<V>,
}

impl<V: Default> KeyedValues<V> {
    /// Returns the key's value, which starts as the default.
    pub fn get<'a>(&'a self, key: &'a str) -> SharedValue<'a, V> {
        let mut values = self.0.lock();
        let (value, users) = values.entry(key.into()).or_default();
        *users += 1;
        SharedValue {
            values: self,
            key,
            value: value.clone(),
        }
    }
}

impl<V> Deref for SharedValue<'_, V> {
    type Target = V;

    fn deref(&self) -> &V {
        &self.value
    }
}

impl<V> Drop for SharedValue<'_, V> {
    fn drop(&mut self) {
        let mut values = self.values.0.lock();
        match values.get_mut(self.key) {
            Some((_, users)) if *users > 1 => *users -= 1,
            _ => drop(values.remove(self.key)),
        }
    }
}
