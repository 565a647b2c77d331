//! The items of `client::api` in 0.2.0. Generated: see `main.rs`.

async fn call_api_my_auctions(this: &client::api::Api, what: &str, cursor: Option<&str>) {
    let _: Result<client::wire::Page<client::api::MyAuction>, client::api::ApiError> =
        crate::send(client::api::Api::my_auctions(this, what, cursor)).await;
}

async fn call_api_search(this: &client::api::Api, filters: &client::api::Search, cursor: Option<&str>) {
    let _: Result<client::wire::Page<client::api::SearchResult>, client::api::ApiError> =
        crate::send(client::api::Api::search(this, filters, cursor)).await;
}

async fn call_api_chat_settings(this: &client::api::Api, id: &str) {
    let _: Result<client::api::ChatSettings, client::api::ApiError> =
        crate::send(client::api::Api::chat_settings(this, id)).await;
}

async fn call_api_moderate_chat(this: &client::api::Api, id: &str, action: &client::api::ChatOrder) {
    let _: Result<client::api::ChatSettings, client::api::ApiError> =
        crate::send(client::api::Api::moderate_chat(this, id, action)).await;
}

async fn call_api_advance_order(this: &client::api::Api, id: &str, action: &client::api::OrderAction) {
    let _: Result<client::api::Order, client::api::ApiError> =
        crate::send(client::api::Api::advance_order(this, id, action)).await;
}

async fn call_api_with_refresh_token(this: &client::api::Api, key: &str) {
    let _: Result<client::api::Api, client::api::ApiError> =
        crate::send(client::api::Api::with_refresh_token(this, key)).await;
}

async fn call_api_create_show(this: &client::api::Api, show: &client::api::NewShow) {
    let _: Result<client::api::Show, client::api::ApiError> =
        crate::send(client::api::Api::create_show(this, show)).await;
}

async fn call_api_show(this: &client::api::Api, id: &str) {
    let _: Result<client::api::Show, client::api::ApiError> = crate::send(client::api::Api::show(this, id)).await;
}

async fn call_api_shows_of(this: &client::api::Api, seller: &str) {
    let _: Result<Vec<client::api::Show>, client::api::ApiError> =
        crate::send(client::api::Api::shows_of(this, seller)).await;
}

async fn call_api_edit_show(this: &client::api::Api, id: &str, show: &client::api::NewShow) {
    let _: Result<client::api::Show, client::api::ApiError> =
        crate::send(client::api::Api::edit_show(this, id, show)).await;
}

async fn call_api_add_lot(this: &client::api::Api, id: &str, auction: &str, position: Option<u16>) {
    let _: Result<client::api::Show, client::api::ApiError> =
        crate::send(client::api::Api::add_lot(this, id, auction, position)).await;
}

async fn call_api_reorder_lots(this: &client::api::Api, id: &str, order: &[&str]) {
    let _: Result<client::api::Show, client::api::ApiError> =
        crate::send(client::api::Api::reorder_lots(this, id, order)).await;
}

async fn call_api_remove_lot(this: &client::api::Api, id: &str, lot: &str) {
    let _: Result<client::api::Show, client::api::ApiError> =
        crate::send(client::api::Api::remove_lot(this, id, lot)).await;
}

async fn call_api_set_lot_skipped(this: &client::api::Api, id: &str, lot: &str, is_skipped: bool) {
    let _: Result<client::api::Show, client::api::ApiError> =
        crate::send(client::api::Api::set_lot_skipped(this, id, lot, is_skipped)).await;
}

async fn call_api_relist_lot(this: &client::api::Api, id: &str, lot: &str) {
    let _: Result<client::api::Show, client::api::ApiError> =
        crate::send(client::api::Api::relist_lot(this, id, lot)).await;
}

async fn call_api_next_lot(this: &client::api::Api, id: &str, after: Option<&str>) {
    let _: Result<client::api::Show, client::api::ApiError> =
        crate::send(client::api::Api::next_lot(this, id, after)).await;
}

async fn call_api_end_show(this: &client::api::Api, id: &str) {
    let _: Result<client::api::Show, client::api::ApiError> = crate::send(client::api::Api::end_show(this, id)).await;
}

async fn call_api_auction_details(this: &client::api::Api, id: &str) {
    let _: Result<client::wire::AuctionDetails, client::api::ApiError> =
        crate::send(client::api::Api::auction_details(this, id)).await;
}

async fn call_api_retry_bid(this: &client::api::Api, id: &str, amount: u64, key: &str, sent: Option<u64>) {
    let _: Result<client::wire::Verdict, client::api::ApiError> =
        crate::send(client::api::Api::retry_bid(this, id, amount, key, sent)).await;
}

async fn call_api_request_approval(this: &client::api::Api, id: &str) {
    let _: Result<client::bidders::Bidders, client::api::ApiError> =
        crate::send(client::api::Api::request_approval(this, id)).await;
}

async fn call_api_set_bidder_status(
    this: &client::api::Api,
    id: &str,
    who: &str,
    status: &client::bidders::BidderStatus,
) {
    let _: Result<client::bidders::Bidders, client::api::ApiError> =
        crate::send(client::api::Api::set_bidder_status(this, id, who, status)).await;
}

async fn call_api_chat(this: &client::api::Api, id: &str) {
    let _: Result<client::wire::Page<client::wire::ChatMessage>, client::api::ApiError> =
        crate::send(client::api::Api::chat(this, id)).await;
}

async fn call_api_chat_rules(this: &client::api::Api, id: &str) {
    let _: Result<client::api::ChatSettings, client::api::ApiError> =
        crate::send(client::api::Api::chat_rules(this, id)).await;
}

