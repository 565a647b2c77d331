//! A charge succeeds at most once, and never after it has been reported as failed.

use super::*;
use crate::{
    api::{Endpoint, objects::Object},
    client::Client,
};
use ChargeOutcome::{Failed, Paid, Pending};
use commerce_types::{
    cards::DeclineReason::{Abandoned, AuthenticationRequired, Declined},
    payments::PaymentError,
};
use serde_json::json;

impl Site {
    /// Tries to revive a failed charge, both by another attempt and with a card that works.
    async fn assert_cannot_succeed(&self, charge: &PreparedCharge) {
        self.fake.expire_keys();
        assert!(matches!(self.stripe.collect(charge).await, Ok(Failed(_))));
        let client = Client::new(settings(self.fake.url())).unwrap();
        let confirm = client.api.request_on(Endpoint::ConfirmIntent, &charge.id);
        let confirmed = confirm.param("payment_method", "pm_card_visa").send::<Object>().await;
        assert!(confirmed.is_err_and(|error| error.is_refusal()));
        assert!(self.fake.books().charges.is_empty());
    }
}

#[tokio::test]
async fn an_unknown_outcome_never_charges_twice() {
    for fault in UNKNOWN_OUTCOMES {
        let site = Site::start().await;
        let card = site.save_card(Card::Success).await;
        site.fake.inject(fault, "/v1/payment_intents");
        // After a 500, the call itself continues without the stuck key.
        assert_eq!(site.prepare(&card).await.is_err(), fault == Fault::LoseResponse);
        let charge = site.prepare(&card).await.unwrap();
        assert!(site.fake.books().charges.is_empty());

        site.fake.inject(fault, "/confirm");
        assert_eq!(site.stripe.collect(&charge).await, Err(PaymentError::Unavailable));
        for _ in 0..2 {
            assert_eq!(
                site.stripe.collect(&charge).await,
                Ok(Paid(charge.id.clone())),
                "{fault:?}"
            );
            site.fake.expire_keys();
        }
        assert_eq!(site.fake.books().charges.len(), 1, "{fault:?}");
    }
}

#[tokio::test]
async fn two_nodes_that_collect_at_once_agree() {
    for (card, charges) in [(Card::Success, 1), (Card::Declined, 0)] {
        let site = Site::start().await;
        let charge = site.prepare(&site.save_card(card).await).await.unwrap();
        site.fake.inject(Fault::Slow(50), "/confirm");
        let (first, second) = tokio::join!(site.stripe.collect(&charge), site.stripe.collect(&charge));
        let expected = Ok(if charges == 1 {
            Paid(charge.id)
        } else {
            Failed(Declined)
        });
        assert_eq!([&first, &second], [&expected; 2]);
        assert_eq!(site.fake.books().charges.len(), charges);
    }
}

#[tokio::test]
async fn a_decline_and_3d_secure_fail_for_good() {
    for (card, reason) in [
        (Card::Declined, Declined),
        (Card::Authentication, AuthenticationRequired),
    ] {
        let site = Site::start().await;
        let charge = site.prepare(&site.save_card(card).await).await.unwrap();
        assert_eq!(site.stripe.collect(&charge).await, Ok(Failed(reason)));
        site.assert_cannot_succeed(&charge).await;
    }
}

#[tokio::test]
async fn a_decline_is_reported_only_once_its_intent_is_cancelled() {
    for fault in UNKNOWN_OUTCOMES {
        let site = Site::start().await;
        // The card would work on a second attempt, which must not be made.
        let charge = site.prepare(&site.save_card(Card::Success).await).await.unwrap();
        site.fake.inject(Fault::Decline, "/confirm");
        site.fake.inject(fault, "/cancel");
        assert_eq!(site.stripe.collect(&charge).await, Err(PaymentError::Unavailable));
        assert_eq!(site.stripe.collect(&charge).await, Ok(Failed(Declined)));
        site.assert_cannot_succeed(&charge).await;
    }
}

