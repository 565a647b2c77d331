//! Each name of [`router_core::dto::deprecated`] works, and a request with a removed name is refused.

use auction::{AuctionId, Id, Reason, Rights};
use futures_util::stream::BoxStream;
use marketplace::moderation::{ChatModerations, ModerationResult};
use parking_lot::Mutex;
use placement::NodeId;
use router::{
    Options, Ports,
    ports::{ChatCommand, ChatMessage, Chats, PortError},
};
use router_core::{
    dto::{
        ChatBody, ChatRecordBody, SessionBody,
        deprecated::{REQUEST_FIELDS, REQUEST_VARIANTS, RESPONSE_FIELDS},
    },
    records::ChatRecord,
    util::time::wall_ms,
};
use router_testkit::harness::{TestEdge, TestUser, item, options};
use serde_json::{Value, json};
use std::sync::Arc;

const MODERATION: &str = "POST /api/v1/auctions/tea/chat/moderation";

/// Chats that have only settings, which anyone may change.
#[derive(Default)]
struct SettingsOnly(Mutex<ChatModerations>);

#[erased::boxed]
impl Chats for SettingsOnly {
    async fn post(&self, _: NodeId, _: &AuctionId, _: ChatMessage) -> Result<ChatMessage, PortError> {
        Err(PortError::NotFound)
    }

    async fn moderate(&self, _: NodeId, command: ChatCommand) -> Result<ModerationResult, PortError> {
        let ChatCommand::Settings(mut command) = command else {
            return Ok(Err(Reason::Stale));
        };
        command.now_ms = wall_ms();
        Ok(self.0.lock().apply(&command, |_| Some(&command.actor.id)))
    }

    async fn follow(
        &self,
        _: NodeId,
        _: &AuctionId,
        _: Option<(u64, u64)>,
    ) -> Result<BoxStream<'static, ChatMessage>, PortError> {
        Err(PortError::NotFound)
    }
}

/// An edge with the admin API, a seller whose auction `tea` is live, and an operator.
async fn setup() -> (TestEdge, TestUser, TestUser) {
    let options = Options {
        admin: true,
        ..options()
    };
    let ports = |ports| Ports {
        chats: Arc::new(SettingsOnly::default()),
        ..ports
    };
    let kit = TestEdge::with_ports(options, ports).await;
    let seller = kit.guest("seller").await;
    kit.live(&seller, "tea").await;
    let operator = kit.user_with("olga", "Olga", Rights::OPERATOR);
    (kit, seller, operator)
}

/// Calls an operation, given as `METHOD path`.
async fn call(kit: &TestEdge, user: &TestUser, operation: &str, body: Value) -> (u16, Value) {
    let (method, path) = operation.split_once(' ').unwrap();
    let (status, response) = kit.call(method.parse().unwrap(), path, Some(user), body).await;
    (status.as_u16(), response)
}

/// A definition of the auction `id` with these further fields.
fn item_with(id: &str, fields: Value) -> Value {
    let mut body = item(id);
    body.as_object_mut()
        .unwrap()
        .extend(fields.as_object().unwrap().clone());
    body
}

#[tokio::test]
async fn a_listed_response_field_has_the_value_of_its_current_name() {
    let (kit, seller, _) = setup().await;
    let send = async |operation, body| call(&kit, &seller, operation, body).await.1;
    let auction = send("POST /api/v1/auctions", item_with("pot", json!({"relist_of": "tea"}))).await;
    let bidders = send("PUT /api/v1/auctions/tea/bidders/bob", json!({"status": "barred"})).await;
    let settings = send(MODERATION, json!({"kind": "mute", "who": "eve", "minutes": 5})).await;
    let chat = json!(ChatBody::from(&ChatMessage {
        chat_epoch: 1,
        cseq: 1,
        from: Id::parse("sue").unwrap(),
        name: "Sue".into(),
        id: Id::parse("one").unwrap(),
        text: "Last call".into(),
        event: None,
        is_announcement: true,
        at_ms: 1,
    }));
    let stored = r#"{"at_ms":1,"chat_epoch":2,"cseq":3,"from":"a","name":"","text":"","loud":true,"gone_by":"b"}"#;
    let record = json!(ChatRecordBody::from(
        serde_json::from_str::<ChatRecord>(stored).unwrap()
    ));
    let session = json!({"token": "t", "user": {}, "refresh_token": "r"});
    let session = json!(SessionBody(serde_json::from_value(session).unwrap()));

    for field in RESPONSE_FIELDS {
        let body = match field.schema {
            "Auction" => &auction,
            "Bidder" => &bidders["items"][0],
            "Chat" => &chat,
            "ChatRecord" => &record,
            "ChatSettings" => &settings,
            "Session" => &session,
            // Unique viewers are counted in Redis, so router-live's tests check `came`.
            "ServerFrame" => continue,
            other => panic!("no example of {other}"),
        };
        assert!(!body[field.current].is_null(), "{field:?}: {body}");
        assert_eq!(body[field.old], body[field.current], "{field:?}: {body}");
    }
}

