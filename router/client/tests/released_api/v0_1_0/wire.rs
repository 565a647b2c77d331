//! The items of `client::wire` in 0.1.0. Generated: see `main.rs`.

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
    let _: Option<client::wire::StreamAt> = value.stream;
    let _: u32 = value.shard;
    let _: Option<u64> = value.now;
    let _ = client::wire::Auction { ..value };
}

fn call_auction_is_closed(this: &client::wire::Auction) {
    let _: bool = client::wire::Auction::is_closed(this);
}

fn fields_of_chat_line(value: client::wire::ChatLine) {
    let _: u64 = value.chat_epoch;
    let _: u64 = value.cseq;
    let _: String = value.from;
    let _: String = value.name;
    let _: String = value.id;
    let _: String = value.text;
    let _ = client::wire::ChatLine { ..value };
}

fn variant_client_frame_hello<'a>(value: client::wire::ClientFrame<'a>) {
    if let client::wire::ClientFrame::Hello { token, .. } = &value {
        let _: &'a str = *token;
    }
}

fn variant_client_frame_join<'a>(value: client::wire::ClientFrame<'a>) {
    if let client::wire::ClientFrame::Join { a, epoch, offset, .. } = &value {
        let _: &'a str = *a;
        let _: Option<u64> = *epoch;
        let _: Option<u64> = *offset;
    }
}

fn variant_client_frame_leave<'a>(value: client::wire::ClientFrame<'a>) {
    if let client::wire::ClientFrame::Leave { a, .. } = &value {
        let _: &'a str = *a;
    }
}

fn variant_client_frame_bid<'a>(value: client::wire::ClientFrame<'a>) {
    if let client::wire::ClientFrame::Bid {
        a, id, amount, sent, ..
    } = &value
    {
        let _: &'a str = *a;
        let _: &'a str = *id;
        let _: u64 = *amount;
        let _: Option<u64> = *sent;
    }
}

fn variant_client_frame_chat<'a>(value: client::wire::ClientFrame<'a>) {
    if let client::wire::ClientFrame::Chat { a, id, text, .. } = &value {
        let _: &'a str = *a;
        let _: &'a str = *id;
        let _: &'a str = *text;
    }
}

fn variant_client_frame_ping<'a>(value: client::wire::ClientFrame<'a>) {
    if let client::wire::ClientFrame::Ping { c, .. } = &value {
        let _: u64 = *c;
    }
}

fn fields_of_cluster(value: client::wire::Cluster) {
    let _: u64 = value.me;
    let _: bool = value.demo;
    let _: u64 = value.epoch;
    let _: Vec<client::wire::ClusterNode> = value.nodes;
    let _: Vec<client::wire::ClusterShard> = value.shards;
    let _: Vec<client::wire::ClusterStream> = value.streams;
    let _ = client::wire::Cluster { ..value };
}

fn call_cluster_leader(this: &client::wire::Cluster, shard: u32) {
    let _: Option<u64> = client::wire::Cluster::leader(this, shard);
}

fn fields_of_cluster_behind(value: client::wire::ClusterBehind) {
    let _: u64 = value.term;
    let _: u32 = value.turn;
    let _: u64 = value.base;
    let _: String = value.auction;
    let _: u64 = value.stamp;
    let _: u64 = value.seq;
    let _ = client::wire::ClusterBehind { ..value };
}

fn fields_of_cluster_node(value: client::wire::ClusterNode) {
    let _: u64 = value.id;
    let _: String = value.zone;
    let _: String = value.region;
    let _: String = value.http;
    let _: bool = value.alive;
    let _: u32 = value.weight;
    let _ = client::wire::ClusterNode { ..value };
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
    let _: Vec<client::wire::ClusterBehind> = value.behind;
    let _ = client::wire::ClusterShard { ..value };
}

fn fields_of_cluster_stream(value: client::wire::ClusterStream) {
    let _: String = value.auction;
    let _: u64 = value.node;
    let _: u64 = value.viewers;
    let _ = client::wire::ClusterStream { ..value };
}

