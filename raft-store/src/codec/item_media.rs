//! Protobuf encoding of item media and their commands (`marketplace::item_media`).

use super::{DecodeError, ProtoCodec, decode_actor, parse_id, required};
use auction::{AuctionId, Id};
use marketplace::item_media::{Gallery, ItemMedia, JobStatus, MediaAction, MediaCommand, MediaKind};
use proto::log::v1 as pb;
use std::sync::Arc;

fn kind(number: u32) -> Result<MediaKind, DecodeError> {
    let kind = MediaKind::ALL.into_iter().find(|kind| *kind as u32 == number);
    kind.ok_or(DecodeError::Invalid("kind"))
}

impl ProtoCodec for MediaCommand {
    type Proto = pb::MediaCommand;

    fn to_proto(&self) -> pb::MediaCommand {
        use pb::media_command::{Add, Arrange, Fail, Step as Pb, Work};
        let work = |id: Id, node, lease_ms, progress_ppm| Work {
            id: (&id).into(),
            node,
            for_ms: lease_ms,
            done_ppm: progress_ppm,
        };
        let action = match self.action.clone() {
            MediaAction::Add {
                id,
                kind,
                name,
                node,
                lease_ms,
            } => Pb::Add(Add {
                id: (&id).into(),
                kind: kind as u32,
                name,
                node,
                for_ms: lease_ms,
            }),
            MediaAction::Delete { id } => Pb::Drop((&id).into()),
            MediaAction::Retry { id } => Pb::Again((&id).into()),
            MediaAction::Reorder { ids } => Pb::Arrange(Arrange {
                ids: ids.iter().map(Into::into).collect(),
            }),
            MediaAction::Claim { id, node, lease_ms } => Pb::Take(work(id, node, lease_ms, 0)),
            MediaAction::RenewLease {
                id,
                node,
                lease_ms,
                progress_ppm,
            } => Pb::Go(work(id, node, lease_ms, progress_ppm)),
            MediaAction::Postpone { id, node } => Pb::PutOff(work(id, node, 0, 0)),
            MediaAction::MarkLost { id, node } => Pb::MarkLost(work(id, node, 0, 0)),
            MediaAction::MarkFound { id, node } => Pb::MarkFound(work(id, node, 0, 0)),
            MediaAction::Complete { id, node, detail } => Pb::Ready(Fail {
                id: (&id).into(),
                node,
                said: detail,
                for_good: false,
            }),
            MediaAction::Fail {
                id,
                node,
                error,
                permanent,
            } => Pb::Fail(Fail {
                id: (&id).into(),
                node,
                said: error,
                for_good: permanent,
            }),
        };
        pb::MediaCommand {
            auction: (&self.auction).into(),
            actor: (&self.actor.id).into(),
            rights: u32::from(self.actor.rights.0),
            now_ms: self.now_ms,
            step: Some(action),
        }
    }

    fn from_proto(proto: pb::MediaCommand) -> Result<MediaCommand, DecodeError> {
        use pb::media_command::Step as Pb;
        let of = |text: &str| parse_id(text, "good");
        let action = match required(proto.step, "step")? {
            Pb::Add(add) => MediaAction::Add {
                id: of(&add.id)?,
                kind: kind(add.kind)?,
                name: add.name,
                node: add.node,
                lease_ms: add.for_ms,
            },
            Pb::Drop(id) => MediaAction::Delete { id: of(&id)? },
            Pb::Again(id) => MediaAction::Retry { id: of(&id)? },
            Pb::Arrange(order) => MediaAction::Reorder {
                ids: order.ids.iter().map(|id| of(id)).collect::<Result<_, _>>()?,
            },
            Pb::Take(work) => MediaAction::Claim {
                id: of(&work.id)?,
                node: work.node,
                lease_ms: work.for_ms,
            },
            Pb::Go(work) => MediaAction::RenewLease {
                id: of(&work.id)?,
                node: work.node,
                lease_ms: work.for_ms,
                progress_ppm: work.done_ppm,
            },
            Pb::PutOff(work) => MediaAction::Postpone {
                id: of(&work.id)?,
                node: work.node,
            },
            Pb::MarkLost(work) => MediaAction::MarkLost {
                id: of(&work.id)?,
                node: work.node,
            },
            Pb::MarkFound(work) => MediaAction::MarkFound {
                id: of(&work.id)?,
                node: work.node,
            },
            Pb::Ready(end) => MediaAction::Complete {
                id: of(&end.id)?,
                node: end.node,
                detail: end.said,
            },
            Pb::Fail(end) => MediaAction::Fail {
                id: of(&end.id)?,
                node: end.node,
                error: end.said,
                permanent: end.for_good,
            },
        };
        Ok(MediaCommand {
            auction: parse_id(&proto.auction, "auction")?,
            actor: decode_actor(&proto.actor, proto.rights)?,
            now_ms: proto.now_ms,
            action,
        })
    }
}

