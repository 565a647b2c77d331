//! The items of `client::bots` in 0.2.0. Generated: see `main.rs`.

fn fields_of_auction_tracker(value: client::bots::AuctionTracker) {
    let _: Option<client::wire::Auction> = value.auction;
    let _ = client::bots::AuctionTracker { ..value };
}

fn call_auction_tracker_take(this: &mut client::bots::AuctionTracker, id: &str, notice: &client::socket::Notice) {
    let _: () = client::bots::AuctionTracker::take(this, id, notice);
}

fn call_auction_tracker_judged(this: &mut client::bots::AuctionTracker, verdict: &client::wire::Verdict) {
    let _: () = client::bots::AuctionTracker::judged(this, verdict);
}

fn call_auction_tracker_closed(this: &client::bots::AuctionTracker) {
    let _: bool = client::bots::AuctionTracker::closed(this);
}

fn call_bidder_new(
    socket: client::socket::Socket,
    notices: client::socket::SocketEvents,
    options: client::bots::BidderOptions,
) {
    let _: client::bots::Bidder = client::bots::Bidder::new(socket, notices, options);
}

fn call_chatter_new(
    socket: client::socket::Socket,
    notices: client::socket::SocketEvents,
    options: client::bots::ChatterOptions,
) {
    let _: client::bots::Chatter = client::bots::Chatter::new(socket, notices, options);
}

fn alias_seen(value: client::bots::Seen) -> client::bots::AuctionTracker {
    value
}

fn call_watcher_new(socket: client::socket::Socket, notices: client::socket::SocketEvents, auction: String) {
    let _: client::bots::Watcher = client::bots::Watcher::new(socket, notices, auction);
}
