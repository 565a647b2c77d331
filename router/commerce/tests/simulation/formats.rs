//! The declarations and the stored formats of records and jobs.

mod destinations;
mod presets;

use crate::{
    clients::{CLAIM, Intent, OPERATOR, checkout, erase, pay, report_payment, ship},
    market::{KRW, Progress, shipping_settings},
    money::{change_balance, policy},
    restores::{act, deliver},
    scripts::{BUYER, SELLER, sell, send},
    shows::{ShowRequest, set_up_seller},
    world::{Config, State, World, id, simulate, sleep_ms},
};
use auction::Currency;
use commerce::{
    Commerce,
    ids::ShowId,
    orders::{
        Caller, OrderRef,
        aftersale::{messages, photos::Photo, ratings, thread::ProblemReason},
        balances::{CountedOrder, PayoutStanding, SellerBook, StuckOrder, UnsentLot},
        debts::DebtPayment,
        guests,
        migration::Fulfillment,
        model::{Action, Event, Order, SaleTerms, batches::PayoutBatch, ledger::Balances, outlook::Outlook},
        records::{LedgerEntry, Purchase, Sale},
        risk::{CountedClaim, ExposureBook, HeldOrder},
        staff::{BalanceChange, StaffCredits},
        terms::{CapFees, SellerSettings},
    },
    ports::cards::Chargeback,
    records::{RecordKind, kind::encode},
};
use commerce_types::etag::Precondition;
use marketplace::{
    outbox::{JOB_KIND, due_and_body, job_name, job_value, queue_and_type},
    record::{Change, RecordCommit},
};
use serde_json::Value;
use std::{collections::BTreeSet, path::Path, sync::Arc};

/// All Rust source below a directory of this crate, without test modules.
fn source(directory: &Path) -> String {
    let mut text = String::new();
    for entry in std::fs::read_dir(Path::new(env!("CARGO_MANIFEST_DIR")).join(directory)).unwrap() {
        let path = entry.unwrap().path();
        if path.file_stem().is_some_and(|stem| stem == "tests" || stem == "web") {
            continue;
        } else if path.is_dir() {
            text += &source(&path);
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            let file = std::fs::read_to_string(path).unwrap();
            text += file.split("\nmod tests {").next().unwrap();
        }
    }
    text
}

/// The text between each `start` and the next `end`, without a module path, sorted.
fn names<'a>(source: &'a str, start: &str, end: char) -> Vec<&'a str> {
    let name = |rest: &'a str| rest.split(end).next()?.rsplit("::").next();
    let mut names: Vec<&str> = source.split(start).skip(1).filter_map(name).collect();
    names.sort_unstable();
    names
}

#[test]
fn every_record_kind_is_registered() {
    // The commerce crates, and then all crates under `router/`, some of which declare kinds of their own.
    for directory in [".", ".."] {
        let source = source(Path::new(directory));
        let declared = names(&source, "RecordKind for ", ' ');
        assert!(declared.len() > 5, "{directory} declares only {declared:?}");
        assert_eq!(names(&source, ".kind::<", '>'), declared, "in {directory}");
    }
    simulate(Config::scripted(0), async |world| {
        let kinds =
            |commerce: Arc<Commerce>| async move { Vec::from_iter(commerce.registry().kinds().keys().copied()) };
        let registered = world.spawn_on(0, None, kinds).await.unwrap();
        let source = source(Path::new("."));
        assert_eq!(registered, names(&source, "const KIND: &'static str = \"", '"'));
    });
}

/// Takes orders through the steps that set their optional fields.
async fn write_every_format(world: &World) {
    let (lots, buyer) = (sell(world, 3).await, id(BUYER));
    let payment = if world.config.has_provider {
        pay("card")
    } else {
        report_payment()
    };
    let steps = [
        (BUYER, 0, Intent::Act(checkout(&buyer, 1, Vec::new()))),
        (BUYER, 0, Intent::Act(checkout(&buyer, 1, lots[..2].to_vec()))),
        (BUYER, 0, Intent::Act(payment)),
        (SELLER, 0, Intent::Act(Action::ConfirmPayment { amount: Some(23_500) })),
        (SELLER, 0, Intent::Act(ship(1, Some(Vec::new())))),
        (BUYER, 0, Intent::Act(Action::ConfirmDelivery)),
        (BUYER, 0, Intent::Act(Action::OpenDispute)),
        (OPERATOR, 0, Intent::Act(Action::ResolveDispute { refund: true })),
        (BUYER, 2, Intent::Act(Action::Decline)),
        (SELLER, 2, Intent::Offer(2)),
    ];
    for (key, (user, lot, intent)) in steps.into_iter().enumerate() {
        send(world, user, &lots[lot], intent, &key.to_string()).await.unwrap();
        sleep_ms(10_000).await;
    }
    let photos = vec![Photo {
        webp: "UklGRg==".into(),
    }];
    let after_sale = |commerce: Arc<Commerce>| async move {
        let (auction, is_operator) = (id("lot1"), false);
        let (target, buyer) = (
            OrderRef { auction, offer: None },
            Caller {
                id: id(BUYER),
                is_operator,
            },
        );
        let (text, problem) = ("Where is it?".into(), Some(ProblemReason::NotReceived));
        messages::send(
            &commerce,
            &target,
            &buyer,
            messages::NewMessage {
                lots: Vec::new(),
                text,
                problem,
                photos,
            },
            Some("k"),
        )
        .await?;
        let target = OrderRef {
            auction: id("lot0"),
            offer: None,
        };
        ratings::rate(
            &commerce,
            &target,
            &buyer,
            4,
            "Chipped".into(),
            &Precondition::default(),
        )
        .await
    };
    world.spawn_on(0, None, after_sale).await.unwrap().unwrap();
    sleep_ms(10_000).await;
    write_account_formats(world).await;
}