fn fields_of_event(value: client::wire::Event) {
    let _: u64 = value.seq;
    let _: String = value.ty;
    let _: u64 = value.ct;
    let _: u64 = value.ends_at;
    let _: Option<String> = value.actor;
    let _: Option<String> = value.id;
    let _: u64 = value.price;
    let _: Option<String> = value.leader;
    let _: String = value.h;
    let _: Option<String> = value.digest;
    let _: Option<String> = value.seller;
    let _: Option<String> = value.seal;
    let _: Option<u64> = value.amount;
    let _: Option<u64> = value.cut_ms;
    let _: Option<u64> = value.extended_ms;
    let _: Option<u64> = value.left_ms;
    let _: Option<u64> = value.until;
    let _: Option<u64> = value.dms;
    let _: Option<String> = value.outcome;
    let _: Option<u64> = value.node;
    let _: Option<String> = value.stream;
    let _ = client::wire::Event { ..value };
}

fn fields_of_new_auction(value: client::wire::NewAuction) {
    let _: Option<String> = value.id;
    let _: String = value.title;
    let _: Option<String> = value.description;
    let _: String = value.currency;
    let _: u64 = value.start_price;
    let _: Option<Vec<[u64; 2]>> = value.increments;
    let _: Option<u64> = value.reserve;
    let _: u64 = value.duration_ms;
    let _: Option<client::wire::Rush> = value.rush;
    let _: Option<client::wire::SoftClose> = value.soft_close;
    let _: Option<bool> = value.guests;
    let _: Option<bool> = value.pause_without_stream;
    let _: Option<u64> = value.buy_now;
    let _: Option<bool> = value.approval;
    let _ = client::wire::NewAuction { ..value };
}

fn fields_of_page<T>(value: client::wire::Page<T>) {
    let _: Vec<T> = value.items;
    let _: Option<serde_json::Value> = value.next;
    let _ = client::wire::Page { ..value };
}

fn call_page_cursor<T>(this: &client::wire::Page<T>) {
    let _: Option<&str> = client::wire::Page::cursor(this);
}

fn fields_of_problem(value: client::wire::Problem) {
    let _: String = value.code;
    let _: u16 = value.status;
    let _: String = value.title;
    let _: String = value.detail;
    let _: Option<client::wire::Verdict> = value.verdict;
    let _: Option<u64> = value.retry_after_ms;
    let _ = client::wire::Problem { ..value };
}

fn call_problem_is_open(this: &client::wire::Problem) {
    let _: bool = client::wire::Problem::is_open(this);
}

fn fields_of_rush(value: client::wire::Rush) {
    let _: u64 = value.cut_ppm_max;
    let _: u64 = value.cut_per_raise_ppm;
    let _: u64 = value.floor_ms;
    let _ = client::wire::Rush { ..value };
}

fn variant_server_frame_hello(value: client::wire::ServerFrame) {
    if let client::wire::ServerFrame::Hello {
        node, region, user, s, ..
    } = &value
    {
        let _: u64 = *node;
        let _: String = *region;
        let _: Option<client::wire::User> = *user;
        let _: f64 = *s;
    }
}

fn variant_server_frame_snap(value: client::wire::ServerFrame) {
    if let client::wire::ServerFrame::Snap {
        a,
        epoch,
        offset,
        auction,
        recent,
        ..
    } = &value
    {
        let _: String = *a;
        let _: u64 = *epoch;
        let _: u64 = *offset;
        let _: Box<client::wire::Auction> = *auction;
        let _: Vec<client::wire::Event> = *recent;
    }
}

fn variant_server_frame_resumed(value: client::wire::ServerFrame) {
    if let client::wire::ServerFrame::Resumed { a, epoch, offset, .. } = &value {
        let _: String = *a;
        let _: u64 = *epoch;
        let _: u64 = *offset;
    }
}

fn variant_server_frame_event(value: client::wire::ServerFrame) {
    if let client::wire::ServerFrame::Event { a, event, .. } = &value {
        let _: String = *a;
        let _: Box<client::wire::Event> = *event;
    }
}

