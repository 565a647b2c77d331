//! Protobuf conversions for `marketplace::record`.

use super::{DecodeError, ProtoCodec, decode_all, parse_id, required};
use bytes::Bytes;
use marketplace::record::{
    Change, Record, RecordCommit, RecordQuery, RecordReply, RecordRequest, RecordWrite, Selection,
};
use proto::log::v1 as pb;

impl ProtoCodec for Record {
    type Proto = pb::Record;

    fn to_proto(&self) -> pb::Record {
        pb::Record {
            kind: self.kind.clone(),
            partition: (&self.partition).into(),
            name: self.name.clone(),
            version: self.version,
            value: Bytes::from_owner(self.value.clone()),
        }
    }

    fn from_proto(proto: pb::Record) -> Result<Record, DecodeError> {
        Ok(Record {
            kind: proto.kind,
            partition: parse_id(&proto.partition, "record.partition")?,
            name: proto.name,
            version: proto.version,
            value: proto.value[..].into(),
        })
    }
}

impl ProtoCodec for RecordWrite {
    type Proto = pb::RecordWrite;

    fn to_proto(&self) -> pb::RecordWrite {
        use pb::record_write::Change as Pb;
        pb::RecordWrite {
            kind: self.kind.clone(),
            name: self.name.clone(),
            if_version: self.if_version,
            change: Some(match &self.change {
                Change::Put(value) => Pb::Put(Bytes::from_owner(value.clone())),
                Change::Delete => Pb::Delete(true),
                Change::Clear => Pb::Clear(true),
            }),
        }
    }

    fn from_proto(proto: pb::RecordWrite) -> Result<RecordWrite, DecodeError> {
        use pb::record_write::Change as Pb;
        Ok(RecordWrite {
            kind: proto.kind,
            name: proto.name,
            if_version: proto.if_version,
            change: match required(proto.change, "write.change")? {
                Pb::Put(value) => Change::Put(value[..].into()),
                Pb::Delete(_) => Change::Delete,
                Pb::Clear(_) => Change::Clear,
            },
        })
    }
}

impl ProtoCodec for RecordCommit {
    type Proto = pb::RecordCommit;

    fn to_proto(&self) -> pb::RecordCommit {
        pb::RecordCommit {
            partition: (&self.partition).into(),
            writes: self.writes.iter().map(ProtoCodec::to_proto).collect(),
        }
    }

    fn from_proto(proto: pb::RecordCommit) -> Result<RecordCommit, DecodeError> {
        Ok(RecordCommit {
            partition: parse_id(&proto.partition, "commit.partition")?,
            writes: decode_all(proto.writes)?,
        })
    }
}

impl ProtoCodec for RecordQuery {
    type Proto = pb::RecordQuery;

    fn to_proto(&self) -> pb::RecordQuery {
        use pb::record_query::{Range, Select};
        pb::RecordQuery {
            kind: self.kind.clone(),
            partition: (&self.partition).into(),
            select: Some(match self.select.clone() {
                Selection::Name(name) => Select::Name(name),
                Selection::Range {
                    after,
                    limit,
                    descending,
                } => Select::Range(Range {
                    after,
                    limit,
                    descending,
                }),
            }),
        }
    }

    fn from_proto(proto: pb::RecordQuery) -> Result<RecordQuery, DecodeError> {
        use pb::record_query::Select;
        Ok(RecordQuery {
            kind: proto.kind,
            partition: parse_id(&proto.partition, "query.partition")?,
            select: match required(proto.select, "query.select")? {
                Select::Name(name) => Selection::Name(name),
                Select::Range(range) => Selection::Range {
                    after: range.after,
                    limit: range.limit,
                    descending: range.descending,
                },
            },
        })
    }
}

impl ProtoCodec for RecordRequest {
    type Proto = pb::RecordRequest;

    fn to_proto(&self) -> pb::RecordRequest {
        use pb::record_request::Request;
        pb::RecordRequest {
            request: Some(match self {
                RecordRequest::Query(query) | RecordRequest::LeaderQuery(query) => Request::Query(query.to_proto()),
                RecordRequest::Commit(commit) => Request::Commit(commit.to_proto()),
            }),
            leader_local: matches!(self, RecordRequest::LeaderQuery(_)),
        }
    }

    fn from_proto(proto: pb::RecordRequest) -> Result<RecordRequest, DecodeError> {
        use pb::record_request::Request;
        Ok(match required(proto.request, "request")? {
            Request::Query(query) if proto.leader_local => RecordRequest::LeaderQuery(RecordQuery::from_proto(query)?),
            Request::Query(query) => RecordRequest::Query(RecordQuery::from_proto(query)?),
            Request::Commit(commit) => RecordRequest::Commit(RecordCommit::from_proto(commit)?),
        })
    }
}

impl ProtoCodec for RecordReply {
    type Proto = pb::RecordReply;

    fn to_proto(&self) -> pb::RecordReply {
        pb::RecordReply {
            records: self.records.iter().map(ProtoCodec::to_proto).collect(),
            total: self.total,
            truncated: self.truncated,
            committed: self.committed,
        }
    }

    fn from_proto(proto: pb::RecordReply) -> Result<RecordReply, DecodeError> {
        Ok(RecordReply {
            records: decode_all(proto.records)?,
            total: proto.total,
            truncated: proto.truncated,
            committed: proto.committed,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_leader_query_is_an_ordinary_query_to_a_node_that_ignores_the_flag() {
        let query = RecordQuery {
            kind: "note".into(),
            partition: auction::Id::parse("kim").unwrap(),
            select: Selection::Name("a".into()),
        };
        let request = RecordRequest::LeaderQuery(query.clone());
        assert_eq!(RecordRequest::from_bytes(request.to_bytes()).unwrap(), request);
        let mut proto = request.to_proto();
        proto.leader_local = false;
        assert_eq!(RecordRequest::from_proto(proto), Ok(RecordRequest::Query(query)));
    }
}