#[tokio::test]
async fn a_listed_request_field_has_the_effect_of_its_current_name() {
    let (kit, seller, _) = setup().await;
    let send = async |operation, body| call(&kit, &seller, operation, body).await;
    for field in REQUEST_FIELDS {
        let old = |value: Value| json!({field.old: value});
        match field.schema {
            "NewAuction" => {
                let (_, auction) = send("POST /api/v1/auctions", item_with("pot", old(json!("tea")))).await;
                assert_eq!(auction["relist_of"], "tea", "{auction}");
            }
            "AuctionEdit" => {
                let (_, draft) = send("POST /api/v1/auctions", item("cup")).await;
                let edit = item_with("cup", json!({field.old: "tea", "version": draft["version"]}));
                let (_, auction) = send("PUT /api/v1/auctions/cup", edit).await;
                assert_eq!(auction["relist_of"], "tea", "{auction}");
            }
            "BidderStatusRequest" => {
                let (_, bidders) = send("PUT /api/v1/auctions/tea/bidders/bob", old(json!("barred"))).await;
                assert_eq!(bidders["items"][0]["status"], "barred", "{bidders}");
            }
            "LayerChoice" => {
                let layer = "PUT /media/view-rows/layer";
                assert_eq!(send(layer, old(json!(360))).await.0, 204);
                let height_and_name = json!({field.old: 360, "name": "q"});
                assert_eq!(send(layer, height_and_name).await.0, 400, "the height is not ignored");
            }
            // Only a request that parses gets as far as the check of its token.
            "PushRequest" => assert_eq!(send("PUT /api/v1/me/push", old(json!("x"))).await.0, 401),
            "RefreshRequest" => {
                for operation in ["POST /api/v1/auth/refresh", "POST /api/v1/auth/sign-out"] {
                    assert_eq!(send(operation, old(json!("x"))).await.0, 401, "{operation}");
                }
            }
            other => panic!("no example of {other}"),
        }
    }
}

#[tokio::test]
async fn a_listed_variant_has_the_effect_of_its_current_name() {
    let (kit, seller, _) = setup().await;
    for &(_, tag, old, current) in REQUEST_VARIANTS {
        let (mut body, listed, expected) = match current {
            "ban_word" => (json!({"word": "spam", "is": true}), "/words/0", "spam"),
            "moderator" => (json!({"who": "m-hal", "is": true}), "/moderators/0", "m-hal"),
            "mute" => (json!({"who": "eve", "minutes": 5}), "/muted/0/who", "eve"),
            "latency" => {
                let mut socket = kit.authed_socket(&seller).await;
                socket.send(json!({tag: old, "legs": {"whole": 300}})).await;
                socket.send(json!({"t": "ping", "c": 1})).await;
                assert_eq!(socket.until(&["pong", "problem"]).await["t"], "pong");
                continue;
            }
            other => panic!("no example of {other}"),
        };
        body[tag] = json!(old);
        let (_, settings) = call(&kit, &seller, MODERATION, body).await;
        assert_eq!(settings.pointer(listed), Some(&json!(expected)), "{old}: {settings}");
    }
}

#[tokio::test]
async fn a_request_may_have_both_names_unless_their_values_differ() {
    let (kit, seller, _) = setup().await;
    // current name | old name | status
    let table = [
        (json!("tea"), json!("tea"), 201),
        (json!("tea"), Value::Null, 201),
        (Value::Null, json!("tea"), 201),
        (json!("tea"), json!("pot-0"), 422),
    ];
    for (n, (current, old, expected)) in table.into_iter().enumerate() {
        let body = item_with(&format!("pot-{n}"), json!({"relist_of": current, "again_of": old}));
        let (status, response) = call(&kit, &seller, "POST /api/v1/auctions", body).await;
        assert_eq!(status, expected, "{response}");
        assert!(status == 422 || response["relist_of"] == "tea", "{response}");
    }
}

#[tokio::test]
async fn a_removed_name_is_refused() {
    let (kit, _, operator) = setup().await;
    let changes = "POST /api/v1/admin/changes";
    #[rustfmt::skip]
    let table = [
        ("GET /api/v1/auctions/tea/goods", json!({}), "no_such_path"),
        ("POST /api/v1/auctions/tea/chat/orders", json!({"kind": "slow", "s": 5}), "no_such_path"),
        ("GET /api/v1/admin/shards/3/image", json!({}), "no_such_path"),
        (changes, json!({"change": {"kind": "go"}}), "invalid"),
        (changes, json!({"change": {"kind": "lift", "shard": 1, "node": 2}}), "invalid"),
        ("POST /api/v1/admin/shards/3/unsafe-recover", json!({"give_up_unreadable": true}), "invalid"),
    ];
    for (operation, body, code) in table {
        let (_, response) = call(&kit, &operator, operation, body).await;
        assert_eq!(response["code"], code, "{operation}: {response}");
    }
}

#[tokio::test]
async fn a_verdict_has_only_the_current_name_and_an_export_only_the_stored_one() {
    let (kit, _, _) = setup().await;
    let (_, verdict) = kit.bid("tea", &kit.guest("bidder").await, "one", 1_000).await;
    assert_eq!((&verdict["min_next_bid"], verdict.get("least")), (&json!(1_100), None));

    let (_, export) = kit.get("/api/v1/auctions/tea/export").await;
    let export = export.as_str().unwrap();
    assert!(export.contains("\"least\":1100"), "{export}");
    assert!(!export.contains("min_next_bid"), "{export}");
}