fn variant_server_frame_changed(value: client::wire::ServerFrame) {
    if let client::wire::ServerFrame::Changed { a, auction, .. } = &value {
        let _: String = *a;
        let _: Box<client::wire::Auction> = *auction;
    }
}

fn variant_server_frame_state(value: client::wire::ServerFrame) {
    if let client::wire::ServerFrame::State {
        a,
        price,
        least,
        leader,
        ends_at,
        seq,
        ..
    } = &value
    {
        let _: String = *a;
        let _: u64 = *price;
        let _: u64 = *least;
        let _: Option<String> = *leader;
        let _: Option<u64> = *ends_at;
        let _: u64 = *seq;
    }
}

fn variant_server_frame_clock(value: client::wire::ServerFrame) {
    if let client::wire::ServerFrame::Clock {
        a,
        now,
        ends_at,
        s,
        err_ms,
        held,
        ..
    } = &value
    {
        let _: String = *a;
        let _: u64 = *now;
        let _: Option<u64> = *ends_at;
        let _: f64 = *s;
        let _: f64 = *err_ms;
        let _: bool = *held;
    }
}

fn variant_server_frame_verdict(value: client::wire::ServerFrame) {
    if let client::wire::ServerFrame::Verdict {
        a,
        id,
        verdict,
        problem,
        ..
    } = &value
    {
        let _: String = *a;
        let _: String = *id;
        let _: Option<client::wire::Verdict> = *verdict;
        let _: Option<client::wire::Problem> = *problem;
    }
}

fn variant_server_frame_chat(value: client::wire::ServerFrame) {
    if let client::wire::ServerFrame::Chat { a, chat, .. } = &value {
        let _: String = *a;
        let _: client::wire::ChatLine = *chat;
    }
}

fn variant_server_frame_counts(value: client::wire::ServerFrame) {
    if let client::wire::ServerFrame::Counts { a, viewers, .. } = &value {
        let _: String = *a;
        let _: u64 = *viewers;
    }
}

fn variant_server_frame_pong(value: client::wire::ServerFrame) {
    if let client::wire::ServerFrame::Pong { c, s, .. } = &value {
        let _: u64 = *c;
        let _: f64 = *s;
    }
}

fn variant_server_frame_problem(value: client::wire::ServerFrame) {
    if let client::wire::ServerFrame::Problem { problem, a, id, .. } = &value {
        let _: client::wire::Problem = *problem;
        let _: Option<String> = *a;
        let _: Option<String> = *id;
    }
}

fn variant_server_frame_other() {
    let _ = client::wire::ServerFrame::Other;
}

fn call_server_frame_parse(text: &str) {
    let _: Result<client::wire::ServerFrame, serde_json::Error> = client::wire::ServerFrame::parse(text);
}

fn fields_of_soft_close(value: client::wire::SoftClose) {
    let _: u64 = value.window_ms;
    let _: u64 = value.reset_to_ms;
    let _: u32 = value.extensions_max;
    let _ = client::wire::SoftClose { ..value };
}

fn fields_of_stream_at(value: client::wire::StreamAt) {
    let _: u64 = value.node;
    let _: String = value.id;
    let _ = client::wire::StreamAt { ..value };
}

fn fields_of_user(value: client::wire::User) {
    let _: String = value.id;
    let _: String = value.name;
    let _: Vec<String> = value.roles;
    let _ = client::wire::User { ..value };
}

fn fields_of_verdict(value: client::wire::Verdict) {
    let _: bool = value.ok;
    let _: Option<String> = value.code;
    let _: u64 = value.seq;
    let _: u64 = value.price;
    let _: u64 = value.least;
    let _: Option<String> = value.leader;
    let _: String = value.phase;
    let _: u64 = value.ct;
    let _: Option<u64> = value.ends_at;
    let _: String = value.h;
    let _: bool = value.dup;
    let _ = client::wire::Verdict { ..value };
}
