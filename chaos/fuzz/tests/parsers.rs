//! A brief run of every fuzz target with fixed seeds, and regression tests for the faults that the targets cover.
#![allow(clippy::unwrap_used)]

use forward::Codec;
use fuzz::{
    Target,
    targets::{TARGETS, relay, sdp, wal, websocket},
};
use router_socket::ws::command::describe_ws_command;
use sfu::fuzzing::{answer_offer, fragment_values};

/// A target that accepts fewer of its cases tests little more than the parser's first checks.
const ACCEPTED_MIN_PERCENT: u64 = 10;

#[test]
fn every_target_passes_and_accepts_a_fair_share_of_its_cases() {
    let mut problems = Vec::new();
    for target in TARGETS {
        match target
            .run(0..target.cases)
            .map(|accepted| accepted * 100 / target.cases)
        {
            Ok(ACCEPTED_MIN_PERCENT..) => {}
            Ok(percent) => problems.push(format!("{} accepted only {percent}% of its cases", target.name)),
            Err(failure) => problems.push(failure.to_string()),
        }
    }
    assert!(problems.is_empty(), "{}", problems.join("\n"));
}

#[test]
fn every_corpus_is_valid_and_deterministic() {
    for target in TARGETS {
        let corpus = (target.corpus)();
        assert_eq!(corpus, (target.corpus)(), "{}", target.name);
        for input in corpus {
            assert!(
                (target.check)(&input),
                "{} rejects {}",
                target.name,
                input.escape_ascii()
            );
        }
    }
}

#[test]
fn a_failure_reports_the_seed_that_repeats_it() {
    let target = Target {
        name: "truncation",
        check: |input| input[3] == 0,
        corpus: || vec![vec![0; 4]],
        repair: |_| {},
        cases: 100,
    };
    let failure = target.run(0..target.cases).unwrap_err();
    assert!(failure.input.len() < 4);
    assert_eq!(
        target.run(failure.seed..failure.seed + 1).unwrap_err().input,
        failure.input
    );
    assert!(
        failure
            .to_string()
            .contains(&format!("FUZZ=truncation ARGS=\"--seed {}\"", failure.seed))
    );
}

#[test]
fn a_json_array_is_not_a_bid() {
    for frame in [
        r#"["bid","lamp","b1",1500,null,null]"#,
        r#" ["bid","lamp","b1",1500,7,null]"#,
    ] {
        assert_eq!(describe_ws_command(frame).unwrap_err(), "a frame must be a JSON object");
    }
}

#[test]
fn a_null_max_is_a_plain_bid_on_both_paths() {
    assert!(websocket::check_command(
        br#"{"t":"bid","a":"lamp","id":"b1","amount":1500,"max":null}"#
    ));
}

#[test]
fn sps_data_after_an_emulation_prevention_byte_is_kept() {
    // The first three bytes, which do not affect the size, are 00 00 03 once unescaped.
    let sps = hex::decode("6700000303d901419f9f0110000003001000000303c0f142a480").unwrap();
    assert_eq!(Codec::H264.size(&sps), Some((320, 180)));
}

#[test]
fn malformed_offers_are_rejected() {
    let offer = sdp::viewer_offer();
    for (valid, malformed, reason) in [
        ("a=mid:1", "a=mid:0", "the same a=mid"),
        ("sha-256 AB", "sha-256 +B", "fingerprint"),
        ("SAVPF 111 0", "SAVPF", "malformed m= line"),
        ("minptime", "min\u{85}ptime", "control character"),
    ] {
        let error = answer_offer(&offer.replace(valid, malformed)).unwrap_err().to_string();
        assert!(error.contains(reason), "{malformed:?}: {error}");
    }
    assert!(fragment_values("a=candidate:1 1 udp\ra=mid:0").is_err());
}

#[test]
fn equivalent_offers_get_the_same_answer() {
    let offer = sdp::viewer_offer();
    let answer = answer_offer(&offer).unwrap().unwrap();
    assert!(answer.contains("a=fmtp:97 apt=96\r\n") && answer.contains("a=fmtp:102 packetization-mode=1"));
    let (rtpmaps, others): (Vec<&str>, Vec<&str>) = offer
        .split_inclusive('\n')
        .partition(|line| line.starts_with("a=rtpmap:") && line.contains("/90000"));
    for (case, equivalent) in [
        ("fmtp before rtpmap", others.concat() + &rtpmaps.concat()),
        (
            "a second RTX parameter",
            offer.replace("apt=96", "apt=96;rtx-time=3000"),
        ),
        (
            "a payload type mapped twice",
            format!("{offer}a=rtpmap:96 VP9/90000\r\na=rtpmap:97 AV1/90000\r\n"),
        ),
        (
            "a payload type that is not listed",
            format!("{offer}a=rtpmap:98 VP9/90000\r\n"),
        ),
    ] {
        assert_eq!(answer_offer(&equivalent).unwrap().unwrap(), answer, "{case}");
    }
}

#[test]
fn fec_handles_the_largest_counters() {
    assert!(relay::check_fec(&relay::fec_group(u64::MAX, 1, 7)));
    assert!(relay::check_fec(&relay::fec_group(u64::MAX, u64::MAX, u64::MAX - 3)));
    assert!(!relay::check_fec(&relay::fec_group(0, 0, u64::MAX - 2)));
}

#[test]
fn a_subscribe_frame_with_too_many_tracks_is_rejected() {
    let mut subscribe = relay::frames().into_iter().find(|frame| frame[0] == 6).unwrap();
    // The track count follows the type, the stream and the request id.
    subscribe[13] += 1;
    assert!(!relay::check_frame(&subscribe));
}

#[test]
fn recovery_rejects_checksummed_numbers_that_are_out_of_range() {
    let valid = wal::corpus().swap_remove(0);
    let used = valid.iter().rposition(|byte| *byte != 0).unwrap();
    let recover_with_max_at = |at: usize| {
        let mut input = valid.clone();
        input[at..at + 8].fill(0xff);
        wal::repair(&mut input);
        wal::recover(&input).err()
    };
    let errors: Vec<String> = (8..=used).step_by(4).filter_map(recover_with_max_at).collect();
    for field in [
        "segment number",
        "batch number",
        "sequence number",
        "log index",
        "tally",
    ] {
        let names_field = |error: &String| error.contains(field) && error.ends_with("out of range");
        assert!(errors.iter().any(names_field), "{field}: {errors:#?}");
    }
}
