//! A site whose buyers pay on a page. A show's first lot costs 4,000 with shipping, and each further one 1,500.

use super::form_processor::FormProcessor;
use crate::payments::site::{CardSite, DAY_MS, MINUTE_MS, Site, clean_report};
use commerce::ports::{
    cards::{Chargeback, EventError},
    charge_activity::DisputeRecord,
    payments::PaymentError,
};
use fake_stripe::Card;
use futures_util::future::join_all;
use reqwest::Method;
use router::Ports;
use router_testkit::{
    fake::Fake,
    harness::{TestEdge, TestUser, options},
    shop::address,
};
use serde_json::{Value, json};
use std::sync::Arc;

const HOUR_MS: u64 = 60 * MINUTE_MS;

struct PageSale {
    site: Site,
    processor: Arc<FormProcessor>,
    buyer: TestUser,
    show: String,
}

impl PageSale {
    /// The buyer has won `jar`, and `cup` is next. Their wallet still has a card of Stripe's.
    async fn new() -> PageSale {
        let processor = Arc::new(FormProcessor::default());
        let payments = processor.clone();
        let fake = Fake::new();
        fake.run_jobs();
        let site = Site::open(TestEdge::over(fake, options(), |ports| Ports { payments, ..ports }).await).await;
        let buyer = site.edge.member("ann");
        let wallet = json!({"customer": "cus_1", "card": {"id": "pm_1", "brand": "visa", "last4": "4242"}});
        site.edge.fake.put_record("wallet", &buyer.id, "", &wallet);
        site.ok(Method::PUT, "me/wallet/address", &buyer, address()).await;
        let show = site.show(&["jar", "cup"]).await;
        let sale = PageSale {
            site,
            processor,
            buyer,
            show,
        };
        sale.win("jar").await;
        sale
    }

    async fn win(&self, lot: &str) {
        self.site
            .post(&format!("{}/next", self.show), &self.site.seller, json!({}))
            .await;
        self.site.win(lot, &self.buyer).await;
        self.site.settle().await;
    }

    async fn get(&self, path: &str) -> Value {
        self.site.get(path, &self.buyer).await
    }

    /// Returns the form's id.
    async fn open_form(&self, lot: &str) -> String {
        let url = self.site.payment_page(lot, &self.buyer).await;
        url.rsplit('/').next().unwrap().into()
    }

    async fn submit(&self, form: &str, who: &TestUser) -> u16 {
        let body = json!({"form": form, "fields": {}});
        let (status, _) = self.site.send(Method::POST, "payments/gateway/forms", who, body).await;
        self.site.settle().await;
        status
    }

    async fn pay(&self, lot: &str) -> String {
        let form = self.open_form(lot).await;
        assert_eq!(self.submit(&form, &self.buyer).await, 204);
        form
    }

    async fn announce(&self, form: &str) {
        self.site
            .post("payments/gateway/webhook", &self.buyer, json!(form))
            .await;
        self.site.settle().await;
    }

    async fn notices(&self, kind: &str) -> Vec<Value> {
        let mut items = self.get("me/activity").await["items"].as_array().unwrap().clone();
        items.retain(|item| item["kind"] == kind);
        items
    }
}

#[tokio::test]
async fn one_page_covers_a_lot_that_was_won_while_another_was_open() {
    let sale = PageSale::new().await;
    let first = sale.open_form("jar").await;
    sale.win("cup").await;
    let order = sale.get("orders/jar").await;
    assert_eq!(order["amount_due"], 5_500);
    assert_eq!(order.get("charge"), None);
    let outdated = json!({"action": "pay", "amount": 4_000});
    assert_eq!(sale.site.try_act("jar", &sale.buyer, outdated).await, 409);

    let forms = join_all(["jar", "cup"].repeat(4).into_iter().map(|lot| sale.open_form(lot))).await;
    let form = &forms[0];
    assert!(forms.iter().all(|other| other == form), "{forms:?}");
    assert_eq!(
        sale.get(&format!("payments/gateway/forms/{form}")).await["parameters"]["amount"],
        5_500
    );
    assert_eq!(sale.submit(&first, &sale.buyer).await, 404);
    assert_eq!(sale.submit(form, &sale.site.seller).await, 404);
    assert_eq!(sale.submit(form, &sale.buyer).await, 204);
    sale.site.skip(2 * HOUR_MS).await;
    assert_eq!(sale.processor.amounts(), [[5_500, 0]]);
    assert_eq!(sale.site.order("cup").await["state"], "paid");
}

