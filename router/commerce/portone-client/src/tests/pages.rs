//! The payment page, with honest and dishonest buyers.

use super::*;
use crate::{
    api::timestamps::now_ms,
    client::form_path,
    payments::{page::form_id, ticket::Ticket},
};
use auction::Currency;
use futures_util::future::join_all;

/// A page without PortOne's pre-registration, so that only the client's own checks protect it.
fn unregistered_page(store: &Store, prepared_ms: u64) -> PreparedCharge {
    let lots = [lot()];
    let ticket = Ticket::issue(
        &store.portone.client,
        &charge_request(&lots, &ChargeSource::PaymentPage),
        prepared_ms,
    )
    .unwrap();
    PreparedCharge {
        url: Some(form_path(&form_id(&ticket))),
        id: ticket.token,
    }
}

/// The buyer calls the browser SDK with one field changed.
fn approve_altered(store: &Store, page: &PreparedCharge, field: &str, value: Value) -> Fields {
    let mut request = store.parameters(page)["request"].take();
    request["channelKey"] = json!(fake_portone::CHANNEL_KEY);
    request["payMethod"] = json!("CARD");
    request[field] = value;
    let method = match request["payMethod"].as_str() {
        Some("VIRTUAL_ACCOUNT") => Method::VirtualAccount,
        _ => Method::Card,
    };
    serde_json::from_value(store.fake.request_payment(request, method).unwrap()).unwrap()
}

#[tokio::test]
async fn a_page_stays_open_after_a_decline_and_takes_a_wallet() {
    let store = Store::start().await;
    let page = store.open_page().await;
    assert_eq!(store.portone.payment_of_form(form_of(&page)), Some(reference()));
    assert_invalid(store.confirm(&page, &Fields::new()).await, "not completed");
    assert_invalid(
        store.confirm(&page, &store.approve(&page, Method::Declined)).await,
        "declined",
    );
    assert_eq!(store.portone.collect(&page).await, Ok(ChargeOutcome::Pending));

    let hold = store.pay(&page, Method::KakaoPay).await;
    assert_eq!(hold_of(store.portone.close_page(&page).await), hold);
    let record = store.portone.charge(&hold).await.unwrap().unwrap();
    assert_eq!((record.amount, record.payment), (PRICE, reference()));
    assert_eq!(record.activity.card.unwrap().brand, "kakao_pay");
}

#[tokio::test]
async fn a_page_that_closes_while_the_buyer_is_in_kakao_pay_takes_no_money() {
    let store = Store::start().await;
    let closed = store.open_page().await;
    let fields = store.approve(&closed, Method::KakaoPay);
    assert_eq!(store.portone.close_page(&closed).await, Ok(ABANDONED));

    let next = store.open_page().await;
    assert_invalid(store.portone.payment_form(&buyer(), form_of(&closed), &next), "expired");
    store.approve(&next, Method::Card);
    assert_invalid(store.confirm(&next, &fields).await, "not completed");
    assert_eq!(store.charge_count(), 0);
}

#[tokio::test]
async fn a_confirmation_that_outlasts_the_close_is_reported_as_paid() {
    let store = Store::start().await;
    let page = store.open_page().await;
    let fields = store.approve(&page, Method::Card);
    store.fake.inject(Fault::Hold, "/confirm");
    let (event, ()) = tokio::join!(store.confirm(&page, &fields), async {
        store.wait_for_held_request().await;
        assert_eq!(store.portone.close_page(&page).await, Ok(ABANDONED));
        store.fake.release_held();
    });
    let hold = store
        .portone
        .list_charges(0, None)
        .await
        .unwrap()
        .charges
        .remove(0)
        .hold;
    assert_eq!(
        event,
        Ok(ProcessorEvent::Paid {
            payment: reference(),
            hold
        })
    );
}

#[tokio::test]
async fn concurrent_confirmations_with_a_fault_pay_once() {
    for fault in FAULTS {
        let store = Store::start().await;
        let page = store.open_page().await;
        let fields = store.approve(&page, Method::Card);
        store.fake.inject(fault, "/confirm");
        for result in join_all((0..8).map(|_| store.confirm(&page, &fields))).await {
            assert!(!matches!(result, Err(EventError::Invalid(_))), "{result:?}");
        }
        hold_of(store.portone.collect(&page).await);
        assert_eq!(store.charge_count(), 1);
    }
}

#[tokio::test]
async fn a_buyer_cannot_feign_an_outage() {
    let store = Store::start().await;
    let page = store.open_page().await;
    let mut fields = store.approve(&page, Method::Card);
    fields.insert("paymentToken".into(), "forged".into());
    store.fake.inject(Fault::Hold, "/confirm");
    let (first, second) = tokio::join!(store.confirm(&page, &fields), async {
        store.wait_for_held_request().await;
        let second = store.confirm(&page, &fields).await;
        store.fake.release_held();
        second
    });
    assert_invalid(first, "not completed");
    assert_eq!(second, Err(EventError::InFlight));

    fields.insert("paymentToken".into(), "x".repeat(5_000));
    assert_invalid(store.confirm(&page, &fields).await, "exceeds");
    assert_eq!(store.charge_count(), 0);
}

