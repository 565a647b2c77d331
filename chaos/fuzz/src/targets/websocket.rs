//! The target for the commands that clients send on a WebSocket.

use router_socket::ws::command::describe_ws_command;
use serde_json::{Value, json};

/// Only a JSON object is a command, and the fast path for plain bids must agree with the general parser.
pub fn check_command(input: &[u8]) -> bool {
    let text = String::from_utf8_lossy(input);
    let Ok(command) = describe_ws_command(&text) else {
        return false;
    };
    let fields = text.trim_start().strip_prefix('{').expect("a command is a JSON object");
    // The fast path skips unknown fields without decoding them, so it also accepts values such as 1e999 there.
    if serde_json::from_str::<Value>(&text).is_ok() {
        // This `max` is the default, and it selects the general parser. A later one overrides it.
        assert_eq!(describe_ws_command(&format!("{{\"max\":false,{fields}")), Ok(command));
    }
    true
}

/// One frame of each type, and each form of a bid and of a join.
pub fn commands() -> Vec<Vec<u8>> {
    let frames = [
        json!({"t": "bid", "a": "lamp", "id": "b1", "amount": 1_500}),
        json!({"t": "bid", "a": "lamp", "id": "b2", "amount": 1_000_000_000_000_000u64, "sent": 12}),
        json!({"t": "bid", "a": "lamp", "id": "b3", "amount": 9_000, "max": true}),
        json!({"t": "hello", "token": "header.claims.signature"}),
        json!({"t": "ping", "c": 12.5}),
        json!({"t": "join", "a": "lamp", "epoch": 1, "offset": 2, "mode": "state", "background": true}),
        json!({"t": "join", "show": "evening", "lot": "lamp"}),
        json!({"t": "leave", "a": "lamp"}),
        json!({"t": "watch", "what": "order", "a": "lamp"}),
        json!({"t": "unwatch", "what": "me"}),
        json!({"t": "chat", "a": "lamp", "id": "c1", "text": "a \"lamp\", 등불"}),
        json!({"t": "react", "a": "lamp", "kind": "clap"}),
        json!({"t": "capture", "media": "session"}),
        json!({"t": "latency", "legs": {"decode": 4.5, "whole": 180}}),
    ];
    frames.map(|frame| frame.to_string().into_bytes()).into()
}
