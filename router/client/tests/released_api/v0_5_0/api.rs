//! The items of `client::api` in 0.5.0. Generated: see `main.rs`.

async fn call_api_bank_account(this: &client::api::Api) {
    let _: Result<client::api::bank::BankAccountSettings, client::api::ApiError> =
        crate::send(client::api::Api::bank_account(this)).await;
}

async fn call_api_set_bank_account(this: &client::api::Api, account: &client::api::bank::NewBankAccount) {
    let _: Result<client::api::bank::BankAccountSettings, client::api::ApiError> =
        crate::send(client::api::Api::set_bank_account(this, account)).await;
}

async fn call_api_bank_files(this: &client::api::Api, cursor: Option<&str>) {
    let _: Result<client::api::bank::BankFilePage, client::api::ApiError> =
        crate::send(client::api::Api::bank_files(this, cursor)).await;
}

async fn call_api_export_bank_file(this: &client::api::Api, currency: &str, key: &str) {
    let _: Result<client::api::bank::BankFile, client::api::ApiError> =
        crate::send(client::api::Api::export_bank_file(this, currency, key)).await;
}

async fn call_api_bank_file(this: &client::api::Api, id: &str) {
    let _: Result<client::api::bank::BankFile, client::api::ApiError> =
        crate::send(client::api::Api::bank_file(this, id)).await;
}

async fn call_api_download_bank_file(this: &client::api::Api, id: &str, form: &client::api::bank::BankDownload) {
    let _: Result<Vec<u8>, client::api::ApiError> =
        crate::send(client::api::Api::download_bank_file(this, id, form)).await;
}

async fn call_api_record_bank_results(this: &client::api::Api, id: &str, results: &client::api::bank::BankResults) {
    let _: Result<client::api::bank::BankFile, client::api::ApiError> =
        crate::send(client::api::Api::record_bank_results(this, id, results)).await;
}

async fn call_api_import_bank_results(this: &client::api::Api, id: &str, import: &client::api::bank::BankImport) {
    let _: Result<client::api::bank::BankImportReport, client::api::ApiError> =
        crate::send(client::api::Api::import_bank_results(this, id, import)).await;
}

async fn call_api_cancel_bank_file(this: &client::api::Api, id: &str, reason: &str) {
    let _: Result<client::api::bank::BankFile, client::api::ApiError> =
        crate::send(client::api::Api::cancel_bank_file(this, id, reason)).await;
}

async fn call_api_recover_bank_file(this: &client::api::Api, file: &client::api::bank::LostBankFile) {
    let _: Result<client::api::bank::BankFile, client::api::ApiError> =
        crate::send(client::api::Api::recover_bank_file(this, file)).await;
}

async fn call_api_confirm_bank_restore(
    this: &client::api::Api,
    confirmation: &client::api::bank::BankRestoreConfirmation,
) {
    let _: Result<(), client::api::ApiError> =
        crate::send(client::api::Api::confirm_bank_restore(this, confirmation)).await;
}

async fn call_api_remove_bids(this: &client::api::Api, id: &str, who: &str) {
    let _: Result<client::wire::Auction, client::api::ApiError> =
        crate::send(client::api::Api::remove_bids(this, id, who)).await;
}

async fn call_api_stop_waiting(this: &client::api::Api, request: &client::api::admin::StopWaitingRequest) {
    let _: Result<client::api::admin::StopWaitingResult, client::api::AdminError> =
        crate::send(client::api::Api::stop_waiting(this, request)).await;
}

async fn call_api_remove_chat_messages(this: &client::api::Api, id: &str, user: &str, at_ms: Option<u64>) {
    let _: Result<bool, client::api::ApiError> =
        crate::send(client::api::Api::remove_chat_messages(this, id, user, at_ms)).await;
}

async fn call_api_wipe_chat_message(this: &client::api::Api, id: &str, position: (u64, u64), at_ms: Option<u64>) {
    let _: Result<(), client::api::ApiError> =
        crate::send(client::api::Api::wipe_chat_message(this, id, position, at_ms)).await;
}

async fn call_api_remove_chat_messages_everywhere(this: &client::api::Api, user: &str) {
    let _: Result<(), client::api::ApiError> =
        crate::send(client::api::Api::remove_chat_messages_everywhere(this, user)).await;
}

async fn call_api_seller_moderation(this: &client::api::Api, seller: &str) {
    let _: Result<client::api::SellerModeration, client::api::ApiError> =
        crate::send(client::api::Api::seller_moderation(this, seller)).await;
}

