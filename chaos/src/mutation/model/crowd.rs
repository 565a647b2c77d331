//! An overload of the model: an open loop against one queue with admission control, after the last fault.

use super::{MS, Model, Mutant};
use judge::history::{ClockStall, CrowdRequest, Nanos, OverloadPeriod, QuietClose, Record};

const START: Nanos = 14_000 * MS;
const END: Nanos = 17_000 * MS;
const RECOVERED: Nanos = 22_000 * MS;
const SERVICE_TIME: Nanos = 25 * MS;
/// A request that would wait longer is refused.
const WAIT_MAX: Nanos = 200 * MS;
const CLIENT_TIMEOUT: Nanos = 5_000 * MS;

impl Model {
    /// Offers four times the peak, and then half of it.
    pub(super) fn overload(&mut self) {
        self.records.push(Record::OverloadPeriod(OverloadPeriod {
            t: START,
            until: END,
            peak_per_s: 1e9 / SERVICE_TIME as f64,
        }));
        let (mut t, mut idle_at) = (START, START);
        while t < RECOVERED {
            self.crowd_request(t, &mut idle_at);
            t += if t < END { SERVICE_TIME / 4 } else { SERVICE_TIME * 2 };
        }
        for n in 0..5 {
            let due = START + (n + 1) * 500 * MS;
            let late_ms = if self.inject(Mutant::LateQuietClose, n == 3) {
                400
            } else {
                20
            };
            self.records.push(Record::QuietClose(QuietClose {
                t: due - 1_000 * MS,
                due,
                seen: Some(due + late_ms * MS),
                a: format!("quiet-{n}"),
            }));
        }
        if self.mutant == Mutant::StarvedClock {
            let (t, node, shard, dms) = (START + 1_000 * MS, 1, 0, 300);
            self.records
                .push(Record::ClockStall(ClockStall { t, node, shard, dms }));
        }
    }

    /// `idle_at` is when the queue will be empty.
    fn crowd_request(&mut self, t: Nanos, idle_at: &mut Nanos) {
        let is_refused = match self.mutant {
            Mutant::NoAdmission => false,
            Mutant::KeepsShedding if t >= END => self.rng.chance(50),
            _ => *idle_at - t > WAIT_MAX,
        };
        let (st, until, applied) = if is_refused {
            if self.mutant == Mutant::CostlyRefusals {
                *idle_at += SERVICE_TIME / 5;
            }
            let delay_ms = if self.mutant == Mutant::SlowRefusals { 3_000 } else { 2 };
            ("busy", t + delay_ms * MS, self.inject(Mutant::RefusedApplied, true))
        } else {
            *idle_at = t.max(*idle_at) + SERVICE_TIME;
            match t + CLIENT_TIMEOUT {
                timeout if timeout < *idle_at => ("unk", timeout, true),
                _ => ("ok", *idle_at, true),
            }
        };
        self.records.push(Record::CrowdRequest(CrowdRequest {
            t,
            until,
            f: "bid".into(),
            a: "crowded".into(),
            st: st.into(),
            code: None,
            applied: Some(applied),
        }));
    }
}
