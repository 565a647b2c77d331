//! The items of `client::api` in 0.1.0. Generated: see `main.rs`.

async fn call_api_chat_rules(this: &client::api::Api, id: &str) {
    let _: Result<client::api::House, client::api::ApiError> =
        crate::send(client::api::Api::chat_rules(this, id)).await;
}

async fn call_api_order_chat(this: &client::api::Api, id: &str, order: &client::api::ChatOrder) {
    let _: Result<client::api::House, client::api::ApiError> =
        crate::send(client::api::Api::order_chat(this, id, order)).await;
}

async fn call_api_mine(this: &client::api::Api, what: &str, cursor: Option<&str>) {
    let _: Result<client::wire::Page<client::api::Mine>, client::api::ApiError> =
        crate::send(client::api::Api::mine(this, what, cursor)).await;
}

async fn call_api_watch(this: &client::api::Api, id: &str, watching: bool) {
    let _: Result<(), client::api::ApiError> = crate::send(client::api::Api::watch(this, id, watching)).await;
}

async fn call_api_search(this: &client::api::Api, wish: &client::api::Search, cursor: Option<&str>) {
    let _: Result<client::wire::Page<client::api::Found>, client::api::ApiError> =
        crate::send(client::api::Api::search(this, wish, cursor)).await;
}

async fn call_api_order(this: &client::api::Api, id: &str) {
    let _: Result<client::api::Order, client::api::ApiError> = crate::send(client::api::Api::order(this, id)).await;
}

async fn call_api_take_order(this: &client::api::Api, id: &str, step: &client::api::OrderStep) {
    let _: Result<client::api::Order, client::api::ApiError> =
        crate::send(client::api::Api::take_order(this, id, step)).await;
}

async fn call_api_with_key(this: &client::api::Api, key: &str) {
    let _: Result<client::api::Api, client::api::ApiError> = crate::send(client::api::Api::with_key(this, key)).await;
}

fn call_api_session(this: &client::api::Api) {
    let _: Option<tokio::sync::watch::Receiver<client::api::Session>> = client::api::Api::session(this);
}

fn call_api_new(options: client::api::ApiOptions) {
    let _: Result<client::api::Api, client::api::ApiError> = client::api::Api::new(options);
}

fn call_api_with_token(this: &client::api::Api, token: &str) {
    let _: client::api::Api = client::api::Api::with_token(this, token);
}

fn call_api_pinned(this: &client::api::Api, node: usize) {
    let _: client::api::Api = client::api::Api::pinned(this, node);
}

fn call_api_nodes(this: &client::api::Api) {
    let _: &[String] = client::api::Api::nodes(this);
}

fn call_api_key(this: &client::api::Api) {
    let _: String = client::api::Api::key(this);
}

async fn call_api_guest(this: &client::api::Api, name: &str, role: client::api::Role) {
    let _: Result<client::api::Session, client::api::ApiError> =
        crate::send(client::api::Api::guest(this, name, role)).await;
}

async fn call_api_auctions(this: &client::api::Api, state: &str, limit: u32, cursor: Option<&str>) {
    let _: Result<client::wire::Page<client::wire::Auction>, client::api::ApiError> =
        crate::send(client::api::Api::auctions(this, state, limit, cursor)).await;
}

async fn call_api_create(this: &client::api::Api, auction: &client::wire::NewAuction) {
    let _: Result<client::wire::Auction, client::api::ApiError> =
        crate::send(client::api::Api::create(this, auction)).await;
}

async fn call_api_edit(this: &client::api::Api, id: &str, version: u32, auction: &client::wire::NewAuction) {
    let _: Result<client::wire::Auction, client::api::ApiError> =
        crate::send(client::api::Api::edit(this, id, version, auction)).await;
}

async fn call_api_auction(this: &client::api::Api, id: &str) {
    let _: Result<client::wire::Auction, client::api::ApiError> =
        crate::send(client::api::Api::auction(this, id)).await;
}

async fn call_api_auction_at_least(this: &client::api::Api, id: &str, seq: u64) {
    let _: Result<client::wire::Auction, client::api::ApiError> =
        crate::send(client::api::Api::auction_at_least(this, id, seq)).await;
}

async fn call_api_schedule(this: &client::api::Api, id: &str, start_at_ms: u64) {
    let _: Result<client::wire::Auction, client::api::ApiError> =
        crate::send(client::api::Api::schedule(this, id, start_at_ms)).await;
}

async fn call_api_start(this: &client::api::Api, id: &str) {
    let _: Result<client::wire::Auction, client::api::ApiError> = crate::send(client::api::Api::start(this, id)).await;
}

