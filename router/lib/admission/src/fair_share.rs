//! A budget that one client cannot exhaust: a client may hold only as many permits as remain free.
//!
//! This is a dynamic threshold, as in a switch's shared buffer. Each of k greedy clients gets 1/(k+1) of the budget, and
//! as much stays free for everyone else.

use parking_lot::Mutex;
use std::{collections::HashMap, net::IpAddr, sync::Arc};

struct Usage {
    free: usize,
    by_client: HashMap<IpAddr, usize>,
}

/// A budget of permits, shared by client addresses.
pub struct FairShare(Arc<Mutex<Usage>>);

/// One permit, which is returned on drop.
pub struct SharePermit {
    usage: Arc<Mutex<Usage>>,
    client: Option<IpAddr>,
}

impl FairShare {
    /// A budget of this many permits.
    #[must_use]
    pub fn new(permits: usize) -> FairShare {
        let (free, by_client) = (permits, HashMap::new());
        FairShare(Arc::new(Mutex::new(Usage { free, by_client })))
    }

    /// Takes a permit if the client is within its share. `None` is a client that is exempt from limits per address.
    #[must_use]
    pub fn try_acquire(&self, client: Option<IpAddr>) -> Option<SharePermit> {
        let mut usage = self.0.lock();
        let held = client.and_then(|client| usage.by_client.get(&client).copied());
        if held.unwrap_or(0) >= usage.free {
            return None;
        }
        usage.free -= 1;
        if let Some(client) = client {
            *usage.by_client.entry(client).or_default() += 1;
        }
        let usage = self.0.clone();
        Some(SharePermit { usage, client })
    }
}

impl Drop for SharePermit {
    fn drop(&mut self) {
        let mut usage = self.usage.lock();
        usage.free += 1;
        if let Some(client) = self.client
            && let Some(held) = usage.by_client.get_mut(&client)
        {
            *held -= 1;
            if *held == 0 {
                usage.by_client.remove(&client);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_greedy_client_leaves_as_much_as_it_takes() {
        let budget = FairShare::new(64);
        let take_all = |client| std::iter::from_fn(|| budget.try_acquire(client)).collect::<Vec<_>>();
        let held = [1, 2, 3].map(|n| take_all(Some(IpAddr::from([192, 0, 2, n]))));
        assert_eq!(held.each_ref().map(Vec::len), [32, 16, 8]);
        drop(held);
        assert!(budget.0.lock().by_client.is_empty());
        assert_eq!(take_all(None).len(), 64);
    }
}