#[tokio::test]
async fn an_altered_payment_is_not_confirmed() {
    let mut store = Store::start().await;
    let other_ticket = store.parameters(&store.open_page().await)["request"]["customData"].take();
    for (field, value) in [
        ("totalAmount", json!(1_000)),
        ("taxFreeAmount", json!(1_000)),
        ("currency", json!("USD")),
        ("customData", other_ticket),
    ] {
        let page = unregistered_page(&store, now_ms());
        let altered = approve_altered(&store, &page, field, value);
        assert_invalid(store.confirm(&page, &altered).await, "differ");
        // An honest transaction afterwards must not let the altered one's token pass.
        store.approve(&page, Method::Card);
        assert_invalid(store.confirm(&page, &altered).await, "not completed");
    }
    let page = store.open_page().await;
    let fields = store.approve(&page, Method::KakaoPay);
    store.reconfigure(|settings| settings.channels.kakao_pay = None);
    assert_invalid(store.confirm(&page, &fields).await, "does not offer");
    store.reconfigure(|settings| settings.mode = Mode::Live);
    assert_invalid(store.confirm(&page, &fields).await, "mode");
    assert_eq!(store.charge_count(), 0);
}

async fn store_without_confirmation() -> Store {
    let store = Store::start().await;
    store.fake.change_store(|settings| settings.manual_confirm = false);
    store
}

#[tokio::test]
async fn a_lower_amount_pays_for_no_lot_and_is_listed_for_its_refund() {
    let store = store_without_confirmation().await;
    let page = unregistered_page(&store, now_ms());
    approve_altered(&store, &page, "totalAmount", json!(1_000));
    assert_eq!(store.portone.collect(&page).await, Ok(DECLINED));
    assert_eq!(
        store.portone.list_charges(0, None).await.unwrap().charges[0].amount,
        1_000
    );
    assert!(
        store.portone.attempts(0, None).await.unwrap().attempts[0]
            .lots
            .is_empty()
    );
}

#[tokio::test]
async fn a_payment_that_its_buyer_has_declared_tax_free_can_be_refunded() {
    let store = store_without_confirmation().await;
    let page = unregistered_page(&store, now_ms());
    approve_altered(&store, &page, "taxFreeAmount", json!(PRICE - 500));
    let hold = hold_of(store.portone.collect(&page).await);
    store.refund(&hold, "part", 1_000).await.unwrap();
    store.refund(&hold, "rest", PRICE - 1_000).await.unwrap();
    assert_eq!(store.refunded(), [1_000, PRICE - 1_000]);
}

#[tokio::test]
async fn a_payment_without_its_ticket_is_returned_once() {
    let store = store_without_confirmation().await;
    let page = store.open_page().await;
    approve_altered(&store, &page, "customData", json!({ "rushroom": "한".repeat(40) }));
    assert_eq!(store.portone.collect(&page).await, Ok(DECLINED));
    assert_eq!(store.portone.close_page(&page).await, Ok(DECLINED));
    assert_eq!(store.refunded(), [PRICE]);
}

#[tokio::test]
async fn a_ticket_under_another_payment_id_is_ignored() {
    let store = store_without_confirmation().await;
    let page = store.open_page().await;
    approve_altered(&store, &page, "paymentId", json!(format!("rr{:036}", 1)));
    assert_eq!(store.charge_count(), 1);
    assert_eq!(store.portone.collect(&page).await, Ok(ChargeOutcome::Pending));
    assert!(store.portone.attempts(0, None).await.unwrap().attempts.is_empty());
}

#[tokio::test]
async fn a_test_channel_pays_for_nothing_on_a_live_site() {
    let mut store = store_without_confirmation().await;
    let page = store.open_page().await;
    let hold = store.pay(&page, Method::Card).await;
    store.reconfigure(|settings| settings.mode = Mode::Live);
    assert_eq!(store.portone.collect(&page).await, Ok(DECLINED));
    assert_eq!(store.portone.charge(&hold).await, Ok(None));
    assert!(store.portone.attempts(0, None).await.unwrap().attempts.is_empty());
}

#[tokio::test]
async fn a_virtual_account_is_closed() {
    let store = store_without_confirmation().await;
    let page = store.open_page().await;
    let mut fields = approve_altered(&store, &page, "payMethod", json!("VIRTUAL_ACCOUNT"));
    assert_eq!(store.portone.collect(&page).await, Ok(DECLINED));
    assert_eq!(store.portone.close_page(&page).await, Ok(ABANDONED));
    assert!(store.portone.attempts(0, None).await.unwrap().attempts.is_empty());
    let payment_id = fields.remove("paymentId").unwrap();
    assert!(
        store
            .fake
            .perform(Action::SettlePayment {
                payment_id,
                succeed: true
            })
            .is_err()
    );
    assert_eq!(store.charge_count(), 0);
}

#[tokio::test]
async fn a_page_is_only_for_its_buyer_and_expires() {
    let store = Store::start().await;
    let page = store.open_page().await;
    assert_invalid(
        store.portone.payment_form(&reference().seller, form_of(&page), &page),
        "another user",
    );
    let old = unregistered_page(&store, now_ms() - 25 * 3_600_000);
    assert_invalid(store.confirm(&old, &Fields::new()).await, "expired");
    assert_eq!(store.portone.collect(&old).await, Ok(ABANDONED));
}

#[tokio::test]
async fn a_charge_past_a_limit_is_refused_without_a_request() {
    let store = Store::start().await;
    let lots = vec![lot(); 5_000];
    let source = ChargeSource::PaymentPage;
    for (count, amount, currency, cause) in [
        (1, 99, WON, "at least 100"),
        (1, PRICE, Currency(*b"USD"), "only KRW"),
        (5_000, PRICE, WON, "bytes"),
    ] {
        let request = ChargeRequest {
            amount,
            currency,
            ..charge_request(&lots[..count], &source)
        };
        let result = store.portone.prepare_charge(&request).await;
        assert!(
            matches!(result, Err(PaymentError::Refused(why)) if why.contains(cause)),
            "{cause}"
        );
    }
    assert!(store.fake.take_requests().is_empty());
}
