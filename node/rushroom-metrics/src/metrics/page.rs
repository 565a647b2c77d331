//! Renders `/metrics`. A metric is recorded once, and copied here to its other names, so that those cost nothing.
//!
//! ```text
//!   recorded in ms or days --converted--> the name in seconds        the recorded name is deprecated
//!   any recorded metric    --copied-----> its alias                  the alias is deprecated
//! ```
//!
//! Seconds are derived, not recorded, because the recorder's counters hold only integers.

use metric_table::Metric;
use std::fmt::Write as _;

/// Turns the recorder's page into the exported one.
pub(super) fn render(recorded: &str, tables: &[&[Metric]], with_deprecated: bool) -> String {
    let mut page = String::with_capacity(recorded.len());
    // The exporter ends each metric family with a blank line.
    for family in recorded.split_terminator("\n\n") {
        let type_line = family.lines().find_map(|line| line.strip_prefix("# TYPE "));
        let name = type_line.and_then(|line| line.split(' ').next()).unwrap_or_default();
        let metric = tables.iter().copied().flatten().find(|metric| metric.name == name);
        let in_seconds = metric.and_then(|metric| metric.in_seconds);
        match in_seconds {
            Some(new) => family.lines().for_each(|line| page += &convert_line(line, name, new)),
            None => page.extend([family, "\n"]),
        }
        page.push('\n');
        let aliases = metric.map(|metric| metric.aliases).unwrap_or_default();
        let deprecated = aliases.iter().copied().chain(in_seconds.map(|_| name));
        for old in deprecated.filter(|_| with_deprecated) {
            let _ = writeln!(page, "# HELP {old} Deprecated: use {}", in_seconds.unwrap_or(name));
            for line in family.lines().filter(|line| !line.starts_with("# HELP ")) {
                let _ = writeln!(page, "{}", line.replacen(name, old, 1));
            }
            page.push('\n');
        }
    }
    page
}

/// Converts one line of the family `name` to seconds. In a histogram, only the bucket bounds and the sum have a unit.
fn convert_line(line: &str, name: &str, new: &str) -> String {
    let to_seconds = |number: &str| match number.parse::<f64>() {
        Ok(days) if days.is_finite() && name.ends_with("_days") => (days * 86_400.0).round().to_string(),
        Ok(ms) if ms.is_finite() => (ms / 1_000.0).to_string(),
        _ => number.to_owned(),
    };
    let converted = line.strip_prefix(name).and_then(|sample| {
        if sample.starts_with("_bucket") {
            let (before, rest) = sample.rsplit_once("le=\"")?;
            let (bound, after) = rest.split_once('"')?;
            return Some(format!("{new}{before}le=\"{}\"{after}", to_seconds(bound)));
        }
        let (series, value) = sample.rsplit_once(' ').filter(|_| !sample.starts_with("_count"))?;
        Some(format!("{new}{series} {}", to_seconds(value)))
    });
    converted.unwrap_or_else(|| line.replacen(name, new, 1)) + "\n"
}

#[cfg(test)]
mod tests {
    use super::*;

    metric_table::declare! {
        const TABLE;

        _A: Histogram = "a_ms" as "a_seconds", "Delay";
        _B: Counter = "b_ms_total" as "b_seconds_total", "";
        _C: Gauge = "c_days" as "c_seconds" or "old_days", "";
        _D: Gauge = "d" or "old_d", "";
    }

    const RECORDED: &str = "\
# HELP a_ms Delay\n# TYPE a_ms histogram\n\
a_ms_bucket{le=\"2.5\"} 3\na_ms_bucket{le=\"+Inf\"} 4\na_ms_sum 1500\na_ms_count 4\n\n\
# TYPE b_ms_total counter\nb_ms_total{shard=\"7\"} 250\n\n\
# TYPE c_days gauge\nc_days -0.5\n\n\
# TYPE d gauge\nd 9\n\n";

    const CURRENT: &str = "\
# HELP a_seconds Delay\n# TYPE a_seconds histogram\n\
a_seconds_bucket{le=\"0.0025\"} 3\na_seconds_bucket{le=\"+Inf\"} 4\na_seconds_sum 1.5\na_seconds_count 4\n\n\
# TYPE b_seconds_total counter\nb_seconds_total{shard=\"7\"} 0.25\n\n\
# TYPE c_seconds gauge\nc_seconds -43200\n\n\
# TYPE d gauge\nd 9\n\n";

    #[test]
    fn durations_are_exported_in_seconds_and_deprecated_names_keep_their_values() {
        assert_eq!(render(RECORDED, &[TABLE], false), CURRENT);
        let page = render(RECORDED, &[TABLE], true);
        let lines = RECORDED.lines().skip(1).chain(CURRENT.lines());
        for line in lines.chain(["# HELP old_days Deprecated: use c_seconds", "old_days -0.5", "old_d 9"]) {
            assert!(page.lines().any(|exported| exported == line), "{line}");
        }
    }
}
