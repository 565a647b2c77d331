//! C6: replaying the auction rules over the log gives the logged prices and deadlines.
//!
//! The rules are implemented from `chaos/judge/README.md`, independently of the product, in `u128` with integer
//! division. `prev` is the previous price, or the start price for the first bid. C8 checks the close.
//!
//! ```text
//!   cut  = min(cap_ppm, k_ppm * (amt - prev) / max(prev, 1))
//!   left = dl - ct
//!   dl'  = ct + max(left - left * cut / 10^6, min(left, floor_ms))
//! ```

use super::CheckResult;
use crate::{
    history::{Log, Meta},
    index::HistoryIndex,
};

/// The state of an auction during replay.
struct Replay<'m> {
    meta: &'m Meta,
    phase: Phase,
    price: u64,
    leader: Option<String>,
    ct: u64,
    dl: u64,
}

#[derive(Clone, Copy, PartialEq)]
enum Phase {
    NotOpen,
    Live,
    /// Paused since this shard time.
    Paused(u64),
}

pub(super) fn check(index: &HistoryIndex<'_>) -> CheckResult {
    let mut out = CheckResult::new("C6", "auction rules hold on replay");
    let meta = index.meta();
    for (a, auction) in &index.auctions {
        let mut replay = Replay {
            meta: &meta,
            phase: Phase::NotOpen,
            price: meta.start_price,
            leader: None,
            ct: 0,
            dl: 0,
        };
        let mut before = None;
        for (log, location) in &auction.versions {
            if log.ty == "close" {
                break;
            }
            out.judged += 1;
            if let Err(reason) = replay.validate(log) {
                out.fail(
                    format!("{a}: {} {}: {reason}", log.ty, log.seq),
                    before.into_iter().chain([*location]).collect(),
                );
            }
            replay.apply(log);
            before = Some(*location);
        }
    }
    out
}

impl Replay<'_> {
    /// Checks that the rules allow this event in the current state.
    fn validate(&self, log: &Log) -> Result<(), String> {
        let Replay { phase, ct, dl, .. } = *self;
        if log.ct < ct {
            return Err(format!("its timestamp {} is before {ct}", log.ct));
        }
        let live = phase == Phase::Live;
        match log.ty.as_str() {
            "open" if phase != Phase::NotOpen => Err("the auction is already open".into()),
            "open" if log.dl < log.ct => Err("a deadline before the opening".into()),
            "open" => Ok(()),
            _ if phase == Phase::NotOpen => Err("before the opening".into()),
            "bid" if !live => Err("a bid while paused".into()),
            "bid" => self.validate_bid(log),
            "pause" if !live || log.ct >= dl => Err("a pause while the countdown is not running".into()),
            "pause" | "held" => expect_equal("the deadline", log.dl, dl),
            "resume" => match phase {
                Phase::Paused(since) => {
                    expect_equal("its length", log.dms.unwrap_or(0), log.ct - since)?;
                    expect_equal("the deadline", log.dl, dl + (log.ct - since))
                }
                _ => Err("a resume while not paused".into()),
            },
            "extend" if live && log.ct >= dl => Err("an extension after the deadline".into()),
            "extend" => expect_equal("the deadline", log.dl, dl + log.dms.unwrap_or(0)),
            other => Err(format!("unexpected event type {other:?}")),
        }
    }

    fn validate_bid(&self, log: &Log) -> Result<(), String> {
        let amt = log.amt.unwrap_or(0);
        let min_bid = self
            .leader
            .as_ref()
            .map_or(self.price, |_| self.price + self.meta.min_inc);
        if log.ct >= self.dl {
            return Err(format!("it arrived at {}, the deadline was {}", log.ct, self.dl));
        }
        if amt < min_bid {
            return Err(format!("{amt} is below {min_bid}"));
        }
        if self.leader.as_ref() == Some(&log.bidder) {
            return Err("the leader outbids itself".into());
        }
        expect_equal("the deadline", log.dl, self.deadline(log.ct, amt))
    }

    /// The deadline after a bid, by the rush rule.
    fn deadline(&self, ct: u64, amt: u64) -> u64 {
        let [prev, amt, left] = [self.price, amt, self.dl - ct].map(u128::from);
        let [k, cap, floor] = [self.meta.k_ppm, self.meta.cap_ppm, self.meta.floor_ms].map(u128::from);
        let cut = cap.min(k * (amt - prev) / prev.max(1));
        let new_left = (left - left * cut / 1_000_000).max(left.min(floor));
        ct + new_left as u64
    }

    /// Adopts the logged values even if they are wrong, so that one bug yields one finding.
    fn apply(&mut self, log: &Log) {
        (self.ct, self.dl) = (log.ct, log.dl);
        match log.ty.as_str() {
            "open" | "resume" => self.phase = Phase::Live,
            "pause" => self.phase = Phase::Paused(log.ct),
            "bid" => {
                self.price = log.amt.unwrap_or(self.price);
                self.leader = Some(log.bidder.clone());
            }
            _ => {}
        }
    }
}

fn expect_equal(what: &str, actual: u64, expected: u64) -> Result<(), String> {
    if actual == expected {
        Ok(())
    } else {
        Err(format!("{what} is {actual}, expected {expected}"))
    }
}
