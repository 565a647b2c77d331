//! Replays exported events, checking that each is allowed and has the right price, leading bidder and deadline.

use super::{
    Check, Fault, Head, Line, holds,
    line::{cells, digest, fields},
};
use crate::{
    Money, Stamp,
    chain::{self, Hash},
    cut::move_end,
    terms::{EXTEND_MS_MAX, PAUSE_MS, SINCE},
};
use alloc::{format, string::String};

/// The auction's phase during the replay.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum At {
    Before,
    Live,
    Paused { since: u64, until: Option<u64> },
    Closed,
}

/// The state after the lines replayed so far.
pub(super) struct Replay<'a> {
    head: &'a Head,
    pub(super) at: At,
    pub(super) seq: u64,
    pub(super) ct: u64,
    pub(super) dl: u64,
    pub(super) price: Money,
    pub(super) leader: Option<String>,
    extensions: u32,
    pub(super) bids: u64,
    pub(super) outcome: Option<String>,
    pub(super) hash: Option<Hash>,
    /// Whether an `open` event has committed to the header's terms.
    pub(super) bound: bool,
    pub(super) seal: Option<Hash>,
    /// The number of proxy bid commitments seen.
    pub(super) sealed: usize,
    /// The leading bidder's maximum, as far as it is revealed.
    maximum: Money,
    /// When a stream last came up.
    streamed: Option<u64>,
}

