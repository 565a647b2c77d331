//! Idempotency keys, and the faults around them.

use super::{Fixture, request};
use crate::{Fault, Faults};

fn partial_refund(stripe: &mut Fixture) -> String {
    format!("POST /v1/refunds payment_intent={}&amount=100", stripe.paid().0)
}

fn refunds(stripe: &Fixture) -> usize {
    stripe.gateway.books().charges[0].refunds.len()
}

#[test]
fn a_key_replays_its_response_until_it_expires() {
    let mut stripe = Fixture::new();
    let refund = partial_refund(&mut stripe);
    let first = stripe.keyed(&refund, "k");
    let second = stripe.keyed(&refund, "k");
    assert!(second.is_replay && second.body == first.body);
    assert_eq!(
        stripe.keyed(&format!("{refund}0"), "k").body["error"]["type"],
        "idempotency_error"
    );
    assert_eq!(refunds(&stripe), 1);
    stripe.gateway.keys.expire_all();
    stripe.keyed(&refund, "k");
    stripe.now_ms += 24 * 3_600_000;
    stripe.keyed(&refund, "k");
    assert_eq!((refunds(&stripe), stripe.gateway.books().faults["expired_key"]), (3, 2));
}

#[test]
fn a_key_in_use_conflicts_and_a_validation_error_leaves_it_free() {
    let mut stripe = Fixture::new();
    let refund = partial_refund(&mut stripe);
    assert_eq!(stripe.keyed("POST /v1/refunds amount=100", "k").status, 400);
    let running = stripe.admit(&refund, "k");
    stripe.gateway.keys.expire_all();
    assert_eq!(stripe.keyed(&refund, "k").status, 409);
    assert_eq!(stripe.gateway.execute(running, stripe.now_ms).status, 200);
    assert!(stripe.keyed(&refund, "k").is_replay);
}

#[test]
fn a_500_is_replayed_whether_or_not_it_had_an_effect() {
    for (fault, effects) in [(Fault::ErrorWithoutEffect, 0), (Fault::ErrorAfterEffect, 1)] {
        let mut stripe = Fixture::new();
        let refund = partial_refund(&mut stripe);
        stripe.gateway.injector.script(fault, "/refunds");
        assert_eq!([(); 2].map(|()| stripe.keyed(&refund, "k").status), [500, 500]);
        assert_eq!(refunds(&stripe), effects);
    }
}

#[test]
fn an_outage_has_no_effect_and_is_not_saved() {
    let mut stripe = Fixture::new();
    let refund = partial_refund(&mut stripe);
    stripe.gateway.injector.faults.outage = true;
    assert_eq!((stripe.keyed(&refund, "k").status, refunds(&stripe)), (503, 0));
    stripe.gateway.injector.faults.outage = false;
    assert_eq!(stripe.keyed(&refund, "k").status, 200);
}

#[test]
fn a_seed_gives_the_same_declines_and_webhooks() {
    let run = || {
        let mut stripe = Fixture::new();
        stripe.gateway.injector.faults = Faults {
            decline: 0.3,
            webhook_drop: 0.2,
            webhook_repeat: 0.2,
            webhook_delay_ms: 1_000,
            ..Faults::default()
        };
        for _ in 0..50 {
            let confirm = format!("POST /v1/payment_intents/{}/confirm", stripe.intent("pm_card_visa"));
            stripe.send(request(&confirm, None));
        }
        let queued = stripe.gateway.take_webhooks(0);
        let bodies: Vec<String> = queued.into_iter().map(|webhook| webhook.body).collect();
        (stripe.gateway.books(), bodies)
    };
    let (books, webhooks) = run();
    assert_eq!(webhooks, run().1);
    assert_eq!(books.charges.len() as u64, 50 - books.faults["decline"]);
    assert_eq!(
        webhooks.len() as u64,
        50 - books.faults["webhook_drop"] + books.faults["webhook_repeat"]
    );
    let position = |intent: &str| webhooks.iter().position(|body| body.contains(intent));
    let arrivals = books
        .charges
        .iter()
        .filter_map(|charge| position(&charge.payment_intent));
    assert!(!arrivals.is_sorted(), "delays reorder the webhooks");
}

#[test]
fn a_request_beyond_a_limit_gets_a_429_that_is_not_saved() {
    let mut stripe = Fixture::new();
    stripe.gateway.meter.traffic = crate::Traffic {
        latency_ms: 0,
        requests_per_s: Some(2),
        endpoint_requests_per_s: Some(1),
        concurrency: Some(1),
    };
    let running = stripe.admit("POST /v1/customers", "first");
    stripe.refused("GET /v1/balance", 429, "global-concurrency");
    stripe.gateway.execute(running, stripe.now_ms);
    stripe.refused("POST /v1/customers", 429, "endpoint-rate");
    stripe.ok("GET /v1/balance");
    stripe.refused("GET /v1/account", 429, "global-rate");
    assert_eq!(stripe.keyed("POST /v1/customers", "second").status, 429);
    stripe.now_ms += 1_000;
    assert_eq!(stripe.keyed("POST /v1/customers", "second").status, 200);
    assert_eq!(stripe.gateway.books().requests["POST /v1/customers"], 4);
}
