//! What Stripe refuses, and what it does not.

use super::{Fixture, PAYMENT_PAGE, request, text};
use crate::{Card, DisputeStatus};

#[test]
fn an_intent_succeeds_once_and_never_after_cancellation() {
    let mut stripe = Fixture::new();
    let (paid, _) = stripe.paid();
    for action in ["confirm", "cancel"] {
        stripe.refused(
            &format!("POST /v1/payment_intents/{paid}/{action}"),
            400,
            "unexpected_state",
        );
    }
    let cancelled = stripe.intent("pm_card_visa");
    stripe.ok(&format!("POST /v1/payment_intents/{cancelled}/cancel"));
    stripe.refused(
        &format!("POST /v1/payment_intents/{cancelled}/confirm"),
        400,
        "unexpected_state",
    );
    assert_eq!(stripe.gateway.books().charges.len(), 1);
}

#[test]
fn a_failed_intent_can_still_succeed_with_another_card() {
    for (card, code) in [
        ("pm_card_chargeCustomerFail", "card_declined"),
        ("pm_card_authenticationRequired", "authentication_required"),
    ] {
        let mut stripe = Fixture::new();
        let confirm = format!(
            "POST /v1/payment_intents/{}/confirm off_session=true",
            stripe.intent(card)
        );
        stripe.refused(&confirm, 402, code);
        stripe.refused(&confirm, 400, "missing a payment method");
        assert!(stripe.gateway.books().charges.is_empty());
        assert_eq!(
            stripe.ok(&format!("{confirm}&payment_method=pm_card_visa"))["status"],
            "succeeded"
        );
    }
}

#[test]
fn invalid_requests_are_refused_with_their_cause() {
    let mut stripe = Fixture::new();
    for (form, cause) in [
        ("amount=49&currency=usd", "amount_too_small"),
        ("amount=100000000&currency=krw", "amount_too_large"),
        ("amount=1.5&currency=usd", "parameter_invalid_integer"),
        ("currency=usd", "parameter_missing"),
        ("amount=50&currency=usd&metadatum[a]=b", "parameter_unknown"),
        ("amount=50&currency=usd&off_session=true", "unless `confirm`"),
        ("amount=50&currency=usd&customer=cus_none", "resource_missing"),
    ] {
        stripe.refused(&format!("POST /v1/payment_intents {form}"), 400, cause);
    }
    stripe.refused(
        "POST /v1/checkout/sessions mode=setup&success_url=http://a.test",
        400,
        "currency",
    );
    stripe.refused(
        "POST /v1/checkout/sessions mode=setup&currency=usd&success_url=/a",
        400,
        "url_invalid",
    );
    stripe.refused("GET /v1/payment_intents/pi_none", 404, "resource_missing");
    let mut live = request("GET /v1/balance", None);
    live.api_key = Some("sk_live_key".into());
    assert_eq!(stripe.send(live).status, 401);
}

#[test]
fn refunds_repeat_without_a_key_until_the_charge_is_used_up() {
    let mut stripe = Fixture::new();
    let refund = format!("POST /v1/refunds payment_intent={}", stripe.paid().0);
    stripe.ok(&format!("{refund}&amount=400&metadata[key]=same"));
    stripe.ok(&format!("{refund}&amount=400&metadata[key]=same"));
    stripe.refused(&format!("{refund}&amount=400"), 400, "greater than unrefunded");
    assert_eq!(stripe.ok(&refund)["amount"], 200);
    stripe.refused(&refund, 400, "charge_already_refunded");
}

#[test]
fn a_disputed_charge_can_be_refunded_only_after_a_win() {
    let mut stripe = Fixture::new();
    for (decision, status) in [(DisputeStatus::Won, 200), (DisputeStatus::Lost, 400)] {
        let (intent, _) = stripe.paid();
        let refund = format!("POST /v1/refunds payment_intent={intent}");
        assert!(stripe.update(|it| it.set_dispute(&intent, decision)).is_err());
        stripe
            .update(|it| it.set_dispute(&intent, DisputeStatus::NeedsResponse))
            .unwrap();
        stripe.refused(&refund, 400, "charge_disputed");
        stripe.update(|it| it.set_dispute(&intent, decision)).unwrap();
        assert_eq!(stripe.send(request(&refund, None)).status, status);
    }
}

