//! The items of `client::wire` in 0.2.0. Generated: see `main.rs`.

fn fields_of_auction(value: client::wire::Auction) {
    let _: String = value.id;
    let _: u32 = value.version;
    let _: String = value.seller;
    let _: String = value.title;
    let _: String = value.description;
    let _: String = value.currency;
    let _: u64 = value.start_price;
    let _: Vec<[u64; 2]> = value.increments;
    let _: u64 = value.duration_ms;
    let _: Option<client::wire::Rush> = value.rush;
    let _: Option<client::wire::SoftClose> = value.soft_close;
    let _: bool = value.guests;
    let _: bool = value.pause_without_stream;
    let _: String = value.phase;
    let _: Option<String> = value.outcome;
    let _: u64 = value.seq;
    let _: u64 = value.price;
    let _: u64 = value.least;
    let _: Option<String> = value.leader;
    let _: u64 = value.bids;
    let _: Option<bool> = value.reserve_met;
    let _: Option<u64> = value.ends_at;
    let _: Option<u64> = value.left_ms;
    let _: Option<u64> = value.start_at_ms;
    let _: u64 = value.ct;
    let _: String = value.h;
    let _: Option<client::wire::StreamLocation> = value.stream;
    let _: u32 = value.shard;
    let _: Option<u64> = value.now;
    let _ = client::wire::Auction { ..value };
}

fn fields_of_auction_details(value: client::wire::AuctionDetails) {
    let _: String = value.id;
    let _: u32 = value.version;
    let _: String = value.seller;
    let _: String = value.title;
    let _: String = value.description;
    let _: String = value.currency;
    let _: u64 = value.start_price;
    let _: Vec<(u64, u64)> = value.increments;
    let _: u64 = value.duration_ms;
    let _: Option<client::wire::Rush> = value.rush;
    let _: Option<client::wire::SoftClose> = value.soft_close;
    let _: bool = value.guests;
    let _: bool = value.pause_without_stream;
    let _: Option<u64> = value.buy_now;
    let _: bool = value.approval;
    let _: Option<String> = value.again_of;
    let _: Option<String> = value.show;
    let _: u32 = value.rules;
    let _: String = value.phase;
    let _: Option<String> = value.outcome;
    let _: Option<String> = value.cancel_reason;
    let _: u64 = value.seq;
    let _: u64 = value.price;
    let _: u64 = value.least;
    let _: Option<String> = value.leader;
    let _: u64 = value.bids;
    let _: Option<bool> = value.reserve_met;
    let _: Option<client::wire::Reserve> = value.reserve;
    let _: Option<u64> = value.ends_at;
    let _: Option<u64> = value.left_ms;
    let _: Option<u64> = value.start_at_ms;
    let _: bool = value.frozen;
    let _: u64 = value.ct;
    let _: String = value.h;
    let _: Option<client::wire::StreamLocation> = value.stream;
    let _: u32 = value.shard;
    let _: Option<u64> = value.now;
    let _ = client::wire::AuctionDetails { ..value };
}

fn alias_chat_line(value: client::wire::ChatLine) -> client::wire::ChatMessage {
    value
}

fn fields_of_chat_message(value: client::wire::ChatMessage) {
    let _: u64 = value.chat_epoch;
    let _: u64 = value.cseq;
    let _: String = value.from;
    let _: String = value.name;
    let _: String = value.id;
    let _: String = value.text;
    let _ = client::wire::ChatMessage { ..value };
}

fn fields_of_cluster_backlog(value: client::wire::ClusterBacklog) {
    let _: u64 = value.term;
    let _: u32 = value.turn;
    let _: u64 = value.base;
    let _: String = value.auction;
    let _: u64 = value.stamp;
    let _: u64 = value.seq;
    let _ = client::wire::ClusterBacklog { ..value };
}

fn alias_cluster_behind(value: client::wire::ClusterBehind) -> client::wire::ClusterBacklog {
    value
}

fn fields_of_cluster_shard(value: client::wire::ClusterShard) {
    let _: u32 = value.id;
    let _: Option<u64> = value.leader;
    let _: Option<u64> = value.term;
    let _: Vec<u64> = value.replicas;
    let _: u64 = value.auctions_live;
    let _: Option<u64> = value.now;
    let _: Option<u64> = value.held_total_ms;
    let _: Option<String> = value.role;
    let _: Option<u64> = value.applied;
    let _: Vec<client::wire::ClusterBacklog> = value.behind;
    let _ = client::wire::ClusterShard { ..value };
}

fn alias_event(value: client::wire::Event) -> api::Event<String> {
    value
}

fn fields_of_reserve(value: client::wire::Reserve) {
    let _: u64 = value.amount;
    let _: String = value.salt;
    let _ = client::wire::Reserve { ..value };
}

fn variant_server_frame_chat(value: client::wire::ServerFrame) {
    if let client::wire::ServerFrame::Chat { a, chat, .. } = &value {
        let _: String = *a;
        let _: client::wire::ChatMessage = *chat;
    }
}

fn alias_stream_at(value: client::wire::StreamAt) -> client::wire::StreamLocation {
    value
}

fn fields_of_stream_location(value: client::wire::StreamLocation) {
    let _: u64 = value.node;
    let _: String = value.id;
    let _ = client::wire::StreamLocation { ..value };
}

fn alias_verdict(value: client::wire::Verdict) -> api::Verdict<String> {
    value
}
