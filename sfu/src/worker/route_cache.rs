//! One worker's copy of its own viewers' UDP routes, which lets it handle their RTCP without locking `ViewerMux`.

use std::collections::HashMap;
use std::net::SocketAddr;

/// The address from which each viewer last sent RTCP. Both maps hold the same pairs.
#[derive(Debug, Default)]
pub(crate) struct RouteCache {
    viewers: HashMap<SocketAddr, u64>,
    addresses: HashMap<u64, SocketAddr>,
}

impl RouteCache {
    pub(crate) fn get(&self, address: SocketAddr) -> Option<u64> {
        self.viewers.get(&address).copied()
    }

    /// Replaces the viewer's previous address and the address's previous viewer.
    pub(crate) fn insert(&mut self, address: SocketAddr, viewer: u64) {
        if self.get(address) == Some(viewer) {
            return;
        }
        self.remove(viewer);
        if let Some(previous) = self.viewers.insert(address, viewer) {
            self.addresses.remove(&previous);
        }
        self.addresses.insert(viewer, address);
    }

    pub(crate) fn remove(&mut self, viewer: u64) {
        if let Some(address) = self.addresses.remove(&viewer) {
            self.viewers.remove(&address);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn holds_one_address_per_viewer() {
        let [a, b] = [1, 2].map(|port| SocketAddr::from(([192, 0, 2, 1], port)));
        let mut cache = RouteCache::default();
        cache.insert(a, 1);
        cache.insert(b, 1);
        assert_eq!((cache.get(a), cache.get(b)), (None, Some(1)), "after NAT rebinding");
        cache.insert(b, 2);
        cache.remove(1);
        assert_eq!(cache.get(b), Some(2), "after another viewer took the address");
        cache.remove(2);
        assert!(cache.viewers.is_empty() && cache.addresses.is_empty());
    }
}
