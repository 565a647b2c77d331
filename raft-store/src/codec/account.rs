//! Protobuf encoding of accounts and their commands (`marketplace::account`).

use super::{DecodeError, ProtoCodec, parse_id, required};
use auction::Rights;
use marketplace::account::{
    Account, AccountCommand, AccountOp, AuctionRef, LinkOp, LinkedIdentity, PushSubscription, Relations, Session,
};
use proto::log::v1 as pb;

pub(super) fn rights(bits: u32) -> Result<Rights, DecodeError> {
    u16::try_from(bits)
        .map(Rights)
        .map_err(|_| DecodeError::Invalid("rights"))
}

fn relations(bits: u32) -> Result<Relations, DecodeError> {
    u8::try_from(bits)
        .map(Relations)
        .map_err(|_| DecodeError::Invalid("relations"))
}

impl ProtoCodec for AccountCommand {
    type Proto = pb::AccountCommand;

    fn to_proto(&self) -> pb::AccountCommand {
        use pb::account_command::{self as command, Op as Pb};
        let op = match self.op.clone() {
            AccountOp::Read => Pb::Read(command::Read {}),
            AccountOp::SignIn {
                issuer,
                subject,
                name,
                session,
                device,
                idle_timeout_ms,
            } => Pb::SignIn(command::SignIn {
                issuer,
                subject,
                name,
                session: (&session).into(),
                device,
                idle_timeout_ms,
            }),
            AccountOp::Refresh {
                session,
                generation,
                idle_timeout_ms,
            } => Pb::Refresh(command::Refresh {
                session: (&session).into(),
                generation,
                idle_timeout_ms,
            }),
            AccountOp::SignOut { session } => Pb::SignOut(command::SignOut {
                session: session.as_ref().map(Into::into),
            }),
            AccountOp::Rename { name } => Pb::Rename(name),
            AccountOp::SetRights { rights } => Pb::SetRights(u32::from(rights.0)),
            AccountOp::ReplaceRights { expected, rights } => Pb::ReplaceRights(command::ReplaceRights {
                expected: u32::from(expected.0),
                rights: u32::from(rights.0),
            }),
            AccountOp::Ban { reason } => Pb::Ban(command::Ban { reason }),
            AccountOp::Erase => Pb::Erase(command::Erase {}),
            AccountOp::Relate { auction, add, drop } => Pb::Relate(command::Relate {
                auction: (&auction).into(),
                add: u32::from(add.0),
                drop: u32::from(drop.0),
            }),
            AccountOp::Link(link) => Pb::Link(link.to_proto()),
            AccountOp::SetPush { session, to } => Pb::Push(command::Push {
                session: (&session).into(),
                to: to.as_ref().map(ProtoCodec::to_proto),
            }),
        };
        pb::AccountCommand {
            account: (&self.account).into(),
            now_ms: self.now_ms,
            op: Some(op),
        }
    }

    fn from_proto(proto: pb::AccountCommand) -> Result<AccountCommand, DecodeError> {
        use pb::account_command::Op as Pb;
        let op = match required(proto.op, "op")? {
            Pb::Read(_) => AccountOp::Read,
            Pb::SignIn(command) => AccountOp::SignIn {
                issuer: command.issuer,
                subject: command.subject,
                name: command.name,
                session: parse_id(&command.session, "session")?,
                device: command.device,
                idle_timeout_ms: command.idle_timeout_ms,
            },
            Pb::Refresh(command) => AccountOp::Refresh {
                session: parse_id(&command.session, "session")?,
                generation: command.generation,
                idle_timeout_ms: command.idle_timeout_ms,
            },
            Pb::SignOut(command) => AccountOp::SignOut {
                session: super::optional_id(command.session, "session")?,
            },
            Pb::Rename(name) => AccountOp::Rename { name },
            Pb::SetRights(bits) => AccountOp::SetRights { rights: rights(bits)? },
            Pb::ReplaceRights(command) => AccountOp::ReplaceRights {
                expected: rights(command.expected)?,
                rights: rights(command.rights)?,
            },
            Pb::Ban(command) => AccountOp::Ban { reason: command.reason },
            Pb::Erase(_) => AccountOp::Erase,
            Pb::Relate(command) => AccountOp::Relate {
                auction: parse_id(&command.auction, "auction")?,
                add: relations(command.add)?,
                drop: relations(command.drop)?,
            },
            Pb::Link(link) => AccountOp::Link(LinkOp::from_proto(link)?),
            Pb::Push(command) => AccountOp::SetPush {
                session: parse_id(&command.session, "session")?,
                to: command.to.map(PushSubscription::from_proto).transpose()?,
            },
        };
        Ok(AccountCommand {
            account: parse_id(&proto.account, "account")?,
            now_ms: proto.now_ms,
            op,
        })
    }
}