async fn call_api_change_seller_moderation(
    this: &client::api::Api,
    seller: &str,
    change: &client::api::ModerationListChange,
) {
    let _: Result<client::api::SellerModeration, client::api::ApiError> =
        crate::send(client::api::Api::change_seller_moderation(this, seller, change)).await;
}

async fn call_api_rehearse_show(this: &client::api::Api, id: &str) {
    let _: Result<client::api::Show, client::api::ApiError> =
        crate::send(client::api::Api::rehearse_show(this, id)).await;
}

fn fields_of_lot_view(value: client::api::LotView) {
    let _: String = value.auction;
    let _: Option<u32> = value.number;
    let _: Option<String> = value.label;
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
    let _ = client::api::LotView { ..value };
}

fn variant_moderation_list_barred() {
    let _ = client::api::ModerationList::Barred;
}

fn variant_moderation_list_words() {
    let _ = client::api::ModerationList::Words;
}

fn variant_moderation_list_moderators() {
    let _ = client::api::ModerationList::Moderators;
}

fn fields_of_moderation_list_change(value: client::api::ModerationListChange) {
    let _: client::api::ModerationList = value.list;
    let _: String = value.value;
    let _: bool = value.listed;
    let _ = client::api::ModerationListChange { ..value };
}

fn fields_of_seller_moderation(value: client::api::SellerModeration) {
    let _: Vec<String> = value.barred;
    let _: Vec<String> = value.words;
    let _: Vec<String> = value.moderators;
    let _ = client::api::SellerModeration { ..value };
}

fn fields_of_show_view(value: client::api::ShowView) {
    let _: String = value.id;
    let _: u64 = value.version;
    let _: String = value.seller;
    let _: Option<String> = value.seller_name;
    let _: String = value.title;
    let _: String = value.description;
    let _: Option<client::api::BidderLevel> = value.bidder_level;
    let _: Option<String> = value.category;
    let _: Option<bool> = value.rehearsal;
    let _: client::api::ShowPhase = value.phase;
    let _: Option<u64> = value.start_at_ms;
    let _: u64 = value.created_at_ms;
    let _: Option<u64> = value.live_at_ms;
    let _: Option<u64> = value.ended_at_ms;
    let _: Option<client::wire::StreamLocation> = value.stream;
    let _: Option<String> = value.cover;
    let _: Option<String> = value.current;
    let _: Option<String> = value.last;
    let _: Vec<client::api::LotView> = value.lots;
    let _ = client::api::ShowView { ..value };
}

fn fields_of_admin_change_plan(value: client::api::admin::ChangePlan) {
    let _: u64 = value.version;
    let _: bool = value.committed;
    let _: Vec<client::api::admin::PlannedMove> = value.moves;
    let _: Vec<client::api::admin::PlannedLeader> = value.leaders;
    let _: Vec<String> = value.warnings;
    let _: Option<client::api::admin::PlannedHandover> = value.handover;
    let _ = client::api::admin::ChangePlan { ..value };
}

fn fields_of_admin_map_node(value: client::api::admin::MapNode) {
    let _: u64 = value.id;
    let _: String = value.zone;
    let _: String = value.region;
    let _: u32 = value.weight;
    let _: String = value.http;
    let _: String = value.grpc;
    let _: client::api::admin::NodeState = value.state;
    let _: bool = value.decommissioning;
    let _: Option<u64> = value.successor;
    let _: bool = value.alive;
    let _: u64 = value.replicas;
    let _: u64 = value.leads;
    let _: u64 = value.moves;
    let _: Option<bool> = value.has_meta_replica;
    let _: bool = value.keeps_map;
    let _: std::collections::BTreeMap<String, u32> = value.round_trips;
    let _ = client::api::admin::MapNode { ..value };
}

fn fields_of_admin_planned_handover(value: client::api::admin::PlannedHandover) {
    let _: u64 = value.item_media;
    let _: u64 = value.recordings;
    let _: u64 = value.file_bytes;
    let _: u64 = value.chat_records;
    let _: Option<String> = value.incomplete;
    let _ = client::api::admin::PlannedHandover { ..value };
}

fn fields_of_admin_stop_waiting_request(value: client::api::admin::StopWaitingRequest) {
    let _: Vec<u64> = value.nodes;
    let _: Option<String> = value.force;
    let _ = client::api::admin::StopWaitingRequest { ..value };
}

fn fields_of_admin_stop_waiting_result(value: client::api::admin::StopWaitingResult) {
    let _: Vec<client::api::admin::WaitingReplica> = value.replicas;
    let _: Vec<u64> = value.unreachable;
    let _: bool = value.done;
    let _ = client::api::admin::StopWaitingResult { ..value };
}

