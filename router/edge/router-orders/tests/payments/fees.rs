//! The site's fee rules from the charge to the payout, and the same figures in the exports.

use super::site::CardSite;
use fake_stripe::Card;
use reqwest::Method;
use router_testkit::harness::TestUser;
use serde_json::{Value, json};

/// The first row of a CSV export without commas in its cells, by column.
async fn first_row(site: &CardSite, path: &str, who: &TestUser) -> Value {
    let request = site.edge.http.get(site.edge.url(&format!("/api/v1/{path}")));
    let response = request.bearer_auth(&who.token).send().await.unwrap();
    let text = response.text().await.unwrap().replace('"', "");
    let mut lines = text.lines().map(|line| line.split(','));
    lines.next().unwrap().zip(lines.next().unwrap()).collect()
}

#[tokio::test]
async fn fees_and_refunds_reduce_the_payout_and_appear_in_both_exports() {
    let site = CardSite::established().await;
    let won = json!({"currency": "KRW", "min_commission": 200, "processing_fixed": 50, "max_shipping": 2_000});
    let fees = json!({"processing_bps": 300, "currencies": [won]});
    let settings = json!({"name": "Kiln", "currencies": [], "categories": [], "selling": "open", "fees": fees});
    site.ok(Method::PUT, "admin/site", &site.operator(), settings).await;
    site.skip(60_000).await;
    let ann = site.buyer("ann", Card::Success).await;
    site.sell("jar", &ann).await;
    site.act("jar", &site.seller, json!({"action": "refund_part", "amount": 300}))
        .await;
    site.ship_and_confirm("jar", &ann).await;
    site.expect_settled([3_000, 300, 3_000 - 300 - 200 - (90 + 50)]).await;

    let staff_path = format!("admin/orders.csv?seller={}", site.seller.id);
    let staff = first_row(&site, &staff_path, &site.operator()).await;
    for row in [&first_row(&site, "me/sales.csv", &site.seller).await, &staff] {
        let figures = [
            "total",
            "refunded",
            "commission",
            "processing_fee",
            "payout",
            "payout_status",
        ];
        assert_eq!(
            figures.map(|name| &row[name]),
            ["3000", "300", "200", "140", "2360", "paid"]
        );
    }
    let charge = site.charges().remove(0);
    assert_eq!(
        ["held_by", "charge_id", "transfer_ids", "refund_ids"].map(|name| &staff[name]),
        [
            "provider",
            charge.payment_intent.as_str(),
            &charge.transfers[0].movement.id,
            &charge.refunds[0].id
        ]
    );
    let seen_by_buyer = site.get("orders/jar", &ann).await.to_string();
    assert!(
        !seen_by_buyer.contains("payout") && !seen_by_buyer.contains("reference"),
        "{seen_by_buyer}"
    );

    site.act("jar", &site.seller, json!({"action": "refund"})).await;
    site.expect_settled([3_000, 3_000, 0]).await;
    let row = first_row(&site, "me/sales.csv", &site.seller).await;
    assert_eq!([&row["refunded"], &row["payout"]], ["3000", "0"]);
    assert_eq!(
        site.balance("owed").await,
        140,
        "a refund does not return the processing fee"
    );
}
