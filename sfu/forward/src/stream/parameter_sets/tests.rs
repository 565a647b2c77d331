//! Tests with short streams of symbolic packets, delivered in and out of order.

use super::*;
use alloc::collections::BTreeMap;
use alloc::vec;
use proptest::prelude::*;

const SPS_0: &[u8] = &[0x67, 0x42, 0xc0, 0x1e, 0xda];
const NEW_SPS_0: &[u8] = &[0x67, 0x42, 0xc0, 0x1f, 0xdb];
const PPS_0: &[u8] = &[0x68, 0xce];
const PPS_1: &[u8] = &[0x68, 0x53];
const SEI: &[u8] = &[0x06, 5];
const DELTA: &[u8] = &[0x41, 0x9a];
const KEY: &[u8] = &[0x65, 0x88];
/// The fragments of a keyframe's first slice, and its second slice.
const KEY_START: &[u8] = &[0x7c, 0x85, 0x88];
const KEY_END: &[u8] = &[0x7c, 0x45, 0x88];
const KEY_SLICE: &[u8] = &[0x65, 0x42];
const PADDING: &[u8] = &[];
const FIRST: u64 = 100;

/// Packets in sequence, each as its timestamp and payload.
type Stream = Vec<(u32, Vec<u8>)>;

fn stap(units: &[&[u8]]) -> Vec<u8> {
    let prefixed = |unit: &&[u8]| [&(unit.len() as u16).to_be_bytes(), *unit].concat();
    core::iter::once(0x78).chain(units.iter().flat_map(prefixed)).collect()
}

fn stream(frames: &[&[&[u8]]]) -> Stream {
    let numbered = (1..).zip(frames);
    numbered
        .flat_map(|(timestamp, frame)| frame.iter().map(move |payload| (timestamp, payload.to_vec())))
        .collect()
}

/// Delivers the packets at these indices. Asserts that the output is numbered without a gap or a conflict.
fn deliver(mut inserter: ParameterSetInserter, input: &Stream, order: impl IntoIterator<Item = usize>) -> Stream {
    let mut output = BTreeMap::new();
    for index in order {
        let (timestamp, payload) = &input[index];
        let placed = inserter.on_packet(FIRST + index as u64, *timestamp, payload).unwrap();
        let inserted = placed.inserted.map(|sets| (placed.sequence - 1, sets));
        for (sequence, payload) in inserted.into_iter().chain([(placed.sequence, payload.clone())]) {
            let packet = (*timestamp, payload);
            assert_eq!(*output.entry(sequence).or_insert(packet.clone()), packet, "{sequence}");
        }
    }
    assert!(
        output.keys().copied().eq(FIRST..FIRST + output.len() as u64),
        "{output:?}"
    );
    output.into_values().collect()
}

fn in_order(input: &Stream) -> Stream {
    deliver(ParameterSetInserter::default(), input, 0..input.len())
}

#[test]
fn a_keyframe_without_both_sets_gets_the_latest_of_each_id() {
    let (old, new) = (stap(&[SPS_0, PPS_0]), stap(&[NEW_SPS_0, PPS_0, PPS_1]));
    let aggregated = stap(&[SEI, KEY]);
    let input = stream(&[
        &[KEY],
        &[SPS_0, PPS_0, KEY],
        &[SEI, KEY_START, PADDING, KEY_END, KEY_SLICE],
        &[PPS_1, DELTA],
        &[NEW_SPS_0, KEY],
        &[&aggregated],
    ]);
    let expect = stream(&[
        &[KEY],
        &[SPS_0, PPS_0, KEY],
        &[SEI, &old, KEY_START, PADDING, KEY_END, KEY_SLICE],
        &[PPS_1, DELTA],
        &[NEW_SPS_0, &new, KEY],
        &[&new, &aggregated],
    ]);
    assert_eq!(in_order(&input), expect);
}

#[test]
fn sets_from_the_sdp_apply_until_the_stream_replaces_them() {
    let mut inserter = ParameterSetInserter::default();
    for unit in [PPS_0, SEI, PADDING, SPS_0] {
        inserter.add_out_of_band(unit);
    }
    let (old, new) = (stap(&[SPS_0, PPS_0]), stap(&[NEW_SPS_0, PPS_0]));
    let input = stream(&[&[KEY_START, KEY_END], &[KEY], &[&new, KEY], &[KEY]]);
    let expect = stream(&[&[&old, KEY_START, KEY_END], &[&old, KEY], &[&new, KEY], &[&new, KEY]]);
    assert_eq!(deliver(inserter, &input, [1, 0, 2, 3, 4, 5]), expect);
}