impl ProtoCodec for PushSubscription {
    type Proto = pb::PushSubscription;

    fn to_proto(&self) -> pb::PushSubscription {
        let PushSubscription {
            endpoint,
            key,
            auth,
            vapid_key,
        } = self.clone();
        pb::PushSubscription {
            endpoint,
            key,
            auth,
            vapid_key,
        }
    }

    fn from_proto(proto: pb::PushSubscription) -> Result<PushSubscription, DecodeError> {
        let pb::PushSubscription {
            endpoint,
            key,
            auth,
            vapid_key,
        } = proto;
        Ok(PushSubscription {
            endpoint,
            key,
            auth,
            vapid_key,
        })
    }
}

impl ProtoCodec for LinkOp {
    type Proto = pb::AccountLinkCommand;

    fn to_proto(&self) -> pb::AccountLinkCommand {
        use pb::account_link_command::{self as command, Link as Pb};
        let link = match self.clone() {
            LinkOp::Add {
                identity,
                issuer,
                subject,
            } => Pb::Add(pb::AccountLink {
                identity: (&identity).into(),
                issuer,
                subject,
                since_ms: 0,
            }),
            LinkOp::Remove { identity } => Pb::Remove((&identity).into()),
            LinkOp::SignIn {
                by,
                session,
                device,
                idle_timeout_ms,
            } => Pb::SignIn(command::SignIn {
                by: (&by).into(),
                session: (&session).into(),
                device,
                idle_timeout_ms,
            }),
            LinkOp::SetAlias { to, from } => Pb::SetAlias(command::SetAlias {
                to: to.as_ref().map(Into::into),
                from: from.as_ref().map(Into::into),
            }),
            LinkOp::SetHandle { handle } => Pb::Handle(command::Handle {
                record: handle.as_ref().map(Into::into),
            }),
        };
        pb::AccountLinkCommand { link: Some(link) }
    }

    fn from_proto(proto: pb::AccountLinkCommand) -> Result<LinkOp, DecodeError> {
        use pb::account_link_command::Link as Pb;
        Ok(match required(proto.link, "link")? {
            Pb::Add(link) => LinkOp::Add {
                identity: parse_id(&link.identity, "identity")?,
                issuer: link.issuer,
                subject: link.subject,
            },
            Pb::Remove(identity) => LinkOp::Remove {
                identity: parse_id(&identity, "identity")?,
            },
            Pb::SignIn(command) => LinkOp::SignIn {
                by: parse_id(&command.by, "by")?,
                session: parse_id(&command.session, "session")?,
                device: command.device,
                idle_timeout_ms: command.idle_timeout_ms,
            },
            Pb::SetAlias(command) => LinkOp::SetAlias {
                to: super::optional_id(command.to, "to")?,
                from: super::optional_id(command.from, "from")?,
            },
            Pb::Handle(command) => LinkOp::SetHandle {
                handle: super::optional_id(command.record, "record")?,
            },
        })
    }
}

impl ProtoCodec for Account {
    type Proto = pb::Account;

    fn to_proto(&self) -> pb::Account {
        let session = |(id, session): (&auction::Id, &Session)| pb::AccountSession {
            id: id.into(),
            generation: session.generation,
            refreshed_ms: session.refreshed_ms,
            since_ms: session.created_ms,
            expires_ms: session.expires_ms,
            device: session.device.clone(),
            push: session.push.as_ref().map(ProtoCodec::to_proto),
        };
        let lot = |(auction, lot): (&auction::Id, &AuctionRef)| pb::AccountAuction {
            auction: auction.into(),
            relations: u32::from(lot.relations.0),
            since_ms: lot.since_ms,
        };
        let link = |(identity, linked): (&auction::Id, &LinkedIdentity)| pb::AccountLink {
            identity: identity.into(),
            issuer: linked.issuer.clone(),
            subject: linked.subject.clone(),
            since_ms: linked.since_ms,
        };
        pb::Account {
            id: (&self.id).into(),
            issuer: self.issuer.clone(),
            subject: self.subject.clone(),
            name: self.name.clone(),
            since_ms: self.created_ms,
            rights: u32::from(self.rights.0),
            ban_reason: self.ban_reason.clone(),
            sessions: self.sessions.iter().map(session).collect(),
            auctions: self.auctions.iter().map(lot).collect(),
            alias_of: self.alias_of.as_ref().map(Into::into),
            linked: self.linked.iter().map(link).collect(),
            handle: self.handle.as_ref().map(Into::into),
        }
    }

