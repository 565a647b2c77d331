//! The items of `client::bots` in 0.4.0. Generated: see `main.rs`.

fn call_watcher_new(socket: client::socket::Socket, events: client::socket::SocketEvents, auction: String) {
    let _: client::bots::Watcher = client::bots::Watcher::new(socket, events, auction);
}
