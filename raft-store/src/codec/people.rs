//! Protobuf encoding of accounts and their commands (`auction::people`).

use super::{BadWire, Wire, id, need};
use auction::{
    Rights,
    people::{Ask, Link, Linked, Lot, Person, Push, Session, Ties, Wish},
};
use proto::log::v1 as pb;

pub(super) fn rights(bits: u32) -> Result<Rights, BadWire> {
    u16::try_from(bits).map(Rights).map_err(|_| BadWire::Invalid("rights"))
}

fn ties(bits: u32) -> Result<Ties, BadWire> {
    u8::try_from(bits).map(Ties).map_err(|_| BadWire::Invalid("ties"))
}

impl Wire for Ask {
    type Proto = pb::PersonAsk;

    fn to_proto(&self) -> pb::PersonAsk {
        use pb::person_ask::{self as ask, Wish as Pb};
        let wish = match self.wish.clone() {
            Wish::Look => Pb::Look(ask::Look {}),
            Wish::SignIn {
                issuer,
                subject,
                name,
                session,
                device,
                lasts_ms,
            } => Pb::SignIn(ask::SignIn {
                issuer,
                subject,
                name,
                session: (&session).into(),
                device,
                lasts_ms,
            }),
            Wish::Turn {
                session,
                turn,
                lasts_ms,
            } => Pb::Turn(ask::Turn {
                session: (&session).into(),
                turn,
                lasts_ms,
            }),
            Wish::SignOut { session } => Pb::SignOut(ask::SignOut {
                session: session.as_ref().map(Into::into),
            }),
            Wish::Rename { name } => Pb::Rename(name),
            Wish::Grant { rights } => Pb::Grant(u32::from(rights.0)),
            Wish::Block { reason } => Pb::Block(ask::Block { reason }),
            Wish::Erase => Pb::Erase(ask::Erase {}),
            Wish::Note { auction, add, drop } => Pb::Note(ask::Note {
                auction: (&auction).into(),
                add: u32::from(add.0),
                drop: u32::from(drop.0),
            }),
            Wish::Link(link) => Pb::Link(link.to_proto()),
            Wish::Push { session, to } => Pb::Push(ask::Push {
                session: (&session).into(),
                to: to.as_ref().map(Wire::to_proto),
            }),
        };
        pb::PersonAsk {
            person: (&self.person).into(),
            now_ms: self.now_ms,
            wish: Some(wish),
        }
    }

    fn from_proto(proto: pb::PersonAsk) -> Result<Ask, BadWire> {
        use pb::person_ask::Wish as Pb;
        let wish = match need(proto.wish, "wish")? {
            Pb::Look(_) => Wish::Look,
            Pb::SignIn(ask) => Wish::SignIn {
                issuer: ask.issuer,
                subject: ask.subject,
                name: ask.name,
                session: id(&ask.session, "session")?,
                device: ask.device,
                lasts_ms: ask.lasts_ms,
            },
            Pb::Turn(ask) => Wish::Turn {
                session: id(&ask.session, "session")?,
                turn: ask.turn,
                lasts_ms: ask.lasts_ms,
            },
            Pb::SignOut(ask) => Wish::SignOut {
                session: super::opt_id(ask.session, "session")?,
            },
            Pb::Rename(name) => Wish::Rename { name },
            Pb::Grant(bits) => Wish::Grant { rights: rights(bits)? },
            Pb::Block(ask) => Wish::Block { reason: ask.reason },
            Pb::Erase(_) => Wish::Erase,
            Pb::Note(ask) => Wish::Note {
                auction: id(&ask.auction, "auction")?,
                add: ties(ask.add)?,
                drop: ties(ask.drop)?,
            },
            Pb::Link(link) => Wish::Link(Link::from_proto(link)?),
            Pb::Push(ask) => Wish::Push {
                session: id(&ask.session, "session")?,
                to: ask.to.map(Push::from_proto).transpose()?,
            },
        };
        Ok(Ask {
            person: id(&proto.person, "person")?,
            now_ms: proto.now_ms,
            wish,
        })
    }
}

impl Wire for Push {
    type Proto = pb::PersonPush;

