//! Lookups that a response can do without, such as names and covers.

use placement::{roster::Roster, rtt::RoundTrip};
use std::time::Duration;
use tokio::time;

/// How long a response waits for a lookup.
const OPTIONAL_TIMEOUT: Duration = Duration::from_millis(500);
/// Bounds the lookups that pile up while their service hangs.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(10);
/// A linearizable read takes one round trip to the leader and one to its followers, and a lookup makes up to two.
const ROUND_TRIPS_PER_LOOKUP: u64 = 4;

/// Waits briefly for a lookup. A slow one continues in the background and fills its cache for the next response.
pub async fn optional<T: Send + 'static>(lookup: impl Future<Output = T> + Send + 'static) -> Option<T> {
    wait_for(OPTIONAL_TIMEOUT, lookup).await
}

/// Like [`optional`], for reads that fill no cache. It allows for the cluster's longest round trip, because a lookup
/// in a distant shard would otherwise never finish in time.
pub async fn optional_uncached<T: Send + 'static>(
    roster: &Roster,
    lookup: impl Future<Output = T> + Send + 'static,
) -> Option<T> {
    let longest_ms = roster
        .members
        .values()
        .flat_map(|member| member.round_trips.values())
        .max();
    let longest = longest_ms.map_or_else(RoundTrip::default, |&ms| RoundTrip {
        typical_ms: ms,
        upper_ms: ms,
    });
    let allowance = Duration::from_millis(longest.allowance_ms() * ROUND_TRIPS_PER_LOOKUP);
    wait_for(OPTIONAL_TIMEOUT + allowance, lookup).await
}

async fn wait_for<T: Send + 'static>(timeout: Duration, lookup: impl Future<Output = T> + Send + 'static) -> Option<T> {
    let lookup = tokio::spawn(time::timeout(LOOKUP_TIMEOUT, lookup));
    time::timeout(timeout, lookup).await.ok()?.ok()?.ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use placement::{NodeId, roster::Member};

    #[tokio::test(start_paused = true)]
    async fn an_uncached_lookup_gets_more_time_only_in_a_cluster_that_spans_regions() {
        for (round_trip_ms, lookup_ms, is_awaited) in
            [(1, 490, true), (1, 510, false), (300, 1_200, true), (300, 1_800, false)]
        {
            let member = Member {
                round_trips: [(NodeId(2), round_trip_ms)].into(),
                ..Member::default()
            };
            let roster = Roster {
                members: [(NodeId(1), member)].into(),
            };
            let result = optional_uncached(&roster, time::sleep(Duration::from_millis(lookup_ms))).await;
            assert_eq!(result.is_some(), is_awaited, "{round_trip_ms} ms away, {lookup_ms} ms");
        }
    }
}
