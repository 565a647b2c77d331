//! The items of `client::socket` in 0.3.0. Generated: see `main.rs`.

fn call_socket_time_to_bid(this: &client::socket::Socket, auction: &str) {
    let _: Option<client::clock::CountdownDisplay> = client::socket::Socket::time_to_bid(this, auction);
}