    fn to_proto(&self) -> pb::PersonPush {
        let Push {
            endpoint,
            key,
            auth,
            ours,
        } = self.clone();
        pb::PersonPush {
            endpoint,
            key,
            auth,
            ours,
        }
    }

    fn from_proto(proto: pb::PersonPush) -> Result<Push, BadWire> {
        let pb::PersonPush {
            endpoint,
            key,
            auth,
            ours,
        } = proto;
        Ok(Push {
            endpoint,
            key,
            auth,
            ours,
        })
    }
}

impl Wire for Link {
    type Proto = pb::PersonLinkAsk;

    fn to_proto(&self) -> pb::PersonLinkAsk {
        use pb::person_link_ask::{self as ask, Link as Pb};
        let link = match self.clone() {
            Link::Add {
                identity,
                issuer,
                subject,
            } => Pb::Add(pb::PersonLink {
                identity: (&identity).into(),
                issuer,
                subject,
                since_ms: 0,
            }),
            Link::Drop { identity } => Pb::Drop((&identity).into()),
            Link::Enter {
                by,
                session,
                device,
                lasts_ms,
            } => Pb::Enter(ask::Enter {
                by: (&by).into(),
                session: (&session).into(),
                device,
                lasts_ms,
            }),
            Link::Lead { to, from } => Pb::Lead(ask::Lead {
                to: to.as_ref().map(Into::into),
                from: from.as_ref().map(Into::into),
            }),
            Link::Handle { handle } => Pb::Handle(ask::Handle {
                place: handle.as_ref().map(Into::into),
            }),
        };
        pb::PersonLinkAsk { link: Some(link) }
    }

    fn from_proto(proto: pb::PersonLinkAsk) -> Result<Link, BadWire> {
        use pb::person_link_ask::Link as Pb;
        Ok(match need(proto.link, "link")? {
            Pb::Add(link) => Link::Add {
                identity: id(&link.identity, "identity")?,
                issuer: link.issuer,
                subject: link.subject,
            },
            Pb::Drop(identity) => Link::Drop {
                identity: id(&identity, "identity")?,
            },
            Pb::Enter(ask) => Link::Enter {
                by: id(&ask.by, "by")?,
                session: id(&ask.session, "session")?,
                device: ask.device,
                lasts_ms: ask.lasts_ms,
            },
            Pb::Lead(ask) => Link::Lead {
                to: super::opt_id(ask.to, "to")?,
                from: super::opt_id(ask.from, "from")?,
            },
            Pb::Handle(ask) => Link::Handle {
                handle: super::opt_id(ask.place, "place")?,
            },
        })
    }
}

impl Wire for Person {
    type Proto = pb::Person;

    fn to_proto(&self) -> pb::Person {
        let session = |(id, session): (&auction::Id, &Session)| pb::PersonSession {
            id: id.into(),
            turn: session.turn,
            turned_ms: session.turned_ms,
            since_ms: session.since_ms,
            ends_ms: session.ends_ms,
            device: session.device.clone(),
            push: session.push.as_ref().map(Wire::to_proto),
        };
        let lot = |(auction, lot): (&auction::Id, &Lot)| pb::PersonLot {
            auction: auction.into(),
            ties: u32::from(lot.ties.0),
            since_ms: lot.since_ms,
        };
        let link = |(identity, linked): (&auction::Id, &Linked)| pb::PersonLink {
            identity: identity.into(),
            issuer: linked.issuer.clone(),
            subject: linked.subject.clone(),
            since_ms: linked.since_ms,
        };
        pb::Person {
            id: (&self.id).into(),
            issuer: self.issuer.clone(),
            subject: self.subject.clone(),
            name: self.name.clone(),
            since_ms: self.since_ms,
            rights: u32::from(self.rights.0),
            blocked: self.blocked.clone(),
            sessions: self.sessions.iter().map(session).collect(),
            lots: self.lots.iter().map(lot).collect(),
            leads: self.leads.as_ref().map(Into::into),
            linked: self.linked.iter().map(link).collect(),
            handle: self.handle.as_ref().map(Into::into),
        }
    }

