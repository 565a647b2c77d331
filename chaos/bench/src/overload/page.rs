//! A whole load of the room page, with its socket and its HTTP requests.

use super::{
    http::{Http, Request},
    retry::{Failure, JOIN_PATIENCE, Requests, Retry},
    socket::PageSocket,
};
use crate::page_load::is_expected_error;
use futures_util::future::try_join_all;
use harness::process::raise_open_file_limit;
use std::{
    cell::Cell,
    time::{Duration, Instant},
};

/// Clients of the closed loop.
const CLIENTS: usize = 32;

/// Gives a search of auctions a cache key of its own, with a lower time bound that excludes nothing.
pub(crate) fn uncached(path: &str, n: u64) -> String {
    if path.contains("search?") {
        format!("{path}&from_ms={n}")
    } else {
        path.to_owned()
    }
}

/// The viewer leaves as soon as the room is complete, so that the audience does not grow with the goodput.
pub(super) async fn load(
    http: &Http,
    node: usize,
    token: &str,
    auction: &str,
    requests: &mut Requests,
) -> Result<(), Failure> {
    let enter = || async move {
        let mut socket = PageSocket::open(http, node, token).await?;
        let ids = socket.load_room(auction).await?;
        Ok((socket, ids))
    };
    let (socket, ids) = requests.send_within(JOIN_PATIENCE, enter).await?;
    for planned in &socket.page.requests {
        let path = planned
            .path
            .trim_start_matches("/api/v1/")
            .replace("{auction}", auction);
        let path = path.replace("{seller}", &ids.seller).replace("{user}", &ids.user);
        let request = Request::get(&path, if planned.has_token { token } else { "" });
        let request = request.with_cookie(socket.cookie.as_deref());
        match Box::pin(requests.send(|| http.send(node, &request))).await {
            Err(failure) if failure.status().is_some_and(|status| is_expected_error(&path, status)) => {}
            result => result?,
        }
    }
    Ok(())
}

/// Loads the page in a closed loop, as each user in turn, and returns the number of complete loads.
pub(crate) async fn load_for(
    urls: &[String],
    tokens: &[&str],
    auction: &str,
    duration: Duration,
) -> anyhow::Result<u64> {
    let http = &Http::new(urls, raise_open_file_limit()?)?;
    let started = &Cell::new(0_usize);
    let deadline = Instant::now() + duration;
    let client = |_| async move {
        let mut completed = 0_u64;
        while Instant::now() < deadline {
            let n = started.replace(started.get() + 1);
            let mut requests = Requests::new(Retry::LikePage);
            match Box::pin(load(http, n, tokens[n % tokens.len()], auction, &mut requests)).await {
                Ok(()) => completed += 1,
                Err(Failure::Refused(_) | Failure::TimedOut) => {}
                Err(failure) => return Err(failure),
            }
        }
        Ok(completed)
    };
    let completed: u64 = try_join_all((0..CLIENTS).map(client)).await?.into_iter().sum();
    anyhow::ensure!(completed > 0, "no page load completed");
    Ok(completed)
}
