//! The difference between two versions of a show's lots, for the `show_delta` frame.
//!
//! As in patience diff, the lots that stay are a longest increasing subsequence of the unchanged ones. Moving one lot
//! therefore sends one lot, however far it moves.

use api::Lot;
use router_core::frames::PlacedLot;
use std::collections::{HashMap, HashSet};

/// The ids of the lots that `new` lacks.
pub(super) fn removed<'a>(old: &'a [Lot], new: &[Lot]) -> Vec<&'a str> {
    let kept: HashSet<&str> = new.iter().map(|lot| lot.auction.as_str()).collect();
    let ids = old.iter().map(|lot| lot.auction.as_str());
    ids.filter(|id| !kept.contains(id)).collect()
}

/// The fewest lots that must be inserted to obtain `new`, by ascending index.
pub(super) fn placed<'a>(old: &[Lot], new: &'a [Lot]) -> Vec<PlacedLot<'a>> {
    let old_indexes: HashMap<&str, usize> = old.iter().map(|lot| lot.auction.as_str()).zip(0..).collect();
    // For each length, the old and new index of the lot that ends the best subsequence of that length.
    let mut tails: Vec<(usize, usize)> = Vec::new();
    let mut predecessors = vec![None; new.len()];
    for (index, lot) in new.iter().enumerate() {
        let Some(&old_index) = old_indexes.get(lot.auction.as_str()).filter(|at| old[**at] == *lot) else {
            continue;
        };
        let length = tails.partition_point(|(tail, _)| *tail < old_index);
        predecessors[index] = tails[..length].last().map(|(_, index)| *index);
        match tails.get_mut(length) {
            Some(tail) => *tail = (old_index, index),
            None => tails.push((old_index, index)),
        }
    }
    let last = tails.last().map(|(_, index)| *index);
    let staying: HashSet<usize> = std::iter::successors(last, |index| predecessors[*index]).collect();
    let others = new.iter().enumerate().filter(|(index, _)| !staying.contains(index));
    others.map(|(index, lot)| PlacedLot { index, lot }).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    /// One lot per letter. Changing its case changes the lot's title.
    fn lots(letters: &str) -> Vec<Lot> {
        let lot = |letter: char| {
            json!({"auction": letter.to_ascii_lowercase(), "title": letter, "currency": "KRW", "start_price": 1,
                "duration_ms": 1, "status": "queued"})
        };
        serde_json::from_value(letters.chars().map(lot).collect()).unwrap()
    }

    #[test]
    fn a_delta_rebuilds_the_list_from_the_fewest_lots() {
        let cases = [
            ("abcde", 0),
            ("", 0),
            ("abde", 0),
            ("bcdea", 1),
            ("eabcd", 1),
            ("Dabce", 1),
            ("xaCey", 3),
            ("edcba", 4),
        ];
        for (letters, count) in cases {
            let (old, new) = (lots("abcde"), lots(letters));
            let (removed, placed) = (removed(&old, &new), placed(&old, &new));
            assert_eq!(placed.len(), count, "{letters}");
            let mut rebuilt = old.clone();
            rebuilt.retain(|lot| !removed.contains(&lot.auction.as_str()));
            rebuilt.retain(|lot| placed.iter().all(|placed| placed.lot.auction != lot.auction));
            for PlacedLot { index, lot } in placed {
                rebuilt.insert(index, lot.clone());
            }
            assert_eq!(rebuilt, new);
        }
    }
}
