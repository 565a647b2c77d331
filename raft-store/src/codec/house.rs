//! Protobuf encoding of chat moderation settings and commands (`auction::house`).

use super::{BadWire, Wire, actor, id, need};
use auction::{
    AuctionId, Id,
    house::{Ask, House, Order},
};
use proto::log::v1 as pb;

impl Wire for Ask {
    type Proto = pb::HouseAsk;

    fn to_proto(&self) -> pb::HouseAsk {
        use pb::house_ask::{self as ask, Order as Pb};
        let order = match self.order.clone() {
            Order::Slow { s } => Pb::SlowS(s),
            Order::Quiet { who, for_ms } => Pb::Quiet(ask::Quiet {
                who: (&who).into(),
                for_ms,
            }),
            Order::Host { who, is } => Pb::Host(ask::Host { who: (&who).into(), is }),
            Order::Pin { text } => Pb::Pin(text),
            Order::Word { word, is } => Pb::Word(ask::Word { word, is }),
        };
        pb::HouseAsk {
            auction: (&self.auction).into(),
            actor: (&self.actor.id).into(),
            rights: u32::from(self.actor.rights.0),
            now_ms: self.now_ms,
            order: Some(order),
        }
    }

    fn from_proto(proto: pb::HouseAsk) -> Result<Ask, BadWire> {
        use pb::house_ask::Order as Pb;
        let order = match need(proto.order, "order")? {
            Pb::SlowS(s) => Order::Slow { s },
            Pb::Quiet(ask) => Order::Quiet {
                who: id(&ask.who, "who")?,
                for_ms: ask.for_ms,
            },
            Pb::Host(ask) => Order::Host {
                who: id(&ask.who, "who")?,
                is: ask.is,
            },
            Pb::Pin(text) => Order::Pin { text },
            Pb::Word(ask) => Order::Word {
                word: ask.word,
                is: ask.is,
            },
        };
        Ok(Ask {
            auction: id(&proto.auction, "auction")?,
            actor: actor(&proto.actor, proto.rights)?,
            now_ms: proto.now_ms,
            order,
        })
    }
}

impl Wire for (AuctionId, House) {
    type Proto = pb::House;

    fn to_proto(&self) -> pb::House {
        let (auction, house) = self;
        let quiet = |(who, until): (&Id, &u64)| pb::house::Quiet {
            who: who.into(),
            until_ms: *until,
        };
        pb::House {
            auction: auction.into(),
            seller: (&house.seller).into(),
            slow_s: house.slow_s,
            quiet: house.quiet.iter().map(quiet).collect(),
            hosts: house.hosts.iter().map(Into::into).collect(),
            pinned: house.pinned.clone(),
            words: house.words.iter().cloned().collect(),
        }
    }

    fn from_proto(proto: pb::House) -> Result<(AuctionId, House), BadWire> {
        let quiet = |one: pb::house::Quiet| Ok((id(&one.who, "who")?, one.until_ms));
        let house = House {
            seller: id(&proto.seller, "seller")?,
            slow_s: proto.slow_s,
            quiet: proto.quiet.into_iter().map(quiet).collect::<Result<_, BadWire>>()?,
            hosts: proto
                .hosts
                .iter()
                .map(|who| id(who, "host"))
                .collect::<Result<_, _>>()?,
            pinned: proto.pinned,
            words: proto.words.into_iter().collect(),
        };
        Ok((id(&proto.auction, "auction")?, house))
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use auction::{Actor, Rights, house::Houses};

    #[test]
    fn every_order_and_what_it_makes_come_back_as_they_were() {
        let id = |text: &str| Id::parse(text).unwrap();
        let (mut houses, seller) = (Houses::default(), id("sel"));
        for order in [
            Order::Slow { s: 7 },
            Order::Quiet {
                who: id("bob"),
                for_ms: 9,
            },
            Order::Host {
                who: id("ann"),
                is: true,
            },
            Order::Pin { text: "안녕".into() },
            Order::Word {
                word: "광고".into(),
                is: true,
            },
        ] {
            let actor = Actor {
                id: seller.clone(),
                rights: Rights::SELLER,
            };
            let (auction, now_ms) = (id("lot"), 5);
            let ask = Ask {
                auction,
                actor,
                now_ms,
                order,
            };
            assert_eq!(Ask::from_bytes(ask.to_bytes()).unwrap(), ask);
            houses.apply(&ask, |_| Some(&seller)).unwrap();
        }
        let said = (id("lot"), (*houses.get(&id("lot"), &seller)).clone());
        assert_eq!(<(AuctionId, House)>::from_bytes(said.to_bytes()).unwrap(), said);
    }
}
