//! Group commits in the simulated cluster. A shard applies one as a whole, and the history lists its transactions one by
//! one, so every checker tests that they are a valid serial execution.

mod journal;
mod orders;

pub(crate) use journal::register;

use marketplace::{
    outbox::HEAD_KIND,
    record::{Change, RecordCommit, RecordWrite},
};
use std::{collections::BTreeMap, sync::Arc};

/// A bug that affects only commits of several transactions.
#[derive(Clone, Copy, Debug)]
enum GroupMutant {
    /// The last member is acknowledged, but not written.
    MemberDropped,
    /// The last member loses one of its writes.
    MemberTorn,
    /// The members are written in another order than they ran in.
    MembersReordered,
    /// The group commits although the partition has changed.
    ConditionsDropped,
}

#[derive(Default)]
pub(crate) struct Groups {
    /// Each transaction's request, by the address of the head that it wrote. Holding the head keeps that unique.
    authors: BTreeMap<usize, (Arc<[u8]>, Option<usize>)>,
    /// The number of transactions in each applied commit.
    pub(crate) sizes: Vec<usize>,
    mutant: Option<GroupMutant>,
}

fn head_of(writes: &[RecordWrite]) -> Option<&Arc<[u8]>> {
    match &writes.first()?.change {
        Change::Put(head) => Some(head),
        Change::Delete | Change::Clear => None,
    }
}

impl Groups {
    pub(crate) fn note_author(&mut self, writes: &[RecordWrite], request: Option<usize>) {
        if let Some(head) = head_of(writes) {
            self.authors.insert(head.as_ptr().addr(), (head.clone(), request));
        }
    }

    /// A commit's transactions, each with its request. `sender` is the request of a commit outside a transaction.
    pub(crate) fn split(&self, commit: RecordCommit, sender: Option<usize>) -> Vec<(RecordCommit, Option<usize>)> {
        let member = |writes: &[RecordWrite]| {
            let author = head_of(writes).and_then(|head| self.authors.get(&head.as_ptr().addr()));
            let (partition, writes) = (commit.partition.clone(), writes.to_vec());
            (
                RecordCommit { partition, writes },
                author.map_or(sender, |(_, request)| *request),
            )
        };
        let transactions = commit.writes.chunk_by(|_, next| next.kind != HEAD_KIND);
        let mut members: Vec<_> = transactions.map(member).collect();
        match self.mutant.filter(|_| members.len() > 1) {
            None => {}
            Some(GroupMutant::MemberDropped) => drop(members.pop()),
            Some(GroupMutant::MemberTorn) => drop(members.last_mut().unwrap().0.writes.pop()),
            Some(GroupMutant::MembersReordered) => members.reverse(),
            Some(GroupMutant::ConditionsDropped) => {
                let writes = members.iter_mut().flat_map(|(member, _)| &mut member.writes);
                writes.for_each(|write| write.if_version = None);
            }
        }
        members
    }
}
