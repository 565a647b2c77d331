//! Limits how much of the WebRTC reserve one client can hold.
//!
//! Any client can claim to be a bidder by omitting `fallback=hls`. So once only the reserve is left, the edge remembers
//! the sessions that it opens for each client. Sessions end at the SFU, so it asks there before it refuses.

use auction::Id;
use futures_util::future::join_all;
use quick_cache::sync::Cache;
use std::{convert::Infallible, net::IpAddr, sync::Arc};
use tokio::sync::{Mutex, OwnedMutexGuard};

/// Clients whose sessions an edge remembers.
const CLIENTS_MAX: usize = 8_192;

/// Who holds a session. Guests count by address, because their identities are free.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) enum Client {
    Account(Id),
    Address(IpAddr),
}

impl Client {
    fn sessions_max(&self) -> usize {
        match self {
            Client::Account(_) => 3,
            // Several bidders may share an address.
            Client::Address(_) => 8,
        }
    }
}

/// The ids of the sessions that each client has opened in the reserve.
pub struct ReserveSessions(Cache<Client, Arc<Mutex<Vec<String>>>>);

impl Default for ReserveSessions {
    fn default() -> ReserveSessions {
        ReserveSessions(Cache::new(CLIENTS_MAX))
    }
}

impl ReserveSessions {
    /// Locks the client's list if it may open another session, whose id the caller then adds.
    pub(super) async fn claim<F: Future<Output = bool>>(
        &self,
        client: &Client,
        is_open: impl Fn(String) -> F,
    ) -> Option<OwnedMutexGuard<Vec<String>>> {
        let Ok(sessions) = self
            .0
            .get_or_insert_with(client, || Ok::<_, Infallible>(Arc::default()));
        let mut sessions = sessions.lock_owned().await;
        if sessions.len() >= client.sessions_max() {
            let probes: Vec<F> = sessions.iter().cloned().map(is_open).collect();
            let mut open = join_all(probes).await.into_iter();
            sessions.retain(|_| open.next() == Some(true));
        }
        (sessions.len() < client.sessions_max()).then_some(sessions)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::future::ready;

    /// Offers ten sessions at once, and returns how many were opened. The session `ended` is no longer open.
    async fn open_ten(reserve: &ReserveSessions, client: &Client, ended: &str) -> usize {
        let offer = async |n: usize| {
            let mut sessions = reserve.claim(client, |id| ready(id != ended)).await?;
            tokio::task::yield_now().await;
            sessions.push(format!("{ended}{n}"));
            Some(())
        };
        join_all((0..10).map(offer)).await.into_iter().flatten().count()
    }

    #[tokio::test]
    async fn one_client_holds_only_a_few_sessions_of_the_reserve() {
        let reserve = ReserveSessions::default();
        let (account, address) = (
            Client::Account(Id::parse("ann").unwrap()),
            Client::Address([192, 0, 2, 1].into()),
        );
        assert_eq!(open_ten(&reserve, &account, "s").await, 3);
        assert_eq!(open_ten(&reserve, &address, "s").await, 8);
        assert_eq!(open_ten(&reserve, &account, "none").await, 0);
        assert_eq!(open_ten(&reserve, &account, "s1").await, 1);
    }
}
