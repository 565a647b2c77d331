//! Tests of the history's reader and of its record tags.

use super::*;

#[test]
fn lines_are_quoted_with_their_location() {
    let mut history = History::default();
    history.add(
        "h",
        "{\"k\":\"end\",\"t\":1,\"ops\":2,\"healed\":true}\n\nnot a record\n".into(),
    );
    assert_eq!(history.records.len(), 1);
    assert_eq!(history.parse_errors.len(), 1);
    assert_eq!(history.show(history.parse_errors[0].0), "h:3: not a record");
    assert_eq!(
        history.show(Location { file: 0, line: 1 }),
        r#"h:1: {"k":"end","t":1,"ops":2,"healed":true}"#
    );
}

#[test]
fn every_record_type_keeps_its_tag() {
    for tag in [
        "meta",
        "inv",
        "ret",
        "evt",
        "sub",
        "log",
        "nem",
        "role",
        "med",
        "held",
        "behind",
        "max",
        "sale",
        "show",
        "order",
        "backup",
        "write",
        "destroy",
        "restore",
        "cmd",
        "effects",
        "copy",
        "branch",
        "repair",
        "ready",
        "cut",
        "end",
        "overload",
        "crowd",
        "quiet_close",
    ] {
        let record: Record = serde_json::from_value(serde_json::json!({ "k": tag })).unwrap();
        assert_eq!(serde_json::to_value(record).unwrap()["k"], tag);
    }
}

#[test]
fn records_round_trip_through_json() {
    let inv = Invocation {
        t: 5,
        p: 1,
        op: 2,
        f: "bid".into(),
        a: "x".into(),
        amt: Some(9),
        ..Invocation::default()
    };
    let text = serde_json::to_string(&Record::Invocation(inv)).unwrap();
    assert_eq!(text, r#"{"k":"inv","t":5,"p":1,"op":2,"f":"bid","a":"x","amt":9}"#);
    assert!(matches!(
        serde_json::from_str(&text),
        Ok(Record::Invocation(Invocation { amt: Some(9), .. }))
    ));
}
