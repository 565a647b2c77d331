//! The model's clients (bidders, readers, viewers, an operator, chatters) and the handling of their requests.

use super::{AUCTIONS, MS, Model, SHARDS, Step, WORKLOAD_END, service};
use crate::mutation::Mutant;
use judge::history::{Completion, Invocation, Nanos, Record, Subscription, ViewerEvent};

/// A sequential client. It keeps its process id until an outcome is unknown.
pub(super) struct Client {
    name: String,
    /// A bid with an unknown outcome, to be retried by this process.
    retry: Option<Invocation>,
}

/// A request in flight.
pub(super) struct Request {
    inv: Invocation,
    a: usize,
}

/// A viewer of one auction.
pub(super) struct Viewer {
    p: u64,
    a: usize,
    sub: Option<u64>,
    seen: u64,
    /// Delivery time of the last event sent to it, which keeps delivery in order.
    last_delivery: Nanos,
}

impl Model {
    pub(super) fn client(&mut self, retry: Option<(String, Invocation)>) -> u64 {
        self.processes += 1;
        let (name, retry) = retry.map_or_else(
            || (format!("kim-{}", self.processes), None),
            |(name, inv)| (name, Some(inv)),
        );
        self.clients.insert(self.processes, Client { name, retry });
        self.processes
    }

    pub(super) fn viewer(&mut self, a: usize) {
        self.processes += 1;
        let viewer = self.viewers.len();
        self.viewers.push(Viewer {
            p: self.processes,
            a,
            sub: None,
            seen: 0,
            last_delivery: 0,
        });
        let first = self.rng.below(2_000) as Nanos * MS;
        self.at(first, Step::Connect(viewer));
        for n in 1..=3 {
            let t = first + n * 2_500 * MS + self.jitter(0, 500_000);
            self.at(t, Step::Disconnect(viewer));
            self.at(t + 30 * MS, Step::Connect(viewer));
        }
    }

    pub(super) fn next_op(&mut self, p: u64) {
        let Some(client) = self.clients.get_mut(&p) else { return };
        if self.now > WORKLOAD_END {
            return;
        }
        let (name, retry) = (client.name.clone(), client.retry.take());
        // Auction 0 is hot and gets almost half of the operations.
        let a = if self.rng.chance(45) {
            0
        } else {
            self.rng.below(AUCTIONS as u64) as usize
        };
        self.ops += 1;
        let op = self.ops;
        let inv = match retry {
            Some(inv) => Invocation {
                t: self.now,
                p,
                op,
                ..inv
            },
            None if self.rng.chance(15) => Invocation {
                t: self.now,
                p,
                op,
                f: "read".into(),
                a: service::name(a),
                arg: Some("linear".into()),
                ..Invocation::default()
            },
            None => {
                let over = self.rng.below(4) * 10;
                let low = self.rng.chance(10);
                let amt = if low {
                    self.service.get(a).price
                } else {
                    self.service.min_bid(a) + over
                };
                let idem = Some(self.rng.id("i-"));
                Invocation {
                    t: self.now,
                    p,
                    op,
                    f: "bid".into(),
                    a: service::name(a),
                    idem,
                    bidder: Some(name),
                    amt: Some(amt),
                    ..Invocation::default()
                }
            }
        };
        let a = inv.a.trim_start_matches("lot-").parse().unwrap_or(a);
        self.records.push(Record::Invocation(inv.clone()));
        self.inject_second_op(&inv);
        let request = Box::new(Request { inv, a });
        let t = self.now + self.jitter(200, 3_000);
        self.at(t, Step::Arrive(request));
    }

    /// The mutant in which a process starts an operation before the previous one completes.
    fn inject_second_op(&mut self, inv: &Invocation) {
        if !self.inject(Mutant::TwoInFlight, inv.op > 500) {
            return;
        }
        self.ops += 1;
        let (p, op) = (inv.p, self.ops);
        let (called, done) = (self.now + 1, self.now + 2);
        let (f, a) = ("read".into(), inv.a.clone());
        self.records.push(Record::Invocation(Invocation {
            t: called,
            p,
            op,
            f,
            a,
            ..Invocation::default()
        }));
        self.records.push(Record::Completion(Completion {
            t: done,
            p,
            op,
            st: "ok".into(),
            ..Completion::default()
        }));
    }

