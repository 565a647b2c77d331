//! Payouts by bank file, on a site without a payment provider. Its three sellers are on different shards.

mod files;
mod restores;

use crate::{
    clients::{OPERATOR, checkout},
    market::KRW,
    money::{change_balance, change_balance_as},
    restores::{act, deliver, line},
    scripts::{BUYER, SELLER, sell},
    world::{Config, World, id, simulate, sleep_ms},
};
use auction::Id;
use commerce::{
    Commerce, Error, Result,
    bank::{self, BankAccount, BankDetails, BankFile, Outcome, TransferResult},
    orders::{Caller, OrderRef, actions, balances::WaitReason, model::Action, staff::BalanceChange},
};
use std::sync::Arc;

const SELLERS: [&str; 3] = ["m-sua", "m-sub", "m-suc"];
const CREDIT: u64 = 1_000;
/// Longer than the batch interval, and than the backoff of a job.
const SETTLE_MS: u64 = 120_000;

fn config(seed: u64) -> Config {
    Config {
        seed,
        has_policy: true,
        has_bank_files: true,
        hop_ms: 2..=40,
        ..Config::scripted(0)
    }
}

/// Runs a script in which each seller has an account and a waiting balance.
fn with_balances(config: Config, script: impl AsyncFnOnce(&World)) {
    simulate(config, async |world| {
        for seller in SELLERS {
            world.register(&id(seller));
            set_account(world, seller, "110-000-111111").await;
        }
        credit_all(world).await;
        script(world).await;
    });
}

async fn credit_all(world: &World) {
    for seller in SELLERS {
        change_balance(world, seller, BalanceChange::Adjust(KRW, CREDIT as i64))
            .await
            .unwrap();
    }
    sleep_ms(SETTLE_MS).await;
}

/// Repeats a request on any node until its outcome is known.
async fn send<I: Clone, T: Send + 'static, F>(
    world: &World,
    input: &I,
    request: impl Fn(Arc<Commerce>, I) -> F,
) -> Result<T>
where
    F: Future<Output = Result<T>> + Send + 'static,
{
    world.until_answered(|commerce| request(commerce, input.clone())).await
}

async fn set_account(world: &World, seller: &str, number: &str) -> BankAccount {
    let details = BankDetails {
        bank_code: "088".into(),
        number: number.into(),
        holder: "Kim".into(),
    };
    send(world, &(id(seller), details), |cx, (seller, details)| async move {
        bank::set_account(&cx, &seller, details).await
    })
    .await
    .unwrap()
}

async fn export(world: &World, key: &str) -> Result<BankFile> {
    send(world, &key.to_owned(), |cx, key| async move {
        bank::export(&cx, KRW, &key, &id(OPERATOR)).await
    })
    .await
}

async fn download(world: &World, file: &BankFile) -> Result<BankFile> {
    send(world, &file.summary.id, |cx, id| async move {
        bank::download(&cx, &id).await
    })
    .await
}

async fn cancel(world: &World, file: &BankFile) -> Result<BankFile> {
    send(
        world,
        &file.summary.id,
        |cx, id| async move { bank::cancel(&cx, &id).await },
    )
    .await
}

async fn mark_all_paid(world: &World, file: &BankFile) -> Result<u32> {
    let recorded = send(world, &file.summary.id, |cx, id| async move {
        bank::record_rest(&cx, &id, Outcome::Paid).await
    });
    Ok(recorded.await?.changed)
}

/// Records outcomes by the indexes of their rows, and returns the number of changes.
async fn record(world: &World, file: &BankFile, outcomes: &[(usize, Outcome)]) -> Result<u32> {
    let results = outcomes.iter().map(|(row, outcome)| TransferResult {
        reference: file.transfers[*row].reference.clone(),
        outcome: outcome.clone(),
    });
    let input = (file.summary.id.clone(), Vec::from_iter(results));
    let recorded = send(world, &input, |cx, (id, results)| async move {
        bank::record_results(&cx, &id, results).await
    });
    Ok(recorded.await?.changed)
}

