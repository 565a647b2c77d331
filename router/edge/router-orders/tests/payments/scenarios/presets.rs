//! A site is offered only the presets whose currency its processor can charge.

use super::{market::Market, setup::Setup};
use reqwest::Method;
use serde_json::json;

#[tokio::test]
async fn a_portone_site_is_offered_only_korea() {
    let market = Box::pin(Market::open(Setup::portone())).await;
    let operator = market.operator();
    let checklist = market.get("admin/site/checklist", &operator).await;
    let presets = checklist["presets"].as_array().unwrap();
    let countries: Vec<_> = presets.iter().map(|preset| &preset["countries"]).collect();
    assert_eq!(json!(countries), json!([["KR"], [], []]));
    let request = json!({"preset": "eu", "country": "FR"});
    let (status, problem) = market.send(Method::POST, "admin/site/preset", &operator, request).await;
    assert_eq!((status, &problem["field"]), (422, &json!("country")));
}