    pub(super) fn arrive(&mut self, request: Box<Request>) {
        let hangs = self.mutant == Mutant::BidsHang && request.inv.f == "bid" && self.now > 9_900 * MS;
        if self.fault.is_some() || hangs {
            let t = self.now + 400 * MS;
            return self.at(t, Step::Timeout(request));
        }
        self.timers(request.a);
        let ct = self.service.clock(request.a, self.now);
        let mut ret = if request.inv.f == "bid" {
            self.evaluate_bid(&request, ct)
        } else {
            self.read(&request)
        };
        (ret.p, ret.op) = (request.inv.p, request.inv.op);
        // Some responses are lost.
        if self.rng.chance(1) {
            let t = self.now + 300 * MS;
            return self.at(t, Step::Timeout(request));
        }
        let mut t = self.now + self.jitter(1_000, 8_000);
        if self.mutant == Mutant::LongSilence && (14_100..17_500).contains(&(t / MS + 7_000)) {
            t = 10_500 * MS + self.jitter(0, 5_000);
        }
        // Delay only the hot auction's neighbours, and only after the faults, near which C14 does not check.
        let is_neighbour = request.a != 0 && service::shard(request.a, SHARDS) == service::shard(0, SHARDS);
        if self.mutant == Mutant::NoisyNeighbour && is_neighbour && (11_000 * MS..11_400 * MS).contains(&self.now) {
            t += 300 * MS;
        }
        self.at(t, Step::Respond(request, Box::new(ret)));
    }

    /// A response that describes version `seq`.
    fn version(&self, a: usize, seq: u64) -> Completion {
        let log = &self.service.log(a)[..seq as usize];
        let bid = log.iter().rev().find(|log| log.ty == "bid");
        let last = log.last();
        let closed = log.iter().any(|log| log.ty == "close");
        Completion {
            seq: Some(seq),
            hi: Some(bid.and_then(|log| log.amt).unwrap_or(1_000)),
            ldr: bid.map(|log| log.bidder.clone()),
            ph: Some(if closed { "closed".into() } else { "live".into() }),
            ct: last.map(|log| log.ct),
            dl: last.map(|log| log.dl),
            h: last.map(|log| log.h.clone()),
            ..Completion::default()
        }
    }

    fn read(&mut self, request: &Request) -> Completion {
        let a = request.a;
        let mut seq = self.service.seq(a);
        if self.inject(Mutant::StaleRead, seq > 60 && self.is_superseded(a, seq - 40)) {
            seq -= 40;
        }
        let mut ret = self.version(a, seq);
        if self.inject(Mutant::WrongContent, self.service.bidders(a) > 0) {
            ret.hi = ret.hi.map(|hi| hi + 1);
        }
        Completion { st: "ok".into(), ..ret }
    }

    /// Whether the version after `seq` is old enough for all clients to have observed it.
    fn is_superseded(&self, a: usize, seq: u64) -> bool {
        let next = self.service.log(a).get(seq as usize);
        next.is_some_and(|log| log.ct + 60 < self.service.clock(a, self.now))
    }

    fn evaluate_bid(&mut self, request: &Request, ct: u64) -> Completion {
        let (a, seq) = (request.a, self.service.seq(request.a));
        let (bidder, idem) = (
            request.inv.bidder.clone().unwrap_or_default(),
            request.inv.idem.clone().unwrap_or_default(),
        );
        let amt = request.inv.amt.unwrap_or(0);
        if let Some(known) = self.service.get(a).known.get(&(bidder.clone(), idem)).copied() {
            return self.handle_duplicate(request, ct, known);
        }
        let leads = self.service.get(a).leader.as_ref() == Some(&bidder);
        let rejection = match self.service.phase(a) {
            _ if seq == 0 => Some("not_open"),
            "closed" => Some("closed"),
            "paused" => Some("paused"),
            _ if leads => Some("leading"),
            _ if amt < self.service.min_bid(a) => Some("low"),
            _ => None,
        };
        let price = self.service.get(a).price;
        let low = rejection == Some("low") && amt == price;
        let late = self.mutant == Mutant::LateAccepted && ct > self.service.get(a).dl && self.service.get(a).open;
        match rejection {
            Some("closed") if self.inject(Mutant::BidAfterClose, a > 4 && amt >= self.service.min_bid(a)) => {
                self.accept(request, ct, 0)
            }
            Some(_) if low && self.inject(Mutant::LowAccepted, true) => self.accept(request, ct, 0),
            Some(code) => {
                let stale = code == "leading" && seq > 60 && self.is_superseded(a, seq - 40);
                let seq = if self.inject(Mutant::StaleRejection, stale) {
                    seq - 40
                } else {
                    seq
                };
                let version = if seq == 0 {
                    Completion {
                        seq: Some(0),
                        ..Completion::default()
                    }
                } else {
                    self.version(a, seq)
                };
                Completion {
                    st: "fail".into(),
                    code: Some(code.into()),
                    ..version
                }
            }
            None if late => {
                self.triggered = true;
                self.accept(request, ct, 3_000)
            }
            None if self.inject(Mutant::RejectedApplied, seq > 20) => {
                self.accept(request, ct, 0);
                Completion {
                    st: "fail".into(),
                    code: Some("rate".into()),
                    ..Completion::default()
                }
            }
            None if self.inject(Mutant::LostAck, seq > 20) => self.ack_without_logging(request, ct),
            None if self.inject(Mutant::FalseLow, seq > 20) => self.reject_low(request, seq),
            None => self.accept_maybe_wrongly(request, ct),
        }
    }