#[test]
fn a_late_packet_does_not_restore_an_outdated_set() {
    let (old, new) = (stap(&[SPS_0, PPS_0]), stap(&[NEW_SPS_0, PPS_0]));
    let input = stream(&[&[&old, KEY], &[&new, KEY], &[KEY]]);
    let output = deliver(ParameterSetInserter::default(), &input, [0, 1, 2, 3, 0, 4]);
    assert_eq!(output[4].1, new);
}

#[test]
fn a_set_that_cannot_be_kept_invalidates_its_predecessor() {
    let oversized = [NEW_SPS_0, &[7; SET_BYTES_MAX]].concat();
    let fragmented = [&[0x7c, 0x87], &NEW_SPS_0[1..]].concat();
    for set in [oversized, fragmented] {
        let input = stream(&[&[SPS_0, PPS_0, KEY], &[&set, PPS_0, KEY], &[KEY]]);
        assert_eq!(in_order(&input), input);
    }
}

#[test]
fn memory_is_bounded() {
    for length in [3, 400] {
        let mut inserter = ParameterSetInserter::default();
        inserter.add_out_of_band(SPS_0);
        for id in 127..255_u16 {
            let mut pps = [&[0x68][..], &((id + 1) << 1).to_be_bytes()].concat();
            pps.resize(length, 7);
            let (sequence, timestamp) = (2 * u64::from(id), u32::from(id));
            inserter.on_packet(sequence, timestamp, &pps);
            inserter.on_packet(sequence + 1, timestamp, KEY);
            assert!(inserter.sets.aggregate().ends_with(&pps) && inserter.sets.is_usable());
        }
        assert!(inserter.sets.0.len() <= SETS_MAX && inserter.sets.aggregate().len() < 1_100);
        assert_eq!(inserter.slots.len(), SLOTS_MAX);
        assert_eq!(inserter.on_packet(300, 150, DELTA), None);
    }
}

proptest! {
    #[test]
    fn a_stream_that_repeats_its_sets_is_unchanged(
        order in Just((0..13).collect::<Vec<usize>>()).prop_shuffle(),
    ) {
        let sets = stap(&[NEW_SPS_0, PPS_0]);
        let all = stap(&[SPS_0, PPS_0, KEY]);
        let input = stream(&[
            &[SPS_0, PPS_0, KEY], &[DELTA], &[&sets, KEY_START, KEY_END], &[&all], &[SPS_0, SEI, PPS_0, KEY, KEY_SLICE],
        ]);
        prop_assert_eq!(deliver(ParameterSetInserter::default(), &input, order), input);
    }

    /// The previous frame and the keyframe arrive in any order, and then everything arrives again.
    #[test]
    fn reordering_and_retransmission_do_not_change_the_output(
        shuffled in Just((3..9).collect::<Vec<usize>>()).prop_shuffle(),
    ) {
        let sets = stap(&[SPS_0, PPS_0]);
        let input = stream(&[&[&sets, KEY], &[KEY], &[DELTA, DELTA], &[SEI, KEY_START, KEY_END, KEY_SLICE], &[DELTA]]);
        let order = (0..3).chain(shuffled).chain(9..10).chain(0..10);
        let output = deliver(ParameterSetInserter::default(), &input, order);
        prop_assert_eq!(output.len(), input.len() + 2);
        prop_assert_eq!(output, in_order(&input));
    }

    #[test]
    fn arbitrary_packets_never_panic(
        packets in proptest::collection::vec(
            (1..200_u64, 0..4_u32, prop::sample::select(vec![0x65, 0x67, 0x68, 0x78, 0x7c]),
                proptest::collection::vec(prop_oneof![0..8_u8, any::<u8>()], 0..12)),
            0..200,
        ),
    ) {
        let mut inserter = ParameterSetInserter::default();
        for (sequence, timestamp, header, body) in packets {
            let placed = inserter.on_packet(sequence, timestamp, &[vec![header], body].concat());
            prop_assert!(placed.is_none_or(|placed| placed.sequence >= sequence));
        }
    }
}
