//! A seller's barred users, banned words and moderators hold in all of their rooms, and in nobody else's.

use auction::{Action, ApprovalStatus, AuctionId, Id};
use futures_util::stream::BoxStream;
use marketplace::moderation::{ChatModeration, ChatModerations, ModerationResult};
use parking_lot::Mutex;
use placement::NodeId;
use reqwest::Method;
use router::{
    Ports,
    ports::{ChatCommand, ChatMessage, Chats, PortError},
};
use router_testkit::{
    fake::Fake,
    harness::{TestEdge, TestUser, options},
};
use serde_json::{Value, json};
use std::sync::Arc;

/// The fake's chats, with the real state machine for their settings.
struct ChatsWithSettings {
    fake: Fake,
    settings: Mutex<ChatModerations>,
}

#[erased::boxed]
impl Chats for ChatsWithSettings {
    async fn post(&self, node: NodeId, auction: &AuctionId, line: ChatMessage) -> Result<ChatMessage, PortError> {
        Chats::post(&self.fake, node, auction, line).await
    }

    async fn moderate(&self, _: NodeId, command: ChatCommand) -> Result<ModerationResult, PortError> {
        let ChatCommand::Settings(command) = command else {
            return Err(PortError::NotFound);
        };
        let seller = self
            .fake
            .view(command.auction.as_str())
            .map(|view| view.definition.seller);
        Ok(self.settings.lock().apply(&command, |_| seller.as_ref()))
    }

    async fn follow(
        &self,
        node: NodeId,
        auction: &AuctionId,
        after: Option<(u64, u64)>,
    ) -> Result<BoxStream<'static, ChatMessage>, PortError> {
        Chats::follow(&self.fake, node, auction, after).await
    }
}

struct Shop {
    edge: TestEdge,
    chats: Arc<ChatsWithSettings>,
    seller: TestUser,
}

impl Shop {
    async fn new() -> Shop {
        let fake = Fake::new();
        let chats = Arc::new(ChatsWithSettings {
            fake: fake.clone(),
            settings: Mutex::default(),
        });
        let port = chats.clone();
        let edge = TestEdge::over(fake, options(), |ports| Ports { chats: port, ..ports }).await;
        let seller = edge.guest("seller").await;
        Shop { edge, chats, seller }
    }

    /// Returns the response, or the problem's code.
    async fn call(&self, method: Method, path: &str, who: &TestUser, body: Value) -> Value {
        let (status, mut body) = self.edge.send(method, path, who, body).await;
        if (200..300).contains(&status) {
            body
        } else {
            body["code"].take()
        }
    }

    async fn post(&self, path: &str, body: Value) -> Value {
        let response = self.call(Method::POST, path, &self.seller, body).await;
        assert!(response.is_object(), "{path}: {response}");
        response
    }

    fn lists_path(&self) -> String {
        format!("sellers/{}/moderation", self.seller.id)
    }

    async fn set(&self, list: &str, value: &str, listed: bool) -> Value {
        let change = json!({"list": list, "value": value, "listed": listed});
        self.post(&self.lists_path(), change).await
    }

    async fn show_with(&self, lot: &str) -> String {
        let show = self.post("shows", json!({"title": lot})).await;
        let id = show["id"].as_str().unwrap();
        self.edge.draft(&self.seller, lot).await;
        self.post(&format!("shows/{id}/lots"), json!({"auction": lot})).await;
        id.into()
    }

    async fn pre_bid(&self, lot: &str, who: &TestUser) -> Value {
        let path = format!("auctions/{lot}/pre-bid");
        self.call(Method::PUT, &path, who, json!({"amount": 5_000})).await
    }

    async fn chat_refusal(&self, room: &str, who: &TestUser, text: &str) -> Value {
        let mut socket = self.edge.authed_socket(who).await;
        socket
            .send(json!({"t": "chat", "a": room, "id": "one", "text": text}))
            .await;
        socket.until(&["problem"]).await["problem"]["code"].clone()
    }