#[test]
fn transfers_need_an_onboarded_account_and_stay_within_the_charge() {
    let mut stripe = Fixture::new();
    let (intent, charge) = stripe.paid();
    let account = text(&stripe.ok("POST /v1/accounts capabilities[transfers][requested]=true")["id"]);
    let transfer = format!("POST /v1/transfers currency=usd&destination={account}&source_transaction={charge}");
    stripe.refused(&format!("{transfer}&amount=300"), 400, "insufficient_capabilities");
    let link = stripe.ok(&format!(
        "POST /v1/account_links account={account}&type=account_onboarding&return_url=http://a&refresh_url=http://b"
    ));
    let link = text(&link["url"]).replace("/onboard/", "");
    assert_eq!(stripe.update(|it| it.complete_onboarding(&link)).unwrap(), "http://a");
    assert_eq!(stripe.update(|it| it.complete_onboarding(&link)).unwrap(), "http://b");

    let first = text(&stripe.ok(&format!("{transfer}&amount=300&transfer_group=a"))["id"]);
    stripe.refused(
        &format!("{transfer}&amount=300&transfer_group=b"),
        400,
        "already has one set",
    );
    stripe.ok(&format!("{transfer}&amount=300&transfer_group=a"));
    stripe.ok(&format!("POST /v1/refunds payment_intent={intent}&amount=200"));
    stripe.refused(&format!("{transfer}&amount=201"), 400, "source amount of 2.00 USD");
    stripe.ok(&format!("POST /v1/transfers/{first}/reversals amount=100"));
    stripe.refused(
        &format!("POST /v1/transfers/{first}/reversals amount=201"),
        400,
        "left to reverse",
    );

    let booked = stripe.gateway.books().charges.remove(0);
    assert_eq!(
        (booked.transfers.len(), booked.transfers[0].reversals[0].amount),
        (2, 100)
    );
    assert_eq!(stripe.gateway.books().balance["usd"], 300 - 59, "less the fee");
}

#[test]
fn lists_are_paged_newest_first() {
    let mut stripe = Fixture::new();
    let old = stripe.intent("pm_card_visa");
    stripe.now_ms += 5_000;
    let ids: Vec<String> = (0..11).map(|_| stripe.intent("pm_card_visa")).collect();
    let first = stripe.ok("GET /v1/payment_intents");
    assert_eq!(
        (text(&first["data"][0]["id"]), &first["has_more"]),
        (ids[10].clone(), &true.into())
    );
    let next = format!(
        "GET /v1/payment_intents starting_after={}",
        text(&first["data"][9]["id"])
    );
    let rest = stripe.ok(&next);
    assert_eq!((text(&rest["data"][1]["id"]), &rest["has_more"]), (old, &false.into()));
    let recent = stripe.ok(&format!("{next}&created[gte]={}", stripe.now_ms / 1000));
    assert_eq!(recent["data"].as_array().unwrap().len(), 1);
}

#[test]
fn a_payment_page_survives_a_decline_and_is_paid_once() {
    let mut stripe = Fixture::new();
    let session = stripe.ok(&format!("POST /v1/checkout/sessions {PAYMENT_PAGE}"));
    assert!(session["payment_intent"].is_null() && session.get("internal").is_none());
    let id = text(&session["id"]);
    assert!(stripe.update(|it| it.submit_card(&id, Card::Declined, None)).is_err());
    let intent = text(&stripe.ok(&format!("GET /v1/checkout/sessions/{id}"))["payment_intent"]);
    stripe.refused(
        &format!("POST /v1/payment_intents/{intent}/cancel"),
        400,
        "created by Checkout",
    );
    stripe
        .update(|it| it.submit_card(&id, Card::Authentication, None))
        .unwrap();
    assert!(stripe.update(|it| it.submit_card(&id, Card::Success, None)).is_err());
    stripe.refused(&format!("POST /v1/checkout/sessions/{id}/expire"), 400, "`open`");
    let charges = stripe.gateway.books().charges;
    assert_eq!((charges.len(), charges[0].metadata["on"].as_str()), (1, "intent"));
}

#[test]
fn an_expired_page_takes_no_payment() {
    let mut stripe = Fixture::new();
    let [closed, old] = [(); 2].map(|()| text(&stripe.ok(&format!("POST /v1/checkout/sessions {PAYMENT_PAGE}"))["id"]));
    stripe.ok(&format!("POST /v1/checkout/sessions/{closed}/expire"));
    assert!(
        stripe
            .update(|it| it.submit_card(&closed, Card::Success, None))
            .is_err()
    );
    stripe.now_ms += 24 * 3_600_000;
    assert!(stripe.update(|it| it.submit_card(&old, Card::Success, None)).is_err());
    assert_eq!(
        stripe.ok(&format!("GET /v1/checkout/sessions/{old}"))["status"],
        "expired"
    );
}

#[test]
fn a_saved_card_serves_only_its_customer_until_it_is_detached() {
    let mut stripe = Fixture::new();
    let customer = text(&stripe.ok("POST /v1/customers")["id"]);
    let session = stripe.ok(&format!(
        "POST /v1/checkout/sessions mode=setup&payment_method_types[0]=card&customer={customer}&success_url=http://a"
    ));
    stripe
        .update(|it| it.submit_card(&text(&session["id"]), Card::Success, None))
        .unwrap();
    let card = text(&stripe.ok(&format!("GET /v1/setup_intents/{}", text(&session["setup_intent"])))["payment_method"]);
    let create = format!("POST /v1/payment_intents amount=500&currency=usd&payment_method={card}");
    stripe.refused(&create, 400, "different Customer");
    let intent = text(&stripe.ok(&format!("{create}&customer={customer}"))["id"]);
    stripe.ok(&format!("POST /v1/payment_methods/{card}/detach"));
    stripe.refused(&format!("POST /v1/payment_methods/{card}/detach"), 400, "not attached");
    stripe.refused(&format!("POST /v1/payment_intents/{intent}/confirm"), 400, "detached");
    stripe.ok(&format!("DELETE /v1/customers/{customer}"));
    stripe.refused(&format!("DELETE /v1/customers/{customer}"), 404, "resource_missing");
}