async fn call_api_mine(this: &client::api::Api, what: &str, cursor: Option<&str>) {
    let _: Result<client::wire::Page<client::api::MyAuction>, client::api::ApiError> =
        crate::send(client::api::Api::mine(this, what, cursor)).await;
}

async fn call_api_order_chat(this: &client::api::Api, id: &str, action: &client::api::ChatOrder) {
    let _: Result<client::api::ChatSettings, client::api::ApiError> =
        crate::send(client::api::Api::order_chat(this, id, action)).await;
}

async fn call_api_stand(this: &client::api::Api, id: &str, who: &str, status: &client::bidders::BidderStatus) {
    let _: Result<client::bidders::Bidders, client::api::ApiError> =
        crate::send(client::api::Api::stand(this, id, who, status)).await;
}

async fn call_api_take_order(this: &client::api::Api, id: &str, action: &client::api::OrderAction) {
    let _: Result<client::api::Order, client::api::ApiError> =
        crate::send(client::api::Api::take_order(this, id, action)).await;
}

fn fields_of_chat_settings(value: client::api::ChatSettings) {
    let _: u32 = value.slow_s;
    let _: Vec<String> = value.hosts;
    let _: String = value.pinned;
    let _: Vec<String> = value.words;
    let _: Vec<client::api::MutedUser> = value.quiet;
    let _ = client::api::ChatSettings { ..value };
}

fn alias_found(value: client::api::Found) -> client::api::SearchResult {
    value
}

fn alias_house(value: client::api::House) -> client::api::ChatSettings {
    value
}

fn fields_of_lot(value: client::api::Lot) {
    let _: String = value.auction;
    let _: String = value.title;
    let _: Option<String> = value.cover;
    let _: String = value.currency;
    let _: u64 = value.start_price;
    let _: u64 = value.duration_ms;
    let _: Option<u64> = value.buy_now;
    let _: client::api::LotStatus = value.status;
    let _: Option<String> = value.outcome;
    let _: Option<u64> = value.price;
    let _: Option<String> = value.winner;
    let _: Option<String> = value.winner_name;
    let _: Option<String> = value.relisted_as;
    let _: Option<String> = value.media_of;
    let _ = client::api::Lot { ..value };
}

fn variant_lot_status_queued() {
    let _ = client::api::LotStatus::Queued;
}

fn variant_lot_status_skipped() {
    let _ = client::api::LotStatus::Skipped;
}

fn variant_lot_status_starting() {
    let _ = client::api::LotStatus::Starting;
}

fn variant_lot_status_live() {
    let _ = client::api::LotStatus::Live;
}

fn variant_lot_status_closed() {
    let _ = client::api::LotStatus::Closed;
}

fn alias_mine(value: client::api::Mine) -> client::api::MyAuction {
    value
}

fn fields_of_muted_user(value: client::api::MutedUser) {
    let _: String = value.who;
    let _: u64 = value.until_ms;
    let _ = client::api::MutedUser { ..value };
}

fn fields_of_my_auction(value: client::api::MyAuction) {
    let _: client::wire::Auction = value.auction;
    let _: bool = value.watching;
    let _: bool = value.bid;
    let _: bool = value.sells;
    let _: Option<client::api::Order> = value.order;
    let _ = client::api::MyAuction { ..value };
}

fn fields_of_new_show(value: client::api::NewShow) {
    let _: String = value.title;
    let _: String = value.description;
    let _: Option<u64> = value.start_at_ms;
    let _ = client::api::NewShow { ..value };
}

fn variant_order_action_pay(value: client::api::OrderAction) {
    if let client::api::OrderAction::Pay { method, .. } = &value {
        let _: String = *method;
    }
}

fn variant_order_action_decline() {
    let _ = client::api::OrderAction::Decline;
}

fn variant_order_action_due(value: client::api::OrderAction) {
    if let client::api::OrderAction::Due { hours, .. } = &value {
        let _: u32 = *hours;
    }
}

fn variant_order_action_offer() {
    let _ = client::api::OrderAction::Offer;
}

fn variant_order_action_end() {
    let _ = client::api::OrderAction::End;
}

fn variant_order_action_settle() {
    let _ = client::api::OrderAction::Settle;
}

fn variant_order_action_release() {
    let _ = client::api::OrderAction::Release;
}

fn fields_of_search_result(value: client::api::SearchResult) {
    let _: u64 = value.at_ms;
    let _: client::wire::Auction = value.auction;
    let _ = client::api::SearchResult { ..value };
}

fn fields_of_show(value: client::api::Show) {
    let _: String = value.id;
    let _: u64 = value.version;
    let _: String = value.seller;
    let _: Option<String> = value.seller_name;
    let _: String = value.title;
    let _: String = value.description;
    let _: client::api::ShowPhase = value.phase;
    let _: Option<u64> = value.start_at_ms;
    let _: u64 = value.created_at_ms;
    let _: Option<u64> = value.live_at_ms;
    let _: Option<u64> = value.ended_at_ms;
    let _: Option<client::wire::StreamLocation> = value.stream;
    let _: Option<String> = value.cover;
    let _: Option<String> = value.current;
    let _: Option<String> = value.last;
    let _: Vec<client::api::Lot> = value.lots;
    let _ = client::api::Show { ..value };
}

fn variant_show_phase_upcoming() {
    let _ = client::api::ShowPhase::Upcoming;
}

fn variant_show_phase_live() {
    let _ = client::api::ShowPhase::Live;
}

fn variant_show_phase_ended() {
    let _ = client::api::ShowPhase::Ended;
}

fn alias_silenced(value: client::api::Silenced) -> client::api::MutedUser {
    value
}
