//! The workload of a run: a seller, bidders over WebSocket and HTTP, readers and chatters.
//!
//! Each client is sequential, and records every operation just before sending it and just after parsing the response.
//! After an unknown outcome it continues under a new process id, and a bidder retries with the same idempotency key.
//! A `busy` refusal, or that of a site in maintenance, is a definite failure, after which a bidder waits and retries.
//! A refused connection is one too, after which a bidder tries the next node.
//! In a plan with regions, each bidder keeps one WebSocket to the edge of its region.

mod seller;
mod shared_state;

pub(crate) use seller::Seller;
pub(crate) use shared_state::SharedAuctions;

use super::{Plan, Recorder};
use anyhow::Result;
use client::{
    Api, ApiError, BidError, Role, SeededRng, Session, Socket, SocketEvent, SocketOptions,
    wire::{Auction, Verdict},
};
use judge::history::{Completion, Invocation};
use std::{sync::Arc, time::Duration};
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

/// Attempts per bid before the bidder gives up.
const MAX_ATTEMPTS: u32 = 4;
const BUSY: &str = "busy";
/// The codes of refusals that an edge sends before it handles a request. The history has all of them as `busy`.
const EARLY_REFUSALS: [&str; 2] = [BUSY, "awaiting_restore"];
/// Minimum and maximum pause after a `busy` refusal.
const BUSY_PAUSE_MS: [u64; 2] = [200, 1_000];
/// The same before trying the next node, as in the client library. Without it, an outage would fill the history.
const FAILOVER_PAUSE_MS: [u64; 2] = [20, 150];
/// After this long without an echo or a rejection, a chat message's outcome is unknown.
const CHAT_ECHO_TIMEOUT: Duration = Duration::from_secs(4);

/// The tasks of all clients.
pub(crate) struct Workload(JoinSet<()>);

impl Workload {
    /// Waits until every client has finished its last operation.
    pub(crate) async fn wait(mut self) {
        while self.0.join_next().await.is_some() {}
    }
}

/// Starts all clients.
pub(crate) async fn start(
    plan: &Plan,
    auctions: &Arc<SharedAuctions>,
    api: &Api,
    recorder: &Arc<Recorder>,
    seed: u64,
    stop: &CancellationToken,
) -> Result<Workload> {
    let mut tasks = JoinSet::new();
    let (workload, edges) = (&plan.workload, plan.nodes.client_nodes());
    for n in 0..workload.bidders + workload.readers + workload.chatters {
        let session = api.guest(&format!("p{n}"), Role::Bidder).await?;
        let edge = edges[n as usize % edges.len()];
        let client = Client {
            region: plan.regions.as_ref().and(plan.nodes.region_of(edge)).map(Into::into),
            p: recorder.new_process(),
            n: n as usize,
            api: api.with_token(&session.token),
            rng: SeededRng::new(seed).fork(n),
            session,
            auctions: auctions.clone(),
            recorder: recorder.clone(),
            plan: plan.clone(),
            stop: stop.clone(),
        };
        if n >= workload.bidders + workload.readers {
            tasks.spawn(client.chat());
        } else if n >= workload.bidders {
            tasks.spawn(client.read());
        } else {
            tasks.spawn(client.bid(n % 3 != 2 || plan.regions.is_some()));
        }
    }
    Ok(Workload(tasks))
}

/// How one attempt at a bid ended.
enum Attempt {
    Decided,
    Busy,
    Unsent,
    Unknown,
}

struct Client {
    p: u64,
    n: usize,
    region: Option<String>,
    api: Api,
    rng: SeededRng,
    session: Session,
    auctions: Arc<SharedAuctions>,
    recorder: Arc<Recorder>,
    plan: Plan,
    stop: CancellationToken,
}

impl Client {
    /// Waits for a random think time. Returns false once the workload is stopped.
    async fn think(&mut self) -> bool {
        let [min, max] = self.plan.workload.think_ms;
        let think_time = Duration::from_millis(self.rng.between(min, max));
        tokio::select! {
            () = self.stop.cancelled() => false,
            () = tokio::time::sleep(think_time) => true,
        }
    }

    fn socket(&mut self) -> (Socket, client::SocketEvents) {
        let mut nodes = self.api.nodes().to_vec();
        if self.region.is_some() {
            nodes = vec![nodes.swap_remove(self.n % nodes.len())];
        }
        Socket::open(SocketOptions {
            nodes,
            first: self.n,
            token: Some(self.session.token.clone()),
            // Short enough that some outcomes are unknown, which exercises retries.
            bid_patience: Duration::from_secs(4),
            seed: self.rng.next_u64(),
            ..SocketOptions::default()
        })
    }

