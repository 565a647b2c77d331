//! Which requests share a round, and how long they wait, in virtual time.

use super::rounds::{Batcher, DEFERRAL_FACTOR, Quorum, STALL_TIMEOUT, WriteResult};
use crate::{
    state::{ReplicatedState, replicated_log::ProposeError},
    types::{ApplyResponse, Payload},
};
use auction::{Id, RejectionLimits};
use futures_util::future::join_all;
use marketplace::record::{Change, RecordCommit, RecordWrite};
use parking_lot::Mutex;
use std::{sync::Arc, time::Duration};
use tokio::time::{Instant, sleep};

const LINGER: Duration = Duration::from_millis(10);
const ROUND_TRIP: Duration = Duration::from_millis(30);

#[derive(Default)]
struct Script {
    is_deposed: bool,
    fsync: Duration,
    distance: Duration,
    /// The number of writes in each round trip.
    rounds: Vec<usize>,
}

type FakeQuorum = Arc<Mutex<Script>>;

impl Quorum for FakeQuorum {
    async fn commit(&self, payload: Payload) -> WriteResult {
        self.lock().rounds.push(payload.parts().len());
        let fsync = self.lock().fsync;
        sleep(ROUND_TRIP + fsync).await;
        if self.lock().is_deposed {
            return Err(ProposeError::Unknown);
        }
        Ok(ReplicatedState::new(RejectionLimits::default()).apply(&payload))
    }

    async fn confirm(&self) -> bool {
        self.lock().rounds.push(0);
        let is_deposed = self.lock().is_deposed;
        sleep(ROUND_TRIP).await;
        !is_deposed
    }

    fn distance(&self) -> Duration {
        self.lock().distance
    }
}

fn start() -> (Batcher, FakeQuorum, Instant) {
    let ((batcher, scheduler), quorum) = (Batcher::new(LINGER), FakeQuorum::default());
    tokio::spawn(scheduler.run(quorum.clone()));
    (batcher, quorum, Instant::now())
}

fn commit(kind: &str, name: &str, change: Change) -> Payload {
    Payload::Records(RecordCommit {
        partition: Id::parse("kim").unwrap(),
        writes: vec![RecordWrite {
            kind: kind.into(),
            name: name.into(),
            if_version: Some(0),
            change,
        }],
    })
}

fn create(name: &str, bytes: usize) -> Payload {
    commit("note", name, Change::Put(vec![1; bytes].into()))
}

#[tokio::test(start_paused = true)]
async fn concurrent_requests_share_one_entry_and_get_their_own_results() {
    let (batcher, quorum, started) = start();
    let writes = join_all(["a", "a", "b"].map(|name| batcher.write(create(name, 1))));
    let (writes, is_confirmed) = tokio::join!(writes, batcher.read());
    let writes: Vec<_> = writes.into_iter().map(Result::unwrap).collect();
    let expected = [true, false, true].map(|committed| ApplyResponse::Records { committed });
    assert_eq!(writes, expected);
    assert_eq!((is_confirmed, started.elapsed()), (true, ROUND_TRIP));
    join_all(["c", "d", "e"].map(|name| batcher.write(create(name, 200 << 10)))).await;
    assert_eq!(quorum.lock().rounds, [3, 2, 1]);
}

#[tokio::test(start_paused = true)]
async fn a_read_never_joins_a_round_that_has_begun() {
    for (distance, second_starts) in [(Duration::ZERO, ROUND_TRIP), (ROUND_TRIP, LINGER)] {
        let (batcher, quorum, started) = start();
        quorum.lock().distance = distance;
        let late = async {
            sleep(Duration::from_millis(1)).await;
            quorum.lock().is_deposed = true;
            tokio::join!(batcher.read(), batcher.read())
        };
        assert_eq!(tokio::join!(batcher.read(), late), (true, (false, false)));
        assert_eq!(quorum.lock().rounds, [0, 0]);
        assert_eq!(started.elapsed(), second_starts + ROUND_TRIP);
    }
}

#[tokio::test(start_paused = true)]
async fn a_stalled_entry_blocks_no_read_and_a_failed_one_confirms_none() {
    let (batcher, quorum, started) = start();
    quorum.lock().fsync = Duration::from_secs(3);
    let read = async { (batcher.read().await, started.elapsed()) };
    let (written, read) = tokio::join!(batcher.write(create("a", 1)), read);
    assert_eq!((written.is_ok(), read), (true, (true, STALL_TIMEOUT + ROUND_TRIP)));

    quorum.lock().fsync = Duration::ZERO;
    quorum.lock().is_deposed = true;
    let (written, is_confirmed) = tokio::join!(batcher.write(create("a", 1)), batcher.read());
    assert_eq!((written.is_ok(), is_confirmed), (false, false));
}

#[tokio::test(start_paused = true)]
async fn the_deletion_of_a_job_waits_briefly_for_another_write() {
    let (batcher, quorum, started) = start();
    let delete = || batcher.write(commit("job", "orders/order.expire/1", Change::Delete));
    delete().await.unwrap();
    assert_eq!(started.elapsed(), DEFERRAL_FACTOR * LINGER + ROUND_TRIP);
    let later = async {
        assert!(batcher.read().await);
        batcher.write(create("a", 1)).await
    };
    tokio::try_join!(delete(), later).unwrap();
    assert_eq!(quorum.lock().rounds, [1, 0, 2]);
}