    fn from_proto(proto: pb::Account) -> Result<Account, DecodeError> {
        let session = |session: pb::AccountSession| {
            let known = Session {
                generation: session.generation,
                refreshed_ms: session.refreshed_ms,
                created_ms: session.since_ms,
                expires_ms: session.expires_ms,
                device: session.device,
                push: session.push.map(PushSubscription::from_proto).transpose()?,
            };
            Ok((parse_id(&session.id, "session")?, known))
        };
        let lot = |lot: pb::AccountAuction| {
            let known = AuctionRef {
                relations: relations(lot.relations)?,
                since_ms: lot.since_ms,
            };
            Ok((parse_id(&lot.auction, "auction")?, known))
        };
        let link = |link: pb::AccountLink| {
            let known = LinkedIdentity {
                issuer: link.issuer,
                subject: link.subject,
                since_ms: link.since_ms,
            };
            Ok((parse_id(&link.identity, "identity")?, known))
        };
        Ok(Account {
            id: parse_id(&proto.id, "account")?,
            issuer: proto.issuer,
            subject: proto.subject,
            name: proto.name,
            created_ms: proto.since_ms,
            rights: rights(proto.rights)?,
            ban_reason: proto.ban_reason,
            sessions: proto
                .sessions
                .into_iter()
                .map(session)
                .collect::<Result<_, DecodeError>>()?,
            auctions: proto
                .auctions
                .into_iter()
                .map(lot)
                .collect::<Result<_, DecodeError>>()?,
            alias_of: super::optional_id(proto.alias_of, "alias_of")?,
            linked: proto.linked.into_iter().map(link).collect::<Result<_, DecodeError>>()?,
            handle: super::optional_id(proto.handle, "handle")?,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use auction::Id;
    use marketplace::account::Accounts;

    fn id(text: &str) -> Id {
        Id::parse(text).unwrap()
    }

    /// One of each account command, ordered so that most succeed.
    fn operations() -> Vec<AccountOp> {
        let text = |text: &str| text.to_owned();
        vec![
            AccountOp::Read,
            AccountOp::SignIn {
                issuer: text("https://id.example"),
                subject: text("ann"),
                name: text("안나"),
                session: id("s"),
                device: text("a browser"),
                idle_timeout_ms: 9_000,
            },
            AccountOp::Refresh {
                session: id("s"),
                generation: 0,
                idle_timeout_ms: 8_000,
            },
            AccountOp::SignOut { session: Some(id("t")) },
            AccountOp::Rename { name: text("Ann") },
            AccountOp::SetRights {
                rights: Rights::MODERATOR,
            },
            AccountOp::Relate {
                auction: id("lot"),
                add: Relations::BIDS,
                drop: Relations::WATCHES,
            },
            AccountOp::Link(LinkOp::Add {
                identity: id("m-eve"),
                issuer: text("https://other.example"),
                subject: text("eve"),
            }),
            AccountOp::Link(LinkOp::SignIn {
                by: id("m-eve"),
                session: id("u"),
                device: text("a phone"),
                idle_timeout_ms: 7_000,
            }),
            AccountOp::Link(LinkOp::Remove { identity: id("m-eve") }),
            AccountOp::SetPush {
                session: id("u"),
                to: Some(PushSubscription {
                    endpoint: text("https://push.example/1"),
                    key: text("key"),
                    auth: text("auth"),
                    vapid_key: text("ours"),
                }),
            },
            AccountOp::SetPush {
                session: id("u"),
                to: None,
            },
            AccountOp::Link(LinkOp::SetHandle {
                handle: Some(id("h-ann")),
            }),
            AccountOp::ReplaceRights {
                expected: Rights::SELLER,
                rights: Rights::MODERATOR,
            },
            AccountOp::Ban { reason: None },
            AccountOp::Ban { reason: Some(text("")) },
            AccountOp::SignOut { session: None },
            AccountOp::Erase,
            AccountOp::Link(LinkOp::SetAlias {
                to: Some(id("m-bob")),
                from: Some(id("m-kim")),
            }),
            AccountOp::Link(LinkOp::SetAlias { to: None, from: None }),
        ]
    }

    #[test]
    fn commands_and_resulting_state_round_trip() {
        let mut accounts = Accounts::default();
        for op in operations() {
            let command = AccountCommand {
                account: Id::parse("m-ann").unwrap(),
                now_ms: 7,
                op,
            };
            assert_eq!(AccountCommand::from_bytes(command.to_bytes()).unwrap(), command);
            if let Ok(account) = accounts.apply(&command) {
                assert_eq!(
                    Account::from_bytes(account.to_bytes()).unwrap(),
                    *account,
                    "{command:?}"
                );
            }
        }
    }
}