    async fn bid(mut self, socket: bool) {
        let socket = socket.then(|| self.socket().0);
        while self.think().await {
            let Some(a) = self.auctions.pick(&mut self.rng, self.plan.workload.hot_percent) else {
                continue;
            };
            let least = self.auctions.min_bid(&a);
            // Some bids are too low and some raise by several increments, to exercise rejections and the rush rule.
            let raise = self.rng.below(4) * self.plan.rule.min_inc;
            let amt = if self.rng.chance(8) {
                least.saturating_sub(self.plan.rule.min_inc)
            } else {
                least + raise
            };
            let idem = self.rng.id("i-");
            for _ in 0..MAX_ATTEMPTS {
                let [min, max] = match self.attempt(&a, amt, &idem, socket.as_ref()).await {
                    Attempt::Decided => break,
                    Attempt::Busy => BUSY_PAUSE_MS,
                    Attempt::Unsent => FAILOVER_PAUSE_MS,
                    Attempt::Unknown => {
                        // The operation may still take effect, so its process id must not be reused.
                        self.p = self.recorder.new_process();
                        FAILOVER_PAUSE_MS
                    }
                };
                tokio::time::sleep(Duration::from_millis(self.rng.between(min, max))).await;
                self.n += 1;
                if self.stop.is_cancelled() {
                    break;
                }
            }
        }
    }

    /// Makes one attempt at a bid.
    async fn attempt(&mut self, a: &str, amt: u64, idem: &str, socket: Option<&Socket>) -> Attempt {
        let at = self.n % self.api.nodes().len();
        let node = if socket.is_some() { None } else { Some(at as u64 + 1) };
        let inv = Invocation {
            f: "bid".into(),
            a: a.into(),
            idem: Some(idem.into()),
            bidder: Some(self.session.user.id.clone()),
            amt: Some(amt),
            node,
            region: self.region.clone(),
            ..Invocation::default()
        };
        let pending = self.recorder.invoke(self.p, inv);
        let outcome = match socket {
            Some(socket) => match socket.bid(a, amt, idem).await {
                Ok(verdict) => Some(verdict_completion(&verdict)),
                Err(BidError::Refused(problem)) => Some(rejection(problem.code)),
                Err(BidError::Unknown | BidError::Closed | BidError::Full) => None,
            },
            None => match self.api.pinned(at).bid(a, amt, idem).await {
                Ok(verdict) => Some(verdict_completion(&verdict)),
                Err(ApiError::Refused(problem)) => Some(rejection(problem.code)),
                Err(error) if is_unsent(&error) => Some(rejection(Completion::UNSENT.into())),
                Err(error) => is_busy(&error).then(|| rejection(BUSY.into())),
            },
        };
        match outcome {
            Some(ret) => {
                self.auctions.observe_response(a, &ret);
                let attempt = match ret.code.as_deref() {
                    Some(BUSY) => Attempt::Busy,
                    Some(Completion::UNSENT) => Attempt::Unsent,
                    _ => Attempt::Decided,
                };
                self.recorder.complete(pending, Completion { node, ..ret });
                attempt
            }
            None => {
                self.recorder.complete(
                    pending,
                    Completion {
                        st: "unk".into(),
                        node,
                        ..Completion::default()
                    },
                );
                Attempt::Unknown
            }
        }
    }

    async fn read(mut self) {
        while self.think().await {
            let Some(a) = self.auctions.pick(&mut self.rng, 40) else {
                continue;
            };
            let at = self.rng.below(self.api.nodes().len() as u64) as usize;
            let node = Some(at as u64 + 1);
            let inv = Invocation {
                f: "read".into(),
                a: a.clone(),
                arg: Some("linear".into()),
                node,
                ..Invocation::default()
            };
            let pending = self.recorder.invoke(self.p, inv);
            match self.api.pinned(at).auction(&a).await {
                Ok(auction) => {
                    self.auctions.observe_snapshot(&auction);
                    self.recorder.complete(
                        pending,
                        Completion {
                            node,
                            ..read_completion(&auction)
                        },
                    );
                }
                Err(error) if is_unsent(&error) => {
                    let ret = rejection(Completion::UNSENT.into());
                    self.recorder.complete(pending, Completion { node, ..ret });
                }
                Err(error) if is_busy(&error) => {
                    let ret = rejection(BUSY.into());
                    self.recorder.complete(pending, Completion { node, ..ret });
                }
                Err(_) => {
                    self.recorder.complete(
                        pending,
                        Completion {
                            st: "unk".into(),
                            node,
                            ..Completion::default()
                        },
                    );
                    self.p = self.recorder.new_process();
                }
            }
        }
    }

    /// Sends chat messages to the hot auction, each after the previous one was echoed.
    async fn chat(mut self) {
        let (socket, mut notices) = self.socket();
        let mut a = self.auctions.hot();
        socket.join(&a).await;
        while self.think().await {
            let hot = self.auctions.hot();
            if hot != a {
                socket.leave(&a).await;
                socket.join(&hot).await;
                a = hot;
            }
            let idem = self.rng.id("c-");
            let bidder = Some(self.session.user.id.clone());
            let inv = Invocation {
                f: "chat".into(),
                a: a.clone(),
                idem: Some(idem.clone()),
                bidder,
                ..Invocation::default()
            };
            let pending = self.recorder.invoke(self.p, inv);
            socket.chat(&a, &idem, &format!("line {idem}")).await;
            let outcome = tokio::time::timeout(CHAT_ECHO_TIMEOUT, chat_outcome(&mut notices, &idem)).await;
            let ret = outcome.ok().flatten().unwrap_or_else(|| Completion {
                st: "unk".into(),
                ..Completion::default()
            });
            if ret.st == "unk" {
                self.p = self.recorder.new_process();
            }
            self.recorder.complete(pending, ret);
            // Pause for a realistic typing time.
            tokio::time::sleep(Duration::from_millis(self.rng.between(400, 900))).await;
        }
    }
}

