//! A paged state equals unpaged tables under random writes, with prefetches, merges and restarts at any point.

use super::*;
use crate::types::ApplyResponse;
use marketplace::{
    account::{Accounts, SellerNames},
    order::Orders,
    record::{Change, RecordCommit, RecordTable, RecordWrite},
};
use proptest::{collection::vec, prelude::*, sample::select};

const USERS: usize = 3;

#[derive(Clone, Debug)]
enum Step {
    Write(Payload),
    /// Pins a write's keys, and loads them at once or not.
    Prefetch(Payload, bool),
    /// The numbers select among the prefetched writes.
    Load(usize),
    Commit(usize),
    BeginMerge,
    FinishMerge,
    Reopen,
    Compare,
}

fn any_payload() -> impl Strategy<Value = Payload> {
    let ops = vec![
        sign_in(),
        sign_in(),
        subscribe(),
        sell(),
        AccountOp::Rename { name: "Anna".into() },
        AccountOp::Refresh {
            session: id("s"),
            generation: 5,
            idle_timeout_ms: 9,
        },
        AccountOp::Ban {
            reason: Some("shill bids".into()),
        },
        AccountOp::Ban { reason: None },
        AccountOp::Erase,
    ];
    let account = (0..USERS, select(ops)).prop_map(|(number, op)| account_write(number, op));
    let actions = vec![
        OrderAction::Decline,
        OrderAction::OfferToNext,
        OrderAction::Clear { offer: 1 },
    ];
    let order = (select(vec!["lamp", "unsold"]), select(actions)).prop_map(|(lot, action)| order_write(lot, action));
    let put = Change::Put(b"value"[..].into());
    let changes = vec![put.clone(), put, Change::Delete, Change::Clear];
    let write = (
        select(vec!["a", "b"]),
        select(vec![None, None, Some(0)]),
        select(changes),
    );
    let write = write.prop_map(|(name, if_version, change)| RecordWrite {
        kind: "note".into(),
        name: name.into(),
        if_version,
        change,
    });
    let commit = vec(write, 1..3).prop_map(|writes| {
        Payload::Records(RecordCommit {
            partition: id("kim"),
            writes,
        })
    });
    let part = prop_oneof![account, commit].boxed();
    prop_oneof![5 => part.clone(), 2 => vec(part, 2..4).prop_map(Payload::Batch), 1 => order]
}

fn any_step() -> impl Strategy<Value = Step> {
    prop_oneof![
        10 => any_payload().prop_map(Step::Write),
        6 => (any_payload(), any::<bool>()).prop_map(|(payload, loads)| Step::Prefetch(payload, loads)),
        3 => (0..3_usize).prop_map(Step::Load),
        8 => (0..3_usize).prop_map(Step::Commit),
        6 => Just(Step::BeginMerge),
        6 => Just(Step::FinishMerge),
        1 => Just(Step::Reopen),
        2 => Just(Step::Compare),
    ]
}

#[derive(Default)]
struct Model {
    accounts: Accounts,
    orders: Orders,
    records: RecordTable,
    /// Both tables of accounts at the previous comparison.
    earlier: (Accounts, PagedAccounts),
}

fn loaded<T, I: AccountIndex>(read: impl Fn() -> IndexRead<T, I>) -> T {
    if let IndexRead::NeedsLoad(mut load) = read() {
        load.run().unwrap();
    }
    let IndexRead::Ready(value) = read() else {
        panic!("the index is not loaded")
    };
    value
}

impl Model {
    fn apply(&mut self, payload: &Payload) -> ApplyResponse {
        match payload {
            Payload::Account(command) => ApplyResponse::Account(self.accounts.apply(command)),
            Payload::Order(command) => ApplyResponse::Order(self.orders.apply(command, |_| None)),
            Payload::Records(commit) => ApplyResponse::Records {
                committed: self.records.apply(commit),
            },
            Payload::Batch(parts) => ApplyResponse::Batch(parts.iter().map(|part| self.apply(part)).collect()),
            _ => unreachable!(),
        }
    }