    /// A reused idempotency key gets its original verdict, or `dup_body` if the amount differs.
    fn handle_duplicate(&mut self, request: &Request, ct: u64, (before, made): (u64, u64)) -> Completion {
        let (a, seq) = (request.a, self.service.seq(request.a));
        let (bidder, amt) = (
            request.inv.bidder.clone().unwrap_or_default(),
            request.inv.amt.unwrap_or(0),
        );
        let open = self.service.phase(a) == "live" && self.service.get(a).leader.as_ref() != Some(&bidder);
        if before == amt && self.inject(Mutant::AppliedTwice, open) {
            return self.accept(request, ct, 0);
        }
        if before != amt && self.inject(Mutant::OtherBody, open && amt >= self.service.min_bid(a)) {
            return self.accept(request, ct, 0);
        }
        let code = (before != amt).then(|| "dup_body".to_owned());
        let st = if code.is_some() { "fail" } else { "ok" };
        let seq = if code.is_some() { seq } else { made };
        Completion {
            st: st.into(),
            code,
            dup: before == amt,
            ..self.version(a, seq)
        }
    }

    /// Acknowledges a bid without logging it.
    fn ack_without_logging(&self, request: &Request, ct: u64) -> Completion {
        Completion {
            st: "ok".into(),
            seq: Some(self.service.seq(request.a) + 1),
            hi: request.inv.amt,
            ldr: request.inv.bidder.clone(),
            ph: Some("live".into()),
            ct: Some(ct),
            dl: Some(self.service.get(request.a).dl),
            h: Some("ab".repeat(32)),
            ..Completion::default()
        }
    }

    fn accept_maybe_wrongly(&mut self, request: &Request, ct: u64) -> Completion {
        let (a, seq) = (request.a, self.service.seq(request.a));
        let condition = seq > 20;
        self.service.corrupt_next_hash = self.inject(Mutant::HashMismatch, condition);
        if self.inject(Mutant::Phantom, condition) {
            let amt = self.service.min_bid(a).max(request.inv.amt.unwrap_or(0));
            let seq = self.service.bid(a, ct, ("ghost", "i-ghost", amt), 0);
            self.broadcast(a, seq);
            return self.reject_low(request, seq);
        }
        let last = self.service.log(a).last().map_or(0, |log| log.ct);
        let back = if self.inject(Mutant::TimestampBack, condition && last + 3 > ct) {
            ct - last + 7
        } else {
            0
        };
        let rise = self.inject(Mutant::DeadlineRise, condition);
        let short = self.inject(Mutant::CutOffByOne, condition);
        let mut ret = self.accept(request, ct - back, i64::from(rise) * 5_000 + i64::from(short));
        if self.inject(Mutant::WrongAck, condition) {
            ret.ct = ret.ct.map(|ct| ct + 3);
        }
        ret
    }

    fn reject_low(&self, request: &Request, seq: u64) -> Completion {
        Completion {
            st: "fail".into(),
            code: Some("low".into()),
            ..self.version(request.a, seq)
        }
    }

    fn accept(&mut self, request: &Request, ct: u64, off: i64) -> Completion {
        let (a, inv) = (request.a, &request.inv);
        let (bidder, idem) = (
            inv.bidder.clone().unwrap_or_default(),
            inv.idem.clone().unwrap_or_default(),
        );
        let seq = self.service.bid(a, ct, (&bidder, &idem, inv.amt.unwrap_or(0)), off);
        self.broadcast(a, seq);
        Completion {
            st: "ok".into(),
            ..self.version(a, seq)
        }
    }

