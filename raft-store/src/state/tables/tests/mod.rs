//! Paged accounts and orders: their memory, their failures, and in `model` their equality with unpaged tables.

mod model;

use super::*;
use crate::{
    codec::ProtoCodec,
    state::{
        Overlays, ReplicatedState,
        records::{self, PageIn},
        snapshot::{self, StateSnapshot},
    },
    types::Payload,
};
use auction::{Actor, Currency, Id, RejectionLimits, Rights, Sale};
use block_tree::{BlockCache, BlockSource, Store, StoreConfig};
use disk::AnyDisk;
use marketplace::{
    account::{AccountCommand, AccountOp, PushSubscription, Relations},
    order::{Order, OrderAction, OrderCommand},
};
use std::io;

fn id(text: &str) -> Id {
    Id::parse(text).unwrap()
}

fn user(number: usize) -> Id {
    id(&format!("m-{number:032x}"))
}

fn account_write(number: usize, op: AccountOp) -> Payload {
    Payload::Account(AccountCommand {
        account: user(number),
        now_ms: 1,
        op,
    })
}

fn sign_in() -> AccountOp {
    AccountOp::SignIn {
        issuer: "https://id.example".into(),
        subject: "ann".into(),
        name: "Ann".into(),
        session: id("s"),
        device: "a browser".into(),
        idle_timeout_ms: 60_000,
    }
}

fn subscribe() -> AccountOp {
    AccountOp::SetPush {
        session: id("s"),
        to: Some(PushSubscription::default()),
    }
}

fn sell() -> AccountOp {
    AccountOp::Relate {
        auction: id("lamp"),
        add: Relations::SELLS,
        drop: Relations::default(),
    }
}

/// A state and its trees. Nothing is cached.
struct PagedState {
    state: ReplicatedState,
    store: Store,
    merging: Option<Overlays>,
}

impl PagedState {
    fn new() -> PagedState {
        let dir = tempfile::tempdir().unwrap();
        let config = StoreConfig::new(AnyDisk::Os, dir.path(), "test", BlockCache::new(0, 4));
        PagedState {
            state: ReplicatedState::new(RejectionLimits::default()),
            store: Store::scratch(config, dir),
            merging: None,
        }
    }

    fn with_accounts(count: usize) -> PagedState {
        let mut paged = PagedState::new();
        for number in 0..count {
            paged.write(number, sign_in());
        }
        paged.merge();
        paged
    }

    fn write(&mut self, number: usize, op: AccountOp) {
        records::apply_blocking(&mut self.state, &account_write(number, op)).unwrap();
    }

    fn begin_merge(&mut self) {
        self.merging = Some(self.state.begin_merge());
    }

    fn finish_merge(&mut self) {
        let Some(overlays) = self.merging.take() else { return };
        let mut transaction = self.store.begin().unwrap();
        overlays.write_changes(&mut transaction).unwrap();
        self.state
            .finish_merge(&overlays, transaction.prepare().unwrap().commit());
    }

    fn merge(&mut self) {
        self.begin_merge();
        self.finish_merge();
        assert_eq!(self.state.overlay_bytes(), 0);
    }

    fn reopen(&mut self) {
        let mut head = Vec::new();
        StateSnapshot::capture(&self.state).write_head(&mut head).unwrap();
        let reopened = snapshot::from_head(head.into(), self.store.view(), RejectionLimits::default()).unwrap();
        assert_eq!(reopened.overlay_bytes(), self.state.overlay_bytes());
        self.state = reopened;
        self.merging = None;
    }

    fn blocks_read(&self) -> u64 {
        self.store.config().cache.stats().blocks_read
    }
}

#[test]
fn an_idle_account_takes_no_heap() {
    let heap_bytes = |count| {
        let mut kept = None;
        let usage = allocation_counter::measure(|| kept = Some(PagedState::with_accounts(count)));
        assert!(kept.unwrap().state.accounts.read(&user(count - 1)).unwrap().is_some());
        usage.bytes_current
    };
    // The first store allocates the buffers that later ones share.
    heap_bytes(500);
    let small = heap_bytes(500);
    let large = heap_bytes(5_000);
    assert!(large - small < 4_500, "{small} and {large} bytes");
}

#[test]
fn an_unreadable_account_is_an_error_and_never_absent() {
    // A scratch store's packs have no names, so they cannot be damaged.
    let dir = tempfile::tempdir().unwrap();
    let mut paged = PagedState::new();
    paged.store = Store::empty(StoreConfig::new(AnyDisk::Os, dir.path(), "test", BlockCache::new(0, 4)));
    paged.write(0, sign_in());
    paged.write(0, sell());
    paged.merge();
    let digest = paged.state.digest();
    for path in paged.store.pack_paths() {
        let len = std::fs::read(&path).unwrap().len();
        std::fs::write(path, vec![0; len]).unwrap();
    }
    let read = paged.state.accounts.read(&user(0));
    assert_eq!(read.unwrap_err().kind(), io::ErrorKind::InvalidData);
    assert!(paged.state.accounts.for_each(|_, _| Ok(())).is_err());
    assert!(records::apply_blocking(&mut paged.state, &account_write(0, sign_in())).is_err());
    assert_eq!(paged.state.digest(), digest);
    for attempt in 1..=2 {
        let IndexRead::NeedsLoad(mut load) = paged.state.accounts.sellers() else {
            panic!("attempt {attempt} starts no load");
        };
        assert!(load.run().is_err());
        assert!(matches!(paged.state.accounts.sellers(), IndexRead::Loading));
    }
}

