//! G18: a show runs its lots one at a time, and whatever it has begun is completed.
//!
//! After a crash, a chosen lot opens and its result is recorded. An ended show cancels its lot, closes its stage and
//! leaves the home page. When a show goes live, each follower who wants a push message gets at least one, unless the
//! seller's followers were alerted in the last 30 minutes or the follower's shard stays unavailable for that long.

use super::decode;
use crate::{
    shows::FOLLOWERS,
    world::{State, id, shard_of},
};
use api::LotStatus;
use auction::{AuctionView, Event, EventKind, Id, Outcome, Phase};
use commerce::{
    orders::model::Order,
    shows::{Lot, Show},
};
use marketplace::record::{Change, Record};
use serde_json::Value;
use std::{collections::BTreeMap, sync::Arc};

/// Every show, with the lots in its header or in their own records.
pub(crate) fn stored_shows(state: &State) -> Vec<Show> {
    let assemble = |header: &Record| {
        let records = state
            .of_kind("show_lot")
            .filter(|lot| lot.partition == header.partition);
        let mut records: Vec<Value> = records.map(decode).collect();
        let (mut show, mut previous) = (decode::<Show>(header), Value::Null);
        while let Some(next) = records.iter().position(|record| record["after"] == previous) {
            let lot = records.swap_remove(next)["lot"].take();
            previous = lot["auction"].clone();
            show.lots.push(serde_json::from_value(lot).unwrap());
        }
        show
    };
    state.of_kind("show").map(assemble).collect()
}

pub(super) fn check(state: &State, _: &[Order], found: &mut Vec<String>) {
    check_membership(state, found);
    for show in stored_shows(state) {
        let mut report = |what: String| found.push(format!("{} {what}", show.id));
        let has = |kind, partition: &Id| state.of_kind(kind).any(|record| record.partition == *partition);
        // The order workload stores its shows directly, without a stage.
        let Some(stage) = view(state, show.id.as_id()) else {
            if has("active_show", show.id.as_id()) {
                report("has no stage".into());
            }
            continue;
        };
        let records = state
            .of_kind("show_lot")
            .filter(|lot| lot.partition == *show.id.as_id());
        if records.count() > show.lots.len() {
            report("has records of lots that are not in its queue".into());
        }
        check_lots(state, &show, &stage, &mut report);
        let (has_ended, is_running) = (
            show.ended_at_ms.is_some(),
            show.lots.iter().any(|lot| lot.status == LotStatus::Live),
        );
        if has_ended != matches!(stage.phase, Phase::Closed(_)) || has_ended == has("active_show", show.id.as_id()) {
            report(format!(
                "ended at {:?}, but its stage is {:?}",
                show.ended_at_ms, stage.phase
            ));
        }
        let is_listed = state
            .of_kind("show_listing")
            .any(|entry| entry.name == show.id.to_string());
        if is_listed != (!has_ended && (stage.stream.is_some() || is_running)) {
            report(format!("is wrongly listed or unlisted: {show:?}"));
        }
        if has_ended {
            continue;
        }
        if show.stream.as_ref().map(|stream| stream.id.as_str()) != stage.stream.as_ref().map(|(_, id)| id.as_str()) {
            report("has not followed its stream".into());
        }
        let account = state.shards[shard_of(&show.seller)].replica.accounts.get(&show.seller);
        if account.is_some_and(|account| account.ban_reason.is_some()) {
            report("goes on although its seller is banned".into());
        }
        if has("announcement", &show.seller) || show.live_at_ms.is_some() {
            let is_notified = |follower: &&str| state.announced.contains(&(id(follower), show.seller.clone()));
            FOLLOWERS
                .iter()
                .filter(|follower| !is_notified(follower))
                .for_each(|follower| report(format!("was never announced to {follower}")));
        }
    }
}

fn view(state: &State, auction: &Id) -> Option<AuctionView> {
    state.shards[shard_of(auction)].replica.view(auction)
}

fn events<'a>(state: &'a State, auction: &Id) -> &'a [Arc<Event>] {
    let auctions = &state.shards[shard_of(auction)].replica.auctions;
    auctions.events(auction, 0, usize::MAX).unwrap_or_default()
}

/// No write gives a show a lot that another show has.
fn check_membership(state: &State, found: &mut Vec<String>) {
    let mut lots_by_record = BTreeMap::new();
    for commit in state.log.iter().map(|applied| &applied.commit) {
        let show = &commit.partition;
        for write in &commit.writes {
            let lots = match (write.kind.as_str(), &write.change) {
                ("show", Change::Put(value)) => serde_json::from_slice::<Show>(value).unwrap().lots,
                ("show_lot", Change::Put(value)) => {
                    let mut record: Value = serde_json::from_slice(value).unwrap();
                    vec![serde_json::from_value(record["lot"].take()).unwrap()]
                }
                ("show_lot", _) => Vec::new(),
                _ => continue,
            };
            let lots: Vec<Id> = lots.into_iter().map(|lot| lot.auction).collect();
            lots_by_record.insert((show, &write.name), lots.clone());
            for ((other, _), held) in lots_by_record.iter().filter(|((other, _), _)| *other != show) {
                let shared = lots.iter().filter(|lot| held.contains(lot));
                found.extend(shared.map(|lot| format!("{lot} is in two shows: {other} and {show}")));
            }
        }
    }
}

fn agrees(lot: &Lot, view: &AuctionView) -> bool {
    let sale = view.leader.as_ref().map(|winner| (winner.to_string(), view.price));
    match (lot.status, view.phase) {
        (LotStatus::Queued | LotStatus::Skipped, Phase::Draft) | (LotStatus::Live, Phase::Paused) => true,
        (LotStatus::Closed, Phase::Closed(outcome)) => lot.sale == sale.filter(|_| outcome == Outcome::Sold),
        _ => false,
    }
}

fn check_lots(state: &State, show: &Show, stage: &AuctionView, report: &mut impl FnMut(String)) {
    let mut previous_close = Some(auction::ShardTime(0));
    for lot in &show.lots {
        let (name, view, events) = (
            &lot.auction,
            view(state, &lot.auction).unwrap(),
            events(state, &lot.auction),
        );
        if !agrees(lot, &view) {
            report(format!("has {name} as {:?}, but it is {:?}", lot.status, view.phase));
        }
        if view.phase == Phase::Paused && (stage.stream.is_some() || show.ended_at_ms.is_some()) {
            report(format!("has left {name} paused"));
        }
        if view.phase == Phase::Paused && view.bidders.len() != stage.bidders.len() {
            report(format!("has not copied its bans to {name}"));
        }
        let Some(open) = events.iter().find(|event| matches!(event.kind, EventKind::Open(_))) else {
            continue;
        };
        if open.id.is_none() {
            report(format!("has {name}, which was started directly"));
        }
        if previous_close.is_none_or(|closed| open.shard_time < closed) {
            report(format!("opened {name} while another lot was running"));
        }
        let close = events
            .iter()
            .find(|event| matches!(event.kind, EventKind::Close { .. }));
        previous_close = close.map(|close| close.shard_time);
    }
}
