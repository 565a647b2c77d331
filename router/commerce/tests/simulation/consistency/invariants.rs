//! Damages a healthy cluster in one way at a time. `restores` has the cases that need a rewound auction.

use super::{
    BUY_NOW, SELLER, SETTLE_MS, TestShow, act, assert_clean, buy, check, claim_guest, codes, on_edge, open, pay,
    register_users, repair,
};
use crate::{
    checkers::{Checker, decode, stored_shows, violations},
    clients::{self, CLAIM, checkout, ship},
    world::{Config, World, id, simulate, sleep_ms},
};
use auction::Id;
use commerce::{
    Commerce,
    check::{Code, Outcome},
    ids::ShowId,
    orders::{
        Caller, OrderRef,
        aftersale::{
            messages::{self, NewMessage},
            ratings,
            thread::ProblemReason,
        },
        model::Action,
    },
};
use commerce_types::etag::Precondition;
use marketplace::{
    account::{AccountOp, Relations},
    outbox::{ACCOUNT_CHANGED, queue_and_type},
    record::{Change, RecordCommit, RecordWrite},
};
use serde_json::{Value, json};
use std::sync::Arc;

/// Has an order in each state that another partition records, a live auction, and a show with a closed lot, a live one
/// and a queued one.
async fn healthy_cluster(world: &World) -> TestShow {
    register_users(world).await;
    let buyers = [
        ("rated", "m-ann"),
        ("unpaid", "m-ann"),
        ("dropped", "m-bob"),
        ("disputed", "m-bob"),
        ("guest", CLAIM.0),
    ];
    for (lot, buyer) in buyers {
        open(world, &id(lot));
        buy(world, &id(lot), buyer).await;
    }
    claim_guest(world, CLAIM.1).await;
    act(world, CLAIM.1, &id("guest"), checkout(&id(CLAIM.0), 1, Vec::new())).await;
    act(world, "m-bob", &id("dropped"), Action::Cancel).await;
    pay(world, "m-bob", &[id("disputed")]).await;
    pay(world, "m-ann", &[id("rated")]).await;
    act(world, SELLER, &id("rated"), ship(1, None)).await;
    act(world, "m-ann", &id("rated"), Action::ConfirmDelivery).await;
    on_edge(world, rate_and_report).await;

    open(world, &id("live"));
    let show = TestShow::create(world, SELLER, 0, &[1, 2, 1]).await;
    show.next(world).await.unwrap();
    buy(world, &show.lots[0], "m-ann").await;
    show.next(world).await.unwrap();
    sleep_ms(SETTLE_MS).await;
    show
}

async fn rate_and_report(cx: Arc<Commerce>) {
    let party = |lot: &str, user: &str| {
        let (auction, id, is_operator) = (id(lot), id(user), false);
        (OrderRef { auction, offer: None }, Caller { id, is_operator })
    };
    let (order, buyer) = party("rated", "m-ann");
    ratings::rate(&cx, &order, &buyer, 4, "Fine".into(), &Precondition::default())
        .await
        .unwrap();
    let (order, buyer) = party("disputed", "m-bob");
    let (text, problem) = ("Broken".into(), Some(ProblemReason::Damaged));
    let report = NewMessage {
        lots: Vec::new(),
        text,
        problem,
        photos: Vec::new(),
    };
    messages::send(&cx, &order, &buyer, report, None).await.unwrap();
}

/// Writes past the outbox, so that no job notices.
fn write(world: &World, kind: &str, partition: &Id, name: &str, change: Change) {
    let (kind, name, if_version) = (kind.into(), name.into(), None);
    let writes = vec![RecordWrite {
        kind,
        name,
        if_version,
        change,
    }];
    let commit = RecordCommit {
        partition: partition.clone(),
        writes,
    };
    assert!(world.state().replica(partition).records.apply(&commit));
}

pub(super) fn put(world: &World, kind: &str, partition: &Id, name: &str, value: Value) {
    let bytes = value.to_string().as_bytes().into();
    write(world, kind, partition, name, Change::Put(bytes));
}

pub(super) fn clear(world: &World, kind: &str, partition: &str) {
    write(world, kind, &id(partition), "", Change::Clear);
}

/// Changes the first record of a kind whose name or value has `text`.
pub(super) fn edit(world: &World, kind: &str, text: &str, change: impl FnOnce(&mut Value)) {
    let mut records: Vec<_> = world.state().of_kind(kind).cloned().collect();
    records.retain(|record| record.name == text || String::from_utf8_lossy(&record.value).contains(text));
    let mut value = decode(&records[0]);
    change(&mut value);
    put(world, kind, &records[0].partition, &records[0].name, value);
}

