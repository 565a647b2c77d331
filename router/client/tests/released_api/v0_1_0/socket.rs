//! The items of `client::socket` in 0.1.0. Generated: see `main.rs`.

fn variant_bid_error_refused() {
    let _ = |f0: Box<client::wire::Problem>| client::socket::BidError::Refused(f0);
}

fn variant_bid_error_unknown() {
    let _ = client::socket::BidError::Unknown;
}

fn variant_bid_error_full() {
    let _ = client::socket::BidError::Full;
}

fn variant_bid_error_closed() {
    let _ = client::socket::BidError::Closed;
}

fn variant_notice_opened(value: client::socket::Notice) {
    if let client::socket::Notice::Opened { node, region, at, .. } = &value {
        let _: u64 = *node;
        let _: String = *region;
        let _: std::time::Instant = *at;
    }
}

fn variant_notice_lost(value: client::socket::Notice) {
    if let client::socket::Notice::Lost { code, last, at, .. } = &value {
        let _: Option<u16> = *code;
        let _: bool = *last;
        let _: std::time::Instant = *at;
    }
}

fn variant_notice_joining(value: client::socket::Notice) {
    if let client::socket::Notice::Joining { a, from, at, .. } = &value {
        let _: String = *a;
        let _: Option<client::socket::Position> = *from;
        let _: std::time::Instant = *at;
    }
}

fn variant_notice_snap(value: client::socket::Notice) {
    if let client::socket::Notice::Snap {
        a,
        position,
        auction,
        recent,
        at,
        ..
    } = &value
    {
        let _: String = *a;
        let _: client::socket::Position = *position;
        let _: Box<client::wire::Auction> = *auction;
        let _: Vec<client::wire::Event> = *recent;
        let _: std::time::Instant = *at;
    }
}

fn variant_notice_resumed(value: client::socket::Notice) {
    if let client::socket::Notice::Resumed { a, position, at, .. } = &value {
        let _: String = *a;
        let _: client::socket::Position = *position;
        let _: std::time::Instant = *at;
    }
}

fn variant_notice_event(value: client::socket::Notice) {
    if let client::socket::Notice::Event { a, event, at, .. } = &value {
        let _: String = *a;
        let _: Box<client::wire::Event> = *event;
        let _: std::time::Instant = *at;
    }
}

fn variant_notice_gap(value: client::socket::Notice) {
    if let client::socket::Notice::Gap { a, have, got, .. } = &value {
        let _: String = *a;
        let _: u64 = *have;
        let _: u64 = *got;
    }
}

fn variant_notice_changed(value: client::socket::Notice) {
    if let client::socket::Notice::Changed { a, auction, .. } = &value {
        let _: String = *a;
        let _: Box<client::wire::Auction> = *auction;
    }
}

fn variant_notice_state(value: client::socket::Notice) {
    if let client::socket::Notice::State {
        a, price, least, seq, ..
    } = &value
    {
        let _: String = *a;
        let _: u64 = *price;
        let _: u64 = *least;
        let _: u64 = *seq;
    }
}

fn variant_notice_clock(value: client::socket::Notice) {
    if let client::socket::Notice::Clock { a, countdown, at, .. } = &value {
        let _: String = *a;
        let _: client::clock::Countdown = *countdown;
        let _: std::time::Instant = *at;
    }
}

fn variant_notice_chat(value: client::socket::Notice) {
    if let client::socket::Notice::Chat { a, line, at, .. } = &value {
        let _: String = *a;
        let _: client::wire::ChatLine = *line;
        let _: std::time::Instant = *at;
    }
}

fn variant_notice_counts(value: client::socket::Notice) {
    if let client::socket::Notice::Counts { a, viewers, .. } = &value {
        let _: String = *a;
        let _: u64 = *viewers;
    }
}

fn variant_notice_problem(value: client::socket::Notice) {
    if let client::socket::Notice::Problem { problem, a, id, .. } = &value {
        let _: Box<client::wire::Problem> = *problem;
        let _: Option<String> = *a;
        let _: Option<String> = *id;
    }
}

fn alias_notices(value: client::socket::Notices) -> tokio::sync::mpsc::Receiver<client::socket::Notice> {
    value
}

fn fields_of_position(value: client::socket::Position) {
    let _: u64 = value.epoch;
    let _: u64 = value.offset;
    let _ = client::socket::Position { ..value };
}

fn call_socket_open(options: client::socket::SocketOptions) {
    let _: (client::socket::Socket, client::socket::Notices) = client::socket::Socket::open(options);
}

async fn call_socket_join(this: &client::socket::Socket, auction: &str) {
    let _: () = crate::send(client::socket::Socket::join(this, auction)).await;
}

async fn call_socket_join_from(this: &client::socket::Socket, auction: &str, position: client::socket::Position) {
    let _: () = crate::send(client::socket::Socket::join_from(this, auction, position)).await;
}

async fn call_socket_leave(this: &client::socket::Socket, auction: &str) {
    let _: () = crate::send(client::socket::Socket::leave(this, auction)).await;
}

async fn call_socket_bid(this: &client::socket::Socket, auction: &str, amount: u64, id: &str) {
    let _: Result<client::wire::Verdict, client::socket::BidError> =
        crate::send(client::socket::Socket::bid(this, auction, amount, id)).await;
}

async fn call_socket_chat(this: &client::socket::Socket, auction: &str, id: &str, text: &str) {
    let _: () = crate::send(client::socket::Socket::chat(this, auction, id, text)).await;
}

async fn call_socket_reconnect(this: &client::socket::Socket) {
    let _: () = crate::send(client::socket::Socket::reconnect(this)).await;
}

fn call_socket_node(this: &client::socket::Socket) {
    let _: Option<u64> = client::socket::Socket::node(this);
}

fn call_socket_countdown(this: &client::socket::Socket, auction: &str) {
    let _: Option<(client::clock::Countdown, client::clock::EdgeClock)> =
        client::socket::Socket::countdown(this, auction);
}

fn call_socket_time(this: &client::socket::Socket) {
    let _: f64 = client::socket::Socket::time(this);
}

fn call_socket_is_closed(this: &client::socket::Socket) {
    let _: bool = client::socket::Socket::is_closed(this);
}

fn fields_of_socket_options(value: client::socket::SocketOptions) {
    let _: Vec<String> = value.nodes;
    let _: usize = value.first;
    let _: Option<String> = value.token;
    let _: std::time::Duration = value.ping_every;
    let _: std::time::Duration = value.silence_max;
    let _: std::time::Duration = value.connect_max;
    let _: std::time::Duration = value.backoff_min;
    let _: std::time::Duration = value.backoff_max;
    let _: std::time::Duration = value.resend_after;
    let _: std::time::Duration = value.bid_patience;
    let _: usize = value.asks_max;
    let _: usize = value.bids_max;
    let _: usize = value.notices_max;
    let _: u64 = value.seed;
    let _ = client::socket::SocketOptions { ..value };
}
