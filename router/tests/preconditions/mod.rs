//! Stale writes and audit entries. Each write in the OpenAPI description either refuses an outdated `If-Match` in a case
//! here, or is listed in [`exemptions`] with its reason. A case of an audited write also checks what its entry says.

mod cases;
mod exemptions;

use cases::{Case, Write};
use reqwest::Method;
use router_testkit::{harness::send_json, shop::Shop, staff::audit_log};
use serde_json::{Value, json};
use std::collections::BTreeSet;

/// The description's operations other than reads, by id.
fn writes() -> Vec<(String, Value)> {
    let api: Value = serde_json::from_str(&router::openapi()).unwrap();
    let paths = api["paths"].as_object().unwrap().values();
    let operations = paths.flat_map(|path| path.as_object().unwrap());
    let writes = operations.filter(|(method, _)| ["put", "post", "patch", "delete"].contains(&method.as_str()));
    writes
        .map(|(_, operation)| (operation["operationId"].as_str().unwrap().into(), operation.clone()))
        .collect()
}

fn takes_if_match(operation: &Value) -> bool {
    let mut parameters = operation["parameters"].as_array().into_iter().flatten();
    parameters.any(|parameter| parameter["name"] == "If-Match")
}

fn is_audited(operation: &Value) -> bool {
    let text = format!("{} {}", operation["summary"], operation["description"]);
    text.replace("\\n", " ").contains("in the audit log")
}

async fn current_etag(shop: &Shop, case: &Case) -> String {
    let (path, pointer) = &case.etag_at;
    let (_, body) = shop.send(Method::GET, path, &case.reader, json!({})).await;
    body.pointer(pointer).and_then(Value::as_str).unwrap_or("none").into()
}

async fn send(shop: &Shop, write: &Write, etag: &str, key: &str) -> (u16, Value) {
    let request = shop.edge.request(write.method.clone(), &write.path, &write.who);
    let request = request.header("if-match", format!("\"{etag}\""));
    let (status, body) = send_json(request.header("idempotency-key", key).json(&write.body)).await;
    (status.as_u16(), body)
}

async fn check(shop: &Shop, case: &Case) {
    let name = case.operation;
    let shown = current_etag(shop, case).await;
    let (status, body) = send(shop, &case.meanwhile, &shown, &format!("{name}-1")).await;
    assert!(status < 300, "{name}, the other write: {status} {body}");
    let current = current_etag(shop, case).await;
    assert_ne!(current, shown, "{name}");

    let (status, body) = send(shop, &case.write, &shown, &format!("{name}-2")).await;
    assert_eq!((status, &body["code"]), (412, &json!("stale")), "{name}: {body}");
    assert_eq!(current_etag(shop, case).await, current, "{name} wrote after all");

    let (status, body) = send(shop, &case.write, &current, &format!("{name}-3")).await;
    assert!(status < 300, "{name}: {status} {body}");
    if let Some(decision) = case.audit_text {
        let log = audit_log(&shop.edge, "kind=action").await;
        assert!(log[0].contains(decision), "{name}: {}", log[0]);
    }
    let (status, body) = send(shop, &case.write, &current, &format!("{name}-3")).await;
    assert!(status < 300, "{name}, a retry: {status} {body}");
    if ["postOrderActions", "postAdminUserBalanceActions"].contains(&name) {
        let log = audit_log(&shop.edge, "kind=action").await;
        assert!(log[0].ends_with("effect: repeat]"), "{name}: {}", log[0]);
    }
}

#[tokio::test]
async fn every_write_refuses_a_stale_tag_or_is_exempt() {
    let shop = cases::shop().await;
    let mut cases = cases::all(&shop).await;
    for case in &cases {
        check(&shop, case).await;
    }
    let decision = cases::identity_decision(&shop).await;
    check(&shop, &decision).await;
    cases.push(decision);

    let mut listed: BTreeSet<&str> = cases.iter().map(|case| case.operation).collect();
    listed.extend(exemptions::ids(exemptions::TESTED_BY_THEIR_CRATES));
    let exempt: BTreeSet<&str> = exemptions::ids(exemptions::NEED_NO_TAG).collect();
    let writes = writes();
    let ids_where = |has_header: bool| -> BTreeSet<&str> {
        let matching = writes.iter().filter(|(_, write)| takes_if_match(write) == has_header);
        matching.map(|(id, _)| id.as_str()).collect()
    };
    for (described, known, advice) in [
        (ids_where(true), listed, "take If-Match, and need a case"),
        (ids_where(false), exempt, "must take If-Match, or be exempt"),
    ] {
        let differing: Vec<_> = described.symmetric_difference(&known).collect();
        assert!(differing.is_empty(), "{differing:?} {advice}, or are listed wrongly");
    }

    let checked = cases.iter().filter(|case| case.audit_text.is_some());
    let mut explained: BTreeSet<&str> = checked.map(|case| case.operation).collect();
    explained.extend(exemptions::ids(exemptions::AUDIT_ENTRIES));
    let deciding = writes
        .iter()
        .filter(|(_, write)| is_audited(write) && !write["requestBody"].is_null());
    let unexplained: Vec<_> = deciding
        .filter(|(id, _)| !explained.contains(id.as_str()))
        .map(|(id, _)| id)
        .collect();
    assert!(
        unexplained.is_empty(),
        "say what the audit entries of {unexplained:?} record of their decision"
    );
}

#[tokio::test]
async fn a_case_that_a_colleague_has_closed_is_stale() {
    let shop = cases::shop().await;
    let cases = cases::all(&shop).await;
    let found = cases.iter().find(|case| case.operation == "postAdminReportResolve");
    let case = found.unwrap();
    let shown = current_etag(&shop, case).await;
    let colleague = shop.edge.staff("mona", auction::Rights::MODERATOR);
    shop.ok(Method::POST, &case.write.path, &colleague, case.write.body.clone())
        .await;
    assert_eq!(send(&shop, &case.write, &shown, "late").await.0, 412);
}

#[tokio::test]
async fn an_operator_cannot_ban_themselves() {
    let shop = cases::shop().await;
    let operator = crate::access::account(&shop.edge, "olga", auction::Rights::OPERATOR);
    let path = format!("admin/users/{}", operator.id);
    let (status, problem) = shop
        .send(Method::PUT, &path, &operator, json!({"blocked": "typo"}))
        .await;
    assert_eq!(
        (status, &problem["field"], &problem["cause"]),
        (422, &json!("blocked"), &json!("own_account"))
    );
    assert!(shop.get(&path, &operator).await["blocked"].is_null());
}

#[tokio::test]
async fn the_staff_see_a_role_that_the_configuration_grants() {
    let id = auction::Id::parse("m-olga").unwrap();
    let shop = Shop::with(router::Options {
        operators: vec![id.clone()],
        ..router_testkit::harness::options()
    })
    .await;
    shop.edge.member("olga");
    let account = shop
        .get(
            &format!("admin/users/{id}"),
            &shop.edge.staff("otto", auction::Rights::OPERATOR),
        )
        .await;
    assert_eq!(account["configured_roles"], json!(["operator"]));
    assert!(!account["roles"].as_array().unwrap().contains(&json!("operator")));
}
