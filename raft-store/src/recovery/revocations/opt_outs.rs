//! The consent that users have withdrawn, and that a restore must not bring back: pre-bids and e-mail.
//!
//! An auction forgets a withdrawn pre-bid, so the evidence is a record in its partition (`commerce_shows::pre_bids`).

use super::tables::{adopt, counterpart, field, for_each_record, put, read, write};
use crate::{state::ReplicatedState, types::Payload};
use auction::{Action, Actor, Command, Id, Phase, Rights, ShardEntry, TimedCommand};
use marketplace::record::Record;
use serde_json::{Value, json};
use std::io;

const WITHDRAWAL_KIND: &str = "pre_bid_withdrawal";
const CONTACT_KIND: &str = "contact";

/// Applies the opt-outs of `latest` that an older state of the same shard lacks.
pub(super) fn apply(state: &mut ReplicatedState, latest: &ReplicatedState) -> io::Result<()> {
    for_each_record(latest, WITHDRAWAL_KIND, |withdrawal| {
        if counterpart(state, withdrawal)?.is_none_or(|known| known.value != withdrawal.value) {
            withdraw_pre_bid(state, withdrawal)?;
        }
        Ok(())
    })?;
    for_each_record(latest, CONTACT_KIND, |contact| restrict_mail(state, contact))
}

fn withdraw_pre_bid(state: &mut ReplicatedState, withdrawal: &Record) -> io::Result<()> {
    let (shard, auction) = (&state.shard, &withdrawal.partition);
    let is_unopened = matches!(shard.phase_in_memory(auction), Some(Phase::Draft | Phase::Scheduled));
    let has_pre_bid = |bidder: &Id| is_unopened && shard.standing(auction, bidder).pre_bid.is_some();
    let Some(id) = Id::parse(&withdrawal.name).filter(has_pre_bid) else {
        return Ok(());
    };
    let rights = Rights::default();
    execute(state, auction, Actor { id, rights }, Action::WithdrawPreBid);
    // A later restore of the new history needs the evidence too.
    adopt(state, withdrawal)
}

/// Applies an auction command in one more log entry, without advancing the time.
fn execute(state: &mut ReplicatedState, auction: &Id, actor: Actor, action: Action) {
    let command = Command {
        auction: auction.clone(),
        actor,
        id: None,
        first_sent: None,
        action,
    };
    let (shard, arrived) = (&state.shard, state.shard.watermark(auction));
    let entry = ShardEntry {
        epoch: shard.epoch(),
        seq: shard.next_entry_seq(),
        at: shard.time(),
        // Otherwise this entry would advance them, and could close one before the restore has paused it.
        backlog: shard.lagging_below(shard.time()).collect(),
        commands: vec![TimedCommand { arrived, command }],
        ..ShardEntry::default()
    };
    state.apply(&Payload::entry(entry));
}

/// Mutes the topics that `latest` mutes, and forgets an address that it no longer has. A newer address is not copied,
/// because the restore may be undoing a takeover of the account.
fn restrict_mail(state: &mut ReplicatedState, latest: &Record) -> io::Result<()> {
    let user = &latest.partition;
    if state
        .accounts
        .read(user)?
        .is_none_or(|account| account.issuer.is_empty())
    {
        return Ok(());
    }
    let known: Value = match read(state, user, CONTACT_KIND)? {
        Some(record) => serde_json::from_slice(&record.value)?,
        None => json!({"muted": [], "is_chosen": false, "codes_ms": []}),
    };
    let mut merged = known.clone();
    if let (Some(muted), Value::Array(mut added)) = (merged["muted"].as_array_mut(), field(latest, "muted")) {
        added.retain(|topic| !muted.contains(topic));
        muted.extend(added);
    }
    if known["mailbox"].is_object() && known["mailbox"]["address"] != field(latest, "mailbox")["address"] {
        merged["mailbox"] = Value::Null;
    }
    if field(latest, "is_chosen").as_bool() == Some(true) {
        // The next sign-in would otherwise adopt the identity provider's address.
        merged["is_chosen"] = Value::Bool(true);
    }
    if merged == known {
        return Ok(());
    }
    write(state, user, CONTACT_KIND, "", put(&merged))
}

#[cfg(test)]
mod tests {
    use super::{
        super::tests::{copy, id, reapply, with_accounts},
        *,
    };
    use auction::{Currency, Definition, RULES_VERSION, Terms};

    fn act(state: &mut ReplicatedState, user: &str, action: Action) {
        let rights = Rights::SELLER.and(Rights::BIDDER).and(Rights::MEMBER);
        execute(state, &id("lamp"), Actor { id: id(user), rights }, action);
    }

    fn note_withdrawal(state: &mut ReplicatedState, user: &str, at_ms: u64) {
        write(state, &id("lamp"), WITHDRAWAL_KIND, user, put(&json!({"at_ms": at_ms}))).unwrap();
    }

    #[test]
    fn only_the_pre_bids_that_were_withdrawn_later_are_dropped() {
        let (mut restored, bidders) = (with_accounts(&[]), ["withdraws", "returned", "twice", "stays"]);
        restored.apply(&Payload::Rules(RULES_VERSION));
        let definition = Definition {
            seller: id("sue"),
            title: "Lamp".into(),
            description: String::new(),
            relist_of: None,
            terms: Terms::new(Currency(*b"KRW"), 1_000, 60_000),
        };
        act(&mut restored, "sue", Action::Create(Box::new(definition)));
        note_withdrawal(&mut restored, "returned", 1);
        note_withdrawal(&mut restored, "twice", 1);
        for bidder in bidders {
            let (maximum, salt, version) = (2_000, [1; 32], None);
            act(&mut restored, bidder, Action::PreBid { maximum, salt, version });
        }
        let mut latest = copy(&restored);
        note_withdrawal(&mut latest, "withdraws", 2);
        note_withdrawal(&mut latest, "twice", 2);
        reapply(&latest, &mut restored);
        let left = bidders.map(|bidder| restored.shard.standing(&id("lamp"), &id(bidder)).pre_bid);
        assert_eq!(left, [None, Some(2_000), None, Some(2_000)]);
    }

    #[test]
    fn muted_topics_and_removed_addresses_stay_so() {
        let contact = |address: Option<&str>, muted: &[&str], is_chosen: bool| {
            let mailbox = address.map(|address| json!({"address": address}));
            json!({"mailbox": mailbox, "muted": muted, "is_chosen": is_chosen})
        };
        let (ann, old) = (id("m-ann"), Some("ann@example.com"));
        for (later, expected) in [
            (
                contact(old, &["payments"], false),
                contact(old, &["sales", "payments"], false),
            ),
            (contact(None, &[], true), contact(None, &["sales"], true)),
            (
                contact(Some("eve@example.com"), &[], true),
                contact(None, &["sales"], true),
            ),
        ] {
            let mut restored = with_accounts(&["m-ann"]);
            write(
                &mut restored,
                &ann,
                CONTACT_KIND,
                "",
                put(&contact(old, &["sales"], false)),
            )
            .unwrap();
            let mut latest = copy(&restored);
            write(&mut latest, &ann, CONTACT_KIND, "", put(&later)).unwrap();
            reapply(&latest, &mut restored);
            let stored = read(&restored, &ann, CONTACT_KIND).unwrap().unwrap();
            assert_eq!(serde_json::from_slice::<Value>(&stored.value).unwrap(), expected);
        }
    }
}