fn closed() -> Outcome {
    Outcome::Failed("account closed".into())
}

#[track_caller]
fn assert_refused<T: std::fmt::Debug>(result: Result<T>, cause: &str) {
    assert!(
        matches!(&result, Err(Error::WrongState(why)) if why.contains(cause)),
        "{result:?}"
    );
}

/// Takes a marked payment and a direct one to their delivery, and pays out what is due. It writes every stored format.
pub(crate) fn run_sale() -> Arc<World> {
    simulate(config(0), async |world| {
        let lots = sell(world, 2).await;
        set_account(world, SELLER, "110-000-111111").await;
        let marked = Action::MarkPaid {
            reference: "pay_1".into(),
            amount: None,
        };
        let direct = Action::ConfirmPayment { amount: None };
        for (lot, user, payment) in [(&lots[0], OPERATOR, marked), (&lots[1], SELLER, direct)] {
            act(world, BUYER, lot, checkout(&id(BUYER), 1, Vec::new()))
                .await
                .unwrap();
            act(world, user, lot, payment).await.unwrap();
            deliver(world, lot).await;
        }
        // The reserve ends.
        sleep_ms(2 * crate::restores::HOUR_MS).await;
        let sold = line(world, &lots[0]);
        let file = export(world, "sale").await.unwrap();
        assert_eq!(file.summary.amount, (sold.total() - sold.commission()).get());
        assert!(!line(world, &lots[0]).is_paid_out());
        mark_all_paid(world, &file).await.unwrap();
        sleep_ms(SETTLE_MS).await;
        assert!(line(world, &lots[0]).is_paid_out());
        assert_refused(export(world, "again").await, "is waiting");
    })
}

#[test]
fn a_marked_payment_is_paid_out_and_a_direct_one_is_not() {
    assert_eq!(run_sale().state().of_kind("payout_batch_link").count(), 1);
}

async fn payout_wait(world: &World, lot: &Id) -> Option<WaitReason> {
    let view = send(world, lot, |cx, auction| async move {
        let target = OrderRef { auction, offer: None };
        let seller = Caller {
            id: id(SELLER),
            is_operator: false,
        };
        actions::read(&cx, &target, &seller).await
    });
    view.await.unwrap().batch_wait.map(|wait| wait.reason)
}

#[test]
fn a_lot_waits_again_from_the_return_of_its_transfer_until_the_next_one_is_paid() {
    simulate(config(0), async |world| {
        let lot = sell(world, 1).await.remove(0);
        set_account(world, SELLER, "110-000-111111").await;
        act(world, BUYER, &lot, checkout(&id(BUYER), 1, Vec::new()))
            .await
            .unwrap();
        let payment = Action::MarkPaid {
            reference: "pay_1".into(),
            amount: None,
        };
        act(world, OPERATOR, &lot, payment).await.unwrap();
        deliver(world, &lot).await;
        sleep_ms(2 * crate::restores::HOUR_MS).await;
        let first = export(world, "first").await.unwrap();
        mark_all_paid(world, &first).await.unwrap();
        sleep_ms(SETTLE_MS).await;
        assert_eq!(payout_wait(world, &lot).await, None);

        record(world, &first, &[(0, closed())]).await.unwrap();
        sleep_ms(SETTLE_MS).await;
        assert_eq!(payout_wait(world, &lot).await, Some(WaitReason::Returned));

        change_balance(world, SELLER, BalanceChange::Release).await.unwrap();
        sleep_ms(SETTLE_MS).await;
        let second = export(world, "second").await.unwrap();
        mark_all_paid(world, &second).await.unwrap();
        sleep_ms(SETTLE_MS).await;
        assert_eq!(payout_wait(world, &lot).await, None);
    });
}
