//! The Unix time of an auction's close, which its events have only on the shard clock.

use crate::context::Context;
use auction::AuctionView;
use commerce_types::error::Result;

/// When an auction closed, from its first and last events. Clock stalls in between are not counted.
#[erased::boxed]
pub async fn closed_ms(cx: &Context, view: &AuctionView) -> Result<u64> {
    let event_after = |after| cx.ports.cluster.events(&view.id, after, 1, view.seq);
    let (first, last) = tokio::try_join!(event_after(0), event_after(view.seq.saturating_sub(1)))?;
    let closed_ms = first.first().zip(last.first()).and_then(|(first, last)| {
        let elapsed_ms = last.shard_time.0.saturating_sub(first.shard_time.0);
        first.at_ms.map(|at_ms| at_ms + elapsed_ms)
    });
    Ok(closed_ms.unwrap_or_default())
}