/// Changes a seller's settings, claims a guest and erases the buyer.
async fn write_account_formats(world: &World) {
    let change_accounts = |commerce: Arc<Commerce>| async move {
        commerce.call(&shipping_settings(&id(SELLER), 4_000)).await?;
        let (seller, auction, currency) = (id(SELLER), id("queued"), Currency(*b"KRW"));
        commerce
            .call(&CapFees {
                seller,
                auction,
                currency,
            })
            .await?;
        guests::claim(&commerce, &id(CLAIM.1), &id(CLAIM.0)).await
    };
    world.spawn_on(0, None, change_accounts).await.unwrap().unwrap();
    erase(world, &id(BUYER)).await;
    sleep_ms(10_000).await;
}

/// Takes a card payment from a decline through a payment page to a payout, a partial refund and a lost chargeback.
async fn write_card_formats(world: &World) {
    world.save_wallet(&id(BUYER), "declined");
    world.onboard(SELLER);
    let lot = sell(world, 1).await.remove(0);
    let act = async |user: &str, key: &str, action: Action| {
        sleep_ms(10_000).await;
        send(world, user, &lot, Intent::Act(action), key).await.unwrap();
    };
    act(BUYER, "pay", pay("page")).await;
    let hold = world.pay_on_open_pages().await.remove(0);
    act(SELLER, "ship", ship(1, None)).await;
    act(SELLER, "report", Action::ConfirmDelivery).await;
    act(BUYER, "accept", Action::ConfirmDelivery).await;
    act(SELLER, "refund", Action::RefundPart { amount: 1_000 }).await;
    sleep_ms(10_000).await;
    world.with_processor(|processor| {
        processor.open_dispute(&hold, u64::MAX);
        processor.decide_dispute(&hold, Chargeback::Lost);
    });
    world.send_payment_event(&hold).await;
    sleep_ms(10_000).await;
}

/// Gives the seller a debt, a hold and a credit.
async fn write_balance_formats(world: &World) {
    let lot = id("owed");
    world.open_lot(&lot, &id(SELLER), &[id(BUYER)], 5_000);
    world.close_lots().await;
    sleep_ms(10_000).await;
    deliver(world, &lot).await;
    let hold = world.with_processor(|processor| {
        processor.withdraw(&id(SELLER));
        let hold = processor.charges().last().unwrap().0.clone();
        processor.refund_in_dashboard(&hold, 1_000);
        processor.warn_of_fraud(&hold);
        hold
    });
    world.send_payment_event(&hold).await;
    for action in [Action::RefundPart { amount: 2_000 }, Action::AdvanceRefund] {
        sleep_ms(10_000).await;
        act(world, OPERATOR, &lot, action).await.unwrap();
    }
    for change in [
        BalanceChange::Hold,
        BalanceChange::Adjust(KRW, 20_000),
        BalanceChange::Release,
    ] {
        change_balance(world, SELLER, change).await.unwrap();
    }
    // The next day's first entry stores a checkpoint of the balances.
    sleep_ms(24 * 3_600_000).await;
    change_balance(world, SELLER, BalanceChange::Adjust(KRW, -1))
        .await
        .unwrap();
}