impl<'a> Replay<'a> {
    pub(super) fn new(head: &'a Head) -> Replay<'a> {
        Replay {
            head,
            at: At::Before,
            seq: 0,
            ct: 0,
            dl: 0,
            price: head.terms.start_price,
            leader: None,
            extensions: 0,
            bids: 0,
            outcome: None,
            hash: None,
            bound: false,
            seal: None,
            sealed: 0,
            maximum: 0,
            streamed: None,
        }
    }

    pub(super) fn step(&mut self, line: &Line) -> Check {
        holds(line.seq == self.seq + 1, "seq", || {
            format!("number {} after {}", line.seq, self.seq)
        })?;
        fields(line)?;
        digest(self.head, line)?;
        let hash = chain::link(&self.head.auction, self.hash.as_ref(), &cells(line)?);
        holds(hash == line.h, "hash", || {
            String::from("the hash does not match the event and the previous hash")
        })?;
        holds(line.ct >= self.ct, "ct", || {
            format!("time {} is before the previous event's time {}", line.ct, self.ct)
        })?;
        self.time(line)?;
        match line.ty.as_str() {
            "open" => self.open(line)?,
            "bid" => self.bid(line)?,
            "raise" => self.raise(line)?,
            "pause" => self.pause(line)?,
            "resume" => self.resume(line)?,
            "extend" => self.extend(line)?,
            "stream" => self.stream(line)?,
            "close" => self.close(line)?,
            _ => self.same(line)?,
        }
        (self.seq, self.ct, self.hash) = (line.seq, line.ct, Some(line.h));
        Ok(())
    }

    /// Checks that no event skips a due timer.
    fn time(&self, line: &Line) -> Check {
        let only_open = line.ty == "open" || (line.ty == "close" && line.outcome.as_deref() == Some("cancelled"));
        match self.at {
            At::Before => holds(only_open, "time", || String::from("the auction is not open yet")),
            At::Closed => Err(("time", String::from("the auction is already closed"))),
            At::Live => {
                let last = line.ct == self.dl && matches!(line.ty.as_str(), "close" | "held");
                holds(line.ct < self.dl || last, "time", || {
                    format!("event at {}, but the auction ended at {}", line.ct, self.dl)
                })
            }
            At::Paused { until: Some(until), .. } => {
                let fits = line.ct < until || line.ct == until && line.ty == "resume";
                holds(fits, "time", || {
                    format!("event at {}, but the pause ended at {until}", line.ct)
                })
            }
            At::Paused { .. } => Ok(()),
        }
    }

    fn live(&self) -> Check {
        holds(self.at == At::Live, "phase", || String::from("the auction is not live"))
    }

    /// Checks that the price, leading bidder and deadline are unchanged.
    fn same(&self, line: &Line) -> Check {
        self.same_price(line)?;
        holds(line.leader == self.leader, "leader", || {
            String::from("the leading bidder changed without a bid")
        })?;
        self.deadline(line, self.dl)
    }

    fn same_price(&self, line: &Line) -> Check {
        holds(line.price == self.price, "price", || {
            format!("price {} instead of {}", line.price, self.price)
        })
    }

    fn deadline(&self, line: &Line, right: u64) -> Check {
        holds(line.ends_at == right, "ends_at", || {
            format!("deadline {} instead of {right}", line.ends_at)
        })
    }

    fn open(&mut self, line: &Line) -> Check {
        holds(self.at == At::Before, "phase", || String::from("opened twice"))?;
        self.at = At::Live;
        self.dl = Stamp(line.ct).plus(self.head.terms.duration_ms).0;
        (self.bound, self.seal) = (true, line.seal);
        if let Some(reserve) = self.head.terms.reserve {
            holds(line.seal == Some(reserve.seal(&self.head.auction)), "reserve", || {
                String::from("the revealed reserve does not match its commitment")
            })?;
        }
        self.same(line)
    }

    /// Whether all hidden amounts are revealed, so that each price can be recomputed exactly.
    pub(super) fn exact(&self) -> bool {
        let over = matches!(self.head.shown.outcome.as_deref(), Some("sold" | "unsold"));
        over && self.head.rules >= SINCE
    }

    /// The revealed maximum for a line's commitment, after checking that the two match.
    fn opened(&mut self, line: &Line) -> Result<Option<Money>, Fault> {
        let Some(seal) = &line.seal else { return Ok(None) };
        self.sealed += 1;
        let found = self.head.maxima.iter().find(|maximum| maximum.seq == line.seq);
        holds(found.is_some() || !self.exact(), "maximum", || {
            String::from("a committed proxy bid is not revealed")
        })?;
        let bidder = line.actor.as_deref().unwrap_or("");
        let fits = found.is_none_or(|maximum| maximum.seal(&self.head.auction, bidder) == *seal);
        holds(fits, "maximum", || {
            String::from("the revealed proxy bid does not match its commitment")
        })?;
        Ok(found.map(|maximum| maximum.amount))
    }

    fn bid(&mut self, line: &Line) -> Check {
        self.live()?;
        let terms = &self.head.terms;
        let amount = line.amount.unwrap_or(0);
        let least = terms.least(self.price, self.leader.is_some());
        let buys = terms.buy_now.is_some_and(|now| amount >= now);
        holds(amount >= least, "amount", || {
            format!("{amount} is below the minimum next bid, {least}")
        })?;
        holds(line.actor.as_ref() != Some(&self.head.seller), "actor", || {
            String::from("the seller bids")
        })?;
        holds(buys || line.actor != self.leader, "actor", || {
            String::from("the leading bidder bid again")
        })?;
        if line.leader == line.actor {
            holds(line.price == amount, "price", || {
                format!("a leading bid of {amount} makes {} the price", line.price)
            })?;
        } else {
            holds(line.leader.is_some() && line.leader == self.leader, "leader", || {
                String::from("someone leads without having bid")
            })?;
            let most = terms.above(amount);
            let fits = (amount..=most).contains(&line.price);
            holds(fits, "price", || {
                format!("a proxy response of {} to {amount}, expected at most {most}", line.price)
            })?;
        }
        if buys {
            self.bought(line)?;
        } else {
            let opened = self.opened(line)?;
            self.answered(line, opened, least)?;
            self.end_moves(line)?;
        }
        self.bids += 1;
        (self.price, self.dl) = (line.price, line.ends_at);
        self.leader.clone_from(&line.leader);
        Ok(())
    }

    /// Checks a buy-now bid.
    fn bought(&mut self, line: &Line) -> Check {
        let right = self.head.terms.buy_now.unwrap_or(0);
        holds(line.price == right && line.leader == line.actor, "price", || {
            format!("buy-now price {} instead of {right}", line.price)
        })?;
        self.deadline(line, line.ct)?;
        self.cut(line, self.dl - line.ct, 0)
    }

    /// Recomputes the price and leading bidder from the proxy maxima, if they are revealed.
    fn answered(&mut self, line: &Line, opened: Option<Money>, least: Money) -> Check {
        if !self.exact() {
            return Ok(());
        }
        let terms = &self.head.terms;
        let named = opened.or(line.amount).unwrap_or(0);
        let led = self.leader.is_some();
        let (price, leader) = if led && named <= self.maximum {
            (self.maximum.min(terms.above(named)), &self.leader)
        } else {
            let beats = if led {
                least.max(terms.above(self.maximum))
            } else {
                least
            };
            self.maximum = named;
            let sealed = opened.map_or(named, |maximum| maximum.min(beats));
            (sealed, &line.actor)
        };
        let price = terms.lifted(price, self.maximum);
        holds(line.price == price && line.leader == *leader, "answer", || {
            format!(
                "{} leads at {}, but the proxy bids give {price}",
                line.leader.as_deref().unwrap_or("nobody"),
                line.price
            )
        })
    }

    fn end_moves(&mut self, line: &Line) -> Check {
        let (end, ct) = (Stamp(self.dl), Stamp(line.ct));
        let moved = move_end(&self.head.terms.time, self.extensions, end, ct, self.price, line.price);
        self.extensions += u32::from(moved.extended);
        self.deadline(line, moved.ends_at.0)?;
        self.cut(line, moved.cut_ms, moved.extended_ms)
    }

    fn cut(&self, line: &Line, cut_ms: u64, extended_ms: u64) -> Check {
        let told = (line.cut_ms, line.extended_ms);
        let right = (Some(cut_ms), Some(extended_ms));
        holds(told == right, "cut", || {
            format!("(cut, extension) {told:?} instead of {right:?}")
        })
    }

    fn raise(&mut self, line: &Line) -> Check {
        self.live()?;
        holds(self.leader.is_some() && line.actor == self.leader, "actor", || {
            String::from("only the leader can raise")
        })?;
        holds(line.leader == self.leader, "leader", || {
            String::from("the leading bidder changed without a bid")
        })?;
        self.deadline(line, self.dl)?;
        match self.opened(line)? {
            Some(maximum) => {
                holds(maximum > self.maximum, "maximum", || {
                    format!("raised from {} to {maximum}", self.maximum)
                })?;
                self.maximum = maximum;
                self.price = self.head.terms.lifted(self.price, maximum);
            }
            // The new maximum may have met a reserve that is still hidden.
            None if line.seal.is_some() && self.seal.is_some() && line.price > self.price => self.price = line.price,
            None => {}
        }
        self.same_price(line)
    }

    fn pause(&mut self, line: &Line) -> Check {
        self.live()?;
        self.same(line)?;
        let left = self.dl - line.ct;
        holds(line.left_ms == Some(left), "left_ms", || {
            format!("{:?} left instead of {left}", line.left_ms)
        })?;
        let long = line.until.map(|until| until.saturating_sub(line.ct));
        holds(long.is_none_or(|ms| PAUSE_MS.contains(&ms)), "until", || {
            format!("a pause of {long:?} ms")
        })?;
        self.at = At::Paused {
            since: line.ct,
            until: line.until,
        };
        Ok(())
    }

    fn resume(&mut self, line: &Line) -> Check {
        let At::Paused { since, until } = self.at else {
            return Err(("phase", String::from("the auction is not paused")));
        };
        // Without an actor, the cause must be the pause's timer or the stream coming back.
        let streamed = self.streamed == Some(line.ct) && until.is_none();
        let by_itself = until == Some(line.ct) || streamed;
        holds(line.actor.is_some() || by_itself, "actor", || {
            String::from("resumed by nobody")
        })?;
        let paused = line.ct - since;
        holds(line.dms == Some(paused), "dms", || {
            format!("{:?} ms paused instead of {paused}", line.dms)
        })?;
        self.dl = Stamp(self.dl).plus(paused).0;
        self.at = At::Live;
        self.same(line)
    }

    fn extend(&mut self, line: &Line) -> Check {
        self.live()?;
        let given = line.dms.unwrap_or(0);
        holds((1..=EXTEND_MS_MAX).contains(&given), "dms", || {
            format!("an extension of {given} ms")
        })?;
        self.dl = Stamp(self.dl).plus(given).0;
        self.same(line)
    }

    fn stream(&mut self, line: &Line) -> Check {
        self.streamed = line.node.map(|_| line.ct);
        self.same(line)
    }

    fn close(&mut self, line: &Line) -> Check {
        let outcome = line.outcome.as_deref().unwrap_or("");
        self.same_price(line)?;
        let end = if self.at == At::Before { line.ct } else { self.dl };
        self.deadline(line, end)?;
        match outcome {
            "sold" => holds(line.leader.is_some() && line.leader == self.leader, "leader", || {
                String::from("the wrong winner")
            })?,
            "unsold" | "cancelled" => holds(line.leader.is_none(), "leader", || format!("{outcome}, with a winner"))?,
            other => return Err(("outcome", format!("unknown outcome {other:?}"))),
        }
        if outcome == "cancelled" {
            holds(line.actor.is_some(), "actor", || String::from("cancelled by nobody"))?;
            holds(self.at != At::Live || line.ct < self.dl, "time", || {
                String::from("cancelled after the deadline")
            })?;
        } else {
            self.live()?;
            holds(line.ct == self.dl, "ct", || {
                format!("closed at {}, but it ends at {}", line.ct, self.dl)
            })?;
            holds(line.actor.is_none() && line.id.is_none(), "actor", || {
                String::from("a close by timer has an actor or command id")
            })?;
            self.sale(outcome)?;
        }
        self.dl = end;
        self.leader.clone_from(&line.leader);
        self.at = At::Closed;
        self.outcome = Some(outcome.into());
        Ok(())
    }

    /// Checks the outcome: the item must go to the leading bidder unless a committed reserve is not met.
    fn sale(&self, outcome: &str) -> Check {
        let kept = match (self.seal, self.head.terms.reserve) {
            (None, _) => false,
            (Some(_), Some(reserve)) => self.price < reserve.amount,
            (Some(_), None) => return Ok(()), // The header check reports the missing reserve.
        };
        let right = if self.leader.is_some() && !kept {
            "sold"
        } else {
            "unsold"
        };
        holds(outcome == right, "outcome", || {
            format!("{outcome}, where the rules make it {right}")
        })
    }
}