#[test]
#[should_panic(expected = "before it was paged in")]
fn a_write_without_a_page_in_does_not_create_the_account_again() {
    PagedState::with_accounts(1).state.apply(&account_write(0, sign_in()));
}

#[test]
fn an_account_leaves_memory_with_its_last_pin() {
    let mut paged = PagedState::with_accounts(1);
    let unchanging = account_write(0, sign_in());
    let mut first = PageIn::begin(&paged.state, &unchanging);
    let second = PageIn::begin(&paged.state, &unchanging);
    first.load(BlockSource::File).unwrap();
    drop(first);
    assert!(records::apply(&mut paged.state, &unchanging).is_ok());
    drop(second);
    assert!(records::apply(&mut paged.state, &unchanging).is_err());
}

#[test]
fn an_index_includes_the_writes_and_merges_during_its_load() {
    let mut paged = PagedState::with_accounts(4);
    paged.write(0, sell());
    paged.write(1, sell());
    paged.merge();
    paged.write(2, sell());
    let IndexRead::NeedsLoad(mut load) = paged.state.accounts.sellers() else {
        panic!("the sellers are loaded before their first use");
    };
    paged.write(0, AccountOp::Erase);
    paged.write(3, sell());
    paged.merge();
    load.run().unwrap();
    let sellers = |paged: &PagedState| match paged.state.accounts.sellers() {
        IndexRead::Ready(sellers) => sellers,
        _ => panic!("the sellers are not loaded"),
    };
    let loaded = sellers(&paged);
    assert!(loaded.keys().cloned().eq((1..=3).map(user)));
    paged.write(1, subscribe());
    assert!(
        std::sync::Arc::ptr_eq(&loaded, &sellers(&paged)),
        "only a change replaces the map"
    );
}

#[test]
fn a_bulk_load_builds_the_same_trees_as_merges() {
    let mut paged = PagedState::with_accounts(300);
    for (number, op) in [
        (7, sell()),
        (8, subscribe()),
        (9, subscribe()),
        (9, sell()),
        (9, AccountOp::Erase),
    ] {
        paged.write(number, op);
        paged.merge();
    }
    let other = PagedState::new();
    let mut loaded = PagedAccounts::default();
    let mut transaction = other.store.begin().unwrap();
    let accounts = &paged.state.accounts;
    accounts
        .for_each(|_, account| loaded.bulk_load(account.to_bytes(), Some(&mut transaction)))
        .unwrap();
    let trees = transaction.prepare().unwrap().commit();
    assert_eq!(loaded.digest(), accounts.digest());
    assert_eq!(trees.tree(ACCOUNTS.name).sum().0, accounts.digest());
    for (table, len) in [(ACCOUNTS, 299), (SUBSCRIBERS, 1), (SELLERS, 1)] {
        assert_eq!(trees.tree(table.name).len(), len);
        assert_eq!(trees.tree(table.name).hash(), paged.state.trees.tree(table.name).hash());
    }
}

fn unpaid_order() -> Order {
    Order::from_sale(Sale {
        seller: id("sel"),
        buyer: id("ann"),
        price: 500,
        currency: Currency(*b"KRW"),
        runners_up: vec![(id("ann"), 400); 4],
    })
}

fn order_write(auction: &str, action: OrderAction) -> Payload {
    Payload::Order(OrderCommand {
        auction: id(auction),
        actor: Actor {
            id: id("ann"),
            rights: Rights::OPERATOR.and(Rights::SYSTEM),
        },
        now_ms: 50,
        action,
    })
}

#[test]
fn polling_orders_after_a_start_reads_no_block() {
    let mut paged = PagedState::new();
    paged.state.orders = PagedOrders::from_snapshot(vec![(id("jar"), unpaid_order()), (id("lamp"), unpaid_order())]);
    records::apply_blocking(&mut paged.state, &order_write("lamp", OrderAction::Decline)).unwrap();
    paged.merge();
    let before = paged.blocks_read();
    paged.reopen();
    assert_eq!(paged.state.orders.uncleared().count(), 1);
    assert!(paged.state.orders.changed_since(51).unwrap().is_empty());
    assert_eq!(paged.blocks_read(), before);
    assert_eq!(paged.state.orders.changed_since(50).unwrap(), [id("lamp")]);
}
