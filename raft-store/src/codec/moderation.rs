//! Protobuf encoding of chat moderation settings and commands (`marketplace::moderation`).

use super::{DecodeError, ProtoCodec, decode_actor, parse_id, required};
use auction::{AuctionId, Id};
use marketplace::moderation::{ChatModeration, ModerationAction, ModerationCommand};
use proto::log::v1 as pb;

impl ProtoCodec for ModerationCommand {
    type Proto = pb::ModerationCommand;

    fn to_proto(&self) -> pb::ModerationCommand {
        use pb::moderation_command::{self as command, Order as Pb};
        let action = match self.action.clone() {
            ModerationAction::SlowMode { interval_s } => Pb::SlowS(interval_s),
            ModerationAction::Mute { user, duration_ms } => Pb::Quiet(command::Quiet {
                who: (&user).into(),
                for_ms: duration_ms,
            }),
            ModerationAction::SetModerator { user, enabled } => Pb::Host(command::Host {
                who: (&user).into(),
                is: enabled,
            }),
            ModerationAction::Pin { text } => Pb::Pin(text),
            ModerationAction::BanWord { word, enabled } => Pb::Word(command::Word { word, is: enabled }),
        };
        pb::ModerationCommand {
            auction: (&self.auction).into(),
            actor: (&self.actor.id).into(),
            rights: u32::from(self.actor.rights.0),
            now_ms: self.now_ms,
            order: Some(action),
        }
    }

    fn from_proto(proto: pb::ModerationCommand) -> Result<ModerationCommand, DecodeError> {
        use pb::moderation_command::Order as Pb;
        let action = match required(proto.order, "order")? {
            Pb::SlowS(interval_s) => ModerationAction::SlowMode { interval_s },
            Pb::Quiet(command) => ModerationAction::Mute {
                user: parse_id(&command.who, "who")?,
                duration_ms: command.for_ms,
            },
            Pb::Host(command) => ModerationAction::SetModerator {
                user: parse_id(&command.who, "who")?,
                enabled: command.is,
            },
            Pb::Pin(text) => ModerationAction::Pin { text },
            Pb::Word(command) => ModerationAction::BanWord {
                word: command.word,
                enabled: command.is,
            },
        };
        Ok(ModerationCommand {
            auction: parse_id(&proto.auction, "auction")?,
            actor: decode_actor(&proto.actor, proto.rights)?,
            now_ms: proto.now_ms,
            action,
        })
    }
}

impl ProtoCodec for (AuctionId, ChatModeration) {
    type Proto = pb::ChatModeration;

    fn to_proto(&self) -> pb::ChatModeration {
        let (auction, house) = self;
        let quiet = |(user, until): (&Id, &u64)| pb::chat_moderation::Quiet {
            who: user.into(),
            until_ms: *until,
        };
        pb::ChatModeration {
            auction: auction.into(),
            seller: (&house.seller).into(),
            slow_s: house.slow_mode_s,
            quiet: house.muted.iter().map(quiet).collect(),
            hosts: house.moderators.iter().map(Into::into).collect(),
            pinned: house.pinned.clone(),
            words: house.banned_words.iter().cloned().collect(),
        }
    }

    fn from_proto(proto: pb::ChatModeration) -> Result<(AuctionId, ChatModeration), DecodeError> {
        let quiet = |one: pb::chat_moderation::Quiet| Ok((parse_id(&one.who, "who")?, one.until_ms));
        let house = ChatModeration {
            seller: parse_id(&proto.seller, "seller")?,
            slow_mode_s: proto.slow_s,
            muted: proto.quiet.into_iter().map(quiet).collect::<Result<_, DecodeError>>()?,
            moderators: proto
                .hosts
                .iter()
                .map(|user| parse_id(user, "host"))
                .collect::<Result<_, _>>()?,
            pinned: proto.pinned,
            banned_words: proto.words.into_iter().collect(),
        };
        Ok((parse_id(&proto.auction, "auction")?, house))
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use auction::{Actor, Rights};
    use marketplace::moderation::ChatModerations;

    #[test]
    fn commands_and_resulting_state_round_trip() {
        let id = |text: &str| Id::parse(text).unwrap();
        let (mut houses, seller) = (ChatModerations::default(), id("sel"));
        for action in [
            ModerationAction::SlowMode { interval_s: 7 },
            ModerationAction::Mute {
                user: id("bob"),
                duration_ms: 9,
            },
            ModerationAction::SetModerator {
                user: id("ann"),
                enabled: true,
            },
            ModerationAction::Pin { text: "안녕".into() },
            ModerationAction::BanWord {
                word: "광고".into(),
                enabled: true,
            },
        ] {
            let actor = Actor {
                id: seller.clone(),
                rights: Rights::SELLER,
            };
            let (auction, now_ms) = (id("lot"), 5);
            let command = ModerationCommand {
                auction,
                actor,
                now_ms,
                action,
            };
            assert_eq!(ModerationCommand::from_bytes(command.to_bytes()).unwrap(), command);
            houses.apply(&command, |_| Some(&seller)).unwrap();
        }
        let said = (id("lot"), (*houses.get(&id("lot"), &seller)).clone());
        assert_eq!(
            <(AuctionId, ChatModeration)>::from_bytes(said.to_bytes()).unwrap(),
            said
        );
    }
}
