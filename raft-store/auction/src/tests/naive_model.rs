//! Differential test against a naive auction model: `u128` arithmetic, plain conditionals and no indexes.
//!
//! The model follows `docs/auction-rules.md` and the clock's reference model, not `auction.rs`. Both get the same
//! commands and must produce the same verdicts and events.

use super::*;

#[derive(Default)]
struct NaiveAuction {
    /// From rules version 3, a maximum that covers the reserve raises the price to it.
    raises_to_reserve: bool,
    live: bool,
    paused: Option<(u128, Option<u128>)>,
    closed: bool,
    price: u128,
    leader: Option<String>,
    maximum: u128,
    extensions: u32,
    ends_at: u128,
    log: Vec<String>,
}

impl NaiveAuction {
    fn emit(&mut self, ct: u128, ty: &str) {
        let leader = self.leader.as_deref().unwrap_or("-");
        self.log
            .push(format!("{ty}@{ct} {} {leader} {}", self.price, self.ends_at));
    }

    fn step(terms: &Terms, price: u128) -> u128 {
        let mut rows = terms.increments.iter().filter(|row| u128::from(row.0) <= price);
        price + u128::from(rows.next_back().expect("a row from 0").1)
    }

    fn run(&mut self, terms: &Terms, upto: u128) {
        loop {
            if let Some((since, Some(until))) = self.paused
                && until <= upto
            {
                self.resume(since, until);
            } else if self.live && self.paused.is_none() && self.ends_at <= upto {
                let enough = terms
                    .reserve
                    .is_none_or(|reserve| self.price >= u128::from(reserve.amount));
                (self.live, self.closed) = (false, true);
                if !enough {
                    self.leader = None;
                }
                self.emit(self.ends_at, "close");
            } else {
                return;
            }
        }
    }

    fn resume(&mut self, since: u128, now: u128) {
        self.paused = None;
        self.ends_at += now - since;
        self.emit(now, "resume");
    }

    fn execute(&mut self, terms: &Terms, now: u128, user: &str, action: &Action) -> &'static str {
        if self.closed {
            return "closed";
        }
        let bids = matches!(action, Action::Bid { .. } | Action::MaxBid { .. });
        if self.paused.is_some() && bids {
            return "paused";
        }
        match action {
            Action::Bid { amount } => return self.bid(terms, now, user, u128::from(*amount), false),
            Action::MaxBid { maximum, .. } => return self.bid(terms, now, user, u128::from(*maximum), true),
            Action::Pause { for_ms } if self.paused.is_none() => {
                self.paused = Some((now, for_ms.map(|ms| now + u128::from(ms))));
                self.emit(now, "pause");
            }
            Action::Resume if self.paused.is_some() => self.resume(self.paused.expect("paused").0, now),
            Action::Extend { ms } if self.paused.is_none() => {
                self.ends_at += u128::from(*ms);
                self.emit(now, "extend");
            }
            Action::Cancel { .. } => {
                (self.live, self.closed, self.leader, self.paused) = (false, true, None, None);
                self.emit(now, "close");
            }
            _ => return "wrong_phase",
        }
        "ok"
    }

    fn bid(&mut self, terms: &Terms, now_is: u128, user: &str, requested: u128, proxy: bool) -> &'static str {
        if requested > u128::from(money::MONEY_MAX) {
            return "too_big";
        }
        if let Some(now) = terms.buy_now
            && requested >= u128::from(now)
        {
            (self.price, self.maximum, self.ends_at) = (now.into(), now.into(), now_is);
            self.leader = Some(user.to_string());
            self.emit(now_is, "bid");
            return "ok";
        }
        if self.leader.as_deref() == Some(user) {
            if !proxy || requested <= self.maximum {
                return "leading";
            }
            self.maximum = requested;
            self.raise_to_reserve(terms);
            self.emit(now_is, "raise");
            return "ok";
        }
        let first = self.leader.is_none();
        let least = if first {
            u128::from(terms.start_price).max(1)
        } else {
            NaiveAuction::step(terms, self.price)
        };
        if requested < least.min(terms.buy_now.map_or(least, u128::from)) {
            return "low";
        }
        let before = self.price;
        if !first && requested <= self.maximum {
            self.price = self.maximum.min(NaiveAuction::step(terms, requested));
        } else {
            let over = if first {
                least
            } else {
                least.max(NaiveAuction::step(terms, self.maximum))
            };
            self.price = if proxy && over < requested { over } else { requested };
            (self.leader, self.maximum) = (Some(user.to_string()), requested);
        }
        self.raise_to_reserve(terms);
        self.move_deadline(terms, now_is, before);
        self.emit(now_is, "bid");
        "ok"
    }

    fn raise_to_reserve(&mut self, terms: &Terms) {
        if let Some(reserve) = terms.reserve
            && self.raises_to_reserve
            && u128::from(reserve.amount) <= self.maximum
        {
            self.price = self.price.max(reserve.amount.into());
        }
    }

    fn move_deadline(&mut self, terms: &Terms, now: u128, before: u128) {
        let mut left = self.ends_at - now;
        if let Some(rush) = terms.time.rush {
            let raise = (self.price - before) * u128::from(rush.cut_per_raise_ppm) / before.max(1);
            let cut = raise.min(u128::from(rush.cut_ppm_max));
            left = (left - left * cut / 1_000_000).max(left.min(u128::from(rush.floor_ms)));
        }
        if let Some(soft) = terms.time.soft_close
            && left < u128::from(soft.window_ms)
            && self.extensions < soft.extensions_max
        {
            left = u128::from(soft.reset_to_ms);
            self.extensions += 1;
        }
        self.ends_at = now + left;
    }
}

