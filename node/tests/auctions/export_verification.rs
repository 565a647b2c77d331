//! `rushroom verify` accepts a real cluster's exports in every auction phase, and detects a change to any field.
//!
//! ```text
//!   three nodes --GET export--> text --(unchanged, or one change)--> rushroom verify --> exit code, error code
//! ```

use crate::common::{Cluster, auction, create_users};
use client::{
    Api,
    wire::{NewAuction, Rush},
};
use serde_json::{Value, json};
use std::process::Command;
use testkit::polling::wait_for;
use testkit::timing;

const YEAR_2100_MS: u64 = 4_102_444_800_000;

/// Exports of one auction in successive phases.
struct Exports {
    draft: String,
    live: String,
    paused: String,
    sold: String,
    /// The export of a second, cancelled auction.
    cancelled: String,
    /// The export of a third auction, which only pre-bids decided.
    pre_bids: String,
}

fn lot(id: &str) -> NewAuction {
    NewAuction {
        description: Some("Clay, | and a line\nmore".into()),
        reserve: Some(1_500),
        rush: Some(Rush {
            cut_ppm_max: 500_000,
            cut_per_raise_ppm: 1_000_000,
            floor_ms: 3_000,
        }),
        ..auction(id, timing::window_ms(6_000))
    }
}

async fn exports(cluster: &Cluster) -> Exports {
    let api = cluster.api(0);
    let (seller, bidders) = create_users(&api, 2).await;
    let selling = api.with_token(&seller.token);
    let bid = async |n: usize, amount, key| {
        let verdict = api.with_token(&bidders[n].token).bid("lot", amount, key).await.unwrap();
        assert!(verdict.ok, "{verdict:?}");
    };
    let export = async |id| selling.export(id, false).await.unwrap();
    selling.create(&lot("lot")).await.unwrap();
    let draft = export("lot").await;
    selling.start("lot").await.unwrap();
    bid(0, 1_000, "first").await;
    // This proxy bid covers the reserve of 1,500.
    let most = api.with_token(&bidders[1].token).max_bid("lot", 1_700, "second").await;
    assert!(most.as_ref().is_ok_and(|verdict| verdict.price == 1_500), "{most:?}");
    let live = export("lot").await;
    selling.pause("lot", None).await.unwrap();
    let paused = export("lot").await;
    selling.resume("lot").await.unwrap();
    selling.extend("lot", 1_000).await.unwrap();
    selling.pause("lot", Some(1_000)).await.unwrap();
    selling.create(&lot("off")).await.unwrap();
    selling.start("off").await.unwrap();
    selling.cancel("off", "cracked").await.unwrap();
    let cancelled = export("off").await;
    selling.create(&lot("early")).await.unwrap();
    selling.schedule("early", YEAR_2100_MS).await.unwrap();
    for (bidder, maximum) in bidders.iter().zip([1_200, 1_700]) {
        let bidding = api.with_token(&bidder.token);
        bidding.place_pre_bid("early", maximum, None).await.unwrap();
    }
    selling.start("early").await.unwrap();
    let (sold, pre_bids) = (closed_export(&api, "lot").await, closed_export(&api, "early").await);
    Exports {
        draft,
        live,
        paused,
        sold,
        cancelled,
        pre_bids,
    }
}

/// Waits for the local replica, which may apply the close later than the leader.
async fn closed_export(api: &Api, id: &str) -> String {
    let export = async || api.export(id, true).await.unwrap();
    wait_for(export, |export| export.contains("\"ty\":\"close\"")).await
}

/// Runs `rushroom verify`. Returns the last line of stdout on success, and stderr on failure.
fn verify(text: &str) -> Result<String, String> {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(file.path(), text).unwrap();
    let ran = Command::new(env!("CARGO_BIN_EXE_rushroom"))
        .arg("verify")
        .arg(file.path())
        .output()
        .unwrap();
    let (out, err) = (
        String::from_utf8(ran.stdout).unwrap(),
        String::from_utf8(ran.stderr).unwrap(),
    );
    if ran.status.success() {
        Ok(out.lines().last().unwrap().into())
    } else {
        assert!(!err.contains("panicked"), "{err}");
        Err(err)
    }
}

fn assert_rejected(text: &str, code: &str, what: &str) {
    match verify(text) {
        Err(why) => assert!(why.contains(code), "{what}: refused, but not by {code}: {why}"),
        Ok(summary) => panic!("{what} passed: {summary}"),
    }
}

/// A different value of the same type.
fn other(value: &Value) -> Value {
    match value {
        Value::Bool(is) => json!(!is),
        Value::Number(n) => json!(n.as_u64().unwrap() + 1),
        Value::String(text) if text.len() == 64 => {
            let first = if text.starts_with('0') { "1" } else { "0" };
            json!(format!("{first}{}", &text[1..]))
        }
        Value::String(text) => json!(format!("{text}x")),
        Value::Array(_) => json!([[0, 7]]),
        Value::Object(fields) => fields
            .iter()
            .map(|(name, value)| (name.clone(), other(value)))
            .collect(),
        Value::Null => json!(1),
    }
}

fn text(lines: &[Value]) -> String {
    lines.iter().map(|line| format!("{line}\n")).collect()
}

