//! Checks that `Reason` matches `common/v1/reason.proto`.
//!
//! The `.proto` file is parsed as text, so that this crate needs no protobuf dependency.

use super::*;

const PROTO: &str = include_str!("../../../../proto/rushroom/common/v1/reason.proto");

#[test]
fn reasons_match_the_proto_file() {
    let lines = PROTO.lines().filter_map(|line| line.trim().strip_prefix("REASON_"));
    let wire: Vec<(String, u16)> = lines
        .map(|line| {
            let (name, rest) = line.split_once(" = ").expect(line);
            let number = rest.split(';').next().expect(line);
            (name.to_lowercase(), number.parse().expect(line))
        })
        .collect();
    let ours = Reason::ALL
        .iter()
        .map(|reason| (reason.code().to_string(), reason.number()));
    let want: Vec<_> = std::iter::once(("unspecified".to_string(), 0)).chain(ours).collect();
    assert_eq!(wire, want);
}

#[test]
fn numbers_and_codes_are_unique() {
    for (i, reason) in Reason::ALL.iter().enumerate() {
        assert_eq!(Reason::from_number(reason.number()), Some(*reason));
        assert!(Reason::ALL[..i].iter().all(|other| other.code() != reason.code()));
    }
    assert_eq!(Reason::from_number(0), None);
    assert_eq!(Reason::from_number(Reason::ALL.len() as u16 + 1), None);
}

#[test]
fn every_reason_has_user_and_operator_messages() {
    for reason in Reason::ALL {
        let korean = reason.korean().chars().any(|c| ('가'..='힣').contains(&c));
        assert!(
            korean && reason.english().is_ascii() && !reason.operator().is_empty(),
            "{}",
            reason.code()
        );
    }
}
