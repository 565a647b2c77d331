//! What one viewer knows about the auction, and whether its frames had a gap. Pure.

use serde::Deserialize;

/// The fields of a server frame that [`Progress`] reads.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct Frame {
    t: String,
    epoch: u64,
    offset: u64,
    auction: Option<Standing>,
    event: Option<Standing>,
    /// The fields of a `state` frame.
    seq: u64,
    price: u64,
    leader: Option<String>,
    events: Vec<Standing>,
    /// The contents of a `batch` frame.
    frames: Vec<Frame>,
}

/// The price and the leader, from an auction or an event.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Standing {
    seq: u64,
    price: u64,
    leader: Option<String>,
    ty: String,
    phase: String,
}

/// A closed auction's price and winner, as one comparable value.
pub(super) fn result(price: u64, winner: Option<&str>) -> String {
    format!("{price} {}", winner.unwrap_or("unsold"))
}

/// One viewer's state, which it keeps across reconnects.
#[derive(Default)]
pub(super) struct Progress {
    /// The viewer follows the complete stream, so it must receive every event.
    pub(super) expects_every_event: bool,
    /// The feed's epoch, from the first snapshot on.
    epoch: Option<u64>,
    seq: u64,
    price: u64,
    leader: Option<String>,
    closed: bool,
    /// A `snap` or `resumed` has arrived on the current connection.
    pub(super) joined: bool,
    /// Events that were missed, repeated or out of order.
    pub(super) gaps: u64,
}

impl Progress {
    /// The epoch and offset to resume from.
    pub(super) fn position(&self) -> Option<(u64, u64)> {
        self.epoch.map(|epoch| (epoch, self.seq))
    }

    /// The auction's result, once the viewer has seen the close.
    pub(super) fn result(&self) -> Option<String> {
        self.closed.then(|| result(self.price, self.leader.as_deref()))
    }

    pub(super) fn seq(&self) -> u64 {
        self.seq
    }

    pub(super) fn apply(&mut self, frame: Frame) {
        match frame.t.as_str() {
            "batch" => frame.frames.into_iter().for_each(|frame| self.apply(frame)),
            "resumed" => self.joined = true,
            "snap" => {
                if self.epoch.is_none() {
                    self.seq = frame.offset;
                }
                (self.epoch, self.joined) = (Some(frame.epoch), true);
                self.advance(frame.auction.unwrap_or_default(), 0);
            }
            "event" => self.advance(frame.event.unwrap_or_default(), 1),
            "state" => {
                self.closed |= frame.events.iter().any(|event| event.ty == "close");
                let standing = Standing {
                    seq: frame.seq,
                    price: frame.price,
                    leader: frame.leader,
                    ..Standing::default()
                };
                self.advance(standing, 0);
            }
            _ => {}
        }
    }

    /// Takes a newer standing, which delivered `events` events.
    fn advance(&mut self, next: Standing, events: u64) {
        let expected = self.seq + events;
        self.gaps += u64::from(next.seq < expected || (self.expects_every_event && next.seq > expected));
        self.closed |= next.ty == "close" || next.phase == "closed";
        (self.seq, self.price, self.leader) = (next.seq, next.price, next.leader);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{Value, json};

    fn after(expects_every_event: bool, frames: &[Value]) -> Progress {
        let mut progress = Progress {
            expects_every_event,
            ..Progress::default()
        };
        for frame in frames {
            progress.apply(Frame::deserialize(frame).unwrap());
        }
        progress
    }

    fn snap(seq: u64) -> Value {
        json!({"t": "snap", "epoch": 1, "offset": seq, "auction": {"seq": seq, "phase": "live"}})
    }

    fn event(seq: u64) -> Value {
        json!({"t": "event", "event": {"seq": seq, "ty": "bid"}})
    }

    #[test]
    fn the_complete_stream_may_neither_skip_nor_repeat() {
        for (frames, gaps) in [
            ([snap(4), event(5), event(6)], 0),
            ([snap(4), event(5), snap(5)], 0),
            ([snap(4), event(5), event(7)], 1),
            ([snap(4), event(5), event(5)], 1),
            ([snap(4), event(5), snap(6)], 1),
        ] {
            assert_eq!(after(true, &frames).gaps, gaps, "{frames:?}");
        }
    }

    #[test]
    fn state_mode_may_skip_but_not_go_back() {
        let state = |seq: u64, ty: &str| {
            let state = json!({"t": "state", "seq": seq, "price": 70, "leader": "ann", "events": [{"ty": ty}]});
            json!({"t": "batch", "frames": [state]})
        };
        let open = after(false, &[snap(4), state(9, "bid"), state(8, "bid")]);
        assert_eq!((open.gaps, open.result()), (1, None));
        let closed = after(false, &[snap(4), state(9, "close")]);
        assert_eq!((closed.gaps, closed.result()), (0, Some("70 ann".into())));
    }
}