    pub(super) fn complete(&mut self, request: Request, ret: Completion) {
        let ret = Completion { t: self.now, ..ret };
        self.records.push(Record::Completion(ret.clone()));
        if self.inject(Mutant::Orphan, request.inv.op > 500) {
            self.records.push(Record::Completion(ret.clone()));
        }
        // This mutant needs a client that reuses a key with a different amount.
        let reuse = self.mutant == Mutant::OtherBody
            && !self.triggered
            && request.inv.op > 500
            && request.inv.f == "bid"
            && ret.st == "ok";
        if reuse && let Some(client) = self.clients.get_mut(&request.inv.p) {
            client.retry = Some(Invocation {
                amt: Some(self.service.min_bid(request.a) + 500),
                ..request.inv.clone()
            });
        }
        let t = self.now + self.jitter(1_000, 20_000);
        self.at(t, Step::NextOp(request.inv.p));
    }

    pub(super) fn time_out(&mut self, request: Request) {
        let (p, op) = (request.inv.p, request.inv.op);
        self.records.push(Record::Completion(Completion {
            t: self.now,
            p,
            op,
            st: "unk".into(),
            ..Completion::default()
        }));
        let name = self
            .clients
            .get(&p)
            .map(|client| client.name.clone())
            .unwrap_or_default();
        let retry = (request.inv.f == "bid").then_some(request.inv);
        let reuse_process = self.inject(Mutant::ProcessReused, true);
        let next = match retry {
            _ if reuse_process => p,
            Some(inv) => self.client(Some((name, inv))),
            None => self.client(None),
        };
        let t = self.now + self.jitter(20_000, 40_000);
        self.at(t, Step::NextOp(next));
    }

    pub(super) fn operate(&mut self, a: usize, verb: &'static str) {
        self.ops += 1;
        let (p, op, a_name) = (1, self.ops, service::name(a));
        let ct = self.service.clock(a, self.now);
        let f = if verb == "open" { "open" } else { "admin" };
        let arg = (f == "admin").then(|| verb.to_owned());
        self.records.push(Record::Invocation(Invocation {
            t: self.now,
            p,
            op,
            f: f.into(),
            a: a_name,
            arg,
            ..Invocation::default()
        }));
        let duration = if a == 0 { 18_000 } else { 5_000 + self.rng.below(8_000) };
        let seq = match verb {
            "open" => self.service.start(a, ct, duration),
            "pause" => self.service.pause(a, ct, 1_500),
            _ => self.service.extend(a, ct, 2_000),
        };
        self.broadcast(a, seq);
        self.records.push(Record::Completion(Completion {
            t: self.now + 3 * MS,
            p,
            op,
            st: "ok".into(),
            ..Completion::default()
        }));
    }

    /// Sends a new version to the auction's connected viewers.
    pub(super) fn broadcast(&mut self, a: usize, seq: u64) {
        for viewer in 0..self.viewers.len() {
            let Some(sub) = self.viewers[viewer].sub.filter(|_| self.viewers[viewer].a == a) else {
                continue;
            };
            self.send(viewer, sub, seq, false);
        }
    }

    fn send(&mut self, viewer: usize, sub: u64, seq: u64, snap: bool) {
        let a = self.viewers[viewer].a;
        let close = self
            .service
            .log(a)
            .get(seq as usize - 1)
            .is_some_and(|log| log.ty == "close");
        let last = close && viewer % 3 == 1 && self.now > 11_000 * MS;
        // Inject only at an auction's first viewer, so that the others still observe every version.
        let first = viewer.is_multiple_of(3) && seq > 5;
        if self.inject(Mutant::StreamGap, first) || self.inject(Mutant::EndsEarly, last) {
            return;
        }
        let late = if self.mutant == Mutant::LateDelivery && close && self.now > 10_200 * MS {
            3_000 * MS
        } else {
            0
        };
        let latency = self.jitter(9_000, 12_000) + late;
        let t = self.viewers[viewer].last_delivery.max(self.now + latency) + 1;
        self.viewers[viewer].last_delivery = t;
        self.at(t, Step::Deliver { viewer, sub, seq, snap });
        if self.inject(Mutant::DuplicateEvent, first && !snap) {
            self.viewers[viewer].last_delivery = t + 1;
            self.at(t + 1, Step::Deliver { viewer, sub, seq, snap });
        }
    }

