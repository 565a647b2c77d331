//! Protobuf encoding of orders and their commands (`marketplace::order`).

use super::{DecodeError, ProtoCodec, decode_actor, parse_id, required};
use auction::{AuctionId, Currency, Id, Money};
use marketplace::order::{Order, OrderAction, OrderCommand, OrderStatus};
use proto::log::v1 as pb;

impl ProtoCodec for OrderCommand {
    type Proto = pb::OrderCommand;

    fn to_proto(&self) -> pb::OrderCommand {
        use pb::order_command::{Action as Pb, Pay};
        let action = match self.action.clone() {
            OrderAction::Pay { offer, hold } => Pb::Pay(Pay { offer, hold }),
            OrderAction::Decline => Pb::Decline(pb::Empty {}),
            OrderAction::SetDeadline { for_ms } => Pb::DueMs(for_ms),
            OrderAction::OfferToNext => Pb::Offer(pb::Empty {}),
            OrderAction::Settle => Pb::Settle(pb::Empty {}),
            OrderAction::Refund => Pb::Refund(pb::Empty {}),
            OrderAction::EndOffer => Pb::End(pb::Empty {}),
            OrderAction::Clear { offer } => Pb::Clear(offer),
        };
        pb::OrderCommand {
            auction: (&self.auction).into(),
            actor: (&self.actor.id).into(),
            rights: u32::from(self.actor.rights.0),
            now_ms: self.now_ms,
            action: Some(action),
        }
    }

    fn from_proto(proto: pb::OrderCommand) -> Result<OrderCommand, DecodeError> {
        use pb::order_command::Action as Pb;
        let action = match required(proto.action, "action")? {
            Pb::Pay(pay) => OrderAction::Pay {
                offer: pay.offer,
                hold: pay.hold,
            },
            Pb::Decline(_) => OrderAction::Decline,
            Pb::DueMs(for_ms) => OrderAction::SetDeadline { for_ms },
            Pb::Offer(_) => OrderAction::OfferToNext,
            Pb::Settle(_) => OrderAction::Settle,
            Pb::Refund(_) => OrderAction::Refund,
            Pb::End(_) => OrderAction::EndOffer,
            Pb::Clear(offer) => OrderAction::Clear { offer },
        };
        Ok(OrderCommand {
            auction: parse_id(&proto.auction, "auction")?,
            actor: decode_actor(&proto.actor, proto.rights)?,
            now_ms: proto.now_ms,
            action,
        })
    }
}

impl ProtoCodec for (AuctionId, Order) {
    type Proto = pb::Order;

    fn to_proto(&self) -> pb::Order {
        let (auction, order) = self;
        let runner_up = |(user, amount): &(Id, Money)| pb::order::RunnerUp {
            bidder: user.into(),
            amount: *amount,
        };
        pb::Order {
            auction: auction.into(),
            seller: (&order.seller).into(),
            buyer: (&order.buyer).into(),
            amount: order.amount,
            currency: order.currency.as_str().into(),
            status: order.status as u32,
            offer: order.offer,
            due_ms: order.due_ms,
            hold: order.hold.clone(),
            uncleared: order.uncleared,
            changed_ms: order.changed_ms,
            runners_up: order.runners_up.iter().map(runner_up).collect(),
        }
    }

    fn from_proto(proto: pb::Order) -> Result<(AuctionId, Order), DecodeError> {
        let status = OrderStatus::ALL
            .into_iter()
            .find(|status| *status as u32 == proto.status);
        let runner_up = |one: pb::order::RunnerUp| Ok((parse_id(&one.bidder, "bidder")?, one.amount));
        let order = Order {
            seller: parse_id(&proto.seller, "seller")?,
            buyer: parse_id(&proto.buyer, "buyer")?,
            amount: proto.amount,
            currency: Currency::parse(&proto.currency).ok_or(DecodeError::Invalid("currency"))?,
            status: status.ok_or(DecodeError::Invalid("status"))?,
            offer: proto.offer,
            due_ms: proto.due_ms,
            hold: proto.hold,
            uncleared: proto.uncleared,
            changed_ms: proto.changed_ms,
            runners_up: proto
                .runners_up
                .into_iter()
                .map(runner_up)
                .collect::<Result<_, DecodeError>>()?,
        };
        Ok((parse_id(&proto.auction, "auction")?, order))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use auction::{Actor, Rights, Sale};
    use marketplace::order::Orders;

    #[test]
    fn commands_and_resulting_state_round_trip() {
        let id = |text: &str| Id::parse(text).unwrap();
        let sale = Sale {
            seller: id("sel"),
            buyer: id("ann"),
            price: 9,
            currency: Currency::parse("KRW").unwrap(),
            runners_up: vec![(id("bob"), 8)],
        };
        let hold = "h-1".to_owned();
        let steps = [
            OrderAction::SetDeadline { for_ms: 3_600_000 },
            OrderAction::Decline,
            OrderAction::EndOffer,
            OrderAction::OfferToNext,
            OrderAction::Pay { offer: 2, hold },
            OrderAction::Refund,
            OrderAction::Settle,
            OrderAction::Clear { offer: 2 },
        ];
        let mut orders = Orders::default();
        for (action, user) in steps
            .into_iter()
            .zip(["sel", "ann", "sel", "sel", "bob", "sel", "sel", "sel"])
        {
            let actor = Actor {
                id: id(user),
                rights: Rights::MEMBER,
            };
            let (auction, now_ms) = (id("lot"), 5);
            let command = OrderCommand {
                auction,
                actor,
                now_ms,
                action,
            };
            assert_eq!(OrderCommand::from_bytes(command.to_bytes()).unwrap(), command);
            if let Ok(order) = orders.apply(&command, |_| Some(sale.clone())) {
                let state = (id("lot"), (*order).clone());
                assert_eq!(<(AuctionId, Order)>::from_bytes(state.to_bytes()).unwrap(), state);
            }
        }
        assert_eq!(orders.get(&id("lot")).unwrap().status, OrderStatus::Lapsed);
    }
}