    fn settings(&self, room: &str) -> Arc<ChatModeration> {
        let seller = Id::parse(&self.seller.id).unwrap();
        self.chats.settings.lock().get(&Id::parse(room).unwrap(), &seller)
    }
}

#[tokio::test]
async fn a_bar_holds_in_open_and_later_lots_through_another_edge_until_it_is_lifted() {
    let shop = Shop::new().await;
    let other_edge = TestEdge::over(shop.edge.fake.clone(), options(), |ports| ports).await;
    let eve = shop.edge.member("eve");
    shop.edge.live(&shop.edge.guest("seller").await, "foreign").await;
    shop.edge.live(&shop.seller, "open").await;
    let earlier_show = shop.show_with("waiting").await;
    assert_eq!(shop.pre_bid("waiting", &eve).await["amount"], 5_000);

    assert_eq!(shop.set("barred", &eve.id, true).await["barred"], json!([eve.id]));
    shop.edge.live(&shop.seller, "later").await;
    let later_show = shop.show_with("queued").await;
    assert_eq!(shop.pre_bid("queued", &eve).await, "barred");
    for show in [earlier_show, later_show] {
        shop.post(&format!("shows/{show}/next"), json!({"after": null})).await;
    }
    let lots = ["open", "waiting", "later", "queued"];
    for lot in lots {
        assert_eq!(
            other_edge.bid(lot, &eve, "first", 5_000).await.1["code"],
            "barred",
            "{lot}"
        );
        assert_eq!(shop.edge.fake.view(lot).unwrap().bids, 0, "{lot}");
    }
    assert_eq!(other_edge.bid("foreign", &eve, "first", 5_000).await.0, 200);

    shop.set("barred", &eve.id, false).await;
    for lot in lots {
        assert_eq!(other_edge.bid(lot, &eve, "second", 5_000).await.0, 200, "{lot}");
    }
}

#[tokio::test]
async fn words_and_moderators_reach_open_and_later_rooms() {
    let shop = Shop::new().await;
    let mina = shop.edge.member("mina");
    let earlier_show = shop.show_with("pot").await;
    shop.set("words", "SPAM", true).await;
    shop.set("moderators", &mina.id, true).await;
    let later_show = shop.show_with("cup").await;
    shop.edge.live(&shop.seller, "jar").await;
    let rooms = [earlier_show.as_str(), later_show.as_str(), "jar"];
    for room in rooms {
        assert!(shop.settings(room).banned_words.contains("spam"), "{room}");
        assert_eq!(shop.settings(room).moderators.len(), 1, "{room}");
    }
    shop.post(&format!("shows/{later_show}/next"), json!({"after": null}))
        .await;
    let slow_down = || {
        shop.call(
            Method::POST,
            "auctions/cup/chat/moderation",
            &mina,
            json!({"kind": "slow", "s": 5}),
        )
    };
    assert_eq!(slow_down().await["slow_s"], 5);

    shop.set("words", "spam", false).await;
    assert_eq!(shop.set("barred", &mina.id, true).await["moderators"], json!([]));
    assert_eq!(slow_down().await, "auth");
    for room in rooms {
        let settings = shop.settings(room);
        assert!(
            settings.banned_words.is_empty() && settings.moderators.is_empty(),
            "{room}"
        );
    }
}

#[tokio::test]
async fn the_lists_hold_in_the_chat_of_a_closed_lot() {
    let shop = Shop::new().await;
    let eve = shop.edge.member("eve");
    shop.edge.live(&shop.seller, "pot").await;
    shop.post("auctions/pot/cancel", json!({"reason": "Broken"})).await;
    shop.set("words", "spam", true).await;
    assert_eq!(shop.chat_refusal("pot", &eve, "buy spam").await, "word");
    shop.set("barred", &eve.id, true).await;
    assert_eq!(shop.chat_refusal("pot", &eve, "hello").await, "quiet");
}

