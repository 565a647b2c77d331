//! Pauses the open auctions of a state that is about to be restored, so that none closes before its bidders are back.
//!
//! The pauses are ordinary commands in one more log entry, at each auction's own watermark. They therefore extend the
//! hash chains, and cost no auction any time. A pause has no timer, and only the seller or an operator ends it: a
//! returning stream ends only the pause that its loss caused, and a show only the pause that carries its command id.

use crate::{state::ReplicatedState, types::Payload};
use auction::{Action, Actor, AuctionView, Command, EventKind, Id, Phase, Rights, Shard, ShardEntry, TimedCommand};

/// Pauses each auction that is live, or whose pause would end by itself. Returns their number.
///
/// An operator's freeze loses its timer and remains a freeze. Scheduled auctions still start on time.
pub fn pause_open_auctions(state: &mut ReplicatedState) -> u64 {
    let Some(system) = Id::parse("system") else { return 0 };
    let (shard, mut commands, mut paused) = (&state.shard, Vec::new(), 0);
    for view in shard.unclosed_views() {
        let pause = Action::Pause { for_ms: None };
        let (rights, actions) = match view.phase {
            Phase::Live => (Rights::SYSTEM, vec![pause]),
            Phase::Paused if !resumes_by_itself(shard, &view, &system) => continue,
            // A freeze replaces the current pause.
            Phase::Paused if view.frozen => (Rights::OPERATOR, vec![pause]),
            Phase::Paused => (Rights::SYSTEM, vec![Action::Resume, pause]),
            _ => continue,
        };
        paused += 1;
        commands.extend(actions.into_iter().map(|action| TimedCommand {
            arrived: shard.watermark(&view.id),
            command: Command {
                auction: view.id.clone(),
                actor: Actor {
                    id: system.clone(),
                    rights,
                },
                id: None,
                first_sent: None,
                action,
            },
        }));
    }
    if paused > 0 {
        let entry = ShardEntry {
            epoch: shard.epoch(),
            seq: shard.next_entry_seq(),
            at: shard.time(),
            commands,
            ..ShardEntry::default()
        };
        state.apply(&Payload::entry(entry));
    }
    paused
}

