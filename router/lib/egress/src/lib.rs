//! Decides whether a node may act on the outside world (`docs/design/storage.md`).
//!
//! A restored copy has its source's settings, and so its payment account, webhook receivers and stores. Each client of
//! such a service holds an [`Egress`], and checks it at the one place where it sends a request. The result comes
//! straight from the node's cluster map, and is no while the node has none.

use placement::{ClusterMap, ClusterMode, RunState};
use std::{fmt, sync::Arc, time::Duration};
use tokio::sync::watch;

/// How long a request waits for a starting node to learn its cluster's mode.
const UNDECIDED_TIMEOUT: Duration = Duration::from_secs(5);

/// A kind of contact with the outside world.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Effect {
    /// A request to the payment provider that changes nothing.
    PaymentRead,
    /// Any other request to the payment provider.
    PaymentWrite,
    /// A webhook, a push notification, or any other message.
    Message,
    /// A write to a configured media store, or any use of a CQL archive or of Redis.
    SharedStore,
    /// A write to the backup.
    Backup,
}

impl Effect {
    fn is_allowed_in(self, state: &RunState) -> bool {
        match state.mode {
            ClusterMode::Live => !(state.holds_jobs() && matches!(self, Effect::PaymentWrite | Effect::Message)),
            ClusterMode::Checking | ClusterMode::Waiting => false,
            // The source has stopped, and the restore copies the media.
            ClusterMode::Restoring => self == Effect::SharedStore,
            ClusterMode::Drill => self == Effect::SharedStore && state.owns_stores,
        }
    }
}

/// Why a request was not sent.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
pub enum Withheld {
    /// The node has no cluster map, or its cluster has not read the backup location.
    #[error("withheld, because this node does not know yet whether its cluster is the live site")]
    Undecided,
    /// The cluster is empty, or being restored.
    #[error("withheld, because this cluster is waiting for a restore")]
    AwaitingRestore,
    /// The cluster is a drill.
    #[error("withheld, because this cluster is a restore drill")]
    Drill,
    /// The cluster was restored with `--pause`, or rolled back.
    #[error("withheld until `rushroom admin cluster resume`")]
    Paused,
}

fn decide(map: &ClusterMap, effect: Effect) -> Result<(), Withheld> {
    match map.run_state.mode {
        _ if map.shards == 0 => Err(Withheld::Undecided),
        _ if effect.is_allowed_in(&map.run_state) => Ok(()),
        ClusterMode::Checking => Err(Withheld::Undecided),
        ClusterMode::Waiting | ClusterMode::Restoring => Err(Withheld::AwaitingRestore),
        ClusterMode::Drill => Err(Withheld::Drill),
        ClusterMode::Live if map.run_state.is_paused => Err(Withheld::Paused),
        ClusterMode::Live => Err(Withheld::Undecided),
    }
}

/// A node's permission to act on the outside world. Cheap to clone.
#[derive(Clone)]
pub struct Egress(Option<watch::Receiver<Arc<ClusterMap>>>);

impl fmt::Debug for Egress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Egress")
    }
}

impl Egress {
    /// Follows a node's cluster map.
    #[must_use]
    pub fn following(map: watch::Receiver<Arc<ClusterMap>>) -> Egress {
        Egress(Some(map))
    }

    /// Allows everything. For commands such as `doctor`, which belong to no cluster, and for tests.
    #[must_use]
    pub fn unrestricted() -> Egress {
        Egress(None)
    }

    /// Checks an effect against the current state.
    ///
    /// # Errors
    /// If the effect is not allowed.
    pub fn check(&self, effect: Effect) -> Result<(), Withheld> {
        self.0.as_ref().map_or(Ok(()), |map| decide(&map.borrow(), effect))
    }

    /// Like [`Egress::check`], but gives a starting node a few seconds to learn the state.
    ///
    /// # Errors
    /// If the effect is not allowed.
    pub async fn admit(&self, effect: Effect) -> Result<(), Withheld> {
        if self.check(effect) == Err(Withheld::Undecided) {
            let decided = self.until(move |map| decide(map, effect) != Err(Withheld::Undecided));
            let _ = tokio::time::timeout(UNDECIDED_TIMEOUT, decided).await;
        }
        self.check(effect)
    }

