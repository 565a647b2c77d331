//! Protobuf encoding of item media and their commands (`auction::goods`).

use super::{BadWire, Wire, actor, id, need};
use auction::{
    AuctionId, Id,
    goods::{Ask, Gallery, Good, Kind, Stage, Step},
};
use proto::log::v1 as pb;
use std::sync::Arc;

fn kind(number: u32) -> Result<Kind, BadWire> {
    let kind = Kind::ALL.into_iter().find(|kind| *kind as u32 == number);
    kind.ok_or(BadWire::Invalid("kind"))
}

impl Wire for Ask {
    type Proto = pb::GoodsAsk;

    fn to_proto(&self) -> pb::GoodsAsk {
        use pb::goods_ask::{Add, Arrange, Fail, Step as Pb, Work};
        let work = |id: Id, node, for_ms, done_ppm| Work {
            id: (&id).into(),
            node,
            for_ms,
            done_ppm,
        };
        let step = match self.step.clone() {
            Step::Add {
                id,
                kind,
                name,
                node,
                for_ms,
            } => Pb::Add(Add {
                id: (&id).into(),
                kind: kind as u32,
                name,
                node,
                for_ms,
            }),
            Step::Drop { id } => Pb::Drop((&id).into()),
            Step::Again { id } => Pb::Again((&id).into()),
            Step::Arrange { ids } => Pb::Arrange(Arrange {
                ids: ids.iter().map(Into::into).collect(),
            }),
            Step::Take { id, node, for_ms } => Pb::Take(work(id, node, for_ms, 0)),
            Step::Go {
                id,
                node,
                for_ms,
                done_ppm,
            } => Pb::Go(work(id, node, for_ms, done_ppm)),
            Step::PutOff { id, node } => Pb::PutOff(work(id, node, 0, 0)),
            Step::Ready { id, node, said } => Pb::Ready(Fail {
                id: (&id).into(),
                node,
                said,
                for_good: false,
            }),
            Step::Fail {
                id,
                node,
                why,
                for_good,
            } => Pb::Fail(Fail {
                id: (&id).into(),
                node,
                said: why,
                for_good,
            }),
        };
        pb::GoodsAsk {
            auction: (&self.auction).into(),
            actor: (&self.actor.id).into(),
            rights: u32::from(self.actor.rights.0),
            now_ms: self.now_ms,
            step: Some(step),
        }
    }

    fn from_proto(proto: pb::GoodsAsk) -> Result<Ask, BadWire> {
        use pb::goods_ask::Step as Pb;
        let of = |text: &str| id(text, "good");
        let step = match need(proto.step, "step")? {
            Pb::Add(add) => Step::Add {
                id: of(&add.id)?,
                kind: kind(add.kind)?,
                name: add.name,
                node: add.node,
                for_ms: add.for_ms,
            },
            Pb::Drop(id) => Step::Drop { id: of(&id)? },
            Pb::Again(id) => Step::Again { id: of(&id)? },
            Pb::Arrange(order) => Step::Arrange {
                ids: order.ids.iter().map(|id| of(id)).collect::<Result<_, _>>()?,
            },
            Pb::Take(work) => Step::Take {
                id: of(&work.id)?,
                node: work.node,
                for_ms: work.for_ms,
            },
            Pb::Go(work) => Step::Go {
                id: of(&work.id)?,
                node: work.node,
                for_ms: work.for_ms,
                done_ppm: work.done_ppm,
            },
            Pb::PutOff(work) => Step::PutOff {
                id: of(&work.id)?,
                node: work.node,
            },
            Pb::Ready(end) => Step::Ready {
                id: of(&end.id)?,
                node: end.node,
                said: end.said,
            },
            Pb::Fail(end) => Step::Fail {
                id: of(&end.id)?,
                node: end.node,
                why: end.said,
                for_good: end.for_good,
            },
        };
        Ok(Ask {
            auction: id(&proto.auction, "auction")?,
            actor: actor(&proto.actor, proto.rights)?,
            now_ms: proto.now_ms,
            step,
        })
    }
}

impl Wire for Good {
    type Proto = pb::Good;

    fn to_proto(&self) -> pb::Good {
        pb::Good {
            id: (&self.id).into(),
            kind: self.kind as u32,
            name: self.name.clone(),
            stage: self.stage as u32,
            node: self.node,
            until_ms: self.until_ms,
            tries: self.tries,
            done_ppm: self.done_ppm,
            said: self.said.clone(),
        }
    }

    fn from_proto(proto: pb::Good) -> Result<Good, BadWire> {
        let stage = Stage::ALL.into_iter().find(|stage| *stage as u32 == proto.stage);
        Ok(Good {
            id: id(&proto.id, "good")?,
            kind: kind(proto.kind)?,
            name: proto.name,
            stage: stage.ok_or(BadWire::Invalid("stage"))?,
            node: proto.node,
            until_ms: proto.until_ms,
            tries: proto.tries,
            done_ppm: proto.done_ppm,
            said: proto.said,
        })
    }
}

impl Wire for (AuctionId, Gallery) {
    type Proto = pb::Gallery;

    fn to_proto(&self) -> pb::Gallery {
        let (auction, gallery) = self;
        pb::Gallery {
            auction: auction.into(),
            seller: (&gallery.seller).into(),
            goods: gallery.goods.iter().map(Wire::to_proto).collect(),
        }
    }

    fn from_proto(proto: pb::Gallery) -> Result<(AuctionId, Gallery), BadWire> {
        let gallery = Gallery {
            seller: id(&proto.seller, "seller")?,
            goods: Arc::new(super::all(proto.goods)?),
        };
        Ok((id(&proto.auction, "auction")?, gallery))
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use auction::{Actor, Rights, goods::Galleries};

    #[test]
    fn every_step_and_what_it_makes_come_back_as_they_were() {
        let id = |text: &str| Id::parse(text).unwrap();
        let (of, node, for_ms) = (|| id("a"), 3, 100);
        let steps = [
            Step::Add {
                id: of(),
                kind: Kind::Film,
                name: "film.mp4".into(),
                node,
                for_ms,
            },
            Step::Go {
                id: of(),
                node,
                for_ms,
                done_ppm: 9,
            },
            Step::Fail {
                id: of(),
                node,
                why: "no".into(),
                for_good: false,
            },
            Step::Take { id: of(), node, for_ms },
            Step::PutOff { id: of(), node },
            Step::Take { id: of(), node, for_ms },
            Step::Again { id: of() },
            Step::Ready {
                id: of(),
                node,
                said: "{}".into(),
            },
            Step::Arrange {
                ids: vec![of(), id("b")],
            },
            Step::Drop { id: of() },
        ];
        let (mut galleries, seller) = (Galleries::default(), id("sel"));
        for (n, step) in steps.into_iter().enumerate() {
            let rights = Rights::SYSTEM.and(Rights::OPERATOR);
            let ask = Ask {
                auction: id("lot"),
                actor: Actor {
                    id: seller.clone(),
                    rights,
                },
                now_ms: n as u64 * 1_000_000,
                step,
            };
            assert_eq!(Ask::from_bytes(ask.to_bytes()).unwrap(), ask);
            galleries.apply(&ask, |_| Some(&seller)).unwrap();
            for (auction, gallery) in galleries.iter() {
                let one = (auction.clone(), gallery.clone());
                assert_eq!(<(AuctionId, Gallery)>::from_bytes(one.to_bytes()).unwrap(), one);
            }
        }
    }
}
