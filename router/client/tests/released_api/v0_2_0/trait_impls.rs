//! Trait implementations in 0.2.0. Generated: see `main.rs`.

fn api_chat_order()
where
    client::api::ChatOrder:
        Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug,
{
}

fn api_chat_settings()
where
    client::api::ChatSettings:
        Clone + Default + Eq + PartialEq + Send + Sync + Unpin + serde::de::DeserializeOwned + std::fmt::Debug,
{
}

fn api_lot()
where
    client::api::Lot:
        Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug,
{
}

fn api_lot_status()
where
    client::api::LotStatus: Clone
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

fn api_muted_user()
where
    client::api::MutedUser: Clone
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

fn api_my_auction()
where
    client::api::MyAuction:
        Clone + Default + Eq + PartialEq + Send + Sync + Unpin + serde::de::DeserializeOwned + std::fmt::Debug,
{
}

fn api_new_show()
where
    client::api::NewShow: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + std::fmt::Debug,
{
}

fn api_order()
where
    client::api::Order: Clone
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

fn api_order_action()
where
    client::api::OrderAction:
        Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug,
{
}

fn api_search_result()
where
    client::api::SearchResult:
        Clone + Default + Eq + PartialEq + Send + Sync + Unpin + serde::de::DeserializeOwned + std::fmt::Debug,
{
}

fn api_session()
where
    client::api::Session:
        Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug,
{
}

fn api_show()
where
    client::api::Show:
        Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug,
{
}

fn api_show_phase()
where
    client::api::ShowPhase: Clone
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

fn bidders_bidder_status()
where
    client::bidders::BidderStatus:
        Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug,
{
}

fn bots_auction_tracker()
where
    client::bots::AuctionTracker: Clone + Default + Send + Sync + Unpin + std::fmt::Debug,
{
}

fn clock_countdown_display()
where
    client::clock::CountdownDisplay: Clone + Copy + PartialEq + Send + Sync + Unpin + std::fmt::Debug,
{
}

#[cfg(feature = "media")]
fn media_http_signaling()
where
    client::media::HttpSignaling: Send + Sync + Unpin + client::media::Signal,
{
}

#[cfg(feature = "media")]
fn media_on_frame()
where
    client::media::OnFrame: Clone + Send + Sync + Unpin + std::fmt::Debug,
{
}

#[cfg(feature = "media")]
fn media_video_frame()
where
    client::media::VideoFrame: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug,
{
}

#[cfg(feature = "media")]
fn media_viewer_stats()
where
    client::media::ViewerStats: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug,
{
}

#[cfg(feature = "media")]
fn media_vp8_complete_frame()
where
    client::media::vp8::CompleteFrame: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug,
{
}

fn rng_seeded_rng()
where
    client::rng::SeededRng: Clone + Send + Sync + Unpin + std::fmt::Debug,
{
}

fn wire_auction_details()
where
    client::wire::AuctionDetails:
        Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug,
{
}

fn wire_chat_message()
where
    client::wire::ChatMessage:
        Clone + Default + Eq + PartialEq + Send + Sync + Unpin + serde::de::DeserializeOwned + std::fmt::Debug,
{
}

fn wire_cluster_backlog()
where
    client::wire::ClusterBacklog:
        Clone + Default + Eq + PartialEq + Send + Sync + Unpin + serde::de::DeserializeOwned + std::fmt::Debug,
{
}

fn wire_reserve()
where
    client::wire::Reserve:
        Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug,
{
}

fn wire_stream_location()
where
    client::wire::StreamLocation:
        Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug,
{
}

fn wire_user()
where
    client::wire::User: Clone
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
