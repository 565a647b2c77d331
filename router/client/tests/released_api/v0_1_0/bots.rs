//! The items of `client::bots` in 0.1.0. Generated: see `main.rs`.

fn call_bidder_new(
    socket: client::socket::Socket,
    notices: client::socket::Notices,
    options: client::bots::BidderOptions,
) {
    let _: client::bots::Bidder = client::bots::Bidder::new(socket, notices, options);
}

async fn call_bidder_run(this: client::bots::Bidder, stop: tokio_util::sync::CancellationToken) {
    let _: client::bots::BidderReport = crate::send(client::bots::Bidder::run(this, stop)).await;
}

fn fields_of_bidder_options(value: client::bots::BidderOptions) {
    let _: String = value.auction;
    let _: String = value.user;
    let _: u64 = value.seed;
    let _: std::time::Duration = value.think_min;
    let _: std::time::Duration = value.think_max;
    let _: u64 = value.eager;
    let _: u64 = value.budget;
    let _: u64 = value.bids_max;
    let _ = client::bots::BidderOptions { ..value };
}

fn fields_of_bidder_report(value: client::bots::BidderReport) {
    let _: Vec<(String, u64)> = value.accepted;
    let _: std::collections::BTreeMap<String, u64> = value.refused;
    let _: u64 = value.unknown;
    let _ = client::bots::BidderReport { ..value };
}

fn call_chatter_new(
    socket: client::socket::Socket,
    notices: client::socket::Notices,
    options: client::bots::ChatterOptions,
) {
    let _: client::bots::Chatter = client::bots::Chatter::new(socket, notices, options);
}

async fn call_chatter_run(this: client::bots::Chatter, stop: tokio_util::sync::CancellationToken) {
    let _: client::bots::ChatterReport = crate::send(client::bots::Chatter::run(this, stop)).await;
}

fn fields_of_chatter_options(value: client::bots::ChatterOptions) {
    let _: String = value.auction;
    let _: u64 = value.seed;
    let _: std::time::Duration = value.pause_min;
    let _: std::time::Duration = value.pause_max;
    let _: Vec<String> = value.phrases;
    let _: u64 = value.lines_max;
    let _ = client::bots::ChatterOptions { ..value };
}

fn fields_of_chatter_report(value: client::bots::ChatterReport) {
    let _: u64 = value.said;
    let _: u64 = value.placed;
    let _: u64 = value.heard;
    let _ = client::bots::ChatterReport { ..value };
}

fn fields_of_seen(value: client::bots::Seen) {
    let _: Option<client::wire::Auction> = value.auction;
    let _ = client::bots::Seen { ..value };
}

fn call_seen_take(this: &mut client::bots::Seen, id: &str, notice: &client::socket::Notice) {
    let _: () = client::bots::Seen::take(this, id, notice);
}

fn call_seen_judged(this: &mut client::bots::Seen, verdict: &client::wire::Verdict) {
    let _: () = client::bots::Seen::judged(this, verdict);
}

fn call_seen_closed(this: &client::bots::Seen) {
    let _: bool = client::bots::Seen::closed(this);
}

fn call_watcher_new(socket: client::socket::Socket, notices: client::socket::Notices, auction: String) {
    let _: client::bots::Watcher = client::bots::Watcher::new(socket, notices, auction);
}

fn call_watcher_progress(this: &client::bots::Watcher) {
    let _: tokio::sync::watch::Receiver<u64> = client::bots::Watcher::progress(this);
}

async fn call_watcher_run(this: client::bots::Watcher, stop: tokio_util::sync::CancellationToken) {
    let _: client::bots::WatcherReport = crate::send(client::bots::Watcher::run(this, stop)).await;
}

fn fields_of_watcher_report(value: client::bots::WatcherReport) {
    let _: u64 = value.events;
    let _: u64 = value.gaps;
    let _: u64 = value.repeats;
    let _: u64 = value.snaps;
    let _: u64 = value.losses;
    let _: u64 = value.seq;
    let _: Option<(client::wire::Event, std::time::Instant)> = value.close;
    let _: Option<std::time::Duration> = value.close_late;
    let _ = client::bots::WatcherReport { ..value };
}
