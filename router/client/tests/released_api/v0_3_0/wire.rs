//! The items of `client::wire` in 0.3.0. Generated: see `main.rs`.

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
    let _: Option<client::api::BidderLevel> = value.bidder_level;
    let _: Option<u64> = value.new_bidder_limit;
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
