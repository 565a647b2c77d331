//! Compares the measurements of the two sites.

use super::{
    cost::{COUNTERS, Cost},
    footprint::Footprint,
    reads::Reads,
};
use crate::resource_usage::round1;
use serde_json::{Value, json};

/// The most that a count should grow by. CPU time has no target, because it varies more than this between runs.
const TARGET_RATIO: f64 = 1.5;
/// The counts include the node's background work, so a smaller difference shows nothing.
const COUNT_NOISE: f64 = 1.0;

pub(super) struct Measurement {
    pub(super) sales: u32,
    pub(super) accounts: usize,
    pub(super) footprint: Footprint,
    pub(super) rebuild_mib: f64,
    pub(super) reads: Reads,
}

/// Figures per order are differences between the sites, so that a node's fixed costs cancel out.
pub(super) fn add_sizes(results: &mut Value, small: &Measurement, large: &Measurement, account: &Footprint) {
    let sales = f64::from(large.sales - small.sales);
    let accounts = (large.accounts - small.accounts) as f64;
    let per_order = |bytes: fn(&Footprint) -> f64| {
        let growth = bytes(&large.footprint) - bytes(&small.footprint);
        json!(((growth - accounts * bytes(account)) / sales).round())
    };
    results["archive_bytes_per_sale"] = per_order(|footprint| footprint.archive_bytes);
    results["disk_bytes_per_order"] = per_order(|footprint| footprint.disk_bytes);
    results["memory_bytes_per_order"] = per_order(|footprint| footprint.memory_bytes);
    results["disk_bytes_per_account"] = json!(account.disk_bytes.round());
    results["memory_bytes_per_account"] = json!(account.memory_bytes.round());
    let mut missed = 0;
    for (size, site) in [("small", small), ("large", large)] {
        results[format!("rebuild_extra_mib_{size}")] = json!(round1(site.rebuild_mib));
        results[format!("joins_per_s_{size}")] = json!(site.reads.page_load.per_s.round());
        for &(kind, is_found) in &site.reads.finds_oldest {
            results[format!("finds_oldest_by_{kind}_{size}")] = json!(is_found);
            missed += u64::from(!is_found);
        }
    }
    results["wrong_results"] = json!(missed);
}

/// Also prints the costs as a table.
pub(super) fn add_costs(results: &mut Value, small: &Measurement, large: &Measurement) {
    let headings = ["CPU, µs", "response bytes", "leader calls", "records", "archive rows"];
    eprintln!("ratio{}", headings.map(|heading| format!("{heading:>22}")).concat());
    let mut reading_more = Vec::new();
    let mut compare = |name: &'static str, small: &Cost, large: &Cost, has_target: bool| {
        add_row(results, name, small, large);
        if has_target && reads_more(small, large) {
            reading_more.push(name);
        }
    };
    compare("idle_second", &small.reads.idle, &large.reads.idle, true);
    compare("page_load", &small.reads.page_load, &large.reads.page_load, true);
    for (request, larger) in small.reads.requests.iter().zip(&large.reads.requests) {
        let name = request.path.trim_start_matches("/api/v1/");
        match (&request.cost, &larger.cost) {
            (Some(small), Some(large)) => compare(name, small, large, !request.may_grow),
            _ => eprintln!("this binary lacks {name}"),
        }
    }
    eprintln!("reading more: {reading_more:?}");
    results["reading_more"] = json!(reading_more.join(" "));
}

/// Whether any count has grown beyond its target. A larger response may cost more in proportion.
fn reads_more(small: &Cost, large: &Cost) -> bool {
    let returned = large.response_bytes as f64 / small.response_bytes.max(1) as f64;
    let ratio = TARGET_RATIO * returned.max(1.0);
    let pairs = small.counts.into_iter().zip(large.counts);
    pairs
        .filter_map(|(small, large)| small.zip(large))
        .any(|(small, large)| large > small * ratio + COUNT_NOISE)
}

fn add_row(results: &mut Value, name: &str, small: &Cost, large: &Cost) {
    let both = [small, large];
    let mut figures = vec![
        ("cpu_us", both.map(|cost| Some(cost.cpu_us.round()))),
        ("bytes", both.map(|cost| Some(cost.response_bytes as f64))),
    ];
    for (counter, (figure, _)) in COUNTERS.into_iter().enumerate() {
        figures.push((figure, both.map(|cost| cost.counts[counter].map(round1))));
    }
    let ratio = large.cpu_us / small.cpu_us;
    results[format!("{name}_cpu_ratio")] = json!((100.0 * ratio).round() / 100.0);
    eprint!("{ratio:>5.2}");
    for (figure, values) in figures {
        results[format!("{name}_{figure}_small")] = json!(values[0]);
        results[format!("{name}_{figure}_large")] = json!(values[1]);
        let texts = values.map(|value| value.map_or_else(|| "-".to_owned(), |value| value.to_string()));
        eprint!("{:>22}", texts.join(" → "));
    }
    eprintln!("  {name}");
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_counts_are_judged_and_a_larger_response_may_read_more() {
        let cost = |cpu_us, records, response_bytes| Cost {
            cpu_us,
            counts: [None, Some(records), Some(0.0)],
            response_bytes,
            per_s: 1.0,
        };
        let small = cost(100.0, 10.0, 50);
        assert!(reads_more(&small, &cost(100.0, 20.0, 50)));
        assert!(!reads_more(&small, &cost(900.0, 10.0, 50)));
        assert!(!reads_more(&small, &cost(100.0, 20.0, 100)));
        assert!(!reads_more(&cost(100.0, 0.0, 0), &cost(100.0, 0.2, 0)));
    }
}