impl ProtoCodec for ItemMedia {
    type Proto = pb::ItemMedia;

    fn to_proto(&self) -> pb::ItemMedia {
        pb::ItemMedia {
            id: (&self.id).into(),
            kind: self.kind as u32,
            name: self.name.clone(),
            stage: self.status as u32,
            node: self.node,
            until_ms: self.until_ms,
            tries: self.attempts,
            done_ppm: self.progress_ppm,
            said: self.detail.clone(),
        }
    }

    fn from_proto(proto: pb::ItemMedia) -> Result<ItemMedia, DecodeError> {
        let stage = JobStatus::ALL.into_iter().find(|stage| *stage as u32 == proto.stage);
        Ok(ItemMedia {
            id: parse_id(&proto.id, "good")?,
            kind: kind(proto.kind)?,
            name: proto.name,
            status: stage.ok_or(DecodeError::Invalid("stage"))?,
            node: proto.node,
            until_ms: proto.until_ms,
            attempts: proto.tries,
            progress_ppm: proto.done_ppm,
            detail: proto.said,
        })
    }
}

impl ProtoCodec for (AuctionId, Gallery) {
    type Proto = pb::Gallery;

    fn to_proto(&self) -> pb::Gallery {
        let (auction, gallery) = self;
        pb::Gallery {
            auction: auction.into(),
            seller: (&gallery.seller).into(),
            goods: gallery.items.iter().map(ProtoCodec::to_proto).collect(),
        }
    }

    fn from_proto(proto: pb::Gallery) -> Result<(AuctionId, Gallery), DecodeError> {
        let gallery = Gallery {
            seller: parse_id(&proto.seller, "seller")?,
            items: Arc::new(super::decode_all(proto.goods)?),
        };
        Ok((parse_id(&proto.auction, "auction")?, gallery))
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use auction::{Actor, Rights};
    use marketplace::item_media::Galleries;

    #[test]
    fn commands_and_resulting_state_round_trip() {
        let id = |text: &str| Id::parse(text).unwrap();
        let (of, node, lease_ms) = (|| id("a"), 3, 100);
        let steps = [
            MediaAction::Add {
                id: of(),
                kind: MediaKind::Video,
                name: "film.mp4".into(),
                node,
                lease_ms,
            },
            MediaAction::RenewLease {
                id: of(),
                node,
                lease_ms,
                progress_ppm: 9,
            },
            MediaAction::Fail {
                id: of(),
                node,
                error: "no".into(),
                permanent: false,
            },
            MediaAction::Claim {
                id: of(),
                node,
                lease_ms,
            },
            MediaAction::Postpone { id: of(), node },
            MediaAction::Claim {
                id: of(),
                node,
                lease_ms,
            },
            MediaAction::Retry { id: of() },
            MediaAction::Complete {
                id: of(),
                node,
                detail: "{}".into(),
            },
            MediaAction::MarkLost { id: of(), node },
            MediaAction::MarkFound { id: of(), node },
            MediaAction::Reorder {
                ids: vec![of(), id("b")],
            },
            MediaAction::Delete { id: of() },
        ];
        let (mut galleries, seller) = (Galleries::default(), id("sel"));
        for (n, action) in steps.into_iter().enumerate() {
            let rights = Rights::SYSTEM.and(Rights::OPERATOR);
            let command = MediaCommand {
                auction: id("lot"),
                actor: Actor {
                    id: seller.clone(),
                    rights,
                },
                now_ms: n as u64 * 1_000_000,
                action,
            };
            assert_eq!(MediaCommand::from_bytes(command.to_bytes()).unwrap(), command);
            galleries.apply(&command, |_| Some(&seller)).unwrap();
            for (auction, gallery) in galleries.iter() {
                let one = (auction.clone(), gallery.clone());
                assert_eq!(<(AuctionId, Gallery)>::from_bytes(one.to_bytes()).unwrap(), one);
            }
        }
    }
}