/// Takes a show live for its followers, and claims a draft for a direct start.
async fn write_show_formats(world: &World) {
    let (seller, show) = (id(SELLER), ShowId::from_name("000formats").unwrap());
    set_up_seller(world, &seller);
    crate::seller_lists::write_formats(world).await;
    crate::shows::schedule_and_save(world, seller.clone()).await;
    let requests = [
        ShowRequest::Create,
        ShowRequest::Add(id("m-sue-1")),
        ShowRequest::Next { key: 1 },
        ShowRequest::StartDirectly(id("m-sue-2")),
    ];
    for request in requests {
        let send = |commerce| request.send(commerce, seller.clone(), show.clone());
        world.spawn_on(0, None, send).await.unwrap().unwrap();
    }
    crate::erasure::schedule_late_erasure(world, id(BUYER)).await;
    sleep_ms(10_000).await;
}

/// Adds the path of every field, and returns whether one was new.
fn add_paths(path: &str, value: &Value, paths: &mut BTreeSet<String>) -> bool {
    let children: Vec<(&str, &Value)> = match value {
        // Its keys are times.
        Value::Object(fields) if path == "exposure_book/sums/buckets" => {
            fields.values().map(|field| ("", field)).collect()
        }
        Value::Object(fields) => fields.iter().map(|(name, field)| (name.as_str(), field)).collect(),
        Value::Array(items) => items.iter().map(|item| ("", item)).collect(),
        _ => Vec::new(),
    };
    let mut is_new = paths.insert(path.into());
    for (name, child) in children {
        is_new |= add_paths(&format!("{path}/{name}"), child, paths);
    }
    is_new
}

/// Migrates a paid sale of release 0.2.0.
async fn migrate(world: &World) {
    world.store_old_order(&sell(world, 1).await, Progress::Paid);
    world.upgrade();
    sleep_ms(60_000).await;
}

/// The record kind or job type, and the JSON, of every value that the scripts write.
fn written_values() -> Vec<(String, String)> {
    let mut values = Vec::new();
    let modes = [
        (false, true, false),
        (false, false, false),
        (true, false, false),
        (true, false, true),
    ];
    for (has_provider, upgrades, has_cards) in modes {
        let config = Config {
            has_provider,
            has_cards,
            upgrades,
            payout_delay_ms: if has_cards { 60_000 } else { 0 },
            ..Config::scripted(0)
        };
        let world = simulate(config, async |world| match (upgrades, has_cards) {
            (true, _) => migrate(world).await,
            (_, true) => {
                write_card_formats(world).await;
                crate::restores::write_formats(world).await;
                write_balance_formats(world).await;
            }
            _ => {
                write_every_format(world).await;
                write_show_formats(world).await;
            }
        });
        values.extend(logged_values(&world.state()));
    }
    values.extend(logged_values(&destinations::run().state()));
    values.extend(logged_values(&presets::run().state()));
    values.extend(logged_values(&crate::bank_files::run_sale().state()));
    for world in policy::formats::runs() {
        values.extend(logged_values(&world.state()));
    }
    values
}

fn logged_values(state: &State) -> Vec<(String, String)> {
    let mut values = Vec::new();
    for write in state.log.iter().flat_map(|applied| &applied.commit.writes) {
        let Change::Put(value) = &write.change else { continue };
        let (label, json) = match write.kind.as_str() {
            // The simulation writes these itself.
            kind if kind != JOB_KIND && write.if_version.is_none() => continue,
            // A unit test pins a show with all of its optional fields.
            "show" => continue,
            JOB_KIND => (format!("job:{}", queue_and_type(&write.name).1), due_and_body(value).1),
            kind => (kind.to_owned(), &value[..]),
        };
        values.extend((!json.is_empty()).then(|| (label, str::from_utf8(json).unwrap().to_owned())));
    }
    values
}

/// Decodes and encodes a value of a public record kind.
fn rewrite(kind: &str, json: &str) -> Option<Arc<[u8]>> {
    fn as_kind<T: RecordKind>(kind: &str, json: &str) -> Option<Arc<[u8]>> {
        (kind == T::KIND).then(|| encode(&serde_json::from_str::<T>(json).unwrap()).unwrap())
    }
    let kinds = [
        as_kind::<Order>,
        as_kind::<Event>,
        as_kind::<Sale>,
        as_kind::<LedgerEntry>,
        as_kind::<Balances>,
        as_kind::<Purchase>,
        as_kind::<SaleTerms>,
        as_kind::<SellerSettings>,
        as_kind::<commerce::identity::SellerIdentity>,
        as_kind::<commerce::identity::status::IdentityStatus>,
        as_kind::<commerce::identity::invoices::Invoice>,
        as_kind::<Fulfillment>,
        as_kind::<SellerBook>,
        as_kind::<PayoutStanding>,
        as_kind::<PayoutBatch>,
        as_kind::<commerce::bank::BankAccount>,
        as_kind::<commerce::bank::FileSummary>,
        as_kind::<commerce::payout_accounts::TransferState>,
        as_kind::<Outlook>,
        as_kind::<CountedOrder>,
        as_kind::<StuckOrder>,
        as_kind::<UnsentLot>,
        as_kind::<ExposureBook>,
        as_kind::<CountedClaim>,
        as_kind::<HeldOrder>,
        as_kind::<DebtPayment>,
        as_kind::<StaffCredits>,
        as_kind::<commerce::inbox::Inbox>,
        as_kind::<commerce::inbox::InboxEntry>,
        as_kind::<commerce::inbox::contact::Contact>,
        as_kind::<commerce::payout_accounts::WaitingTransfer>,
        as_kind::<commerce::site::Site>,
    ];
    kinds.into_iter().find_map(|rewrite| rewrite(kind, json))
}

