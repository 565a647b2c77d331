//! The items of `client::socket` in 0.2.0. Generated: see `main.rs`.

fn variant_notice_chat(value: client::socket::Notice) {
    if let client::socket::Notice::Chat { a, line, at, .. } = &value {
        let _: String = *a;
        let _: client::wire::ChatMessage = *line;
        let _: std::time::Instant = *at;
    }
}

fn alias_notices(value: client::socket::Notices) -> client::socket::SocketEvents {
    value
}

fn call_socket_open(options: client::socket::SocketOptions) {
    let _: (client::socket::Socket, client::socket::SocketEvents) = client::socket::Socket::open(options);
}

async fn call_socket_join_state(this: &client::socket::Socket, auction: &str, from: Option<client::socket::Position>) {
    let _: () = crate::send(client::socket::Socket::join_state(this, auction, from)).await;
}

async fn call_socket_join_show(this: &client::socket::Socket, show: &str) {
    let _: tokio::sync::watch::Receiver<Option<client::api::Show>> =
        crate::send(client::socket::Socket::join_show(this, show)).await;
}

fn alias_socket_events(value: client::socket::SocketEvents) -> tokio::sync::mpsc::Receiver<client::socket::Notice> {
    value
}
