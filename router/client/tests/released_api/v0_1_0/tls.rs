//! The items of `client::tls` in 0.1.0. Generated: see `main.rs`.

fn call_http() {
    let _: reqwest::ClientBuilder = client::tls::http();
}

fn call_ready() {
    let _: () = client::tls::ready();
}
