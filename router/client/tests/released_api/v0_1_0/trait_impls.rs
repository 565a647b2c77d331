//! Trait implementations in 0.1.0. Generated: see `main.rs`.

fn api_api()
where
    client::api::Api: Clone + Send + Sync + Unpin,
{
}

fn api_api_error()
where
    client::api::ApiError: Clone + Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display,
{
}

fn api_api_options()
where
    client::api::ApiOptions: Clone + Default + Send + Sync + Unpin + std::fmt::Debug,
{
}

fn api_chat_order()
where
    client::api::ChatOrder: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + std::fmt::Debug,
{
}

fn api_found()
where
    client::api::Found:
        Clone + Default + Eq + PartialEq + Send + Sync + Unpin + serde::de::DeserializeOwned + std::fmt::Debug,
{
}

fn api_house()
where
    client::api::House:
        Clone + Default + Eq + PartialEq + Send + Sync + Unpin + serde::de::DeserializeOwned + std::fmt::Debug,
{
}

fn api_mine()
where
    client::api::Mine:
        Clone + Default + Eq + PartialEq + Send + Sync + Unpin + serde::de::DeserializeOwned + std::fmt::Debug,
{
}

fn api_order()
where
    client::api::Order:
        Clone + Default + Eq + PartialEq + Send + Sync + Unpin + serde::de::DeserializeOwned + std::fmt::Debug,
{
}

fn api_order_step()
where
    client::api::OrderStep: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + std::fmt::Debug,
{
}

fn api_role()
where
    client::api::Role: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + std::fmt::Debug,
{
}

fn api_search()
where
    client::api::Search: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + std::fmt::Debug,
{
}

fn api_session()
where
    client::api::Session: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::de::DeserializeOwned + std::fmt::Debug,
{
}

fn api_silenced()
where
    client::api::Silenced:
        Clone + Default + Eq + PartialEq + Send + Sync + Unpin + serde::de::DeserializeOwned + std::fmt::Debug,
{
}

fn bidders_bidder()
where
    client::bidders::Bidder:
        Clone + Eq + PartialEq + Send + Sync + Unpin + serde::de::DeserializeOwned + std::fmt::Debug,
{
}

fn bidders_bidders()
where
    client::bidders::Bidders:
        Clone + Eq + PartialEq + Send + Sync + Unpin + serde::de::DeserializeOwned + std::fmt::Debug,
{
}

fn bidders_standing()
where
    client::bidders::Standing:
        Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug,
{
}

fn bots_bidder()
where
    client::bots::Bidder: Send + Sync + Unpin,
{
}

fn bots_bidder_options()
where
    client::bots::BidderOptions: Clone + Send + Sync + Unpin + std::fmt::Debug,
{
}

fn bots_bidder_report()
where
    client::bots::BidderReport: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug,
{
}

fn bots_chatter()
where
    client::bots::Chatter: Send + Sync + Unpin,
{
}

fn bots_chatter_options()
where
    client::bots::ChatterOptions: Clone + Send + Sync + Unpin + std::fmt::Debug,
{
}

fn bots_chatter_report()
where
    client::bots::ChatterReport: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug,
{
}

fn bots_seen()
where
    client::bots::Seen: Clone + Default + Send + Sync + Unpin + std::fmt::Debug,
{
}

fn bots_watcher()
where
    client::bots::Watcher: Send + Sync + Unpin,
{
}

fn bots_watcher_report()
where
    client::bots::WatcherReport: Clone + Default + Send + Sync + Unpin + std::fmt::Debug,
{
}

fn clock_countdown()
where
    client::clock::Countdown: Clone + Copy + Default + PartialEq + Send + Sync + Unpin + std::fmt::Debug,
{
}

fn clock_edge_clock()
where
    client::clock::EdgeClock: Clone + Default + Send + Sync + Unpin + std::fmt::Debug,
{
}

fn clock_shown()
where
    client::clock::Shown: Clone + Copy + PartialEq + Send + Sync + Unpin + std::fmt::Debug,
{
}

fn dice_dice()
where
    client::dice::Dice: Clone + Send + Sync + Unpin + std::fmt::Debug,
{
}

#[cfg(feature = "media")]
fn media_http_signal()
where
    client::media::HttpSignal: Send + Sync + Unpin + client::media::Signal,
{
}

#[cfg(feature = "media")]
fn media_media_client_error()
where
    client::media::MediaClientError: Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display,
{
}

#[cfg(feature = "media")]
fn media_on_picture()
where
    client::media::OnPicture: Clone + Send + Sync + Unpin + std::fmt::Debug,
{
}

#[cfg(feature = "media")]
fn media_picture()
where
    client::media::Picture: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug,
{
}

#[cfg(feature = "media")]
fn media_publisher()
where
    client::media::Publisher: Send + Sync + Unpin,
{
}

#[cfg(feature = "media")]
fn media_publisher_options()
where
    client::media::PublisherOptions: Clone + Default + Send + Sync + Unpin + std::fmt::Debug,
{
}

#[cfg(feature = "media")]
fn media_seen()
where
    client::media::Seen: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug,
{
}

#[cfg(feature = "media")]
fn media_viewer()
where
    client::media::Viewer: Send + Sync + Unpin,
{
}