/// Each line is a record kind or a job type, and a stored value. Later releases must read these values, so add lines
/// for a new format and never change one.
const SAMPLES_OF_0_3_0: &str = include_str!("formats.golden");
/// The samples with the fields that release 0.4.0 added.
const SAMPLES_OF_0_4_0: &str = include_str!("formats-7.golden");
/// The samples with the fields that later releases added.
const SAMPLES_OF_0_5_0: &str = include_str!("formats-8.golden");

/// The fields of the samples that only older releases wrote, each with all that it contains.
const RETIRED_PATHS: [&str; 5] = [
    "job:balance.post_staff_credit",
    "job:order.notify",
    "job:thread.notify",
    "job:bidder.record_outcome/data/is_chargeback",
    "seller_book/payout/",
];

/// The paths of all fields of the samples, each of which must be rewritten unchanged.
fn pinned_paths(samples: &str) -> BTreeSet<String> {
    let mut pinned = BTreeSet::new();
    for line in samples.lines() {
        let (label, json) = line.split_once(' ').unwrap();
        add_paths(label, &serde_json::from_str(json).unwrap(), &mut pinned);
        if let Some(rewritten) = rewrite(label, json) {
            // No reader depends on the order of the fields, except that the format comes first.
            let read = |json: &[u8]| {
                (
                    json.starts_with(br#"{"_format":"#),
                    serde_json::from_slice::<Value>(json).unwrap(),
                )
            };
            assert_eq!(read(&rewritten), read(json.as_bytes()));
        }
    }
    pinned
}

#[test]
fn records_and_jobs_keep_their_stored_formats() {
    let sampled = pinned_paths(&[SAMPLES_OF_0_3_0, SAMPLES_OF_0_4_0, SAMPLES_OF_0_5_0].concat());
    let mut pinned = sampled.clone();
    let mut written = BTreeSet::new();
    let mut unpinned = BTreeSet::new();
    for (label, json) in written_values().into_iter().rev() {
        let value = serde_json::from_str(&json).unwrap();
        add_paths(&label, &value, &mut written);
        unpinned.extend(add_paths(&label, &value, &mut pinned).then(|| format!("{label} {json}\n")));
    }
    assert!(
        unpinned.is_empty(),
        "these values have new fields:\n{}",
        String::from_iter(unpinned)
    );
    let mut missing = Vec::from_iter(sampled.difference(&written));
    missing.retain(|path| !RETIRED_PATHS.iter().any(|retired| path.starts_with(retired)));
    assert!(missing.is_empty(), "these fields are no longer written: {missing:?}");
}

#[test]
fn the_stored_jobs_that_only_older_releases_scheduled_still_run() {
    simulate(Config::scripted(0), async |world| {
        sell(world, 3).await;
        let samples = SAMPLES_OF_0_3_0.lines().filter_map(|line| line.split_once(' '));
        let retired = Vec::from_iter(samples.filter(|(label, _)| RETIRED_PATHS.contains(label)));
        assert_eq!(retired.len(), 4);
        for (label, body) in retired {
            let name = job_name("notifications", label.strip_prefix("job:").unwrap(), "old");
            let job = Change::Put(job_value(0, body.as_bytes()));
            let commit = RecordCommit {
                partition: id(SELLER),
                writes: vec![commerce::records::write(JOB_KIND, &name, None, job)],
            };
            assert!(world.commit(commit, None));
            sleep_ms(10_000).await;
            assert!(world.state().of_kind(JOB_KIND).all(|job| job.name != name), "{body}");
        }
    });
}

#[test]
fn records_that_no_script_writes_keep_their_stored_formats() {
    for line in include_str!("formats/unscripted.golden").lines() {
        let (kind, json) = line.split_once(' ').unwrap();
        let rewritten: Value = serde_json::from_slice(&rewrite(kind, json).unwrap()).unwrap();
        assert_eq!(rewritten, serde_json::from_str::<Value>(json).unwrap());
    }
}