    fn from_proto(proto: pb::Person) -> Result<Person, BadWire> {
        let session = |session: pb::PersonSession| {
            let known = Session {
                turn: session.turn,
                turned_ms: session.turned_ms,
                since_ms: session.since_ms,
                ends_ms: session.ends_ms,
                device: session.device,
                push: session.push.map(Push::from_proto).transpose()?,
            };
            Ok((id(&session.id, "session")?, known))
        };
        let lot = |lot: pb::PersonLot| {
            let known = Lot {
                ties: ties(lot.ties)?,
                since_ms: lot.since_ms,
            };
            Ok((id(&lot.auction, "auction")?, known))
        };
        let link = |link: pb::PersonLink| {
            let known = Linked {
                issuer: link.issuer,
                subject: link.subject,
                since_ms: link.since_ms,
            };
            Ok((id(&link.identity, "identity")?, known))
        };
        Ok(Person {
            id: id(&proto.id, "person")?,
            issuer: proto.issuer,
            subject: proto.subject,
            name: proto.name,
            since_ms: proto.since_ms,
            rights: rights(proto.rights)?,
            blocked: proto.blocked,
            sessions: proto
                .sessions
                .into_iter()
                .map(session)
                .collect::<Result<_, BadWire>>()?,
            lots: proto.lots.into_iter().map(lot).collect::<Result<_, BadWire>>()?,
            leads: super::opt_id(proto.leads, "leads")?,
            linked: proto.linked.into_iter().map(link).collect::<Result<_, BadWire>>()?,
            handle: super::opt_id(proto.handle, "handle")?,
        })
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use auction::{Id, people::People};

    /// One of each account command, ordered so that most succeed.
    fn wishes() -> Vec<Wish> {
        let id = |text: &str| Id::parse(text).unwrap();
        let text = |text: &str| text.to_owned();
        vec![
            Wish::Look,
            Wish::SignIn {
                issuer: text("https://id.example"),
                subject: text("ann"),
                name: text("안나"),
                session: id("s"),
                device: text("a browser"),
                lasts_ms: 9_000,
            },
            Wish::Turn {
                session: id("s"),
                turn: 0,
                lasts_ms: 8_000,
            },
            Wish::SignOut { session: Some(id("t")) },
            Wish::Rename { name: text("Ann") },
            Wish::Grant {
                rights: Rights::MODERATOR,
            },
            Wish::Note {
                auction: id("lot"),
                add: Ties::BIDS,
                drop: Ties::WATCHES,
            },
            Wish::Link(Link::Add {
                identity: id("m-eve"),
                issuer: text("https://other.example"),
                subject: text("eve"),
            }),
            Wish::Link(Link::Enter {
                by: id("m-eve"),
                session: id("u"),
                device: text("a phone"),
                lasts_ms: 7_000,
            }),
            Wish::Link(Link::Drop { identity: id("m-eve") }),
            Wish::Push {
                session: id("u"),
                to: Some(Push {
                    endpoint: text("https://push.example/1"),
                    key: text("key"),
                    auth: text("auth"),
                    ours: text("ours"),
                }),
            },
            Wish::Push {
                session: id("u"),
                to: None,
            },
            Wish::Link(Link::Handle {
                handle: Some(id("h-ann")),
            }),
            Wish::Block { reason: None },
            Wish::Block { reason: Some(text("")) },
            Wish::SignOut { session: None },
            Wish::Erase,
            Wish::Link(Link::Lead {
                to: Some(id("m-bob")),
                from: Some(id("m-kim")),
            }),
            Wish::Link(Link::Lead { to: None, from: None }),
        ]
    }

    #[test]
    fn every_wish_and_what_it_makes_come_back_as_they_were() {
        let mut people = People::default();
        for wish in wishes() {
            let ask = Ask {
                person: Id::parse("m-ann").unwrap(),
                now_ms: 7,
                wish,
            };
            assert_eq!(Ask::from_bytes(ask.to_bytes()).unwrap(), ask);
            if let Ok(person) = people.apply(&ask) {
                assert_eq!(Person::from_bytes(person.to_bytes()).unwrap(), *person, "{ask:?}");
            }
        }
    }
}