/// Like `edit` for a show. It is first stored as one record, because a checksum protects the records of its lots.
fn edit_show(world: &World, text: &str, change: impl FnOnce(&mut Value)) {
    let shows = stored_shows(&world.state());
    for show in shows {
        clear(world, "show_lot", show.id.as_id().as_str());
        put(world, "show", show.id.as_id(), "show", json!(show));
    }
    edit(world, "show", text, change);
}

/// The damage is found, and exactly as `expected`. A check changes nothing, and a repair leaves the cluster clean.
fn repairs(expected: Code, damage: impl AsyncFnOnce(&World, &TestShow)) -> Arc<World> {
    simulate(Config::scripted(5), async |world| {
        damage(world, &healthy_cluster(world).await).await;
        let commits = world.state().log.len();
        let found = check(world).await;
        assert_eq!(codes(&found), [expected].into(), "{:#?}", found.violations);
        assert_eq!(world.state().log.len(), commits, "{expected:?}");
        let repaired = repair(world).await;
        assert!(codes(&repaired).contains(&expected), "{expected:?}");
        assert_clean(world).await;
    })
}

/// The damage is left to an operator.
fn reports(expected: Code, damage: impl FnOnce(&World)) {
    simulate(Config::scripted(5), async |world| {
        healthy_cluster(world).await;
        damage(world);
        let found = repair(world).await.violations;
        let own = found.iter().find(|violation| violation.code == expected);
        assert!(
            own.is_some_and(|own| matches!(own.outcome, Outcome::Manual(_))),
            "{found:#?}"
        );
    });
}

#[test]
fn sales_without_orders_are_repaired() {
    repairs(Code::SaleWithoutOrder, async |world, _| {
        let bid = auction::Action::Bid { amount: BUY_NOW };
        world.submit(&id("live"), &id("m-bob"), bid).unwrap();
        clear(world, "job", "live");
    });
    // The handover ignores a close that is older than the one that it knows.
    repairs(Code::SaleWithoutOrder, async |world, _| {
        edit(world, "sale", "unpaid", |sale| {
            (sale["closing_hash"], sale["restore_epoch"]) = (json!("00"), json!(9));
        });
    });
}

#[test]
fn damage_that_involves_money_is_left_to_an_operator() {
    reports(Code::SaleWithoutOrder, |world| {
        edit(world, "sale", "rated", |sale| sale["closing_hash"] = json!("00"));
    });
    reports(Code::DuplicateOrder, |world| {
        edit(world, "sale", "disputed", |sale| {
            sale["offers"][0]["at"]["order"] = json!(999);
        });
    });
    reports(Code::LedgerMismatch, |world| {
        edit(world, "ledger_balance", "KRW", |balances| balances["sales"] = json!(-1));
    });
    reports(Code::UnreadableRecord, |world| {
        edit(world, "order", "unpaid", |order| order["lines"] = json!(1));
    });
}

#[test]
fn buyers_records_are_repaired() {
    repairs(Code::PurchaseMissing, async |world, _| {
        clear(world, "purchase", "m-ann");
    });
    repairs(Code::PurchaseWithoutOrder, async |world, _| {
        let purchase = json!({"seller": SELLER, "at": {"order": 1, "line": 0}, "added_ms": 1});
        put(world, "purchase", &id("m-bob"), "1.lost.01", purchase);
    });
    repairs(Code::PaidOrderMissing, async |world, _| {
        clear(world, "bidder_paid_orders", "m-ann");
    });
    repairs(Code::PaidOrderUnfounded, async |world, _| {
        let paid = json!({"orders": [{"seller": SELLER, "order": 1}]});
        put(world, "bidder_paid_orders", &id("m-cat"), "", paid);
    });
    repairs(Code::StrikeMissing, async |world, _| {
        clear(world, "bidder_strikes", "m-bob");
    });
    repairs(Code::StrikeUnfounded, async |world, _| {
        let strikes = decode(world.state().of_kind("bidder_strikes").next().unwrap());
        put(world, "bidder_strikes", &id("m-ann"), "", strikes);
    });
}

#[test]
fn after_sale_records_are_repaired() {
    repairs(Code::DisputeNotQueued, async |world, _| {
        clear(world, "queued_dispute", "disputes");
    });
    repairs(Code::UnreadThreadMissing, async |world, _| {
        clear(world, "unread_thread", SELLER);
    });
    repairs(Code::ReputationMismatch, async |world, _| {
        edit(world, "reputation", "stars", |totals| totals["stars"] = json!(5));
    });
}