    /// Applies a payload to both sides.
    fn write(&mut self, state: &mut ReplicatedState, payload: &Payload, is_prefetched: bool) {
        let response = records::apply(state, payload).unwrap_or_else(|mut page_in| {
            assert!(!is_prefetched, "a prefetched write needs a read");
            page_in.load(BlockSource::File).unwrap();
            records::apply(state, payload).unwrap_or_else(|_| panic!("one page-in is not enough"))
        });
        assert_eq!(response, self.apply(payload));
    }

    fn compare(&mut self, state: &ReplicatedState) {
        let accounts = &state.accounts;
        let mut listed = Vec::new();
        let listing = accounts.for_each(|_, account| {
            listed.push(account.clone());
            Ok(())
        });
        listing.unwrap();
        assert!(listed.iter().eq(self.accounts.iter()));
        assert_eq!(accounts.is_empty(), listed.is_empty());
        for id in (0..=USERS).map(user) {
            assert_eq!(accounts.read(&id).unwrap().as_ref(), self.accounts.get(&id));
        }
        let sellers = listed
            .iter()
            .filter_map(|account| Some((account.id.clone(), account.seller_name()?.clone())));
        assert_eq!(*loaded(|| accounts.sellers()), SellerNames::from_iter(sellers));
        let subscribers = loaded(|| accounts.push_changes(1, None)).accounts;
        assert_eq!(subscribers, self.accounts.push_changes(1, None).accounts);
        assert!(state.orders.uncleared().eq(self.orders.uncleared()));
        assert!(
            records::list_kind(state, "note")()
                .unwrap()
                .iter()
                .eq(self.records.iter())
        );

        let mut differing = Vec::new();
        let comparison = accounts.for_each_differing(&self.earlier.1, |account| {
            differing.push(account.clone());
            Ok(())
        });
        comparison.unwrap();
        listed.retain(|account| self.earlier.0.get(&account.id) != Some(account));
        assert_eq!(differing, listed);
        self.earlier = (self.accounts.clone(), accounts.clone());
    }
}

struct PendingWrite {
    payload: Payload,
    pins: PageIn,
    /// It was loaded before any merge or restart could overtake it.
    is_prefetched: bool,
}

fn run(steps: Vec<Step>) {
    let orders = vec![(id("lamp"), unpaid_order())];
    let mut paged = PagedState::new();
    paged.state.orders = PagedOrders::from_snapshot(orders.clone());
    let mut model = Model {
        orders: Orders::from_snapshot(orders),
        ..Model::default()
    };
    let mut pending = Vec::new();
    for step in steps {
        match step {
            Step::Write(payload) => model.write(&mut paged.state, &payload, false),
            Step::Prefetch(payload, is_prefetched) => {
                let mut pins = PageIn::begin(&paged.state, &payload);
                if is_prefetched {
                    pins.load(BlockSource::File).unwrap();
                }
                pending.push(PendingWrite {
                    payload,
                    pins,
                    is_prefetched,
                });
            }
            Step::Load(nth) | Step::Commit(nth) if nth >= pending.len() => {}
            Step::Load(nth) => pending[nth].pins.load(BlockSource::File).unwrap(),
            Step::Commit(nth) => {
                let write = pending.remove(nth);
                model.write(&mut paged.state, &write.payload, write.is_prefetched);
            }
            Step::BeginMerge => paged.begin_merge(),
            Step::FinishMerge => paged.finish_merge(),
            Step::Reopen => {
                paged.reopen();
                pending.iter_mut().for_each(|write| write.is_prefetched = false);
            }
            Step::Compare => model.compare(&paged.state),
        }
        assert_eq!(paged.state.accounts.digest(), model.accounts.digest());
        assert_eq!(paged.state.orders.digest(), model.orders.digest());
        assert_eq!(paged.state.records.digest(), model.records.digest());
    }
    model.compare(&paged.state);
}

proptest! {
    #[test]
    fn a_paged_state_equals_an_unpaged_one(steps in vec(any_step(), 1..120)) {
        run(steps);
    }
}