#[cfg(feature = "media")]
fn media_viewer_options()
where
    client::media::ViewerOptions: Clone + Default + Send + Sync + Unpin + std::fmt::Debug,
{
}

#[cfg(feature = "media")]
fn media_ivf_clip()
where
    client::media::ivf::Clip: Clone + Send + Sync + Unpin + std::fmt::Debug,
{
}

#[cfg(feature = "media")]
fn media_vp8_descriptor()
where
    client::media::vp8::Descriptor: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug,
{
}

#[cfg(feature = "media")]
fn media_vp8_frames()
where
    client::media::vp8::Frames: Default + Send + Sync + Unpin,
{
}

#[cfg(feature = "media")]
fn media_vp8_whole()
where
    client::media::vp8::Whole: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug,
{
}

fn socket_bid_error()
where
    client::socket::BidError: Clone + Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display,
{
}

fn socket_notice()
where
    client::socket::Notice: Clone + Send + Sync + Unpin + std::fmt::Debug,
{
}

fn socket_position()
where
    client::socket::Position: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug,
{
}

fn socket_socket()
where
    client::socket::Socket: Clone + Send + Sync + Unpin,
{
}

fn socket_socket_options()
where
    client::socket::SocketOptions: Clone + Default + Send + Sync + Unpin + std::fmt::Debug,
{
}

fn wire_auction()
where
    client::wire::Auction:
        Clone + Default + Eq + PartialEq + Send + Sync + Unpin + serde::de::DeserializeOwned + std::fmt::Debug,
{
}

fn wire_chat_line()
where
    client::wire::ChatLine:
        Clone + Default + Eq + PartialEq + Send + Sync + Unpin + serde::de::DeserializeOwned + std::fmt::Debug,
{
}

fn wire_client_frame()
where
    client::wire::ClientFrame<'static>: Clone + PartialEq + Send + Sync + Unpin + serde::Serialize + std::fmt::Debug,
{
}

fn wire_cluster()
where
    client::wire::Cluster:
        Clone + Default + Eq + PartialEq + Send + Sync + Unpin + serde::de::DeserializeOwned + std::fmt::Debug,
{
}

fn wire_cluster_behind()
where
    client::wire::ClusterBehind:
        Clone + Default + Eq + PartialEq + Send + Sync + Unpin + serde::de::DeserializeOwned + std::fmt::Debug,
{
}

fn wire_cluster_node()
where
    client::wire::ClusterNode:
        Clone + Default + Eq + PartialEq + Send + Sync + Unpin + serde::de::DeserializeOwned + std::fmt::Debug,
{
}

fn wire_cluster_shard()
where
    client::wire::ClusterShard:
        Clone + Default + Eq + PartialEq + Send + Sync + Unpin + serde::de::DeserializeOwned + std::fmt::Debug,
{
}

fn wire_cluster_stream()
where
    client::wire::ClusterStream:
        Clone + Default + Eq + PartialEq + Send + Sync + Unpin + serde::de::DeserializeOwned + std::fmt::Debug,
{
}

fn wire_event()
where
    client::wire::Event: Clone
        + Default
        + Eq
        + PartialEq
        + Send
        + Sync
        + Unpin
        + serde::Serialize
        + serde::de::DeserializeOwned
        + std::fmt::Debug,
{
}

fn wire_new_auction()
where
    client::wire::NewAuction: Clone
        + Default
        + Eq
        + PartialEq
        + Send
        + Sync
        + Unpin
        + serde::Serialize
        + serde::de::DeserializeOwned
        + std::fmt::Debug,
{
}

fn wire_page()
where
    client::wire::Page<String>:
        Clone + Eq + PartialEq + Send + Sync + Unpin + serde::de::DeserializeOwned + std::fmt::Debug,
{
}

fn wire_problem()
where
    client::wire::Problem:
        Clone + Default + Eq + PartialEq + Send + Sync + Unpin + serde::de::DeserializeOwned + std::fmt::Debug,
{
}

fn wire_rush()
where
    client::wire::Rush: Clone
        + Copy
        + Eq
        + PartialEq
        + Send
        + Sync
        + Unpin
        + serde::Serialize
        + serde::de::DeserializeOwned
        + std::fmt::Debug,
{
}

fn wire_server_frame()
where
    client::wire::ServerFrame: Clone + PartialEq + Send + Sync + Unpin + serde::de::DeserializeOwned + std::fmt::Debug,
{
}

fn wire_soft_close()
where
    client::wire::SoftClose: Clone
        + Copy
        + Eq
        + PartialEq
        + Send
        + Sync
        + Unpin
        + serde::Serialize
        + serde::de::DeserializeOwned
        + std::fmt::Debug,
{
}

fn wire_stream_at()
where
    client::wire::StreamAt:
        Clone + Eq + PartialEq + Send + Sync + Unpin + serde::de::DeserializeOwned + std::fmt::Debug,
{
}

fn wire_user()
where
    client::wire::User:
        Clone + Default + Eq + PartialEq + Send + Sync + Unpin + serde::de::DeserializeOwned + std::fmt::Debug,
{
}

fn wire_verdict()
where
    client::wire::Verdict:
        Clone + Default + Eq + PartialEq + Send + Sync + Unpin + serde::de::DeserializeOwned + std::fmt::Debug,
{
}