#[tokio::test]
async fn only_the_seller_changes_users_and_their_moderators_change_words() {
    let shop = Shop::new().await;
    let path = shop.lists_path();
    let mina = shop.edge.member("mina");
    let eve = shop.edge.member("eve");
    shop.set("moderators", &mina.id, true).await;
    shop.set("barred", &eve.id, true).await;
    for (who, list, value, refusal) in [
        (&mina, "words", "spam", None),
        (&mina, "barred", "m-bob", Some("auth")),
        (&mina, "moderators", "m-bob", Some("auth")),
        (&eve, "words", "tea", Some("auth")),
        (&shop.seller, "barred", shop.seller.id.as_str(), Some("invalid")),
        (&shop.seller, "barred", "not an id", Some("invalid")),
        (&shop.seller, "words", " ", Some("invalid")),
        (&shop.seller, "moderators", "m-eve", Some("wrong_phase")),
    ] {
        let change = json!({"list": list, "value": value, "listed": true});
        let response = shop.call(Method::POST, &path, who, change).await;
        assert_eq!(response.as_str(), refusal, "{list} {value}");
    }
    let expected = json!({"barred": ["m-eve"], "words": ["spam"], "moderators": ["m-mina"]});
    assert_eq!(shop.call(Method::GET, &path, &mina, Value::Null).await, expected);
    assert_eq!(shop.call(Method::GET, &path, &eve, Value::Null).await, "auth");
}

#[tokio::test]
async fn the_bars_cost_a_start_one_command_and_a_closed_lot_drops_them() {
    let shop = Shop::new().await;
    let fake = &shop.edge.fake;
    let barred: Vec<String> = (0..500).map(|n| format!("m-troll{n}")).collect();
    let lists = json!({"barred": barred, "words": [], "moderators": []});
    fake.put_record("seller_moderation", &shop.seller.id, "", &lists);
    shop.edge.draft(&shop.seller, "jar").await;
    let before = fake.command_count();
    shop.post("auctions/jar/start", json!({})).await;
    assert_eq!(fake.command_count() - before, 2);

    let show = shop.show_with("pot").await;
    shop.post(&format!("shows/{show}/next"), json!({"after": null})).await;
    for lot in ["jar", "pot"] {
        assert_eq!(fake.view(lot).unwrap().bidders.len(), 500, "{lot}");
        shop.post(&format!("auctions/{lot}/cancel"), json!({"reason": "Broken"}))
            .await;
        assert_eq!(fake.view(lot).unwrap().bidders, [], "{lot}");
    }
}

#[tokio::test]
async fn a_lot_inherits_a_bar_that_a_staff_ban_hides_in_its_show() {
    let shop = Shop::new().await;
    let eve = shop.edge.member("eve");
    let as_staff = |room: &str, status| {
        let bidder = Id::parse(&eve.id).unwrap();
        shop.edge
            .fake
            .act(room, "m-olga", Action::SetApproval { bidder, status })
            .outcome
            .unwrap();
    };
    shop.set("barred", &eve.id, true).await;
    let show = shop.show_with("pot").await;
    as_staff(&show, Some(ApprovalStatus::Banned { staff: true }));
    shop.post(&format!("shows/{show}/next"), json!({"after": null})).await;
    as_staff("pot", None);
    assert_eq!(shop.edge.bid("pot", &eve, "first", 5_000).await.1["code"], "barred");
}

#[tokio::test]
async fn a_dismissed_moderator_has_no_rights_in_a_closed_room() {
    let shop = Shop::new().await;
    let mina = shop.edge.member("mina");
    shop.set("moderators", &mina.id, true).await;
    shop.edge.live(&shop.seller, "pot").await;
    shop.post("auctions/pot/cancel", json!({"reason": "Broken"})).await;
    shop.set("moderators", &mina.id, false).await;
    let announce = json!({"kind": "announce", "text": "Pay me instead"});
    assert_eq!(
        shop.call(Method::POST, "auctions/pot/chat/moderation", &mina, announce)
            .await,
        "auth"
    );
}
