//! The memory that features keep on one node, such as caches. A `static` would be shared by a simulation's nodes.

use parking_lot::Mutex;
use std::{any::Any, sync::Arc};

/// One value of each type.
#[derive(Default)]
pub struct NodeLocals(Mutex<Vec<Arc<dyn Any + Send + Sync>>>);

impl NodeLocals {
    /// The node's value of this type, which is created on first use.
    pub fn get<T: Any + Default + Send + Sync>(&self) -> Arc<T> {
        let mut values = self.0.lock();
        if let Some(value) = values.iter().find_map(|value| value.clone().downcast().ok()) {
            return value;
        }
        let value = Arc::new(T::default());
        values.push(value.clone());
        value
    }
}
