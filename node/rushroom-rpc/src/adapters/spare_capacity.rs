//! Decides whether a region's SFUs have room for a spectator, who could play HLS instead of WebRTC. Pure.
//!
//! The reserve is a share of the region's capacity and not of each SFU's, because viewers fill one SFU after another.

use placement::roster::Load;

/// The viewers of an SFU that accepts new sessions.
pub(super) struct SfuLoad<'a> {
    pub(super) region: &'a str,
    pub(super) viewers: Load,
}

/// Whether more than `reserve_percent` of the capacity is free. Like the placement of a session, this considers the
/// first of `regions` that has an SFU, and otherwise the whole cluster.
pub(super) fn has_spare_capacity(sfus: &[SfuLoad<'_>], regions: [Option<&str>; 2], reserve_percent: u32) -> bool {
    let has_sfu = |region: &&str| sfus.iter().any(|sfu| sfu.region == *region);
    let region = regions.into_iter().flatten().find(has_sfu);
    let (mut free, mut capacity) = (0_u128, 0_u128);
    for sfu in sfus {
        if region.is_none_or(|region| region == sfu.region) {
            free += u128::from(sfu.viewers.free());
            capacity += u128::from(sfu.viewers.capacity);
        }
    }
    if capacity == 0 {
        // No SFU has reported its load, because they have just started.
        return reserve_percent < 100;
    }
    free * 100 > capacity * u128::from(reserve_percent)
}

#[cfg(test)]
mod tests {
    use super::*;

    const EU: [Option<&str>; 2] = [None, Some("eu")];

    fn sfu(region: &str, used: u64, capacity: u64) -> SfuLoad<'_> {
        let viewers = Load { used, capacity };
        SfuLoad { region, viewers }
    }

    #[test]
    fn spectators_stop_at_the_reserve_of_the_whole_region() {
        for (used, reserve_percent, expected) in [
            (139, 20, true),
            (140, 20, false),
            (199, 0, true),
            (200, 0, false),
            (0, 100, false),
        ] {
            let sfus = [sfu("eu", 100, 100), sfu("eu", used, 200), sfu("us", 0, 1_000)];
            let actual = has_spare_capacity(&sfus, EU, reserve_percent);
            assert_eq!(actual, expected, "{used} viewers, {reserve_percent}% reserved");
        }
    }

    #[test]
    fn the_clients_region_precedes_the_edges_and_then_the_cluster_counts() {
        let sfus = [sfu("eu", 90, 100), sfu("us", 0, 100)];
        assert!(has_spare_capacity(&sfus, [Some("us"), Some("eu")], 20));
        assert!(!has_spare_capacity(&sfus, [Some("eu"), Some("us")], 20));
        assert!(!has_spare_capacity(&sfus, [Some("mars"), Some("eu")], 20));
        assert!(has_spare_capacity(&sfus, [None, Some("asia")], 54));
        assert!(!has_spare_capacity(&sfus, [None, Some("asia")], 55));
    }

    #[test]
    fn an_unreported_sfu_adds_no_capacity_but_causes_no_overflow() {
        assert!(!has_spare_capacity(&[sfu("eu", 0, 0), sfu("eu", 80, 100)], EU, 20));
        assert!(has_spare_capacity(&[sfu("eu", 0, 0)], EU, 20));
        assert!(!has_spare_capacity(&[sfu("eu", 0, 0)], EU, 100));
        assert!(has_spare_capacity(&[], EU, 20));
    }

    #[test]
    fn extreme_loads_do_not_overflow() {
        let sfus = [sfu("eu", u64::MAX, 1), sfu("eu", 0, u64::MAX), sfu("eu", 0, u64::MAX)];
        assert!(has_spare_capacity(&sfus, EU, 99));
    }
}