async fn call_api_pause(this: &client::api::Api, id: &str, for_ms: Option<u64>) {
    let _: Result<client::wire::Auction, client::api::ApiError> =
        crate::send(client::api::Api::pause(this, id, for_ms)).await;
}

async fn call_api_resume(this: &client::api::Api, id: &str) {
    let _: Result<client::wire::Auction, client::api::ApiError> = crate::send(client::api::Api::resume(this, id)).await;
}

async fn call_api_extend(this: &client::api::Api, id: &str, ms: u64) {
    let _: Result<client::wire::Auction, client::api::ApiError> =
        crate::send(client::api::Api::extend(this, id, ms)).await;
}

async fn call_api_cancel(this: &client::api::Api, id: &str, reason: &str) {
    let _: Result<client::wire::Auction, client::api::ApiError> =
        crate::send(client::api::Api::cancel(this, id, reason)).await;
}

async fn call_api_bid(this: &client::api::Api, id: &str, amount: u64, key: &str) {
    let _: Result<client::wire::Verdict, client::api::ApiError> =
        crate::send(client::api::Api::bid(this, id, amount, key)).await;
}

async fn call_api_bid_since(this: &client::api::Api, id: &str, amount: u64, key: &str, sent: Option<u64>) {
    let _: Result<client::wire::Verdict, client::api::ApiError> =
        crate::send(client::api::Api::bid_since(this, id, amount, key, sent)).await;
}

async fn call_api_max_bid(this: &client::api::Api, id: &str, maximum: u64, key: &str) {
    let _: Result<client::wire::Verdict, client::api::ApiError> =
        crate::send(client::api::Api::max_bid(this, id, maximum, key)).await;
}

async fn call_api_bidders(this: &client::api::Api, id: &str) {
    let _: Result<client::bidders::Bidders, client::api::ApiError> =
        crate::send(client::api::Api::bidders(this, id)).await;
}

async fn call_api_ask_in(this: &client::api::Api, id: &str) {
    let _: Result<client::bidders::Bidders, client::api::ApiError> =
        crate::send(client::api::Api::ask_in(this, id)).await;
}

async fn call_api_stand(this: &client::api::Api, id: &str, who: &str, standing: &client::bidders::Standing) {
    let _: Result<client::bidders::Bidders, client::api::ApiError> =
        crate::send(client::api::Api::stand(this, id, who, standing)).await;
}

async fn call_api_events(this: &client::api::Api, id: &str, after: u64, limit: u32) {
    let _: Result<client::wire::Page<client::wire::Event>, client::api::ApiError> =
        crate::send(client::api::Api::events(this, id, after, limit)).await;
}

async fn call_api_export(this: &client::api::Api, id: &str, local: bool) {
    let _: Result<String, client::api::ApiError> = crate::send(client::api::Api::export(this, id, local)).await;
}

async fn call_api_chat(this: &client::api::Api, id: &str) {
    let _: Result<client::wire::Page<client::wire::ChatLine>, client::api::ApiError> =
        crate::send(client::api::Api::chat(this, id)).await;
}

async fn call_api_cluster(this: &client::api::Api) {
    let _: Result<client::wire::Cluster, client::api::ApiError> = crate::send(client::api::Api::cluster(this)).await;
}

async fn call_api_stop_node(this: &client::api::Api, node: u64) {
    let _: Result<(), client::api::ApiError> = crate::send(client::api::Api::stop_node(this, node)).await;
}

async fn call_api_ready(this: &client::api::Api, node: usize) {
    let _: bool = crate::send(client::api::Api::ready(this, node)).await;
}

fn variant_api_error_refused() {
    let _ = |f0: Box<client::wire::Problem>| client::api::ApiError::Refused(f0);
}

fn variant_api_error_unknown() {
    let _ = |f0: String| client::api::ApiError::Unknown(f0);
}

fn variant_api_error_malformed() {
    let _ = |f0: String| client::api::ApiError::Malformed(f0);
}

fn call_api_error_code(this: &client::api::ApiError) {
    let _: Option<&str> = client::api::ApiError::code(this);
}

fn fields_of_api_options(value: client::api::ApiOptions) {
    let _: Vec<String> = value.nodes;
    let _: usize = value.first;
    let _: std::time::Duration = value.attempt;
    let _: std::time::Duration = value.patience;
    let _: usize = value.answer_max;
    let _: usize = value.idle_max;
    let _: u64 = value.seed;
    let _ = client::api::ApiOptions { ..value };
}

