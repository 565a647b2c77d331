//! Only moderators see the list of muted users, and only staff moderation is audited.

use auction::{AuctionId, Id, Rights};
use futures_util::{
    StreamExt,
    stream::{self, BoxStream},
};
use marketplace::moderation::{ChatModerations, ModerationCommand, ModerationResult};
use parking_lot::Mutex;
use placement::NodeId;
use reqwest::Method;
use router::{
    Ports,
    ports::{ChatCommand, ChatEvent, ChatMessage, Chats, PortError},
};
use router_testkit::{
    harness::{TestEdge, options},
    staff::audit_log,
};
use serde_json::{Value, json};
use std::sync::{Arc, OnceLock};

/// A Unix time in the future.
const LATER_MS: u64 = 1 << 42;

/// A chat without messages, backed by the real moderation state machine.
#[derive(Default)]
struct EmptyChat {
    seller: OnceLock<Id>,
    houses: Mutex<ChatModerations>,
    now_ms: Mutex<u64>,
}

#[erased::boxed]
impl Chats for EmptyChat {
    async fn post(&self, _node: NodeId, _auction: &AuctionId, _line: ChatMessage) -> Result<ChatMessage, PortError> {
        Err(PortError::NotFound)
    }

    async fn moderate(&self, _node: NodeId, order: ChatCommand) -> Result<ModerationResult, PortError> {
        let ChatCommand::Settings(ask) = order else {
            return Err(PortError::NotFound);
        };
        let now_ms = *self.now_ms.lock();
        let ask = ModerationCommand { now_ms, ..ask };
        Ok(self.houses.lock().apply(&ask, |_| self.seller.get()))
    }

    async fn follow(
        &self,
        _node: NodeId,
        auction: &AuctionId,
        _after: Option<(u64, u64)>,
    ) -> Result<BoxStream<'static, ChatMessage>, PortError> {
        let seller = self.seller.get().ok_or(PortError::NotFound)?;
        let house = self.houses.lock().get(auction, seller);
        let rules = ChatMessage {
            chat_epoch: 0,
            cseq: 0,
            from: seller.clone(),
            name: String::new(),
            id: seller.clone(),
            text: String::new(),
            event: Some(ChatEvent::Settings(house)),
            is_announcement: false,
            at_ms: 0,
        };
        Ok(stream::iter([rules]).chain(stream::pending()).boxed())
    }
}

#[tokio::test]
async fn moderators_see_and_unmute_muted_users() {
    let chat = Arc::new(EmptyChat::default());
    let chats = chat.clone();
    let kit = TestEdge::with_ports(options(), |ports| Ports { chats, ..ports }).await;
    let (seller, ann) = (kit.guest("seller").await, kit.guest("bidder").await);
    chat.seller.set(Id::parse(&seller.id).unwrap()).unwrap();
    kit.live(&seller, "tea").await;
    let path = "/api/v1/auctions/tea/chat/moderation";
    let eve = json!([{"who": "eve", "until_ms": LATER_MS + 600_000}]);
    // time | user | minutes | muted users afterwards
    for (now_ms, who, minutes, silenced) in [
        (LATER_MS, "eve", 10, &eve),
        (0, "bob-long-ago", 10, &eve),
        (LATER_MS, "eve", 0, &json!([])),
    ] {
        *chat.now_ms.lock() = now_ms;
        let order = json!({"kind": "mute", "who": who, "minutes": minutes});
        for (method, body) in [(Method::POST, order), (Method::GET, Value::Null)] {
            let (status, response) = kit.call(method, path, Some(&seller), body).await;
            assert_eq!(
                (status.as_u16(), &response["muted"]),
                (200, silenced),
                "{who}: {response}"
            );
        }
    }
    let (status, refused) = kit.call(Method::GET, path, Some(&ann), Value::Null).await;
    assert_eq!(status.as_u16(), 403, "{refused}");
    let mut viewer = kit.authed_socket(&ann).await;
    viewer.join("tea").await;
    let response = viewer.until(&["house"]).await;
    for name in ["muted", "quiet"] {
        assert_eq!(response["house"].get(name), None, "{response}");
    }

    let (moderator, slow) = (kit.staff("mo", Rights::MODERATOR), json!({"kind": "slow", "s": 5}));
    assert_eq!(kit.call(Method::POST, path, Some(&moderator), slow).await.0, 200);
    assert_eq!(
        audit_log(&kit, "").await,
        ["mo: Set slow mode to 5 s in the chat of tea"]
    );
}
