//! Protobuf encoding of orders and their commands (`auction::order`).

use super::{BadWire, Wire, actor, id, need};
use auction::{
    AuctionId, Currency, Id, Money,
    order::{Ask, Order, Stage, Step},
};
use proto::log::v1 as pb;

impl Wire for Ask {
    type Proto = pb::OrderAsk;

    fn to_proto(&self) -> pb::OrderAsk {
        use pb::order_ask::{Pay, Step as Pb};
        let step = match self.step.clone() {
            Step::Pay { offer, hold } => Pb::Pay(Pay { offer, hold }),
            Step::Decline => Pb::Decline(pb::Nothing {}),
            Step::Due { for_ms } => Pb::DueMs(for_ms),
            Step::Offer => Pb::Offer(pb::Nothing {}),
            Step::Settle => Pb::Settle(pb::Nothing {}),
            Step::Release => Pb::Release(pb::Nothing {}),
            Step::End => Pb::End(pb::Nothing {}),
            Step::Clear { offer } => Pb::Clear(offer),
        };
        pb::OrderAsk {
            auction: (&self.auction).into(),
            actor: (&self.actor.id).into(),
            rights: u32::from(self.actor.rights.0),
            now_ms: self.now_ms,
            step: Some(step),
        }
    }

    fn from_proto(proto: pb::OrderAsk) -> Result<Ask, BadWire> {
        use pb::order_ask::Step as Pb;
        let step = match need(proto.step, "step")? {
            Pb::Pay(pay) => Step::Pay {
                offer: pay.offer,
                hold: pay.hold,
            },
            Pb::Decline(_) => Step::Decline,
            Pb::DueMs(for_ms) => Step::Due { for_ms },
            Pb::Offer(_) => Step::Offer,
            Pb::Settle(_) => Step::Settle,
            Pb::Release(_) => Step::Release,
            Pb::End(_) => Step::End,
            Pb::Clear(offer) => Step::Clear { offer },
        };
        Ok(Ask {
            auction: id(&proto.auction, "auction")?,
            actor: actor(&proto.actor, proto.rights)?,
            now_ms: proto.now_ms,
            step,
        })
    }
}

impl Wire for (AuctionId, Order) {
    type Proto = pb::Order;

    fn to_proto(&self) -> pb::Order {
        let (auction, order) = self;
        let next = |(who, amount): &(Id, Money)| pb::order::Next {
            who: who.into(),
            amount: *amount,
        };
        pb::Order {
            auction: auction.into(),
            seller: (&order.seller).into(),
            to: (&order.to).into(),
            amount: order.amount,
            currency: order.currency.as_str().into(),
            stage: order.stage as u32,
            offer: order.offer,
            due_ms: order.due_ms,
            hold: order.hold.clone(),
            uncleared: order.uncleared,
            changed_ms: order.changed_ms,
            next: order.next.iter().map(next).collect(),
        }
    }

    fn from_proto(proto: pb::Order) -> Result<(AuctionId, Order), BadWire> {
        let stage = Stage::ALL.into_iter().find(|stage| *stage as u32 == proto.stage);
        let next = |one: pb::order::Next| Ok((id(&one.who, "who")?, one.amount));
        let order = Order {
            seller: id(&proto.seller, "seller")?,
            to: id(&proto.to, "to")?,
            amount: proto.amount,
            currency: Currency::parse(&proto.currency).ok_or(BadWire::Invalid("currency"))?,
            stage: stage.ok_or(BadWire::Invalid("stage"))?,
            offer: proto.offer,
            due_ms: proto.due_ms,
            hold: proto.hold,
            uncleared: proto.uncleared,
            changed_ms: proto.changed_ms,
            next: proto.next.into_iter().map(next).collect::<Result<_, BadWire>>()?,
        };
        Ok((id(&proto.auction, "auction")?, order))
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use auction::{
        Actor, Rights,
        order::{Orders, Sale},
    };

    #[test]
    fn every_step_and_what_it_makes_come_back_as_they_were() {
        let id = |text: &str| Id::parse(text).unwrap();
        let sale = Sale {
            seller: id("sel"),
            buyer: id("ann"),
            price: 9,
            currency: Currency::parse("KRW").unwrap(),
            next: vec![(id("bob"), 8)],
        };
        let hold = "h-1".to_owned();
        let steps = [
            Step::Due { for_ms: 3_600_000 },
            Step::Decline,
            Step::End,
            Step::Offer,
            Step::Pay { offer: 2, hold },
            Step::Release,
            Step::Settle,
            Step::Clear { offer: 2 },
        ];
        let mut orders = Orders::default();
        for (step, who) in steps
            .into_iter()
            .zip(["sel", "ann", "sel", "sel", "bob", "sel", "sel", "sel"])
        {
            let actor = Actor {
                id: id(who),
                rights: Rights::MEMBER,
            };
            let (auction, now_ms) = (id("lot"), 5);
            let ask = Ask {
                auction,
                actor,
                now_ms,
                step,
            };
            assert_eq!(Ask::from_bytes(ask.to_bytes()).unwrap(), ask);
            if let Ok(order) = orders.apply(&ask, |_| Some(sale.clone())) {
                let said = (id("lot"), (*order).clone());
                assert_eq!(<(AuctionId, Order)>::from_bytes(said.to_bytes()).unwrap(), said);
            }
        }
        assert_eq!(orders.get(&id("lot")).unwrap().stage, Stage::Free);
    }
}