    pub(super) fn deliver(&mut self, viewer: usize, sub: u64, seq: u64, snap: bool) {
        if self.viewers[viewer].sub != Some(sub) {
            return;
        }
        let (p, a) = (self.viewers[viewer].p, self.viewers[viewer].a);
        self.viewers[viewer].seen = seq;
        let Some(log) = self.service.log(a).get(seq as usize - 1).cloned() else {
            return;
        };
        let ty = if snap { "snap".into() } else { log.ty };
        let h = if self.inject(Mutant::WrongEvent, seq > 5) {
            "cd".repeat(32)
        } else {
            log.h
        };
        let (ct, dl, bidder) = (Some(log.ct), Some(log.dl), Some(log.bidder));
        let (t, amt, dms) = (self.now, log.amt, log.dms);
        self.records.push(Record::ViewerEvent(ViewerEvent {
            t,
            p,
            sub,
            a: log.a,
            seq,
            ty,
            h,
            amt,
            bidder,
            ct,
            dl,
            dms,
            ..ViewerEvent::default()
        }));
    }

    pub(super) fn disconnect(&mut self, viewer: usize) {
        let (p, a) = (self.viewers[viewer].p, service::name(self.viewers[viewer].a));
        if let Some(sub) = self.viewers[viewer].sub.take() {
            let sub = Subscription {
                t: self.now,
                p,
                sub,
                a,
                ev: "close".into(),
                ..Subscription::default()
            };
            self.records.push(Record::Subscription(sub));
        }
    }

    pub(super) fn connect(&mut self, viewer: usize) {
        self.subs += 1;
        let (sub, t) = (self.subs, self.now);
        let Viewer { p, a, seen, .. } = self.viewers[viewer];
        (self.viewers[viewer].sub, self.viewers[viewer].last_delivery) = (Some(sub), t);
        let open = Subscription {
            t,
            p,
            sub,
            a: service::name(a),
            ev: "open".into(),
            from: seen,
            node: Some(1 + p % 3),
        };
        self.records.push(Record::Subscription(open));
        if self.mutant == Mutant::NeverConnects && viewer == 4 {
            return self.disconnect(viewer);
        }
        let newest = self.service.seq(a);
        if newest == 0 {
            return;
        }
        let missed = newest > seen + 2 && seen > 0;
        if seen == 0 || self.inject(Mutant::EarlySnapshot, missed) {
            return self.send(viewer, sub, newest, true);
        }
        let skip = u64::from(self.inject(Mutant::ResumeSkips, missed));
        (seen + 1 + skip..=newest).for_each(|seq| self.send(viewer, sub, seq, false));
    }

    /// Sends a chat message to auction 0, where two viewers receive it.
    pub(super) fn send_chat(&mut self, chatter: u64) {
        self.ops += 1;
        self.chat_messages += 1;
        let (p, op, a, n) = (50 + chatter, self.ops, service::name(0), self.chat_messages);
        let (from, idem) = (Some(format!("lee-{chatter}")), Some(format!("line-{n}")));
        let chat = |t| Invocation {
            t,
            p,
            op,
            f: "chat".into(),
            a: a.clone(),
            idem: idem.clone(),
            bidder: from.clone(),
            ..Invocation::default()
        };
        self.records.push(Record::Invocation(chat(self.now)));
        self.records.push(Record::Completion(Completion {
            t: self.now + 2 * MS,
            p,
            op,
            st: "ok".into(),
            ..Completion::default()
        }));
        // Messages 10 and 13 have the same sender.
        let cseq = match (self.mutant, n) {
            (Mutant::ChatSwapped, 10) => 13,
            (Mutant::ChatSwapped, 13) => 10,
            _ => n,
        };
        for (viewer, late) in [(61, 0), (62, 1)] {
            if self.mutant == Mutant::ChatGap && viewer == 62 && n == 25 {
                continue;
            }
            let other = self.mutant == Mutant::ChatTwoOrders && viewer == 62 && n == 20;
            let idem = if other { Some("line-x".into()) } else { idem.clone() };
            // Deliver in `cseq` order, also when messages are swapped.
            let t = self.now + (3 + late) * MS + (cseq as Nanos - n as Nanos) * 30 * MS;
            let (ty, chat_epoch, cseq) = ("chat".into(), Some(1), Some(cseq));
            let evt = ViewerEvent {
                t,
                p: viewer,
                sub: 1,
                a: a.clone(),
                ty,
                bidder: from.clone(),
                idem,
                chat_epoch,
                cseq,
                ..ViewerEvent::default()
            };
            self.records.push(Record::ViewerEvent(evt));
        }
    }
}
