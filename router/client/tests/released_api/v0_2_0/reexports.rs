//! Re-exported paths in 0.2.0. Generated: see `main.rs`.

const _: fn(client::api::ModerationAction) -> client::api::ChatOrder = |value| value;

const _: fn(client::ModerationAction) -> client::api::ChatOrder = |value| value;

const _: fn(client::ChatSettings) -> client::api::ChatSettings = |value| value;

const _: fn(client::Lot) -> client::api::Lot = |value| value;

const _: fn(client::LotStatus) -> client::api::LotStatus = |value| value;

const _: fn(client::MyAuction) -> client::api::MyAuction = |value| value;

const _: fn(client::NewShow) -> client::api::NewShow = |value| value;

const _: fn(client::api::OrderStep) -> client::api::OrderAction = |value| value;

const _: fn(client::OrderAction) -> client::api::OrderAction = |value| value;

const _: fn(client::OrderStep) -> client::api::OrderAction = |value| value;

const _: fn(client::SearchResult) -> client::api::SearchResult = |value| value;

const _: fn(client::Show) -> client::api::Show = |value| value;

const _: fn(client::ShowPhase) -> client::api::ShowPhase = |value| value;

const _: fn(client::bidders::Standing) -> client::bidders::BidderStatus = |value| value;

const _: fn(client::clock::Shown) -> client::clock::CountdownDisplay = |value| value;

#[cfg(feature = "media")]
use client::media::Signaling as _;

const _: fn(client::SeededRng) -> client::rng::SeededRng = |value| value;

const _: fn(client::socket::SocketEvent) -> client::socket::Notice = |value| value;

const _: fn(client::SocketEvent) -> client::socket::Notice = |value| value;

const _: fn(client::SocketEvents) -> client::socket::SocketEvents = |value| value;
