//! Re-exported paths in 0.1.0. Generated: see `main.rs`.

const _: fn(client::Api) -> client::api::Api = |value| value;

const _: fn(client::ApiError) -> client::api::ApiError = |value| value;

const _: fn(client::ApiOptions) -> client::api::ApiOptions = |value| value;

const _: fn(client::ChatOrder) -> client::api::ChatOrder = |value| value;

const _: fn(client::Found) -> client::api::Found = |value| value;

const _: fn(client::House) -> client::api::House = |value| value;

const _: fn(client::Mine) -> client::api::Mine = |value| value;

const _: fn(client::Order) -> client::api::Order = |value| value;

const _: fn(client::OrderStep) -> client::api::OrderStep = |value| value;

const _: fn(client::Role) -> client::api::Role = |value| value;

const _: fn(client::Search) -> client::api::Search = |value| value;

const _: fn(client::Session) -> client::api::Session = |value| value;

const _: fn(client::Countdown) -> client::clock::Countdown = |value| value;

const _: fn(client::EdgeClock) -> client::clock::EdgeClock = |value| value;

const _: fn(client::Dice) -> client::dice::Dice = |value| value;

const _: fn(client::BidError) -> client::socket::BidError = |value| value;

const _: fn(client::Notice) -> client::socket::Notice = |value| value;

const _: fn(client::Notices) -> client::socket::Notices = |value| value;

const _: fn(client::Position) -> client::socket::Position = |value| value;

const _: fn(client::Socket) -> client::socket::Socket = |value| value;

const _: fn(client::SocketOptions) -> client::socket::SocketOptions = |value| value;