fn fields_of_admin_waiting_replica(value: client::api::admin::WaitingReplica) {
    let _: u32 = value.shard;
    let _: u64 = value.node;
    let _: Vec<u64> = value.missing;
    let _: u64 = value.waited_ms;
    let _ = client::api::admin::WaitingReplica { ..value };
}

const _: &str = client::api::admin::scopes::EMAIL_REPORT;

const _: &str = client::api::admin::scopes::PAYOUTS_READ;

const _: &str = client::api::admin::scopes::PAYOUTS_WRITE;

fn fields_of_bank_bank_account(value: client::api::bank::BankAccount) {
    let _: String = value.bank_code;
    let _: String = value.masked_number;
    let _: String = value.holder;
    let _: bool = value.verified;
    let _: u64 = value.changed_ms;
    let _: u64 = value.usable_ms;
    let _ = client::api::bank::BankAccount { ..value };
}

fn fields_of_bank_bank_account_settings(value: client::api::bank::BankAccountSettings) {
    let _: bool = value.enabled;
    let _: Option<client::api::bank::BankAccount> = value.account;
    let _: u64 = value.change_delay_ms;
    let _: Vec<client::api::bank::KoreanBank> = value.banks;
    let _ = client::api::bank::BankAccountSettings { ..value };
}

fn fields_of_bank_bank_download(value: client::api::bank::BankDownload) {
    let _: bool = value.xlsx;
    let _: Option<client::api::bank::BankFileLayout> = value.layout;
    let _: Option<client::api::bank::BankFileEncoding> = value.encoding;
    let _: bool = value.omit_recovery_codes;
    let _ = client::api::bank::BankDownload { ..value };
}

fn fields_of_bank_bank_file(value: client::api::bank::BankFile) {
    let _: client::api::bank::BankFileSummary = value.summary;
    let _: Vec<client::api::bank::BankTransfer> = value.transfers;
    let _ = client::api::bank::BankFile { ..value };
}

fn fields_of_bank_bank_file_cancellation(value: client::api::bank::BankFileCancellation) {
    let _: String = value.reason;
    let _ = client::api::bank::BankFileCancellation { ..value };
}

fn variant_bank_bank_file_encoding_utf8() {
    let _ = client::api::bank::BankFileEncoding::Utf8;
}

fn variant_bank_bank_file_encoding_cp949() {
    let _ = client::api::bank::BankFileEncoding::Cp949;
}

fn variant_bank_bank_file_layout_korean() {
    let _ = client::api::bank::BankFileLayout::Korean;
}

fn variant_bank_bank_file_layout_shinhan() {
    let _ = client::api::bank::BankFileLayout::Shinhan;
}

fn variant_bank_bank_file_layout_english() {
    let _ = client::api::bank::BankFileLayout::English;
}

fn fields_of_bank_bank_file_page(value: client::api::bank::BankFilePage) {
    let _: bool = value.enabled;
    let _: Vec<client::api::bank::WaitingTransfers> = value.waiting;
    let _: Option<client::api::bank::BankRestore> = value.restore;
    let _: Vec<client::api::bank::BankFileSummary> = value.items;
    let _: Option<String> = value.next;
    let _ = client::api::bank::BankFilePage { ..value };
}

fn fields_of_bank_bank_file_summary(value: client::api::bank::BankFileSummary) {
    let _: String = value.id;
    let _: String = value.currency;
    let _: String = value.status;
    let _: u64 = value.created_ms;
    let _: Option<String> = value.created_by;
    let _: u32 = value.transfers;
    let _: u64 = value.amount;
    let _: u32 = value.open;
    let _: u32 = value.paid;
    let _: u32 = value.failed;
    let _ = client::api::bank::BankFileSummary { ..value };
}

fn fields_of_bank_bank_import(value: client::api::bank::BankImport) {
    let _: String = value.content;
    let _: bool = value.dry_run;
    let _: bool = value.match_by_account;
    let _ = client::api::bank::BankImport { ..value };
}

fn fields_of_bank_bank_import_error(value: client::api::bank::BankImportError) {
    let _: Option<u32> = value.row;
    let _: String = value.code;
    let _: String = value.message;
    let _ = client::api::bank::BankImportError { ..value };
}

fn fields_of_bank_bank_import_report(value: client::api::bank::BankImportReport) {
    let _: Vec<client::api::bank::BankImportRow> = value.rows;
    let _: Vec<client::api::bank::BankImportError> = value.errors;
    let _: Vec<String> = value.unresolved;
    let _: client::api::bank::BankFile = value.file;
    let _ = client::api::bank::BankImportReport { ..value };
}