/// Whether a timer, the stream's return or the auction's show would end its current pause.
fn resumes_by_itself(shard: &Shard, view: &AuctionView, system: &Id) -> bool {
    let events = shard.events(&view.id, 0, usize::MAX).unwrap_or_default();
    let last_pause = events.iter().rev().find_map(|event| match event.kind {
        EventKind::Pause { until, .. } => Some((event, until)),
        _ => None,
    });
    last_pause.is_some_and(|(pause, until)| match &pause.actor {
        Some(actor) => until.is_some() || (actor == system && pause.id.is_some()),
        None => true,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        recovery::{backup::verify_backup, backup_file::BackupFile},
        state::snapshot::StateSnapshot,
        types::ApplyResponse,
    };
    use auction::{ApplyResult, Currency, Definition, RULES_VERSION, Reason, RejectionLimits, ShardTime, Terms};

    const DURATION_MS: u64 = 60_000;
    const SELLER: (&str, Rights) = ("sue", Rights::SELLER);
    const OPERATOR: (&str, Rights) = ("olga", Rights::OPERATOR);
    const SYSTEM: (&str, Rights) = ("system", Rights::SYSTEM);

    fn id(text: &str) -> Id {
        Id::parse(text).unwrap()
    }

    fn entry(state: &ReplicatedState, at_ms: u64) -> ShardEntry {
        ShardEntry {
            seq: state.shard.next_entry_seq(),
            at: ShardTime(at_ms),
            ..ShardEntry::default()
        }
    }

    fn submit(state: &mut ReplicatedState, auction: &str, by: (&str, Rights), action: Action) -> Result<(), Reason> {
        let mut entry = entry(state, state.shard.time().0);
        let command = Command {
            auction: id(auction),
            actor: Actor {
                id: id(by.0),
                rights: by.1,
            },
            id: Some(id(&format!("show-{}", entry.seq))),
            first_sent: None,
            action,
        };
        let arrived = entry.at;
        entry.commands.push(TimedCommand { arrived, command });
        match state.apply(&Payload::entry(entry)) {
            ApplyResponse::Entry(applied) => match &*applied {
                ApplyResult::Applied(done) => done.verdicts[0].outcome,
                ApplyResult::Void => unreachable!(),
            },
            _ => unreachable!(),
        }
    }

    fn with_live(auctions: &[&str], rules: u32) -> ReplicatedState {
        let mut state = ReplicatedState::new(RejectionLimits::default());
        state.apply(&Payload::Rules(rules));
        let definition = Definition {
            seller: id(SELLER.0),
            title: "Lamp".into(),
            description: String::new(),
            relist_of: None,
            terms: Terms {
                pause_without_stream: true,
                ..Terms::new(Currency::parse("KRW").unwrap(), 1_000, DURATION_MS)
            },
        };
        for auction in auctions {
            submit(
                &mut state,
                auction,
                SELLER,
                Action::Create(Box::new(definition.clone())),
            )
            .unwrap();
            submit(&mut state, auction, SELLER, Action::Start { schedule_version: None }).unwrap();
        }
        state
    }

    fn stream_up(name: &str) -> Action {
        let stream = id(name);
        Action::StreamUp { node: 1, stream }
    }

    fn assert_verifies(state: &ReplicatedState) {
        let body = StateSnapshot::capture(state).encode().unwrap();
        verify_backup(&BackupFile::from_bytes(&body).unwrap()).unwrap();
    }

    #[test]
    fn no_timer_stream_or_show_ends_the_pause() {
        let all = ["live", "timed", "no-stream", "show", "frozen", "manual"];
        let mut state = with_live(&all, RULES_VERSION);
        state.apply(&Payload::entry(entry(&state, 10_000)));
        let pause = |for_ms| Action::Pause { for_ms };
        for (auction, by, action) in [
            ("timed", SELLER, pause(Some(20_000))),
            ("no-stream", SYSTEM, stream_up("first")),
            ("no-stream", SYSTEM, Action::StreamDown { stream: id("first") }),
            ("show", SYSTEM, pause(None)),
            ("frozen", OPERATOR, pause(Some(20_000))),
            ("manual", SELLER, pause(None)),
        ] {
            submit(&mut state, auction, by, action).unwrap();
        }
        assert_eq!(pause_open_auctions(&mut state), 5, "the seller's own pause stays");
        assert_eq!(pause_open_auctions(&mut state), 0);

        state.apply(&Payload::entry(entry(&state, 100 * DURATION_MS)));
        for auction in all {
            submit(&mut state, auction, SYSTEM, stream_up("second")).unwrap();
            let view = state.shard.view(&id(auction)).unwrap();
            assert_eq!((view.phase, view.left_ms), (Phase::Paused, Some(50_000)), "{auction}");
            assert!(!resumes_by_itself(&state.shard, &view, &id("system")), "{auction}");
            let expected = if auction == "frozen" {
                Err(Reason::Frozen)
            } else {
                Ok(())
            };
            assert_eq!(submit(&mut state, auction, SELLER, Action::Resume), expected);
        }
        submit(&mut state, "frozen", OPERATOR, Action::Resume).unwrap();
        assert_verifies(&state);
    }

    #[test]
    fn an_auction_with_a_backlog_keeps_its_time_under_every_rules_version() {
        for rules in 1..=RULES_VERSION {
            let mut state = with_live(&["busy"], rules);
            let lagging = ShardEntry {
                backlog: vec![(id("busy"), ShardTime(59_000))],
                ..entry(&state, DURATION_MS + 500)
            };
            state.apply(&Payload::entry(lagging));
            assert_eq!(pause_open_auctions(&mut state), 1);
            let view = state.shard.view(&id("busy")).unwrap();
            assert_eq!((view.phase, view.left_ms), (Phase::Paused, Some(1_000)));
            assert_eq!(state.shard.clamped(), 0);
            assert_verifies(&state);
        }
    }
}
