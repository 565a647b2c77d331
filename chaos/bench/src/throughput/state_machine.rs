//! Single-core throughput of the auction state machine, without disk or network.
//!
//! There are 300 live auctions. Of every 20 commands, 12 are leading bids, 4 are too low, 2 come from the current
//! leader, 1 repeats an id and 1 names an unknown auction. Entries carry 64 commands, as the proposer batches them.
//! They are built in advance, and only `apply` is timed.

use anyhow::{Context as _, Result, ensure};
use auction::{
    Action, Actor, ApplyResult, Command, Currency, Definition, Id, LeaderEpoch, RejectionLimits, Rights, Shard,
    ShardEntry, ShardTime, Terms, TimeRule, TimedCommand, rules::terms::Rush,
};
use client::SeededRng;
use std::time::Instant;

const AUCTIONS: u64 = 300;
const BIDDERS: u64 = 2_000;
const BATCH: usize = 64;
const START_PRICE: u64 = 1_000;
const INCREMENT: u64 = 10;

/// Applies `commands` commands and returns the results as JSON.
pub(crate) fn state_machine(commands: usize, seed: u64) -> Result<serde_json::Value> {
    let mut shard = Shard::new(RejectionLimits::default());
    let mut log = EntryBuilder { next_seq: 0 };
    shard.apply(&log.entry(Vec::new()));
    let auctions: Vec<Id> = (0..AUCTIONS).map(|n| id(&format!("lot-{n}"))).collect::<Result<_>>()?;
    for auction in &auctions {
        let create = command(auction, "seller", "c", Action::Create(Box::new(definition()?)))?;
        let start = command(auction, "seller", "s", Action::Start { schedule_version: None })?;
        let entry = log.entry(vec![create, start]);
        let ApplyResult::Applied(done) = shard.apply(&entry) else {
            anyhow::bail!("an entry out of order")
        };
        ensure!(
            done.verdicts.iter().all(|verdict| verdict.outcome.is_ok()),
            "{:?}",
            done.verdicts
        );
    }
    let entries = workload(commands, seed, &auctions, &mut log)?;
    let (mut accepted, mut refused, mut events) = (0u64, 0u64, 0u64);
    let began = Instant::now();
    for entry in &entries {
        if let ApplyResult::Applied(done) = shard.apply(entry) {
            let ok_count = done.verdicts.iter().filter(|verdict| verdict.outcome.is_ok()).count() as u64;
            accepted += ok_count;
            refused += done.verdicts.len() as u64 - ok_count;
            events += done.events.len() as u64;
        }
    }
    let seconds = began.elapsed().as_secs_f64();
    ensure!(
        accepted + refused == commands as u64,
        "only {} of {commands} commands got a verdict",
        accepted + refused
    );
    Ok(serde_json::json!({
        "bench": "core", "commands_per_s": (commands as f64 / seconds).round(), "ns_per_command": (seconds * 1e9 / commands as f64).round(),
        "commands": commands, "accepted": accepted, "refused": refused, "events": events, "clamped": shard.clamped(),
    }))
}

/// Builds consecutive log entries, 1 ms apart.
struct EntryBuilder {
    next_seq: u64,
}

impl EntryBuilder {
    fn entry(&mut self, commands: Vec<Command>) -> ShardEntry {
        let seq = self.next_seq;
        let at = ShardTime(seq + 1);
        self.next_seq += 1;
        let commands = commands
            .into_iter()
            .map(|command| TimedCommand { arrived: at, command })
            .collect();
        ShardEntry {
            epoch: LeaderEpoch { term: 1, sub_epoch: 0 },
            seq,
            at,
            commands,
            ..ShardEntry::default()
        }
    }
}

#[derive(Clone, Copy)]
struct PlannedBid {
    bidder: u64,
    idempotency_key: u64,
    amount: u64,
}

impl PlannedBid {
    fn command(self, auction: &Id) -> Result<Command> {
        let (actor, key) = (format!("bidder-{}", self.bidder), format!("i{}", self.idempotency_key));
        command(auction, &actor, &key, Action::Bid { amount: self.amount })
    }
}

fn workload(commands: usize, seed: u64, auctions: &[Id], log: &mut EntryBuilder) -> Result<Vec<ShardEntry>> {
    let mut rng = SeededRng::new(seed);
    let unknown_auction = id("nowhere")?;
    let mut leading_bids: Vec<Option<PlannedBid>> = vec![None; auctions.len()];
    let (mut entries, mut batch) = (Vec::new(), Vec::with_capacity(BATCH));
    for idempotency_key in 0..commands as u64 {
        let index = rng.below(AUCTIONS) as usize;
        let (mut auction, leading) = (&auctions[index], leading_bids[index]);
        // A valid raise by anyone but the leader. Each other kind of command is a variation of it.
        let mut bid = PlannedBid {
            bidder: (leading.map_or(0, |bid| bid.bidder + 1) + rng.below(BIDDERS - 1)) % BIDDERS,
            idempotency_key,
            amount: leading.map_or(START_PRICE, |bid| bid.amount + INCREMENT),
        };
        match (rng.below(20), leading) {
            (0..4, Some(leading)) => bid.amount = leading.amount,
            (4..6, Some(leading)) => bid.bidder = leading.bidder,
            (6, Some(leading)) => bid = leading,
            (7, _) => auction = &unknown_auction,
            _ => leading_bids[index] = Some(bid),
        }
        batch.push(bid.command(auction)?);
        if batch.len() == BATCH {
            entries.push(log.entry(std::mem::take(&mut batch)));
        }
    }
    if !batch.is_empty() {
        entries.push(log.entry(batch));
    }
    Ok(entries)
}

fn id(text: &str) -> Result<Id> {
    Id::parse(text).context("invalid id")
}

fn command(auction: &Id, actor: &str, key: &str, action: Action) -> Result<Command> {
    let rights = Rights::MEMBER.and(Rights::BIDDER).and(Rights::SELLER);
    let actor = Actor { id: id(actor)?, rights };
    Ok(Command {
        auction: auction.clone(),
        actor,
        id: Some(id(key)?),
        first_sent: None,
        action,
    })
}

fn definition() -> Result<Definition> {
    let rush = Rush {
        cut_ppm_max: 300_000,
        cut_per_raise_ppm: 1_000,
        floor_ms: 10_000,
    };
    let terms = Terms {
        increments: vec![(0, INCREMENT)],
        time: TimeRule {
            rush: Some(rush),
            soft_close: None,
        },
        guests: true,
        ..Terms::new(
            Currency::parse("KRW").context("invalid currency")?,
            START_PRICE,
            86_000_000,
        )
    };
    Ok(Definition {
        seller: id("seller")?,
        title: "Bench".into(),
        description: String::new(),
        relist_of: None,
        terms,
    })
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_workload_has_the_documented_mix() {
        let figures = super::state_machine(4_000, 1).unwrap();
        let accepted = figures["accepted"].as_u64().unwrap();
        // Leading bids and duplicates of them: about 13 of 20.
        assert!((2_400..3_000).contains(&accepted), "{figures}");
        assert_eq!(figures["clamped"], 0);
    }
}