fn terms(rng: &mut Rng) -> Terms {
    let rush = Rush {
        cut_ppm_max: rng.below(900_001),
        cut_per_raise_ppm: rng.pick(&[0, 300_000, 2_000_000, 8_000_000, 1_000_000_000]),
        floor_ms: rng.pick(&[3_000, 5_000, 20_000]),
    };
    let window = 1_000 + rng.below(4_000);
    let soft = SoftClose {
        window_ms: window,
        reset_to_ms: window + rng.below(3_000),
        extensions_max: 1 + rng.below(4) as u32,
    };
    Terms {
        start_price: rng.pick(&[0, 1, 40, 999, money::MONEY_MAX - 500]),
        increments: rng.pick(&[vec![(0, 1)], vec![(0, 1), (50, 5), (500, 25)], vec![(0, 100)]]),
        reserve: rng.pick(&[None, Some(60), Some(5_000)]).map(reserve_of),
        duration_ms: 1_000 + rng.below(30_000),
        time: TimeRule {
            rush: (!rng.one_in(3)).then_some(rush),
            soft_close: (!rng.one_in(3)).then_some(soft),
        },
        ..rush_terms()
    }
}

fn action(rng: &mut Rng, price: u64) -> (&'static str, Action) {
    let near = (price + rng.below(60)).saturating_sub(5);
    let amount = rng.pick(&[
        near,
        near,
        near,
        near * 2,
        near % 3,
        money::MONEY_MAX,
        money::MONEY_MAX + 1,
        u64::MAX,
    ]);
    let user = rng.pick(&["ann", "bob", "cyd"]);
    match rng.below(30) {
        0 => ("seller", Action::Pause { for_ms: None }),
        1 => (
            "seller",
            Action::Pause {
                for_ms: Some(1_000 + rng.below(3_000)),
            },
        ),
        2..=4 => ("seller", Action::Resume),
        5 => (
            "seller",
            Action::Extend {
                ms: 1 + rng.below(5_000),
            },
        ),
        6 if rng.one_in(8) => ("seller", Action::Cancel { reason: String::new() }),
        6..=15 => (
            user,
            Action::MaxBid {
                maximum: amount,
                salt: [7; 32],
            },
        ),
        _ => (user, Action::Bid { amount }),
    }
}

#[test]
fn shard_matches_the_naive_model() {
    for seed in seeds(10_000) {
        let rng = &mut Rng::new(seed);
        let rules = 1 + (seed % 3) as u32;
        let mut terms = terms(rng);
        if rules >= RULES_V3 && terms.reserve.is_none() {
            terms.buy_now = rng.one_in(2).then(|| terms.start_price + 1 + rng.below(400));
        }
        let mut fixture = TestShard::live_with_rules(rules, terms.clone());
        let mut naive = NaiveAuction {
            raises_to_reserve: rules >= RULES_V3,
            live: true,
            ends_at: terms.duration_ms.into(),
            ..NaiveAuction::default()
        };
        naive.price = terms.start_price.into();
        naive.emit(0, "open");
        let mut now = 0;
        for _ in 0..60 {
            now += rng.pick(&[0, 0, 1, 50, 400, 1_000, 3_000]);
            if rng.one_in(10)
                && let Some(due) = fixture.shard.next_deadline()
            {
                now = now.max(due.0 - rng.below(2));
            }
            let (user, action) = action(rng, fixture.view().price);
            naive.run(&terms, now.into());
            let want = naive.execute(&terms, now.into(), user, &action);
            let verdict = fixture.execute(now, command("a", user, None, action.clone()));
            let got = verdict.outcome.map_or_else(Reason::code, |()| "ok");
            assert_eq!(got, want, "{user} {action:?} at {now}; {}", replay_hint(seed, "naive"));
        }
        fixture.tick(now + 500_000_000);
        naive.run(&terms, (now + 500_000_000).into());
        let events = fixture.shard.events(&id("a"), 0, usize::MAX).unwrap();
        let line = |e: &std::sync::Arc<Event>| {
            let leader = e.leader.as_ref().map_or("-".to_string(), Id::to_string);
            format!(
                "{}@{} {} {leader} {}",
                e.kind.type_name(),
                e.shard_time.0,
                e.price,
                e.ends_at.0
            )
        };
        let got: Vec<_> = events.iter().map(line).collect();
        assert_eq!(got, naive.log, "{}", replay_hint(seed, "naive"));
        let lines = events.iter().map(|event| verify::ExportedEvent::from(&**event));
        let verified = verify::verify(&verify::ExportHeader::from(&fixture.view()), lines);
        assert!(verified.is_ok(), "{verified:?}; {}", replay_hint(seed, "naive"));
    }
}
