//! Copies the load and capacity of this node's edge and SFU into its roster entry.

use crate::roster::LocalMember;
use router::Edge;
use sfu::Media;
use std::time::Duration;

const SAMPLE_INTERVAL: Duration = Duration::from_millis(500);

/// `edge` and `media` are `None` on a node without that role.
pub(crate) async fn run(own: LocalMember, edge: Option<Edge>, media: Option<Media>) {
    let mut ticker = tokio::time::interval(SAMPLE_INTERVAL);
    loop {
        ticker.tick().await;
        own.update(|member| {
            if let Some(edge) = &edge {
                member.sockets = edge.socket_load();
            }
            if let Some(media) = &media {
                (member.viewers, member.publishers) = (media.viewer_load(), media.publisher_load());
            }
        });
    }
}