    /// Waits until the effect is allowed.
    pub async fn allowed(&self, effect: Effect) {
        if self.check(effect).is_err() {
            self.until(move |map| decide(map, effect).is_ok()).await;
        }
    }

    /// Runs a background task while the effect is allowed. The task is dropped when that ends, and started again later.
    pub async fn while_allowed<F: Future>(&self, effect: Effect, mut start: impl FnMut() -> F) -> F::Output {
        loop {
            self.allowed(effect).await;
            tokio::select! {
                biased;
                () = self.until(move |map| decide(map, effect).is_err()) => {}
                output = start() => return output,
            }
        }
    }

    /// Never resolves without a map, or once the node has stopped.
    async fn until(&self, condition: impl FnMut(&Arc<ClusterMap>) -> bool) {
        if let Some(mut map) = self.0.clone()
            && map.wait_for(condition).await.is_ok()
        {
            return;
        }
        std::future::pending::<()>().await;
    }
}

#[cfg(test)]
mod tests {
    use super::Effect::{Backup, Message, PaymentRead, PaymentWrite, SharedStore};
    use super::*;
    use std::sync::atomic::{AtomicU32, Ordering};
    use tokio::time::sleep;

    const ALL: [Effect; 5] = [PaymentRead, PaymentWrite, Message, SharedStore, Backup];

    fn map(mode: ClusterMode, is_paused: bool, owns_stores: bool) -> Arc<ClusterMap> {
        let run_state = RunState {
            mode,
            is_paused,
            owns_stores,
            ..RunState::default()
        };
        Arc::new(ClusterMap {
            shards: 1,
            run_state,
            ..ClusterMap::default()
        })
    }

    #[test]
    fn only_the_live_site_acts_on_the_world() {
        let mut unverified = map(ClusterMode::Live, false, false);
        Arc::make_mut(&mut unverified).run_state.is_unverified = true;
        for (map, expected) in [
            (Arc::default(), &[][..]),
            (map(ClusterMode::Live, false, false), &ALL),
            (map(ClusterMode::Live, true, false), &[PaymentRead, SharedStore, Backup]),
            (unverified, &[PaymentRead, SharedStore, Backup]),
            (map(ClusterMode::Checking, false, false), &[]),
            (map(ClusterMode::Waiting, false, false), &[]),
            (map(ClusterMode::Restoring, false, false), &[SharedStore]),
            (map(ClusterMode::Drill, false, false), &[]),
            (map(ClusterMode::Drill, false, true), &[SharedStore]),
        ] {
            let allowed: Vec<Effect> = ALL.into_iter().filter(|one| decide(&map, *one).is_ok()).collect();
            assert_eq!(allowed, expected, "{:?}", map.run_state);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_request_waits_for_the_first_map_and_fails_without_one() {
        let (maps, receiver) = watch::channel(Arc::default());
        let egress = Egress::following(receiver);
        assert_eq!(egress.admit(Message).await, Err(Withheld::Undecided));
        let publish = async {
            sleep(Duration::from_secs(1)).await;
            maps.send_replace(map(ClusterMode::Live, false, false));
        };
        assert_eq!(tokio::join!(egress.admit(Message), publish).0, Ok(()));
    }

    #[tokio::test(start_paused = true)]
    async fn a_task_stops_for_a_drill_and_starts_again_after_it() {
        let (maps, receiver) = watch::channel(map(ClusterMode::Live, false, false));
        let (egress, writes) = (Egress::following(receiver), AtomicU32::new(0));
        let task = egress.while_allowed(Backup, || async {
            while writes.fetch_add(1, Ordering::Relaxed) < 100 {
                sleep(Duration::from_secs(2)).await;
            }
        });
        let steps = async {
            for (next, expected) in [(ClusterMode::Drill, 2), (ClusterMode::Live, 2), (ClusterMode::Live, 4)] {
                sleep(Duration::from_secs(3)).await;
                assert_eq!(writes.load(Ordering::Relaxed), expected);
                maps.send_replace(map(next, false, false));
            }
        };
        tokio::select! { () = task => panic!("the task ended"), () = steps => {} }
    }
}