#[tokio::test]
async fn a_removed_card_is_declined() {
    let site = Site::start().await;
    let source = site.save_card(Card::Success).await;
    let charge = site.prepare(&source).await.unwrap();
    let ChargeSource::SavedCard { card, .. } = &source else {
        unreachable!()
    };
    site.stripe.remove_card(card).await.unwrap();
    assert_eq!(site.stripe.collect(&charge).await, Ok(Failed(Declined)));
    site.assert_cannot_succeed(&charge).await;
    let later = site.stripe.prepare_charge(&charge_request("later", &source)).await;
    assert_eq!(later, Err(PaymentError::Declined));
}

#[tokio::test]
async fn a_closed_page_cannot_be_paid() {
    for fault in UNKNOWN_OUTCOMES {
        let site = Site::start().await;
        let page = site.prepare(&ChargeSource::PaymentPage).await.unwrap();
        let url = page.url.as_deref().unwrap();
        assert!(site.fake.submit_page(url, Card::Declined).is_err());
        assert_eq!(site.stripe.collect(&page).await, Ok(Pending));
        site.fake.inject(fault, "/expire");
        assert_eq!(site.stripe.close_page(&page).await, Err(PaymentError::Unavailable));
        assert_eq!(site.stripe.close_page(&page).await, Ok(Failed(Abandoned)));
        assert!(site.fake.submit_page(url, Card::Success).is_err());
        assert!(site.fake.books().charges.is_empty());
    }
}

#[tokio::test]
async fn a_page_that_is_paid_while_it_closes_is_paid() {
    let site = Site::start().await;
    let page = site.prepare(&ChargeSource::PaymentPage).await.unwrap();
    // The buyer pays after the client has read the open page, just before its request to expire it arrives.
    let (fake, url) = (std::sync::Arc::new(site.fake), page.url.clone().unwrap());
    let (upstream, buyer) = (fake.url().to_owned(), fake.clone());
    let proxy = axum::Router::new().fallback(move |request: axum::extract::Request| {
        if request.uri().path().ends_with("/expire") {
            buyer.submit_page(&url, Card::Success).unwrap();
        }
        let upstream = upstream.clone();
        async move { schema::forward(&upstream, &request.into_parts().0, Vec::new().into()).await }
    });
    let stripe = Stripe::new(settings(&serve(proxy).await)).unwrap();
    let outcome = stripe.close_page(&page).await;
    assert_eq!(outcome, Ok(Paid(fake.books().charges[0].payment_intent.clone())));
}

#[tokio::test]
async fn a_wrong_key_or_an_outage_is_no_decline() {
    let error = json!({"error": {"type": "invalid_request_error"}});
    let proxy_page = json!("<html>");
    for (status, body) in [
        (401, &error),
        (403, &error),
        (429, &error),
        (404, &proxy_page),
        (502, &proxy_page),
        (200, &proxy_page),
    ] {
        // With these settings, the first request is the one that creates the page.
        let (url, payout_countries) = (canned(status, body.clone()).await, vec!["US".into()]);
        let stripe = Stripe::new(Settings {
            payout_countries,
            ..settings(&url)
        })
        .unwrap();
        let prepared = stripe
            .prepare_charge(&charge_request("charge", &ChargeSource::PaymentPage))
            .await;
        assert_eq!(prepared, Err(PaymentError::Unavailable), "{status}");
    }
}

#[tokio::test]
async fn an_amount_below_the_minimum_is_refused_without_a_request() {
    let (url, payout_countries) = (canned(503, json!({})).await, vec!["US".into()]);
    let stripe = Stripe::new(Settings {
        payout_countries,
        ..settings(&url)
    })
    .unwrap();
    let request = ChargeRequest {
        amount: 49,
        ..charge_request("charge", &ChargeSource::PaymentPage)
    };
    let reason = "a card payment must be at least 0.50 USD".into();
    assert_eq!(
        stripe.prepare_charge(&request).await,
        Err(PaymentError::Refused(reason))
    );
}