#[tokio::test]
async fn a_page_that_was_paid_just_before_its_replacement_counts() {
    let sale = PageSale::new().await;
    let first = sale.open_form("jar").await;
    sale.win("cup").await;
    sale.processor.take(&first, 4_000);
    sale.pay("cup").await;
    sale.announce(&first).await;
    assert_eq!(sale.processor.amounts(), [[4_000, 0], [1_500, 0]]);
    assert_eq!(sale.site.reconcile(0).await, clean_report(2, 1));
}

#[tokio::test]
async fn a_charge_on_a_closed_page_is_refunded_once_even_without_its_webhook() {
    for webhooks in [3, 0] {
        let sale = PageSale::new().await;
        let first = sale.open_form("jar").await;
        sale.win("cup").await;
        sale.pay("cup").await;
        sale.processor.0.lock().refund_error = Some(PaymentError::Unavailable);
        sale.processor.take(&first, 4_000);
        for _ in 0..webhooks {
            sale.announce(&first).await;
            assert_eq!(sale.processor.amounts()[0], [4_000, 4_000]);
        }
        sale.site.skip(2 * HOUR_MS).await;
        sale.site.skip(2 * HOUR_MS).await;
        assert_eq!(sale.processor.amounts(), [[4_000, 4_000], [5_500, 0]]);
        assert_eq!(sale.notices("refunded").await.len(), 1);
        assert_eq!(sale.site.reconcile(0).await["differences"], json!([]));
    }
}

#[tokio::test]
async fn a_charge_of_the_wrong_amount_pays_nothing_and_is_refunded() {
    let sale = PageSale::new().await;
    let form = sale.open_form("jar").await;
    sale.processor.take(&form, 100);
    sale.announce(&form).await;
    sale.site.skip(2 * MINUTE_MS).await;
    assert_eq!(sale.site.order("jar").await["state"], "awaiting_payment");
    sale.pay("jar").await;
    assert_eq!(sale.processor.amounts(), [[100, 100], [4_000, 0]]);
}

#[tokio::test]
async fn a_charge_of_another_restore_epoch_is_reported_instead_of_refunded() {
    let sale = PageSale::new().await;
    let form = sale.open_form("jar").await;
    sale.site
        .act("jar", &sale.site.seller, json!({"action": "cancel"}))
        .await;
    sale.processor.take(&form, 4_000);
    sale.processor
        .0
        .lock()
        .paid
        .get_mut(&form)
        .unwrap()
        .payment
        .restore_epoch = 7;
    sale.announce(&form).await;
    assert_eq!(sale.processor.amounts(), [[4_000, 0]]);
    assert_eq!(
        sale.site.reconcile(0).await["differences"][0]["kind"],
        "unrecorded_charge"
    );
}

#[tokio::test]
async fn the_wins_of_a_show_share_a_deadline_a_reminder_and_a_strike() {
    let sale = PageSale::new().await;
    sale.open_form("jar").await;
    sale.site.skip(MINUTE_MS).await;
    sale.win("cup").await;
    let due_ms = sale.site.order("cup").await["due_ms"].as_u64().unwrap();
    assert_eq!(sale.site.order("jar").await["due_ms"], due_ms);

    sale.open_form("jar").await;
    sale.site.skip(37 * HOUR_MS).await;
    let reminders = sale.notices("payment_due").await;
    assert_eq!(reminders.len(), 1);
    assert_eq!(reminders[0]["amount"], 5_500);
    assert_eq!(reminders[0]["at_ms"], due_ms - 12 * HOUR_MS);

    sale.site.skip(12 * HOUR_MS).await;
    assert_eq!(sale.get("me/bidding").await["strikes"].as_array().unwrap().len(), 1);
}

#[tokio::test]
async fn a_buyer_whose_payment_met_an_outage_earns_no_strike() {
    let sale = PageSale::new().await;
    sale.processor.0.lock().confirmation_error = Some(PaymentError::Unavailable.into());
    let form = sale.open_form("jar").await;
    assert_eq!(sale.submit(&form, &sale.buyer).await, 503);
    sale.site.skip(3 * DAY_MS).await;
    assert_eq!(sale.site.order("jar").await["cancel_reason"], "expired");
    assert_eq!(sale.get("me/bidding").await["strikes"], json!([]));
}

#[tokio::test]
async fn a_confirmation_that_overlaps_another_excuses_no_strike() {
    let sale = PageSale::new().await;
    sale.processor.0.lock().confirmation_error = Some(EventError::InFlight);
    let form = sale.open_form("jar").await;
    assert_eq!(sale.submit(&form, &sale.buyer).await, 503);
    sale.site.skip(3 * DAY_MS).await;
    assert_eq!(sale.get("me/bidding").await["strikes"].as_array().unwrap().len(), 1);
}

