//! Ends the video streams of a seller whose access was revoked.

use auction::{Action, Command, Id};
use commerce_core::context::Context;
use commerce_types::{error::Result, ids::system_actor};

/// Marks a seller's video streams in one shard as down. Their origins then disconnect the publishers.
pub(super) async fn end_streams(cx: &Context, seller: &Id, shard: u32) -> Result<()> {
    for view in cx.ports.cluster.unclosed_auctions(shard).await? {
        let is_own = view.definition.seller == *seller;
        if let Some((_, stream)) = view.stream.filter(|_| is_own) {
            let command = Command {
                auction: view.id,
                actor: system_actor(),
                // The key under which the origin reports the same event.
                id: Id::parse(&format!("down-{stream}")),
                first_sent: None,
                action: Action::StreamDown { stream },
            };
            cx.ports.cluster.submit(command).await?;
        }
    }
    Ok(())
}