/// Waits for a chat message's echo or rejection. After a problem that leaves the outcome open, the socket retries.
async fn chat_outcome(notices: &mut client::SocketEvents, idem: &str) -> Option<Completion> {
    loop {
        let (st, code) = match notices.recv().await? {
            SocketEvent::Chat { line, .. } if line.id == idem => ("ok", None),
            SocketEvent::Problem {
                id: Some(id), problem, ..
            } if id == idem && !problem.is_open() => ("fail", Some(problem.code)),
            _ => continue,
        };
        return Some(Completion {
            st: st.into(),
            code,
            ..Completion::default()
        });
    }
}

fn verdict_completion(verdict: &Verdict) -> Completion {
    let st = if verdict.ok { "ok" } else { "fail" };
    Completion {
        st: st.into(),
        seq: Some(verdict.seq).filter(|seq| *seq > 0),
        hi: Some(verdict.price),
        ldr: verdict.leader.clone(),
        ph: Some(verdict.phase.clone()),
        ct: Some(verdict.ct),
        dl: verdict.ends_at,
        h: Some(verdict.h.clone()).filter(|h| !h.is_empty()),
        dup: verdict.dup,
        code: verdict.code.clone(),
        ..Completion::default()
    }
}

/// Whether a pinned client's single attempt got one of `EARLY_REFUSALS`. The client reports every retryable problem
/// as an unknown outcome, with the problem's code first.
fn is_busy(error: &ApiError) -> bool {
    matches!(error, ApiError::Unknown(why) if why.split(' ').next().is_some_and(|code| EARLY_REFUSALS.contains(&code)))
}

/// Whether the connection for a pinned client's single attempt was refused. The client reports a transport error by its
/// `Debug` output.
fn is_unsent(error: &ApiError) -> bool {
    matches!(error, ApiError::Unknown(why) if why.starts_with("reqwest::Error") && why.contains("ConnectionRefused"))
}

fn rejection(code: String) -> Completion {
    Completion {
        st: "fail".into(),
        code: Some(code),
        ..Completion::default()
    }
}

fn read_completion(auction: &Auction) -> Completion {
    Completion {
        st: "ok".into(),
        seq: Some(auction.seq).filter(|seq| *seq > 0),
        hi: Some(auction.price),
        ldr: auction.leader.clone(),
        ph: Some(auction.phase.clone()),
        ct: Some(auction.ct),
        dl: auction.ends_at,
        h: Some(auction.h.clone()),
        ..Completion::default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use axum::{Json, Router, extract::Path, http::StatusCode, routing::get};
    use client::ApiOptions;
    use serde_json::json;

    #[tokio::test]
    async fn a_refused_connection_is_unsent_but_a_broken_one_is_not() {
        let socket = tokio::net::TcpSocket::new_v4().unwrap();
        socket.bind("127.0.0.1:0".parse().unwrap()).unwrap();
        let options = ApiOptions {
            nodes: vec![format!("http://{}", socket.local_addr().unwrap())],
            ..ApiOptions::default()
        };
        let api = Api::new(options).unwrap().pinned(0);
        let error = api.auction("lot").await.unwrap_err();
        assert!(is_unsent(&error), "{error}");

        let listener = socket.listen(1).unwrap();
        let hang_up = async { listener.accept().await.unwrap().0.readable().await.unwrap() };
        let (response, ()) = tokio::join!(api.auction("lot"), hang_up);
        assert!(!is_unsent(&response.unwrap_err()));
    }

    #[tokio::test]
    async fn only_an_early_refusal_is_a_definite_failure() {
        let refuse = async |Path(code): Path<String>| (StatusCode::SERVICE_UNAVAILABLE, Json(json!({ "code": code })));
        let routes = Router::new().route("/api/v1/auctions/{code}", get(refuse));
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let nodes = vec![format!("http://{}", listener.local_addr().unwrap())];
        tokio::spawn(axum::serve(listener, routes).into_future());
        for (code, is_definite) in [
            ("busy", true),
            ("awaiting_restore", true),
            ("unavailable", false),
            ("timeout", false),
        ] {
            let options = ApiOptions {
                nodes: nodes.clone(),
                ..ApiOptions::default()
            };
            let error = Api::new(options).unwrap().pinned(0).auction(code).await.unwrap_err();
            assert_eq!(is_busy(&error), is_definite, "{error}");
        }
    }
}