/// The error code expected when this header field is altered.
fn header_error_code(field: &str) -> String {
    let code = match field {
        "id" => "event.hash",
        "seller" => "event.seller",
        "version"
        | "title"
        | "description"
        | "start_price"
        | "increments"
        | "duration_ms"
        | "rush"
        | "guests"
        | "pause_without_stream"
        | "approval"
        | "rules" => "event.terms",
        "currency" => "file.value",
        "reserve" => "event.reserve",
        field => return format!("head.{field}"),
    };
    code.into()
}

fn assert_every_alteration_is_detected(sold: &str) {
    let lines: Vec<Value> = sold.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
    for (field, value) in lines[0]["auction"].as_object().unwrap() {
        let mut altered = lines.clone();
        altered[0]["auction"][field] = other(value);
        assert_rejected(
            &text(&altered),
            &header_error_code(field),
            &format!("the head with another {field}"),
        );
        altered[0]["auction"].as_object_mut().unwrap().remove(field);
        assert_rejected(&text(&altered), "", &format!("the head without {field}"));
        altered[0]["auction"] = lines[0]["auction"].clone();
        altered[0]["auction"][format!("{field}2")] = value.clone();
        assert_rejected(&text(&altered), "file.unknown", &format!("the head with a {field}2"));
    }
    // The last line is the replica's trailer, not an event.
    let events = 1..lines.len() - 1;
    // Test one event of each type, because a loaded machine produces dozens of clock stalls.
    let mut types = std::collections::BTreeSet::new();
    for at in events.clone().filter(|at| types.insert(lines[*at]["ty"].to_string())) {
        for (field, value) in lines[at].as_object().unwrap() {
            let (ty, mut altered) = (&lines[at]["ty"], lines.clone());
            altered[at][field] = other(value);
            assert_rejected(&text(&altered), "event.", &format!("a {ty} with another {field}"));
            altered[at].as_object_mut().unwrap().remove(field);
            assert_rejected(&text(&altered), "", &format!("a {ty} without {field}"));
        }
        let mut altered = lines.clone();
        altered[at]["note"] = json!(1);
        assert_rejected(&text(&altered), "file.unknown", "an event with a note");
        altered = lines.clone();
        altered.remove(at);
        assert_rejected(&text(&altered), "seq", "an event left out");
        altered = lines.clone();
        altered.insert(at, lines[at].clone());
        assert_rejected(&text(&altered), "event.seq", "an event twice");
        assert_rejected(&text(&lines[..at]), "head.seq", "an export cut off");
        if at + 1 < events.end {
            altered = lines.clone();
            altered.swap(at, at + 1);
            assert_rejected(&text(&altered), "event.seq", "two events swapped");
        }
    }
    for (field, value) in lines[0]["maxima"][0].as_object().unwrap() {
        let mut altered = lines.clone();
        altered[0]["maxima"][0][field] = other(value);
        assert_rejected(
            &text(&altered),
            "event.maximum",
            &format!("a maximum with another {field}"),
        );
    }
    assert_rejected(&format!("{sold}{{}}\n"), "file.", "something after the end");
    assert_rejected(&format!("{sold}\n{{}}\n"), "file.", "something after an empty line");
    assert_rejected(&sold[..sold.len() - 3], "file.", "an end that is torn");
    let twice = sold.replacen("\"seq\":", "\"seq\":1,\"seq\":", 1);
    assert_rejected(&twice, "file.twice", "a field twice");
}

/// Every export verifies, and the summary line states how much it proves.
fn assert_summaries(exports: &Exports) {
    let table = [
        (&exports.draft, "only the format; the auction is draft"),
        (&exports.live, "live at version N: later events are not covered"),
        (&exports.paused, "paused at version N: later events are not covered"),
        (
            &exports.sold,
            "the outcome is consistent with the revealed reserve of 1500; 1 maximum bids were revealed, \
             and every price follows from them; \
             closed at version N, so the history is complete",
        ),
        (&exports.cancelled, "closed at version N, so the history is complete"),
        (&exports.pre_bids, "left the deadline unchanged: 2; closed at version N"),
    ];
    for (export, expected) in table {
        let summary = verify(export).unwrap_or_else(|why| panic!("{why}\n{export}"));
        let events = export.lines().skip(1).filter(|line| line.contains("\"ty\"")).count();
        let expected = expected.replace('N', &events.to_string());
        assert!(
            summary.starts_with("checked: ") && summary.contains(&expected),
            "{summary}, not {expected}"
        );
    }
    for (export, open) in [
        (&exports.live, false),
        (&exports.cancelled, false),
        (&exports.sold, true),
    ] {
        let head: Value = serde_json::from_str(export.lines().next().unwrap()).unwrap();
        assert_eq!(head["auction"].get("reserve").is_some(), open, "{head}");
        assert!(head["auction"]["reserve_met"].is_boolean(), "{head}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn exports_verify_and_any_alteration_is_detected() {
    let cluster = Cluster::start("").await;
    let exports = exports(&cluster).await;
    assert_summaries(&exports);
    assert_every_alteration_is_detected(&exports.sold);
    cluster.assert_no_panic();
}
