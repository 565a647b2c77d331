//! A chat message that its sender repeats appears once, and the sender learns that it did.

use router_testkit::harness::{TestEdge, Ws};
use serde_json::json;

async fn say(socket: &mut Ws, id: &str) {
    socket
        .send(json!({"t": "chat", "a": "tea", "id": id, "text": "hello"}))
        .await;
}

async fn next_id(socket: &mut Ws) -> String {
    socket.until(&["chat"]).await["chat"]["id"].as_str().unwrap().into()
}

#[tokio::test]
async fn a_repeat_is_confirmed_and_appears_once_even_under_a_leader_without_the_history() {
    let kit = TestEdge::new().await;
    let (seller, ann) = (kit.guest("seller").await, kit.member("ann"));
    kit.live(&seller, "tea").await;
    let (mut sender, mut viewer) = (kit.authed_socket(&ann).await, kit.socket().await);
    viewer.join("tea").await;
    say(&mut sender, "first").await;
    assert_eq!(next_id(&mut viewer).await, "first");
    let posted = json!({"t": "posted", "a": "tea", "id": "first"});
    say(&mut sender, "first").await;
    assert_eq!(sender.next().await, posted);

    kit.fake.new_chat_epoch();
    say(&mut sender, "first").await;
    say(&mut sender, "second").await;
    assert_eq!(next_id(&mut viewer).await, "second");
    say(&mut sender, "first").await;
    assert_eq!(sender.next().await, posted);
}
