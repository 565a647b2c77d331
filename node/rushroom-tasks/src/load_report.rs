//! Copies the load and capacity of this node's edge and SFU, and its round trips, into its roster entry.

use placement::roster::Load;
use rushroom_rpc::grpc::PeerPool;
use rushroom_rpc::roster::LocalMember;
use sfu::Media;
use std::sync::Arc;
use std::time::Duration;

const SAMPLE_INTERVAL: Duration = Duration::from_millis(500);

/// Returns the edge's open sockets and their limit.
pub type SocketLoad = Box<dyn Fn() -> Load + Send + Sync>;

/// `socket_load` and `media` are `None` on a node without that role.
#[erased::boxed]
pub async fn run(own: LocalMember, peers: Arc<PeerPool>, socket_load: Option<SocketLoad>, media: Option<Media>) {
    let mut ticker = tokio::time::interval(SAMPLE_INTERVAL);
    loop {
        ticker.tick().await;
        let round_trips = peers.round_trips();
        own.update(|member| {
            member.update_round_trips(round_trips);
            if let Some(socket_load) = &socket_load {
                member.sockets = socket_load();
            }
            if let Some(media) = &media {
                (member.viewers, member.publishers) = (media.viewer_load(), media.publisher_load());
            }
        });
    }
}