#[test]
fn shows_are_repaired() {
    let set_status = |world: &World, lot: usize, status: &str| {
        edit_show(world, "show", |show| {
            show["lots"][lot]["status"] = json!(status);
        });
    };
    repairs(Code::LotNotClaimed, async |world, show| {
        clear(world, "lot_claim", show.lots[2].as_str());
    });
    repairs(Code::LotStateMismatch, async |world, _| set_status(world, 1, "queued"));
    repairs(Code::LotStateMismatch, async |world, _| {
        edit_show(world, "show", |show| {
            show["lots"][0]["sale"][0] = json!("m-bob");
        });
    });
    repairs(Code::LotStateMismatch, async |world, _| {
        edit_show(world, "show", |show| show["lots"][2]["auction"] = json!("lost"));
    });
    repairs(Code::ListingMismatch, async |world, _| {
        clear(world, "show_listing", "shows");
    });
    repairs(Code::ListingMismatch, async |world, _| {
        let (lost, listing) = (
            ShowId::from_name("0000000000").unwrap(),
            json!({"is_live": true, "has_video": true, "at_ms": 1}),
        );
        put(world, "show_listing", &id("shows"), lost.as_id().as_str(), listing);
    });
    repairs(Code::ShowNotInAccount, async |world, _| {
        clear(world, "seller_show", SELLER);
    });
}

#[test]
fn a_lot_in_two_shows_stays_in_the_one_that_has_its_claim() {
    let world = repairs(Code::LotNotClaimed, async |world, show| {
        let other = TestShow::create(world, SELLER, 1, &[]).await;
        let shows = stored_shows(&world.state());
        let lot = &shows.iter().find(|stored| stored.id == show.id).unwrap().lots[2];
        edit_show(world, other.id.as_id().as_str(), |other| {
            other["lots"] = json!([lot]);
        });
    });
    let shows = stored_shows(&world.state());
    let sizes = shows.iter().map(|show| show.lots.len());
    assert_eq!(sizes.collect::<Vec<_>>(), [3, 0]);
}

#[test]
fn accounts_are_repaired() {
    repairs(Code::AuctionNotInAccount, async |world, _| {
        let (auction, add, drop) = (id("live"), Relations::default(), Relations::SELLS);
        world
            .account(&id(SELLER), AccountOp::Relate { auction, add, drop })
            .unwrap();
    });
    repairs(Code::InactiveSellerSelling, async |world, _| {
        let reason = Some("fraud".into());
        world.account(&id(SELLER), AccountOp::Ban { reason }).unwrap();
        let jobs: Vec<_> = world.state().of_kind("job").cloned().collect();
        let ban = jobs.iter().find(|job| queue_and_type(&job.name).1 == ACCOUNT_CHANGED);
        write(world, "job", &id(SELLER), &ban.unwrap().name, Change::Delete);
    });
    repairs(Code::GuestClaimMismatch, async |world, _| {
        put(world, "claimed_guest", &id("m-ann"), CLAIM.0, json!({}));
    });
    repairs(Code::FollowMismatch, async |world, _| clear(world, "follower", SELLER));
    repairs(Code::FollowMismatch, async |world, _| {
        clear(world, "following", "m-ann");
    });
}

#[test]
fn a_saved_show_is_indexed_again() {
    let config = Config::scripted(5);
    simulate(config, async |world| {
        healthy_cluster(world).await;
        let show = ShowId::from_name("0scheduled").unwrap().to_string();
        put(world, "saved_show", &id("m-ann"), &show, json!({"saved_at_ms": 1}));
        assert_eq!(codes(&repair(world).await), [Code::FollowMismatch].into());
        assert_clean(world).await;
    });
}

#[test]
fn an_erasure_is_completed_whichever_of_its_records_come_back() {
    let (order, guest) = (&["order"][..], &["order", "purchase"][..]);
    for (user, kinds) in [
        ("m-ann", order),
        ("m-ann", &["order_rating"]),
        ("m-ann", &["purchase"]),
        (CLAIM.1, guest),
    ] {
        let world = repairs(Code::ErasureIncomplete, async |world, _| {
            // Otherwise the erasure would cancel the unpaid orders, and their earlier states would contradict the ledger.
            sleep_ms(world.config.payment_period_ms + SETTLE_MS).await;
            let mut earlier: Vec<_> = world.state().records().cloned().collect();
            clients::erase(world, &id(user)).await;
            sleep_ms(SETTLE_MS).await;
            earlier.retain(|record| kinds.contains(&record.kind.as_str()));
            for record in earlier {
                write(
                    world,
                    &record.kind,
                    &record.partition,
                    &record.name,
                    Change::Put(record.value),
                );
            }
            if kinds == guest {
                clear(world, "seller_status", CLAIM.0);
            }
        });
        assert_eq!(world.state().erased, [id(user)]);
        assert_eq!(violations(&world).iter().find(|(by, _)| *by == Checker::Erasure), None);
    }
}
