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
        use pb::media_command::{Action as Pb, Add, JobResult, JobUpdate, Reorder};
        let update = |id: Id, node, lease_ms, progress_ppm| JobUpdate {
            id: (&id).into(),
            node,
            lease_ms,
            progress_ppm,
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
                lease_ms,
            }),
            MediaAction::Delete { id } => Pb::Delete((&id).into()),
            MediaAction::Retry { id } => Pb::Retry((&id).into()),
            MediaAction::Reorder { ids } => Pb::Reorder(Reorder {
                ids: ids.iter().map(Into::into).collect(),
            }),
            MediaAction::Claim { id, node, lease_ms } => Pb::Claim(update(id, node, lease_ms, 0)),
            MediaAction::RenewLease {
                id,
                node,
                lease_ms,
                progress_ppm,
            } => Pb::RenewLease(update(id, node, lease_ms, progress_ppm)),
            MediaAction::Postpone { id, node } => Pb::Postpone(update(id, node, 0, 0)),
            MediaAction::MarkLost { id, node } => Pb::MarkLost(update(id, node, 0, 0)),
            MediaAction::MarkFound { id, node } => Pb::MarkFound(update(id, node, 0, 0)),
            MediaAction::Complete { id, node, detail } => Pb::Complete(JobResult {
                id: (&id).into(),
                node,
                detail,
                permanent: false,
            }),
            MediaAction::Fail {
                id,
                node,
                error,
                permanent,
            } => Pb::Fail(JobResult {
                id: (&id).into(),
                node,
                detail: error,
                permanent,
            }),
        };
        pb::MediaCommand {
            auction: (&self.auction).into(),
            actor: (&self.actor.id).into(),
            rights: u32::from(self.actor.rights.0),
            now_ms: self.now_ms,
            action: Some(action),
        }
    }

    fn from_proto(proto: pb::MediaCommand) -> Result<MediaCommand, DecodeError> {
        use pb::media_command::Action as Pb;
        let of = |text: &str| parse_id(text, "id");
        let action = match required(proto.action, "action")? {
            Pb::Add(add) => MediaAction::Add {
                id: of(&add.id)?,
                kind: kind(add.kind)?,
                name: add.name,
                node: add.node,
                lease_ms: add.lease_ms,
            },
            Pb::Delete(id) => MediaAction::Delete { id: of(&id)? },
            Pb::Retry(id) => MediaAction::Retry { id: of(&id)? },
            Pb::Reorder(order) => MediaAction::Reorder {
                ids: order.ids.iter().map(|id| of(id)).collect::<Result<_, _>>()?,
            },
            Pb::Claim(update) => MediaAction::Claim {
                id: of(&update.id)?,
                node: update.node,
                lease_ms: update.lease_ms,
            },
            Pb::RenewLease(update) => MediaAction::RenewLease {
                id: of(&update.id)?,
                node: update.node,
                lease_ms: update.lease_ms,
                progress_ppm: update.progress_ppm,
            },
            Pb::Postpone(update) => MediaAction::Postpone {
                id: of(&update.id)?,
                node: update.node,
            },
            Pb::MarkLost(update) => MediaAction::MarkLost {
                id: of(&update.id)?,
                node: update.node,
            },
            Pb::MarkFound(update) => MediaAction::MarkFound {
                id: of(&update.id)?,
                node: update.node,
            },
            Pb::Complete(result) => MediaAction::Complete {
                id: of(&result.id)?,
                node: result.node,
                detail: result.detail,
            },
            Pb::Fail(result) => MediaAction::Fail {
                id: of(&result.id)?,
                node: result.node,
                error: result.detail,
                permanent: result.permanent,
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
            status: self.status as u32,
            node: self.node,
            until_ms: self.until_ms,
            attempts: self.attempts,
            progress_ppm: self.progress_ppm,
            detail: self.detail.clone(),
        }
    }

    fn from_proto(proto: pb::ItemMedia) -> Result<ItemMedia, DecodeError> {
        let status = JobStatus::ALL.into_iter().find(|status| *status as u32 == proto.status);
        Ok(ItemMedia {
            id: parse_id(&proto.id, "id")?,
            kind: kind(proto.kind)?,
            name: proto.name,
            status: status.ok_or(DecodeError::Invalid("status"))?,
            node: proto.node,
            until_ms: proto.until_ms,
            attempts: proto.attempts,
            progress_ppm: proto.progress_ppm,
            detail: proto.detail,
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
            items: gallery.items.iter().map(ProtoCodec::to_proto).collect(),
        }
    }

    fn from_proto(proto: pb::Gallery) -> Result<(AuctionId, Gallery), DecodeError> {
        let gallery = Gallery {
            seller: parse_id(&proto.seller, "seller")?,
            items: Arc::new(super::decode_all(proto.items)?),
        };
        Ok((parse_id(&proto.auction, "auction")?, gallery))
    }
}

#[cfg(test)]
mod tests {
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
                name: "video.mp4".into(),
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