fn variant_chat_order_slow(value: client::api::ChatOrder) {
    if let client::api::ChatOrder::Slow { s, .. } = &value {
        let _: u32 = *s;
    }
}

fn variant_chat_order_quiet(value: client::api::ChatOrder) {
    if let client::api::ChatOrder::Quiet { who, minutes, .. } = &value {
        let _: String = *who;
        let _: u32 = *minutes;
    }
}

fn variant_chat_order_host(value: client::api::ChatOrder) {
    if let client::api::ChatOrder::Host { who, is, .. } = &value {
        let _: String = *who;
        let _: bool = *is;
    }
}

fn variant_chat_order_pin(value: client::api::ChatOrder) {
    if let client::api::ChatOrder::Pin { text, .. } = &value {
        let _: String = *text;
    }
}

fn variant_chat_order_delete(value: client::api::ChatOrder) {
    if let client::api::ChatOrder::Delete { chat_epoch, cseq, .. } = &value {
        let _: u64 = *chat_epoch;
        let _: u64 = *cseq;
    }
}

fn variant_chat_order_word(value: client::api::ChatOrder) {
    if let client::api::ChatOrder::Word { word, is, .. } = &value {
        let _: String = *word;
        let _: bool = *is;
    }
}

fn variant_chat_order_announce(value: client::api::ChatOrder) {
    if let client::api::ChatOrder::Announce { text, .. } = &value {
        let _: String = *text;
    }
}

fn fields_of_found(value: client::api::Found) {
    let _: u64 = value.at_ms;
    let _: client::wire::Auction = value.auction;
    let _ = client::api::Found { ..value };
}

fn fields_of_house(value: client::api::House) {
    let _: u32 = value.slow_s;
    let _: Vec<String> = value.hosts;
    let _: String = value.pinned;
    let _: Vec<String> = value.words;
    let _: Vec<client::api::Silenced> = value.quiet;
    let _ = client::api::House { ..value };
}

fn fields_of_mine(value: client::api::Mine) {
    let _: client::wire::Auction = value.auction;
    let _: bool = value.watching;
    let _: bool = value.bid;
    let _: bool = value.sells;
    let _: Option<client::api::Order> = value.order;
    let _ = client::api::Mine { ..value };
}

fn fields_of_order(value: client::api::Order) {
    let _: String = value.auction;
    let _: String = value.seller;
    let _: String = value.to;
    let _: u64 = value.amount;
    let _: String = value.currency;
    let _: String = value.stage;
    let _: u32 = value.offer;
    let _: Option<u64> = value.due_ms;
    let _: Option<u64> = value.next;
    let _ = client::api::Order { ..value };
}

fn variant_order_step_pay(value: client::api::OrderStep) {
    if let client::api::OrderStep::Pay { method, .. } = &value {
        let _: String = *method;
    }
}

fn variant_order_step_decline() {
    let _ = client::api::OrderStep::Decline;
}

fn variant_order_step_due(value: client::api::OrderStep) {
    if let client::api::OrderStep::Due { hours, .. } = &value {
        let _: u32 = *hours;
    }
}

fn variant_order_step_offer() {
    let _ = client::api::OrderStep::Offer;
}

fn variant_order_step_end() {
    let _ = client::api::OrderStep::End;
}

fn variant_order_step_settle() {
    let _ = client::api::OrderStep::Settle;
}

fn variant_order_step_release() {
    let _ = client::api::OrderStep::Release;
}

fn variant_role_bidder() {
    let _ = client::api::Role::Bidder;
}

fn variant_role_seller() {
    let _ = client::api::Role::Seller;
}

fn fields_of_search(value: client::api::Search) {
    let _: Option<String> = value.q;
    let _: Option<String> = value.state;
    let _: Option<String> = value.seller;
    let _: Option<String> = value.currency;
    let _: Option<u64> = value.min;
    let _: Option<u64> = value.max;
    let _: Option<u64> = value.from_ms;
    let _: Option<u64> = value.to_ms;
    let _: Option<u32> = value.limit;
    let _ = client::api::Search { ..value };
}

fn fields_of_session(value: client::api::Session) {
    let _: String = value.token;
    let _: client::wire::User = value.user;
    let _: u64 = value.expires_at_ms;
    let _: Option<String> = value.key;
    let _ = client::api::Session { ..value };
}

fn fields_of_silenced(value: client::api::Silenced) {
    let _: String = value.who;
    let _: u64 = value.until_ms;
    let _ = client::api::Silenced { ..value };
}
