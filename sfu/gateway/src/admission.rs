//! Limits the clients that are not yet authorized.
//!
//! If a full table refused newcomers, idle connections could lock every seller out. Instead, the address with the most
//! clients loses one. It is chosen at random, because a stranger who shares a seller's address could otherwise replace
//! every client faster than an encoder shows its key.

use parking_lot::Mutex;
use std::{
    collections::HashMap,
    hash::BuildHasher as _,
    net::{IpAddr, Ipv6Addr},
    sync::Arc,
    time::Duration,
};
use tokio_util::sync::CancellationToken;

/// The time that a client has from connecting to being authorized.
pub(crate) const SETUP_TIMEOUT: Duration = Duration::from_secs(10);
const MAX_CLIENTS: usize = 512;

pub(crate) struct Admission {
    table: Mutex<ClientTable>,
}

/// One client's place. Dropping the ticket frees it.
pub(crate) struct SetupTicket {
    admission: Arc<Admission>,
    address: IpAddr,
    id: u64,
    eviction: CancellationToken,
}

#[derive(Default)]
struct ClientTable {
    /// No list is empty.
    by_address: HashMap<IpAddr, Vec<PendingClient>>,
    next_id: u64,
}

struct PendingClient {
    id: u64,
    eviction: CancellationToken,
}

impl Admission {
    pub(crate) fn new() -> Arc<Self> {
        Arc::new(Self {
            table: Mutex::default(),
        })
    }

    /// Takes a place, from another client if the table is full.
    pub(crate) fn enter(self: &Arc<Self>, peer: IpAddr) -> SetupTicket {
        let address = subscriber_address(peer);
        let mut table = self.table.lock();
        if table.by_address.values().map(Vec::len).sum::<usize>() >= MAX_CLIENTS {
            table.evict();
        }
        let id = table.next_id;
        table.next_id += 1;
        let eviction = CancellationToken::new();
        let client = PendingClient {
            id,
            eviction: eviction.clone(),
        };
        table.by_address.entry(address).or_default().push(client);
        SetupTicket {
            admission: Arc::clone(self),
            address,
            id,
            eviction,
        }
    }
}

impl ClientTable {
    /// Sites are compared first, because one site has enough IPv6 subnets to give each of its clients its own.
    fn evict(&mut self) {
        let mut by_site: HashMap<IpAddr, usize> = HashMap::with_capacity(self.by_address.len());
        for (address, clients) in &self.by_address {
            *by_site.entry(site_address(*address)).or_default() += clients.len();
        }
        // The map's hasher has a random key.
        let random = |id: u64| self.by_address.hasher().hash_one((id, self.next_id));
        let busiest = self
            .by_address
            .iter()
            .max_by_key(|(address, clients)| (by_site[&site_address(**address)], clients.len(), random(clients[0].id)));
        if let Some((&address, clients)) = busiest {
            let victim = &clients[random(u64::MAX) as usize % clients.len()];
            victim.eviction.cancel();
            self.remove(address, victim.id);
        }
    }

    fn remove(&mut self, address: IpAddr, id: u64) {
        if let Some(clients) = self.by_address.get_mut(&address) {
            clients.retain(|client| client.id != id);
            if clients.is_empty() {
                self.by_address.remove(&address);
            }
        }
    }
}

impl SetupTicket {
    /// Completes when a newer client has taken the place. The holder must then close its connection.
    pub(crate) async fn evicted(&self) {
        self.eviction.cancelled().await;
    }
}

impl Drop for SetupTicket {
    fn drop(&mut self) {
        self.admission.table.lock().remove(self.address, self.id);
    }
}

/// An IPv6 subscriber controls a whole /64. A dual-stack listener reports IPv4 peers as mapped addresses.
fn subscriber_address(peer: IpAddr) -> IpAddr {
    match peer.to_canonical() {
        IpAddr::V6(address) => Ipv6Addr::from_bits(address.to_bits() & (u128::MAX << 64)).into(),
        address => address,
    }
}

/// An IPv6 site commonly gets up to a /48.
fn site_address(subscriber: IpAddr) -> IpAddr {
    match subscriber {
        IpAddr::V6(address) => Ipv6Addr::from_bits(address.to_bits() & (u128::MAX << 80)).into(),
        address => address,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::net::Ipv4Addr;

    fn address(number: usize) -> IpAddr {
        Ipv4Addr::from_bits(number as u32).into()
    }

    fn evicted(tickets: &[SetupTicket]) -> Vec<usize> {
        (0..tickets.len())
            .filter(|&n| tickets[n].eviction.is_cancelled())
            .collect()
    }

    #[test]
    fn a_stranger_at_a_sellers_address_cannot_keep_the_encoder_out() {
        let admission = Admission::new();
        let mut stranger: Vec<_> = (0..MAX_CLIENTS).map(|_| admission.enter(address(1))).collect();
        let mut connect = || {
            let encoder = admission.enter(address(1));
            // Enough to replace the whole table while the encoder shows its key.
            stranger.extend((0..MAX_CLIENTS).map(|_| admission.enter(address(1))));
            !encoder.eviction.is_cancelled()
        };
        assert!((0..100).any(|_| connect()));
        drop(stranger);
        assert!(admission.table.lock().by_address.is_empty());
    }

    #[test]
    fn a_full_table_evicts_from_the_busiest_address() {
        let admission = Admission::new();
        let enter = |number| admission.enter(address(number));
        let tickets: Vec<_> = (0..MAX_CLIENTS - 1).chain([7, 1_000]).map(enter).collect();
        assert!(matches!(evicted(&tickets)[..], [7 | 511]));
    }

    #[test]
    fn ipv6_counts_by_prefix_and_mapped_ipv4_by_address() {
        let key = |text: &str| subscriber_address(text.parse().unwrap());
        assert_eq!(key("2001:db8::1"), key("2001:db8::ffff:0:0:2"));
        assert_ne!(key("2001:db8::1"), key("2001:db8:0:1::1"));
        assert_eq!(key("::ffff:192.0.2.1"), key("192.0.2.1"));
    }

    #[test]
    fn the_subnets_of_one_ipv6_site_evict_only_each_other() {
        let admission = Admission::new();
        let seller = admission.enter(address(1));
        let enter = |subnet| admission.enter(Ipv6Addr::new(0x2001, 0xdb8, 0, subnet, 0, 0, 0, 1).into());
        let site: Vec<_> = (0..=MAX_CLIENTS as u16).map(enter).collect();
        assert!(!seller.eviction.is_cancelled());
        assert_eq!(evicted(&site).len(), 2);
    }
}