#[tokio::test]
async fn a_sale_needs_no_card_no_fee_no_books_and_no_evidence() {
    let sale = PageSale::new().await;
    let site = &sale.site;
    let form = sale.pay("jar").await;
    assert_eq!(site.reconcile(0).await, clean_report(1, 1));
    let receipt = sale.get("orders/jar/receipt").await;
    assert_eq!(
        receipt["charges"][0]["card"],
        json!({"brand": "kakao_pay", "last4": ""})
    );
    let mut statement = site.get("admin/statement", &site.operator()).await;
    while let Some(next) = statement["next"].as_str().map(String::from) {
        statement = site
            .get(&format!("admin/statement?cursor={next}"), &site.operator())
            .await;
    }
    assert_eq!(statement["summary"][0]["sellers"]["currency"], "KRW");
    assert_eq!(statement["summary"][0].get("processor"), None);

    sale.processor.0.lock().paid.get_mut(&form).unwrap().activity.disputes = vec![DisputeRecord {
        id: "dispute".into(),
        status: Chargeback::Open,
        withdrawn: 0,
        fee: 0,
        is_refundable: false,
        reason: String::new(),
        evidence_due_ms: None,
        has_evidence: false,
    }];
    sale.announce(&form).await;
    let cases = site.get("orders/jar/chargebacks", &site.seller).await;
    assert_eq!(cases["items"][0]["status"], "open");
    assert_eq!(cases["items"][0].get("statement_due_ms"), None);
}

#[tokio::test]
async fn a_refund_that_is_being_processed_is_reported_only_after_a_week() {
    let sale = PageSale::new().await;
    sale.pay("jar").await;
    sale.processor.0.lock().refund_error = Some(PaymentError::Pending("processing".into()));
    sale.site
        .act("jar", &sale.site.seller, json!({"action": "refund"}))
        .await;
    let report = sale.site.reconcile(0).await;
    assert_eq!(report["differences"], json!([]));
    assert_eq!(report["in_flight"][0]["kind"], "refund");
    sale.site.skip(8 * DAY_MS).await;
    assert_eq!(sale.site.reconcile(0).await["differences"][0]["kind"], "stuck");
}

#[tokio::test]
async fn a_site_without_saved_cards_says_so_and_uses_no_earlier_card() {
    let sale = PageSale::new().await;
    let settings = sale.get("payments").await;
    assert_eq!(settings["provider"], "other");
    assert_eq!(settings["saves_cards"], false);
    assert_eq!(sale.get("me/wallet").await.get("card"), None);
    let by_card = json!({"action": "pay", "method": "saved_card"});
    assert_eq!(sale.site.try_act("jar", &sale.buyer, by_card).await, 422);
}

#[tokio::test]
async fn the_ids_of_an_earlier_processor_are_never_sent_to_the_new_one() {
    let site = CardSite::established().await;
    let ann = site.edge.member("ann");
    let card = json!({"id": "billing-key", "brand": "bc", "last4": "1111"});
    let wallet = json!({"provider": "portone", "customer": "earlier", "card": card});
    site.edge.fake.put_record("wallet", &ann.id, "", &wallet);
    site.ok(Method::PUT, "me/wallet/address", &ann, address()).await;
    site.sell("jar", &ann).await;
    assert_eq!(site.order("jar").await.get("charge"), None);

    site.stripe
        .submit_page(&site.card_page(&ann).await, Card::Success)
        .unwrap();
    assert_eq!(site.get("me/wallet", &ann).await["card"]["last4"], "4242");
    site.act("jar", &ann, json!({"action": "pay", "method": "saved_card"}))
        .await;
    site.skip(HOUR_MS).await;
    assert_eq!(site.amounts(), [[4_000, 0, 0]]);
    let requests = site.stripe.books().requests;
    assert!(
        requests.keys().all(|request| !request.starts_with("DELETE")),
        "{requests:?}"
    );
}

#[tokio::test]
async fn a_form_token_opens_its_form_and_nothing_else() {
    let sale = PageSale::new().await;
    let form = sale.open_form("jar").await;
    let mut page = sale.get(&format!("payments/gateway/forms/{form}")).await;
    let script = TestUser {
        token: page["isolation"]["token"].take().as_str().unwrap().into(),
        id: sale.buyer.id.clone(),
    };
    page["isolation"].as_object_mut().unwrap().remove("token");
    assert_eq!(
        sale.site.get(&format!("payments/gateway/forms/{form}"), &script).await,
        page
    );
    for path in ["me", "me/wallet", "orders/jar", "payments/gateway/forms/other"] {
        assert_eq!(
            sale.site.send(Method::GET, path, &script, json!({})).await.0,
            401,
            "{path}"
        );
    }
    assert_eq!(sale.submit("other", &script).await, 401);
    assert_eq!(sale.submit(&form, &script).await, 204);
}
