//! `rushroom stripe-test`, `doctor` and the reload of Stripe's secrets, against the stand-in for Stripe.

use crate::common::{Cluster, http};
use crate::operations::reload::reload;
use fake_stripe::{Card, FakeStripe, Options, SECRET_KEY, WEBHOOK_SECRET};
use rushroom_storage::wall_clock::unix_time;
use std::process::Stdio;
use tokio::io::{AsyncBufReadExt as _, BufReader};
use tokio::process::Command;

const WEBHOOK_PATH: &str = "/api/v1/payments/stripe/webhook";

fn rushroom(stripe: &FakeStripe, args: &str) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_rushroom"));
    command.args(args.split(' ')).kill_on_drop(true);
    command.env("RUSHROOM_PAYMENTS_STRIPE_URL", stripe.url());
    command.env("RUSHROOM_PAYMENTS_STRIPE_SECRET_KEY", SECRET_KEY);
    command
}

#[tokio::test]
async fn stripe_test_passes_with_a_test_key_and_refuses_a_live_one() {
    let stripe = FakeStripe::start(Options::default()).await.unwrap();
    let mut live = rushroom(&stripe, "stripe-test --set payments.stripe_secret_key=sk_live_hidden");
    let refused = live.output().await.unwrap();
    let error = String::from_utf8_lossy(&refused.stderr);
    assert!(
        !refused.status.success() && error.contains("live key") && !error.contains("hidden"),
        "{error}"
    );

    let mut test = rushroom(&stripe, "stripe-test --set payments.stripe_currencies=KRW");
    let mut child = test.stdout(Stdio::piped()).spawn().unwrap();
    let mut lines = BufReader::new(child.stdout.take().unwrap()).lines();
    let mut cards = [Card::Success, Card::Authentication].into_iter();
    while let Some(line) = lines.next_line().await.unwrap() {
        if let Some(url) = line.strip_prefix("open  ") {
            let finished = match cards.next() {
                Some(card) => stripe.submit_page(url, card),
                None => stripe.complete_onboarding(url),
            };
            finished.unwrap();
        }
    }
    assert!(child.wait().await.unwrap().success());
    assert_eq!(stripe.books().charges.len(), 5);

    let mut doctor = rushroom(
        &stripe,
        "doctor --set payments.provider=stripe --set auth.url=http://localhost",
    );
    let home = tempfile::tempdir().unwrap();
    std::fs::write(home.path().join("empty.toml"), "").unwrap();
    doctor.current_dir(&home).args(["--config", "empty.toml"]);
    let checked = doctor
        .env("RUSHROOM_PAYMENTS_STRIPE_WEBHOOK_SECRET", WEBHOOK_SECRET)
        .output();
    let report = String::from_utf8(checked.await.unwrap().stdout).unwrap();
    for text in [
        "ok    payments     Stripe accepts the test key",
        "ok    payments     the account is in US, and pays sellers in AT, BE",
        "FAIL  payments     no enabled webhook endpoint",
        "orders.commission_bps is 0",
    ] {
        assert!(report.contains(text) && !report.contains("_simulated"), "{report}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_reloads_the_webhook_secret() {
    let stripe = FakeStripe::start(Options::default()).await.unwrap();
    let cluster = Cluster::single_node(&format!(
        "[auth]\nurl = 'http://localhost'\n[payments]\nprovider = 'stripe'\nstripe_url = '{}'\n\
         stripe_secret_key = '{SECRET_KEY}'\nstripe_webhook_secret = 'whsec_stale'",
        stripe.url()
    ))
    .await;
    let send_event = async || {
        let now_s = unix_time().as_secs();
        let body = r#"{"type":"ping"}"#;
        let key = ring::hmac::Key::new(ring::hmac::HMAC_SHA256, WEBHOOK_SECRET.as_bytes());
        let signature = hex::encode(ring::hmac::sign(&key, format!("{now_s}.{body}").as_bytes()));
        let request = http::client().post(format!("{}{WEBHOOK_PATH}", cluster.nodes[0].http));
        let request = request.header("Stripe-Signature", format!("t={now_s},v1={signature}"));
        request.body(body).send().await.unwrap().status()
    };
    assert_eq!(send_event().await, 400);
    cluster.edit_config(0, "whsec_stale", WEBHOOK_SECRET);
    reload(&cluster).await;
    assert_eq!(send_event().await, 204);
    let log = cluster.logs();
    assert!(
        [SECRET_KEY, WEBHOOK_SECRET, "whsec_stale"]
            .iter()
            .all(|secret| !log.contains(secret)),
        "{log}"
    );
}
